//! From what is planned to what is done: which actions are possible, which need not wait for a pull,
//! and what a plan becomes once images were pulled. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::Doomed;
use super::unset::Unset;
use crate::decide::plan::{
    Action, ContainerState, Desired, Observed, Reason, Renamed, ServiceKey, Step, Wait, Waits,
    together,
};
use crate::decide::waves::{Condition, Dependencies, reachable};
use crate::reconcile::images::Failed;
use crate::reconcile::source::unmoved::Unmoved;
use crate::state::Record;

/// What keeps actions from being carried out.
pub struct Obstacles<'a> {
    /// Images that could not be had.
    pub failed: &'a Failed,
    /// What is known to fail.
    pub doomed: &'a Doomed,
    /// What went bad before, and waits.
    pub delayed: &'a Doomed,
    /// Changes with a variable that nothing sets.
    pub unset: Option<&'a Unset>,
    /// Files that did not move.
    pub held: &'a Unmoved,
    /// What the stacks declare.
    pub desired: &'a Desired,
    /// What is recorded.
    pub record: &'a Record,
    /// Who waits for whom, by project.
    pub depends_on: BTreeMap<String, Dependencies>,
    /// Who is kept on what is in force: their files stay behind on purpose.
    pub restored: Option<&'a Waits>,
}

impl Obstacles<'_> {
    /// Whether an action can be carried out.
    #[must_use]
    pub fn allow(&self, action: &Action) -> bool {
        let image = action.image.declared.as_deref().unwrap_or_default();
        let lost = action.pull && self.failed.contains_key(image);
        match action.step {
            Step::Nothing => false,
            Step::Start | Step::Recreate if self.delayed.contains_key(&action.key()) => false,
            _ if action.starts_again() => true,
            Step::Signal => !self.waits_for_files(action),
            Step::Recreate | Step::Start | Step::Remove => {
                let doomed = self.doomed.contains_key(&action.key());
                let unset = self.unset.is_some_and(|one| one.refused.contains(&action.key()));
                !lost && !doomed && !unset && !self.waits_for_files(action)
            }
        }
    }

    /// Whether it brings back what is in force.
    #[must_use]
    pub fn is_restored(&self, action: &Action) -> bool {
        let wait = self.restored.and_then(|waits| waits.get(&action.key()));
        wait.is_some_and(Wait::restores)
    }

    /// Whether the containers would be made with files of another commit than their definition.
    /// One that is gone comes back with the files it had; nothing is made to mount what is not
    /// there, since docker would make an empty folder of it.
    #[must_use]
    pub fn waits_for_files(&self, action: &Action) -> bool {
        if self.is_restored(action) {
            return false;
        }
        let declared = self.desired.service(&action.key());
        let Some(declared) = declared.filter(|one| self.held.touches_any(&one.files)) else {
            return false;
        };
        let past = self.record.service(&action.key());
        let had = |path: &String| past.is_some_and(|past| past.files.contains_key(path));
        match action.step {
            Step::Recreate if action.follows() => true,
            Step::Start | Step::Recreate => {
                !declared.files.keys().filter(|p| self.held.touches(p)).all(had)
            }
            Step::Signal => true,
            Step::Remove | Step::Nothing => false,
        }
    }
}

/// The actions that can be carried out, may be, and were not yet. Nothing stops for a one-shot that
/// is to run first and cannot, nor while what it depends on is down and cannot be made.
#[must_use]
pub fn possible(
    planned: &[Action],
    obstacles: &Obstacles<'_>,
    tried: &[Action],
    observed: &Observed,
    may: impl Fn(&Action) -> bool,
) -> Vec<Action> {
    let runs = |wanted: &ServiceKey| {
        let mut all = observed.containers.iter();
        all.any(|one| {
            let mine = one.belongs_to(wanted);
            mine && one.state == ContainerState::Running
        })
    };
    // It would run without what it depends on, and be blamed for it.
    let stops =
        |action: &Action| action.follows() && !obstacles.is_restored(action) && runs(&action.key());
    let done = |action: &Action| tried.iter().any(|tried| tried.key() == action.key());
    let acting = planned.iter().filter(|action| action.step != Step::Nothing && !done(action));
    let blocked: BTreeSet<ServiceKey> =
        acting.filter(|action| !obstacles.allow(action)).map(Action::key).collect();
    let waits = |action: &Action| {
        let all = obstacles.depends_on.get(&action.project);
        let mut on = all.and_then(|all| all.get(&action.compose_service)).into_iter().flatten();
        on.any(|(name, how)| {
            let before = ServiceKey::new(&action.project, name);
            let missed = *how == Condition::Completed || stops(action) && !runs(&before);
            // A one-shot that failed has not been, though nothing is done about it now.
            let wait = obstacles.restored.and_then(|waits| waits.get(&before));
            let failed = *how == Condition::Completed
                && stops(action)
                && matches!(wait, Some(Wait::Quarantine(_) | Wait::Retry(_)));
            missed && blocked.contains(&before) || failed
        })
    };
    // What leaves may be what cannot be made, under its old name.
    let stays = |action: &Action| {
        action.reason == Reason::Orphan && blocked.iter().any(|key| key.project == action.project)
    };
    let can = |action: &Action| {
        let able = obstacles.allow(action) && !(action.makes() && waits(action)) && !stays(action);
        done(action) || able && may(action)
    };
    let mut todo = together(planned, obstacles.desired, observed, can);
    todo.retain(|action| !done(action));
    for renamed in &obstacles.desired.renamed {
        as_a_whole(&mut todo, planned, renamed, done);
    }
    todo
}

