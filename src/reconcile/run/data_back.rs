//! Decides which data goes back with a failed change. Changes nothing.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::plan::Plan;
use super::scope::RunScope;
use super::withheld::hindrance;
use crate::decide::plan::ServiceKey;
use crate::decide::rollback::{ChangedServices, tied_to};
use crate::problem::Problem;
use crate::reconcile::data::unattended::new_containers;
use crate::reconcile::data::users::Users;
use crate::state::{CopyStage, Record};

/// The restore that belongs to a rollback.
#[derive(Default)]
pub(super) struct DataBack {
    /// The paths of the copies to restore.
    pub copies: BTreeSet<PathBuf>,
    /// The changed compose services that mount that data or are tied to one that does. All go back.
    pub with: BTreeSet<ServiceKey>,
    /// The compose services whose containers must be gone meanwhile.
    pub removed: BTreeSet<ServiceKey>,
    /// Those of them that did not run.
    pub resting: BTreeSet<ServiceKey>,
}

/// Finds the snapshots of this change whose data a `failed` compose service mounts, or is tied to.
/// `describe` gives the ties between the `changed` compose services and some others.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn find(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    (changed, failed): (&BTreeSet<ServiceKey>, &BTreeSet<ServiceKey>),
    describe: impl Fn(&BTreeSet<ServiceKey>) -> ChangedServices,
) -> Result<Option<DataBack>, Problem> {
    let (mut back, observation) = (DataBack::default(), &plan.observation);
    let mut open = Vec::new();
    for copy in record.data.at(CopyStage::Fresh) {
        let is_own = |key: &ServiceKey| changed.contains(key) || record.service(key).is_some();
        let users = Users::of(scope.cx.clients.engine()?, &[&copy.place], is_own)?;
        let tied = tied_to(&users.keys(), &describe(&users.keys()));
        open.push((copy, users, tied));
    }
    // An old version must not return to one part of its data as a new one has left it.
    while let Some(next) =
        open.iter().position(|(.., tied)| !tied.is_disjoint(&(failed | &back.with)))
    {
        let (copy, users, tied) = open.remove(next);
        let keys = users.keys();
        let is_hindered = keys.iter().any(|key| hindrance(scope, record, key, None).is_some());
        if is_hindered || users.foreign_writer.is_some() || !copy.is_restorable() {
            return Ok(None);
        }
        back.copies.insert(copy.path.clone());
        back.resting.extend(users.resting(record));
        back.with.extend(&tied & changed);
        // A one-shot that has completed does not start by itself, and must not run twice.
        back.removed.extend(keys.into_iter().filter(|key| !observation.is_completed(key)));
    }
    let is_new = |key: &&ServiceKey| {
        record.service(key).is_none_or(|past| !observation.ids_of(key).is_subset(&past.containers))
    };
    back.removed.extend(back.with.iter().filter(is_new).cloned().collect::<Vec<_>>());
    let has_run = new_containers(record, observation).any(|it| back.with.contains(&it.key()));
    Ok(has_run.then_some(back))
}
