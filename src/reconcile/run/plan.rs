//! The plan of a run: one action for each compose service, with the facts behind it. Changes
//! nothing.
//!
//! The planner derives the actions from the target (the state to reach) and an observation of the
//! containers. The quorum gate then refuses those that would leave too few healthy peers. A plan is
//! revised during the run: a pull brings a new image, a check adds a *veto* (a reason not to take
//! an action), or a compose service begins to wait. Actions that were already tried stay as they
//! are.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::check::Check;
use super::ports::Ports;
use super::scope::RunScope;
use super::targets::files::stack_files::KeptFiles;
use super::targets::{Target, lost_state, predecessors};
use crate::observe::Observation;
use crate::observe::health::waived_checks::needed_by;
use crate::preflight::handover_sequence::InnerHandover;
use crate::preflight::obstacles::replanned;
use crate::preflight::quorum_gate::{GateMemory, QuorumGate};
use crate::preflight::vetoes::{Extent, Source, Vetoes};
use crate::preflight::{Blocked, values};
use crate::snapshots::data_scan::{DataScan, Listed};
use crate::snapshots::members::{Members, new_containers};
use crate::verify::subject::InitialState;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, State};
use renew_core::config::Mode;
use renew_core::decide::effective_version::{Decision, Facts, Waiter, Why, decide};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, BACK, Gist, Reason, ServiceKey, Step, keep_whole, settle, stay_as_one,
};
use renew_core::decide::snapshots::{DataTies, Method};
use renew_core::state::Record;
use renew_core::state::record::succession::Successor;
use renew_core::state::releases::destination::changed_by_order;
use renew_stacks::source::worktree::Moving;
use renew_stacks::stack::builds::Sources;
use renew_stacks::stack::declared;
use renew_stacks::stack::own;

/// The actions of a run, with the facts that they were decided from.
pub struct Plan {
    /// The state to reach.
    pub target: Target,
    /// The latest observation.
    pub observation: Observation,
    /// One action for each compose service.
    pub actions: Vec<Action>,
    /// The answers of the quorum gate.
    gate: GateMemory,
    /// The reasons for which actions are not taken.
    pub vetoes: Vetoes,
    /// The handovers, in which one container passes a port, a name or data to another. They are
    /// known once the plan has passed its checks.
    pub handovers: Vec<InnerHandover>,
    /// If this service leaves git: the new compose services of other services that take its place.
    pub successors: Vec<Successor>,
    /// The files of the working tree that are to be updated: those of the compose services that
    /// were getting git's version when the plan passed its checks.
    pub moving: Moving,
    /// Whether the compose files of a stack with a waiting change stay back or follow git.
    pub kept_files: KeptFiles,
    /// The image references, whether their pull has succeeded or not.
    pub tried_pulls: BTreeSet<String>,
    /// What is known about the snapshot that the change may need.
    pub snapshot: SnapshotProspect,
}

/// What a run knows about its snapshot, the copy of users' data that is taken before a change. The
/// *release* is the version that was last deployed and verified.
pub struct SnapshotProspect {
    /// False if this run takes no snapshot, whatever the settings are.
    pub is_possible: bool,
    /// The compose services that need no new snapshot, because an earlier run took one of their
    /// data and then began a change that is still unfinished. A new copy might hold migrated data.
    pub already_copied: Keys,
    /// True if the service has no release yet. Its start does not wait for a snapshot.
    pub is_first_start: bool,
    /// The compose services to which an earlier run has begun to give another image.
    pub begun_image_changes: BTreeSet<ServiceKey>,
    live: DataSurvey,
    stopped: DataSurvey,
    /// The compose services that stop for the snapshot, once that is certain.
    pub stopping: Keys,
}

/// What a run has found out about the data that is copied in one way.
#[derive(Default)]
pub struct DataSurvey {
    /// The data and who uses it, or the problem in finding that out.
    pub data: OnceCell<Result<(Listed, DataTies), Problem>>,
    /// For each set of folders, the extent of its snapshot, or the problem that prevents it.
    pub scans: RefCell<BTreeMap<BTreeSet<PathBuf>, Result<DataScan, Problem>>>,
}