/// A project that goes by another name now moves as a whole or not at all: nothing of it leaves while something
/// cannot take its place, and nothing is made beside what stays.
fn as_a_whole(
    todo: &mut Vec<Action>,
    planned: &[Action],
    renamed: &Renamed,
    done: impl Fn(&Action) -> bool,
) {
    let able = |action: &Action| done(action) || todo.iter().any(|one| one.key() == action.key());
    let leaves = |action: &&Action| renamed.leaves(&action.key());
    let mut old = planned.iter().filter(leaves).peekable();
    // What was there is gone already: an earlier run was cut off.
    if old.peek().is_none() {
        return;
    }
    let waits = |action: &Action| action.reason.puts_off() || action.reason == Reason::Observed;
    let mut new = planned.iter().filter(|action| action.project == renamed.to);
    let goes = old.all(|action| action.step == Step::Remove && able(action));
    let comes = new.all(|action| match action.step {
        Step::Nothing => !waits(action),
        _ => able(action),
    });
    if !goes || !comes {
        todo.retain(|action| {
            let removed = leaves(&action) && action.step == Step::Remove;
            let made = action.project == renamed.to && action.makes();
            !removed && !made
        });
    }
}

/// What is done before images are pulled, so that a slow pull keeps nothing down: every start that
/// needs no pull and depends on nothing that is about to change.
#[must_use]
pub fn before_pull(
    planned: &[Action],
    depends_on: &BTreeMap<String, Dependencies>,
    held: &Unmoved,
    desired: &Desired,
) -> Vec<Action> {
    let mounts_held = |action: &Action| {
        desired
            .stacks
            .iter()
            .filter_map(|stack| stack.service(&action.key()))
            .any(|declared| held.touches_any(&declared.files))
    };
    // A project that goes by another name now moves as a whole.
    let moves = |action: &Action| desired.renamed.iter().any(|one| one.to == action.project);
    let ready = |action: &Action| {
        let starts = action.step == Step::Start && !action.pull;
        starts && (action.starts_again() || !mounts_held(action) && !moves(action))
    };
    let waiting: BTreeSet<ServiceKey> = planned
        .iter()
        .filter(|action| action.step != Step::Nothing && !ready(action))
        .map(Action::key)
        .collect();
    let depends = |action: &&Action| {
        let Some(dependencies) = depends_on.get(&action.project) else { return false };
        let below = reachable(&action.compose_service, dependencies);
        below.into_iter().any(|name| waiting.contains(&ServiceKey::new(&action.project, &name)))
    };
    let early = planned.iter().filter(|action| ready(action));
    early.filter(|action| action.starts_again() || !depends(action)).cloned().collect()
}

/// The plan after the pulls: what was healed before them stays in it, what could not be pulled stays
/// wanted, and what was pulled for is said to be.
#[must_use]
pub fn replanned(
    planned: &[Action],
    fresh: Vec<Action>,
    failed: &Failed,
    healed: &[Action],
) -> Vec<Action> {
    let of =
        |list: &[Action], wanted: &ServiceKey| list.iter().find(|a| a.belongs_to(wanted)).cloned();
    let merge = |mut action: Action| {
        let key = action.key();
        if let Some(healed) = of(healed, &key) {
            return healed;
        }
        let Some(before) = of(planned, &key).filter(|before| before.pull) else { return action };
        if before.image.declared.as_ref().is_some_and(|image| failed.contains_key(image)) {
            return before;
        }
        if action.step != Step::Nothing {
            // It was fetched for this action: that is how the plan had put it.
            action.pull = true;
            action.detail = before.detail;
        }
        action
    };
    fresh.into_iter().map(merge).collect()
}

#[cfg(test)]
mod tests;
