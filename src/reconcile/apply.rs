//! Carries out a plan, in waves along `depends_on`. The only place that changes containers.

mod batch;
mod compose_up;
mod from_worktree;
mod leftovers;
pub mod networks;
pub mod order;
mod remove;
mod signal;
mod work;

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::plan::{Action, Lifetime, Sequence, ServiceKey, Step, Ties, stack_order, ties};
use crate::decide::waves::{reachable, waves};
use crate::docker::compose::{Existing, Scope};
use crate::docker::engine::{Container, ContainerId, State};
use crate::problem::{Problem, Trouble};
use crate::reconcile::model::addresses::fixes_an_address;
use crate::reconcile::preflight::Preflight;
use crate::reconcile::preflight::turns::in_turn;
use crate::reconcile::report::STEP_LOG;
use crate::reconcile::verify::{Subject, Verdict, Verdicts, verify};
use batch::containers_of;
use work::StackWork;

pub use work::{Apply, Tree};

/// The compose services of one wave with their actions. One without an action is only verified.
type Wave<'a> = BTreeMap<&'a str, Option<&'a Action>>;

impl Apply<'_> {
    /// Carries out the actions stack by stack, and verifies earlier changes that are unproven.
    /// Skips the dependents of a service that is not good. Returns the removals that are left for a
    /// later run.
    ///
    /// # Errors
    /// When renew is asked to stop. Any other failure becomes a verdict on a compose service.
    pub fn run(
        &self,
        actions: &[Action],
        verdicts: &mut Verdicts,
    ) -> Result<Vec<ServiceKey>, Problem> {
        let removals = actions.iter().filter(|action| action.step == Step::Remove);
        let (first, last): (Vec<&Action>, Vec<&Action>) =
            removals.partition(|action| remove::is_in_the_way(self, action, actions));
        remove::remove_all(self, &first, verdicts);
        networks::remove_after_rename(self, &first);
        let ties = ties(self.desired);
        for index in stack_order(self.desired, self.sequence) {
            if let Some(work) = self.stack_work(index, actions, &ties) {
                run_stack(work, verdicts)?;
            }
        }
        let (stay, go): (Vec<&Action>, Vec<&Action>) = last
            .into_iter()
            .partition(|action| remove::is_still_needed(action, self.sequence, verdicts));
        remove::remove_all(self, &go, verdicts);
        Ok(stay.into_iter().map(Action::key).collect())
    }

    /// Selects and orders the actions of the stack at `index`.
    fn stack_work<'w>(
        &'w self,
        index: usize,
        actions: &'w [Action],
        ties: &'w Ties,
    ) -> Option<StackWork<'w>> {
        let stack = self.stacks.list.get(index)?;
        let services = &self.desired.stacks.get(index)?.services;
        let mut acting = BTreeMap::new();
        for action in actions.iter().filter(|action| action.step != Step::Remove) {
            if action.project == stack.project() && services.contains_key(&action.compose_service) {
                acting.insert(action.compose_service.as_str(), action);
            }
        }
        let depends_on = order::dependencies(stack.model(), services, &acting);
        let in_turn = in_turn(&depends_on, self.turns, stack.project());
        let scope = Scope::default();
        Some(StackWork {
            apply: self,
            stack,
            index,
            scope,
            services,
            acting,
            depends_on,
            in_turn,
            ties,
            actions,
        })
    }
}

/// Runs the waves of one stack.
fn run_stack(mut work: StackWork<'_>, verdicts: &mut Verdicts) -> Result<(), Problem> {
    let changing = acting_and_watched(&work, verdicts);
    if changing.is_empty() {
        return Ok(());
    }
    let to_create = work.to_create();
    if !to_create.is_empty() {
        match from_worktree::scope(&work, &to_create) {
            Ok(scope) => work.scope = scope,
            Err(problem) => {
                for name in work.acting.keys() {
                    verdicts.insert(work.key(name), Verdict::Bad(problem.clone()));
                }
                return Ok(());
            }
        }
    }
    for names in waves(&changing, &work.in_turn) {
        let mut wave = Wave::new();
        for name in &names {
            let dependencies = reachable(name, &work.in_turn);
            let mut earlier = dependencies.iter().filter(|other| !names.contains(*other));
            let waits = earlier.any(|other| match verdicts.get(&work.key(other)) {
                Some(verdict) => *verdict != Verdict::Good,
                // A changing dependency without a verdict is waiting itself.
                None => changing.contains(other),
            });
            let waits = waits || work.waits_for_another_stack(name, verdicts);
            let action = work.acting.get(name.as_str()).copied();
            if !waits || action.is_some_and(|action| action.starts_again() && !action.restarts()) {
                wave.insert(name, action);
            }
        }
        for (name, verdict) in run_wave(&work, &wave)? {
            verdicts.insert(work.key(&name), verdict);
        }
    }
    Ok(())
}

