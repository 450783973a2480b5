//! Surrounds the move of the files with what a container's own writes call for.
//!
//! Suppose that `dns` rewrites its tracked `app.yaml`, and that a new image migrates that file to a form
//! which the old one refuses. Git cannot undo that, since it has had no part in it. So before each change
//! of a compose service that can write tracked files, renew notes the version that is being replaced
//! (`state::host_files`). A rollback to that version then does one of two things with each such file:
//!
//! - A file under `git_wins` gets the content back that it had. The writers are stopped before it is
//!   saved, replaced or restored, because many programs write their settings as they stop.
//! - Any other file is data, and stays. The rollback names it (`unrestored`).
//!
//! Each effect is stored before the next depends on it, and may be repeated after a kill.

mod unrestored;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;

use super::files;
use crate::apply::vacate;
use crate::report::{STEP_LOG, ServiceReport};
use crate::run::admit::blocked;
use crate::run::applied::Applied;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::targets::files::written_files::{self, writable_mounts};
use crate::snapshots::members::is_of_release;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::beneath::Beneath;
use renew_clients::docker::engine::{Container, State};
use renew_clients::git::Written;
use renew_core::config::Mode;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Gist, Reason, ServiceKey, Step};
use renew_core::state::host_files::{HostFiles, ReplacedVersion};
use renew_core::state::repository::local_work;
use renew_core::state::{OrderStage, Record, SavedWorkEntry, ServiceRecord, releases};
use renew_stacks::source::path_owners::covers;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::source::worktree::going_back;
use renew_stacks::stack::containment::moves::refuse_redirected_mounts;
pub use unrestored::{add_to_failure, blame_file};

/// The largest file that is saved. A larger one is hardly a configuration.
const CONTENT_BYTES_MAX: u64 = 4 << 20;

/// The versions that can write tracked files, and that a run replaces or brings back.
#[derive(Default)]
struct Exchange {
    leaving: BTreeMap<ServiceKey, ServiceRecord>,
    returning: BTreeMap<ServiceKey, ServiceRecord>,
}

