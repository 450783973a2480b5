//! Tells the compose services that a rollback by hand leaves behind from those that renew meets for the
//! first time. Changes nothing.
//!
//! The record of the earlier release lacks all that was added since. If those containers were taken over,
//! they would run on beside that release: a renamed database even on the same volume as its old name.

use super::origin::Unrecorded;
use crate::decide::plan::{Changes, Desired, ServiceKey};
use crate::reconcile::model::Model;
use crate::reconcile::model::data::{is_anonymous, reaches, written_by};
use crate::state::{OrderStage, Record, StateDir};

/// Selects the `found` compose services of a `project` that are taken over. A rollback that is under way
/// removes the others.
pub fn staying(
    state: &StateDir,
    record: &Record,
    desired: &Desired,
    project: &str,
    found: Vec<Unrecorded>,
) -> Vec<Unrecorded> {
    if record.hold.is_none() || record.order.is_none() {
        return found;
    }
    let later = record.before_order(OrderStage::Open);
    let step = StepBack { state, earlier: record, later, desired, project };
    let (mut leaving, mut staying): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|it| step.is_addition(it));
    leaving.retain(|it| !step.is_new_name(it));
    while let Some((index, why)) = leaving
        .iter()
        .enumerate()
        .find_map(|(index, it)| Some((index, step.reason_to_stay(it, &staying)?)))
    {
        let kept = leaving.remove(index);
        let (service, name, release) = (&desired.service, &kept.name, record.release);
        log::warn!("{service}: {name} is no part of release {release}, but stays: {why}");
        staying.push(kept);
    }
    staying
}

/// The two releases of a rollback, for one project.
struct StepBack<'a> {
    state: &'a StateDir,
    earlier: &'a Record,
    later: Record,
    desired: &'a Desired,
    project: &'a str,
}

impl StepBack<'_> {
    fn key(&self, found: &Unrecorded) -> ServiceKey {
        ServiceKey::new(self.project, &found.name)
    }

    fn is_addition(&self, found: &Unrecorded) -> bool {
        let key = self.key(found);
        let is_managed =
            self.desired.service(&key).is_some_and(|it| it.policy.changes != Changes::Observed);
        is_managed && (self.later.service(&key).is_some() || self.later.attempt(&key).is_some())
    }

    /// Returns true if it writes the data of a compose service that only the earlier release has.
    fn is_new_name(&self, found: &Unrecorded) -> bool {
        let written = Vec::from_iter(found.containers.iter().flat_map(written_by));
        let returning =
            self.earlier.services().filter(|(key, _)| self.later.service(key).is_none());
        returning
            .flat_map(|(_, past)| {
                reaches(Model::new(&past.definition), &past.definition["service"])
            })
            .any(|data| written.contains(&data))
    }

    /// Says what its removal would harm, given the compose services that are `staying`.
    fn reason_to_stay(&self, found: &Unrecorded, staying: &[Unrecorded]) -> Option<&'static str> {
        let added = self.later.service(&self.key(found));
        let mut needs =
            staying.iter().filter_map(|it| self.later.pending.dependencies_of(&self.key(it)));
        if self.may_have_moved_here() {
            Some("it may have run before it came to this service")
        } else if needs.any(|names| names.contains(&found.name)) {
            Some("another that stays depends on it")
        } else if added.is_some_and(|it| it.completed) {
            None
        } else if found.mounts().iter().any(|it| is_anonymous(&it.name)) {
            Some("a new container would not find its anonymous volume")
        } else {
            added?.unlike.as_ref().map(|_| "it has settings that are not in git")
        }
    }

    /// Returns true if the project is new to this service, or another service has it too.
    fn may_have_moved_here(&self) -> bool {
        let has_project = |record: &Record| record.projects.contains_key(self.project);
        let mut others = self.state.recorded().into_iter().filter(|it| *it != self.desired.service);
        !has_project(self.earlier)
            || others.any(|name| self.state.record(&name).ok().is_none_or(|it| has_project(&it)))
    }
}
