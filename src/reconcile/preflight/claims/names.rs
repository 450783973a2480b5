//! Checks that the name of a new container is free. Compose notices a conflict only after it has
//! removed the old container.

use super::Claim;
use crate::preflight::lookup::{Candidate, Preflight, describe_container};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::ContainerId;
use renew_stacks::model::variables::plain;

/// Reports a container of another compose service that has the name and keeps it.
pub(in crate::preflight) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let wanted = match candidate.declared.container_name() {
        Some(fixed) => plain(fixed),
        // Compose chooses the numbers of further containers itself.
        None if preflight.observation.containers_of(&candidate.key).next().is_some() => {
            return Ok(None);
        }
        None => format!("{}-{}-1", candidate.key.project, candidate.key.service),
    };
    let id = ContainerId(wanted.clone());
    let Some(found) = preflight.clients.engine()?.inspect(&id)? else { return Ok(None) };
    // The engine also finds a container by its id, so the name is compared. The name is free if its
    // holder is removed, is the candidate's own, or is replaced by one with another name.
    let stays = found.name == wanted && !preflight.is_removed(&found.id);
    let claim = Claim::Name(wanted.clone());
    if !stays || candidate.owns(&found.labels) || preflight.gives_up(&found.labels, &claim) {
        return Ok(None);
    }
    let holder = describe_container(&found.id, &found.labels);
    Ok(Some(Problem::engine(
        Cause::NameTaken,
        format!("{} needs the container name {wanted}, which {holder} has", candidate.name()),
        format!("`docker rename {wanted} OTHER`, remove it, or choose another `container_name:`"),
    )))
}
