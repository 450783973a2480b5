//! During a rollback by hand, keeps the takeover from adopting the compose services that the
//! rollback is meant to remove. Changes nothing.
//!
//! Suppose that release 5 added `cache`, and a person goes back to release 4. The record of release
//! 4 lacks `cache`, so its container looks like one that renew meets for the first time. If it were
//! adopted, it would run on beside release 4. A renamed database would even run on the same volume
//! as its old name. Such an addition stays only where its removal would do harm.

use std::collections::BTreeSet;

use super::origin::Unrecorded;
use crate::context::Context;
use crate::observe::sharing::shared;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::decode::yaml_text;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_core::decide::plan::{Changes, Desired, ServiceKey};
use renew_core::state::containers::stopped_orphans;
use renew_core::state::{OrderStage, Record};
use renew_stacks::model::Model;
use renew_stacks::model::storage::data::{is_anonymous, reaches, written_by};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::Stack;

/// Selects the `found` compose services of a `stack` that are taken over. A rollback that is under
/// way removes the others.
///
/// # Errors
/// Fails if the engine or git does not answer.
pub fn staying(
    cx: &Context<'_>,
    record: &Record,
    stack: &Stack,
    desired: &Desired,
    found: Vec<Unrecorded>,
) -> Result<Vec<Unrecorded>, Problem> {
    // A rollback by hand is under way while the record has both its order and its hold.
    if record.hold.is_none() || record.order.is_none() || found.is_empty() {
        return Ok(found);
    }
    // The record has the earlier release already.
    let before_rollback = record.before_order(OrderStage::Open);
    let joined_by_others = joined_by_others(cx, &before_rollback)?;
    let declared_in_git = declared_in_git(cx, stack)?;
    let project = stack.project();
    let step = StepBack {
        cx,
        earlier: record,
        later: before_rollback,
        desired,
        project,
        joined_by_others,
        declared_in_git,
    };
    let (mut leaving, mut staying): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|it| step.is_addition(it));
    // An addition that is only a new name is in neither list, so that nothing can make it stay.
    leaving.retain(|it| !step.is_new_name(it));
    // One addition that stays may depend on another, so the search repeats until none is added.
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
    Ok(staying)
}

/// The ids or names of the containers whose namespaces or volumes are used by a container that is
/// not in `record`.
fn joined_by_others(cx: &Context<'_>, record: &Record) -> Result<BTreeSet<String>, Problem> {
    let (engine, mut parents) = (cx.clients.engine()?, BTreeSet::new());
    for container in engine.lasting_containers()? {
        if !has_or_tries(record, &container.key())
            && let Some(seen) = engine.inspect(&container.id)?
        {
            parents.extend(shared(&seen).into_iter().map(|(_, parent)| parent));
        }
    }
    Ok(parents)
}

/// The compose services that the tracked files of a stack name. Returns `None` if the stack has no
/// untracked compose file, so that all of its compose services come from git.
fn declared_in_git(cx: &Context<'_>, stack: &Stack) -> Result<Option<BTreeSet<String>>, Problem> {
    let mut of_host = stack.resolved.untracked.iter();
    if !of_host.any(|(path, stamp)| is_yaml(path) && *stamp != Stamp::Absent) {
        return Ok(None);
    }
    let mut names = BTreeSet::new();
    for (_, id) in stack.resolved.tracked.iter().filter(|(path, _)| is_yaml(path)) {
        // A compose service in an unknown part counts as the host's, and so is not removed.
        let file =
            Yaml::read(&yaml_text(&cx.git.content_of(id)?)).unwrap_or_else(Incomplete::known_part);
        names.extend(file.keys(&["services"]).into_iter().map(str::to_owned));
    }
    Ok(Some(names))
}

/// Returns true if a record has a compose service in its release, or in an unfinished change.
fn has_or_tries(record: &Record, key: &ServiceKey) -> bool {
    record.service(key).is_some() || record.attempt(key).is_some()
}

