//! A change that was good and turns out to be bad soon after. Looked for at the beginning of a run, and
//! only while a change is on probation; what is found is written down, and the plan does the rest.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::neighbours::Company;
use super::scope::RunScope;
use crate::config::value::choice::OnFailure;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{HealthStatus, Inspected, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::condition::RESTARTS_MAX;
use crate::reconcile::observe::engine_outage::{SETTLING, was_there_since};
use crate::state::{Projects, Quarantine, Record, Release, ServiceRecord, releases};

/// The record as it is after what is on probation was looked at. With the lock of a run it is stored.
///
/// # Errors
/// When the engine does not answer.
pub(super) fn review(scope: RunScope<'_>, record: Record) -> Result<Record, Problem> {
    let RunScope { cx, service, lock, is_rollback } = scope;
    if is_rollback {
        return Ok(record);
    }
    let now = cx.clients.clock.now();
    let Some(probation) = record.probation.clone().filter(|one| now < one.until) else {
        return Ok(record);
    };
    let time = TimeDelta::from_std(service.verify.probation).unwrap_or(TimeDelta::MAX);
    let changed = probation.until.checked_sub_signed(time).unwrap_or(DateTime::UNIX_EPOCH);
    if changed > now {
        // The clock was put back: nothing that happened since can be told from what was before.
        return Ok(record);
    }
    let company = Company { cx, service, record: &record, changed };
    let mut bad = Vec::new();
    for (project, names) in &probation.services {
        let containers = cx.clients.engine()?.containers(project)?;
        for name in names {
            let mine = containers.iter().filter(|c| c.compose_service == *name);
            for container in mine.filter(|c| !is_temporary(&c.name)) {
                let known = record.service(&ServiceKey::new(project, name));
                if !known.is_some_and(|known| known.containers.contains(&container.id.0)) {
                    continue;
                }
                let seen = cx.clients.engine()?.inspect(&container.id)?;
                let older = probation.ran_before.contains(&container.id.0);
                let Some(seen) = seen else { continue };
                let key = ServiceKey::new(project, name);
                if let Some((reason, message)) = fault(name, &seen, older, now)
                    && !company.is_missed_by(&key)?
                    && is_its_own(&company, &seen)?
                {
                    bad.push((key, reason, message));
                    break;
                }
            }
        }
    }
    // A migration that came with the change has been: what was written for it stays.
    let of_change = probation.services.iter().flat_map(|(project, names)| {
        names.iter().map(|name| record.service(&ServiceKey::new(project, name)))
    });
    let migrated = of_change.flatten().any(|one| one.completed);
    let keeps = |key: &ServiceKey| match service.for_compose_service(&key.service).on_failure {
        Some(OnFailure::Keep) => true,
        Some(OnFailure::Rollback) => false,
        None => migrated,
    };
    bad.retain(|(key, ..)| !keeps(key));
    let earlier = releases::load(&cx.state, service.name.as_str());
    let earlier = earlier.iter().rev().find(|release| release.id != record.release);
    match (bad.first(), earlier) {
        (Some(_), Some(earlier)) => {
            let record = put_back(record, &bad, earlier, keeps, now);
            for (_, _, message) in &bad {
                log::warn!("{}: within its probation: {message}", service.name.as_str());
            }
            if let Some(lock) = lock {
                cx.state.store(lock, &record)?;
            }
            Ok(record)
        }
        _ => Ok(record),
    }
}

/// What speaks against a container that was good when its run ended. Of an older one restarts do not
/// count: how many there were before nobody knows. Nor do they of one that has come to stay since.
fn fault(name: &str, seen: &Inspected, older: bool, now: DateTime<Utc>) -> Option<(Cause, String)> {
    let health = seen.health.as_ref().map(|health| &health.status);
    let stays = seen.state == State::Running
        && seen.started_at.is_some_and(|started| started <= now - SETTLING);
    match (&seen.state, health) {
        (State::Running, Some(HealthStatus::Unhealthy)) => {
            Some((Cause::Unhealthy, format!("{name} became unhealthy soon after its change")))
        }
        _ if !older && !stays && seen.restart_count >= RESTARTS_MAX => {
            let message = format!("{name} restarted {} times after its change", seen.restart_count);
            Some((Cause::Restarting, message))
        }
        // Ended by a signal it may have been by anybody's hand.
        (State::Exited, _) if ![0, 137, 143].contains(&seen.exit_code) || seen.oom_killed => {
            let message =
                format!("{name} exited with code {} soon after its change", seen.exit_code);
            Some((Cause::Exited, message))
        }
        _ => None,
    }
}

/// Whether a fault is the container's own: nobody stopped it, neither an engine that ended; and it was not
/// started by a new engine, which starts all at once, whoever needs whom.
fn is_its_own(company: &Company<'_>, seen: &Inspected) -> Result<bool, Problem> {
    let Company { cx, changed, .. } = *company;
    let now = cx.clients.clock.now();
    let has_ended = seen.state == State::Exited;
    if has_ended && company.stopped_by_hand(seen)? {
        return Ok(false);
    }
    // Not the engine of the pass: one that is about to end would still answer there.
    let engine = cx.clients.connect_engine()?;
    let started = seen.started_at.unwrap_or(now) - SETTLING;
    let since = if has_ended { seen.finished_at } else { None };
    was_there_since(&engine, since.unwrap_or(changed.max(started)), now)
}

type Bad = (ServiceKey, Cause, String);

/// The record with the earlier release in force, and with the one that was as what failed.
fn put_back(
    mut record: Record,
    bad: &[Bad],
    earlier: &Release,
    keeps: impl Fn(&ServiceKey) -> bool,
    now: DateTime<Utc>,
) -> Record {
    let of = |projects: &Projects| -> BTreeSet<ServiceKey> {
        let all = projects.iter();
        all.flat_map(|(p, past)| past.services.keys().map(|name| ServiceKey::new(p, name)))
            .collect()
    };
    let all = &of(&record.projects) | &of(&earlier.projects);
    let commit = record.commit.clone();
    for key in all.into_iter().filter(|key| !keeps(key)) {
        let (is, was) = (record.service(&key).cloned(), service_of(&earlier.projects, &key));
        let same = match (&is, was) {
            (Some(is), Some(was)) => is.runs_as(was),
            (None, None) => true,
            _ => false,
        };
        if same {
            continue;
        }
        let own = bad.iter().find(|(other, ..)| *other == key);
        let Some((first, reason, message)) = own.or(bad.first()) else { continue };
        let failed = Quarantine {
            target: is.clone().unwrap_or_default(),
            absent: is.is_none(),
            commit: commit.clone(),
            since: now,
            reason: reason.to_string(),
            message: message.clone(),
            with: own.is_none().then(|| first.clone()),
            until: None,
            tries: 1,
            checked_locally: false,
        };
        record.quarantine(&key, failed);
        let project = record.projects.entry(key.project.clone()).or_default();
        match was {
            Some(was) => drop(project.services.insert(key.service.clone(), was.clone())),
            None => drop(project.services.remove(&key.service)),
        }
    }
    record.release = earlier.id;
    earlier.commit.clone_into(&mut record.commit);
    record.probation = None;
    record.went_back = true;
    record
}

fn service_of<'p>(projects: &'p Projects, key: &ServiceKey) -> Option<&'p ServiceRecord> {
    projects.get(&key.project)?.services.get(&key.service)
}
