//! The operator's commands `follow`, `retry`, `rollback` and `start`. Others have submodules. These
//! four only write the *record*, the state file of a service. The next run changes the containers.
//!
//! `renew rollback shop` stores an *order* to go back to an earlier *release*, a version that was
//! deployed and verified. Once a run has carried it out, the service has a *hold*: it ignores new
//! commits until `renew follow`. `renew retry` also lifts the *quarantine*, which keeps a version
//! that has failed from being tried again.
//!
//! An order from a page comes with what that page has shown (`seen`), and fails unless that still holds
//! once it has the lock.

pub mod accept;
pub mod approve;
pub mod by_hand;
mod held_back;
pub mod inspect;
pub mod leave;
pub mod move_state;
pub mod outdated;
pub mod output;
pub mod page_rollback;
pub mod push;
pub mod snapshots;
mod spared;
mod typed_files;

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::observe::stops::last_look;
use crate::pass::removed_services::carry_over;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::Config;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::record::stops::Look;
use renew_core::state::runs::running_change::RunningChange;
use renew_core::state::runs::wanted_rollback;
use renew_core::state::sites::KnownSites;
use renew_core::state::{
    AsShown, Attempt, Delays, Hold, OrderStage, Record, Release, RollbackOrder, ServiceLock,
    StateDir, cancel_unbegun_restore, releases,
};

/// Clears the quarantine, back-off and hold of a service, so that it follows git again. Returns
/// true if the record changed.
///
/// # Errors
/// Fails if another run works on the service, or the state cannot be read or written.
pub fn retry(config: &Config, service: &str, seen: Option<&AsShown>) -> Result<bool, Problem> {
    let (state, lock) = lock_service(config, service, seen)?;
    let before = state.record(service)?;
    let mut record = before.clone();
    reopen_attempts(&mut record);
    record.quarantine.clear();
    record.delays = Delays::default();
    // The crashes so far no longer count against the containers that have failed.
    record.health_baseline.forgive_crashes();
    end_hold(&mut record);
    state.store(&lock, &record)?;
    Ok(record != before)
}

/// Ends the stops on purpose of a service, also those that no run has seen yet.
///
/// # Errors
/// Fails if another run works on the service, or the state cannot be read or written.
pub fn start(
    config: &Config,
    service: &str,
    seen: Option<&AsShown>,
    now: DateTime<Utc>,
) -> Result<(), Problem> {
    let (state, lock) = lock_service(config, service, seen)?;
    let record = state.record(service)?;
    let Look { boot, claimed, .. } = last_look(&record, now);
    let look = Some(Look { boot, at: now, claimed, ..Look::default() });
    state.store(&lock, &Record { look, ..record })
}

/// Ends the hold of a service, or cancels the order that would lead to one, and returns that hold.
/// Versions in quarantine stay there.
///
/// # Errors
/// Fails if another run works on the service, or the state cannot be read or written.
pub fn follow(
    config: &Config,
    service: &str,
    seen: Option<&AsShown>,
) -> Result<Option<Hold>, Problem> {
    let (state, lock) = lock_service(config, service, seen)?;
    let mut record = state.record(service)?;
    let hold = end_hold(&mut record);
    if hold.is_some() {
        state.store(&lock, &record)?;
    }
    Ok(hold)
}

/// Ends the hold and the order of a record. Returns that hold, or else the one that was ordered.
fn end_hold(record: &mut Record) -> Option<Hold> {
    cancel_unbegun_restore(record);
    let ordered = record.order.take().map(|it| Hold { release: it.release, since: it.since });
    record.hold.take().or(ordered)
}

/// Opens the state directory and locks a service, after moving the state of its former name.
///
/// # Errors
/// Fails if another run works on the service, or if that is no longer as it was `seen`.
pub fn lock_service(
    config: &Config,
    service: &str,
    seen: Option<&AsShown>,
) -> Result<(StateDir, ServiceLock), Problem> {
    let state = StateDir::at(&config.state_dir);
    state.prepare()?;
    if let Some(problem) = carry_over(config, &state).remove(service) {
        return Err(problem);
    }
    let lock = lock_as_seen(&state, service, seen)?;
    Ok((state, lock))
}

fn lock_as_seen(
    state: &StateDir,
    service: &str,
    seen: Option<&AsShown>,
) -> Result<ServiceLock, Problem> {
    let lock = state.lock_between_ticks(service)?;
    seen.map_or(Ok(()), |seen| seen.check(state, &lock, SystemClock::default().now()))?;
    Ok(lock)
}

