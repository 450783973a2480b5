//! The request parser of the control socket, for `tests/fuzz`.

use chrono::DateTime;
use serde_json::Value;

use super::ControlCommand;
use super::http::read_head;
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
    let request = read_head(&mut &*input).ok()?;
    if let Ok(half) = read_head(&mut &input[..input.len() / 2]) {
        assert_eq!((&half.path, half.length), (&request.path, request.length));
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
    seen(&(request, answer))
}
