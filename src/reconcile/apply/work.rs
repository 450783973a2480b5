//! The inputs of an apply, which is the step of a run that changes containers. `Apply` has what
//! holds for the whole service, and `StackWork` adds the actions and dependencies of one stack. The
//! other modules of `apply` take these two as their context. Nothing here changes a container.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::launch::Launcher;
use crate::context::pass_facts::PassFacts;
use crate::observe::Observation;
use crate::preflight::handover_sequence::InnerHandover;
use crate::preflight::overlap::Overlaps;
use crate::preflight::quorum_gate::QuorumGate;
use crate::verify::subject::{InitialState, Subject, Watched};
use crate::verify::{Verdict, Verdicts};
use renew_clients::connections::Clients;
use renew_clients::docker::compose::Scope;
use renew_clients::docker::engine::{Container, State};
use renew_clients::git::Git;
use renew_core::config::Service;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Desired, DesiredService, Sequence, ServiceKey, Step, Ties};
use renew_core::decide::waves::{Condition, Dependencies};
use renew_core::state::StateDir;
use renew_core::state::record::extra_network::ExtraNetwork;
use renew_stacks::model::STOP_GRACE;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, Stacks};

/// Carries out the plan of one service.
pub struct Apply<'a> {
    /// The engine, compose and the clock.
    pub clients: &'a Clients<'a>,
    /// The facts of the pass, which learn of each stop.
    pub facts: &'a PassFacts,
    /// The service of the configuration.
    pub service: &'a Service,
    /// The stacks of the service.
    pub stacks: &'a Stacks,
    /// The state that the stacks declare.
    pub desired: &'a Desired,
    /// The containers and images before the change.
    pub observation: &'a Observation,
    /// The state of the service right before the change.
    pub initial_state: &'a InitialState,
    /// The state directory, which keeps the applied model and the record of a running compose.
    pub state: &'a StateDir,
    /// The repository.
    pub git: &'a Git<'a>,
    pub worktree_root: PathBuf,
    /// The order of the stacks: `Forward` as listed, or `Backward` in a rollback.
    pub sequence: Sequence,
    /// The condition of the working tree.
    pub tree: Tree,
    pub handovers: &'a [InnerHandover],
    /// For each change with `update_order: "start_first"`, whether it starts first or has to stop
    /// first after all.
    pub orders: &'a Overlaps,
    /// The networks that the replaced containers were joined to by hand.
    pub extra_networks: &'a [ExtraNetwork],
    /// Asks `health.local_url`.
    pub gate: QuorumGate<'a>,
    pub before_start: Option<BeforeStart<'a>>,
}

/// Work that has to be done when the old containers of some compose services have stopped, and before
/// their new ones start.
pub struct BeforeStart<'a> {
    pub of: Keys,
    /// It gets the compose services that are about to start.
    pub work: &'a dyn Fn(&Keys),
}

impl Apply<'_> {
    /// Returns the time that a compose service of any stack may take to stop. If no stack declares
    /// it any more, its recorded definition counts.
    pub(super) fn stop_grace(&self, key: &ServiceKey) -> Duration {
        let stacks = self.stacks.list.iter().filter(|stack| stack.project() == key.project);
        let declared = stacks.filter_map(|stack| stack.model().service(&key.service));
        let record = &self.observation.record;
        let recorded = record.service(key).or(record.orphan(key)).map(ServiceView::recorded);
        declared
            .map(ServiceView::stop_grace)
            .max()
            .or(recorded.map(ServiceView::stop_grace))
            .unwrap_or(STOP_GRACE)
    }
}

/// The condition of the working tree, which decides if compose may read its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tree {
    /// Commits must be signed, and the files may have content that is in no signed commit.
    Barred,
    /// Some files that the stacks use may be from another commit.
    Mixed,
    /// All files that the stacks use match the target.
    Follows,
}

/// The part of an apply that concerns one stack.
pub(super) struct StackWork<'a> {
    pub apply: &'a Apply<'a>,
    pub stack: &'a Stack,
    /// The position of the stack in its service.
    pub index: usize,
    /// The files from which compose creates the services of [`Self::to_create`].
    pub scope: Scope,
    /// The compose services that the stack declares.
    pub services: &'a BTreeMap<String, DesiredService>,
    /// The actions of this stack, except removals, by compose service.
    pub acting: BTreeMap<&'a str, &'a Action>,
    /// The dependencies between the compose services.
    pub depends_on: Dependencies,
    /// The dependencies, plus the order that handovers require.
    pub change_order: Dependencies,
    /// The namespaces and volumes that containers share with a parent container, in all stacks.
    pub ties: &'a Ties,
    /// The actions of all stacks.
    pub actions: &'a [Action],
}

