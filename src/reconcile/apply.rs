//! Carrying a plan out, in waves along `depends_on`. The only place that changes containers.

pub mod batch;
pub mod compose_up;
pub mod from_worktree;
pub mod leftovers;
pub mod networks;
pub mod order;
pub mod remove;
pub mod signal;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::config::Service;
use crate::decide::plan::{
    Action, ContainerState, Desired, DesiredService, Lifetime, Sequence, ServiceKey, Step, Ties,
    stack_order, ties,
};
use crate::decide::waves::{Condition, Dependencies, reachable, waves};
use crate::docker::compose::{Existing, Scope};
use crate::docker::engine::{Container, ContainerId, State};
use crate::git::Git;
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::model::addresses::fixes_an_address;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::Preflight;
use crate::reconcile::preflight::turns::{Turn, in_turn};
use crate::reconcile::report::STEP_LOG;
use crate::reconcile::stack::{Stack, Stacks};
use crate::reconcile::verify::{Subject, Verdict, Verdicts, verify};
use crate::state::StateDir;
use batch::is_of;
use from_worktree::Tree;
use order::order;

/// Carries out the plan of one service.
pub struct Apply<'a> {
    /// The outside.
    pub host: &'a Clients<'a>,
    /// The service of the configuration.
    pub service: &'a Service,
    /// Its stacks.
    pub stacks: &'a Stacks,
    /// What they declare.
    pub desired: &'a Desired,
    /// The world before.
    pub sight: &'a Observation,
    /// Where the applied model and the running child are kept.
    pub state: &'a StateDir,
    /// The repository.
    pub git: &'a Git<'a>,
    /// The root of the working tree.
    pub top: PathBuf,
    /// Which stack is the first.
    pub sequence: Sequence,
    /// Whether compose can be given the files of the working tree.
    pub tree: Tree,
    /// What changes hands meanwhile.
    pub turns: &'a [Turn],
}

/// One stack while it is changed.
pub struct Work<'a> {
    /// The stack.
    pub stack: &'a Stack,
    /// Which one of the service it is.
    pub index: usize,
    /// Out of what compose makes those that are made.
    pub scope: Scope,
    /// What it declares.
    pub services: &'a BTreeMap<String, DesiredService>,
    /// Who waits for whom.
    pub depends_on: Dependencies,
    /// The same, and who takes something after whom.
    pub in_turn: Dependencies,
    /// Who shares what with whom, over all stacks.
    pub ties: &'a Ties,
    /// What is done in all stacks.
    pub actions: &'a [Action],
}

impl Work<'_> {
    /// Project and name.
    #[must_use]
    pub fn key(&self, name: &str) -> ServiceKey {
        ServiceKey::new(self.stack.project(), name)
    }

    fn is_awaited(&self, name: &str) -> bool {
        self.depends_on.values().any(|on| on.get(name) == Some(&Condition::Completed))
    }
}

