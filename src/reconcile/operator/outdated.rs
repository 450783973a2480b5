//! Finds the images of git's target whose tags have a successor. It changes nothing but its own memory of
//! what registries have said.
//!
//! `pins` lists the images, `decide::tag_order` picks the newer tags from a repository's list, and
//! `winners` drops those that would not do. `notice` tells of what is new.

pub mod notice;
mod pins;
mod winners;

use std::collections::BTreeMap;

use crate::clients::Clients;
use crate::config::{Config, Service};
use crate::problem::Problem;
use crate::reconcile::pass::{PassRequest, with_preview_context};
use crate::secrets::hide;
use crate::state::StateDir;
use crate::state::outdated::TagReport;
use crate::text::sanitize::one_line;
use pins::Pin;
use winners::Inquiry;

/// Returns the report on some `services`, and the error of the fetch if an older commit was read for that
/// reason. `progress` gets a topic and a text.
///
/// # Errors
/// Fails if the repository or compose is not available, or if the work is cancelled.
pub(crate) fn find_outdated(
    clients: &Clients<'_>,
    config: &Config,
    services: &[&Service],
    progress: &mut dyn FnMut(&str, &str),
) -> Result<(TagReport, Option<Problem>), Problem> {
    let (mut images, mut by_repository) = (Vec::new(), BTreeMap::<String, Vec<_>>::new());
    let fetch_error = with_preview_context(clients, &PassRequest::for_all(config), |cx, error| {
        for service in services {
            progress("stacks", &format!("reading {}", service.name));
            for (entry, pin) in pins::of(cx, service) {
                if let Some(pin) = pin {
                    let repository = by_repository.entry(pin.image.familiar_name());
                    repository.or_default().push((images.len(), pin));
                }
                images.push(entry);
            }
        }
        error.or_else(|| cx.worktree.choice.refused.clone())
    })?;
    let state = StateDir::at(&config.state_dir);
    let (mut inquiry, n_repositories) = (Inquiry::begin(clients, &state), by_repository.len());
    for (number, (repository, mut pins)) in (1..).zip(by_repository) {
        let mut show = |n_tags| {
            progress(
                &repository,
                &format!("{number} of {n_repositories}: {repository}, {n_tags} tags"),
            );
        };
        let listed = read_list(clients, &inquiry, &mut pins, &mut show);
        if clients.cancel.is_set() {
            break;
        }
        for (index, pin) in &pins {
            let entry = &mut images[*index];
            match &listed {
                Ok(()) => inquiry.judge(pin, entry),
                Err(why) => entry.reason = Some(why.clone()),
            }
        }
    }
    inquiry.remember(&state);
    if clients.cancel.is_set() {
        return Err(Problem::interrupted());
    }
    for entry in &mut images {
        entry.reason = entry.reason.as_deref().map(|it| hide(&one_line(it)));
    }
    Ok((TagReport { checked_at: clients.clock.now(), images }, fetch_error))
}

/// Shows the tags of one repository to all its `pins`. Returns the reason if the list is not whole.
fn read_list(
    clients: &Clients<'_>,
    inquiry: &Inquiry<'_>,
    pins: &mut [(usize, Pin)],
    show: &mut dyn FnMut(usize),
) -> Result<(), String> {
    let Some(image) = pins.first().map(|(_, pin)| pin.image.bare()) else { return Ok(()) };
    let mut n_tags = 0;
    show(n_tags);
    let listed = inquiry.registry.tags(&image, &mut |tags| {
        for (_, pin) in pins.iter_mut() {
            tags.iter().for_each(|tag| pin.successors.consider(tag));
        }
        n_tags += tags.len();
        show(n_tags);
        !clients.cancel.is_set()
    });
    // One list that fails says nothing of the others.
    inquiry.registry.probe_again(image.registry());
    listed.map_err(|error| error.to_string())
}
