//! Finds the images of git's target whose tags have a successor. It changes nothing but its own memory of
//! what registries have said.
//!
//! `pins` lists the images, `places` finds where each tag is written, `decide::tag_order` picks the newer tags from
//! a repository's list, and `winners` drops those that would not do.
//! `notice` tells of what is new.

mod notice;
mod pins;
mod places;
mod winners;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::pass::{PassRequest, with_preview_context};
use pins::Pin;
use renew_base::problem::Problem;
use renew_base::secrets::{RunSecrets, hide};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::overlap::in_pool;
use renew_base::text::sanitize::one_line;
use renew_clients::connections::Clients;
use renew_clients::docker::reference::HUB;
use renew_core::config::{Config, Service};
use renew_core::state::StateDir;
use renew_core::state::outdated::{LastCheck, Occasion, TagEntry, TagReport};
use winners::Inquiry;

/// The most requests that are open to one registry.
const REQUESTS_MAX: usize = 4;
/// The most registries that are asked at a time.
const REGISTRIES_MAX: usize = 8;

/// Gets a topic and a text.
pub type Progress<'p> = dyn FnMut(&str, &str) + Send + 'p;

/// What a check is about.
pub struct TagQuery<'q> {
    pub services: &'q [&'q Service],
    /// The entries of an earlier check that still count, as far as git names the same images.
    pub settled: &'q [TagEntry],
}

/// A repository of a registry, with the compose services that use it.
#[derive(Default)]
struct Repository<'e> {
    /// Its name without secrets.
    shown: String,
    users: Vec<(Pin, &'e mut TagEntry)>,
}

/// The daemon's check of all services, with its notice.
///
/// # Errors
/// As [`find_outdated`], or the report cannot be stored.
pub fn check_tags(
    clients: &Clients<'_>,
    config: &Config,
    occasion: Occasion,
) -> Result<(), Problem> {
    let last = LastCheck::of(&StateDir::at(&config.state_dir));
    let mut settled =
        last.filter(|_| occasion == Occasion::Retry).unwrap_or_default().report.images;
    settled.retain(|entry| !entry.temporary);
    let query = TagQuery { services: &Vec::from_iter(config.here()), settled: &settled };
    // The runs report a fetch that fails.
    let (report, _) = find_outdated(clients, config, &query, &mut |_, _| {})?;
    notice::announce_outdated(config, report, occasion)
}

/// Returns the report, and the error of the fetch if an older commit was read for that reason.
///
/// # Errors
/// Fails if the repository or compose is not available, or if the work is cancelled.
pub fn find_outdated(
    clients: &Clients<'_>,
    config: &Config,
    query: &TagQuery<'_>,
    progress: &mut Progress<'_>,
) -> Result<(TagReport, Option<Problem>), Problem> {
    // The logins of git and of the registries end with the check too.
    let logins = RunSecrets::default();
    let _scope = logins.enter();
    let (report, fetch_error) =
        check(clients, config, query, &logins, progress).map_err(Problem::without_secrets)?;
    Ok((report, fetch_error.map(Problem::without_secrets)))
}

