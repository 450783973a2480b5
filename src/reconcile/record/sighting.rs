//! Asks the engine what a failed or undecided run has left, for the status. Changes nothing.

use std::collections::BTreeSet;

use crate::decide::plan::{Reason, ServiceKey};
use crate::docker::engine::{Container, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::context::Context;
use crate::reconcile::report::ServiceReport;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::history::{SeenImage, Sighting};

/// Compares the containers of a service with its stored release.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be read.
pub(super) fn look(cx: &Context<'_>, report: &ServiceReport) -> Result<Sighting, Problem> {
    let record = cx.state.record(&report.name)?;
    let members = members(&record, report);
    let mut containers = Vec::new();
    for project in members.iter().map(|key| &key.project).collect::<BTreeSet<_>>() {
        containers.extend(cx.clients.engine()?.containers_with_outgoing(project)?);
    }
    containers.retain(|container| !is_temporary(&container.name));
    let mut seen = Sighting { release_runs: !members.is_empty(), ..Sighting::default() };
    for key in members {
        let own: Vec<&Container> = containers.iter().filter(|c| c.belongs_to(&key)).collect();
        let known = record.service(&key);
        let is_new = |one: &&&Container| known.is_none_or(|it| !it.containers.contains(&one.id.0));
        if let Some(new) = own.iter().find(is_new) {
            seen.release_runs = false;
            seen.images.push(image_of(new, &record));
        }
        if known.is_some_and(|known| known.completed || known.replicas == 0) {
            continue;
        }
        seen.release_runs &= !own.is_empty() && own.iter().all(|one| works(one));
        if own.iter().all(|one| one.state != State::Running) {
            seen.down.insert(key);
        }
    }
    Ok(seen)
}

/// The compose services of the release, and those that git adds and that have failed.
fn members(record: &Record, report: &ServiceReport) -> BTreeSet<ServiceKey> {
    let mut members = BTreeSet::new();
    for (project, recorded) in &record.projects {
        members.extend(recorded.services.keys().map(|name| ServiceKey::new(project, name)));
    }
    for action in report.actions.iter().filter(|action| action.reason != Reason::Orphan) {
        let key = action.key();
        let failed = record.quarantine.get(&key.project).and_then(|all| all.get(&key.service));
        let is_culprit = failed.into_iter().flatten().any(|one| one.holds() && one.with.is_none());
        if is_culprit || record.attempt(&key).is_some() {
            members.insert(key);
        }
    }
    members
}

fn works(container: &Container) -> bool {
    container.state == State::Running && !StatusText::Unhealthy.is_in(&container.status)
}

fn image_of(container: &Container, record: &Record) -> SeenImage {
    let (service, id) = (container.key(), container.image_id.0.clone());
    // The engine forgets the reference once that names another image.
    let goal = record.attempt(&service).map(|attempt| &attempt.goal);
    let declared = match goal.filter(|goal| goal.image_id == id) {
        Some(goal) => &goal.image,
        None => &container.image_ref,
    };
    SeenImage { declared: hide(declared), service, id }
}
