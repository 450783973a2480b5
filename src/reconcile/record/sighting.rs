//! Asks the engine what still runs after a failed or undecided run. Changes nothing.
//!
//! An error alone does not tell people whether users are affected. After a failed update of `web`,
//! the old version may be serving again, or nothing may run at all. So the status and the notice
//! get a sentence such as "The old version serves." or "shop is partly down", from a comparison of
//! the containers with the current release.

use std::collections::{BTreeMap, BTreeSet};

use crate::context::Context;
use crate::observe::health;
use crate::observe::health::examination::{Depth, as_listed};
use crate::report::{LostSites, Outcome, ServiceReport};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::hide;
use renew_clients::docker::engine::{Container, State};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::decide::answers::Health;
use renew_core::decide::plan::{Reason, ServiceKey};
use renew_core::events::Serving;
use renew_core::state::Record;
use renew_core::state::history::{SeenImage, Sighting};

/// Looks at the containers of a service, and compares them with its release: the last good version,
/// which the record (its state file) describes.
///
/// Returns a `Sighting` for the history, which says what is down and which other images are in
/// place. For people it returns what users get, both as a category (`Serving`) and as a sentence.
///
/// # Errors
/// Fails if the engine does not answer, or the record cannot be read.
pub(super) fn poll(
    cx: &Context<'_>,
    report: &ServiceReport,
) -> Result<(Sighting, (Serving, String)), Problem> {
    let record = cx.state.record(&report.name)?;
    // Step 1: list the containers of all compose projects concerned.
    let members = members(&record, report);
    let mut containers = Vec::new();
    let mut projects = BTreeSet::from_iter(members.iter().map(|key| &key.project));
    // Before the first good deployment, the record may not know all projects yet.
    if !record.is_release() {
        projects.extend(report.actions.iter().map(|action| &action.project));
    }
    for project in projects {
        // "Outgoing" containers are old ones that still run beside their successors.
        containers.extend(cx.clients.engine()?.containers_with_outgoing(project)?);
    }
    // Ignore replacements that compose has created but not yet put in place.
    containers.retain(|container| !is_temporary(&container.name));
    // Step 2: fill in the sighting. `release_runs` stays true only if every compose service that
    // should run has working containers, and none has a container that the release does not list.
    let mut seen = Sighting { release_runs: !members.is_empty(), ..Sighting::default() };
    for key in members {
        let its_containers: Vec<&Container> =
            containers.iter().filter(|c| c.belongs_to(&key)).collect();
        let known = record.service(&key);
        let is_new = |one: &&&Container| known.is_none_or(|it| !it.containers.contains(&one.id.0));
        if let Some(new) = its_containers.iter().find(is_new) {
            seen.release_runs = false;
            seen.images.push(image_of(new, &record));
            // If a change that starts the new container first has failed, two versions may run side
            // by side.
            let is_other =
                |it: &&&Container| it.state == State::Running && it.image_id != new.image_id;
            seen.images
                .extend(its_containers.iter().find(is_other).map(|other| image_of(other, &record)));
        }
        // A completed one-shot, or a compose service with no replicas, is not meant to run.
        if known.is_some_and(|known| known.completed || known.replicas == 0) {
            continue;
        }
        seen.release_runs &=
            !its_containers.is_empty() && its_containers.iter().all(|one| works(&record, one));
        if its_containers.iter().all(|one| one.state != State::Running) {
            seen.down.insert(key);
        }
    }
    // Step 3: find the health of each compose service that users would miss. `Depth::Present`
    // inspects only the containers that are down or have just started.
    containers.retain(|it| matters(&record, report, &it.key()));
    let mut health =
        health::of_service(cx.clients, &record, containers.iter(), Depth::Present)?.health;
    // A compose service that was stopped on purpose or has finished counts as down only if the plan
    // has something to do or to report for it (its action is not "quiet"), or if nothing else runs.
    let counts_as_down = |key: &ServiceKey| {
        report.actions.iter().any(|it| it.belongs_to(key) && !it.is_quiet())
            || containers.iter().all(|it| it.state != State::Running)
    };
    health.retain(|key, health| match health {
        // A job that has finished in a first deployment has never served users.
        Health::Finished if !record.is_release() => false,
        Health::Stopped | Health::Finished => matters(&record, report, key) && counts_as_down(key),
        _ => matters(&record, report, key),
    });
    // Step 4: put the result into words.
    let name = &report.name;
    if health.is_empty() && !record.is_release() {
        return Ok((seen, (Serving::NotYet, format!("renew has not deployed {name} yet."))));
    }
    let (serving, mut sentence) = runs_now(name, &health, doubt(&record, report, &containers));
    if report.lost_sites() == LostSites::Present
        && matches!(serving, Serving::OldVersion | Serving::Unverified)
    {
        let sentence = format!("{name} runs, but a site of it does not answer.");
        return Ok((seen, (Serving::LostSite, sentence)));
    }
    // If the commit adds `worker` and that is down, say so although all of the old version runs.
    let unreleased = seen.down.iter().filter(|key| record.service(key).is_none());
    let unreleased = Vec::from_iter(unreleased.map(|key| key.service.as_str()));
    if serving == Serving::OldVersion && !unreleased.is_empty() {
        sentence = format!("The old version serves, without {}.", unreleased.join(", "));
    }
    Ok((seen, (serving, sentence)))
}

