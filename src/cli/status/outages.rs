//! Adds the containers that are down to the stored status. Without a daemon nobody has looked at
//! them since the last run, so the engine is asked. Does not wait long for it.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::cli::clients::clients;
use crate::config::Config;
use crate::decide::outcome::Outcome;
use crate::docker::engine::State;
use crate::problem::{Cause, Problem};
use crate::reconcile::{Incident, IncidentKind, find_incidents};
use crate::state::Record;
use crate::status::{Attention, HostStatus, ServiceStatus};
use crate::sys::clock::SystemClock;
use crate::sys::stop::Stop;

/// After this time the stored status is shown, with a warning.
const DEADLINE: Duration = Duration::from_secs(10);

/// Adds the containers that are down now, and takes back the assurance that their service runs.
pub fn add(status: &mut HostStatus, config: Config) {
    let services = status.services.iter().filter(|service| is_believed_to_run(service));
    let records: Vec<_> = services.map(|one| (one.name.clone(), one.record.clone())).collect();
    if status.live.is_some() || records.is_empty() {
        for (name, record) in &records {
            recorded_stops(record).for_each(|stop| report(status, name, &stop));
        }
        return;
    }
    let names: Vec<String> = records.iter().map(|(name, _)| name.clone()).collect();
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::spawn(move || drop(sender.send(find(&config, &records))));
    let problem = match receiver.recv_timeout(DEADLINE).unwrap_or_else(|_| Err(silence())) {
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

fn silence() -> Problem {
    let limit = DEADLINE.as_secs();
    let message = format!("the engine gave no answer in {limit} s, so no container was checked");
    Problem::engine(Cause::Engine, message, "check `docker ps` and `journalctl -u docker`")
}

fn is_believed_to_run(service: &ServiceStatus) -> bool {
    let mut attempts = service.record.attempts.values().flatten();
    !service.record.projects.is_empty()
        && attempts.all(|(_, attempt)| attempt.ended)
        && !matches!(service.state().parse(), Ok(Outcome::Failed | Outcome::Paused))
}

/// Lists the incidents with the names of their services. One request is enough if all containers run.
fn find(config: &Config, records: &[(String, Record)]) -> Result<Vec<(String, Incident)>, Problem> {
    let clock = SystemClock::default();
    let clients = clients(&clock, config, Stop::default());
    let listed = clients.engine()?.running_containers()?.into_iter();
    let running: BTreeSet<_> =
        listed.filter(|one| one.state == State::Running).map(|one| one.id.0).collect();
    let mut found = Vec::new();
    for (name, record) in records {
        let mut suspects = BTreeSet::new();
        for (member, known) in record.projects.values().flat_map(|project| &project.services) {
            if !known.completed && !known.containers.is_subset(&running) {
                suspects.insert(member);
            }
        }
        if !suspects.is_empty() {
            let mut incidents = find_incidents(&clients, record)?;
            incidents.retain(|incident| suspects.contains(&incident.compose_service));
            found.extend(incidents.into_iter().map(|incident| (name.clone(), incident)));
        }
    }
    Ok(found)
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
