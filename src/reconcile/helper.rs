//! The helper: a second container of the image that runs now, which replaces renew's own container.
//!
//! Suppose that a commit gives renew's own stack the image `renew:2`. The daemon plans, pulls and
//! checks that change like any other. Where it would stop its own container, it starts the helper
//! and ends its run. The helper makes an ordinary run of the same service, which replaces the daemon,
//! verifies the new one, and rolls it back if it fails. It repeats that run until the probation is
//! over, and then removes itself.
//!
//! The engine restarts the helper until then, so a host always has at least one of the two. There
//! is never a second helper, because it has a fixed name.
//!
//! This file has the side of the daemon: it starts the helper, leaves the service to it, and clears
//! away one that has failed. `task` has the side of the helper.

pub mod task;

use std::time::Duration;

use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::container::{self, ComposeOrigin};
use renew_clients::connections::{Clients, Urgency};
use renew_clients::docker::engine::{ContainerId, State, create_helper, log_tail, remove_helper};
use renew_clients::wait::{LockWait, Resumable};
use renew_core::config::{Config, Service};
use renew_core::decide::timing::backoff;
use renew_core::state::StateDir;
use renew_core::state::runs::running_change::RunningChange;
use renew_core::state::self_update::backup::StateBackup;
use renew_core::state::self_update::helper::{HelperRequest, SkippedDelays, log_path, store_log};
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_stacks::stack::own;

/// The first argument of the helper's process. The configuration file and the service follow.
pub const HELPER_FLAG: &str = "--helper-update-container";

/// A helper that the engine has restarted this often is in a crash loop.
const RESTARTS_MAX: u64 = 8;

/// The lines of a helper's output that are kept.
const LOG_LINES: usize = 2000;

/// Starts the helper. Returns the problem with which the run that asks has to end: a skip, or the
/// failure of the helper.
pub fn hand_over(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
    work_hash: String,
) -> Problem {
    // This is a container for one command, so somebody has stopped the daemon.
    if let Some(own) = container::own().filter(|own| !own.runs_daemon) {
        let start = own.compose.as_ref().map(ComposeOrigin::start_command).unwrap_or_default();
        let problem = skip("nothing changes it while its daemon is stopped");
        return problem.with_resolution(format!("`{start}` starts the daemon"));
    }
    let (state, now) = (StateDir::at(&config.state_dir), clients.clock.now());
    let skipped_delays = delays_skipped_by(clients.urgency);
    let earlier =
        HelperRequest::stored(&state).filter(|it| it.work == work_hash).unwrap_or_default();
    let next_try = earlier.at + backoff::HELPER.after(earlier.tries);
    if skipped_delays == SkippedDelays::None && (earlier.at..next_try).contains(&now) {
        return match earlier.is_answered {
            true => skip(
                "two helpers have left this work undone, and the next one starts after a pause",
            ),
            false => failure(&state, "has not finished its work"),
        };
    }
    let request = HelperRequest {
        service: service.name.to_string(),
        container: container::own().map(|own| format!("{}-helper", own.name)).unwrap_or_default(),
        tries: earlier.tries.saturating_add(1),
        at: now,
        is_answered: false,
        work: work_hash,
        skipped_delays,
        ..earlier
    };
    match start(clients, config, &request) {
        Ok(()) => at_work(&request),
        Err(problem) => failure(&state, &format!("cannot start: {}", problem.message)),
    }
}

fn delays_skipped_by(urgency: Urgency) -> SkippedDelays {
    match urgency.asked_at {
        _ if urgency.ignores_windows => SkippedDelays::BackOffAndWindows,
        Some(_) => SkippedDelays::BackOff,
        None => SkippedDelays::None,
    }
}

fn start(clients: &Clients<'_>, config: &Config, request: &HelperRequest) -> Result<(), Problem> {
    request.store(&StateDir::at(&config.state_dir))?;
    let program = std::env::current_exe().unwrap_or_default();
    let command =
        [&program.to_string_lossy(), HELPER_FLAG, &config.path.to_string_lossy(), &request.service];
    let (engine, own) =
        (clients.engine()?, ContainerId(container::id().unwrap_or_default().into()));
    create_helper(engine, &own, &request.container, &command.map(str::to_owned))?;
    engine.start(&ContainerId(request.container.clone()))?;
    log::info!("{}: the container {} takes this run over", request.service, request.container);
    Ok(())
}

