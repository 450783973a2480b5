//! One wave: compose services of a stack that start together and are verified together.

use std::collections::BTreeMap;

use super::batch::{self, Complaints, containers_of};
use super::launch::Launcher;
use super::overlap::Overlap;
use super::replicas::OneByOne;
use super::work::{Apply, StackWork, subject};
use super::{compose_up, networks, restart, set_aside, signal};
use crate::config::value::choice::OnFailure;
use crate::decide::plan::{Action, Reason, Sequence, Step};
use crate::docker::compose::{Existing, Launch};
use crate::docker::engine::ContainerId;
use crate::problem::{Blame, Problem, Trouble};
use crate::reconcile::model::addresses::fixes_an_address;
use crate::reconcile::preflight::Preflight;
use crate::reconcile::report::STEP_LOG;
use crate::reconcile::verify::{Verdict, Watch};
use crate::reconcile::wait::{Halt, Resumable};

/// The compose services of one wave with their actions. One without an action is only verified.
pub(super) type Wave<'a> = BTreeMap<&'a str, Option<&'a Action>>;

/// A wave whose actions have been carried out.
pub(super) struct StartedWave {
    /// The compose services that have their verdict already.
    judged: BTreeMap<String, Verdict>,
    /// Those whose replicas are replaced in turn, once the others are verified.
    one_by_one: BTreeMap<String, OneByOne>,
    /// Those whose old containers run until the new ones have proved good.
    overlaps: BTreeMap<String, Overlap>,
    /// The watch of the others.
    watch: Watch,
    complaints: Complaints,
}

impl StartedWave {
    /// Starts stopped containers, and lets compose create the others.
    ///
    /// # Errors
    /// When renew is asked to stop.
    pub fn start(work: &StackWork<'_>, wave: &Wave<'_>) -> Result<StartedWave, Problem> {
        let mut bad: BTreeMap<&str, Problem> = BTreeMap::new();
        let mut by_compose: BTreeMap<&str, (&Action, Existing)> = BTreeMap::new();
        let mut one_by_one = BTreeMap::new();
        // Fixed addresses come first: the engine gives the other containers any free address.
        let model = work.stack.model();
        let (fixed, free): (Vec<_>, Vec<_>) =
            wave.iter().partition(|(name, _)| fixes_an_address(model, name));
        for (name, action) in fixed.into_iter().chain(free) {
            let Some(action) = action else { continue };
            announce(work.apply.service.name.as_str(), action);
            if let Some(steps) = OneByOne::plan(work, action) {
                one_by_one.insert((*name).to_owned(), steps);
                continue;
            }
            let done = match action.step {
                Step::Signal => signal::send(work, action),
                _ if action.starts_again() => start(work, action),
                _ if set_aside::can_put_back(work, &action.key()) => {
                    set_aside::put_back(work.apply, action)
                }
                _ => set_aside::make_way(work.apply, action).map(|()| {
                    by_compose.insert(name, (action, compose_up::existing(work, action)));
                }),
            };
            match done {
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                Err(problem) if networks::lost_its_network(work, action, &problem) => {
                    by_compose.insert(name, (action, Existing::Replace));
                }
                Err(problem) => {
                    let Apply { clients, stacks, observation, top, .. } = work.apply;
                    let preflight = Preflight::new(clients, stacks, observation, work.actions, top);
                    bad.insert(name, preflight.explain(action, problem));
                }
                Ok(()) => {}
            }
        }
        let complaints = match batch::create(work, &by_compose) {
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => return Ok(all_bad(work, wave, &problem)),
            Ok(complaints) => complaints,
        };
        let engine = work.apply.clients.engine()?;
        let containers = match engine.containers_with_outgoing(work.stack.project()) {
            Ok(containers) => containers,
            Err(error) => return Ok(all_bad(work, wave, &error.into())),
        };
        for (name, (action, existing)) in &by_compose {
            let own = containers_of(&containers, name);
            if let Some(problem) = compose_up::check_result(work, action, *existing, &own) {
                bad.insert(name, problem);
            }
        }
        let (mut subjects, mut overlaps) = (Vec::new(), BTreeMap::new());
        for (name, action) in wave
            .iter()
            .filter(|(name, _)| !bad.contains_key(**name) && !one_by_one.contains_key(**name))
        {
            subjects.extend(subject(work, name, *action, &containers_of(&containers, name)));
            overlaps
                .extend(Overlap::find(work, name, &containers).map(|it| ((*name).to_owned(), it)));
        }
        let bad = bad.into_iter().map(|(name, problem)| (name.to_owned(), Verdict::Bad(problem)));
        let watch = Watch::new(work.apply.clients, subjects);
        Ok(StartedWave { judged: bad.collect(), one_by_one, overlaps, watch, complaints })
    }

