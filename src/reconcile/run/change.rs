//! The apply step of a run: prepares a change so that it can be undone, and has `reconcile::apply`
//! carry it out. The modules below this one hold the steps around it, such as the snapshot and the
//! move of the files.
//!
//! renew can be killed at any moment, and a new version can fail. Suppose that `web:latest` has
//! moved to a new image. Once compose has replaced the container, the engine no longer shows what
//! ran before, or that the new container was never verified. So `Applying::advance` keeps to this
//! order:
//!
//! - It notes what only the old containers can tell: whether they were healthy, and which networks
//!   they were joined to by hand.
//! - It stores the attempt, which is an entry in the record (the service's state file) that says
//!   what is about to be created. The next run verifies an attempt that it finds. The current
//!   release is archived, so that a rollback can return to it.
//! - It moves the local tag `web:latest` to the new image. That happens only now, because a
//!   `docker compose up -d` by hand starts whatever has the tag.
//! - It saves the last output of failed containers that are about to go.
//! - It removes the networks that have to be recreated, and starts the waves that replace the
//!   containers. Meanwhile a second thread protects the old image from pruning.
//! - It observes the containers again, for the verification that follows.
//!
//! If the attempt cannot be stored, a tag cannot move or a network cannot be removed, no container
//! is created, but stopped ones are still started. The waves return `Halt::Wait` while containers
//! come up. The next call then skips the preparations and continues the waves.
//!
//! An action `makes` if compose creates containers for it, and `starts_again` if it only starts
//! existing ones. `unverified` lists the compose services whose containers an earlier run has created
//! and not verified.

pub mod archive;
pub mod early;
pub mod evidence;
pub mod extra_networks;
pub mod files;
pub mod host_files;
pub mod live_snapshot;
pub mod ordered;
pub mod overlap;
pub mod restarts;
pub mod restore;
pub mod snapshot;
pub mod stale_readers;
mod tags;
pub mod todo;

use std::cell::RefCell;
use std::thread;

use super::admit::{blocked, lease, succession, writers};
use super::applied::Applied;
use super::comparison::Comparison;
use super::images::old_images;
use super::plan::Plan;
use super::scope::{LockedRecord, RunScope};
use super::sites;
use super::snapshots::snapshot_need;
use crate::apply::changed_networks::ChangeKind;
use crate::apply::outgoing::restore_names;
use crate::apply::{Apply, BeforeStart, Remaining, Tree};
use crate::images::retain::{self, Retainers};
use crate::moved_data::{move_over, moves};
use crate::observe::engine_outage::OutageWatch;
use crate::observe::stops;
use crate::preflight::accepted;
use crate::preflight::changed_networks::{ChangedNetwork, Recreation};
use crate::preflight::vetoes::{Extent, Source};
use crate::record::{attempt, downtime};
use crate::report::ServiceReport;
use crate::verify::subject::InitialState;
use live_snapshot::Finishing;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Container;
use renew_clients::wait::Resumable;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, DesiredStack, Sequence, ServiceKey, Step, topology_fingerprint,
};
use renew_core::state::Record;
use todo::Todo;

/// Notes which sites answer before a change. This comes before the files move, since a proxy may
/// watch its configuration, and an app may read its code for each request.
pub fn ask_sites(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    applied: &Applied,
) -> Result<(), Problem> {
    if !sites::may_apply(scope, plan) {
        return Ok(());
    }
    sites::ask_before(scope, plan, record, &blocked::expected(scope, plan, &applied.tried)?)
}

/// Prepares to stop containers ahead of the `actions`. Notes how healthy they are, and whether
/// `health.local_url` and the sites answer, because the change is judged against the time before the
/// first such stop.
fn before_early_stop(
    scope: RunScope<'_>,
    plan: &Plan,
    mut actions: Vec<Action>,
    stopping: &[Container],
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
) -> Result<(), Problem> {
    if applied.stopped_early.is_empty() {
        plan.gate(scope).listen_before()?;
        sites::ask_before(scope, plan, record, &actions)?;
        if !scope.is_rollback() {
            evidence::collect_from_leaving(scope, plan, &actions, applied);
        }
        applied.remember_addresses(&plan.observation, &actions);
        // The containers that stop have to start again, and these starts are judged like other actions.
        snapshot_need::restarts(&mut actions, stopping);
        applied.initial_state = plan.initial_state(scope, record, &actions)?;
    }
    applied.stopped_early.extend_from_slice(stopping);
    Ok(())
}

