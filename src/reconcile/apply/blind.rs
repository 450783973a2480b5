//! Heals a service whose record a newer renew wrote. Creates no container and writes no file.

use std::collections::BTreeMap;

use crate::config::{Heal, Mode, Service};
use crate::docker::engine::State;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::observe::condition::suspended_by;
use crate::reconcile::preflight::vanished;

/// Starts the stopped containers whose ids the record mentions. One that ended well and has no
/// health check may be a one-shot, and stays as it is. So does one that a tool has stopped.
pub fn start_stopped(cx: &Context<'_>, service: &Service) -> Result<(), Problem> {
    let (engine, record) = (cx.clients.engine()?, cx.state.record_text(service.name.as_str())?);
    for container in engine.all_compose_containers()? {
        let policy = service.for_compose_service(&container.compose_service);
        if container.state == State::Exited
            && (policy.mode, policy.planner.heal) == (Mode::Apply, Heal::All)
            && record.contains(container.id.as_str())
            && let Some(stopped) = engine.inspect(&container.id)?
            && (!stopped.has_succeeded() || stopped.healthcheck.is_some())
            && suspended_by(cx.clients, &stopped, &BTreeMap::new())?.is_none()
            && vanished::of_container(engine, &container)?.is_empty()
        {
            log::info!("{}: start {} (stopped)", service.name, container.compose_service);
            engine.start(&container.id)?;
        }
    }
    Ok(())
}
