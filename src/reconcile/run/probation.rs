//! Finds changes that were verified and then failed within their probation. It only returns the
//! record to the earlier release; the plan then rolls the containers back.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::failure::may_go_back;
use super::neighbours::Neighbours;
use super::scope::RunScope;
use crate::config::Service;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, Inspected, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::foreign::engine::StatusText;
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::condition::{RESTARTS_MAX, was_stopped};
use crate::reconcile::observe::engine_outage::{SETTLING, is_up_since};
use crate::state::{Probation, Quarantine, Record, Release, releases};

/// The failure of a compose service on probation.
struct Fault {
    key: ServiceKey,
    cause: Cause,
    message: String,
}

/// Returns the record, set back to the earlier release if a change on probation has failed. Stores
/// such a record unless the run is a preview.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be stored.
pub(super) fn review(scope: RunScope<'_>, record: Record) -> Result<Record, Problem> {
    let RunScope { cx, service, lock, is_rollback } = scope;
    if is_rollback {
        return Ok(record);
    }
    let now = scope.now();
    let Some(probation) = record.probation.as_ref().filter(|probation| now < probation.until)
    else {
        return Ok(record);
    };
    let time = TimeDelta::from_std(service.verify.probation).unwrap_or(TimeDelta::MAX);
    let changed = probation.until.checked_sub_signed(time).unwrap_or(DateTime::UNIX_EPOCH);
    if changed > now {
        // The clock was set back, so events before and after the change look alike.
        return Ok(record);
    }
    let neighbours = Neighbours { cx, service, record: &record, changed };
    let mut faults = find_faults(&neighbours, probation, now)?;
    let migrated = has_migrated(&record, probation);
    faults.retain(|fault| may_go_back(service, &fault.key, migrated));
    // Read even without a fault, so that a broken file is logged before it is needed.
    let releases = releases::load(&cx.state, scope.name());
    if faults.is_empty() {
        return Ok(record);
    }
    let Some(earlier) = releases.iter().rev().find(|release| release.id != record.release) else {
        return Ok(record);
    };
    let record = go_back(record, &faults, earlier, service, migrated, now);
    for fault in &faults {
        log::warn!("{}: within its probation: {}", scope.name(), fault.message);
    }
    if let Some(lock) = lock {
        cx.state.store(lock, &record)?;
    }
    Ok(record)
}

/// Finds the compose services on probation of which a recorded container failed by itself.
fn find_faults(
    neighbours: &Neighbours<'_>,
    probation: &Probation,
    now: DateTime<Utc>,
) -> Result<Vec<Fault>, Problem> {
    let mut faults = Vec::new();
    for (project, names) in &probation.services {
        let engine = neighbours.cx.clients.engine()?;
        let containers = neighbours.cx.clients.observed_containers(project)?;
        for name in names {
            let key = ServiceKey::new(project, name);
            // A later run of a completed one-shot is somebody else's.
            let recorded = neighbours.record.service(&key).filter(|recorded| !recorded.completed);
            let Some(recorded) = recorded else { continue };
            for container in containers.iter().filter(|c| c.compose_service == *name) {
                if is_steady(container)
                    || is_temporary(&container.name)
                    || !recorded.containers.contains(&container.id.0)
                {
                    continue;
                }
                let Some(inspected) = engine.inspect(&container.id)? else { continue };
                let ran_before = probation.ran_before.contains(&container.id.0);
                if let Some((cause, message)) = symptom(name, &inspected, ran_before, now)
                    && !neighbours.may_explain(&key)?
                    && failed_by_itself(neighbours, &inspected)?
                {
                    faults.push(Fault { key, cause, message });
                    break;
                }
            }
        }
    }
    Ok(faults)
}

/// Returns true if the list shows that a container has no [`symptom`], which spares an inspection.
fn is_steady(container: &Container) -> bool {
    let doubts = [StatusText::Unhealthy, StatusText::UpUnderTwoMinutes];
    container.state == State::Running && !doubts.iter().any(|doubt| doubt.is_in(&container.status))
}