/// Notes before a change whether `health.local_url` answers, and begins to watch the engine. A URL
/// that was silent already, or an outage of the engine, then does not count against the change.
/// Returns no watch if there is nothing to apply or verify.
pub fn prepare(
    scope: RunScope<'_>,
    plan: &Plan,
    todo: &Todo,
    applied: &Applied,
) -> Result<Option<OutageWatch>, Problem> {
    // A restore of data has removed containers that do not run again yet.
    let has_restored = !plan.observation.record.data.removed.is_empty();
    // After a restore or a failed change, the URL has to answer again if it ever has. Otherwise it
    // is asked now, unless the actions only start existing containers. If a snapshot has stopped
    // containers, that step has asked the URL beforehand.
    if has_restored || todo.actions.iter().any(|action| plan.undoes(action)) {
        plan.gate(scope).expect_answer();
    } else if applied.stopped_early.is_empty()
        && todo.actions.iter().any(|action| action.step != Step::Start || action.makes())
    {
        plan.gate(scope).listen_before()?;
    }
    if todo.actions.is_empty() && plan.observation.unverified.is_empty() {
        return Ok(None);
    }
    OutageWatch::start(scope.cx.clients).map(Some)
}

/// Actions that are being carried out.
pub struct Applying {
    todo: Todo,
    /// The rest of the work, once it has begun.
    remaining: Option<Remaining>,
    part: Part,
}

/// The purpose of an `Applying`. A run may have several, one after the other.
#[derive(Clone, Copy, PartialEq)]
pub enum Part {
    /// The starts that need not wait for the pulls.
    EarlyStarts,
    /// The change itself.
    Change,
    /// Starts of containers that a snapshot has stopped. Unverified changes of earlier runs are
    /// left to another part.
    Restart,
}

impl Applying {
    /// Takes the actions, and changes nothing yet.
    pub fn new(part: Part, todo: Todo) -> Applying {
        Applying { todo, remaining: None, part }
    }

    /// Takes actions that start containers which a snapshot has stopped.
    pub fn restart(actions: Vec<Action>) -> Applying {
        Applying::new(Part::Restart, Todo { actions, ..Todo::default() })
    }

    /// Handles the result of one preparation. If it has failed, only the actions that `is_possible`
    /// accepts are kept. The error goes into the plan as the reason for dropping the others.
    fn give_up(
        &mut self,
        plan: &mut Plan,
        prepared: Result<(), Problem>,
        is_possible: fn(&Action) -> bool,
    ) {
        let source =
            if self.part == Part::EarlyStarts { Source::EarlyStart } else { Source::Attempt };
        self.todo.actions.retain(|action| prepared.is_ok() || is_possible(action));
        plan.vetoes.add(source, Extent::LeftOut, prepared.err());
    }

