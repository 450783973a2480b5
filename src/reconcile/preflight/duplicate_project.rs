//! Detects, before the first container of a compose service is created, that its stack already runs
//! under another project name or in a swarm.
//!
//! If somebody started the stack with `docker compose -p old up`, renew would not see those
//! containers as its own, and a second `db` would write the same data.

use super::claims::holders::mounting;
use super::lookup::{Candidate, Preflight};
use super::same_folder;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::State;
use renew_clients::docker::swarm;
use renew_core::decide::plan::ServiceKey;
use renew_stacks::model::storage::data::{writes, written_by};

/// Reports a container of an undeclared project that has the candidate's service name and writes
/// all its data. Applies only to a compose service that is created for the first time.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let ServiceKey { project, service: name } = &candidate.key;
    // A compose service is known if it has a container, or renew has deployed it before.
    let is_known = preflight.observation.containers_of(&candidate.key).next().is_some()
        || preflight.observation.record.service(&candidate.key).is_some();
    let may_be_swarmed = !is_known && preflight.clients.info().is_some_and(|info| info.in_a_swarm);
    if may_be_swarmed && swarm::stacks(preflight.running()?).contains(project.as_str()) {
        return Ok(Some(swarm::refusal(project)));
    }
    let data = writes(candidate.model(), candidate.declared);
    if is_known || data.is_empty() {
        return Ok(None);
    }
    let mounting = mounting(preflight.clients, &data)?;
    let twin = mounting.iter().find(|other| {
        let theirs = written_by(other);
        other.compose_service == *name
            && matches!(other.state, State::Running | State::Paused | State::Restarting)
            && !other.project.is_empty()
            && other.project != *project
            && !preflight.is_leaving(&other.id)
            && !same_folder::is_accepted(preflight, project, &other.project)
            && data.iter().all(|place| theirs.contains(place))
    });
    let Some(twin) = twin else { return Ok(None) };
    // A configuration that declares both projects shares the data on purpose. The check also passes
    // if the declarations of the other services are not available.
    let Some((cx, _)) = preflight.in_pass else { return Ok(None) };
    if cx.declared_here().map_or(true, |all| all.contains_key(&twin.project)) {
        return Ok(None);
    }
    let (theirs, id) = (&twin.project, twin.id.short());
    Ok(Some(Problem::engine(
        Cause::RunsAlready,
        format!(
            "{name} runs already, in project {theirs} ({id}), and writes {}, as this one would",
            data[0]
        ),
        format!(
            "set compose_project_name to {theirs}, which adopts the running containers; or take \
             them down first: `docker compose -p {theirs} down`"
        ),
    )))
}