/// The two releases of a rollback, for one project.
struct StepBack<'a> {
    cx: &'a Context<'a>,
    earlier: &'a Record,
    later: Record,
    desired: &'a Desired,
    project: &'a str,
    joined_by_others: BTreeSet<String>,
    declared_in_git: Option<BTreeSet<String>>,
}

impl StepBack<'_> {
    fn key(&self, found: &Unrecorded) -> ServiceKey {
        ServiceKey::new(self.project, &found.name)
    }

    /// Returns true if the later release has brought `found`, and renew does not merely observe it.
    fn is_addition(&self, found: &Unrecorded) -> bool {
        let key = self.key(found);
        let is_managed =
            self.desired.service(&key).is_some_and(|it| it.policy.changes != Changes::Observed);
        is_managed && has_or_tries(&self.later, &key)
    }

    /// Returns true if `found` writes the data of a compose service that only the earlier release
    /// has. It is then that compose service under a new name, and must go in any case.
    fn is_new_name(&self, found: &Unrecorded) -> bool {
        let written_data = Vec::from_iter(found.containers.iter().flat_map(written_by));
        let returning =
            self.earlier.services().filter(|(key, _)| self.later.service(key).is_none());
        returning
            .flat_map(|(_, past)| {
                reaches(Model::new(&past.definition), ServiceView::recorded(past))
            })
            .any(|data| written_data.contains(&data))
    }

    /// Says what the removal of `found` would harm, given the compose services that are `staying`.
    fn reason_to_stay(&self, found: &Unrecorded, staying: &[Unrecorded]) -> Option<&'static str> {
        let added = self.later.service(&self.key(found));
        let mut needs = staying.iter().filter_map(|it| self.later.dependencies_of(&self.key(it)));
        // The last two reasons do not apply to a one-shot that has `completed`. `unlike` marks a
        // container that was adopted with a definition which git does not have.
        if self.may_have_moved_here() {
            Some("it may have run before it came to this service")
        } else if needs.any(|names| names.contains(&found.name)) {
            Some("another that stays depends on it")
        } else if self.is_joined(found) {
            Some("another stack uses its namespace or its volumes")
        } else if self.declared_in_git.as_ref().is_some_and(|names| !names.contains(&found.name)) {
            Some("only a file of this host declares it")
        } else if added.is_some_and(|it| it.completed) {
            None
        } else if found.mounts().iter().any(|it| is_anonymous(&it.name))
            && !self.has_returning_orphan()
        {
            Some("a new container would not find its anonymous volume")
        } else {
            added?.unlike.as_ref().map(|_| "it has settings that are not in git")
        }
    }

    /// Returns true if the earlier release brings back a container that renew stopped when its
    /// compose service left git. An addition may have taken its place, so the addition is stopped
    /// in turn, as after a `git revert`.
    fn has_returning_orphan(&self) -> bool {
        let own = self.earlier.services().filter(|(key, _)| key.project == self.project);
        let mut ids =
            own.filter_map(|(key, _)| self.later.orphan(&key)).flat_map(|it| &it.containers);
        ids.any(|id| stopped_orphans::load(&self.cx.state, id).is_some())
    }

    fn is_joined(&self, found: &Unrecorded) -> bool {
        found.containers.iter().any(|own| {
            self.joined_by_others
                .iter()
                .any(|parent| own.name == *parent || own.id.0.starts_with(parent))
        })
    }

    /// Returns true if the project is new to this service, or another service has it too.
    fn may_have_moved_here(&self) -> bool {
        let has_project = |record: &Record| record.projects.contains_key(self.project);
        let state = &self.cx.state;
        let mut others = state.recorded().into_iter().filter(|it| *it != self.desired.service);
        !has_project(self.earlier)
            || others.any(|name| state.record(&name).ok().is_none_or(|it| has_project(&it)))
    }
}
