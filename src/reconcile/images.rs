//! Manages the images on this host. A run pulls or builds its images before any container stops, so
//! that a failure there leaves the old version running. Replaced images are protected from
//! `docker image prune` while a rollback may need them, and pruned by renew afterwards.

pub mod build;
mod build_model;
pub mod disk_space;
pub mod prune;
pub mod pull;
pub mod pull_job;
mod pull_permits;
pub mod pulled_tags;
pub mod retain;
pub mod second_tags;
mod sizes;
pub mod tags;

use std::collections::{BTreeMap, BTreeSet};

use renew_base::problem::Problem;
use renew_core::decide::plan::Action;

/// The problem of each image that cannot be pulled or built, by reference.
pub type UnavailableImages = BTreeMap<String, Problem>;

/// The references of the images that the actions pull.
pub fn images_to_pull(actions: &[Action]) -> BTreeSet<&String> {
    let pulls = actions.iter().filter(|action| action.pulls());
    pulls.filter_map(|action| action.image.declared.as_ref()).collect()
}

/// A record of one compose service with a `current` image id and space-separated `previous` ones.
#[cfg(test)]
fn record_with_images(current: &str, previous: &str) -> renew_core::state::Record {
    use renew_core::state::{Record, ServiceRecord};

    let mut record = Record::default();
    let service = ServiceRecord { image_id: current.to_owned(), ..ServiceRecord::default() };
    record
        .projects
        .entry("shop".to_owned())
        .or_default()
        .services
        .insert("web".to_owned(), service);
    let previous = previous.split_whitespace().map(str::to_owned).collect();
    record.images.previous = [("shop".to_owned(), [("web".to_owned(), previous)].into())].into();
    record
}
