//! Selects the planned actions that can be carried out now. Pure.
//!
//! A check vetoes single actions, but leaving out only those could deploy half of a change. Suppose
//! that the new image of the one-shot `migrate` cannot be pulled. `web` waits for `migrate` to
//! complete, so `web` must stay too. The failed pull also keeps the service's mounted files at
//! their old version. If the commit changes `nginx.conf`, `proxy` must stay as well, or its new
//! definition would run on the old file. A `cache` that has only stopped is still started.
//!
//! `possible` follows these consequences in an order in which each step builds on the one before:
//!
//! - An action is stuck if it has a veto, or needs a file that was not updated (an unmoved file).
//! - An orphan (a container that git no longer declares) stays while anything in its project is
//!   stuck. So its heir, the compose service that takes over its data, is stuck too.
//! - An action waits for a stuck dependency, and containers that share a namespace or volumes
//!   change together or not at all.
//! - A renamed project moves as a whole, which can only be judged once all the rest is known.
//!
//! Two more functions deal with pulls, which can take long. `before_pull` selects the containers
//! that can be started without waiting for them. `replanned` merges the plan from after the pulls
//! with the earlier one, so that the report still shows what was started and pulled.

use std::collections::{BTreeMap, BTreeSet};

use super::vetoes::Vetoes;
use crate::images::UnavailableImages;
use renew_core::decide::effective_version::{WaitList, Why};
use renew_core::decide::plan::{
    Action, Desired, Observed, Reason, Renamed, ServiceKey, Step, together,
};
use renew_core::decide::waves::{Condition, Dependencies, reachable};
use renew_core::state::Record;
use renew_stacks::source::unmoved::Unmoved;

/// Everything that can keep an action from being carried out.
pub struct Obstacles<'a> {
    /// The vetoes of the run.
    pub vetoes: &'a Vetoes,
    /// The paths of the working tree that are not yet as the commit being deployed has them.
    pub unmoved: &'a Unmoved,
    /// Files that keep the host's content although git has other content. They exist, and so can be
    /// mounted, even if the record does not list them.
    pub contested: &'a Unmoved,
    /// The state that the stacks declare.
    pub desired: &'a Desired,
    /// The state file of the service, which describes its current release.
    pub record: &'a Record,
    /// The dependencies between compose services, by project.
    pub depends_on: BTreeMap<String, Dependencies>,
    /// The compose services that stay on their current release instead of following git, each with
    /// the reason. The files of those that are rolled back stay behind on purpose.
    pub waits: Option<&'a WaitList>,
    /// Each compose service that takes data over from an orphan, with that orphan.
    pub heirs: Vec<(ServiceKey, ServiceKey)>,
}

