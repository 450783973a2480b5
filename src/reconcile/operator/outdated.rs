//! Finds the images of git's target whose tags have a successor. It changes nothing but its own memory of
//! what registries have said.
//!
//! `pins` lists the images, `decide::tag_order` picks the newer tags from a repository's list, and
//! `winners` drops those that would not do. `notice` tells of what is new.

pub mod notice;
mod pins;
mod winners;

use std::collections::BTreeMap;

use crate::pass::{PassRequest, with_preview_context};
use pins::Pin;
use renew_base::problem::Problem;
use renew_base::secrets::{RunSecrets, SecretScope, hide};
use renew_base::text::sanitize::one_line;
use renew_clients::connections::Clients;
use renew_core::config::{Config, Service};
use renew_core::state::StateDir;
use renew_core::state::outdated::TagReport;
use winners::Inquiry;

/// Returns the report on some `services`, and the error of the fetch if an older commit was read for that
/// reason. `progress` gets a topic and a text.
///
/// # Errors
/// Fails if the repository or compose is not available, or if the work is cancelled.
pub fn find_outdated(
    clients: &Clients<'_>,
    config: &Config,
    services: &[&Service],
    progress: &mut dyn FnMut(&str, &str),
) -> Result<(TagReport, Option<Problem>), Problem> {
    // The logins of git and of the registries end with the check too.
    let _logins = SecretScope::open();
    let (report, fetch_error) =
        check(clients, config, services, progress).map_err(Problem::without_secrets)?;
    Ok((report, fetch_error.map(Problem::without_secrets)))
}

fn check(
    clients: &Clients<'_>,
    config: &Config,
    services: &[&Service],
    progress: &mut dyn FnMut(&str, &str),
) -> Result<(TagReport, Option<Problem>), Problem> {
    let (mut images, mut by_repository) = (Vec::new(), BTreeMap::<String, Vec<_>>::new());
    let mut secrets = BTreeMap::<String, RunSecrets>::new();
    let fetch_error = with_preview_context(clients, &PassRequest::for_all(config), |cx, error| {
        for service in services {
            progress("stacks", &format!("reading {}", service.name));
            let _own = secrets.entry(service.name.to_string()).or_default().enter();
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
        let users = pins.iter().map(|(index, _)| &secrets[&images[*index].service]);
        let shown = users.fold(repository.clone(), |shown, own| own.hide(&shown));
        let mut show = |n_tags| {
            progress(&repository, &format!("{number} of {n_repositories}: {shown}, {n_tags} tags"));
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
        let own = &secrets[&entry.service];
        entry.reason = entry.reason.as_deref().map(|it| one_line(&hide(&own.hide(it))));
        for text in [&mut entry.tag, &mut entry.releases].into_iter().flatten() {
            *text = own.hide(text);
        }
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