/// Like [`lock_service`], but a run that only waits gives way. Also returns the release that the
/// command means, as [`announce_rollback`] does.
fn lock_for_rollback(
    config: &Config,
    service: &str,
    release_id: Option<u64>,
    seen: Option<&AsShown>,
) -> Result<(StateDir, ServiceLock, Option<u64>), Problem> {
    // No page offers a rollback during a change, so such a run is not asked.
    if seen.is_some() {
        return lock_service(config, service, seen).map(|(state, lock)| (state, lock, release_id));
    }
    let (state, clock) = (StateDir::at(&config.state_dir), SystemClock::default());
    let release_id = announce_rollback(config, service, release_id, clock.now());
    let locked = match wanted_rollback::is_posted(&state, service, clock.now()) {
        true => state
            .lock_within(service, wanted_rollback::LIFETIME, &clock, &Cancel::default())
            .map(|lock| (state.clone(), lock)),
        false => lock_service(config, service, None),
    };
    wanted_rollback::clear(&state, service);
    locked.map(|(state, lock)| (state, lock, release_id))
}

/// Asks a run that waits for its change or a site, or soon may, to give way to a rollback. Nobody is
/// asked if there is no such release: the wait then ends in its own rollback.
///
/// Returns the given release, or else the one before a change that is under way. That is chosen now,
/// because the change may end in any way before the command gets its turn.
pub fn announce_rollback(
    config: &Config,
    service: &str,
    release_id: Option<u64>,
    now: DateTime<Utc>,
) -> Option<u64> {
    let state = StateDir::at(&config.state_dir);
    let change = RunningChange::last_posted(&state, service);
    let (Some(change), Ok(record)) = (change, state.record(service)) else { return release_id };
    let before_change = release_before(&change, &record);
    let release_id = release_id.or(before_change);
    let awaits_site =
        || KnownSites::of(&state, service).is_ok_and(|it| it.touched().next().is_some());
    let is_changing = before_change.is_some() || has_unreleased_attempt(&record);
    if change.by.is_alive()
        && (is_changing || record.sites_before.is_some() || awaits_site())
        && find_release(&state, service, &record, release_id).is_ok()
    {
        wanted_rollback::post(&state, service, now);
    }
    release_id
}

/// The release that a `change` is leaving, or was leaving when it was killed. There is none once its
/// run has stored a result, and none for a run that only heals or carries out an order.
fn release_before(change: &RunningChange, record: &Record) -> Option<u64> {
    let is_under_way = change.has_begun() || change.by.is_alive() && !change.changing.is_empty();
    let is_unrecorded = change.steps.first().is_some_and(|first| record.at < Some(first.since));
    let follows_git = record.is_release() && record.order.is_none() && record.hold.is_none();
    (is_under_way && is_unrecorded && follows_git).then_some(record.release)
}

/// Turns quarantined versions into open attempts (changes that are begun but not verified), and
/// resets the counts of interruptions.
///
/// After a failed rollback the containers of the bad target may still run. The attempt makes the
/// next run verify them instead of taking them for the current release.
fn reopen_attempts(record: &mut Record) {
    for (project, services) in &record.quarantine {
        for (name, failed) in services {
            // Skip a failed removal (`absent`), and a version that is deployed again because the
            // old one has failed too (it no longer `holds`).
            let Some(last_failure) = failed.last().filter(|entry| !entry.absent && entry.holds())
            else {
                continue;
            };
            let released = record.projects.get(project).and_then(|past| past.services.get(name));
            let before = released.map(|released| released.containers.clone()).unwrap_or_default();
            let attempt =
                Attempt { goal: last_failure.target.clone(), before, ..Attempt::default() };
            let attempts = record.attempts.entry(project.clone()).or_default();
            // An attempt may exist already. It is replaced if it is the rollback to the release, or
            // a try of the failed version that has failed again. Any other attempt stays, since it
            // knows its own containers.
            let keeps_attempt = attempts.get(name).is_some_and(|later| {
                let is_rollback = released.is_some_and(|released| later.has_goal(released));
                let has_failed_again = later.ended && later.has_goal(&last_failure.target);
                !is_rollback && !has_failed_again
            });
            if !keeps_attempt {
                attempts.insert(name.clone(), attempt);
            }
        }
    }
    let begun = record.attempts.values_mut().flat_map(BTreeMap::values_mut);
    begun.for_each(Attempt::begin_anew);
}

