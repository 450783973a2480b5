//! Shows a person what the runs are doing.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::live_line::{LiveLine, can_redraw};
use crate::status::time::rounded;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::state::StateDir;
use renew_core::state::runs::running_change::RunningChange;

/// The time between two polls, and so before the first line.
const REDRAW_EVERY: Duration = Duration::from_millis(500);
/// The same on a terminal that gets a new line each time.
const PRINT_EVERY: Duration = Duration::from_secs(5);

/// Does some `work`, while a terminal shows the present step and its running time.
pub fn around<T>(state: &StateDir, work: impl FnOnce() -> T) -> T {
    if !io::stderr().is_terminal() {
        return work();
    }
    let (working, ended) = mpsc::channel::<()>();
    let follow = move || {
        let (clock, mut shown) = (SystemClock::default(), LiveLine::default());
        let pause = if can_redraw() { REDRAW_EVERY } else { PRINT_EVERY };
        let mut quiet_since = clock.now();
        while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let (all, now) = (RunningChange::all(state), clock.now());
            let text = of_all(all.iter().map(|(name, change)| (name.as_str(), change)), now);
            if text.is_some() {
                quiet_since = now;
            }
            let text =
                text.unwrap_or(format!("comparing with git ({})", rounded(now - quiet_since)));
            shown.show(&text, &text);
        }
    };
    thread::scope(|scope| {
        let _working = working;
        drop(thread::Builder::new().spawn_scoped(scope, follow));
        work()
    })
}

/// One line for several deployments: that whose step has lasted longest, and the number of the others.
pub fn of_all<'c>(
    changes: impl Iterator<Item = (&'c str, &'c RunningChange)>,
    now: DateTime<Utc>,
) -> Option<String> {
    let all = Vec::from_iter(changes);
    let (service, change) =
        all.iter().min_by_key(|(_, it)| it.steps.last().map(|step| step.since))?;
    let others =
        if all.len() > 1 { format!("; and {} more", all.len() - 1) } else { String::new() };
    Some(line(service, change, now) + &others)
}

/// The present step of a deployment, with its running time.
pub fn line(service: &str, change: &RunningChange, now: DateTime<Utc>) -> String {
    let since = change.steps.last().map_or(now, |step| step.since.min(now));
    format!("{service} ({}): {}", rounded(now - since), change.line(now))
}