fn check(
    clients: &Clients<'_>,
    config: &Config,
    query: &TagQuery<'_>,
    logins: &RunSecrets,
    progress: &mut Progress<'_>,
) -> Result<(TagReport, Option<Problem>), Problem> {
    let (mut found, mut secrets) = (Vec::new(), BTreeMap::<String, RunSecrets>::new());
    let fetch_error = with_preview_context(clients, &PassRequest::for_all(config), |cx, error| {
        for service in query.services {
            progress("stacks", &format!("reading {}", service.name));
            let _own = secrets.entry(service.name.to_string()).or_default().enter();
            found.extend(pins::of(cx, service));
        }
        error.or_else(|| cx.worktree.choice.refused.clone())
    })?;
    let (mut images, pins): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    let mut registries = BTreeMap::<String, BTreeMap<String, Repository<'_>>>::new();
    for (entry, pin) in images.iter_mut().zip(pins).filter_map(|(entry, pin)| Some((entry, pin?))) {
        let is_same = |it: &&TagEntry| it.name() == entry.name() && it.image == entry.image;
        if let Some(settled) = query.settled.iter().find(is_same) {
            entry.clone_from(settled);
            continue;
        }
        let name = pin.image.familiar_name();
        let of_registry = registries.entry(pin.image.registry().to_owned()).or_default();
        let repository = of_registry.entry(name.clone()).or_default();
        let shown = if repository.users.is_empty() { &name } else { &repository.shown };
        repository.shown = secrets[&entry.service].hide(shown);
        repository.users.push((pin, entry));
    }
    let state = StateDir::at(&config.state_dir);
    let inquiry = Inquiry::begin(clients, &state);
    let registries = registries.into_iter().map(|(name, it)| (name, it.into_values().collect()));
    ask(&inquiry, registries.collect(), logins, progress);
    inquiry.remember(&state, clients.clock.now());
    if clients.cancel.is_set() {
        return Err(Problem::interrupted());
    }
    for of_service in images.chunk_by_mut(|one, next| one.service == next.service) {
        let service = &of_service[0].service;
        let (own, record) = (&secrets[service], state.record(service).unwrap_or_default());
        for entry in of_service {
            entry.note_failures(&record);
            entry.reason = entry.reason.as_deref().map(|it| one_line(&hide(&own.hide(it))));
            for text in [&mut entry.tag, &mut entry.releases].into_iter().flatten() {
                *text = own.hide(text);
            }
        }
    }
    Ok((TagReport { checked_at: clients.clock.now(), images }, fetch_error))
}

/// Completes the entries of all repositories. A registry gives all its lists before the first manifest,
/// since it may ration those.
fn ask(
    inquiry: &Inquiry,
    mut registries: Vec<(String, Vec<Repository<'_>>)>,
    logins: &RunSecrets,
    progress: &mut Progress<'_>,
) {
    let n_all: usize = registries.iter().map(|(_, repositories)| repositories.len()).sum();
    let (n_begun, progress) = (AtomicUsize::new(0), Mutex::new(progress));
    in_pool(&mut registries, REGISTRIES_MAX, |(registry, repositories)| {
        in_pool(repositories, REQUESTS_MAX, |Repository { shown, users }| {
            let (_scope, number) = (logins.enter(), n_begun.fetch_add(1, Ordering::Relaxed) + 1);
            read_list(inquiry, users, &|n_tags| {
                locked(&progress)(shown, &format!("{number} of {n_all}: {shown}, {n_tags} tags"));
            });
        });
        // One at a time, so that Docker Hub's ration goes to whole images, and in a fixed order.
        let n_requests = if registry == HUB { 1 } else { REQUESTS_MAX };
        in_pool(repositories, n_requests, |repository| {
            let _scope = logins.enter();
            repository.users.iter_mut().for_each(|(pin, entry)| inquiry.judge(pin, entry));
        });
    });
}

/// Shows the tags of one repository to all its `users`. If the list is not whole, they get the reason and
/// are removed.
fn read_list(inquiry: &Inquiry, users: &mut Vec<(Pin, &mut TagEntry)>, show: &dyn Fn(usize)) {
    let Some(image) = users.first().map(|(pin, _)| pin.image.bare()) else { return };
    let mut n_tags = 0;
    show(n_tags);
    let listed = inquiry.registry.tags(&image, &mut |tags| {
        for (pin, _) in users.iter_mut() {
            tags.iter().for_each(|tag| pin.successors.consider(tag));
        }
        n_tags += tags.len();
        show(n_tags);
    });
    if let Err(error) = listed {
        for (_, entry) in users.drain(..) {
            (entry.reason, entry.temporary) = (Some(error.to_string()), error.is_temporary());
        }
    }
}