/// Orders a service to go back to the given release, by default the previous one, and to stay
/// there. Returns that release.
///
/// # Errors
/// Fails if there is no such release, another run has the lock, or the state cannot be written.
pub fn rollback(
    config: &Config,
    service: &str,
    release_id: Option<u64>,
    seen: Option<&AsShown>,
    now: DateTime<Utc>,
) -> Result<Release, Problem> {
    let (state, lock, release_id) = lock_for_rollback(config, service, release_id, seen)?;
    let record = state.record(service)?;
    // The same rollback, without data, has begun already. The record has its release by then.
    if begun_order(&record, release_id).is_some_and(|order| order.copies.is_empty()) {
        return Ok(Release::of(&record));
    }
    refuse_beside_order(service, &record)?;
    let release = find_release(&state, service, &record, release_id)?;
    store_order(&state, &lock, record, order_for(&release, now))?;
    Ok(release)
}

/// The rollback to the given release that a killed run has begun, if there is one. A script that
/// repeats its command then finishes that rollback instead of being refused.
fn begun_order(record: &Record, release_id: Option<u64>) -> Option<&RollbackOrder> {
    // An order without a hold only restores data, and is no rollback.
    let begun = record.order.as_ref().filter(|it| matches!(it.stage, OrderStage::Begun(_)));
    begun.filter(|order| order.hold.is_some() && release_id.is_none_or(|id| id == order.release))
}

/// Refuses a new order while another has begun and not ended. The begun order stores the state to
/// which the service returns if it fails, and that must not be overwritten.
fn refuse_beside_order(service: &str, record: &Record) -> Result<(), Problem> {
    match record.order.as_ref().filter(|order| order.stage != OrderStage::Open) {
        None => Ok(()),
        Some(order) => Err(Problem::setup(
            Cause::RollbackOpen,
            format!("{} has begun, and is not finished", order.describe()),
            format!("`renew sync {service}` finishes it"),
        )),
    }
}

/// Returns true if the service is on an earlier release already, by itself or by hand.
fn has_gone_back(record: &Record) -> bool {
    record.went_back && !has_unreleased_attempt(record) && !has_unreleased_signal(record)
        || record.hold.is_some()
}

/// Finds the given release, or else the one that a service goes back to by default.
///
/// # Errors
/// Fails if it is not kept, or if the service has gone back already.
pub fn find_release(
    state: &StateDir,
    service: &str,
    record: &Record,
    release_id: Option<u64>,
) -> Result<Release, Problem> {
    let releases = releases::load(state, service);
    if release_id.is_none() && has_gone_back(record) {
        return Err(back_already(service, record, &releases));
    }
    // If the last change failed and was left running, the release to return to is the current one.
    // It was archived when that change began, unless the rest of the change became a new release.
    let is_archived = releases.iter().any(|release| release.id == record.release);
    let is_ahead = is_archived && has_unreleased_attempt(record) || has_unreleased_signal(record);
    let release_id = release_id.or(is_ahead.then_some(record.release));
    if release_id == Some(record.release) && !record.projects.is_empty() {
        return Ok(Release::of(record));
    }
    choose(&releases, record, release_id)
        .cloned()
        .ok_or_else(|| no_release(service, release_id, &releases))
}

/// The order to go to a release without its data, and to stay there.
fn order_for(release: &Release, since: DateTime<Utc>) -> RollbackOrder {
    let hold = Some(Hold { release: release.id, since });
    RollbackOrder {
        release: release.id,
        since,
        hold,
        copies: BTreeMap::new(),
        stage: OrderStage::Open,
    }
}

/// Stores an order in place of an earlier one. Archives the current release, so that it can come
/// back.
fn store_order(
    state: &StateDir,
    lock: &ServiceLock,
    record: Record,
    order: RollbackOrder,
) -> Result<(), Problem> {
    let is_archived =
        releases::load(state, lock.service()).iter().any(|it| it.id == record.release);
    if !is_archived && !record.projects.is_empty() {
        releases::add(state, lock, &record, usize::MAX)?;
    }
    state.store(lock, &Record { order: Some(order), ..record })
}

fn no_release(service: &str, release_id: Option<u64>, releases: &[Release]) -> Problem {
    let known: Vec<String> = releases.iter().map(|release| release.id.to_string()).collect();
    let (message, resolution) = match (release_id, known.is_empty()) {
        (_, true) => (
            format!("no earlier release of {service} is kept"),
            "releases are kept from the first change on; `git revert` and a push go back as well"
                .to_owned(),
        ),
        (Some(id), false) => (
            format!("release {id} of {service} is not kept"),
            format!("kept are: {}; keep_releases sets how many", known.join(", ")),
        ),
        (None, false) => (
            format!("{service} is on its earliest kept release already"),
            format!("`renew history {service}` lists the releases that are kept"),
        ),
    };
    Problem::setup(Cause::NoRelease, message, resolution)
}