/// Describes the failure of a container, if any. Restarts do not count if it has become stable, or
/// if it `ran_before` the change: their number at that time is unknown.
fn symptom(
    name: &str,
    inspected: &Inspected,
    ran_before: bool,
    now: DateTime<Utc>,
) -> Option<(Cause, String)> {
    let Inspected { state, restart_count, exit_code, .. } = inspected;
    let is_stable =
        *state == State::Running && inspected.started_at.is_some_and(|at| at <= now - SETTLING);
    Some(match state {
        State::Running if inspected.is_unhealthy() => {
            (Cause::Unhealthy, format!("{name} became unhealthy soon after its change"))
        }
        _ if !ran_before && !is_stable && *restart_count >= RESTARTS_MAX => {
            (Cause::Restarting, format!("{name} restarted {restart_count} times after its change"))
        }
        // 137 and 143 stand for KILL and TERM, which anybody may have sent.
        State::Exited if ![0, 137, 143].contains(exit_code) || inspected.oom_killed => {
            (Cause::Exited, format!("{name} exited with code {exit_code} soon after its change"))
        }
        _ => return None,
    })
}

/// Returns false if a person or an engine shutdown stopped the container, or if a restarted engine
/// started it: that starts all containers at once, regardless of their dependencies.
fn failed_by_itself(neighbours: &Neighbours<'_>, inspected: &Inspected) -> Result<bool, Problem> {
    let Neighbours { cx, record, changed, .. } = *neighbours;
    let now = cx.clients.clock.now();
    let has_ended = inspected.state == State::Exited;
    if has_ended && was_stopped(cx.clients, inspected, &record.stopped)? {
        return Ok(false);
    }
    // A new connection, because an engine that is shutting down still answers on the old one.
    let engine = cx.clients.connect_engine()?;
    let started = inspected.started_at.unwrap_or(now) - SETTLING;
    let since = if has_ended { inspected.finished_at } else { None };
    is_up_since(&engine, since.unwrap_or(changed.max(started)), now)
}

/// Returns true if the change on probation includes a completed one-shot.
fn has_migrated(record: &Record, probation: &Probation) -> bool {
    probation.services.iter().any(|(project, names)| {
        let mut recorded =
            names.iter().filter_map(|name| record.service(&ServiceKey::new(project, name)));
        recorded.any(|service| service.completed)
    })
}

/// Makes `earlier` the current release, and quarantines the compose services that differ from it.
fn go_back(
    mut record: Record,
    faults: &[Fault],
    earlier: &Release,
    service: &Service,
    migrated: bool,
    now: DateTime<Utc>,
) -> Record {
    let mut keys = BTreeSet::new();
    for (project, recorded) in record.projects.iter().chain(&earlier.projects) {
        keys.extend(recorded.services.keys().map(|name| ServiceKey::new(project, name)));
    }
    for key in keys.into_iter().filter(|key| may_go_back(service, key, migrated)) {
        let current = record.service(&key);
        let previous =
            earlier.projects.get(&key.project).and_then(|p| p.services.get(&key.service));
        if current.zip(previous).is_some_and(|(current, previous)| current.runs_as(previous)) {
            continue;
        }
        let own = faults.iter().find(|fault| fault.key == key);
        let Some(fault) = own.or(faults.first()) else { continue };
        let entry = Quarantine {
            target: current.cloned().unwrap_or_default(),
            absent: current.is_none(),
            commit: record.commit.clone(),
            since: now,
            reason: fault.cause.to_string(),
            message: fault.message.clone(),
            with: own.is_none().then(|| fault.key.clone()),
            until: None,
            tries: 1,
            checked_locally: false,
        };
        record.quarantine(&key, entry);
        let services = &mut record.projects.entry(key.project).or_default().services;
        match previous {
            Some(previous) => services.insert(key.service, previous.clone()),
            None => services.remove(&key.service),
        };
    }
    record.release = earlier.id;
    earlier.commit.clone_into(&mut record.commit);
    record.probation = None;
    record.went_back = true;
    record
}