impl SnapshotProspect {
    pub fn survey(&self, method: Method) -> &DataSurvey {
        match method {
            Method::Live => &self.live,
            Method::Stopped => &self.stopped,
        }
    }

    /// Finds out from the record (the service's state file) what earlier runs have begun.
    fn new(scope: RunScope<'_>, record: &Record, observation: &Observation) -> Self {
        // The compose services with containers of an unfinished change. An *attempt* is the note
        // that a run stores before it changes a container.
        let is_open = |key| record.attempt(&key).is_some_and(|attempt| !attempt.ended);
        let open: Keys = new_containers(record, observation)
            .map(|it| it.key())
            .filter(|key| is_open(key.clone()))
            .collect();
        // A snapshot of the current release stays in use if one of its writers is among those.
        let mut already_copied = Keys::new();
        for copy in
            record.data.copies.iter().filter(|it| it.is_snapshot() && it.release == record.release)
        {
            let users = copy.users(record.services().map(|(key, _)| key).chain(open.clone()));
            if !users.is_disjoint(&open) {
                already_copied.extend(users);
            }
        }
        // An inner run (a rollback, or healing during a build) takes no snapshot.
        // The mounts of renew's own stack are the data of all other stacks.
        let is_own = own::has_helper(scope.cx.config, scope.service)
            && own::key().is_some_and(|key| record.service(&key).is_some());
        let is_possible = !scope.is_inner() && !is_own;
        // Of the unverified compose services, keep those whose image differs from the release. The
        // observation's copy of the record shows what a killed run has created.
        let mut begun_image_changes = observation.unverified.clone();
        begun_image_changes.retain(|key| {
            let [before, now] = [record, &observation.record].map(|it| it.service(key));
            before.map(|it| &it.image_id) != now.map(|it| &it.image_id)
        });
        let (live, stopped, stopping) = Default::default();
        SnapshotProspect {
            is_possible,
            already_copied,
            is_first_start: !record.is_release(),
            begun_image_changes,
            live,
            stopped,
            stopping,
        }
    }
}

impl Plan {
    /// Plans the way from an observation to a target. [`Plan::ask_gate`] completes it.
    pub fn draft(scope: RunScope<'_>, target: Target, seen: Observation, record: &Record) -> Self {
        let (mut vetoes, handovers, moving): (Vetoes, _, _) = Default::default();
        // If the commit does not resolve, or the clock cannot tell whether an update window is
        // open, the target allows for that already. The veto (`LeftOut`) only supplies the error.
        // In a rollback, the run that started it has reported that error.
        let unresolved =
            target.stacks.resolve_error.clone().or_else(|| target.clock_problem.clone());
        vetoes.add(Source::Resolve, Extent::LeftOut, unresolved.filter(|_| !scope.is_rollback()));
        let gate = GateMemory::new(record.local_url_answered.clone());
        let snapshot = SnapshotProspect::new(scope, record, &seen);
        let actions = wanted(scope, &target, &seen);
        // The same goes for the changes that wait after a loss of the state.
        let state_loss = lost_state::problem(scope, &target.found_waits, &actions);
        vetoes.add(Source::Resolve, Extent::LeftOut, state_loss);
        Plan {
            target,
            observation: seen,
            actions,
            gate,
            vetoes,
            handovers,
            successors: Vec::new(),
            moving,
            kept_files: KeptFiles::default(),
            tried_pulls: BTreeSet::new(),
            snapshot,
        }
    }

    /// Refuses the actions of a draft that would put the quorum at risk, and those that belong with
    /// them.
    pub fn ask_gate(&mut self, scope: RunScope<'_>) -> Result<(), Problem> {
        let wanted = std::mem::take(&mut self.actions);
        self.through_gate(scope, wanted).map(|actions| self.actions = actions)
    }