impl StackWork<'_> {
    /// Returns the launcher that starts and restarts existing containers.
    pub fn launcher(&self) -> Launcher<'_> {
        let Apply { clients, service, stacks, observation, state, .. } = *self.apply;
        Launcher { clients, service, stacks, observation, state }
    }

    /// Returns the key of a compose service of this stack.
    pub fn key(&self, name: &str) -> ServiceKey {
        ServiceKey::new(self.stack.project(), name)
    }

    /// Lists the compose services of this stack that get new containers.
    pub fn to_create(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for action in self.actions.iter().filter(|action| action.makes() && !action.schedules()) {
            let name = action.compose_service.as_str();
            if action.project == self.stack.project() && self.services.contains_key(name) {
                names.push(name);
            }
        }
        names
    }

    /// Returns true if one of these compose services has a `pre_start` hook. Compose then only
    /// creates their containers, and renew starts them.
    pub fn has_pre_start(&self, names: &[&str]) -> bool {
        let mut declared = names.iter().filter_map(|name| self.stack.model().service(name));
        declared.any(|service| !service.pre_start().is_empty())
    }

    /// Returns the work that has to come before the start of these compose services, if there is any.
    pub fn before_start(&self, names: &[&str]) -> Option<impl FnOnce()> {
        let starting = Keys::from_iter(names.iter().map(|name| self.key(name)));
        let due = self.apply.before_start.as_ref().filter(|it| !it.of.is_disjoint(&starting))?;
        Some(move || (due.work)(&starting))
    }

    /// Returns true if `dependent` depends on `dependency` with this condition.
    pub fn depends(&self, dependent: &str, dependency: &str, condition: Condition) -> bool {
        self.depends_on.get(dependent).and_then(|on| on.get(dependency)) == Some(&condition)
    }

    /// Returns true if another compose service waits for `name` to complete.
    pub fn is_awaited(&self, name: &str) -> bool {
        self.depends_on.values().any(|on| on.get(name) == Some(&Condition::Completed))
    }

    /// Returns true if a running compose service that is about to get a change from git needs
    /// `name` healthy.
    pub fn is_needed_healthy(&self, name: &str) -> bool {
        self.acting.iter().any(|(dependent, action)| {
            action.follows()
                && action.image.running.is_some()
                && self.depends(dependent, name, Condition::Healthy)
        })
    }

    /// Returns true if `name` has to be created in the same `up` as another compose service.
    pub fn is_created_together(&self, name: &str) -> bool {
        let with_parent = self.depends_on.get(name).into_iter().flat_map(BTreeMap::values);
        let with_others = self.depends_on.values().filter_map(|on| on.get(name));
        with_parent.chain(with_others).any(|condition| *condition == Condition::Together)
    }

    /// Returns true if `name` is tied to a parent in another stack, as by
    /// `network_mode: "container:NAME"`, and that parent has failed or has not had its planned
    /// change yet.
    pub fn waits_for_another_stack(&self, name: &str, verdicts: &Verdicts) -> bool {
        for (_, parent) in self.ties.get(&self.key(name)).into_iter().flatten() {
            let is_unready = match verdicts.get(parent) {
                Some(verdict) => matches!(verdict, Verdict::Bad(_)),
                None => self.actions.iter().any(|action| {
                    action.belongs_to(parent) && matches!(action.step, Step::Recreate | Step::Start)
                }),
            };
            if is_unready && !self.services.contains_key(&parent.service) {
                return true;
            }
        }
        false
    }
}

/// Describes a compose service and its current containers for verification.
pub(super) fn subject(
    work: &StackWork<'_>,
    name: &str,
    action: Option<&Action>,
    containers: &[&Container],
) -> Option<Subject> {
    // Verification forgives the earlier restarts of the containers in `ran_before`. A container
    // that renew restarts stays in that list, because the engine keeps its restart count.
    let plain_start = action.filter(|action| action.step == Step::Start && !action.restarts());
    let key = work.key(name);
    let observation = work.apply.observation;
    let ran_before =
        observation.containers_of(&key).chain(observation.outgoing_of(&key)).filter(|container| {
            matches!(container.state, State::Running | State::Restarting)
                && !plain_start.is_some_and(|action| action.containers.contains(&container.id.0))
        });
    // A member of a wave without an action may be a change that an earlier run has left unverified.
    let origin = match action {
        Some(action) if action.step == Step::Signal => Watched::Signal,
        None if observation.unverified.contains(&key) => Watched::EarlierRun,
        Some(_) | None => Watched::ThisRun,
    };
    let timeout = work.apply.service.verify.timeout;
    // A killed run may have removed the old containers of a `start_first` change just before. An
    // earlier health check may then have been answered by an old container.
    let may_have_overlapped = origin == Watched::EarlierRun
        && work.apply.service.for_compose_service(name).update_order == UpdateOrder::StartFirst;
    Some(Subject {
        setting: work.apply.initial_state.setting(
            &key,
            timeout,
            work.apply.state,
            work.apply.facts,
        ),
        origin,
        timeout,
        soak: work.apply.service.verify.soak,
        lifetime: work.services.get(name)?.lifetime,
        has_zero_replicas: work.services.get(name)?.replicas == 0,
        is_awaited: work.is_awaited(name),
        ports: work.apply.initial_state.ports_of(&key),
        alone_since: may_have_overlapped.then(|| work.apply.clients.clock.now()),
        containers: containers.iter().map(|container| container.id.clone()).collect(),
        ran_before: ran_before.map(|container| container.id.clone()).collect(),
    })
}
