//! The part of a run from its plan to its end: everybody is asked, the files move, what is to change
//! changes, and what became of it is written down.

use std::collections::{BTreeMap, BTreeSet};

use super::outcome::{bad, outcome, unreached, waiting_for_files};
use super::scripts::Scripts;
use super::{Deeds, Purpose, Run};
use crate::decide::plan::{Action, ServiceKey, Step, Waits};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::images::prune::supersede;
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::engine_outage::{Witness, is_silence};
use crate::reconcile::preflight::Doomed;
use crate::reconcile::preflight::accepted::{refuses, still_accepted};
use crate::reconcile::preflight::obstacles::Obstacles;
use crate::reconcile::preflight::quorum_gate::stops;
use crate::reconcile::preflight::unset::Unset;
use crate::reconcile::record::{Facts, remember};
use crate::reconcile::report::{Outcome, ServiceReport};
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::source::worktree::Moving;
use crate::reconcile::stack::policy;
use crate::reconcile::verify::Verdict;
use crate::state::{ServiceLock, releases};

/// What stands in the way of a plan as a whole, and where the files are.
struct Ground {
    /// A variable that nothing sets.
    unset: Option<Unset>,
    /// Why nothing that runs may be stopped: `pre_script` objects.
    objection: Option<Problem>,
    /// Why the files did not move.
    unmoved: Option<Problem>,
    /// Files that are not as the target has them.
    held: Unmoved,
}

