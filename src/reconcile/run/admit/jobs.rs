//! Lets the changes and the jobs of a service take turns.
//!
//! A run whose change is ready takes the lock of the jobs and keeps it to its end, so no job starts
//! meanwhile. If a job runs, the change is deferred as outside a window, and healing goes on. A note
//! in the jobs' state then lets the change go before their next runs. Only `sync --now` and a rollback
//! do not wait: they stop the job, once all other checks have passed.

use std::time::Duration;

use super::preflight;
use crate::jobs::Tending;
use crate::observe::jobs::unjudged_runs;
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::{RunKind, RunScope};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::wait::{LockWait, Resumable};
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::state::jobs::Jobs;
use renew_core::state::{JobsLock, Record, ServiceRecord};

/// The time for which a run waits while somebody starts or stops a job.
const LOCK_PATIENCE: Duration = Duration::from_secs(120);

/// Defers the changes of a plan if a job runs, and else keeps the jobs from starting.
pub fn take_turns(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
    wait: &mut LockWait,
) -> Resumable<()> {
    if record.jobs().next().is_none() && !plan.actions.iter().any(Action::schedules) {
        return Ok(());
    }
    await_image(scope, plan, record, tried)?;
    let stored = Jobs::of(&scope.cx.state, scope.name())?.unwrap_or_default();
    let is_ready = !changes(plan, record, tried).is_empty() || drops_job(plan, record);
    let is_ready = is_ready || record.awaits_way_back();
    // An inner run knows nothing of the change that has waited.
    let ends_wait = stored.change_waits_since.is_some() && scope.kind == RunKind::Sync;
    if !is_ready && !ends_wait {
        return Ok(());
    }
    let waits = hurry(scope, plan, record).is_none();
    let in_the_way = match scope.jobs_lock {
        None => still_running(scope, &stored, record)?.filter(|_| is_ready && waits),
        Some(held) => {
            let lock = held.take().map_or_else(|| take_lock(scope, wait), Ok)?;
            let mut tending = tending(scope, record, &lock)?;
            tending.review()?;
            let job = tending.jobs.running().filter(|_| waits).map(|it| it.key.service.clone());
            // A change that cannot be made anyway keeps no job back, and shows its real obstacle.
            let is_in_the_way = job.is_some() && is_possible(scope, plan, record, tried)?;
            let since = tending.jobs.change_waits_since.unwrap_or(scope.now());
            tending.jobs.change_waits_since = is_in_the_way.then_some(since);
            tending.finish()?;
            held.replace((is_ready && !is_in_the_way).then_some(lock));
            job.filter(|_| is_in_the_way)
        }
    };
    if let Some(job) = in_the_way {
        plan.wait(scope, record, tried, [Waiter::All], &Why::Job(job))?;
    }
    Ok(())
}

fn take_lock(scope: RunScope<'_>, wait: &mut LockWait) -> Resumable<JobsLock> {
    if let Some(lock) = scope.cx.state.lock_jobs(scope.name())? {
        return Ok(lock);
    }
    wait.retry(LOCK_PATIENCE, scope.cx.clients.clock, &scope.cx.clients.cancel)?;
    let message = "another process is starting or stopping a job";
    Err(Problem::new(Trouble::Busy, Cause::Busy, message, "try again").into())
}

fn tending<'a>(
    scope: RunScope<'a>,
    release: &'a Record,
    lock: &'a JobsLock,
) -> Result<Tending<'a>, Problem> {
    Tending::new(scope.cx.clients, scope.cx.config, scope.service, release, lock)
}

/// The name of a job whose container has not ended. This is for a preview, which judges no run.
fn still_running(
    scope: RunScope<'_>,
    jobs: &Jobs,
    record: &Record,
) -> Result<Option<String>, Problem> {
    let ended = unjudged_runs(scope.cx.clients, &scope.cx.state, scope.name(), record)?;
    let mut running = jobs.all.iter().filter(|job| job.running.is_some());
    Ok(running
        .find(|job| ended.iter().all(|(key, _)| *key != job.key))
        .map(|it| it.key.service.clone()))
}

