//! Pulls images one at a time. A failed pull does not cancel the others.

use std::collections::BTreeSet;
use std::time::Duration;

use super::UnavailableImages;
use super::disk_space::{add_disk_details, check_room};
use crate::decide::plan::Action;
use crate::docker::engine::{PullProgress, pull_image};
use crate::docker::reference::Reference;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;

/// The limits of a pull.
#[derive(Debug, Clone, Copy)]
pub struct PullLimits {
    /// The time without progress after which a pull is given up.
    pub stall: Duration,
    /// The space that a pull must leave free on docker's disk.
    pub floor_bytes: u64,
}

/// Pulls the images that the actions need, except those that have `failed` already.
pub fn pull(
    clients: &Clients<'_>,
    actions: &[Action],
    mut failed: UnavailableImages,
    limits: PullLimits,
) -> UnavailableImages {
    let wanted: BTreeSet<&String> = actions
        .iter()
        .filter(|action| action.pull)
        .filter_map(|action| action.image.declared.as_ref())
        .filter(|image| !failed.contains_key(*image))
        .collect();
    for reference in wanted {
        let room = check_room(clients, reference, limits.floor_bytes);
        if let Err(problem) = room.and_then(|()| pull_one(clients, reference, limits.stall)) {
            failed.insert(reference.clone(), problem);
        }
    }
    failed
}

/// Parses the `image` of a compose service.
///
/// # Errors
/// `image_reference`.
pub fn parse(reference: &str) -> Result<Reference, Problem> {
    Reference::parse(reference).map_err(|cause| {
        Problem::setup(
            Cause::ImageReference,
            format!("`image: {reference}` names no image: {cause}"),
            "correct it in the compose file, or set the variable that is missing in it",
        )
    })
}

fn pull_one(clients: &Clients<'_>, reference: &str, stall: Duration) -> Result<(), Problem> {
    let parsed = parse(reference)?;
    log::info!("pulling {reference}");
    let Some(image) = parsed.named() else {
        return Err(Problem::engine(
            Cause::ImageNotFound,
            format!("{reference} is an image id, and this host has no such image"),
            "name an image that a registry has",
        ));
    };
    let auth = clients.pull_auth(image)?;
    let start = clients.clock.monotonic();
    let engine = clients.engine()?;
    let mut last_logged = start;
    let pulled =
        pull_image(engine, image, auth.as_ref(), stall, &clients.cancel, &mut |progress| {
            let now = clients.clock.monotonic();
            if now - last_logged >= Duration::from_secs(10) {
                last_logged = now;
                log::info!("pulling {reference}: {}", describe_progress(progress));
            }
        });
    pulled.map_err(|error| add_disk_details(clients, reference, error.into()))?;
    clients.note_pull(reference);
    let took = clients.clock.monotonic() - start;
    log::info!("pulled {reference} in {:.1} s", took.as_secs_f64());
    Ok(())
}

fn describe_progress(progress: &PullProgress) -> String {
    format!(
        "{} of {} MB, {} of {} layers",
        progress.bytes / 1_000_000,
        progress.bytes_total / 1_000_000,
        progress.layers,
        progress.layers_total
    )
}
