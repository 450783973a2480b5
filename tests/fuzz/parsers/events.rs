//! Fuzz target for the files of the stream: no content that bad storage leaves may end a reader.

use std::fs;

use crate::{Parser, folder, seen};
use renew_core::events::{read_after, totals};
use renew_core::state::StateDir;

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "event-stream",
    sources: &[
        "core/events/stream.rs",
        "core/state/events/event_log.rs",
        "core/state/events/event_summary.rs",
    ],
    words: &["{\"seq\":", "18446744073709551615", "}\n"],
    pace_us: 10,
    read: stream,
}];

fn stream(input: &[u8]) -> Option<u64> {
    let state = StateDir::at(&folder());
    for name in ["events.jsonl", "events-summary.json"] {
        fs::write(state.root().join(name), input).unwrap();
    }
    let lines = read_after(&state, None, 100).unwrap();
    assert!(lines.is_sorted_by(|one, next| one.seq < next.seq), "numbers rise");
    seen(&(&lines, totals(&state))).filter(|_| !lines.is_empty())
}