    /// Carries out the actions and observes the result. If the attempt cannot be stored first, or
    /// an image cannot get its name, it only starts stopped containers.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let postponed = if self.remaining.is_some() {
            self.run_waves(scope, plan, record, applied, report)?
        } else {
            // A restart after a snapshot does not verify the changes of earlier runs.
            plan.observation.unverified.retain(|_| self.part != Part::Restart);
            // An earlier `start_first` change may have renamed containers and never created their
            // successors.
            restore_names(scope.cx.clients, &plan.observation);
            let Todo { actions, handovers, .. } = &self.todo;
            let writers = &applied.stopped_writers;
            self.todo.orders = overlap::choose(scope, plan, actions, handovers, writers, report)?;
            let (observation, actions) = (&plan.observation, &self.todo.actions);
            report.notes.extend(old_images::notes(scope, plan, record, actions));
            // Note which containers are healthy, since the change is judged against that. If a
            // snapshot has stopped containers, that step has noted it before the stop.
            if applied.stopped_early.is_empty()
                && (!actions.is_empty() || !observation.unverified.is_empty())
            {
                applied.initial_state = plan.initial_state(scope, record, actions)?;
            }
            // Note the networks that were joined by hand. A container that is only to be started is
            // at risk too: it is replaced if one of its networks is gone.
            let at_risk =
                actions.iter().filter(|it| it.makes() || it.starts_again()).map(Action::key);
            self.todo.extra_networks.clone_from(&record.extra_networks);
            extra_networks::remember(scope, plan, at_risk, &mut self.todo.extra_networks)?;
            // Store the attempt and move the tags. If either fails, only existing containers start.
            let (outgoing, stored) = store_attempt(scope, plan, record, &self.todo, applied);
            self.give_up(plan, stored, Action::starts_again);
            let moved = tags::move_for(scope, plan, record, &self.todo.actions);
            self.give_up(plan, moved, Action::starts_again);
            if self.todo.actions.is_empty() && plan.observation.unverified.is_empty() {
                return Ok(());
            }
            // The files that have moved into the working tree may contain new secrets, which must
            // be hidden in all output.
            plan.target.effective_stacks().keep_secret(scope.top(), scope.top());
            // From here on, a request to stop renew does not cancel the change.
            if !scope.cx.clients.stop.may_change() {
                return Err(Problem::interrupted().into());
            }
            // Save the logs of failed containers before they go, unless the snapshot step has.
            if !scope.is_rollback() && applied.stopped_early.is_empty() {
                evidence::collect_from_leaving(scope, plan, &self.todo.actions, applied);
            }
            applied.remember_addresses(&plan.observation, &self.todo.actions);
            // The downtime of a running container is measured only if it has run well until now,
            // which the second of these times says.
            let is_well = |key: &ServiceKey| applied.initial_state.times(key).1.is_some();
            downtime::before(
                scope.cx.clients,
                &plan.observation,
                &self.todo.actions,
                is_well,
                &mut report.outages,
            );
            while_retaining(scope, record, &outgoing, |record| {
                let removed = remove_networks(scope, plan, record, &self.todo, &mut report.notes);
                self.give_up(plan, removed, |action| !action.makes());
                self.run_waves(scope, plan, record, applied, report)
            })?
        };
        self.note_outcome(&postponed, applied);
        plan.observe_again(scope, record)?;
        downtime::after(
            scope.cx.clients,
            &plan.observation,
            &applied.ran_before,
            &mut report.outages,
        );
        restore_names(scope.cx.clients, &plan.observation);
        Ok(())
    }

    /// Notes which actions the waves have tried, and which they have left for a later run.
    fn note_outcome(&mut self, postponed: &[ServiceKey], applied: &mut Applied) {
        if self.part == Part::Change {
            // No new image has started on the data of the snapshots that still wait.
            applied.pending_snapshots.clear();
        }
        for action in self.todo.actions.drain(..) {
            if postponed.contains(&action.key()) {
                applied.postponed.push(action);
            } else {
                applied.tried.push(action);
            }
        }
    }

    /// Continues the waves. Returns the compose services that are left for a later run.
    fn run_waves(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<Vec<ServiceKey>> {
        let Applied { verdicts, initial_state, pending_snapshots: pending, .. } = applied;
        let waiting = pending.iter().flat_map(|it| it.new_images.clone()).collect();
        let finishing =
            RefCell::new(Finishing { scope, plan, record, report, pending, unflushed: Vec::new() });
        let finish_snapshots = |starting: &Keys| finishing.borrow_mut().before_start(starting);
        let Todo { actions, unmoved, .. } = &self.todo;
        let mut apply = applier(scope, plan, &self.todo, initial_state);
        apply.before_start = Some(BeforeStart { of: waiting, work: &finish_snapshots });
        // The working tree matches the plan if all files have moved and no compose service is
        // planned from its release instead of git.
        if apply.tree == Tree::Mixed && unmoved.0.is_empty() && plan.target.fallback.is_none() {
            apply.tree = Tree::Follows;
        }
        // If a compose service goes back to its release, the stacks are applied in reverse order.
        if actions.iter().any(|action| plan.target.restores(&action.key())) {
            apply.sequence = Sequence::Backward;
        }
        let remaining = self.remaining.get_or_insert_with(|| apply.begin(actions, verdicts));
        let advanced = apply.advance(remaining, actions, verdicts);
        finishing.into_inner().end();
        advanced
    }
}

