//! The request parser of the control socket, for `tests/fuzz`.

use chrono::DateTime;
use serde_json::Value;

use super::ControlCommand;
use super::http::parse;
use super::wire::command;
use crate::fuzz::{Parser, seen};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "control-request",
    sources: &["control/http.rs", "control/wire.rs"],
    words: &[
        "GET ",
        "POST ",
        " HTTP/1.1\r\n",
        "/services/",
        "/sync",
        "Content-Length: ",
        "Transfer-Encoding: chunked\r\n",
    ],
    pace_us: 5,
    read: request,
}];

/// Checks that a partial head never parses, and that an unknown request gets a JSON error.
fn request(input: &[u8]) -> Option<u64> {
    let (request, head, length) = parse(input).ok()??;
    for cut in [head / 2, head - 1] {
        assert_eq!(parse(&input[..cut]), Ok(None), "more is to come after {cut} bytes");
    }
    let answer = command(&request, DateTime::UNIX_EPOCH);
    match &answer {
        Ok(ControlCommand::Sync(name)) => {
            assert!(!name.is_empty() && !name.contains('/'), "{name}")
        }
        Ok(ControlCommand::Health | ControlCommand::Status | ControlCommand::Reload) => {}
        Err(answer) => {
            assert!((400..500).contains(&answer.status), "{answer:?}");
            serde_json::from_str::<Value>(&answer.body).expect("JSON");
        }
    }
    seen(&(request, head, length, answer))
}
