//! Looks for newer tags at the times of `outdated.schedule`. No run waits for that, and no stop does.

use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use chrono::Local;

use super::queries::Queries;
use super::supervisor::Supervisor;
use renew_base::problem::Problem;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::threads::stoppable_wait::{StoppableWait, Woken};
use renew_core::config::Config;
use renew_core::decide::timing::schedule::Schedule;
use renew_core::state::StateDir;
use renew_core::state::outdated::{LastCheck, Occasion};

/// Makes one check, and tells of its result.
pub type CheckTags = fn(&Config, Stop, Occasion) -> Result<(), Problem>;

const NAME: &str = "outdated";
/// The longest sleep. A clock that was set, or a host that was suspended, is noticed after it.
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// Starts, restarts or stops the component as `config` says.
pub fn follow(
    supervisor: &mut Supervisor,
    config: &Config,
    queries: &Arc<Queries>,
    check: CheckTags,
) {
    // A host without services has no tags to check.
    let schedule = config.outdated_schedule.as_ref().filter(|_| config.here().next().is_some());
    supervisor.ensure(NAME, schedule.map(|it| format!("{it:?}")), || {
        let (queries, schedule) = (Arc::clone(queries), schedule.cloned());
        Box::new(move |ending: &StoppableWait, ready: &dyn Fn()| {
            ready();
            schedule.iter().for_each(|it| keep_to(it, &queries, check, ending));
            Ok(())
        })
    });
}

/// Starts a check at each time of the `schedule`, until `ending`. One that was missed since the last is
/// made up for at once. Between them come the retries that the last check asks for, each of them once.
fn keep_to(schedule: &Schedule, queries: &Queries, check: CheckTags, ending: &StoppableWait) {
    let last = || LastCheck::of(&StateDir::at(&queries.shared.config().state_dir));
    let began = queries.clock.now();
    let mut after = last().map_or(began, |it| it.report.checked_at.min(began));
    let (anchor, stop, mut running) = (after, Stop::default(), None::<JoinHandle<()>>);
    let mut retried = None;
    loop {
        let now = queries.clock.now();
        let next = schedule.next_after(after, &Local, anchor);
        let is_idle = running.as_ref().is_none_or(JoinHandle::is_finished);
        let retry =
            last().and_then(|it| it.retry_at()).filter(|at| is_idle && Some(*at) != retried);
        let occasion = if next.is_some_and(|it| it <= now) {
            after = now;
            Some(Occasion::Schedule)
        } else if retry.is_some_and(|it| it <= now) {
            retried = retry;
            Some(Occasion::Retry)
        } else {
            None
        };
        if let Some(occasion) = occasion {
            if is_idle {
                running = start(queries.shared.config(), check, stop.clone(), occasion);
            }
            continue;
        }
        let soonest = next.into_iter().chain(retry).min();
        let pause = soonest.and_then(|it| (it - now).to_std().ok()).unwrap_or(PAUSE_MAX);
        if !matches!(ending.wait(None, Some(pause.min(PAUSE_MAX))), Ok(Woken::Time)) {
            stop.ask();
            return;
        }
    }
}

fn start(
    config: Arc<Config>,
    check: CheckTags,
    stop: Stop,
    occasion: Occasion,
) -> Option<JoinHandle<()>> {
    let work = move || {
        if let Err(problem) = check(&config, stop.clone(), occasion)
            && !stop.is_asked()
        {
            log::warn!("the check for newer tags has failed: {problem}");
        }
    };
    let started = thread::Builder::new().name(NAME.to_owned()).spawn(work);
    started.inspect_err(|cause| log::warn!("the check for newer tags cannot begin: {cause}")).ok()
}