impl Run<'_> {
    /// Carries the plan of the report out as far as that is possible, and writes down what came of it.
    ///
    /// # Errors
    /// When we are asked to stop before anything changed, or the engine does not answer.
    pub(super) fn deploy(
        &mut self,
        lock: &ServiceLock,
        scripts: &Scripts<'_>,
        deeds: &mut Deeds,
        report: &mut ServiceReport,
    ) -> Result<(), Problem> {
        let refused = refuses(&report.actions, &self.stacks, &self.desired, &deeds.sight);
        let ground = self.prepare(scripts, deeds, report, refused)?;
        let obstacles = self.obstacles(deeds, &ground.held, ground.unset.as_ref());
        // Nothing that runs is replaced where its files did not come; what is down is started.
        let may = |action: &Action| {
            let agreed = ground.objection.is_none() || !stops(action, &deeds.sight);
            agreed && (ground.unmoved.is_none() || action.step == Step::Start)
        };
        let todo = deeds.possible(&report.actions, &obstacles, may);
        let blocked = match ground.unmoved.is_none() && ground.objection.is_none() {
            true => self.blocked(&report.actions, &deeds.tried, &obstacles, &deeds.sight),
            // All that keeps them is said by the error of the run.
            false => Doomed::new(),
        };
        report.notes.extend(waiting_for_files(&report.actions, &obstacles));
        deeds.blocked = blocked;
        report.error = ground.unmoved.or(report.error.take());
        if let Some(failure) = self.cut_off(&todo) {
            return self.undo(lock, &failure, deeds, report);
        }
        if todo.iter().any(Action::makes) {
            self.gate.listen_before()?;
        }
        let engine = match todo.is_empty() && deeds.sight.unproven.is_empty() {
            true => None,
            false => Some(Witness::call(self.host)?),
        };
        let changed = self.change(lock, todo, &ground.held, deeds, report);
        let seen = changed.and_then(|()| self.soak(deeds));
        if let Err(problem) = self.unless_engine_gone(lock, engine.as_ref(), deeds, seen) {
            report.error = Some(problem);
            report.result = Some(Outcome::Failed);
            return Ok(());
        }
        self.hear_the_bad(deeds);
        if let Some(failure) = self.failure(deeds) {
            return self.undo(lock, &failure, deeds, report);
        }
        let loops = self.find_loops(deeds)?;
        self.hear_the_bad(deeds);
        report.error = report.error.take().or(loops);
        let said = report.error.take().or_else(|| self.first_bad(deeds));
        let unreached = || unreached(&deeds.tried, &deeds.verdicts);
        let all: Vec<&Action> = report.actions.iter().collect();
        let left = || self.waiting().or_else(|| self.asks_too_much(&all));
        report.error = said.or_else(unreached).or(ground.objection).or_else(left);
        self.write_down(lock, &ground.held, deeds, report);
        let result = outcome(report, &deeds.tried, &deeds.verdicts, refused);
        report.result = Some(self.told(result, report, deeds));
        Ok(())
    }

    /// What was seen of a change, unless the engine went away meanwhile: what went bad then is no evidence.
    /// The run ends, and the next one looks again at what was begun.
    fn unless_engine_gone(
        &mut self,
        lock: &ServiceLock,
        engine: Option<&Witness>,
        deeds: &Deeds,
        seen: Result<(), Problem>,
    ) -> Result<(), Problem> {
        let doubtful = match &seen {
            Ok(()) => deeds.verdicts.values().any(|verdict| matches!(verdict, Verdict::Bad(_))),
            Err(problem) => problem.trouble != Trouble::Interrupted,
        };
        let gone = match (&seen, engine.filter(|_| doubtful)) {
            // It does not answer any more: to ask once more would only take longer.
            (Err(problem), Some(_)) if is_silence(problem) => Some(problem.clone()),
            (_, engine) => engine.and_then(|engine| engine.gone(self.host)),
        };
        let Some(gone) = gone else { return seen };
        let begun = self.record.attempts.values_mut().flat_map(BTreeMap::values_mut);
        begun.filter(|attempt| !attempt.ended).for_each(|attempt| attempt.excused = true);
        if let Err(problem) = self.cx.state.store(lock, &self.record) {
            log::warn!("{}: {problem}", self.service.name.as_str());
        }
        seen.and(Err(gone))
    }

    /// What stands behind all that is not good: not what only fails for want of another. Else in the order of
    /// names, so that it stays the same whoever's turn it is.
    fn first_bad(&self, deeds: &Deeds) -> Option<Problem> {
        let bad = bad(&deeds.verdicts, &deeds.delayed);
        let root = bad.iter().find(|(key, _)| self.bad_below(key, &bad).is_none());
        root.or(bad.first_key_value()).map(|(_, problem)| problem.clone())
    }

    /// The result, as far as it says that somebody waits.
    fn told(&self, result: Outcome, report: &ServiceReport, deeds: &Deeds) -> Outcome {
        let is = |cause| report.error.as_ref().is_some_and(|error| error.cause == cause);
        match result {
            Outcome::Failed if is(Cause::Quarantined) || is(Cause::RetriedLater) => {
                match (self.has_restored(deeds), is(Cause::Quarantined)) {
                    (true, _) => Outcome::RolledBack,
                    (false, true) => Outcome::Quarantined,
                    (false, false) => Outcome::Failed,
                }
            }
            Outcome::Ok | Outcome::Changed if self.record.hold.is_some() => Outcome::Held,
            told => told,
        }
    }

    /// Sees what cannot be, asks `pre_script` if something that runs would stop, and moves the files
    /// unless something keeps the service where it is.
    fn prepare(
        &self,
        scripts: &Scripts<'_>,
        deeds: &mut Deeds,
        report: &mut ServiceReport,
        refused: bool,
    ) -> Result<Ground, Problem> {
        let unset = self.unset(&report.actions);
        let tried = |action: &Action| deeds.tried.iter().any(|tried| tried.key() == action.key());
        let left: Vec<Action> = report.actions.iter().filter(|a| !tried(a)).cloned().collect();
        self.settle_with_others(&left, deeds)?;
        let Deeds { failed, doomed, .. } = deeds;
        let stuck = self.stuck(&left, failed, doomed, unset.as_ref());
        deeds.delayed = self.delayed(&left, &stuck, &deeds.sight);
        deeds.turns = self.turns(&deeds.sight, &left);
        deeds.delayed.extend(self.keepers(&deeds.turns));
        deeds.doomed.extend(self.unready(&deeds.turns, &stuck, &deeds.delayed));
        self.note_delays(&deeds.unasked, &deeds.delayed, &mut report.notes);
        let first_lost = deeds.failed.values().chain(deeds.doomed.values()).next().cloned();
        let lost = self.no_way_back(&report.actions, deeds).or(first_lost);
        report.error =
            report.error.take().or_else(|| Some(unset.as_ref()?.problem.clone())).or(lost);
        let none = Waits::default();
        let waits = self.in_force.as_ref().map_or(&none, |kept| &kept.waits);
        let moving = policy::moving(&self.desired, waits);
        let moves = report.error.is_none() && !refused && moving != Moving::Nothing;
        let held = if moves { Unmoved::default() } else { self.held()? };
        let obstacles = self.obstacles(deeds, &held, unset.as_ref());
        let objection = match deeds.possible(&report.actions, &obstacles, |_| true) {
            todo if self.asks_first(&todo, &deeds.sight) => scripts.before(&self.stacks, &todo)?,
            _ => None,
        };
        self.keep_first_sight();
        let unmoved = match moves && objection.is_none() {
            true => {
                let used = self.stacks.used_paths(self.cx.git.top());
                self.cx.worktree.move_files(self.service, &used, &moving).err()
            }
            false => None,
        };
        let unmoved = unmoved.or(self.move_back(&moving).err());
        match unmoved {
            Some(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
            unmoved => Ok(Ground { unset, objection, unmoved, held: self.held()? }),
        }
    }

    /// Writes down what was seen for the first time, as long as the files are there that it was made from.
    fn keep_first_sight(&self) {
        let is_first = self.record.memory().is_takeover();
        let Some(lock) = self.lock.filter(|_| is_first) else { return };
        if let Err(problem) = self.cx.state.store(lock, &self.record) {
            log::debug!("{problem}");
        }
    }

    /// That an image in force cannot be had any more, with what was to go back to it.
    fn no_way_back(&self, actions: &[Action], deeds: &Deeds) -> Option<Problem> {
        actions.iter().filter(|action| self.restores(&action.key())).find_map(|action| {
            let problem = deeds.failed.get(action.image.declared.as_ref()?)?;
            let name = &action.compose_service;
            let message = format!(
                "{name} went bad and cannot go back to what is in force: {}",
                problem.message
            );
            let resolution = problem.resolution.clone();
            Some(Problem::engine(Cause::RollbackImpossible, message, resolution))
        })
    }

    /// Whether a script has a say: where something that runs would stop to follow git.
    fn asks_first(&self, todo: &[Action], sight: &Observation) -> bool {
        let follows = |action: &&Action| !self.restores(&action.key());
        self.purpose == Purpose::Follow
            && todo.iter().filter(follows).any(|action| stops(action, sight))
    }

    /// Files that those mount who are put back are as they were, and so are all others of the service
    /// where nothing of it follows git.
    fn move_back(&self, moving: &Moving) -> Result<(), Problem> {
        let Some(kept) = self.in_force.as_ref().filter(|_| self.lock.is_some()) else {
            return Ok(());
        };
        // What others mount as well has moved with them.
        let theirs = match moving {
            Moving::AllBut(_) => self.files_of_followers(&kept.waits),
            Moving::Nothing => BTreeSet::new(),
        };
        let mut back: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        let mut mounted = BTreeSet::new();
        for key in kept.waits.by_service.iter().filter(|(_, w)| w.restores()).map(|(k, _)| k) {
            let past = self.record.service(key);
            let declared = self.desired.service(key).map(|declared| &declared.files);
            let files = past.map(|past| &past.files).into_iter().chain(declared);
            let files: BTreeSet<String> = files.flat_map(BTreeMap::keys).cloned().collect();
            mounted.extend(files.iter().cloned());
            let own = past.map(|past| past.commit.as_str()).filter(|commit| !commit.is_empty());
            back.entry(own.unwrap_or(&self.record.commit)).or_default().extend(&files - &theirs);
        }
        if *moving == Moving::Nothing && !back.is_empty() {
            let rest = &self.record.paths - &mounted;
            back.entry(&self.record.commit).or_default().extend(rest);
        }
        let mut to =
            back.into_iter().filter(|(commit, paths)| !commit.is_empty() && !paths.is_empty());
        to.try_for_each(|(commit, paths)| self.cx.worktree.move_back(self.service, &paths, commit))
    }

    /// The files of those who do not wait.
    fn files_of_followers(&self, waits: &Waits) -> BTreeSet<String> {
        let follow = self.desired.stacks.iter().flat_map(|stack| {
            let waits =
                |name: &str| waits.by_service.contains_key(&ServiceKey::new(&stack.project, name));
            stack.services.iter().filter(move |(name, _)| !waits(name)).map(|(_, one)| one)
        });
        follow.flat_map(|service| service.files.keys().cloned()).collect()
    }

    pub(super) fn obstacles<'o>(
        &'o self,
        deeds: &'o Deeds,
        held: &'o Unmoved,
        unset: Option<&'o Unset>,
    ) -> Obstacles<'o> {
        let Deeds { failed, doomed, delayed, .. } = deeds;
        let record = &deeds.sight.record;
        let (desired, depends_on) = (self.effective().1, self.stacks.depends_on());
        let restored = self.in_force.as_ref().map(|kept| &kept.waits);
        Obstacles { failed, doomed, delayed, unset, held, desired, record, depends_on, restored }
    }

    /// Writes the record as it is after this run; the same as before writes nothing.
    fn write_down(
        &self,
        lock: &ServiceLock,
        held: &Unmoved,
        deeds: &Deeds,
        report: &mut ServiceReport,
    ) {
        let (stacks, desired) = self.effective();
        let stays = |action: &Action| action.reason.keeps_commit();
        let arrived = self.in_force.is_none()
            && report.error.is_none()
            && held.0.is_empty()
            && !report.actions.iter().any(stays);
        let facts = Facts {
            stacks,
            desired,
            actions: &report.actions,
            verdicts: &deeds.verdicts,
            sight: &deeds.sight,
            commit: &self.cx.target.id,
            arrived,
            held,
        };
        let mut record = remember(&self.record, &facts, self.host.clock.now());
        record.local_url_answered = self.gate.answered();
        record.delays = self.delays(deeds, &report.actions);
        record.accepted = still_accepted(&record, &self.stacks, &self.desired, &deeds.sight);
        self.number(&mut record, deeds);
        supersede(self.cx, self.service, &self.record, &mut record, &deeds.sight);
        let came = record.release != self.record.release;
        // The one before this may turn out to be bad yet: then the one before that is the last good one.
        let is_watched =
            self.record.probation.as_ref().is_some_and(|one| self.host.clock.now() < one.until);
        let n_earlier = self.n_earlier() + usize::from(is_watched);
        let stored = self.cx.state.store(lock, &record).and_then(|()| match came {
            true => releases::trim(&self.cx.state, lock, n_earlier),
            false => Ok(()),
        });
        if let Err(problem) = stored {
            report.error.get_or_insert(problem);
        }
    }
}
