//! Selects the planned actions that are possible now and those that need not wait for a pull, and
//! merges the plans from before and after the pull. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::vetoes::Vetoes;
use crate::decide::plan::{
    Action, Desired, Observed, Reason, Renamed, ServiceKey, Step, Wait, Waits, together,
};
use crate::decide::waves::{Condition, Dependencies, reachable};
use crate::reconcile::images::UnavailableImages;
use crate::stacks::source::unmoved::Unmoved;
use crate::state::Record;

/// Everything that can keep an action from being carried out.
pub struct Obstacles<'a> {
    /// The vetoes of the run.
    pub vetoes: &'a Vetoes,
    /// Files that did not move.
    pub unmoved: &'a Unmoved,
    /// Files of the host for which git has other content. They are there, although no record may have them.
    pub contested: &'a Unmoved,
    /// The state that the stacks declare.
    pub desired: &'a Desired,
    /// The record of the service.
    pub record: &'a Record,
    /// The dependencies between compose services, by project.
    pub depends_on: BTreeMap<String, Dependencies>,
    /// Compose services that fall back to the current release. Their files stay behind on purpose.
    pub restored: Option<&'a Waits>,
    /// Each compose service that takes data over from an orphan, with that orphan.
    pub heirs: Vec<(ServiceKey, ServiceKey)>,
}

impl Obstacles<'_> {
    /// Returns true if no obstacle stands in the way of the action itself.
    pub fn allow(&self, action: &Action) -> bool {
        action.step != Step::Nothing
            && self.vetoes.against(action).is_none()
            && (action.starts_again() || !self.waits_for_files(action))
    }

    /// Returns true if the action restores the current release.
    fn is_restored(&self, action: &Action) -> bool {
        let wait = self.restored.and_then(|waits| waits.get(&action.key()));
        wait.is_some_and(Wait::restores)
    }

    /// Returns true if the containers would get files of another commit than their definition. A
    /// container may be healed with the files that it had. It never mounts a missing path, because
    /// docker would create an empty directory there.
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
            Step::Recreate if action.follows() => true,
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

    /// Returns true if only the moved tag of a compose service has failed. That holds only new images.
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
        // The new container would run without its dependency, and the change would be blamed.
        let stops =
            action.follows() && !self.is_restored(action) && observed.is_running(&action.key());
        let of_project = self.depends_on.get(&action.project);
        let dependencies = of_project.and_then(|all| all.get(&action.compose_service));
        dependencies.into_iter().flatten().any(|(name, condition)| {
            let dependency = ServiceKey::new(&action.project, name);
            let must_complete = *condition == Condition::Completed;
            let is_needed = must_complete || stops && !observed.is_running(&dependency);
            // A one-shot that failed has not completed, although it has no action now.
            let wait = self.restored.and_then(|waits| waits.get(&dependency));
            let has_failed = matches!(wait, Some(Wait::Quarantine(_) | Wait::Retry(_)))
                && (action.reason == Reason::Image || !self.has_failed_by_tag(&dependency));
            is_needed && stuck.contains(&dependency) || must_complete && stops && has_failed
        })
    }
}

/// Selects the actions that are possible, permitted by `may`, and not yet `tried`.
pub fn possible(
    planned: &[Action],
    obstacles: &Obstacles<'_>,
    tried: &[Action],
    observed: &Observed,
    may: impl Fn(&Action) -> bool,
) -> Vec<Action> {
    let done = |action: &Action| find(tried, &action.key()).is_some();
    let acting = planned.iter().filter(|action| action.step != Step::Nothing && !done(action));
    let mut stuck: BTreeSet<ServiceKey> =
        acting.filter(|action| !obstacles.allow(action)).map(Action::key).collect();
    // An orphan stays beside anything that is stuck, and so it goes on writing its data.
    while let Some((heir, _)) = obstacles.heirs.iter().find(|(heir, orphan)| {
        let is_vetoed =
            find(planned, orphan).is_some_and(|removal| !done(removal) && !may(removal));
        !stuck.contains(heir)
            && (is_vetoed || stuck.iter().any(|key| key.project == orphan.project))
    }) {
        stuck.insert(heir.clone());
    }
    let mut todo = together(planned, obstacles.desired, observed, |action: &Action| {
        let waits = action.makes() && obstacles.waits_for_dependency(action, &stuck, observed);
        // An orphan may be the blocked service under its old name.
        let stays = action.reason == Reason::Orphan
            && stuck.iter().any(|key| key.project == action.project);
        let is_able = obstacles.allow(action) && !stuck.contains(&action.key());
        done(action) || is_able && !waits && !stays && may(action)
    });
    todo.retain(|action| !done(action));
    for renamed in &obstacles.desired.renamed {
        as_a_whole(&mut todo, planned, renamed, done);
    }
    todo
}

/// Moves a renamed project as a whole or not at all. No old container is removed unless all new
/// ones can be created, and no new one is created beside an old one that stays.
fn as_a_whole(
    todo: &mut Vec<Action>,
    planned: &[Action],
    renamed: &Renamed,
    done: impl Fn(&Action) -> bool,
) {
    let able = |action: &Action| done(action) || find(todo, &action.key()).is_some();
    let mut old = planned.iter().filter(|action| renamed.leaves(&action.key())).peekable();
    // An interrupted run has already removed the old project.
    if old.peek().is_none() {
        return;
    }
    let mut new = planned.iter().filter(|action| action.project == renamed.to);
    let goes = old.all(|action| action.step == Step::Remove && able(action));
    let comes = new.all(|action| match action.step {
        Step::Nothing => !action.reason.stays(),
        _ => able(action),
    });
    if !goes || !comes {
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
        if action.starts_again() || !waits {
            early.push(action.clone());
        }
    }
    early
}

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

/// Merges the `fresh` plan from after the pulls with the earlier one. Keeps the actions that were
/// `healed` before the pulls or whose pull `failed`, and marks those whose image was pulled.
pub fn replanned(
    planned: &[Action],
    mut fresh: Vec<Action>,
    failed: &UnavailableImages,
    healed: &[Action],
) -> Vec<Action> {
    for action in &mut fresh {
        let key = action.key();
        if let Some(healed) = find(healed, &key) {
            action.clone_from(healed);
            continue;
        }
        let Some(before) = find(planned, &key).filter(|before| before.pull) else { continue };
        if before.image.declared.as_ref().is_some_and(|image| failed.contains_key(image)) {
            action.clone_from(before);
        } else if action.step != Step::Nothing && action.image.declared == before.image.declared {
            // The image was pulled for this action, so report it as it was first planned.
            action.pull = true;
            if !action.starts_again() {
                action.explain(before.gist.clone(), before.detail.clone());
            }
        }
    }
    fresh
}

fn find<'a>(actions: &'a [Action], key: &ServiceKey) -> Option<&'a Action> {
    actions.iter().find(|action| action.belongs_to(key))
}

#[cfg(test)]
pub(super) mod tests;