/// Skips a run of the service on which a helper works, and clears away a helper that no longer does.
pub fn give_way(clients: &Clients<'_>, config: &Config, service: &Service) -> Result<(), Problem> {
    let (state, name) = (StateDir::at(&config.state_dir), service.name.as_str());
    let Some(request) = request_of_another(&state).filter(|it| it.service == name) else {
        return Ok(());
    };
    let Some(helper) = clients.engine()?.inspect(&ContainerId(request.container.clone()))? else {
        return Ok(());
    };
    let is_alive = helper.has_process() || helper.state == State::Restarting;
    if is_alive && helper.restart_count < RESTARTS_MAX {
        // A person's sync is passed on.
        let skipped_delays = delays_skipped_by(clients.urgency);
        if skipped_delays != SkippedDelays::None {
            HelperRequest { skipped_delays, ..request.clone() }.store(&state)?;
        }
        return Err(at_work(&request));
    }
    // A run that is just starting the helper has this lock, and so has a helper in its run.
    let _lock = state.lock(name)?;
    match helper.state {
        State::Removing => Err(at_work(&request)),
        _ => remove(clients, config, &helper.id),
    }
}

/// Ends the back-off, because a run of the service has found no work for a helper.
pub fn forget(state: &StateDir, service: &str) -> Result<(), Problem> {
    match request_of_another(state).filter(|request| request.service == service) {
        Some(_) => HelperRequest::forget(state),
        None => Ok(()),
    }
}

/// Waits while the helper replaces or verifies renew's container. The old daemon thus begins no change
/// that its stop would cut off, and the new one neither changes nor reports a stack before it is verified.
pub fn await_verdict(clients: &Clients<'_>, config: &Config, wait: &mut LockWait) -> Resumable<()> {
    let state = StateDir::at(&config.state_dir);
    let Some(request) = request_of_another(&state) else { return Ok(()) };
    let change = RunningChange::of(&state, &request.service).filter(RunningChange::has_begun);
    // A daemon that cannot reach the engine does not know its compose service.
    if change.is_some_and(|change| own::key().is_none_or(|key| change.changing.contains(&key))) {
        let patience =
            config.service(&request.service).map_or(Duration::ZERO, Service::longest_wait);
        wait.retry(patience, clients.clock, &clients.cancel)?;
        // The helper stops this daemon, which must not make the run after all.
        if clients.cancel.is_set() {
            return Err(Problem::interrupted().into());
        }
    }
    Ok(())
}

/// Returns true if a helper may have to bring an older version of renew back.
pub fn may_roll_back(state: &StateDir) -> bool {
    request_of_another(state).is_some()
}

/// The request for a helper, unless this process is on a host or is that helper.
fn request_of_another(state: &StateDir) -> Option<HelperRequest> {
    (container::is_inside() && !container::is_helper()).then(|| HelperRequest::stored(state))?
}

/// Saves the output of a helper, and removes it with its copy of the state.
fn remove(clients: &Clients<'_>, config: &Config, helper: &ContainerId) -> Result<(), Problem> {
    let (engine, slots) = (clients.engine()?, SlotDir::at(&config.state_dir));
    let output = log_tail(engine, helper, LOG_LINES)?.unwrap_or_default().output;
    if let Err(problem) = store_log(&slots.state, &output) {
        log::warn!("{problem}");
    }
    StateBackup::discard(&slots);
    Ok(remove_helper(engine, helper)?)
}

fn at_work(request: &HelperRequest) -> Problem {
    skip(&format!("the container {} works on it", request.container))
}

/// The end of a run that leaves renew's own stack to the helper.
pub fn skip(why: &str) -> Problem {
    let message = format!("this is renew's own stack: {why}");
    Problem::new(Trouble::Busy, Cause::HelperAtWork, message, "`renew wait` follows the change")
}

fn failure(state: &StateDir, how: &str) -> Problem {
    let message = format!("the helper that updates renew's container {how}");
    let resolution =
        format!("read {}; `renew sync` tries again at once", log_path(state).display());
    Problem::engine(Cause::HelperFailed, message, resolution)
}