/// Runs `work`, while a second thread protects the `outgoing` images from pruning for the sake of a
/// rollback. `work` need not wait for that, because an old container protects its image until
/// compose removes it. An image that could not be protected is taken off the record's list.
fn while_retaining<T>(
    scope: RunScope<'_>,
    record: &mut LockedRecord<'_>,
    outgoing: &Retainers,
    work: impl FnOnce(&mut LockedRecord<'_>) -> Resumable<T>,
) -> Resumable<T> {
    let engine = scope.cx.clients.engine()?;
    let known =
        Vec::from_iter(outgoing.keys().filter_map(|id| scope.cx.clients.inspected_image(id)));
    thread::scope(|threads| {
        let retain = || retain::create(engine, outgoing, &known);
        let thread = thread::Builder::new().spawn_scoped(threads, retain).map_err(|_| retain());
        let result = work(record);
        let not_retained = match thread {
            Ok(thread) => thread.join().unwrap_or_else(|_| outgoing.keys().cloned().collect()),
            Err(without_thread) => without_thread,
        };
        record.images.retained.retain(|id, _| !not_retained.contains(id));
        result
    })
}

/// Stores what the next run has to know if this one is killed: the changes that are made under the
/// lease (a slot that hosts take in turn), the record with its attempts, and the release to go back
/// to. Returns the images to protect from pruning, and whether all three are stored.
fn store_attempt(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut LockedRecord<'_>,
    todo: &Todo,
    Applied { initial_state, by_hand, .. }: &Applied,
) -> (Retainers, Result<(), Problem>) {
    let Plan { target, observation, .. } = plan;
    let (stacks, desired) = (target.effective_stacks(), target.effective());
    let mut new_record = attempt::begin(
        record,
        &todo.actions,
        stacks,
        desired,
        observation,
        &todo.unmoved,
        initial_state,
    );
    stops::claim(&mut new_record, &todo.actions, &observation.observed, scope.now());
    // If this stack is about to be removed in favour of others, those are noted.
    succession::begin(&mut new_record, &plan.successors);
    // A consent to changed mounts (`renew accept`) is marked as used when git's version is created.
    // It ends when the old version is created again.
    for key in todo.actions.iter().filter(|action| action.makes()).map(Action::key) {
        match target.follows_git(&key) {
            true => accepted::use_mounts(&mut new_record, &key),
            false => accepted::end_used_mounts(&mut new_record, &key),
        }
    }
    // The consent to replace a file ends once the file has been replaced. Nobody has agreed to give
    // up what the old version writes there after a rollback.
    new_record.accepted.retain(|accepted| !scope.cx.worktree.diff().has_used(accepted));
    new_record.extra_networks.clone_from(&todo.extra_networks);
    new_record.local_url_answered = plan.gate(scope).answered();
    // The changes are the actions that deploy something from git, unlike those that only heal. What
    // somebody has deployed by hand, and this run judges, counts too.
    let comparison = Comparison::new(plan, record);
    let mut changes: Vec<_> =
        todo.actions.iter().filter(|action| comparison.is_change(action)).chain(by_hand).collect();
    let replaces_release = !changes.is_empty();
    // A rollback does not protect the images that it replaces, and notes no moves of data for them.
    changes.retain(|_| !scope.is_rollback());
    let outgoing = retain::outgoing(record, changes.iter().copied(), observation);
    new_record.images.retained.extend(outgoing.clone());
    // Three notes on data have to be taken before new containers can write to it: the mounts that
    // are still vacant after a stack has moved to another directory, who else uses data that a
    // compose service gets for the first time, and the data that a person has moved for this
    // change. Then the lease and the record are stored. The first failure ends the chain.
    let to_create = todo.actions.iter().filter(|action| action.makes()).map(Action::key);
    let stored = to_create
        .filter(|key| target.follows_git(key))
        .try_for_each(|key| move_over::note(scope.cx, stacks, desired, &key, &mut new_record))
        .and_then(|()| writers::note_arrivals(scope, plan, &todo.actions, record.lock))
        .and_then(|()| moves::note(scope.cx, desired, &changes, &mut new_record))
        .and_then(|()| lease::cover(scope, plan, record, &todo.actions))
        .and_then(|()| record.replace(new_record));
    (
        outgoing,
        stored.and_then(|()| if replaces_release { archive::add(scope, record) } else { Ok(()) }),
    )
}

/// Removes the networks that are to be recreated, and records their new definitions at once. The
/// networks will have these definitions whether the new containers succeed or not.
fn remove_networks(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    todo: &Todo,
    notes: &mut Vec<String>,
) -> Result<(), Problem> {
    let (target, initial_state) = (&plan.target, InitialState::default());
    let kind = if scope.is_rollback() { ChangeKind::Rollback } else { ChangeKind::Ordinary };
    for (stack, desired) in target.effective_stacks().list.iter().zip(&target.effective().stacks) {
        let apply = applier(scope, plan, todo, &initial_state);
        // This also stops the containers in those networks.
        for network in apply.remove_changed_networks(stack, desired, &todo.actions, kind, record)? {
            if let Recreation::Impossible(_, problem) = &network.recreation {
                notes.push(format!("{}; so it is not taken back", problem.message));
            }
            // The plan has a record of its own, which has to agree with the stored one.
            note_network(record, desired, &network);
            note_network(&mut plan.observation.record, desired, &network);
            // The containers are down by now, and must be created even if the disk has just filled.
            if let Err(problem) = record.store() {
                log::warn!("{}: {problem}", scope.name());
            }
        }
    }
    Ok(())
}

/// Enters into the record what has become of a changed network: it was left as it is, or it gets
/// the definition in `stack`. If that is a rollback, the opposite change is entered as accepted, so
/// that it needs no second `renew accept`.
fn note_network(record: &mut Record, stack: &DesiredStack, network: &ChangedNetwork) {
    if let Recreation::Impossible(staying, _) = &network.recreation {
        record.left_networks.insert(staying.name.clone(), staying.id.clone());
        return;
    }
    // `topology` has the hash of the definition of each network and volume, by its key.
    let (Some(key), Some(project)) =
        (&network.refusal.topology, record.projects.get_mut(&stack.project))
    else {
        return;
    };
    let hash = &stack.topology[key];
    if let Some(before) = project.topology.insert(key.clone(), hash.clone())
        && network.returns_to_release
    {
        record.accepted.insert(topology_fingerprint(&stack.project, key, hash, &before));
    }
    record.left_networks.remove(&stack.real_names[key]);
}

/// Collects the inputs of `reconcile::apply` from the run and its plan.
fn applier<'a>(
    scope: RunScope<'a>,
    plan: &'a Plan,
    todo: &'a Todo,
    initial_state: &'a InitialState,
) -> Apply<'a> {
    Apply {
        clients: scope.cx.clients,
        facts: &scope.cx.facts,
        service: scope.service,
        stacks: plan.target.effective_stacks(),
        desired: plan.target.effective(),
        observation: &plan.observation,
        initial_state,
        state: &scope.cx.state,
        git: scope.cx.git,
        worktree_root: scope.top().to_path_buf(),
        sequence: Sequence::Forward,
        tree: if scope.cx.trusts_tree() { Tree::Mixed } else { Tree::Barred },
        handovers: &todo.handovers,
        orders: &todo.orders,
        extra_networks: &todo.extra_networks,
        gate: plan.gate(scope),
        before_start: None,
    }
}
