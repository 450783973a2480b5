//! Pulls images one at a time. A failed pull does not cancel the others.

use std::time::Duration;

use super::disk_space::{add_disk_details, check_room};
use super::{UnavailableImages, images_to_pull};
use crate::decide::plan::Action;
use crate::docker::engine::{PullProgress, pull_image};
use crate::docker::reference::Reference;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;

/// Pulls the images that the actions need, except those that have `failed` already. A pull is
/// given up after `stall` without progress.
pub fn pull(
    cx: &Context<'_>,
    actions: &[Action],
    mut failed: UnavailableImages,
    stall: Duration,
) -> UnavailableImages {
    let mut wanted = images_to_pull(actions);
    wanted.retain(|image| !failed.contains_key(*image));
    for reference in wanted {
        let room = check_room(cx, reference);
        if let Err(problem) = room.and_then(|()| pull_one(cx.clients, reference, stall)) {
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
