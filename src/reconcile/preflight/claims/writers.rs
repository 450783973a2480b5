//! Finds the data (volumes and host paths) that a new container would begin to write, and the other
//! containers that can write it. Docker lets two databases open one folder, so
//! `run::admit::writers` uses these lookups to make the second one wait. Changes nothing.

use super::holders::mounting;
use crate::observe::Observation;
use crate::observe::orphans::is_stopped_orphan;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{ServiceRecord, StateDir};
use renew_stacks::model::Model;
use renew_stacks::model::storage::data::{Data, reaches, written_by};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::own;

/// The data of a `definition` that no container of the compose service has now.
pub fn unmounted(
    key: &ServiceKey,
    model: Model<'_>,
    definition: ServiceView<'_>,
    observation: &Observation,
) -> Vec<Data> {
    // renew's own mounts only show it the host. A job is there to work on the data of others.
    if own::key().as_ref() == Some(key) || definition.is_job() {
        return Vec::new();
    }
    let mounted = Vec::from_iter(observation.holders_of(key).flat_map(written_by));
    let mut data = reaches(model, definition);
    data.retain(|place| !mounted.iter().any(|it| it.contains(place)));
    data
}

/// Like `unmounted`, but also leaves out the data that the compose service has in its current
/// release. A compose service that has lost its container may have shared that data all along.
pub fn new_to(
    key: &ServiceKey,
    model: Model<'_>,
    definition: ServiceView<'_>,
    observation: &Observation,
) -> Vec<Data> {
    let wrote = observation.record.service(key).map(written_in).unwrap_or_default();
    let mut data = unmounted(key, model, definition, observation);
    data.retain(|place| !wrote.iter().any(|it| it.contains(place)));
    data
}

/// The data that a recorded compose service can write.
pub fn written_in(past: &ServiceRecord) -> Vec<Data> {
    reaches(Model::new(&past.definition), ServiceView::recorded(past))
}

/// Lists the compose containers that can write some of this `data` or a folder around it, each with
/// the data as it mounts it. A container that has exited counts, since somebody may start it. An
/// orphan that renew has stopped does not.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn of(
    clients: &Clients<'_>,
    state: &StateDir,
    data: &[Data],
) -> Result<Vec<(Container, Data)>, Problem> {
    let overlapping = |container: &Container| {
        let mut theirs = written_by(container);
        theirs.retain(|place| data.iter().any(|it| it.overlaps(place)));
        theirs
    };
    // The engine's filter finds only the very same path, and would miss `/srv` when asked for
    // `/srv/db`. So the mounted folders above and below it are added, from an earlier list of all
    // containers (a poll) if there is one.
    let mut asked = data.to_vec();
    if data.iter().any(|place| matches!(place, Data::Path(_)))
        && let Some(poll) = clients.round.earlier_poll(clients.clock)
    {
        asked.extend(poll.all_containers(clients.engine()?)?.iter().flat_map(overlapping));
    }
    let mut found = Vec::new();
    for container in mounting(clients, &asked)? {
        if container.is_of_a_service()
            && !container.project.is_empty()
            && !is_stopped_orphan(state, &container)
        {
            found.extend(overlapping(&container).into_iter().map(|it| (container.clone(), it)));
        }
    }
    Ok(found)
}
