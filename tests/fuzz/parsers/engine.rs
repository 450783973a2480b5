//! The parsers of what an engine answers, for `tests/fuzz`: much of it was chosen by whoever made
//! an image, a container or a label. Asks none.

use serde::de::DeserializeOwned;

use crate::{Parser, seen};
use renew_base::problem::foreign::hints::diagnose;
use renew_clients::docker::engine::client::parse_version;
use renew_clients::docker::engine::containers::logs::unframed;
use renew_clients::docker::engine::distribution::read_answer;
use renew_clients::docker::engine::events::parse_events;
use renew_clients::docker::engine::pull::Layers;
use renew_clients::docker::engine::types::{
    Container, Image, Info, Inspected, NetworkInspected, Platform,
};
use renew_clients::docker::engine::wire;
use renew_clients::docker::reference::Reference;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "engine-answer",
        sources: &[
            "base/problem/foreign/hints.rs",
            "clients/docker/engine/convert.rs",
            "clients/docker/engine/client.rs",
            "clients/docker/engine/distribution.rs",
            "clients/docker/engine/types.rs",
            "clients/docker/engine/types/platform.rs",
            "clients/docker/engine/wire.rs",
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
        sources: &[
            "clients/docker/engine/events.rs",
            "clients/docker/engine/containers/logs.rs",
            "clients/docker/engine/pull.rs",
        ],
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
    let image = Reference::parse("registry.example/web:1").unwrap();
    let digests = [200, 500].map(|status| read_answer(Some(status), input, image.named().unwrap()));
    let words = (diagnose(&message), parse_version(&message), Platform::parse(&message), digests);
    let found = (infos, containers, inspected, images, networks);
    match found {
        (None, None, None, None, None) => None,
        found => seen(&(found, words)),
    }
}

/// A stream of documents or of frames.
fn stream(input: &[u8]) -> Option<u64> {
    assert!(unframed(input).len() <= input.len(), "frames have what was in them");
    let events: Vec<_> = parse_events(input).map(|it| (it.action, it.time_nano)).collect();
    let image = Reference::parse("registry.example/web:1").unwrap();
    let (mut layers, mut steps) = (Layers::default(), Vec::new());
    let end = input.split(|byte| *byte == b'\n').find_map(|line| {
        let read = layers.read(line, image.named().unwrap());
        steps.extend(matches!(read, Ok(true)).then(|| layers.sum()));
        read.err().map(|failure| format!("{failure:?}"))
    });
    if events.is_empty() && steps.is_empty() { None } else { seen(&(events, steps, end)) }
}
