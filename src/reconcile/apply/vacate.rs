//! Takes containers off their data: stops them for a snapshot, so that nothing writes while the
//! data is copied, and removes them for a restore, which exchanges the folders that they mount.
//!
//! An owner is a compose service that mounts the data writable.

use std::collections::BTreeSet;
use std::time::Duration;

use super::remove::stop_and_remove;
use crate::context::Context;
use crate::observe::condition::KILLED;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, State, create_stand_in, is_stand_in};
use renew_clients::docker::temporary_name::{real_name, temporary_name};
use renew_core::config::value::duration::show;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;
use renew_stacks::model::STOP_GRACE;
use renew_stacks::model::storage::data::is_anonymous;
use renew_stacks::model::views::ServiceView;

/// The least time that an owner gets to stop if its own version does not change. Nobody has chosen
/// its `stop_grace_period` with such a stop in mind.
const OWNER_GRACE: Duration = Duration::from_secs(60);

/// Stops the `containers` in their order. Notes each stop in the record, because an exit with 0
/// would otherwise pass for the end of a one-shot. Returns a warning for each container that had to
/// be killed.
///
/// # Errors
/// When the engine refuses or does not answer.
pub fn stop(
    cx: &Context<'_>,
    record: &mut Record,
    containers: &[Container],
    unchanged_owners: &BTreeSet<ServiceKey>,
) -> Result<Vec<Problem>, Problem> {
    let (engine, mut warnings) = (cx.clients.engine()?, Vec::new());
    for container in containers {
        let key = container.key();
        let least = if unchanged_owners.contains(&key) { OWNER_GRACE } else { Duration::ZERO };
        let grace = grace(record, &key).max(least);
        cx.facts.add_own_stop(&container.id.0);
        engine.stop(&container.id, grace)?;
        let Some(seen) = engine.inspect(&container.id)? else { continue };
        record.stopped_by_hand.extend(seen.finished_at.map(|at| (container.id.0.clone(), at)));
        if seen.exit_code == KILLED && container.state == State::Running {
            let message = format!(
                "{} did not stop within {} and was killed, so it may have lost what it had not saved; \
                 it needs a longer stop_grace_period",
                key.service,
                show(grace)
            );
            warnings.push(Problem::engine(
                Cause::StopKilled,
                message,
                "set that in the compose file",
            ));
        }
    }
    Ok(warnings)
}

/// Removes the containers that the record lists for a restore, the newest first.
///
/// Compose passes anonymous volumes on only from an existing container. So a container that has
/// some leaves a stand-in: an idle container with just those volumes, which compose takes for the
/// old replica.
///
/// # Errors
/// When the engine refuses or does not answer.
pub fn remove(clients: &Clients<'_>, record: &Record) -> Result<(), Problem> {
    let engine = clients.engine()?;
    let mut all = engine.all_compose_containers()?;
    all.retain(|container| record.data.removed.contains(&container.key()));
    all.sort_by_key(|container| container.created);
    let (stand_ins, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| is_stand_in(it));
    let mut with_stand_in: BTreeSet<_> = stand_ins.iter().map(|it| (it.key(), it.number)).collect();
    for container in others.into_iter().rev() {
        let key = container.key();
        let anonymous: Vec<_> =
            container.mounts.iter().filter(|it| is_anonymous(&it.name)).collect();
        // A stand-in is needed only if the release has this compose service, and it is no completed
        // one-shot. Each replica gets one at most, even after a killed run.
        let returns = record.service(&key).is_some_and(|past| !past.completed);
        if returns && !anonymous.is_empty() && with_stand_in.insert((key.clone(), container.number))
        {
            create_stand_in(engine, container, &stand_in_name(container), &anonymous)?;
        }
        stop_and_remove(engine, &container.id, grace(record, &key))?;
    }
    Ok(())
}

/// Names a stand-in like a half-made replacement of compose, so that the next `up` takes it for the
/// container itself.
fn stand_in_name(container: &Container) -> String {
    let name = real_name(&container.name).unwrap_or(&container.name).to_owned();
    temporary_name(&Container { name, ..container.clone() })
}

fn grace(record: &Record, key: &ServiceKey) -> Duration {
    record.service(key).map_or(STOP_GRACE, |past| ServiceView::recorded(past).stop_grace())
}