    /// Asks the gate once more if it has consented before a pull, which can take long.
    pub fn ask_gate_again(&mut self, scope: RunScope<'_>, tried: &[Action]) -> Result<(), Problem> {
        if self.gate(scope).forget_outdated_consent() { self.revise(scope, tried) } else { Ok(()) }
    }

    /// Decides the actions again. Those that were `tried`, or whose pull has failed, stay as they
    /// are.
    pub fn revise(&mut self, scope: RunScope<'_>, tried: &[Action]) -> Result<(), Problem> {
        self.actions = replanned(&self.actions, self.decide(scope)?, &self.vetoes.images(), tried);
        Ok(())
    }

    /// Defers the changes of the `waiters` for the reason `why`, and plans again. They are then
    /// planned from the current release instead of git, so that they are still healed. The actions
    /// that were `tried` stay. Returns the actions of the previous plan.
    pub fn wait(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        tried: &[Action],
        waiters: impl IntoIterator<Item = Waiter>,
        why: &Why,
    ) -> Result<Vec<Action>, Problem> {
        for waiter in waiters {
            self.target.found_waits.add(waiter, why.clone());
        }
        self.observe_again(scope, record)?;
        let actions = replanned(&[], self.decide(scope)?, &self.vetoes.images(), tried);
        Ok(std::mem::replace(&mut self.actions, actions))
    }

    /// Decides for each compose service whether it is on git's version or on that of its release.
    /// One is outdated if git or a registry has another version of it than the release.
    pub fn effective_versions(&self, left_undone: &[Action], outdated: &Keys) -> Decision {
        let waits = &self.target.waits_in_effect;
        decide(&Facts {
            waits,
            observed: &self.observation.observed,
            remaining: left_undone,
            outdated,
        })
    }

    /// Plans from the start, because the record has changed. The answers of the gate and the
    /// results of the pulls are kept.
    pub fn begin_anew(&mut self, scope: RunScope<'_>, record: &mut Record) -> Result<(), Problem> {
        self.target = Target::resolve(scope, record)?;
        self.vetoes.forget_plan();
        self.observe_again(scope, record)?;
        self.snapshot = SnapshotProspect::new(scope, record, &self.observation);
        self.decide(scope).map(|actions| self.actions = actions)
    }

    /// The compose services that the run may stop, with what is known of them.
    pub fn members<'a>(&'a self, scope: RunScope<'a>) -> Result<Members<'a>, Problem> {
        let (stacks, desired) = (self.target.effective_stacks(), self.target.effective());
        // Those that are declared or are to be removed. A container that is neither is left alone,
        // and so is a job.
        let own = self.actions.iter().filter(|it| {
            it.step == Step::Remove && it.gist != Gist::Job
                || desired.service(&it.key()).is_some_and(|it| !it.is_job())
        });
        let (engine, keys) = (scope.cx.clients.engine()?, own.map(Action::key).collect());
        Ok(Members { engine, keys, stacks, desired, observation: &self.observation })
    }

    /// The containers to stop for a snapshot or a restore, in order: the running ones of `keys`,
    /// and of those that share their namespaces. Clients come before the owners of their data, so
    /// `web` stops before `db`.
    pub fn to_stop(&self, scope: RunScope<'_>, ties: &DataTies, keys: &Keys) -> Vec<Container> {
        let mut found = Vec::new();
        for key in ties.in_order(&ties.with_sidecars(keys)).iter().rev().flatten() {
            // In any other mode, renew does not touch the containers of this compose service.
            if scope.service.for_compose_service(&key.service).mode == Mode::Apply {
                let own = self.observation.containers_of(key);
                found.extend(
                    own.filter(|it| matches!(it.state, State::Running | State::Restarting))
                        .cloned(),
                );
            }
        }
        found
    }

    /// The quorum gate, which remembers its answer.
    pub fn gate<'a>(&'a self, scope: RunScope<'a>) -> QuorumGate<'a> {
        QuorumGate::new(scope.cx.clients, scope.service, &self.gate)
    }