/// Stops the jobs that run, for a change that does not wait and has passed its checks.
pub fn make_way(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    tried: &[Action],
    notes: &mut Vec<String>,
) -> Result<(), Problem> {
    let Some(held) = scope.jobs_lock.map(|it| it.borrow()) else { return Ok(()) };
    let Some((lock, why)) = held.as_ref().and_then(|it| Some((it, hurry(scope, plan, record)?)))
    else {
        return Ok(());
    };
    let mut tending = tending(scope, record, lock)?;
    if tending.jobs.running().is_some() && is_possible(scope, plan, record, tried)? {
        notes.extend(
            tending.stop_all(why)?.iter().map(|job| format!("the job {job} was stopped {why}")),
        );
    }
    tending.finish()
}

/// Enters the jobs of a `release` into their state, by which the daemon and `renew sync` find them.
/// This comes before the record is stored, so that no kill leaves a job that nobody looks at.
pub fn enrol(scope: RunScope<'_>, release: &Record) -> Result<(), Problem> {
    let (state, name) = (&scope.cx.state, scope.name());
    let Some(mut held) = scope.jobs_lock.map(|it| it.borrow_mut()) else { return Ok(()) };
    if held.is_none() && release.jobs().next().is_some() && Jobs::of(state, name)?.is_none() {
        *held = state.lock_jobs(name)?;
    }
    held.as_ref().map_or(Ok(()), |lock| tending(scope, release, lock)?.finish())
}

/// The untried actions that give a compose service another version, or take one back.
fn changes(plan: &Plan, record: &Record, tried: &[Action]) -> Vec<Action> {
    let comparison = Comparison::new(plan, record);
    let mut actions = plan.remaining(tried);
    actions.retain(|it| {
        let is_new_job = it.schedules() && record.service(&it.key()).is_none();
        (comparison.is_change(it) || is_new_job || goes_back(plan, it))
            && plan.vetoes.about(it).is_none()
    });
    actions
}

fn goes_back(plan: &Plan, action: &Action) -> bool {
    plan.target.restores(&action.key())
        && matches!(action.step, Step::Recreate | Step::Remove | Step::Signal)
        && !action.reason.is_repair()
}

fn drops_job(plan: &Plan, record: &Record) -> bool {
    record.jobs().any(|(key, _)| plan.target.effective().service(&key).is_none())
}

/// Returns false if all that is to change is known to fail.
fn is_possible(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    tried: &[Action],
) -> Result<bool, Problem> {
    let changes = changes(plan, record, tried);
    let impossible = preflight::impossible(scope, plan, &plan.remaining(tried), &[])?;
    Ok(record.awaits_way_back()
        || drops_job(plan, record)
        || changes.iter().any(|it| !impossible.contains_key(&it.key())))
}

/// The reason why a run waits for no job, in words that continue "was stopped".
fn hurry(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Option<&'static str> {
    if record.awaits_way_back() || plan.actions.iter().any(|it| goes_back(plan, it)) {
        return Some("for a rollback");
    }
    scope.cx.clients.urgency.ignores_windows.then_some("for a sync with `--now`")
}

/// Keeps a job from the new image of another compose service, while that one does not get it. The job
/// would otherwise run a version that waits or has failed.
fn await_image(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
) -> Result<(), Problem> {
    for job in plan.remaining(tried).iter().filter(|it| it.schedules()).map(Action::key) {
        if let Some(user) = left_behind(plan, record, &job) {
            let why = Why::Dependency(user.service);
            plan.wait(scope, record, tried, [Waiter::ComposeService(job)], &why)?;
        }
    }
    Ok(())
}

/// Finds a compose service for which git names the new image of a `job`, and which stays without it.
fn left_behind(plan: &Plan, record: &Record, job: &ServiceKey) -> Option<ServiceKey> {
    let (target, observed) = (&plan.target, &plan.observation.observed);
    let image = &target.desired.service(job).filter(|_| target.follows_git(job))?.image;
    let local = observed.image_of(job, image).and_then(|it| it.local_id.clone());
    let has_it = |key: &_| {
        let is_same =
            |it: &ServiceRecord| local.as_ref().map_or(it.image == *image, |id| *id == it.image_id);
        record.service(key).is_some_and(is_same)
    };
    let is_held_up = |key: &_| {
        let mut own = plan.actions.iter().filter(|it| it.belongs_to(key));
        !target.follows_git(key)
            || own.any(|it| it.step == Step::Nothing && it.reason.keeps_commit())
    };
    let users = target.desired.services().filter(|(_, it)| it.image == *image && it.replicas > 0);
    users.map(|(key, _)| key).find(|key| !has_it(job) && !has_it(key) && is_held_up(key))
}
