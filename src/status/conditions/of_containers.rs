//! The conditions that follow from the containers of a service. Without a daemon nobody heals one that is
//! down, so that may need a human.

use chrono::{DateTime, TimeDelta, Utc};

use super::circumstances::Circumstances;
use crate::status::condition_words::ConditionWords;
use crate::status::host::HostStatus;
use crate::status::service::ServiceStatus;
use renew_core::answers::{ComposeAnswer, Incident, IncidentKind};
use renew_core::decide::answers::Health;
use renew_core::decide::next_command::start_advice;
use renew_core::decide::plan::StopTool;
use renew_core::events::{LastingProblem, OpenProblem};
use renew_core::state::StoredKey::Known;
use renew_core::state::record::stops::Stop;
use renew_core::state::{LeftDown, Record};

/// A backup that keeps a container stopped for longer has probably died.
const BACKUP_MAX: TimeDelta = TimeDelta::hours(6);

/// The outages that nobody has caused on purpose, and that no timer will heal.
pub(super) fn down(service: &ServiceStatus, at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let urgent = outages(service, at.status).filter(|it| !can_wait(it, at.status));
    urgent.map(|outage| describe(service, &outage)).collect()
}

/// The other outages.
pub(super) fn stopped(service: &ServiceStatus, at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let harmless = outages(service, at.status).filter(|it| can_wait(it, at.status));
    harmless.map(|outage| describe(service, &outage)).collect()
}

/// The stops that renew respects, as long as none is overdue.
pub(super) fn stopped_on_purpose(
    service: &ServiceStatus,
    at: &Circumstances<'_>,
) -> Vec<ConditionWords> {
    let describe = |stop: &Stop| {
        let message = format!("{} was stopped on purpose, and stays down", stop.key.service);
        service.condition_words("down", message, start_advice(&service.name)).began(stop.since)
    };
    let is_overdue = overdue_stops(service, at).is_some();
    service.stops().iter().filter(|_| !is_overdue).map(describe).collect()
}

pub(super) fn overdue_stops(
    service: &ServiceStatus,
    at: &Circumstances<'_>,
) -> Option<ConditionWords> {
    let first = service.stops().iter().min_by_key(|stop| stop.since)?;
    let names = service.stops().iter().map(|stop| stop.key.service.clone()).collect();
    let (message, advice) = (Stop::describe_overdue(&names), start_advice(&service.name));
    let is_overdue = first.overdue_at() <= at.status.at && service.paused.is_none();
    is_overdue.then(|| service.condition_words(Stop::OVERDUE, message, advice).began(first.since))
}

/// A container has stayed unhealthy, and still is or may be.
pub(super) fn stays_unhealthy(
    service: &ServiceStatus,
    _: &Circumstances<'_>,
) -> Option<ConditionWords> {
    let open = announced(service).filter(|open| is_still_unhealthy(service, open))?;
    let names = Vec::from_iter(open.compose_services.iter().cloned()).join(" ");
    let advice = LastingProblem::advice_on_health(&service.name, &names);
    Some(
        service
            .condition_words(&open.problem.reason, &open.problem.message, advice)
            .began(open.problem.since),
    )
}

/// It is not unhealthy now, but its alert has not ended yet.
pub(super) fn was_unhealthy(
    service: &ServiceStatus,
    _: &Circumstances<'_>,
) -> Option<ConditionWords> {
    let open = announced(service).filter(|open| !is_still_unhealthy(service, open))?;
    let names = Vec::from_iter(open.compose_services.iter().cloned()).join(", ");
    let message = format!("{names} {}", LastingProblem::WAS_UNHEALTHY);
    let resolution = "the notice of its recovery comes once that has lasted for ten minutes";
    Some(service.condition_words("was_unhealthy", message, resolution))
}

fn announced(service: &ServiceStatus) -> Option<&OpenProblem> {
    service
        .unhealthy
        .as_ref()
        .filter(|_| service.paused.is_none() && !service.answers.is_deploying())
}

fn is_still_unhealthy(service: &ServiceStatus, open: &OpenProblem) -> bool {
    let Some(sight) = &service.answers.sight else { return open.well_since.is_none() };
    sight.incidents.iter().any(|(key, incident)| {
        incident.what == IncidentKind::Unhealthy && open.compose_services.contains(&key.service)
    })
}

pub(super) fn bad_health(service: &ServiceStatus, _: &Circumstances<'_>) -> Option<ConditionWords> {
    let health = service.answers.is_ailing().then(|| service.answers.health())?;
    let bad = service.answers.all().into_iter().filter(ComposeAnswer::is_ailing);
    let parts = bad.filter_map(|it| Some(format!("{} is {}", it.key?.service, it.health)));
    let resolution = format!("`renew why {}` says more", service.name);
    Some(service.condition_words(health.name(), Vec::from_iter(parts).join(", "), resolution))
}

/// The engine has not said how the containers of a release fare.
pub(super) fn unknown_health(
    service: &ServiceStatus,
    _: &Circumstances<'_>,
) -> Option<ConditionWords> {
    let is_unknown = service.record.is_release() && service.answers.health() == Health::Unknown;
    is_unknown
        .then(|| service.condition_words(Health::Unknown.name(), "its health is not known", ""))
}