    /// Decides the actions for the latest observation.
    pub fn decide(&self, scope: RunScope<'_>) -> Result<Vec<Action>, Problem> {
        self.through_gate(scope, wanted(scope, &self.target, &self.observation))
    }

    /// Refuses those of `all` the actions that the gate objects to, and then adjusts the others, so
    /// that no change is made by halves.
    fn through_gate(
        &self,
        scope: RunScope<'_>,
        mut all: Vec<Action>,
    ) -> Result<Vec<Action>, Problem> {
        let Plan { target, observation, .. } = self;
        if Check::Gate.applies_to(scope.kind) {
            self.gate(scope).check(&mut all, observation)?;
            // If the old name of a renamed compose service has to stay, the new one must not start.
            for (old, new) in predecessors::renames(scope, &target.stacks, &observation.record) {
                refuse_with(&mut all, &old, &new);
            }
            // The same goes for a renamed project.
            stay_as_one(&mut all, &target.desired);
            // An operator may have accepted a change of a network. If one of its running compose
            // services has to stay, they all do. `fallback` is `None` if no change is deferred.
            if target.fallback.is_none() && !observation.record.memory().accepted.is_empty() {
                let memory = target.stacks.memory(&observation.record);
                all = keep_whole(all, &target.desired, &memory, &observation.observed);
            }
        }
        // Bring the actions of compose services that change together in line with each other.
        Ok(settle(all, target.effective(), &observation.observed))
    }

    /// Replaces the observation by a new one. The actions stay.
    pub fn observe_again(&mut self, scope: RunScope<'_>, record: &Record) -> Result<(), Problem> {
        // The moved tags that could not be pulled. Their users go on with the image that they have.
        let unpulled = self.vetoes.images_of(Source::Update);
        self.observation = self.target.observe(scope, record, &unpulled)?;
        Ok(())
    }

    /// The actions of the compose services that are not among the `tried`.
    pub fn remaining(&self, tried: &[Action]) -> Vec<Action> {
        let tried: BTreeSet<ServiceKey> = tried.iter().map(Action::key).collect();
        self.actions.iter().filter(|action| !tried.contains(&action.key())).cloned().collect()
    }

    /// Returns true if an action replaces or removes the containers of a failed change.
    pub fn undoes(&self, action: &Action) -> bool {
        // The compose service is kept on its release because of a failure, and the action is more
        // than a repair of containers that have that version already.
        self.target.waits().of(&action.key()).is_some_and(Why::is_failure)
            && matches!(action.step, Step::Recreate | Step::Remove)
            && !action.reason.is_repair()
    }

    /// The reason why the image that an action has to pull or build is not available.
    pub fn image_problem(&self, action: &Action) -> Option<&Problem> {
        self.vetoes.image(action.image.declared.as_ref().filter(|_| action.pull)?)
    }