/// Returns true if users would miss the compose service if it were down. That is so for those of
/// the release, except completed one-shots. If there is no release yet, it is also so for all that
/// git declares, which excludes orphans.
fn matters(record: &Record, report: &ServiceReport, key: &ServiceKey) -> bool {
    match record.service(key) {
        Some(past) => !past.completed,
        None if record.is_release() => false,
        None => report.actions.iter().any(|it| it.belongs_to(key) && it.reason != Reason::Orphan),
    }
}

/// Says whether the service `name` is down, partly down, in doubt or serving, as a category and as
/// a sentence. It judges by the `health` of the compose services that users would miss, and trusts
/// containers that look well only without a reason for doubt.
fn runs_now(
    name: &str,
    health: &BTreeMap<ServiceKey, Health>,
    reason_for_doubt: Option<String>,
) -> (Serving, String) {
    use Health::{
        Crashing, Down, Finished, Healthy, Running, Starting, Stopped, Unhealthy, Unknown,
    };
    // Lists the compose services in one of these states, as in "db, web"; `None` if there are none.
    let names_with = |kinds: &[Health]| {
        let found = health.iter().filter(|(_, health)| kinds.contains(health));
        let names = Vec::from_iter(found.map(|(key, _)| key.service.as_str()));
        (!names.is_empty()).then(|| names.join(", "))
    };
    if let Some(lost) = names_with(&[Down, Stopped, Finished, Crashing]) {
        let absent =
            names_with(&[Down, Stopped, Finished]).map(|it| format!("no container of {it} runs"));
        let crashing = names_with(&[Crashing]).map(|it| format!("docker keeps restarting {it}"));
        let why = Vec::from_iter(absent.into_iter().chain(crashing)).join(", and ");
        return match names_with(&[Running, Healthy, Starting, Unhealthy, Unknown]) {
            Some(_) => (Serving::AllBut(lost), format!("{name} is partly down: {why}.")),
            None => (Serving::Nothing, format!("{name} is down: {why}.")),
        };
    }
    if let Some(sick) = names_with(&[Unhealthy]) {
        return (Serving::Unhealthy, format!("{name} runs, but a health check of {sick} fails."));
    }
    let unknown =
        names_with(&[Starting, Unknown]).map(|it| format!("the health of {it} is not known yet"));
    // Nothing is known to be down. Give the strongest reason for uncertainty, if there is one.
    match reason_for_doubt.or(unknown) {
        Some(why) => (Serving::Unverified, format!("{name} runs, but {why}.")),
        None => (Serving::OldVersion, "The old version serves.".to_owned()),
    }
}