impl Obstacles<'_> {
    /// Returns true if no obstacle stands in the way of the action itself. An existing container
    /// that is only started does not wait for files.
    pub fn allow(&self, action: &Action) -> bool {
        action.step != Step::Nothing
            && self.vetoes.against(action).is_none()
            && (action.starts_again() || !self.waits_for_files(action))
    }

    /// Returns true if the compose service of the action is rolled back to its current release, or
    /// kept there after a rollback. A change that is merely deferred does not count.
    fn is_restored(&self, action: &Action) -> bool {
        let wait = self.waits.and_then(|waits| waits.of(&action.key()));
        wait.is_some_and(Why::restores)
    }

    /// Returns true if an action has to wait because a file that it mounts is unmoved.
    ///
    /// A change waits, since its containers would get files of another commit than their
    /// definition. A container may be healed with the files that it had. But it never mounts a path
    /// that may be missing, because docker would create an empty directory there.
    pub fn waits_for_files(&self, action: &Action) -> bool {
        if self.is_restored(action) {
            return false;
        }
        let declared = self.desired.service(&action.key());
        let Some(declared) = declared.filter(|declared| self.unmoved.touches_any(&declared.files))
        else {
            return false;
        };
        let past = self.record.service(&action.key());
        match action.step {
            // This is a change: the container is replaced to follow git, and not for a repair.
            Step::Recreate if action.follows() => true,
            // This is healing. It waits unless each unmoved file is known to exist.
            Step::Start | Step::Recreate => {
                let mut paths = declared.files.keys().filter(|path| self.unmoved.touches(path));
                !paths.all(|path| {
                    past.is_some_and(|past| {
                        past.files.contains_key(path) || self.contested.touches(path)
                    })
                })
            }
            Step::Signal => true,
            Step::Remove | Step::Nothing => false,
        }
    }

    /// Returns true if the failed (quarantined) version of a compose service differs from its
    /// release only in the image that a registry has put behind the same tag. Such a failure holds
    /// up only the new images of its dependents, and not their other changes.
    fn has_failed_by_tag(&self, key: &ServiceKey) -> bool {
        let versions = self.record.last_quarantine(key).zip(self.record.service(key));
        versions.is_some_and(|(failed, good)| {
            failed.is_moved_tag(good) && !self.record.images.is_built(&good.image_id)
        })
    }

    /// Returns true if the action has to wait for a one-shot that cannot run, or would stop a
    /// container while a dependency is down and `stuck`.
    fn waits_for_dependency(
        &self,
        action: &Action,
        stuck: &BTreeSet<ServiceKey>,
        observed: &Observed,
    ) -> bool {
        // While a dependency is down, the new container would run without it, and the change would
        // be blamed for the failure.
        let replaces_running =
            action.follows() && !self.is_restored(action) && observed.is_running(&action.key());
        let of_project = self.depends_on.get(&action.project);
        let dependencies = of_project.and_then(|all| all.get(&action.compose_service));
        dependencies.into_iter().flatten().any(|(name, condition)| {
            let dependency = ServiceKey::new(&action.project, name);
            let must_complete = *condition == Condition::Completed;
            let is_needed = must_complete || replaces_running && !observed.is_running(&dependency);
            // A one-shot whose new version has failed has not completed. It has no action in this
            // plan, so it is not among the `stuck` ones, and is recognised by its wait.
            let wait = self.waits.and_then(|waits| waits.of(&dependency));
            let has_failed = matches!(wait, Some(Why::Quarantine(_) | Why::Retry(_)))
                && (action.reason == Reason::Image || !self.has_failed_by_tag(&dependency));
            is_needed && stuck.contains(&dependency)
                || must_complete && replaces_running && has_failed
        })
    }
}

/// Selects the actions that are possible, permitted, and not yet `tried`. A tried action counts as
/// possible for those that need it.
pub fn possible(
    planned: &[Action],
    obstacles: &Obstacles<'_>,
    tried: &[Action],
    observed: &Observed,
    is_permitted: impl Fn(&Action) -> bool,
) -> Vec<Action> {
    let was_tried = |action: &Action| find(tried, &action.key()).is_some();
    // First find the actions that have a veto, or that wait for a file.
    let acting = planned.iter().filter(|action| action.step != Step::Nothing && !was_tried(action));
    let mut stuck: BTreeSet<ServiceKey> =
        acting.filter(|action| !obstacles.allow(action)).map(Action::key).collect();
    // An orphan goes on writing its data if its removal is not permitted, or if anything in its
    // project is stuck. Its heir must not start beside it then. A stuck heir can keep a further
    // orphan in place, hence the loop.
    while let Some((heir, _)) = obstacles.heirs.iter().find(|(heir, orphan)| {
        let is_vetoed = find(planned, orphan)
            .is_some_and(|removal| !was_tried(removal) && !is_permitted(removal));
        !stuck.contains(heir)
            && (is_vetoed || stuck.iter().any(|key| key.project == orphan.project))
    }) {
        stuck.insert(heir.clone());
    }
    // Select the actions that are free themselves. `together` then drops each one whose container
    // shares a namespace or volumes with one that has to stay.
    let mut todo = together(planned, obstacles.desired, observed, |action: &Action| {
        let waits = action.makes() && obstacles.waits_for_dependency(action, &stuck, observed);
        // An orphan may be a stuck compose service under its old name, so it keeps serving.
        let stays = action.reason == Reason::Orphan
            && stuck.iter().any(|key| key.project == action.project);
        let is_able = obstacles.allow(action) && !stuck.contains(&action.key());
        was_tried(action) || is_able && !waits && !stays && is_permitted(action)
    });
    todo.retain(|action| !was_tried(action));
    for renamed in &obstacles.desired.renamed {
        as_a_whole(&mut todo, planned, renamed, was_tried);
    }
    todo
}