/// Like [`files::move_for`]. The containers that it stops start again with the change.
pub fn move_for(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<Unmoved, Problem> {
    let is_idle = plan.actions.iter().all(|it| it.step == Step::Nothing);
    let has_consent = !plan.target.git_wins.is_empty() || !record.accepted.is_empty();
    if is_idle && !has_consent && plan.observation.unverified.is_empty() {
        return files::move_for(scope, plan, record);
    }
    let actions = blocked::expected(scope, plan, &applied.tried)?;
    let exchange = Exchange::of(scope, plan, record, &actions);
    let mut known = match exchange.leaving.is_empty() && exchange.returning.is_empty() {
        true => HostFiles::default(),
        false => HostFiles::of(&scope.cx.state, scope.name())?,
    };
    let due = exchange.contents_due(plan, &mut known, &actions);
    let mut writers = to_stop(scope, plan, record, &exchange)?;
    writers.extend(due.keys().filter_map(|path| plan.target.git_wins.get(path)).flatten().cloned());
    stop(scope, plan, &writers, actions, record, applied, report)?;
    applied.stopped_writers = writers;
    let saved_before = local_work::load(&scope.cx.state);
    let mut outdated = scope.cx.worktree.diff().written_files(scope.name());
    outdated.retain(|path| due.get(path).is_some_and(|(_, content)| !has(scope, path, content)));
    note_leaving(scope, plan, &exchange, &mut known, record, report)?;
    let unmoved = files::move_for(scope, plan, record)?;
    for (path, (key, content)) in &due {
        restore(scope, path, content, exchange.returning[key].files_commit(&record.commit))?;
    }
    if !due.is_empty() {
        for (key, version) in &exchange.returning {
            let Some(entry) = known.find(key, version) else { continue };
            entry.is_restored |= due.keys().any(|path| entry.content(path).is_some());
        }
        known.store(&scope.cx.state, record.lock)?;
    }
    tell_of_replaced(scope, &outdated, &saved_before, report);
    unrestored::tell(scope, plan, record, &exchange.returning, &mut known, report)?;
    if due.is_empty() { Ok(unmoved) } else { plan.target.unmoved(scope) }
}

/// The compose services that [`move_for`] would stop for a change.
///
/// # Errors
/// When git fails.
pub fn foresee_stops(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Keys, Problem> {
    to_stop(scope, plan, record, &Exchange::of(scope, plan, record, &plan.actions))
}

impl Exchange {
    fn of(scope: RunScope<'_>, plan: &Plan, record: &Record, actions: &[Action]) -> Exchange {
        let (comparison, mut exchange) = (Comparison::new(plan, record), Exchange::default());
        let writes = |it: &&ServiceRecord| !writable_mounts(it, scope.top()).is_empty();
        let is_ordered = record.order_stage().is_some_and(|it| *it != OrderStage::Open);
        let before_order = is_ordered.then(|| record.before_order(OrderStage::Open));
        for (key, released) in record.services() {
            let action = actions.iter().find(|it| it.belongs_to(&key));
            let was_released = |it: &Container| is_of_release(record, it);
            let has_left = record.last_quarantine(&key).is_some()
                && !plan.observation.containers_of(&key).any(was_released);
            let running = before_order.as_ref().filter(|it| it.attempt(&key).is_none());
            let ordered_away =
                running.and_then(|it| it.service(&key)).filter(|it| !it.runs_as(released));
            let goes_back = plan.target.restores(&key)
                && (plan.observation.unverified.contains(&key) && (is_ordered || record.went_back)
                    || action.is_some_and(|it| {
                        has_left
                            || ordered_away.is_some()
                            || !it.reason.is_repair() && it.step != Step::Start
                    })
                    || action.is_some() && record.data.stopped.contains(&key));
            if goes_back {
                exchange
                    .returning
                    .extend(Some(released).filter(writes).map(|it| (key.clone(), it.clone())));
                let leaving = ordered_away.filter(|_| action.is_some()).filter(writes);
                exchange.leaving.extend(leaving.map(|it| (key.clone(), it.clone())));
            } else if action.is_some_and(|it| comparison.is_change(it)) {
                exchange
                    .leaving
                    .extend(Some(released).filter(writes).map(|it| (key.clone(), it.clone())));
            }
        }
        exchange
    }

    /// The saved contents that these `actions` have to bring back, by path, each with its compose service.
    fn contents_due(
        &self,
        plan: &Plan,
        known: &mut HostFiles,
        actions: &[Action],
    ) -> BTreeMap<String, (ServiceKey, Vec<u8>)> {
        let mut due = BTreeMap::new();
        for (key, version) in &self.returning {
            let starts = actions.iter().any(|it| it.belongs_to(key));
            let Some(entry) = known.find(key, version).filter(|it| starts && !it.is_restored)
            else {
                continue;
            };
            for path in plan.target.git_wins.keys() {
                due.extend(entry.content(path).map(|it| (path.clone(), (key.clone(), it))));
            }
        }
        due
    }
}

/// The compose services that have to stop because the move will replace a file. Those are the writers of
/// one under `git_wins`. They are also the users of an accepted file whose release has git's version
/// already, as after a rollback that has left the file: no other step would have them read it.
/// A writer under `git_wins` whose version is leaving stops too, since its file is saved.
fn to_stop(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    exchange: &Exchange,
) -> Result<Keys, Problem> {
    let (target, mut keys) = (&plan.target, Keys::new());
    let moves = |path: &str| plan.vetoes.files_may_move() && plan.moving.includes(path);
    for conflict in written_files::conflicts(scope, target) {
        if record.accepted.contains(&conflict.fingerprint) && moves(&conflict.path) {
            let is_unaware = |key: &ServiceKey| {
                let versions = record.service(key).zip(target.desired.service(key));
                versions.is_some_and(|(old, new)| old.files == new.files)
            };
            keys.extend(
                written_files::users_of(target, &conflict.path).into_iter().filter(is_unaware),
            );
        }
    }
    for (path, writers) in &target.git_wins {
        let mut is_replaced = moves(path) && target.unmoved(scope)?.0.contains(path);
        for recorded in
            writers.iter().filter(|it| target.restores(it)).filter_map(|it| record.service(it))
        {
            let commit = recorded.files_commit(&record.commit);
            let changes = written_files::differences(scope, commit, &[path.clone()].into())?;
            is_replaced |= changes.iter().any(|it| it.written != Some(Written::Kept));
        }
        keys.extend(
            writers.iter().filter(|it| is_replaced || exchange.leaving.contains_key(it)).cloned(),
        );
    }
    Ok(keys)
}

/// Stops the running containers of the `writers`. The record lists them first, so that the run after a
/// kill starts them again.
fn stop(
    scope: RunScope<'_>,
    plan: &mut Plan,
    writers: &Keys,
    actions: Vec<Action>,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let is_managed =
        |it: &&ServiceKey| scope.service.for_compose_service(&it.service).mode == Mode::Apply;
    let containers =
        writers.iter().filter(is_managed).flat_map(|it| plan.observation.containers_of(it));
    let runs = |it: &&Container| matches!(it.state, State::Running | State::Restarting);
    let stopping = Vec::from_iter(containers.filter(runs).cloned());
    if stopping.is_empty() {
        return Ok(());
    }
    if !scope.cx.clients.stop.may_change() {
        return Err(Problem::interrupted());
    }
    super::before_early_stop(scope, plan, actions, &stopping, record, applied)?;
    record.data.stopped.extend(stopping.iter().map(Container::key));
    record.store()?;
    for container in &stopping {
        let name = &container.compose_service;
        log::info!(target: STEP_LOG, "{}: stop {name} (it writes a tracked file)", scope.name());
    }
    let warnings = vacate::stop(scope.cx, record, &stopping, &Keys::new())?;
    warnings.into_iter().for_each(|it| report.warn(it));
    scope.cx.worktree.diff().forget_written();
    // A compose service that was to stay as it is has to start again.
    for action in plan.actions.iter_mut().filter(|it| it.step == Step::Nothing) {
        let own = stopping.iter().filter(|it| it.belongs_to(&action.key()));
        let ids = Vec::from_iter(own.map(|it| it.id.0.clone()));
        if !ids.is_empty() {
            (action.step, action.reason, action.containers) = (Step::Start, Reason::Dependent, ids);
            action
                .explain(Gist::Other, "stopped while a file that it writes is replaced".to_owned());
        }
    }
    record.store()
}

/// Stores what the leaving versions have. One that has an entry already was left before, by a change that
/// has failed or was killed, and the files are no longer its own.
fn note_leaving(
    scope: RunScope<'_>,
    plan: &Plan,
    exchange: &Exchange,
    known: &mut HostFiles,
    record: &LockedRecord<'_>,
    report: &mut ServiceReport,
) -> Result<(), Problem> {
    let before = known.clone();
    for (key, version) in &exchange.leaving {
        if let Some(entry) = known.find(key, version) {
            entry.is_restored = false;
            continue;
        }
        let is_mixed = record.attempt(key).is_some_and(|it| !it.has_goal(version));
        if is_mixed {
            continue;
        }
        let mounts = writable_mounts(version, scope.top());
        let mut entry = ReplacedVersion::new(key.clone(), version, scope.now());
        entry.written = scope.cx.worktree.diff().written_files(scope.name());
        entry.written.retain(|path| covers(&mounts, path));
        for path in plan.target.git_wins.keys().filter(|path| covers(&mounts, path)) {
            match read(scope.top(), path) {
                Ok(content) => entry.add_content(path, &content),
                Err(cause) if cause.kind() == io::ErrorKind::NotFound => {}
                Err(cause) => {
                    report.notes.push(format!("no rollback can bring {path} back: {cause}"));
                }
            }
        }
        known.replaced.push(entry);
    }
    if *known == before {
        return Ok(());
    }
    // Without an entry a rollback names every written file, so only a lost content stops the change.
    known.store(&scope.cx.state, record.lock).or_else(|problem| {
        log::warn!("{}: {problem}", scope.name());
        if plan.target.git_wins.is_empty() { Ok(()) } else { Err(problem) }
    })
}

/// Reads a file of the working tree. It follows no link, since a container may have made one.
fn read(top: &Path, path: &str) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    Beneath::at(top)?
        .open(Path::new(path))?
        .take(CONTENT_BYTES_MAX + 1)
        .read_to_end(&mut content)?;
    match content.len() as u64 > CONTENT_BYTES_MAX {
        true => Err(io::Error::other(format!("it is larger than {} MiB", CONTENT_BYTES_MAX >> 20))),
        false => Ok(content),
    }
}

fn has(scope: RunScope<'_>, path: &str, content: &[u8]) -> bool {
    read(scope.top(), path).is_ok_and(|present| present == content)
}

/// Warns that what was written to the `paths` is no longer in use, and says where git has saved it.
fn tell_of_replaced(
    scope: RunScope<'_>,
    paths: &BTreeSet<String>,
    saved_before: &[SavedWorkEntry],
    report: &mut ServiceReport,
) {
    for path in paths {
        let is_new =
            |it: &SavedWorkEntry| saved_before.iter().all(|old| old.reference != it.reference);
        let mut saved = local_work::load(&scope.cx.state).into_iter().filter(is_new);
        let saved = saved.find(|it| it.edited.contains(path));
        let command = saved.map_or("renew status".to_owned(), |it| it.show_command());
        let message = format!(
            "{path} went back to what it held before the change, so all settings made since are \
             dropped, and `renew follow` does not bring them back; `{command}` shows what was saved"
        );
        log::warn!("{}: {message}", scope.name());
        report.warn(Problem::setup(Cause::FileSetBack, message, "see the message"));
    }
}

/// Gives a file its earlier `content`. Git first saves what is there, and puts the version of the `commit`
/// in its place. So the file ends just as if the old version had written it.
fn restore(scope: RunScope<'_>, path: &str, content: &[u8], commit: &str) -> Result<(), Problem> {
    let (cx, top) = (scope.cx, scope.top());
    if has(scope, path, content) {
        return Ok(());
    }
    let paths = [path.to_owned()].into();
    going_back::reset_written(
        &cx.worktree,
        scope.service,
        &paths,
        commit,
        refuse_redirected_mounts,
    )?;
    let write = || {
        if read(top, path)? != content {
            cx.git.files().write(&top.join(path), content)?;
            Beneath::at(top)?.open(Path::new(path))?.sync_all()?;
        }
        Ok::<(), io::Error>(())
    };
    cx.worktree.diff().forget_written();
    write().map_err(|cause| {
        let message = format!("{path} cannot get its earlier content back: {cause}");
        Problem::setup(Cause::FileDenied, message, "the next run tries again")
    })?;
    log::info!(target: STEP_LOG, "{}: {path} has the content again that it had on this host", scope.name());
    Ok(())
}

/// Drops the entries of the versions that run again, and of those to which no rollback can return.
///
/// # Errors
/// Fails if the state cannot be read or written.
pub fn settle(scope: RunScope<'_>, plan: &Plan, record: &LockedRecord<'_>) -> Result<(), Problem> {
    let (state, name) = (&scope.cx.state, scope.name());
    let mut known = HostFiles::of(state, name)?;
    let n_entries = known.replaced.len();
    if n_entries == 0 {
        return Ok(());
    }
    let (stored, kept) = (state.record(name)?, releases::load(state, name));
    known.replaced.retain(|entry| {
        let key = &entry.key;
        let mut containers = plan.observation.containers_of(key).peekable();
        let runs_release =
            containers.peek().is_some() && containers.all(|it| is_of_release(&stored, it));
        match stored.service(key).is_some_and(|it| entry.is(it)) {
            true => !runs_release || stored.attempt(key).is_some_and(|_| !entry.is_restored),
            false => kept.iter().filter_map(|it| it.service(key)).any(|it| entry.is(it)),
        }
    });
    if known.replaced.len() == n_entries { Ok(()) } else { known.store(state, record.lock) }
}
