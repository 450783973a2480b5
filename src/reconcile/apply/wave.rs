//! Starts and verifies one wave: the compose services of a stack that can change at the same time.
//!
//! renew calls compose with the names of single compose services, and compose then does not
//! reliably keep to `depends_on`. So renew orders the change itself. If `web` and `worker` depend
//! on `db`, the first wave is `db` and the second is `web` and `worker`. `stack_waves` forms the
//! waves. This module takes one wave to a verdict for each member: good, still starting, undecided
//! or bad.
//!
//! `StartedWave::start` first does what needs no compose, such as starting a stopped container or
//! sending a signal. Compose comes second, because a start that fails for a lost network needs a
//! new container too, and because all new containers share as few calls as possible. What compose
//! has done is then read from the engine, since its exit code is not reliable.
//!
//! `StartedWave::verify` is called again and again, and returns `Halt::Wait` until all of this is
//! over:
//!
//! - Containers with a `pre_start` hook start when their hooks have ended. Meanwhile the containers
//!   that have started are watched.
//! - With `update_order: "one_by_one"`, the replicas are replaced in turn. That comes after the
//!   watch, so that a change which has failed already does not touch them.
//! - With `update_order: "start_first"`, the old containers have run beside the new ones so far,
//!   which is called an overlap. They are removed last, because a rollback can keep them.
//!
//! A failure of one compose service becomes its verdict, and does not end the run.

use std::collections::BTreeMap;

use super::batch::{self, Complaints, containers_of};
use super::launch::Launched;
use super::overlap::Overlap;
use super::replicas::OneByOne;
use super::work::{Apply, StackWork, subject};
use super::{compose_up, networks, orphans, outgoing, remove, restart, signal, start};
use crate::observe::hooks;
use crate::preflight::Preflight;
use crate::report::STEP_LOG;
use crate::verify::{POLL_INTERVAL, Verdict, Watch, poll_again};
use renew_base::maps::IntoMap;
use renew_base::problem::{Blame, Problem, Trouble};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::compose::Existing;
use renew_clients::docker::engine::Container;
use renew_clients::wait::{Halt, Resumable};
use renew_core::config::value::choice::OnFailure;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::{Action, Reason, Sequence, Step};
use renew_core::decide::waves::Condition;
use renew_stacks::model::network::addresses::fixes_an_address;

/// The compose services of one wave with their actions. A member without an action is only
/// verified.
pub(super) type Wave<'a> = BTreeMap<&'a str, Option<&'a Action>>;

/// A wave whose actions have been carried out.
pub(super) struct StartedWave {
    /// The compose services that have their verdict already.
    judged: BTreeMap<String, Verdict>,
    /// The compose services whose containers wait for a `pre_start` hook.
    unstarted: BTreeMap<String, Unstarted>,
    /// The compose services whose replicas are replaced in turn, once the others are verified.
    one_by_one: BTreeMap<String, OneByOne>,
    /// The compose services whose old containers run until the new ones have proved good.
    overlaps: BTreeMap<String, Overlap>,
    /// Inspects the started containers until their compose services have verdicts.
    watch: Watch,
    /// Compose's error messages, which are added to the bad verdicts at the end.
    complaints: Complaints,
}

/// Says which containers wait for their start: stopped ones, or those that compose has just
/// created.
#[derive(Clone, Copy)]
enum Unstarted {
    Existing,
    Created,
}

