//! Starts the stopped containers of a service that can have no ordinary run, because git fails or a
//! newer renew wrote its record (its state file). Without this, a container that is down would stay
//! down for as long as that trouble lasts.
//!
//! There is no plan to go by, so this creates no container and writes no file.

use std::collections::BTreeMap;

use crate::clients::Clients;
use crate::config::{Heal, Mode, Service};
use crate::docker::engine::State;
use crate::problem::Problem;
use crate::reconcile::observe::condition::{suspended_by, was_stopped};
use crate::reconcile::observe::orphans::is_stopped_orphan;
use crate::reconcile::preflight::vanished;
use crate::state::{Record, StateDir, pause};

/// Starts the stopped containers whose ids occur in the text of the record, which works even if the
/// record cannot be parsed.
///
/// A container that exited with 0 and has no health check or restart policy may be a one-shot, and
/// stays as it is. So does a container that another tool has stopped on purpose, as for a backup.
pub fn start_stopped(
    clients: &Clients<'_>,
    state: &StateDir,
    service: &Service,
) -> Result<(), Problem> {
    let (engine, record_text) = (clients.engine()?, state.record_text(service.name.as_str())?);
    let parsed_record = state.record(service.name.as_str());
    let completed: Vec<_> = parsed_record
        .iter()
        .flat_map(Record::services)
        .filter(|it| it.1.completed)
        .map(|it| it.0)
        .collect();
    for container in engine.all_compose_containers()? {
        let policy = service.for_compose_service(&container.compose_service);
        // An exited container is started if all of this holds:
        //
        // - renew may heal it, it is no orphan that renew has stopped, and the record has its id.
        // - It is not a one-shot that is done, by the record or by its exit and settings.
        // - `heal` covers every stop, or the container is known not to have been stopped on
        //   purpose.
        // - No other tool keeps it stopped, and no source of its mounts has vanished.
        if container.state == State::Exited
            && policy.mode == Mode::Apply
            && policy.planner.heal != Heal::Nothing
            && !is_stopped_orphan(state, &container)
            && record_text.contains(container.id.as_str())
            && let Some(stopped) = engine.inspect(&container.id)?
            && !completed.contains(&container.key())
            && (!stopped.has_succeeded()
                || stopped.healthcheck.is_some()
                || stopped.is_due_for_restart())
            && (policy.planner.heal == Heal::All
                || parsed_record
                    .as_ref()
                    .is_ok_and(|it| was_stopped(clients, &stopped, &it.stopped) == Ok(false)))
            && suspended_by(clients, &stopped, &BTreeMap::new())?.is_none()
            && vanished::of_container(engine, &container)?.is_empty()
        {
            log::info!("{}: start {} (stopped)", service.name, container.compose_service);
            engine.start(&container.id)?;
        }
    }
    Ok(())
}

/// Starts the stopped containers of the `services` when a failure of git has kept their runs from
/// beginning. A service is left alone if its folder has left git, if it is paused, or if it is in
/// the middle of a change, a snapshot or a restore.
pub fn without_git(clients: &Clients<'_>, state: &StateDir, services: &[&Service]) {
    for service in
        services.iter().filter(|it| !it.is_leaving() && state.has_record(it.name.as_str()))
    {
        let name = service.name.as_str();
        if let Ok(_lock) = state.check().and_then(|()| state.lock(name))
            && matches!(pause::active(state, name, clients.clock.now()), Ok(None))
            && state.record(name).is_ok_and(|it| it.attempts.is_empty() && !it.has_open_stop())
            && let Err(problem) = start_stopped(clients, state, service)
        {
            log::warn!("{name}: {problem}");
        }
    }
}