    /// The references of the images that renew has to build before an action: its own, and those
    /// that its new containers mount.
    pub fn builds_for<'p>(&'p self, scope: RunScope<'_>, action: &'p Action) -> Vec<&'p String> {
        let mut due = Vec::from_iter(action.image.declared.as_ref().filter(|_| action.builds()));
        let (stacks, key) = (&self.target.stacks, action.key());
        if action.makes()
            && self.target.follows_git(&key)
            && let Some((stack, service)) = declared(&stacks.list, &key)
        {
            // A mounted image counts if its build is due, and if it is renew that builds it.
            for mounted in stack.model().mounted_images(service).values() {
                if let Some((reference, image)) =
                    self.observation.observed.images.get_key_value(mounted)
                    && image.build.as_ref().is_some_and(|build| build.is_due)
                    && Sources::of(stacks, scope.service).get_own(reference).is_some()
                {
                    due.push(reference);
                }
            }
        }
        due
    }

    /// The compose services of those `actions` that a veto names, or whose image it names.
    pub fn vetoed(&self, actions: &[Action]) -> BTreeSet<ServiceKey> {
        actions.iter().filter(|it| self.vetoes.about(it).is_some()).map(Action::key).collect()
    }

    /// Finds the `actions` whose containers would get a secret that is still encrypted, or a blank
    /// value that they did not have before.
    pub fn bad_values(&self, scope: RunScope<'_>, actions: &[Action]) -> Result<Blocked, Problem> {
        let (stacks, desired) = (self.target.effective_stacks(), self.target.effective());
        values::blocked(scope.cx.clients, stacks, desired, &self.observation, actions)
    }

    /// Notes the state of the service right before `actions` change it. Verification compares the
    /// new containers with that.
    pub fn initial_state(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        actions: &[Action],
    ) -> Result<InitialState, Problem> {
        let (clients, Plan { target, observation, .. }) = (scope.cx.clients, self);
        let dependencies = target.stacks.dependencies();
        let mut checks = record.health_baseline.checks.clone();
        // A health check that was failing before is waived, so the new container need not pass it.
        // That holds only if nothing relies on the check, or if the compose service is rolled back:
        // a rollback only has to bring back what there was.
        checks.failing.retain(|check| {
            target.restores(&check.key)
                || needed_by(scope.service, &target.stacks, &check.key).is_none()
        });
        let soak = scope.service.verify.soak;
        let mut initial_state =
            InitialState::observe(clients, observation, actions, dependencies, checks, soak)?;
        // The ports on which the new containers have to listen.
        initial_state.ports = Ports { scope, target, observation }.owed(record, actions)?;
        Ok(initial_state)
    }

    /// Returns true if a container of the compose service was running at the latest observation.
    pub fn is_running(&self, key: &ServiceKey) -> bool {
        self.observation.containers_of(key).any(|container| container.state == State::Running)
    }
}

/// The planner's actions, as far as they are the business of this kind of run.
fn wanted(scope: RunScope<'_>, target: &Target, observation: &Observation) -> Vec<Action> {
    let (mut actions, record) = (target.actions(observation), &observation.record);
    // While a restore of data has containers removed, label the actions that bring containers back,
    // so that they do not look like the healing of a crash. `data.stopped` and `data.removed` list
    // what renew itself has taken down.
    for action in actions.iter_mut().filter(|_| !record.data.removed.is_empty()) {
        let (key, is_missing) = (action.key(), action.makes() && action.reason == Reason::Missing);
        if action.starts_again() && record.data.stopped.contains(&key) {
            action.gist = Gist::AfterSnapshot;
        } else if is_missing && record.data.removed.contains(&key) && target.restores(&key) {
            action.explain(Gist::WentBack, format!("{BACK}, on the restored data"));
        }
    }
    for (key, names) in changed_by_order(record) {
        for action in actions.iter_mut().filter(|it| it.belongs_to(&key) && it.makes()) {
            action.detail += &format!("; changed: {}", names.join(", "));
        }
    }
    if scope.is_rollback() {
        // A rollback does not wait for pulls, except for the compose services that go back.
        for action in actions.iter_mut().filter(|it| it.pull && !target.restores(&it.key())) {
            (action.step, action.pull) = (Step::Nothing, false);
        }
    } else if scope.is_beside_build() {
        // This run only heals while the outer one builds. It leaves out what needs a build, and any
        // compose service that never ran: that is part of the change, and may need the image.
        actions.retain(|it| !it.builds() && record.service(&it.key()).is_some());
    }
    actions
}

/// For a renamed compose service, refuses the start of the `new` name if the removal of the `old`
/// one is refused. Otherwise both would run.
fn refuse_with(actions: &mut [Action], old: &ServiceKey, new: &ServiceKey) {
    let refused = actions.iter().find(|it| it.belongs_to(old) && it.reason == Reason::Refused);
    let Some(gist) = refused.map(|removal| removal.gist.clone()) else { return };
    if let Some(start) = actions.iter_mut().find(|it| it.belongs_to(new) && it.makes()) {
        start.explain(
            gist,
            format!("it takes the place of {}, which stays; {}", old.service, start.wanted()),
        );
        (start.step, start.reason, start.pull) = (Step::Nothing, Reason::Refused, false);
    }
}
