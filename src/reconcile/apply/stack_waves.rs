//! Takes one stack through its waves, which are groups of compose services that change at the same
//! time.
//!
//! If `web` depends on `db` and both change, `db` is the first wave and `web` the second. A wave
//! begins when the one before it has its verdicts, and leaves out the compose services whose
//! dependencies are not good. So the old `web` keeps running if the new `db` fails.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::from_worktree;
use super::wave::{StartedWave, Wave};
use super::work::{Apply, StackWork};
use crate::observe::condition::suspended_by;
use crate::verify::ports::Version;
use crate::verify::{Verdict, Verdicts};
use renew_base::problem::Cause;
use renew_clients::docker::compose::Scope;
use renew_clients::wait::{LockWait, Resumable};
use renew_core::decide::plan::{Action, Lifetime, Reason, Sequence, StopTool};
use renew_core::decide::waves::{reachable, waves};

/// The progress of an apply through one stack.
#[derive(Default)]
pub(super) struct StackWaves {
    /// The files that compose reads.
    scope: Scope,
    /// The compose services of all waves.
    changing: BTreeSet<String>,
    remaining_waves: VecDeque<BTreeSet<String>>,
    started: Option<StartedWave>,
    project_lock: LockWait,
}

impl StackWaves {
    /// Plans the waves. If the files for compose cannot be prepared, there are no waves and all
    /// actions fail.
    pub fn new(work: &StackWork<'_>, verdicts: &mut Verdicts) -> StackWaves {
        let changing = acting_and_watched(work, verdicts);
        let to_create = work.to_create();
        let scope = match to_create.is_empty() {
            true => Ok(Scope::default()),
            false => from_worktree::scope(work, &to_create),
        };
        match scope {
            Ok(scope) => {
                let remaining_waves = waves(&changing, &work.change_order).into();
                StackWaves { scope, changing, remaining_waves, ..StackWaves::default() }
            }
            Err(problem) => {
                for name in work.acting.keys() {
                    verdicts.insert(work.key(name), Verdict::Bad(problem.clone()));
                }
                StackWaves::default()
            }
        }
    }

    /// Starts and verifies one wave after the other.
    ///
    /// # Errors
    /// When renew is asked to stop.
    pub fn advance(&mut self, work: StackWork<'_>, verdicts: &mut Verdicts) -> Resumable<()> {
        let work = StackWork { scope: self.scope.clone(), ..work };
        loop {
            if let Some(started) = &mut self.started {
                for (name, verdict) in started.verify(&work)? {
                    verdicts.insert(work.key(&name), verdict);
                }
                (self.started, self.project_lock) = Default::default();
            }
            let Some(names) = self.remaining_waves.front() else { return Ok(()) };
            let mut wave = ready(&work, names, &self.changing, verdicts);
            // Only a wave that creates containers needs compose.
            if wave.values().flatten().any(|action| action.makes()) {
                await_project(&work, &mut self.project_lock)?;
            }
            wave.retain(|_, action| action.is_none_or(|action| claim(&work, action)));
            self.started = Some(StartedWave::start(&work, &wave)?);
            self.remaining_waves.pop_front();
        }
    }
}

/// Marks the containers that an action replaces or restarts, so that their stop counts as renew's
/// own. Returns false instead if another tool has stopped one of them since the plan was made, as
/// for a backup. The change then waits.
fn claim(work: &StackWork<'_>, action: &Action) -> bool {
    let Apply { clients, facts, observation, .. } = work.apply;
    if !action.makes() && !action.restarts() {
        return true;
    }
    let key = action.key();
    for container in observation.containers_of(&key).filter(|c| StopTool::of(&c.labels).is_some()) {
        // An engine that does not answer fails the wave.
        if let Ok(Ok(Some(now))) = clients.engine().map(|engine| engine.inspect(&container.id))
            && let Ok(Some(_)) =
                suspended_by(clients, facts, &now, &observation.record.stopped_by_hand)
        {
            return false;
        }
    }
    for id in observation.ids_of(&key) {
        facts.add_own_stop(&id);
    }
    true
}

/// Waits while another run has compose working on the project. Each `up` takes the lock itself.
fn await_project(work: &StackWork<'_>, wait: &mut LockWait) -> Resumable<()> {
    let Apply { clients, service, state, .. } = work.apply;
    let (clock, cancel) = (clients.clock, &clients.cancel);
    match state.lock_project(work.stack.project(), Duration::ZERO, clock, cancel) {
        Err(busy) if busy.cause == Cause::ProjectBusy => {
            wait.retry(service.timeouts.up, clock, cancel)
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Selects the members of the next wave: the compose services whose dependencies are good, and
/// those whose stopped containers only have to be started.
fn ready<'w>(
    work: &StackWork<'w>,
    candidates: &'w BTreeSet<String>,
    changing: &BTreeSet<String>,
    verdicts: &Verdicts,
) -> Wave<'w> {
    let mut wave = Wave::new();
    for name in candidates {
        let dependencies = reachable(name, &work.change_order);
        let mut earlier = dependencies.iter().filter(|other| !candidates.contains(*other));
        let action = work.acting.get(name.as_str()).copied();
        let is_missing = action.is_some_and(|action| action.reason == Reason::Missing);
        let is_on_current_release = |name: &str| {
            matches!(work.apply.initial_state.ports_of(&work.key(name)).version, Version::Same)
        };
        let waits = earlier.any(|other| match verdicts.get(&work.key(other)) {
            // Compose by hand does not wait for a dependency to listen on its port, and healing
            // must not leave more down than compose would. So a missing container is created all
            // the same if both compose services are on their current release.
            Some(Verdict::Bad(problem)) if problem.cause == Cause::NotListening => {
                !(is_missing && is_on_current_release(name) && is_on_current_release(other))
            }
            Some(verdict) => *verdict != Verdict::Good,
            // A changing dependency without a verdict is waiting itself.
            None => changing.contains(other),
        });
        let waits = waits || work.waits_for_another_stack(name, verdicts);
        // A plain start does not wait. A restart does: it rejoins the namespace of a parent, which
        // is useless until that parent is healthy.
        if !waits || action.is_some_and(|action| action.starts_again() && !action.restarts()) {
            wave.insert(name, action);
        }
    }
    wave
}

/// Lists the services that have an action, and the others that must be verified first: unverified
/// changes of an interrupted or failed run, running one-shots that others wait for, and starting
/// services that others need healthy.
fn acting_and_watched(work: &StackWork<'_>, verdicts: &Verdicts) -> BTreeSet<String> {
    let observation = work.apply.observation;
    let dependencies: BTreeSet<String> =
        work.acting.keys().flat_map(|name| reachable(name, &work.depends_on)).collect();
    let mut names: BTreeSet<String> = work.acting.keys().map(|name| (*name).to_owned()).collect();
    for (name, declared) in work.services {
        let key = work.key(name);
        let must_complete = dependencies.contains(name)
            && work.is_awaited(name)
            && declared.lifetime == Lifetime::OneShot
            && observation.observed.is_running(&key);
        // A rollback (`Backward`) does not wait for such a dependency.
        let must_get_healthy = work.apply.sequence == Sequence::Forward
            && work.is_needed_healthy(name)
            && observation.is_starting(&key);
        let is_watched = must_complete || must_get_healthy || observation.unverified.contains(&key);
        if is_watched && !verdicts.contains_key(&key) {
            names.insert(name.clone());
        }
    }
    names
}
