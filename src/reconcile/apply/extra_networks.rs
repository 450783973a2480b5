//! Joins new containers, before their first start, to the networks that their predecessors had got
//! by `docker network connect`. Compose does not know of these networks, so a proxy that was
//! connected to another stack by hand would lose that stack with each update.

use super::work::StackWork;
use crate::observe::extra_networks::{Fate, is_for};
use renew_base::problem::Problem;
use renew_clients::docker::engine::{EngineError, State, connect};
use renew_core::state::record::extra_network::{ExtraNetwork, Heir};

/// Lists the networks that new containers of these compose services are to get. An entry whose heir
/// is not the `Successor` is only kept for a rollback.
pub(super) fn owed<'w>(work: &StackWork<'w>, names: &[&str]) -> Vec<&'w ExtraNetwork> {
    let mut owed = Vec::from_iter(work.apply.extra_networks);
    owed.retain(|it| {
        it.heir == Heir::Successor && names.iter().any(|name| it.key == work.key(name))
    });
    owed
}

/// Joins the containers of these compose services that have never run. If the engine refuses a
/// network, the container starts without it, since a rollback would fare no better. The end of the
/// run reports that.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn join(work: &StackWork<'_>, names: &[&str]) -> Result<(), Problem> {
    let owed = owed(work, names);
    if owed.is_empty() {
        return Ok(());
    }
    let engine = work.apply.clients.engine()?;
    for container in engine.containers(work.stack.project())? {
        for extra in owed.iter().filter(|it| is_for(it, &container)) {
            // There are no settings if the network is not to be joined, as when it is gone or git
            // declares it.
            if container.state == State::Created
                && !container.networks.iter().any(|it| it.name == extra.name)
                && let Some(settings) = Fate::of(extra, work.apply.stacks, engine)?.settings(extra)
            {
                match connect(engine, &container, &extra.name, &settings) {
                    Err(refusal @ EngineError::Refused { .. }) => {
                        log::warn!("{} cannot join {}: {refusal}", container.name, extra.name);
                    }
                    joined => joined?,
                }
            }
        }
    }
    Ok(())
}
