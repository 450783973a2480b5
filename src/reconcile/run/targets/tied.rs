//! Finds the changes that have to wait together with one that lacks approval or an image. If a
//! commit bumps `db` and gives `web` a setting for that version, `web` must not go ahead alone.
//!
//! This module collects the facts, and `decide::effective_version::ties` decides. A *tie* is a
//! connection between two changes (see `run::ties`), a *root* is a change that waits for a reason
//! of its own, and a *moved tag* is a new image under an unchanged reference. Changes nothing.

use chrono::{DateTime, Utc};

use super::difference;
use super::images::unpulled::keep_released;
use super::versions::{Change, Versions};
use crate::observe::images::local_image::is_here;
use crate::run::ties;
use renew_base::problem::Problem;
use renew_core::config::value::choice::Approval;
use renew_core::decide::effective_version::ties::TiedChanges;
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Reason, Registry, ServiceKey};
use renew_core::decide::quarantine::Difference;
use renew_core::decide::rollback::ChangedServices;
use renew_core::state::ServiceRecord;
use renew_stacks::stack::declared;

/// Lists what has to wait for an approval: the changes that are `asking` for it, and those among
/// `all` planned changes that are tied to them. Each waits as a whole, or only with its new image.
pub fn to_approval(
    at: &Versions<'_>,
    asking: &[Change<'_>],
    all: &[Action],
) -> Result<Vec<Waiter>, Problem> {
    let record = &at.observation.record;
    // Without a release (a verified deployment), approval is only asked of a stack that succeeds
    // another, as after a rename. That starts as a whole or not at all.
    if !record.is_release() {
        return Ok(all.iter().map(Action::key).map(Waiter::ComposeService).collect());
    }
    let changes = collect(at, all)?;
    let mut roots = Keys::new();
    // The changes that wait as a whole, and not just with the image of a moved tag.
    let mut in_git = Keys::new();
    for Change { action, approval, replaces } in asking {
        let key = action.key();
        // If git renames `db` to `postgres`, the removal of `db` waits until `postgres` may start.
        let old_names = replaces.iter().map(|old| old.key.clone());
        in_git.extend(
            old_names.filter(|old| record.service(old).is_some() && !at.stacks.declares_in(old)),
        );
        // For a moved tag only the image waits, unless every change needs approval and there is
        // another one beside the image.
        if !changes.moved_tags.contains(&key)
            || *approval == Approval::Always && changes.beside_images.contains(&key)
        {
            in_git.insert(key.clone());
        }
        roots.insert(key);
    }
    Ok(changes.waiters(&roots, &in_git))
}

/// Lists what has to wait for a refusal that keeps some `roots` as they are: those, the changes of their
/// clients, and the changes that are tied to either. A service without a release waits as a whole.
pub fn to_refusal(at: &Versions<'_>, roots: &Keys) -> Result<Vec<Waiter>, Problem> {
    let all = at.changes(&at.observation.observed);
    let is_client =
        |key: &ServiceKey| roots.iter().any(|it| ties::release_needs(at.observation, key, it));
    let is_new = !at.observation.record.is_release();
    let mut whole =
        Keys::from_iter(all.iter().map(Action::key).filter(|it| is_new || is_client(it)));
    whole.extend(roots.iter().cloned());
    let mut waiters = collect(at, &all)?.waiters(&whole, &whole);
    waiters.extend(whole.into_iter().map(Waiter::ComposeService));
    Ok(waiters)
}

/// Lists the waits of the changes that are tied to one whose image `is_missing` because its pull
/// has failed. Such a root is blocked already, so mostly it needs no wait itself.
pub fn to_missing_images(
    at: &Versions<'_>,
    is_missing: impl Fn(&Action) -> bool,
) -> Result<Vec<(Waiter, Why)>, Problem> {
    let all = at.changes(&at.observation.observed);
    let roots: Keys =
        all.iter().filter(|it| it.pulls() && is_missing(it)).map(Action::key).collect();
    let mut waits = Vec::new();
    if roots.is_empty() || !at.observation.record.is_release() {
        return Ok(waits);
    }
    let changes = collect(at, &all)?;
    // The compose services whose only change is a moved tag.
    let only_moved = &changes.moved_tags - &changes.beside_images;
    // These get no wait as a whole, since they cannot go ahead anyway: the roots, and those that
    // are only recreated because another container is. The exception is a root with both a moved
    // tag and other changes, which could still go ahead on its old image.
    let stuck = &(&roots - &(&changes.moved_tags - &only_moved)) | &changes.dependents;
    for root in &roots {
        // `MissingImage` marks a change as blocked, which would count as a failure of a rollback.
        let why = match at.scope.is_rollback() {
            true => Why::Rollback,
            false => Why::MissingImage(root.service.clone()),
        };
        // Take one root at a time, so that each wait names its cause. The second argument has the
        // root only if it is no moved tag, and so has to wait as a whole.
        let alone = Keys::from([root.clone()]);
        for waiter in changes.waiters(&alone, &(&alone - &changes.moved_tags)) {
            let waiter = match waiter {
                // Its image is missing, so there is none to hold back.
                Waiter::ImageOf(key) if roots.contains(&key) => continue,
                Waiter::ComposeService(key) if stuck.contains(&key) => continue,
                Waiter::ComposeService(key) if only_moved.contains(&key) => Waiter::ImageOf(key),
                waiter => waiter,
            };
            waits.push((waiter, why.clone()));
        }
    }
    Ok(waits)
}

/// Sorts `all` changes into the groups by which `TiedChanges` decides what waits together.
fn collect(at: &Versions<'_>, all: &[Action]) -> Result<TiedChanges, Problem> {
    let record = &at.observation.record;
    let moved_tags = moved_tags(at, all)?;
    let mut changes = TiedChanges {
        change: describe(at, all),
        beside_images: beside_images(at, &moved_tags)?,
        moved_tags,
        ..TiedChanges::default()
    };
    for action in all {
        let key = action.key();
        let declared = at.desired.service(&key);
        // Find out since when the change has been waiting. One that no run has noted yet counts as
        // later than every noted one, whatever the clock says.
        let target = record.pending.target_of(&key, declared, DateTime::<Utc>::MAX_UTC);
        if at.has_new_image(action) {
            changes.new_images.insert(key.clone());
        }
        if action.makes() && record.service(&key).is_none() {
            changes.added.insert(key.clone());
        }
        // It is only recreated because a container that it is bound to is replaced.
        if action.reason == Reason::Dependent {
            changes.dependents.insert(key.clone());
        }
        // A bump is a new image that is no moved tag, such as `db:16` to `db:17`.
        let is_bumped = changes.new_images.contains(&key) && !changes.moved_tags.contains(&key);
        let difference = match record.service(&key).zip(declared) {
            Some((recorded, new)) if !is_bumped => {
                difference::of(at.scope, at.stacks, &key, recorded, new)
            }
            _ => Difference::Other,
        };
        // A rotation only gives new values to existing variables or secrets. If it came after the
        // change that waits, it may go ahead.
        if difference == Difference::Values {
            changes.rotations.insert(key.clone(), target.since);
        }
        if difference != Difference::Nothing {
            changes.changed_at.insert(key, target.changed_at);
        }
    }
    Ok(changes)
}

/// The compose services that would get a new image under their old reference, and could keep their
/// old image: it is not built here, and is still on the host.
fn moved_tags(at: &Versions<'_>, all: &[Action]) -> Result<Keys, Problem> {
    let mut keys = Keys::new();
    for key in all.iter().filter(|action| at.has_new_image(action)).map(Action::key) {
        if let Some((recorded, declared)) =
            at.observation.record.service(&key).zip(at.desired.service(&key))
            && recorded.image == declared.image
            && !declared.build
            && is_here(at.scope.cx.clients, &recorded.image_id)?
        {
            keys.insert(key);
        }
    }
    Ok(keys)
}

/// The compose services that have a change beside a moved tag. They are found by planning again as
/// if the `moved_tags` had stayed on the images of the release.
fn beside_images(at: &Versions<'_>, moved_tags: &Keys) -> Result<Keys, Problem> {
    let mut observed = at.observation.observed.clone();
    keep_released(at.scope, &at.observation.record, moved_tags, &mut observed.images)?;
    let mut actions = at.changes(&observed);
    actions.retain(|action| at.follows_git(action) || action.reason == Reason::Dependent);
    // The planner does not see a change whose containers exist already, because it has failed or is
    // not verified yet.
    let failed = moved_tags.iter().filter(|key| has_failed_on_old_image(at, key));
    let begun = at.observation.unverified.iter().chain(failed).cloned();
    Ok(actions.iter().map(Action::key).chain(begun).collect())
}

/// Returns true if git's definition and files have failed on the release's image, while the new
/// image waited. The failed containers may still be there, and then the planner sees no change.
fn has_failed_on_old_image(at: &Versions<'_>, key: &ServiceKey) -> bool {
    let record = &at.observation.record;
    let Some((recorded, declared)) = record.service(key).zip(at.desired.service(key)) else {
        return false;
    };
    record.last_quarantine(key).is_some_and(|entry| {
        entry.target.image_id == recorded.image_id
            && entry.target.definition_sha256 == declared.definition
            && entry.target.files == declared.files
    })
}

/// Finds the ties between `all` changes, from the old and the new version of each compose service.
fn describe(at: &Versions<'_>, all: &[Action]) -> ChangedServices {
    let keys: Vec<ServiceKey> = all.iter().map(Action::key).collect();
    let mut versions = Vec::new();
    for key in &keys {
        let mut new = ServiceRecord::default();
        if let Some((stack, service)) = declared(&at.stacks.list, key)
            && let Some((declared, image)) = at.image(key)
        {
            new.definition = stack.model().definition(service);
            new.image = declared.image.clone();
            new.files = declared.files.clone();
            // An image that has yet to be pulled has no id, so its reference stands in for one.
            let here = image.local_id.filter(|_| image.registry != Registry::Newer);
            new.image_id = here.unwrap_or(declared.image.clone());
        }
        versions.push(ties::Versions {
            key: key.clone(),
            old: at.observation.record.service(key).cloned().unwrap_or_default(),
            new,
            containers: at.observation.containers_of(key).collect(),
            is_good: false,
        });
    }
    let dependencies = at.stacks.dependencies();
    ties::for_waiting(at.scope, &versions, &dependencies, at.observation)
}