/// Returns a reason why the running `containers` may not work although they look well, or `None` if
/// they can be trusted to be the good release.
fn doubt(record: &Record, report: &ServiceReport, containers: &[Container]) -> Option<String> {
    let (mut new, mut is_unproven) = (Vec::new(), !record.is_release());
    for (key, past) in record.services() {
        // An attempt is a change that was begun and is not known to be good.
        let Some(attempt) = record.attempt(&key) else { continue };
        let running =
            containers.iter().filter(|it| it.belongs_to(&key) && it.state == State::Running);
        let ids = Vec::from_iter(running.map(|it| &it.id.0));
        if ids.is_empty() {
            continue;
        }
        // The change aims at the released version itself, as a rollback does, and is unverified.
        if attempt.has_goal(past) {
            is_unproven = true;
        } else if !ids.into_iter().any(|id| past.containers.contains(id)) {
            // Only containers of the change run, and none of the release.
            new.push(key.service);
        }
    }
    if !new.is_empty() {
        let new = new.join(", ");
        return Some(format!("the new version of {new} is not known to work"));
    }
    // The failing containers are still in place if the rollback has failed, or if the deployed
    // version itself is at fault and was neither rolled back nor is being changed. That they run
    // proves nothing, since a container that keeps crashing runs for a moment each time.
    let error = report.error.as_ref().filter(|_| report.result != Some(Outcome::RolledBack));
    let stays_bad = error.is_some_and(|it| {
        it.cause == Cause::RollbackFailed
            || it.cause.speaks_against_target() && !record.went_back && record.attempts.is_empty()
    });
    (stays_bad || is_unproven).then(|| "its containers are not known to work".to_owned())
}

/// Returns the compose services to look at: those of the release, and those that git adds and whose
/// first start has failed or is not verified yet.
fn members(record: &Record, report: &ServiceReport) -> BTreeSet<ServiceKey> {
    let mut members = BTreeSet::new();
    for (project, recorded) in &record.projects {
        members.extend(recorded.services.keys().map(|name| ServiceKey::new(project, name)));
    }
    for action in report.actions.iter().filter(|action| action.reason != Reason::Orphan) {
        let key = action.key();
        // The quarantine lists failed versions. An entry counts if it is in force (`holds`) and
        // this compose service failed itself, as opposed to being rolled back along with another.
        let failed = record.quarantine.get(&key.project).and_then(|all| all.get(&key.service));
        let is_culprit = failed.into_iter().flatten().any(|one| one.holds() && one.is_culprit());
        if is_culprit || record.attempt(&key).is_some() {
            members.insert(key);
        }
    }
    members
}

/// Returns true if a container runs, and the engine's list shows no failing health check that
/// counts.
fn works(record: &Record, container: &Container) -> bool {
    container.state == State::Running && as_listed(record, container) != Health::Unhealthy
}

/// Describes the image of a container by its id and its reference, such as `shop:2`, with any
/// secret in the reference hidden.
fn image_of(container: &Container, record: &Record) -> SeenImage {
    let (service, id) = (container.key(), container.image_id.0.clone());
    // The engine stops showing the reference once the tag has moved to another image. So prefer the
    // reference that the unfinished change (the attempt) has recorded for this image.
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
            (&[Unhealthy], Serving::Unhealthy, "shop runs, but a health check"),
            (&[Starting], Serving::Unverified, "shop runs, but the health"),
        ] {
            let keys = ["web", "worker"].map(|name| ServiceKey::new("shop", name));
            let health = keys.into_iter().zip(all.iter().copied()).collect();
            let said = runs_now("shop", &health, None);
            assert!(said.0 == serving && said.1.contains(words), "{all:?}: {said:?}");
        }
    }
}
