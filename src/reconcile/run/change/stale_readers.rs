//! Restarts the containers of other stacks that still read a folder which a restore has replaced.
//!
//! A mount keeps the folder that it got at the start of its container. So a backup would go on reading
//! the data that was set aside. The restore stores these containers in the record, and the restart
//! follows once the service itself runs again, since a proxy may not start without it. After a kill,
//! the next run does that.

use crate::apply::restart;
use crate::report::ServiceReport;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_core::config::Mode;
use renew_core::state::pause;
use renew_core::state::snapshots::StaleReader;

/// Restarts the stale readers of the `record`. Those that have to wait stay in it.
pub fn restart(scope: RunScope<'_>, record: &mut LockedRecord<'_>, report: &mut ServiceReport) {
    for (id, reader) in record.data.stale_readers.clone() {
        let name = &reader.name;
        match restart_one(scope, &id, &reader) {
            Ok(Restart::Needless) => {}
            Ok(Restart::Done) => {
                report.notes.push(format!("{name} was restarted, and reads the restored data"));
            }
            // The status names it meanwhile.
            Ok(Restart::Postponed) => continue,
            Err(problem) => {
                let message = format!("{name} could not be restarted: {}", problem.message);
                let resolution = format!("run `docker restart {name}`");
                report.warn(Problem::engine(Cause::StaleReader, message, resolution));
                continue;
            }
        }
        record.data.stale_readers.remove(&id);
    }
}

enum Restart {
    /// The container has stopped, or has been started since.
    Needless,
    Postponed,
    Done,
}

fn restart_one(scope: RunScope<'_>, id: &str, reader: &StaleReader) -> Result<Restart, Problem> {
    let engine = scope.cx.clients.engine()?;
    let seen = engine.inspect(&ContainerId(id.to_owned()))?;
    if !seen.is_some_and(|seen| seen.has_process() && seen.started_at == reader.started_at) {
        return Ok(Restart::Needless);
    }
    let listed = engine.with_ids(&[id.to_owned()].into())?;
    let Some(container) = listed.iter().find(|container| container.id.0 == id) else {
        return Ok(Restart::Needless);
    };
    if must_wait(scope, container)? {
        return Ok(Restart::Postponed);
    }
    restart::reader(engine, container)?;
    Ok(Restart::Done)
}

/// Returns true if a restart would overrule a person, begin a job anew, or spoil the verification of
/// another change.
fn must_wait(scope: RunScope<'_>, container: &Container) -> Result<bool, Problem> {
    if container.state == State::Paused || !container.is_lasting() {
        return Ok(true);
    }
    let (cx, key) = (scope.cx, container.key());
    for owner in cx.worktree.ownership().container_owners(&key) {
        let record = cx.state.record(owner)?;
        let is_observed = cx.config.service(owner).is_some_and(|service| {
            let service = service.with_settings(&record.settings.latest);
            service.for_compose_service(&key.service).mode == Mode::Observe
        });
        if is_observed
            || record.attempt(&key).is_some_and(|attempt| !attempt.ended)
            || pause::active(&cx.state, owner, scope.now())?.is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}