/// Moves a renamed project as a whole or not at all. No old container is removed unless all new
/// ones can be created, and no new one is created beside an old one that stays.
fn as_a_whole(
    todo: &mut Vec<Action>,
    planned: &[Action],
    renamed: &Renamed,
    was_tried: impl Fn(&Action) -> bool,
) {
    let able = |action: &Action| was_tried(action) || find(todo, &action.key()).is_some();
    let mut old = planned.iter().filter(|action| renamed.leaves(&action.key())).peekable();
    // An interrupted run has already removed the old project.
    if old.peek().is_none() {
        return;
    }
    let mut new = planned.iter().filter(|action| action.project == renamed.to);
    let old_can_go = old.all(|action| action.step == Step::Remove && able(action));
    // A compose service without a step holds up the move only if its change is put off, or if it is
    // only observed.
    let new_can_come = new.all(|action| match action.step {
        Step::Nothing => !action.reason.stays(),
        _ => able(action),
    });
    if !old_can_go || !new_can_come {
        todo.retain(|action| {
            let removed = renamed.leaves(&action.key()) && action.step == Step::Remove;
            let made = action.project == renamed.to && action.makes();
            !removed && !made
        });
    }
}

/// Selects the starts that need no pull and depend on nothing that is about to change. They are
/// carried out first, so that a slow pull keeps nothing down.
pub fn before_pull(
    planned: &[Action],
    depends_on: &BTreeMap<String, Dependencies>,
    unmoved: &Unmoved,
    desired: &Desired,
) -> Vec<Action> {
    let acting = planned.iter().filter(|action| action.step != Step::Nothing);
    let (ready, waiting): (Vec<&Action>, Vec<&Action>) =
        acting.partition(|action| can_start_early(action, unmoved, desired));
    let waiting: BTreeSet<ServiceKey> = waiting.into_iter().map(Action::key).collect();
    let mut early = Vec::new();
    for action in ready {
        let waits = depends_on.get(&action.project).is_some_and(|all| {
            let needed = reachable(&action.compose_service, all);
            needed.iter().any(|name| waiting.contains(&ServiceKey::new(&action.project, name)))
        });
        // An existing container is started even if something that it depends on has yet to change.
        if action.starts_again() || !waits {
            early.push(action.clone());
        }
    }
    early
}

/// Returns true for a start that needs no pull. If the start has to create a container, that must
/// mount no unmoved file and belong to no renamed project.
fn can_start_early(action: &Action, unmoved: &Unmoved, desired: &Desired) -> bool {
    if action.step != Step::Start || action.pull {
        return false;
    }
    let mut declared = desired.stacks.iter().filter_map(|stack| stack.service(&action.key()));
    let mounts_unmoved = declared.any(|declared| unmoved.touches_any(&declared.files));
    // A renamed project moves as a whole.
    let is_renamed = desired.renamed.iter().any(|renamed| renamed.to == action.project);
    action.starts_again() || !mounts_unmoved && !is_renamed
}

/// Merges the plan from after the pulls with the earlier one.
///
/// The new plan no longer shows what the run has done so far. So the actions that were `healed`
/// before the pulls are kept, and so are those whose pull failed. An action whose image has arrived
/// is marked as a pull again.
pub fn replanned(
    earlier_plan: &[Action],
    mut new_plan: Vec<Action>,
    failed_pulls: &UnavailableImages,
    healed: &[Action],
) -> Vec<Action> {
    for action in &mut new_plan {
        let key = action.key();
        if let Some(healed) = find(healed, &key) {
            action.clone_from(healed);
            continue;
        }
        let Some(before) = find(earlier_plan, &key).filter(|before| before.pull) else { continue };
        if before.image.declared.as_ref().is_some_and(|image| failed_pulls.contains_key(image)) {
            action.clone_from(before);
        } else if action.step != Step::Nothing && action.image.declared == before.image.declared {
            // The image was pulled for this action, so report it as it was first planned.
            action.pull = true;
            if !action.starts_again() {
                action.explain(before.gist.clone(), before.detail.clone());
            }
        }
    }
    new_plan
}

fn find<'a>(actions: &'a [Action], key: &ServiceKey) -> Option<&'a Action> {
    actions.iter().find(|action| action.belongs_to(key))
}

#[cfg(test)]
pub(super) mod tests;