/// Returns true if an attempt (a change that has begun) may aim at another version than the current
/// release has. One that lacks its image id counts, since a new image may be all that it brings.
fn has_unreleased_attempt(record: &Record) -> bool {
    for (project, attempts) in &record.attempts {
        for (name, attempt) in attempts {
            let known = record.service(&ServiceKey::new(project, name));
            if known.is_none_or(|known| !attempt.goal.runs_as(known)) {
                return true;
            }
        }
    }
    false
}

/// Returns true if a change without an attempt, such as a signal, has begun and has no verdict.
fn has_unreleased_signal(record: &Record) -> bool {
    record.attempts.is_empty() && record.sites_before.is_some()
}

/// Refuses a rollback after another one: the operator hardly means to go back twice.
fn back_already(service: &str, record: &Record, releases: &[Release]) -> Problem {
    let earlier = releases.iter().filter(|release| release.id < record.release);
    let earlier: Vec<String> = earlier.map(|release| release.id.to_string()).collect();
    let others = match earlier.is_empty() {
        true => "no earlier one is kept".to_owned(),
        false => format!("earlier ones are {}", earlier.join(", ")),
    };
    let now = record.release;
    let (how, resolution) = match record.hold {
        Some(_) => ("already, and is held there", "--to ID` goes to another one".to_owned()),
        None => (
            "by itself, and the failed change is not tried again",
            format!("--to {now}` holds it there whatever is pushed"),
        ),
    };
    Problem::setup(
        Cause::BackAlready,
        format!("{service} went back to release {now} {how}"),
        format!("`renew rollback {service} {resolution}; {others}"),
    )
}

/// The given release, or else the newest one before the current release.
fn choose<'r>(
    releases: &'r [Release],
    record: &Record,
    release_id: Option<u64>,
) -> Option<&'r Release> {
    match release_id {
        Some(id) => releases.iter().find(|release| release.id == id),
        None => releases.iter().rev().find(|release| release.id < record.release),
    }
}

#[cfg(test)]
mod tests {
    use renew_core::decide::plan::ServiceKey;
    use std::collections::{BTreeMap, BTreeSet};

    use chrono::DateTime;

    use super::reopen_attempts;
    use renew_core::state::{Attempt, Quarantine, Record, ServiceRecord};

    /// Whose containers renew takes for proven depends on what it believes to have begun last.
    #[test]
    fn a_failed_target_is_retried_unless_a_newer_one_has_begun() {
        let service_record = |text: &str| ServiceRecord {
            definition_sha256: text.to_owned(),
            containers: BTreeSet::from([text.to_owned()]),
            ..ServiceRecord::default()
        };
        for (begun, ended, expected) in [
            (None, false, "failed"),
            // Its undo, which came to no good end, or was cut off itself.
            (Some("good"), true, "failed"),
            (Some("good"), false, "failed"),
            (Some("failed"), true, "failed"),
            (Some("newer"), false, "newer"),
            (Some("newer"), true, "newer"),
        ] {
            let mut record = Record::default();
            let project = record.projects.entry("p".to_owned()).or_default();
            let good = ServiceRecord { image_id: "sha256:aa".to_owned(), ..service_record("good") };
            project.services.insert("web".to_owned(), good);
            record.quarantine(
                &ServiceKey::new("p", "web"),
                Quarantine {
                    target: service_record("failed"),
                    absent: false,
                    commit: String::new(),
                    since: DateTime::UNIX_EPOCH,
                    reason: "exited".to_owned(),
                    message: String::new(),
                    with: None,
                    until: None,
                    tries: 1,
                    checked_locally: false,
                    forward: None,
                },
            );
            if let Some(begun) = begun {
                let attempt = Attempt {
                    ports: [].into(),
                    goal: service_record(begun),
                    before: BTreeSet::from(["failed".to_owned()]),
                    cut_off: 2,
                    ended,
                    excused: false,
                    began: None,
                    well_since: None,
                    left_because: None,
                    by_hand: false,
                    begun_now: false,
                };
                let attempts = BTreeMap::from([("web".to_owned(), attempt)]);
                record.attempts.insert("p".to_owned(), attempts);
            }
            reopen_attempts(&mut record);
            let attempt = &record.attempts["p"]["web"];
            assert_eq!(attempt.goal.definition_sha256, expected, "{begun:?} {ended}");
            assert_eq!(attempt.cuts(), 0);
            assert_eq!(attempt.before.contains("good"), expected == "failed", "{begun:?}");
        }
    }
}
