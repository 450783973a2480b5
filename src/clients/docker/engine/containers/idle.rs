//! Containers that are never started. They only keep an image, or the anonymous volumes of another.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use crate::docker::engine::client::Engine;
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::{Container, ContainerMount, Image};
use crate::docker::reference::Reference;
use renew_base::maps::IntoMap;
use renew_base::sys::net::http::escape;

/// Set on a container that only keeps its image from being pruned.
pub(in crate::docker::engine) const HOLDER: &str = "renew.holder";
/// The start of compose's own labels.
pub(super) const COMPOSE: &str = "com.docker.compose.";
/// The label of compose's hash, and its value on a stand-in: no definition has that hash.
const STAND_IN: (&str, &str) = ("com.docker.compose.config-hash", "stand-in");

/// Creates a container that only keeps its image.
pub(in crate::docker::engine) fn create_holder(
    engine: &Engine,
    image: &Image,
    name: &str,
) -> Result<(), EngineError> {
    // An image built by compose has project labels, which its containers would inherit.
    let foreign = image.labels.keys().filter(|label| label.starts_with(COMPOSE));
    let labels = foreign.map(|label| (label.as_str(), "")).chain([(HOLDER, "true")]);
    create_idle(engine, image, name, &labels.into_map(), &[])
}

/// Creates a container that compose takes for the replica `of`, and that has only these `volumes`.
pub fn create_stand_in(
    engine: &Engine,
    of: &Container,
    name: &str,
    volumes: &[&ContainerMount],
) -> Result<(), EngineError> {
    let image = Reference::parse(of.image_id.as_str()).ok().map(|id| engine.image(&id));
    let image =
        image.transpose()?.flatten().ok_or_else(|| EngineError::unexpected(name, "no image"))?;
    let own = of.labels.iter().filter(|(label, _)| label.starts_with(COMPOSE));
    let labels = own.map(|(label, value)| (label.as_str(), value.as_str())).chain([STAND_IN]);
    create_idle(engine, &image, name, &labels.into_map(), volumes)
}

/// Returns true for a container of [`create_stand_in`].
pub fn is_stand_in(container: &Container) -> bool {
    container.config_hash.as_deref() == Some(STAND_IN.1)
}

fn create_idle(
    engine: &Engine,
    image: &Image,
    name: &str,
    labels: &BTreeMap<&str, &str>,
    volumes: &[&ContainerMount],
) -> Result<(), EngineError> {
    // The engine would make a volume for each other `VOLUME` of the image.
    let others = image
        .volumes
        .iter()
        .filter(|path| volumes.iter().all(|it| Path::new(&it.destination) != Path::new(path)));
    let mut mounts: Vec<Value> =
        others.map(|path| json!({ "Type": "tmpfs", "Target": path })).collect();
    mounts.extend(
        volumes
            .iter()
            .map(|it| json!({ "Type": "volume", "Source": it.name, "Target": it.destination })),
    );
    let body = json!({
        "Image": image.id.as_str(),
        "Entrypoint": ["kept-for-an-undo-by-renew"],
        "Labels": labels,
        "HostConfig": { "NetworkMode": "none", "Mounts": mounts },
    });
    engine.post_json(&format!("/containers/create?name={}", escape(name)), &body).map(drop)
}
