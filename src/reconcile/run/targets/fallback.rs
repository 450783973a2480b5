//! Plans healing and rollbacks from the current release (the last verified version) while changes
//! wait. Changes nothing.
//!
//! If a new `db` waits for approval and its container is lost, the old `db` must come back,
//! although git declares the new one. The *fallback* is git's stacks with the recorded definition
//! in place of each waiting compose service. The planner runs on it a second time, and those
//! actions replace the ones that were planned from git. A compose service that is *restored* goes
//! further: any container that is not of the release is replaced, which is how a rollback works.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::observe::Observation;
use crate::observe::images::local_image::fixed_name;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::reference::Reference;
use renew_core::decide::effective_version::{WaitList, Why};
use renew_core::decide::plan::{
    Action, Builder, Definition, Desired, Gist, HealingPlan, ImageFact, Memory, Observed,
    RefusalKind, ServiceKey, Step, plan, put_off, refusals, resting,
};
use renew_core::state::Record;
use renew_stacks::model::storage::data::is_anonymous;
use renew_stacks::stack::Stacks;

/// The waiting compose services whose image reference no longer stands for the image of their
/// release, as after a tag has moved. Each has the id of the release's image, or its digest if it
/// has to be pulled again.
pub type Pinned = BTreeMap<ServiceKey, String>;

/// The target, with the current release in place of each compose service that waits.
pub struct Fallback {
    /// The stacks, in which waiting compose services have their recorded definitions.
    pub stacks: Stacks,
    /// `stacks`, reduced to what the planner compares.
    pub desired: Desired,
    /// The compose services that wait, with their reasons.
    pub waits: WaitList,
    /// The images that the planner knows by their ids. `stacks` keeps the references, since the
    /// apply step may move those tags back, and containers are then made as compose by hand would
    /// make them.
    pub pinned_images: Pinned,
}

/// Pins each waiting compose service whose reference names another image than that of its release.
/// One that is not restored is judged only once the images are observed, so that a closed window
/// costs no request to the engine.
pub(super) fn pin_images(
    clients: &Clients<'_>,
    record: &Record,
    waits: &WaitList,
    images: Option<&BTreeMap<String, ImageFact>>,
    pinned_images: &mut Pinned,
) -> Result<(), Problem> {
    pinned_images.retain(|key, _| waits.of(key).is_some());
    for (key, recorded) in record.services().filter(|(_, recorded)| !recorded.image_id.is_empty()) {
        let can_be_judged = waits.of(&key).is_some_and(|why| why.restores() || images.is_some());
        if !can_be_judged || pinned_images.contains_key(&key) {
            continue;
        }
        let fact = images.and_then(|images| images.get(&recorded.image));
        // Does the reference still name the release's image? Ask the engine if it was not observed.
        let is_named = match (fact, Reference::parse(&recorded.image)) {
            (Some(fact), _) => fact.is(&recorded.image_id),
            (None, Ok(name)) => {
                clients.observed_image(&name)?.is_some_and(|named| named.id.0 == recorded.image_id)
            }
            (None, Err(_)) => false,
        };
        if !is_named {
            pinned_images.insert(key, fixed_name(clients, &record.images, recorded)?);
        }
    }
    Ok(())
}

impl Fallback {
    /// Has the planner heal each waiting compose service from its recorded image, even if its tag
    /// has moved or the sources of its build have changed.
    pub(super) fn with_recorded_images(mut self, record: &Record) -> Fallback {
        for stack in &mut self.desired.stacks {
            for (name, declared) in &mut stack.services {
                let key = ServiceKey::new(&stack.project, name);
                if self.waits.of(&key).is_some() && record.service(&key).is_some() {
                    // `Operator` means that renew does not build the image.
                    declared.policy.builder = Builder::Operator;
                }
                if let Some(image) = self.pinned_images.get(&key) {
                    declared.image.clone_from(image);
                    declared.build = false;
                }
            }
        }
        self
    }

