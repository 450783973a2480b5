//! Finds everything that waits with a change which needs approval. Changes nothing.
//!
//! A commit is one piece: if it bumps `db` and gives `web` a setting for that version, both wait. A moved
//! tag is in no commit, and may be left waiting for months. So it holds back only the new images that
//! have a tie to it, while a rotated secret goes ahead on the images that run.

use std::collections::BTreeSet;

use super::versions::{Change, Versions};
use crate::config::value::choice::Approval;
use crate::decide::data::Keys;
use crate::decide::plan::{Action, Reason, Registry, ServiceKey};
use crate::decide::rollback::ChangedServices;
use crate::problem::Problem;
use crate::reconcile::observe::local_image::is_here;
use crate::reconcile::run::targets::unpulled::keep_released;
use crate::reconcile::run::targets::wait_list::Waiter;
use crate::reconcile::run::ties;
use crate::reconcile::stack::declared;
use crate::state::ServiceRecord;

/// Lists the changes that are `asking`, and those of `all` changes that wait with them.
pub fn waiters(
    at: &Versions<'_>,
    asking: &[Change<'_>],
    all: &[Action],
) -> Result<Vec<Waiter>, Problem> {
    let record = &at.observation.record;
    // A stack under a new name starts as a whole or not at all.
    if !record.is_release() {
        return Ok(all.iter().map(Action::key).map(Waiter::ComposeService).collect());
    }
    let ties = describe(at, all);
    let moved_tags = moved_tags(at, all)?;
    let other_changes = beside_images(at, &moved_tags)?;

    let mut roots = Keys::new();
    let mut roots_in_git = Keys::new();
    for Change { action, approval, replaces } in asking {
        let key = action.key();
        // An old name runs on until the new one may take its place.
        let old_names = replaces.iter().map(|old| old.key.clone());
        roots_in_git.extend(
            old_names.filter(|old| record.service(old).is_some() && !at.stacks.declares_in(old)),
        );
        if !moved_tags.contains(&key)
            || *approval == Approval::Always && other_changes.contains(&key)
        {
            roots_in_git.insert(key.clone());
        }
        roots.insert(key);
    }
    let tied = tied_to(&roots | &roots_in_git, &ties);

    // Nothing of these can go ahead, and neither can what is replaced together with them.
    let mut whole = tied_to(roots_in_git, &ties);
    let new_images = all.iter().filter(|action| at.has_new_image(action)).map(Action::key);
    whole.extend(new_images.filter(|key| tied.contains(key) && !moved_tags.contains(key)));
    let whole = closure(whole, &ties, |one, other| {
        let only_follows =
            all.iter().any(|action| action.belongs_to(one) && action.reason == Reason::Dependent);
        ties[one].bound_to.contains(other)
            || ties[other].bound_to.contains(one)
            || only_follows && ties[one].needs.contains(other)
    });

    let mut waiters = Vec::new();
    for key in tied {
        if whole.contains(&key) || !other_changes.contains(&key) {
            waiters.push(Waiter::ComposeService(key));
        } else if moved_tags.contains(&key) {
            waiters.push(Waiter::ImageOf(key));
        }
    }
    Ok(waiters)
}

/// The compose services that would get a new image under their old reference, and could keep theirs.
fn moved_tags(at: &Versions<'_>, all: &[Action]) -> Result<Keys, Problem> {
    let mut keys = Keys::new();
    for key in all.iter().filter(|action| at.has_new_image(action)).map(Action::key) {
        if let Some((past, declared)) =
            at.observation.record.service(&key).zip(at.desired.service(&key))
            && past.image == declared.image
            && !declared.build
            && is_here(at.scope.cx.clients, &past.image_id)?
        {
            keys.insert(key);
        }
    }
    Ok(keys)
}

/// The compose services that would change even if the `moved_tags` had stayed, or have begun to.
fn beside_images(at: &Versions<'_>, moved_tags: &Keys) -> Result<Keys, Problem> {
    let mut observed = at.observation.observed.clone();
    keep_released(at.scope, &at.observation.record, moved_tags, &mut observed.images)?;
    let mut actions = at.changes(&observed);
    actions.retain(|action| at.follows_git(action) || action.reason == Reason::Dependent);
    let failed = moved_tags.iter().filter(|key| has_failed_on_old_image(at, key));
    let begun = at.observation.unproven.iter().chain(failed).cloned();
    Ok(actions.iter().map(Action::key).chain(begun).collect())
}

/// Returns true if what git declares has failed beside the waiting image. Its containers may still be
/// there, and then the planner sees no change.
fn has_failed_on_old_image(at: &Versions<'_>, key: &ServiceKey) -> bool {
    let record = &at.observation.record;
    let Some((past, declared)) = record.service(key).zip(at.desired.service(key)) else {
        return false;
    };
    record.last_quarantine(key).is_some_and(|entry| {
        entry.target.image_id == past.image_id
            && entry.target.definition_sha256 == declared.definition
            && entry.target.files == declared.files
    })
}

/// Adds the changes that have any tie to the `roots`, in either direction.
fn tied_to(roots: Keys, ties: &ChangedServices) -> Keys {
    closure(roots, ties, |one, other| {
        [(one, other), (other, one)].into_iter().any(|(from, to)| {
            let from = &ties[from];
            from.needs.contains(to) || from.shares_with.contains(to) || from.bound_to.contains(to)
        })
    })
}

/// Adds each change that `goes_with` one that was `found` before.
fn closure(
    mut found: Keys,
    all: &ChangedServices,
    goes_with: impl Fn(&ServiceKey, &ServiceKey) -> bool,
) -> Keys {
    loop {
        let (inside, outside): (Vec<_>, Vec<_>) = all.keys().partition(|key| found.contains(*key));
        match outside.into_iter().find(|key| inside.iter().any(|other| goes_with(key, other))) {
            Some(next) => found.insert(next.clone()),
            None => return found,
        };
    }
}

/// Finds the ties between `all` changes, as a rollback would.
fn describe(at: &Versions<'_>, all: &[Action]) -> ChangedServices {
    let keys: Vec<ServiceKey> = all.iter().map(Action::key).collect();
    let mut versions = Vec::new();
    for key in &keys {
        let mut new = ServiceRecord::default();
        if let Some((stack, service)) = declared(&at.stacks.list, key)
            && let Some((declared, image)) = at.image(key)
        {
            new.definition = stack.model().definition(service);
            new.files = declared.files.clone();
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
    let dependencies = ties::all_dependencies(&at.stacks.depends_on());
    ties::describe(at.scope, &versions, &dependencies, &BTreeSet::new())
}
