//! Starts the stopped containers of a service that can have no ordinary run, because git fails or a
//! newer renew wrote its record (its state file). Without this, a container that is down would stay
//! down for as long as that trouble lasts.
//!
//! There is no plan to go by, so this creates no container and writes no file.

use std::collections::BTreeMap;

use crate::context::pass_facts::PassFacts;
use crate::observe::condition::{suspended_by, was_stopped_on_purpose};
use crate::observe::orphans::is_stopped_orphan;
use crate::observe::stops::Stops;
use crate::preflight::vanished;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, State};
use renew_core::config::{Heal, Mode, Service};
use renew_core::state::{Record, StateDir, pause};

/// Starts the stopped containers whose ids occur in the text of the record, which works even if the
/// record cannot be parsed.
///
/// A container that exited with 0 and has no health check or restart policy may be a one-shot, and
/// stays as it is. So does a container that a person or a tool has stopped on purpose.
pub fn start_stopped(
    clients: &Clients<'_>,
    facts: &PassFacts,
    state: &StateDir,
    service: &Service,
) -> Result<(), Problem> {
    let (engine, record_text) = (clients.engine()?, state.record_text(service.name.as_str())?);
    let record = state.record(service.name.as_str()).ok();
    let unreadable = Record::default();
    let stops = Stops::new(clients, record.as_ref().unwrap_or(&unreadable));
    for container in engine.all_compose_containers()? {
        let policy = service.for_compose_service(&container.compose_service);
        let may_heal = policy.mode == Mode::Apply && policy.planner.heal != Heal::Nothing;
        if container.state != State::Exited
            || !may_heal
            || is_stopped_orphan(state, &container)
            || !record_text.contains(container.id.as_str())
        {
            continue;
        }
        let Some(details) = engine.inspect(&container.id)? else { continue };
        let is_known_crash = |record: &Record| {
            was_stopped_on_purpose(clients, &details, &record.stopped_by_hand) == Ok(false)
        };
        let is_wanted = match policy.planner.heal {
            Heal::Faults => stops.of_exited(&container.key(), &details)?.is_none(),
            Heal::All => true,
            Heal::Crashed | Heal::Nothing => record.as_ref().is_some_and(is_known_crash),
        };
        let no_recorded_stops = BTreeMap::new();
        if !is_finished_one_shot(&container, &details, record.as_ref())
            && is_wanted
            && suspended_by(clients, facts, &details, &no_recorded_stops)?.is_none()
            && vanished::of_container(engine, &container)?.is_empty()
        {
            log::info!("{}: start {} (stopped)", service.name, container.compose_service);
            engine.start(&container.id)?;
        }
    }
    Ok(())
}

/// Goes by the record, or else by the container's exit and settings.
fn is_finished_one_shot(
    container: &Container,
    details: &Inspected,
    record: Option<&Record>,
) -> bool {
    let recorded = record.and_then(|record| record.service(&container.key()));
    recorded.is_some_and(|it| it.completed)
        || (details.has_succeeded()
            && details.healthcheck.is_none()
            && !details.is_due_for_restart())
}

/// Starts the stopped containers of the `services` when a failure of git has kept their runs from
/// beginning. A service is left alone if its folder has left git, if it is paused, or if it is in
/// the middle of a change, a snapshot or a restore.
pub fn start_stopped_without_git(
    clients: &Clients<'_>,
    facts: &PassFacts,
    state: &StateDir,
    services: &[&Service],
) {
    for service in
        services.iter().filter(|it| !it.has_left_git() && state.has_record(it.name.as_str()))
    {
        let name = service.name.as_str();
        if let Ok(_lock) = state.check().and_then(|()| state.lock(name))
            && matches!(pause::active(state, name, clients.clock.now()), Ok(None))
            && state.record(name).is_ok_and(|it| it.attempts.is_empty() && !it.has_open_stop())
            && let Err(problem) = start_stopped(clients, facts, state, service)
        {
            log::warn!("{name}: {problem}");
        }
    }
}
