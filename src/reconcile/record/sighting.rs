//! Asks the engine what a failed or undecided run has left, for the status. Changes nothing.

use std::collections::BTreeSet;

use crate::decide::plan::{Reason, ServiceKey};
use crate::docker::engine::{Container, State};
use crate::docker::temporary_name::is_temporary;
use crate::events::Serving;
use crate::problem::foreign::engine::StatusText;
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::observe::checks::runs_unchecked;
use crate::reconcile::report::ServiceReport;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::history::{SeenImage, Sighting};

/// Compares the containers of a service with its stored release. Also says in a sentence what runs.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be read.
pub(super) fn look(
    cx: &Context<'_>,
    report: &ServiceReport,
) -> Result<(Sighting, (Serving, String)), Problem> {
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
            // After a failure in an overlap, two versions may run side by side.
            let is_other =
                |it: &&&Container| it.state == State::Running && it.image_id != new.image_id;
            seen.images.extend(own.iter().find(is_other).map(|other| image_of(other, &record)));
        }
        if known.is_some_and(|known| known.completed || known.replicas == 0) {
            continue;
        }
        seen.release_runs &= !own.is_empty() && own.iter().all(|one| works(&record, one));
        if own.iter().all(|one| one.state != State::Running) {
            seen.down.insert(key);
        }
    }
    Ok((seen, runs_now(&record, report, &containers)))
}

/// Says if users are hurt. They miss neither a one-shot nor a compose service that is new.
fn runs_now(
    record: &Record,
    report: &ServiceReport,
    containers: &[Container],
) -> (Serving, String) {
    let (name, mut down, mut failing, mut new) = (&report.name, Vec::new(), Vec::new(), Vec::new());
    let mut is_unproven = false;
    // One that the release has scaled to 0 is missed if git wants it back, or if nothing else runs.
    let is_wanted = |key: &ServiceKey| {
        report.actions.iter().any(|it| it.belongs_to(key) && !it.is_quiet())
            || containers.iter().all(|it| it.state != State::Running)
    };
    let lasting = record.services().filter(|(_, past)| !past.completed);
    for (key, past) in lasting.filter(|(key, past)| past.replicas > 0 || is_wanted(key)) {
        let mut running =
            containers.iter().filter(|it| it.belongs_to(&key) && it.state == State::Running);
        let is_changed = record.attempt(&key).is_some_and(|attempt| !attempt.has_goal(past));
        match running.clone().find(|it| past.containers.contains(&it.id.0)).or(running.next()) {
            None => down.push(key.service),
            Some(one) if !works(record, one) => failing.push(key.service),
            Some(one) if !past.containers.contains(&one.id.0) && is_changed => {
                new.push(key.service)
            }
            Some(_) => is_unproven |= !is_changed && record.attempt(&key).is_some(),
        }
    }
    // A container that keeps crashing runs for a moment each time.
    let stays_bad = report.error.as_ref().is_some_and(|it| {
        it.cause == Cause::RollbackFailed
            || it.cause.speaks_against_target() && !record.went_back && record.attempts.is_empty()
    });
    if !record.is_release() {
        (Serving::Nothing, format!("{name} is down: it has not had a good start yet."))
    } else if !down.is_empty() {
        (Serving::Nothing, format!("{name} is down: no container of {} runs.", down.join(", ")))
    } else if !failing.is_empty() {
        let failing = failing.join(", ");
        (
            Serving::Unknown,
            format!("{name} is down or failing: the health check of {failing} fails."),
        )
    } else if !new.is_empty() {
        let new = new.join(", ");
        (
            Serving::Unknown,
            format!("{name} may be down: the new version of {new} runs, and is not known to work."),
        )
    } else if stays_bad || is_unproven {
        (
            Serving::Unknown,
            format!("{name} may be down: its containers run, and are not known to work."),
        )
    } else {
        (Serving::OldVersion, "The old version serves.".to_owned())
    }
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

fn works(record: &Record, container: &Container) -> bool {
    runs_unchecked(record, container)
        || container.state == State::Running && !StatusText::Unhealthy.is_in(&container.status)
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