/// Lists the services that have an action, and the others that must be verified first: unproven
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
        let must_get_healthy = work.apply.sequence == Sequence::Forward
            && work.is_needed_healthy(name)
            && observation.is_starting(&key);
        let is_watched = must_complete || must_get_healthy || observation.unproven.contains(&key);
        if is_watched && !verdicts.contains_key(&key) {
            names.insert(name.clone());
        }
    }
    names
}

/// Starts stopped containers, lets compose create the others, and verifies all of them.
fn run_wave(work: &StackWork<'_>, wave: &Wave<'_>) -> Result<BTreeMap<String, Verdict>, Problem> {
    let mut bad: BTreeMap<&str, Problem> = BTreeMap::new();
    let mut by_compose: BTreeMap<&str, (&Action, Existing)> = BTreeMap::new();
    // Fixed addresses come first: the engine gives the other containers any free address.
    let model = work.stack.model();
    let (fixed, free): (Vec<_>, Vec<_>) =
        wave.iter().partition(|(name, _)| fixes_an_address(model, name));
    for (name, action) in fixed.into_iter().chain(free) {
        let Some(action) = action else { continue };
        announce(work.apply.service.name.as_str(), action);
        let done = match action.step {
            Step::Signal => signal::send(work, action),
            _ if action.starts_again() => start(work, action),
            _ => {
                by_compose.insert(name, (action, compose_up::existing(work, action)));
                continue;
            }
        };
        match done {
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
        Err(problem) => return Ok(all_bad(wave, &problem)),
        Ok(complaints) => complaints,
    };
    let containers = match work.apply.clients.engine()?.containers(work.stack.project()) {
        Ok(containers) => containers,
        Err(error) => return Ok(all_bad(wave, &error.into())),
    };
    for (name, (action, existing)) in &by_compose {
        let own = containers_of(&containers, name);
        if let Some(problem) = compose_up::check_result(work, action, *existing, &own) {
            bad.insert(name, problem);
        }
    }
    let mut subjects = Vec::new();
    for (name, action) in wave.iter().filter(|(name, _)| !bad.contains_key(**name)) {
        subjects.extend(subject(work, name, *action, &containers_of(&containers, name)));
    }
    let verified = match verify(work.apply.clients, &subjects, work.apply.service.verify.timeout) {
        Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        Err(problem) => return Ok(all_bad(wave, &problem)),
        Ok(verified) => verified,
    };
    let bad = bad.into_iter().map(|(name, problem)| (name.to_owned(), Verdict::Bad(problem)));
    let mut verdicts: BTreeMap<String, Verdict> = verified.into_iter().chain(bad).collect();
    batch::add_complaints(&mut verdicts, &complaints);
    Ok(verdicts)
}

fn announce(service: &str, action: &Action) {
    let (step, reason) = (action.step.name(), action.reason.name());
    let name = &action.compose_service;
    log::info!(target: STEP_LOG, "{service}: {step} {name} ({reason}: {})", action.detail);
}

fn start(work: &StackWork<'_>, action: &Action) -> Result<(), Problem> {
    let engine = work.apply.clients.engine()?;
    for id in action.containers.iter().map(|id| ContainerId(id.clone())) {
        if action.restarts() {
            let grace = work.stack.model().longest_stop(&[&action.compose_service]);
            engine.restart(&id, grace)?;
        } else {
            engine.start(&id)?;
        }
    }
    Ok(())
}

/// Describes a compose service and its current containers for verification.
fn subject(
    work: &StackWork<'_>,
    name: &str,
    action: Option<&Action>,
    containers: &[&Container],
) -> Option<Subject> {
    // The engine does not forget the restarts of a container that is restarted by hand.
    let plain_start = action.filter(|action| action.step == Step::Start && !action.restarts());
    let key = work.key(name);
    let ran_before = work.apply.observation.containers_of(&key).filter(|container| {
        matches!(container.state, State::Running | State::Restarting)
            && !plain_start.is_some_and(|action| action.containers.contains(&container.id.0))
    });
    Some(Subject {
        name: name.to_owned(),
        lifetime: work.services.get(name)?.lifetime,
        is_none: work.services.get(name)?.replicas == 0,
        must_end: work.is_awaited(name),
        containers: containers.iter().map(|container| container.id.clone()).collect(),
        ran_before: ran_before.map(|container| container.id.clone()).collect(),
    })
}

/// Fails the whole wave: the engine no longer answers, so its state is unknown.
fn all_bad(wave: &Wave<'_>, problem: &Problem) -> BTreeMap<String, Verdict> {
    wave.keys().map(|name| ((*name).to_owned(), Verdict::Bad(problem.clone()))).collect()
}
