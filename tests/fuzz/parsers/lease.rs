//! The parsers of lease answers, for `tests/fuzz`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::{Parser, seen};
use renew_base::sys::net::http::{Head, Response};
use renew_clients::lease::refusal::{Blocker, SlotError};
use renew_clients::lease::{etcd, fleetlock};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "lease-answer",
    sources: &["clients/lease/etcd.rs", "clients/lease/refusal.rs"],
    words: &["\"kind\":", "\"kvs\":", "\"holders\":", "\"kept\":", "slots", "\\u001b[31m"],
    pace_us: 20,
    read: lease_answer,
}];

/// Reads the input as a refusal, an answer of etcd and the value of a key. No body turns a refusal
/// into a yes, and no message is long or drives a terminal.
fn lease_answer(input: &[u8]) -> Option<u64> {
    let answer = Response { head: Head { status: 500, headers: Vec::new() }, body: input.to_vec() };
    let mut shown = fleetlock::judge(&answer).unwrap_err().to_string();
    let stored = json!({ "kvs": [{ "mod_revision": "7", "value": STANDARD.encode(input) }] });
    for answer in [stored, serde_json::from_slice(input).unwrap_or_default()] {
        if let Some((_, holders)) = etcd::decode(&answer) {
            shown += &SlotError::Full(Blocker::Changing(holders)).to_string();
        }
    }
    assert!(!shown.contains(char::is_control) && shown.chars().count() < 8000, "{shown:?}");
    seen(&shown)
}
