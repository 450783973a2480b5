//! The parsers of what an engine answers, for `tests/fuzz`: much of it was chosen by whoever made
//! an image, a container or a label. Asks none.

use std::io::Cursor;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::client::parse_version;
use super::events::{event, parse_events};
use super::logs::unframed;
use super::pull::{PullAbort, classify, follow};
use super::types::{Container, Image, Info, Inspected, NetworkInspected};
use super::wire;
use crate::docker::reference::Reference;
use crate::fuzz::{Parser, seen};
use crate::problem::foreign::hints::diagnose;
use crate::sys::exec::Cancel;
use crate::sys::http::{Head, LineStream};

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "engine-answer",
        sources: &[
            "problem/foreign/hints.rs",
            "docker/engine/convert.rs",
            "docker/engine/client.rs",
            "docker/engine/types.rs",
            "docker/engine/wire.rs",
        ],
        words: &[
            "\"message\"",
            "\"NetworkSettings\"",
            "\"PortBindings\"",
            "\"0001-01-01T00:00:00Z\"",
        ],
        pace_us: 5,
        read: answer,
    },
    Parser {
        name: "engine-stream",
        sources: &["docker/engine/events.rs", "docker/engine/logs.rs", "docker/engine/pull.rs"],
        words: &[
            "\"errorDetail\"",
            "\"progressDetail\"",
            "Downloading",
            "Pull complete",
            "\"timeNano\"",
        ],
        pace_us: 5,
        read: stream,
    },
];

/// One document, read as each of those that the engine gives. It is accepted if it is one of them.
fn answer(input: &[u8]) -> Option<u64> {
    fn all<W: DeserializeOwned, T: From<W>>(input: &[u8]) -> Option<Vec<T>> {
        let one = serde_json::from_slice::<W>(input).map(|one| vec![one]);
        let several = || serde_json::from_slice::<Vec<W>>(input);
        Some(one.or_else(|_| several()).ok()?.into_iter().map(T::from).collect())
    }
    let infos = all::<wire::Info, Info>(input);
    for info in infos.iter().flatten() {
        assert!(info.insecure_registries.contains("127.0.0.1:5000"), "this host always is");
    }
    let containers = all::<wire::Listed, Container>(input);
    let inspected = all::<wire::Inspected, Inspected>(input);
    let ports = inspected.iter().flatten().flat_map(|one| &one.ports);
    assert!(ports.into_iter().all(|port| port.number != 0), "0 is any port, and none");
    let images = all::<wire::Image, Image>(input);
    let networks = all::<wire::Network, NetworkInspected>(input);
    let message = wire::message_in(input);
    let words = (diagnose(&message), parse_version(&message));
    let found = (infos, containers, inspected, images, networks);
    match found {
        (None, None, None, None, None) => None,
        found => seen(&(found, words)),
    }
}

/// A stream of documents or of frames.
fn stream(input: &[u8]) -> Option<u64> {
    assert!(unframed(input).len() <= input.len(), "frames have what was in them");
    let events: Vec<_> = parse_events(input).filter_map(event).collect();
    let body = Box::new(Cursor::new(input.to_vec()));
    let lines = LineStream::new(Head::default(), body, Duration::ZERO);
    let cancel = Cancel::default();
    let mut steps = Vec::new();
    let end = follow(lines, Duration::MAX, &cancel, &mut |progress| steps.push(progress.clone()));
    let image = Reference::parse("registry.example/web:1").unwrap();
    let end = match end {
        Ok(()) => "the end".to_owned(),
        Err(PullAbort::Reported(message)) => {
            format!("{:?}", classify(&message, image.named().unwrap()))
        }
        Err(PullAbort::Http(error)) => error.to_string(),
        Err(PullAbort::Failure(failure)) => format!("{failure:?}"),
    };
    if events.is_empty() && steps.is_empty() { None } else { seen(&(events, steps, end)) }
}