pub(super) fn overdue_backups(
    service: &ServiceStatus,
    at: &Circumstances<'_>,
) -> Vec<ConditionWords> {
    let is_seen = seen_now(service, at.status).is_some();
    let last_poll = last_poll(service).filter(|_| !is_seen).unwrap_or(at.status.at);
    let is_overdue = |entry: &&LeftDown| is_overdue(entry, last_poll);
    let mut found = Vec::new();
    for LeftDown { compose_service: member, since, .. } in
        service.record.left_down.iter().filter(is_overdue)
    {
        let hours = BACKUP_MAX.num_hours();
        let message = format!("{member} has been stopped for a backup for more than {hours} hours");
        let resolution = format!(
            "look at the log of docker-volume-backup; if no backup runs, \
             `renew compose {} -- start {member}`",
            service.name
        );
        found.push(service.condition_words("backup_overdue", message, resolution).began(*since));
    }
    found
}

pub(super) fn failed_reruns(service: &ServiceStatus, _: &Circumstances<'_>) -> Vec<ConditionWords> {
    let describe = |entry: &LeftDown| {
        let (name, member) = (&service.name, &entry.compose_service);
        let resolution = format!("look at `renew compose {name} -- logs {member}`");
        service.condition_words("rerun_failed", entry.describe(), resolution).began(entry.since)
    };
    service.record.left_down.iter().filter(|it| it.stopped_by.is_none()).map(describe).collect()
}

/// Returns true if nothing speaks against the last run's word that the release runs.
pub(super) fn is_known_to_run(service: &ServiceStatus, at: &Circumstances<'_>) -> bool {
    !at.have_runs_stopped
        && at.doubt().is_none()
        && !service.answers.is_ailing()
        && service.stops().is_empty()
        && outages(service, at.status).next().is_none()
}

/// The stops of tools that the engine shows; `None` if those of the record stand.
pub fn suspensions(service: &ServiceStatus, host: &HostStatus) -> Option<Vec<LeftDown>> {
    let entries = seen_now(service, host)?.filter_map(|incident| match &incident.what {
        IncidentKind::Suspended(entry) => {
            // What the last run found overdue stays so until the container is seen running.
            let mut stored = service.record.left_down.iter();
            let overdue = stored.find(|it| {
                it.compose_service == entry.compose_service
                    && last_poll(service).is_some_and(|at| is_overdue(it, at))
            });
            Some(overdue.unwrap_or(entry).clone())
        }
        _ => None,
    });
    Some(entries.collect())
}

/// The time at which a run last saw the containers.
fn last_poll(service: &ServiceStatus) -> Option<DateTime<Utc>> {
    service.last_run.map(|run| run.at).or(service.since())
}

fn is_overdue(entry: &LeftDown, at: DateTime<Utc>) -> bool {
    entry.stopped_by == Some(Known(StopTool::Backup)) && at - entry.since > BACKUP_MAX
}

/// The containers that should run and do not. A stop that has a condition of its own is no outage. A daemon
/// heals at once, so beside it only the stops count that its last run has left alone.
fn outages(service: &ServiceStatus, host: &HostStatus) -> impl Iterator<Item = Incident> {
    use IncidentKind::{Exited, Suspended, Unhealthy};
    let mut all = Vec::from_iter(seen_now(service, host).into_iter().flatten().cloned());
    if host.live.is_some() && service.is_believed_to_run() {
        all.extend(recorded_stops(&service.record));
    }
    all.retain(|it| service.stops().iter().all(|stop| stop.key.service != it.compose_service));
    all.into_iter()
        .filter(|it| !matches!(it.what, Exited { runs: true, .. } | Unhealthy | Suspended(_)))
}

/// The incidents of the compose services that should run; `None` unless the poll of the engine decides.
fn seen_now<'s>(
    service: &'s ServiceStatus,
    host: &HostStatus,
) -> Option<impl Iterator<Item = &'s Incident> + use<'s>> {
    let sight = service.answers.sight.as_ref();
    let sight = sight.filter(|_| host.live.is_none() && service.is_believed_to_run())?;
    Some(sight.incidents.iter().filter_map(|(key, incident)| {
        let runs =
            matches!(sight.health[key], Health::Healthy | Health::Running | Health::Starting);
        let past = service.record.service(key)?;
        // One of several replicas may be stopped beside those that run.
        (!past.completed && (!runs || past.replicas > 1)).then_some(incident)
    }))
}

/// The stops on purpose that the last run has left alone, except those of a tool.
fn recorded_stops(record: &Record) -> impl Iterator<Item = Incident> {
    record.services().filter_map(|(key, known)| {
        let at = known.containers.iter().find_map(|id| record.stopped_by_hand.get(id).copied())?;
        let by_tool = record.left_down.iter().any(|entry| entry.compose_service == key.service);
        let is_respected = record.stops().iter().any(|stop| stop.key == key);
        let is_own = record.data.stopped.contains(&key);
        let what = if is_own { IncidentKind::StoppedForData } else { IncidentKind::Stopped };
        (!by_tool && !is_respected).then_some(Incident {
            compose_service: key.service,
            what,
            at: Some(at),
        })
    })
}

/// Returns true if a person has caused an outage, or if a run will end it.
fn can_wait(outage: &Incident, host: &HostStatus) -> bool {
    matches!(outage.what, IncidentKind::Stopped | IncidentKind::Paused)
        || host.timer.is_some()
        || host.live.is_some()
}

fn describe(service: &ServiceStatus, outage: &Incident) -> ConditionWords {
    let name = &service.name;
    let message = format!("{} is down: {}", outage.compose_service, outage.what.describe());
    let resolution = match outage.what {
        IncidentKind::Paused => format!("no run thaws it; `renew compose {name} -- unpause` does"),
        _ => format!(
            "`renew sync {name}` heals it, as far as `heal` and `mode` allow; else run \
             `renew compose {name} -- up -d`"
        ),
    };
    ConditionWords { since: outage.at, ..service.condition_words("down", message, resolution) }
}
