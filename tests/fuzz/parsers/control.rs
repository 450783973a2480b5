//! The request parsers of the control socket and the webhook, for `tests/fuzz`.

use std::io;

use chrono::DateTime;
use serde_json::Value;

use crate::{Parser, seen};
use renew::control::ControlCommand;
use renew::control::http::read_head;
use renew::control::webhook::HookProof;
use renew::control::wire::{check_origin, command};

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "control-request",
        sources: &["control/http.rs", "control/wire.rs"],
        words: &[
            "GET ",
            "POST ",
            " HTTP/1.1\r\n",
            "/services/",
            "/sync",
            "/resume",
            "/retry",
            "/follow",
            "/accept",
            "/metrics",
            "Content-Length: ",
            "Transfer-Encoding: chunked\r\n",
        ],
        pace_us: 5,
        read: request,
    },
    Parser {
        name: "webhook",
        sources: &["control/webhook.rs"],
        words: &["X-Gitlab-Token: ", "X-Forgejo-Signature: ", "sha256=", " v1,", "\r\n"],
        pace_us: 10,
        read: delivery,
    },
];

/// Checks that a part of a request never means something else, that only a POST changes anything,
/// and that an unknown request gets a JSON error.
fn request(input: &[u8]) -> Option<u64> {
    let head = read_head(&mut &*input).ok()?;
    if let Ok(half) = read_head(&mut &input[..input.len() / 2]) {
        assert_eq!((&half.path, half.length), (&head.path, head.length));
    }
    let body = head.whole_body(&mut io::empty(), u64::MAX).ok()?;
    assert_eq!(body.len() as u64, head.length);
    let answer = command(&head, &body, DateTime::UNIX_EPOCH);
    match &answer {
        Ok(ControlCommand::Service(name, command)) => {
            assert!(head.method == "POST" && !name.is_empty() && !name.contains('/'), "{head:?}");
            assert_eq!(head.path, format!("/services/{name}/{}", command.words().0));
        }
        Ok(ControlCommand::Reload) => assert_eq!(head.method, "POST"),
        Ok(_) => assert_eq!(head.method, "GET"),
        Err(answer) => {
            assert!((400..500).contains(&answer.status), "{answer:?}");
            serde_json::from_str::<Value>(&answer.body).expect("JSON");
        }
    }
    seen(&(check_origin(&head), head, answer))
}

/// Checks that nothing passes for a secret that is in no example.
fn delivery(input: &[u8]) -> Option<u64> {
    let head = read_head(&mut &*input).ok()?;
    if let Some(mut proof) = HookProof::find(&head, b"whsec_aW4gbm8gZXhhbXBsZSBhdCBhbGwh") {
        proof.read_body(&mut &*input).ok()?;
        assert_eq!(
            proof.verify(DateTime::UNIX_EPOCH),
            Err(renew::control::webhook::HookRefusal::Forged)
        );
    }
    seen(&head)
}