    /// Replaces the actions of waiting compose services by actions that heal or restore the current
    /// release.
    ///
    /// The planner takes three inputs: what should run (`Desired`), what the record (the state
    /// file) says was deployed (`Memory`), and what runs (`Observed`). Its first plan was made from
    /// `git_desired`, `git_memory` and `observation.observed`. This function makes a second plan
    /// from `healing_desired`, `healing_memory` and `healing_observed`, which it prepares for the
    /// fallback, and then merges the two plans.
    pub fn put_off(
        &self,
        actions: Vec<Action>,
        git_desired: &Desired,
        git_memory: &Memory,
        observation: &Observation,
    ) -> Vec<Action> {
        // A `Memory` notes how the record differs from given stacks, so the fallback needs its own.
        let mut healing_memory = self.stacks.memory(&observation.record);
        // Forget the recorded networks, so that no changed network stops a release from coming
        // back. See `apply::changed_networks`.
        for project in healing_memory.projects.values_mut() {
            project.topology.retain(|key, _| !key.is_network());
        }
        // In this copy of what the fallback declares, a compose service that waits without being
        // restored ignores drift, so its running containers stay.
        let mut healing_desired = resting(&self.desired, &self.waits);
        // The recorded containers may have been started from a directory that is not one of
        // renew's, such as `/srv/old-shop` before renew took them over. The planner refuses to
        // change a project from outside `directories`, as it may be somebody else's. Add each such
        // directory, so that the release can be healed where it was found.
        let other_dirs =
            observation.record.services().filter_map(|(_, recorded)| recorded.elsewhere.clone());
        for dir in other_dirs {
            Arc::make_mut(&mut healing_desired.directories).insert(dir);
        }
        let healing_observed =
            self.mark_foreign(&observation.observed, &observation.record, &mut healing_desired);
        if self.waits.compose_services().any(|(_, why)| why.restores()) {
            // Accept the refusals (refusals) for moved mounts and volumes. Data that the failed
            // version wrote elsewhere stays there, so going back loses nothing.
            let found = refusals(&healing_desired, &healing_memory, &healing_observed).into_iter();
            let moved = found.filter(|refusal| {
                matches!(refusal.kind, RefusalKind::MountMoved | RefusalKind::VolumeMoved)
            });
            healing_memory.accepted.extend(moved.map(|refusal| refusal.fingerprint));
        }
        let mut healed = plan(&healing_desired, &healing_memory, &healing_observed);
        // The first start of a compose service that waits would be no healing.
        healed.retain(|action| {
            let key = action.key();
            observation.record.service(&key).is_some() || self.waits.own(&key).is_none()
        });
        healed.retain(|action| !repeats_failed_one_shot(action, &observation.record));
        // Merge the plans with the planner's function of the same name. It has to tell changes from
        // repairs in both, so it gets what each version declares: `self.desired` and `git_desired`.
        // It judges by the real record and containers, not by the copies that were adjusted above.
        let healed = HealingPlan { actions: &healed, current: &self.desired };
        let mut actions =
            put_off(actions, &healed, git_desired, git_memory, &observation.observed, &self.waits);
        for action in &mut actions {
            if let Some(why) = self.waits.of(&action.key()).filter(|why| why.restores()) {
                keep_former_orphan(action, why, observation);
            }
        }
        actions
    }

