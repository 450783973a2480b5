//! Decides when an unattended update goes on: by interval, back-off, splay, windows and probations.
//! Its progress is stored, so a daemon and a series of syncs behave alike.

use std::time::Duration;

use chrono::{DateTime, Local, Utc};
use semver::Version;

use super::updater::Updater;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::lock::Lock;
use renew_core::config::{UpdateMode, splay};
use renew_core::decide::timing::window::{Opening, opening};
use renew_core::state::history::StoredProblem;
use renew_core::state::self_update::slots::{Slots, UpdateSearch};

/// The first pause after a failure, and the pause between two requests for the lease.
const RETRY_AFTER: Duration = Duration::from_mins(2);
/// The pause doubles up to this, or up to a longer interval.
const BACKOFF_MAX: Duration = Duration::from_hours(1);

/// Carries out an ordered update, or else looks for one if that is due. A failure is stored for
/// `status` and the events.
///
/// # Errors
/// Fails if another process is updating, or the state or the lease cannot be kept.
pub fn poll(updater: &Updater<'_>) -> Result<(), Problem> {
    let lock = updater.dir.lock_updates(Duration::ZERO)?;
    let slots = updater.dir.load()?;
    if slots.search.ordered.is_some() || is_due(updater, &slots) {
        // The time comes first, so that neither a crash nor a full disk leads to a busy loop.
        updater.dir.change(|slots| slots.search.checked = Some(updater.clock.now()))?;
        let ordered = slots.search.ordered;
        let result = match &ordered {
            Some(version) => install(updater, &lock, version).map(|()| None),
            None => advance(updater, &lock),
        };
        let now = updater.clock.now();
        updater.dir.change(|slots| record(&mut slots.search, ordered.as_ref(), result, now))?;
    }
    updater.settle(&lock)
}

/// Puts a version on trial for an operator, who waits for no splay, window or probation.
///
/// # Errors
/// As [`Updater::stage`] and [`Updater::switch`].
pub fn install(updater: &Updater<'_>, lock: &Lock, version: &Version) -> Result<(), Problem> {
    updater.switch(lock, &updater.stage(lock, version)?)
}

/// Returns true if it is time to ask the source.
pub fn is_due(updater: &Updater<'_>, slots: &Slots) -> bool {
    let (settings, search) = (&updater.config.self_update, &slots.search);
    if !settings.enabled || slots.halted || slots.trial.is_some() || slots.restore.is_some() {
        return false;
    }
    let Some(age) = search.checked.map(|checked| age(updater, checked)) else { return true };
    let is_waiting = search.available.is_some() && search.failures == 0;
    age >= pause(settings.interval, search.failures)
        || is_waiting && age >= RETRY_AFTER && find_hindrance(updater, search).is_none()
}

/// The time between two attempts.
pub(super) fn pause(interval: Duration, failures: u32) -> Duration {
    let Some(doublings) = failures.checked_sub(1) else { return interval };
    let pause = interval.min(RETRY_AFTER).saturating_mul(2_u32.saturating_pow(doublings));
    pause.min(interval.max(BACKOFF_MAX))
}

/// Takes a new version as far as it may go now, and returns the condition that it waits for. The
/// source is asked every time, so deleting a tag stops the hosts that still wait.
fn advance(updater: &Updater<'_>, lock: &Lock) -> Result<Option<String>, Problem> {
    Updater::refuse_container()?;
    let (newer, now) = (updater.find_newer()?, updater.clock.now());
    let (search, is_news) = updater.dir.change(|slots| {
        let newer = newer.filter(|version| slots.find_bad(version).is_none());
        let search = &mut slots.search;
        let is_news = newer != search.available;
        let since = search.available_since.filter(|_| search.available.is_some());
        search.available_since = newer.as_ref().map(|_| since.unwrap_or(now).min(now));
        search.available = newer;
        (search.clone(), is_news)
    })?;
    let Some(version) = &search.available else { return Ok(None) };
    let hindrance = find_hindrance(updater, &search);
    if is_news {
        let wait = hindrance.as_ref().map(|why| format!(" and waits: {why}")).unwrap_or_default();
        updater.announce("update_available", &format!("renew {version} is available{wait}"));
    }
    if hindrance.is_some() {
        return Ok(hindrance);
    }
    let binary = updater.stage(lock, version)?;
    // A build can outlast a window.
    if let Some(hindrance) = find_hindrance(updater, &search) {
        return Ok(Some(hindrance));
    }
    match updater.switch(lock, &binary) {
        Err(problem) if problem.cause == Cause::LeaseTaken => Ok(Some(problem.to_string())),
        other => other.map(|()| None),
    }
}

fn find_hindrance(updater: &Updater<'_>, search: &UpdateSearch) -> Option<String> {
    let (config, now) = (updater.config, updater.clock.now());
    let settings = &config.self_update;
    if settings.mode == UpdateMode::Notify {
        return Some("the mode is notify; `renew self-update` installs it".to_owned());
    }
    let (splay, since) =
        (splay::own_share(config, settings.splay), search.available_since?.min(now));
    if age(updater, since) < splay {
        let end = (since + splay).format("%Y-%m-%d %H:%M UTC");
        return Some(format!("the splay of this host ends at {end}"));
    }
    if !matches!(opening(&settings.windows, now, &Local), Opening::Open) {
        return Some("no window of self_update.windows is open".to_owned());
    }
    let watched = config.here().find(|service| {
        let record = updater.dir.state.record(service.name.as_str()).unwrap_or_default();
        record.probation.is_some_and(|probation| probation.until > now)
    })?;
    Some(format!("a change of {} is on probation", watched.name))
}

fn record(
    search: &mut UpdateSearch,
    ordered: Option<&Version>,
    result: Result<Option<String>, Problem>,
    now: DateTime<Utc>,
) {
    (search.waiting, search.error, search.failures) = match result {
        // The next start goes on at once.
        Err(problem) if problem.cause == Cause::Interrupted => return search.checked = None,
        // A bad version has an alarm of its own.
        Err(problem) if problem.cause == Cause::UpdateBad => (None, None, 0),
        Err(problem) => {
            // The pause counts from here, so that slow failures leave the syncs time to heal.
            search.checked = Some(now);
            (None, Some(StoredProblem::from(&problem)), search.failures.saturating_add(1))
        }
        Ok(waiting) => (waiting, None, 0),
    };
    search.ordered.take_if(|version| Some(&*version) == ordered);
}

/// The time since `then`. After the clock was set back, a time in the future counts as long ago.
fn age(updater: &Updater<'_>, then: DateTime<Utc>) -> Duration {
    (updater.clock.now() - then).to_std().unwrap_or(Duration::MAX)
}
