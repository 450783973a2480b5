//! The first lines of a status: the time, the last run, and who will make the next one.

use chrono::{DateTime, TimeDelta, Utc};

use crate::status::time::{ago, minute, rounded};
use crate::status::{HostStatus, Live, LiveWorkers};
use renew_base::sys::container::{self, ComposeOrigin};
use renew_base::sys::env::hostname;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::runs::last_run::{LastRun, Runner};

/// From this age on, the line stresses the silence instead of the run.
const LONG_AGO: TimeDelta = TimeDelta::hours(1);

/// Says when renew last ran and who runs it.
pub fn lines(status: &HostStatus) -> Vec<String> {
    let now = status.at;
    let runner = match (&status.live, &status.timer) {
        (Some(_), _) => String::new(),
        (None, Some(timer)) => format!(", no daemon, timer: {timer}"),
        (None, None) => ", no daemon, no timer".to_owned(),
    };
    let run = match status.last_run() {
        Some(LastRun { at, by }) if now - at >= LONG_AGO => {
            format!("No run for {}{runner}; the last was by {}.", rounded(now - at), name(by))
        }
        Some(LastRun { at, by: Runner::Daemon }) if status.live.is_none() => {
            let timer =
                status.timer.as_ref().map_or("no timer".to_owned(), |it| format!("timer: {it}"));
            format!("Last run {} by the daemon, which has stopped since; {timer}.", ago(at, now))
        }
        Some(LastRun { at, by }) => format!("Last run {} by {}{runner}.", ago(at, now), name(by)),
        None => {
            match status.services.iter().filter_map(|s| Some(s.history.last.as_ref()?.since)).max()
            {
                None => format!("No run yet{runner}. `renew sync` makes one now."),
                Some(at) if at > status.booted_at || container::is_inside() => {
                    format!("Last known run {}{runner}.", ago(at, now))
                }
                Some(_) => format!("No run since the boot {}{runner}.", ago(status.booted_at, now)),
            }
        }
    };
    let mut lines = vec![format!("{} at {}", hostname(), minute(now)), run];
    lines.extend(status.live.as_ref().map(|live| daemon(live, now)));
    if status.live.is_none() && status.timer.is_none() {
        lines.push(match container::compose() {
            Some(compose) if is_being_replaced(status, compose) => {
                "  -> renew's helper is verifying the new daemon; `renew wait` follows it"
                    .to_owned()
            }
            Some(compose) => format!("  -> `{}` starts the daemon", compose.start_command()),
            None => "  -> `renew doctor` says how to schedule the runs".to_owned(),
        });
    }
    lines
}

/// Returns true if a run is changing renew's own container, which only the helper does.
fn is_being_replaced(status: &HostStatus, own: &ComposeOrigin) -> bool {
    let key = ServiceKey::new(&own.project, &own.service);
    let mut changes = status.services.iter().filter_map(|it| it.answers.change.as_ref());
    changes.any(|change| change.changing.contains(&key))
}

fn name(runner: Runner) -> &'static str {
    match runner {
        Runner::Daemon => "the daemon",
        Runner::Systemd => "systemd",
        Runner::Cron => "cron",
        Runner::Script => "a script",
        Runner::Hand => "hand",
    }
}

/// A line about the daemon.
fn daemon(live: &Live, now: DateTime<Utc>) -> String {
    let Live { version, pid, workers: LiveWorkers { size, busy, waiting }, .. } = live;
    let doing = match (live.stopping, busy, waiting) {
        (true, ..) => "stopping".to_owned(),
        (false, 0, 0) if live.services.iter().any(|it| it.running.is_some()) => {
            "at work".to_owned()
        }
        (false, 0, 0) => "idle".to_owned(),
        (false, _, 0) => format!("{busy} of {size} workers busy"),
        (false, ..) => format!("{busy} of {size} workers busy, {waiting} waiting"),
    };
    let started = ago(live.since, now);
    format!("The daemon runs (renew {version}, pid {pid}, started {started}): {doing}.")
}
