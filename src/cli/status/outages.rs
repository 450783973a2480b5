//! Adds the health of the containers to the stored status. Without a daemon nobody heals one that is down,
//! so that may need a human.

use super::engine::{self, DEADLINE};
use crate::config::Config;
use crate::decide::answers::Health;
use crate::decide::outcome::Outcome;
use crate::problem::{Cause, Problem};
use crate::reconcile::{Incident, IncidentKind, find_incidents};
use crate::state::Record;
use crate::status::{Attention, HostStatus, ServiceStatus};

/// Adds the containers that are down now, and takes back the assurance that their service runs.
pub fn add(status: &mut HostStatus, config: Config) {
    let silence = engine::add_health(status, &config);
    let services = Vec::from_iter(status.services.iter().filter(|it| is_believed_to_run(it)));
    let names = Vec::from_iter(services.iter().map(|service| service.name.clone()));
    if status.live.is_some() || services.is_empty() {
        let stops =
            Vec::from_iter(services.iter().map(|it| Vec::from_iter(recorded_stops(&it.record))));
        for (name, stops) in names.iter().zip(stops) {
            stops.iter().for_each(|stop| report(status, name, stop));
        }
        return;
    }
    let problem = match silence.map_or_else(|| find(&config, &services), Err) {
        Ok(found) => return names.iter().for_each(|name| report_all(status, name, &found)),
        Err(problem) => problem,
    };
    status.needs_human.iter_mut().for_each(|part| part.meanwhile = None);
    if problem.cause != Cause::EngineNotRunning {
        status.warnings.push(problem.into());
    } else if status.needs_human.iter().all(|part| Cause::from_key(&part.reason) != problem.cause) {
        status.needs_human.push(problem.into());
    }
}

/// The stops on purpose that the last run has left alone, except those of a tool.
fn recorded_stops(record: &Record) -> impl Iterator<Item = Incident> {
    record.services().filter_map(|(key, known)| {
        let at = known.containers.iter().find_map(|id| record.stopped.get(id).copied())?;
        let by_tool = record.left_down.iter().any(|entry| entry.compose_service == key.service);
        let is_own = record.data.stopped.contains(&key);
        let what = if is_own { IncidentKind::StoppedForData } else { IncidentKind::Stopped };
        (!by_tool).then_some(Incident { compose_service: key.service, what, at: Some(at) })
    })
}

fn is_believed_to_run(service: &ServiceStatus) -> bool {
    let mut attempts = service.record.attempts.values().flatten();
    !service.record.projects.is_empty()
        && service.answers.change.is_none()
        && attempts.all(|(_, attempt)| attempt.ended)
        && !matches!(service.state().parse(), Ok(Outcome::Failed | Outcome::Paused))
}

/// Lists the incidents with the names of their services. Asks only about those that do not simply run.
fn find(config: &Config, services: &[&ServiceStatus]) -> Result<Vec<(String, Incident)>, Problem> {
    let mut suspects = Vec::new();
    for ServiceStatus { name, record, answers, .. } in services {
        let mut members = Vec::new();
        for (key, health) in answers.sight.iter().flat_map(|sight| &sight.health) {
            let runs = matches!(health, Health::Healthy | Health::Running | Health::Starting);
            // One of several replicas may be stopped beside those that run.
            if record.service(key).is_some_and(|it| !it.completed && (!runs || it.replicas > 1)) {
                members.push(key.service.clone());
            }
        }
        suspects.extend((!members.is_empty()).then(|| (name.clone(), record.clone(), members)));
    }
    engine::ask(config, DEADLINE, |clients, _| {
        let mut found = Vec::new();
        for (name, record, members) in suspects {
            let mut incidents = find_incidents(clients, &record)?;
            incidents.retain(|incident| members.contains(&incident.compose_service));
            found.extend(incidents.into_iter().map(|incident| (name.clone(), incident)));
        }
        Ok(found)
    })
}

/// Reports the incidents of one service. The stop of a tool is no outage.
fn report_all(status: &mut HostStatus, name: &str, found: &[(String, Incident)]) {
    let mut suspended = Vec::new();
    for (_, incident) in found.iter().filter(|(service, _)| service == name) {
        if let IncidentKind::Suspended(entry) = &incident.what {
            suspended.push(entry.clone());
        }
        report(status, name, incident);
    }
    status.update_suspended(name, suspended);
}

/// An outage needs a human unless a person caused it, or a timer will heal it.
fn report(status: &mut HostStatus, name: &str, incident: &Incident) {
    let can_wait = match incident.what {
        IncidentKind::Exited { runs: true, .. }
        | IncidentKind::Unhealthy
        | IncidentKind::Suspended(_) => return,
        IncidentKind::Stopped | IncidentKind::Paused => true,
        IncidentKind::Exited { .. } | IncidentKind::Gone => status.timer.is_some(),
        IncidentKind::StoppedForData => status.timer.is_some() || status.live.is_some(),
    };
    for part in status.needs_human.iter_mut().filter(|part| part.service.as_deref() == Some(name)) {
        part.meanwhile = None;
    }
    let message = format!("{} is down: {}", incident.compose_service, incident.what.describe());
    let resolution = format!(
        "`renew sync {name}` heals it, as far as `heal` and `mode` allow; else run \
         `renew compose {name} -- up -d`"
    );
    let part = Attention::new(Some(name), "down", message, resolution);
    let list = if can_wait { &mut status.warnings } else { &mut status.needs_human };
    list.push(Attention { since: incident.at, ..part });
}
