//! Checks the clock and the time zone against evidence on this host. Asks no time server.

use chrono::{DateTime, TimeDelta, Utc};

use super::finding::{DEADLINE, Finding, Host, output_of};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::local_time;
use renew_base::sys::time::zone;
use renew_clients::git;
use renew_stacks::source::open::open_for_plan;

/// The difference between two machines' clocks that passes; Kerberos allows the same.
const SKEW_MAX: TimeDelta = TimeDelta::minutes(5);
const SYNCHRONIZE: &str = "run `timedatectl set-ntp true`";

/// Checks that the zone is known, nothing comes from the future, and the clock is synchronized.
pub fn check(host: Host<'_>) -> Vec<Finding> {
    if let Err(bad) = zone::check() {
        let resolution = "correct TZ, or run `timedatectl set-timezone ZONE`";
        return vec![Finding::fail(
            "clock",
            Problem::setup(Cause::TimeZone, bad.to_string(), resolution),
        )];
    }
    let (now, shown) = (host.clients.clock.now(), local_time());
    let mut problems = Vec::new();
    for (what, time) in
        [("renew's program file", installed()), ("the last commit", committed(host))]
    {
        if let Some(time) = time.filter(|time| *time - now > SKEW_MAX) {
            let message = format!(
                "{what} is dated {} minutes ahead of this clock",
                (time - now).num_minutes()
            );
            problems.push(Problem::setup(Cause::ClockBehind, message, SYNCHRONIZE));
        }
    }
    let answer = output_of(host.clients, "timedatectl", &["show", "--property=NTPSynchronized"]);
    if answer.is_some_and(|answer| answer.trim() == "NTPSynchronized=no") {
        let message = "the clock is not synchronized with a time server";
        problems.push(Problem::setup(Cause::ClockUnsynchronized, message, SYNCHRONIZE));
    }
    Finding::warnings("clock", problems, &shown)
}

fn installed() -> Option<DateTime<Utc>> {
    Some(std::env::current_exe().ok()?.metadata().ok()?.modified().ok()?.into())
}

fn committed(host: Host<'_>) -> Option<DateTime<Utc>> {
    let git = open_for_plan(host.clients, host.config, DEADLINE).ok()?;
    git::worktree::position::committed_at(&git)
}