    /// Prepares the planner's input for the restored compose services.
    ///
    /// Returns a copy of `observed` in which each of their containers that the record does not list
    /// is marked as foreign, whatever its labels say, so that it is replaced. In `desired` they get
    /// the recorded files. Their image check is turned off if all containers run the recorded
    /// image, which may be gone from the host by now.
    fn mark_foreign(
        &self,
        observed: &Observed,
        record: &Record,
        desired: &mut Desired,
    ) -> Observed {
        let mut observed = observed.clone();
        for (key, _) in self.waits.compose_services().filter(|(_, why)| why.restores()) {
            let recorded = record.service(key);
            let mut runs_recorded_image = true;
            for container in observed.containers.iter_mut().filter(|c| c.belongs_to(key)) {
                let known =
                    recorded.is_some_and(|recorded| recorded.containers.contains(&container.id));
                container.definition = if known { Definition::Known } else { Definition::Foreign };
                runs_recorded_image &=
                    recorded.is_some_and(|recorded| recorded.image_id == container.image_id);
            }
            let stacks = desired.stacks.iter_mut().filter(|stack| stack.project == key.project);
            let declared = stacks.filter_map(|stack| stack.services.get_mut(&key.service));
            for declared in declared {
                declared.policy.recreate_on.image &= !runs_recorded_image;
                if let Some(recorded) = recorded {
                    declared.files.clone_from(&recorded.files);
                    // The release's containers may mount other sources than their definition names
                    // (`mounted_otherwise`), as when `~/data` meant the home of whoever started
                    // them. Or they come from another directory (`elsewhere`). The fallback writes
                    // their real mounts into the definition, which alters its hash, and the planner
                    // would take that for a change. So give it the hash that it compares with,
                    // `compared_sha256()`: that of the recorded definition or, if the containers
                    // differed from git when renew took them over, that of git's at that time.
                    if !recorded.mounted_otherwise.is_empty() || recorded.elsewhere.is_some() {
                        recorded.compared_sha256().clone_into(&mut declared.definition);
                    }
                }
            }
        }
        observed
    }
}

/// Makes a rollback stop a container instead of removing it, for the sake of its anonymous volume.
///
/// A rollback removes a compose service that the release lacks. A later container would not find
/// the anonymous volume of a removed one, so there are two exceptions. Both involve an *orphan*: a
/// compose service that git has dropped, but whose container is still there.
///
/// - It was an orphan itself (`was_released`). Git dropped `db`, a later commit brought it back,
///   and that commit failed. The volume still has the data from the time when `db` was released.
/// - It makes way for an orphan (`makes_way`). A commit replaced `db` by `db2`, and an operator
///   goes back with `renew rollback`, which starts `db` again. `db2` has to stop, as it may hold
///   the port of `db`, but its volume has the data written since.
fn keep_former_orphan(action: &mut Action, why: &Why, observation: &Observation) {
    let (key, record) = (action.key(), &observation.record);
    let containers = Vec::from_iter(observation.containers_of(&key));
    let mut mounts = containers.iter().flat_map(|container| &container.mounts);
    // renew notes a `stage` for each container that it stops as an orphan instead of removing it.
    let is_stopped_orphan = |container| observation.stopped_orphans.stage(container).is_some();
    // A hold is the wait after `renew rollback`. Any stopped orphan of the same project counts;
    // whether the rollback really starts that one is not checked.
    let makes_way = why.is_hold()
        && observation
            .containers
            .iter()
            .any(|it| it.project == key.project && is_stopped_orphan(it));
    // The record still lists this compose service as an orphan, or renew has stopped it as one.
    let was_released =
        record.orphan(&key).is_some() || containers.iter().copied().any(is_stopped_orphan);
    // This only concerns a compose service that the release lacks, and that would thus be removed.
    let is_kept = record.service(&key).is_none() && (was_released || makes_way);
    if !is_kept || !mounts.any(|mount| is_anonymous(&mount.name)) {
        return;
    }
    // If all are stopped already, nothing is left to do. Otherwise plan a removal that only stops.
    if containers.iter().all(|container| observation.stopped_orphans.is_at_rest(container)) {
        action.step = Step::Nothing;
        action.containers.clear();
    } else {
        action.step = Step::Remove;
        action.containers = containers.iter().map(|container| container.id.0.clone()).collect();
        let detail = format!("{why}; it is kept for its anonymous volume");
        action.explain(Gist::OnlyStops, detail);
    }
}

/// Returns true if an action would start the container that a rollback has left to a one-shot (a
/// job that runs and exits). That container is of the version which failed, and the release's own
/// job has completed long ago.
fn repeats_failed_one_shot(action: &Action, record: &Record) -> bool {
    let recorded = record
        .service(&action.key())
        .filter(|recorded| recorded.completed && action.starts_again());
    recorded.is_some_and(|recorded| {
        action.containers.iter().any(|id| !recorded.containers.contains(id))
    })
}