    /// Waits for the verdict on each compose service of the wave.
    ///
    /// # Errors
    /// When renew is asked to stop.
    pub fn verify(&mut self, work: &StackWork<'_>) -> Resumable<BTreeMap<String, Verdict>> {
        let clients = work.apply.clients;
        let verified = restart::watching(clients, &mut self.watch, |watch| watch.verify(clients));
        let verified = verified.and_then(|()| self.replace_replicas(work));
        let verified = verified.and_then(|()| self.end_overlaps(work));
        let mut verdicts = self.verdicts();
        match verified {
            Ok(()) => batch::add_complaints(&mut verdicts, &self.complaints),
            Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => {
                verdicts.values_mut().for_each(|verdict| *verdict = Verdict::Bad(problem.clone()));
            }
            Err(halt) => return Err(halt),
        }
        Ok(verdicts)
    }

    fn verdicts(&self) -> BTreeMap<String, Verdict> {
        let watched = self.watch.verdicts().map(|(key, verdict)| (key.service, verdict));
        watched.chain(self.judged.clone()).collect()
    }

    /// Leaves the remaining replicas without a verdict once the change has failed: the rollback
    /// would wait for them, and then replace them all again.
    fn replace_replicas(&mut self, work: &StackWork<'_>) -> Resumable<()> {
        while !self.has_failed(work)
            && let Some(mut next) = self.one_by_one.first_entry()
        {
            let verdict = failure_as_verdict(next.get_mut().advance(work))?;
            let (name, finished) = next.remove_entry();
            self.complaints.insert(name.clone(), finished.complaint);
            self.judged.insert(name, verdict);
        }
        Ok(())
    }

    /// Ends all overlaps side by side. Once the change has failed, the old containers stay for the
    /// rollback.
    fn end_overlaps(&mut self, work: &StackWork<'_>) -> Resumable<()> {
        let mut wakeups = Vec::new();
        for (name, verified) in self.verdicts() {
            let has_failed = self.overlaps.is_empty() || self.has_failed(work);
            let Some(overlap) = self.overlaps.get_mut(&name).filter(|_| !has_failed) else {
                continue;
            };
            match failure_as_verdict(overlap.advance(work, verified)) {
                Err(Halt::Wait(wakeup)) => wakeups.push(wakeup),
                verdict => {
                    self.overlaps.remove(&name);
                    self.judged.insert(name, verdict?);
                }
            }
        }
        wakeups.into_iter().min().map_or(Ok(()), |wakeup| Err(Halt::Wait(wakeup)))
    }

    /// Returns true if a verdict of this wave takes the whole change back.
    fn has_failed(&self, work: &StackWork<'_>) -> bool {
        self.verdicts().into_iter().any(|(name, verdict)| {
            let action = work.acting.get(name.as_str());
            matches!(verdict, Verdict::Bad(problem) if problem.cause.blame() == Blame::Change)
                && work.apply.sequence == Sequence::Forward
                && action.is_some_and(|action| changes_version(work, action))
                && work.apply.service.for_compose_service(&name).on_failure != Some(OnFailure::Keep)
        })
    }
}

/// Holds the failure of a step against its compose service, and not against the run.
fn failure_as_verdict(result: Resumable<Verdict>) -> Resumable<Verdict> {
    match result {
        Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => {
            Ok(Verdict::Bad(problem))
        }
        other => other,
    }
}

/// Returns false for an action that only heals.
fn changes_version(work: &StackWork<'_>, action: &Action) -> bool {
    let is_recorded = work.apply.observation.record.service(&action.key()).is_some();
    let heals = action.reason.is_repair() || is_recorded && action.reason == Reason::Missing;
    action.makes() && !heals
}

fn announce(service: &str, action: &Action) {
    let (step, reason) = (action.step.name(), action.reason.name());
    let name = &action.compose_service;
    log::info!(target: STEP_LOG, "{service}: {step} {name} ({reason}: {})", action.detail);
}

fn start(work: &StackWork<'_>, action: &Action) -> Result<(), Problem> {
    let Apply { clients, service, stacks, observation, state, .. } = *work.apply;
    let launcher = Launcher { clients, service, stacks, observation, state };
    let launch = match action.restarts() {
        true => Launch::Restart(work.stack.model().longest_stop(&[&action.compose_service])),
        false => Launch::Start,
    };
    action.containers.iter().try_for_each(|id| launcher.launch(&ContainerId(id.clone()), launch))
}

/// Fails the whole wave: the engine no longer answers, so its state is unknown.
fn all_bad(work: &StackWork<'_>, wave: &Wave<'_>, problem: &Problem) -> StartedWave {
    let bad = wave.keys().map(|name| ((*name).to_owned(), Verdict::Bad(problem.clone())));
    let watch = Watch::new(work.apply.clients, Vec::new());
    StartedWave {
        judged: bad.collect(),
        one_by_one: BTreeMap::new(),
        overlaps: BTreeMap::new(),
        watch,
        complaints: Complaints::new(),
    }
}