impl StartedWave {
    /// Starts stopped containers, and lets compose create the others.
    ///
    /// # Errors
    /// When renew is asked to stop.
    pub fn start(work: &StackWork<'_>, wave: &Wave<'_>) -> Result<StartedWave, Problem> {
        let mut started = StartedWave::new(work);
        match started.carry_out(work, wave) {
            Ok(()) => Ok(started),
            Err(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
            // The engine no longer answers, so the state of the whole wave is unknown.
            Err(problem) => {
                let bad =
                    wave.keys().map(|name| ((*name).to_owned(), Verdict::Bad(problem.clone())));
                Ok(StartedWave { judged: bad.into_map(), ..StartedWave::new(work) })
            }
        }
    }

    fn new(work: &StackWork<'_>) -> StartedWave {
        StartedWave {
            judged: BTreeMap::new(),
            unstarted: BTreeMap::new(),
            one_by_one: BTreeMap::new(),
            overlaps: BTreeMap::new(),
            watch: Watch::new(work.apply.clients, Vec::new()),
            complaints: Complaints::new(),
        }
    }

    /// Carries out the actions, and begins to watch the containers that have started.
    ///
    /// An action is left for a later run if it would disturb a running hook, or if a container that
    /// had to make way for it still runs.
    fn carry_out(&mut self, work: &StackWork<'_>, wave: &Wave<'_>) -> Result<(), Problem> {
        let (engine, model) = (work.apply.clients.engine()?, work.stack.model());
        let acting =
            Vec::from_iter(wave.iter().filter(|(_, it)| it.is_some()).map(|(name, _)| *name));
        if !acting.is_empty() {
            work.apply.clients.show(Doing::new(Phase::Starting, acting.join(", ")));
        }
        let running_hooks = hooks::running(engine, work.stack.project())?;
        let mut by_compose: BTreeMap<&str, (&Action, Existing)> = BTreeMap::new();
        // Fixed addresses come first: the engine gives the other containers any free address.
        let (fixed, free): (Vec<_>, Vec<_>) =
            wave.iter().partition(|(name, _)| fixes_an_address(model, name));
        for (name, action) in fixed.into_iter().chain(free) {
            let Some(action) = action else { continue };
            if let Some(why) = start::held_up(work, &running_hooks, action) {
                self.judged.insert((*name).to_owned(), Verdict::Undecided(why));
            } else if let Some(why) = remove::held_up(work.apply, action, work.actions)? {
                self.judged.insert((*name).to_owned(), Verdict::Undecided(why));
            } else if let Some(existing) = self.begin(work, action)? {
                by_compose.insert(name, (action, existing));
            }
        }
        // Let compose create the rest, and check by the containers what it has done.
        self.complaints = batch::create(work, &by_compose)?;
        let containers = engine.containers_with_outgoing(work.stack.project())?;
        let unstarted = batch::left_unstarted(work, &by_compose);
        for (name, (action, existing)) in by_compose {
            let own = containers_of(&containers, name);
            if let Some(problem) = compose_up::check_result(work, action, existing, &own) {
                self.judged.insert(name.to_owned(), Verdict::Bad(problem));
            } else if unstarted.contains(&name) {
                self.unstarted.insert(name.to_owned(), Unstarted::Created);
            }
        }
        // Watch every member that has no verdict yet and waits for nothing else.
        for &name in wave.keys() {
            let comes_later =
                self.one_by_one.contains_key(name) || self.unstarted.contains_key(name);
            if !comes_later && !self.judged.contains_key(name) {
                self.watch_service(work, name, &containers);
            }
        }
        Ok(())
    }

    /// Does the part of an action that needs no `compose up`. If an `up` has to follow, returns how
    /// compose is to treat the existing containers.
    fn begin(
        &mut self,
        work: &StackWork<'_>,
        action: &Action,
    ) -> Result<Option<Existing>, Problem> {
        let name = action.compose_service.clone();
        announce(work.apply.service.name.as_str(), action);
        if action.schedules() {
            self.judged.insert(name, Verdict::Good);
            return Ok(None);
        }
        if let Some(steps) = OneByOne::plan(work, action) {
            self.one_by_one.insert(name, steps);
            return Ok(None);
        }
        let needs_up = match action.step {
            Step::Signal => signal::send(work, action).map(|()| None),
            // The containers exist and only have to start. If a hook runs first, `verify` goes on
            // with that.
            _ if action.starts_again() => match start::existing(work, action) {
                Ok(Launched::Done) => Ok(None),
                Err(Halt::Failed(problem)) => Err(problem),
                Ok(Launched::Later(_)) | Err(Halt::Wait(_) | Halt::Repeat(_)) => {
                    self.unstarted.insert(name, Unstarted::Existing);
                    return Ok(None);
                }
            },
            // The compose service had left git and is back, and its stopped containers still fit.
            Step::Start if orphans::ready_to_start(work, action)? => Ok(Some(Existing::Keep)),
            // A rollback during an overlap: the old containers still run, and get their names back.
            _ if outgoing::can_put_back(work, &action.key()) => {
                outgoing::put_back(work.apply, action).map(|()| None)
            }
            // Compose has to create containers. With `start_first`, the old ones are renamed first.
            _ => outgoing::make_way(work.apply, action)
                .map(|()| Some(compose_up::existing(work, action))),
        };
        match needs_up {
            // A container whose network was pruned cannot start, so compose replaces it.
            Err(problem) if networks::lost_its_network(work, action, &problem) => {
                Ok(Some(Existing::Replace))
            }
            Err(problem) => self.fail(work, action, problem).map(|()| None),
            needs_up => needs_up,
        }
    }

    /// Turns the failure of an action into a bad verdict on its compose service. Only a request to
    /// stop renew is passed on as an error.
    fn fail(
        &mut self,
        work: &StackWork<'_>,
        action: &Action,
        problem: Problem,
    ) -> Result<(), Problem> {
        if problem.trouble == Trouble::Interrupted {
            return Err(problem);
        }
        let Apply { clients, stacks, observation, worktree_root, .. } = work.apply;
        let preflight = Preflight::new(clients, stacks, observation, work.actions, worktree_root);
        self.judged.insert(
            action.compose_service.clone(),
            Verdict::Bad(preflight.explain(action, problem)),
        );
        Ok(())
    }

    /// Begins to verify a compose service.
    fn watch_service(
        &mut self,
        work: &StackWork<'_>,
        name: &str,
        project_containers: &[Container],
    ) {
        let action = work.acting.get(name).copied();
        self.watch.extend(subject(work, name, action, &containers_of(project_containers, name)));
        self.overlaps
            .extend(Overlap::find(work, name, project_containers).map(|it| (name.to_owned(), it)));
    }

    /// Runs the `pre_start` hooks of all compose services side by side, and starts the containers
    /// of each when its own hooks have ended.
    ///
    /// A container that shares a namespace or volumes with a parent in this wave starts after that
    /// parent. If the parent is bad or undecided, the dependent gets the same verdict.
    fn start_after_hooks(&mut self, work: &StackWork<'_>) -> Resumable<()> {
        for (name, unstarted) in self.unstarted.clone() {
            let is_parent = |other: &String| work.depends(&name, other, Condition::Together);
            let Some(action) = work.acting.get(name.as_str()) else { continue };
            let launched = match (self.judged.iter().find(|(other, _)| is_parent(other)), unstarted)
            {
                (Some((_, Verdict::Undecided(why))), _) => Ok(Launched::Later(why.clone())),
                (Some((_, Verdict::Bad(problem))), _) => Err(problem.clone().into()),
                _ if self.unstarted.keys().any(is_parent) => continue,
                (_, Unstarted::Existing) => start::existing(work, action),
                (_, Unstarted::Created) => start::created(work, &name, &|_| true),
            };
            match launched {
                Ok(Launched::Done) => {
                    let all =
                        work.apply.clients.engine()?.containers_with_outgoing(work.stack.project());
                    self.watch_service(work, &name, &all.map_err(Problem::from)?);
                }
                Ok(Launched::Later(why)) => {
                    drop(self.judged.insert(name.clone(), Verdict::Undecided(why)))
                }
                Err(Halt::Failed(problem)) => self.fail(work, action, problem)?,
                Err(Halt::Wait(_) | Halt::Repeat(_)) => continue,
            }
            self.unstarted.remove(&name);
        }
        if self.unstarted.is_empty() {
            Ok(())
        } else {
            Err(poll_again(work.apply.clients, POLL_INTERVAL))
        }
    }

    /// Waits for the verdict on each compose service of the wave.
    ///
    /// # Errors
    /// When renew is asked to stop.
    pub fn verify(&mut self, work: &StackWork<'_>) -> Resumable<BTreeMap<String, Verdict>> {
        let clients = work.apply.clients;
        // The watch is polled even while hooks run, so a wait for them takes effect only below.
        let started = self.start_after_hooks(work);
        let verified = restart::watching(clients, &mut self.watch, |watch| watch.verify(clients));
        let verified = started.and(verified).and_then(|()| self.replace_replicas(work));
        let verified = verified.and_then(|()| self.end_overlaps(work));
        let mut verdicts = self.verdicts();
        match verified {
            Ok(()) => batch::add_complaints(&mut verdicts, &self.complaints),
            // A failure of the verification itself, as of the engine, makes the whole wave bad.
            Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => {
                verdicts.values_mut().for_each(|verdict| *verdict = Verdict::Bad(problem.clone()));
            }
            Err(halt) => return Err(halt),
        }
        Ok(verdicts)
    }

    /// The verdicts so far. An entry in `judged` overrides that of the watch.
    fn verdicts(&self) -> BTreeMap<String, Verdict> {
        let watched = self.watch.verdicts().map(|(key, verdict)| (key.service, verdict));
        watched.chain(self.judged.clone()).into_map()
    }

    /// Replaces the replicas of the `one_by_one` compose services, one compose service after the
    /// other.
    ///
    /// Once the change has failed, the remaining compose services are left without a verdict. The
    /// rollback would otherwise wait for their replicas, and then replace them all again.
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

    /// Drains and removes the old containers of all overlaps, side by side. Once the change has
    /// failed, the old containers stay for the rollback.
    fn end_overlaps(&mut self, work: &StackWork<'_>) -> Resumable<()> {
        let mut wakeups = Vec::new();
        for (name, verified) in self.verdicts() {
            // Without overlaps the answer does not matter, so it is not worked out.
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

    /// Returns true if a verdict of this wave leads to a rollback of the change: a new version is
    /// bad by its own fault, this apply is not itself a rollback, and `on_failure` is not `keep`.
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

/// Turns the failure of a step into a bad verdict on its compose service, so that the run goes on.
fn failure_as_verdict(result: Resumable<Verdict>) -> Resumable<Verdict> {
    match result {
        Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => {
            Ok(Verdict::Bad(problem))
        }
        other => other,
    }
}

/// Returns true if an action creates containers of another version, and false if it only heals.
fn changes_version(work: &StackWork<'_>, action: &Action) -> bool {
    let is_recorded = work.apply.observation.record.service(&action.key()).is_some();
    let heals = action.reason.is_repair() || is_recorded && action.reason == Reason::Missing;
    action.makes() && !heals
}

fn announce(service: &str, action: &Action) {
    let (step, reason) = (action.verb(), action.reason.name());
    let name = &action.compose_service;
    log::info!(target: STEP_LOG, "{service}: {step} {name} ({reason}: {})", action.detail);
}
