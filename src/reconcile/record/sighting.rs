//! Asks the engine what still runs after a failed or undecided run. Changes nothing.
//!
//! An error alone does not tell people whether users are affected. After a failed update of `web`,
//! the old version may be serving again, or nothing may run at all. So the status and the notice
//! get a sentence such as "The old version serves." or "shop is partly down", from a comparison of
//! the containers with the current release.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::answers::Health;
use crate::decide::plan::{Reason, ServiceKey};
use crate::docker::engine::{Container, State};
use crate::docker::temporary_name::is_temporary;
use crate::events::Serving;
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::observe::health;
use crate::reconcile::observe::health::examination::{Depth, as_listed};
use crate::reconcile::report::ServiceReport;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::history::{SeenImage, Sighting};

/// Compares the containers of a service with its stored release. Also says in a sentence what runs.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be read.
pub(super) fn poll(
    cx: &Context<'_>,
    report: &ServiceReport,
) -> Result<(Sighting, (Serving, String)), Problem> {
    let record = cx.state.record(&report.name)?;
    let members = members(&record, report);
    let mut containers = Vec::new();
    let mut projects = BTreeSet::from_iter(members.iter().map(|key| &key.project));
    if !record.is_release() {
        projects.extend(report.actions.iter().map(|action| &action.project));
    }
    for project in projects {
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
            // If a change that starts the new container first has failed, two versions may run side
            // by side.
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
    containers.retain(|it| matters(&record, report, &it.key()));
    let mut health =
        health::of_service(cx.clients, &record, containers.iter(), Depth::Present)?.health;
    // A compose service that was stopped on purpose or has finished counts as down only if the plan
    // is not content with it, or if nothing else runs.
    let is_missed = |key: &ServiceKey| {
        report.actions.iter().any(|it| it.belongs_to(key) && !it.is_quiet())
            || containers.iter().all(|it| it.state != State::Running)
    };
    health.retain(|key, health| match health {
        Health::Finished if !record.is_release() => false,
        Health::Stopped | Health::Finished => matters(&record, report, key) && is_missed(key),
        _ => matters(&record, report, key),
    });
    let name = &report.name;
    if health.is_empty() && !record.is_release() {
        return Ok((seen, (Serving::NotYet, format!("renew has not deployed {name} yet."))));
    }
    let (serving, mut sentence) = runs_now(name, &health, doubt(&record, report, &containers));
    let unreleased = seen.down.iter().filter(|key| record.service(key).is_none());
    let unreleased = Vec::from_iter(unreleased.map(|key| key.service.as_str()));
    if serving == Serving::OldVersion && !unreleased.is_empty() {
        sentence = format!("The old version serves, without {}.", unreleased.join(", "));
    }
    Ok((seen, (serving, sentence)))
}

/// Returns true if users would miss the compose service. They miss neither a completed one-shot nor
/// a compose service that the current release does not have yet.
fn matters(record: &Record, report: &ServiceReport, key: &ServiceKey) -> bool {
    match record.service(key) {
        Some(past) => !past.completed,
        None if record.is_release() => false,
        None => report.actions.iter().any(|it| it.belongs_to(key) && it.reason != Reason::Orphan),
    }
}

/// Says if users are hurt, from the `health` of the compose services that they would miss.
fn runs_now(
    name: &str,
    health: &BTreeMap<ServiceKey, Health>,
    doubt: Option<String>,
) -> (Serving, String) {
    use Health::{
        Crashing, Down, Finished, Healthy, Running, Starting, Stopped, Unhealthy, Unknown,
    };
    let those = |kinds: &[Health]| {
        let found = health.iter().filter(|(_, health)| kinds.contains(health));
        let names = Vec::from_iter(found.map(|(key, _)| key.service.as_str()));
        (!names.is_empty()).then(|| names.join(", "))
    };
    if let Some(lost) = those(&[Down, Stopped, Finished, Crashing]) {
        let absent =
            those(&[Down, Stopped, Finished]).map(|it| format!("no container of {it} runs"));
        let crashing = those(&[Crashing]).map(|it| format!("docker keeps restarting {it}"));
        let why = Vec::from_iter(absent.into_iter().chain(crashing)).join(", and ");
        return match those(&[Running, Healthy, Starting, Unhealthy, Unknown]) {
            Some(_) => (Serving::AllBut(lost), format!("{name} is partly down: {why}.")),
            None => (Serving::Nothing, format!("{name} is down: {why}.")),
        };
    }
    let unhealthy = those(&[Unhealthy]).map(|it| format!("not every container of {it} is healthy"));
    let unknown =
        those(&[Starting, Unknown]).map(|it| format!("the health of {it} is not known yet"));
    match unhealthy.or(doubt).or(unknown) {
        Some(why) => (Serving::Unknown, format!("{name} may be down: {why}.")),
        None => (Serving::OldVersion, "The old version serves.".to_owned()),
    }
}

/// The reason why containers that look well may not be those of a good release.
fn doubt(record: &Record, report: &ServiceReport, containers: &[Container]) -> Option<String> {
    let (mut new, mut is_unproven) = (Vec::new(), !record.is_release());
    for (key, past) in record.services() {
        let Some(attempt) = record.attempt(&key) else { continue };
        let running =
            containers.iter().filter(|it| it.belongs_to(&key) && it.state == State::Running);
        let ids = Vec::from_iter(running.map(|it| &it.id.0));
        if ids.is_empty() {
            continue;
        }
        if attempt.has_goal(past) {
            is_unproven = true;
        } else if !ids.into_iter().any(|id| past.containers.contains(id)) {
            new.push(key.service);
        }
    }
    if !new.is_empty() {
        let new = new.join(", ");
        return Some(format!("the new version of {new} runs, and is not known to work"));
    }
    // A container that keeps crashing runs for a moment each time.
    let stays_bad = report.error.as_ref().is_some_and(|it| {
        it.cause == Cause::RollbackFailed
            || it.cause.speaks_against_target() && !record.went_back && record.attempts.is_empty()
    });
    (stays_bad || is_unproven).then(|| "its containers run, and are not known to work".to_owned())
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
        let is_culprit = failed.into_iter().flatten().any(|one| one.holds() && one.is_culprit());
        if is_culprit || record.attempt(&key).is_some() {
            members.insert(key);
        }
    }
    members
}

fn works(record: &Record, container: &Container) -> bool {
    container.state == State::Running && as_listed(record, container) != Health::Unhealthy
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

#[cfg(test)]
mod tests {
    use super::Health::{Crashing, Down, Healthy, Running, Starting, Unhealthy};
    use super::{ServiceKey, Serving, runs_now};

    #[test]
    fn a_service_is_down_only_if_all_of_it_is() {
        let but_worker = || Serving::AllBut("worker".to_owned());
        for (all, serving, words) in [
            (&[Healthy, Running][..], Serving::OldVersion, "The old version serves."),
            (&[Healthy, Down], but_worker(), "partly down: no container of worker runs."),
            (&[Healthy, Crashing], but_worker(), "partly down: docker keeps restarting worker."),
            (&[Down, Crashing], Serving::Nothing, "shop is down: no container of web runs, and"),
            (&[Unhealthy], Serving::Unknown, "shop may be down"),
            (&[Starting], Serving::Unknown, "shop may be down"),
        ] {
            let keys = ["web", "worker"].map(|name| ServiceKey::new("shop", name));
            let health = keys.into_iter().zip(all.iter().copied()).collect();
            let said = runs_now("shop", &health, None);
            assert!(said.0 == serving && said.1.contains(words), "{all:?}: {said:?}");
        }
    }
}