impl Apply<'_> {
    /// Does what the actions say, stack by stack, and looks again at changes that nobody has seen to
    /// be good. What depends on something that is not good is left as it is; all else is done. Returns
    /// those of the actions that were left for another run.
    ///
    /// # Errors
    /// When we are asked to stop. Everything else is a verdict on a compose service.
    pub fn run(
        &self,
        actions: &[Action],
        verdicts: &mut Verdicts,
    ) -> Result<Vec<ServiceKey>, Problem> {
        let removals = actions.iter().filter(|action| action.step == Step::Remove);
        let (first, last): (Vec<&Action>, Vec<&Action>) =
            removals.partition(|action| self.is_in_the_way(action, actions));
        self.remove_all(&first, verdicts);
        self.leave_networks(&first);
        let ties = ties(self.desired);
        for index in stack_order(self.desired, self.sequence) {
            let (Some(stack), Some(desired)) =
                (self.stacks.list.get(index), self.desired.stacks.get(index))
            else {
                continue;
            };
            let acting: BTreeMap<&str, &Action> = actions
                .iter()
                .filter(|a| a.project == stack.project() && a.step != Step::Remove)
                .filter(|a| desired.services.contains_key(&a.compose_service))
                .map(|action| (action.compose_service.as_str(), action))
                .collect();
            let depends_on = order(stack.model(), &desired.services, &acting);
            let mut work = Work {
                stack,
                index,
                scope: Scope::default(),
                services: &desired.services,
                in_turn: in_turn(&depends_on, self.turns, stack.project()),
                depends_on,
                ties: &ties,
                actions,
            };
            let changing = self.with_watched(&work, &acting, verdicts);
            if changing.is_empty() {
                continue;
            }
            let made = work.made();
            if !made.is_empty() {
                match self.scope(stack, index, &made) {
                    Ok(scope) => work.scope = scope,
                    Err(problem) => {
                        let bad = |name: &&str| (work.key(name), Verdict::Bad(problem.clone()));
                        verdicts.extend(acting.keys().map(bad));
                        continue;
                    }
                }
            }
            self.run_stack(&work, &acting, &changing, verdicts)?;
        }
        let (stay, go): (Vec<&Action>, Vec<&Action>) =
            last.into_iter().partition(|action| self.is_still_needed(action, verdicts));
        self.remove_all(&go, verdicts);
        Ok(stay.into_iter().map(Action::key).collect())
    }

    /// The services that are acted on, and beside them those that must be good first: changes of a
    /// run that was cut off or went bad, one-shots that still run and that others wait for, and what
    /// others need healthy while it is still starting.
    fn with_watched(
        &self,
        work: &Work<'_>,
        acting: &BTreeMap<&str, &Action>,
        verdicts: &Verdicts,
    ) -> BTreeSet<String> {
        let below: BTreeSet<String> =
            acting.keys().flat_map(|name| reachable(name, &work.depends_on)).collect();
        let watched = |name: &String, declared: &DesiredService| {
            let key = work.key(name);
            let still_runs = self
                .sight
                .observed
                .containers
                .iter()
                .any(|c| c.belongs_to(&key) && c.state == ContainerState::Running);
            let awaited = below.contains(name)
                && work.is_awaited(name)
                && declared.lifetime == Lifetime::OneShot
                && still_runs;
            let is_looked_at = awaited
                || self.sight.unproven.contains(&key)
                || self.sequence == Sequence::Forward
                    && work.is_needed_healthy(name, acting)
                    && self.sight.is_starting(&key);
            !verdicts.contains_key(&key) && is_looked_at
        };
        let names = acting.keys().map(|name| (*name).to_owned());
        names
            .chain(work.services.iter().filter(|(n, d)| watched(n, d)).map(|(n, _)| n.clone()))
            .collect()
    }

    fn run_stack(
        &self,
        work: &Work<'_>,
        acting: &BTreeMap<&str, &Action>,
        changing: &BTreeSet<String>,
        verdicts: &mut Verdicts,
    ) -> Result<(), Problem> {
        for wave in waves(changing, &work.in_turn) {
            let reached: BTreeMap<&str, Option<&Action>> = wave
                .iter()
                .map(|name| (name.as_str(), acting.get(name.as_str()).copied()))
                .filter(|(name, action)| {
                    let below = reachable(name, &work.in_turn);
                    let mut before = below.iter().filter(|other| !wave.contains(*other));
                    let waits = before.any(|other| {
                        let verdict = verdicts.get(&work.key(other));
                        // In `changing` without a verdict: it waits itself.
                        verdict.map_or(changing.contains(other), |v| *v != Verdict::Good)
                    });
                    let waits = waits || work.waits_elsewhere(name, verdicts);
                    !waits || action.is_some_and(|a| a.starts_again() && !a.restarts())
                })
                .collect();
            for (name, verdict) in self.run_wave(work, &reached)? {
                verdicts.insert(work.key(&name), verdict);
            }
        }
        Ok(())
    }

    /// Starts what only stands still, lets compose make the rest, and waits until all of it is good.
    fn run_wave(
        &self,
        work: &Work<'_>,
        wave: &BTreeMap<&str, Option<&Action>>,
    ) -> Result<BTreeMap<String, Verdict>, Problem> {
        let mut bad: BTreeMap<&str, Problem> = BTreeMap::new();
        let mut by_compose: BTreeMap<&str, (&Action, Existing)> = BTreeMap::new();
        // The engine gives the others what is free.
        let model = work.stack.model();
        let (fixed, free): (Vec<_>, Vec<_>) =
            wave.iter().partition(|(name, _)| fixes_an_address(model, name));
        for (name, action) in fixed.into_iter().chain(free) {
            let Some(action) = action else { continue };
            self.announce(action);
            let done = match action.step {
                Step::Signal => self.tell(work, action),
                _ if action.starts_again() => self.start(work, action),
                _ => {
                    by_compose.insert(name, (action, self.existing(work, action)));
                    continue;
                }
            };
            match done {
                Err(problem) if self.lost_its_network(work, action, &problem) => {
                    by_compose.insert(name, (action, Existing::Replace));
                }
                Err(problem) => {
                    let (stacks, actions) = (self.stacks, work.actions);
                    let check = Preflight::new(self.host, stacks, self.sight, actions, &self.top);
                    bad.insert(name, check.explain(action, problem));
                }
                Ok(()) => {}
            }
        }
        let complaints = match self.make(work, &by_compose) {
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => return Ok(all_bad(wave, &problem)),
            Ok(complaints) => complaints,
        };
        let there = match self.host.engine()?.containers(work.stack.project()) {
            Ok(there) => there,
            Err(error) => return Ok(all_bad(wave, &error.into())),
        };
        let now = |name: &str| -> Vec<&Container> {
            there.iter().filter(|container| is_of(container, name)).collect()
        };
        for (name, (action, existing)) in &by_compose {
            let undone = self.undone(work, action, *existing, &now(name));
            bad.extend(undone.map(|problem| (*name, problem)));
        }
        let rest = wave.iter().filter(|(name, _)| !bad.contains_key(**name));
        let subjects: Vec<Subject> = rest
            .filter_map(|(name, action)| self.subject(work, name, *action, &now(name)))
            .collect();
        let judged = match verify(self.host, &subjects, self.service.verify.timeout) {
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => return Ok(all_bad(wave, &problem)),
            Ok(judged) => judged,
        };
        let bad = bad.into_iter().map(|(name, problem)| (name.to_owned(), Verdict::Bad(problem)));
        let mut verdicts: BTreeMap<String, Verdict> = judged.into_iter().chain(bad).collect();
        batch::tell(&mut verdicts, &complaints);
        Ok(verdicts)
    }

    fn announce(&self, action: &Action) {
        let (step, reason) = (action.step.name(), action.reason.name());
        let (service, name) = (self.service.name.as_str(), &action.compose_service);
        log::info!(target: STEP_LOG, "{service}: {step} {name} ({reason}: {})", action.detail);
    }

    fn start(&self, work: &Work<'_>, action: &Action) -> Result<(), Problem> {
        let engine = self.host.engine()?;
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

    /// What has to become good: the containers that a service of the wave has now.
    fn subject(
        &self,
        work: &Work<'_>,
        name: &str,
        action: Option<&Action>,
        now: &[&Container],
    ) -> Option<Subject> {
        // The engine does not forget the restarts of a container that is restarted by hand.
        let from_rest = action.filter(|a| a.step == Step::Start && !a.restarts());
        let started = |id: &ContainerId| from_rest.is_some_and(|a| a.containers.contains(&id.0));
        let ran = |c: &&Container| c.state == State::Running || c.state == State::Restarting;
        let before: BTreeSet<ContainerId> =
            self.sight.of(&work.key(name)).filter(ran).map(|c| c.id.clone()).collect();
        Some(Subject {
            name: name.to_owned(),
            lifetime: work.services.get(name)?.lifetime,
            is_none: work.services.get(name)?.replicas == 0,
            must_end: work.is_awaited(name),
            containers: now.iter().map(|c| c.id.clone()).collect(),
            ran_before: before.into_iter().filter(|id| !started(id)).collect(),
        })
    }
}

/// The engine does not answer any more: nothing is known of the whole wave.
fn all_bad(wave: &BTreeMap<&str, Option<&Action>>, problem: &Problem) -> BTreeMap<String, Verdict> {
    wave.keys().map(|name| ((*name).to_owned(), Verdict::Bad(problem.clone()))).collect()
}
