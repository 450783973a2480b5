//! Plans the action of one compose service. Drift is checked before absence, so that a stopped
//! container of an old image is replaced, not started.

use std::collections::BTreeSet;

use super::action::{Action, ImagePair, Reason, Step};
use super::decision::{Decision, recreate};
use super::gist::Gist;
use super::key::ServiceKey;
use super::memory::{Memory, ServiceMemory};
use super::policy::{EnvRestart, Fetch, Heal};
use super::types::{
    ContainerFact, ContainerState, Definition, DesiredService, ImageFact, Observed, Registry,
};
use super::{build, files, job, limits};

/// The action of one compose service, without regard to the others.
pub fn action_for(
    key: &ServiceKey,
    service: &DesiredService,
    memory: &Memory,
    observed: &Observed,
) -> Action {
    let past = memory.service(key);
    let containers = observed.present(key);
    let mut image = observed.image_of(key, &service.image).unwrap_or_default().into_owned();
    if image.lacks.contains(&service.policy.platform) {
        image.local_id = None;
    }
    let decision = if containers.is_empty() && service.is_job() {
        job::decide(service, past, &image, drift)
    } else if containers.is_empty() {
        let mut decision = absent(service, &image);
        // Nobody misses a compose service that git adds, so it waits for the newest image.
        let is_added = past.is_none() && !memory.projects.is_empty() && !memory.is_takeover();
        let has_newer = image.registry == Registry::Newer && service.policy.fetch.follows();
        decision.pull |= decision.step == Step::Start && is_added && has_newer;
        if decision.step == Step::Start && observed.containers_of(key).next().is_some() {
            decision.detail =
                "its container has never started, is dead, or was kept as an orphan".to_owned();
        }
        decision
    } else {
        // Containers of a service scaled to 0 are removed, not recreated first.
        let scaled_to_zero =
            if service.replicas == 0 { too_many(service, past, &containers) } else { None };
        paused(&containers)
            .or(scaled_to_zero)
            .or_else(|| {
                let torn = torn_files(service, &containers, observed);
                with_repair(drift(service, past, &containers, &image), &torn)
            })
            .or_else(|| too_many(service, past, &containers))
            .or_else(|| start_stopped(service, &containers))
            .or_else(|| too_few(service, &containers))
            .or_else(|| unhealthy(service, &containers, observed))
            .or_else(|| failed_rerun(&containers))
            .unwrap_or_else(|| no_step(service, past, &image, &containers))
    };
    let decision = decision.with_origin(past);
    // Whatever deploys a part of a commit gets the image of that commit.
    let follows = decision.step == Step::Recreate && !decision.reason.is_repair();
    let builds = image.awaits_build(service) && (decision.pull || follows);
    let action = Action {
        project: key.project.clone(),
        compose_service: key.service.clone(),
        step: decision.step,
        pull: builds || decision.pull && service.policy.fetch != Fetch::Never,
        reason: decision.reason,
        detail: decision.detail,
        gist: decision.gist,
        image: ImagePair {
            running: containers.first().map(|c| c.image_id.clone()),
            declared: Some(service.image.clone()),
            builder: service.policy.builder,
            versions: containers.first().and_then(|it| image.versions.get(&it.image_id)).cloned(),
        },
        containers: decision.containers,
    };
    let action =
        limits::apply_heal(action, service, past, &containers, observed.begun.contains(key));
    let action = limits::apply_stop(action, service, past, &image, observed.stopped.get(key));
    limits::apply_suspension(action, observed.suspended_by(key))
}

/// Decides on a compose service without containers.
fn absent(service: &DesiredService, image: &ImageFact) -> Decision {
    if service.replicas == 0 {
        return Decision::new(Step::Nothing, Reason::Settled, "scaled to 0");
    }
    if image.awaits_build(service) {
        return Decision::new(Step::Start, Reason::Missing, "no container").pulling(true);
    }
    if image.local_id.is_none() && service.build {
        return needs_build(service);
    }
    // A local image starts now. A newer one in the registry is the next run's drift, so that a slow
    // pull never delays a service that is down. One that has failed would never get to that run.
    let has_fix =
        image.has_failed && image.registry == Registry::Newer && service.policy.fetch.follows();
    Decision::new(Step::Start, Reason::Missing, "no container")
        .pulling(image.local_id.is_none() || has_fix)
}

fn needs_build(service: &DesiredService) -> Decision {
    let detail = format!("{} is not on this host", service.image);
    Decision::new(Step::Nothing, Reason::NeedsBuild, detail)
}

/// Finds the first drift, in this order: image, env file, definition, mounted files.
fn drift(
    service: &DesiredService,
    past: Option<&ServiceMemory>,
    containers: &[&ContainerFact],
    image: &ImageFact,
) -> Option<Decision> {
    if service.policy.recreate_on.image
        && let Some(mut decision) = image_drift(service, containers, image)
    {
        let keys = past.map_or("", |past| past.difference.as_str());
        if service.policy.recreate_on.config && !keys.is_empty() {
            decision.detail.push_str(&format!("; changed: {keys}"));
            if decision.reason == Reason::Image {
                decision.gist = Gist::Redefined(keys.to_owned());
            }
        }
        return Some(decision);
    }
    let past = past?;
    let up_to_date = containers.iter().all(|c| c.definition == Definition::Declared);
    // Regardless of `recreate_on`: a revoked secret must be gone everywhere.
    if rotated(service, past) && !up_to_date && !completed(service, containers) {
        let detail = match past.difference.as_str() {
            "" => "the env file has other content".to_owned(),
            keys => format!("the env file has other content; changed: {keys}"),
        };
        return Some(recreate(Reason::Env, detail, image));
    }
    if service.policy.recreate_on.config && !up_to_date {
        if past.definition != service.definition {
            let detail = match past.difference.as_str() {
                "" => "the definition changed".to_owned(),
                keys => format!("changed: {keys}"),
            };
            return Some(recreate(Reason::Config, detail, image));
        }
        if containers.iter().any(|c| c.definition == Definition::Foreign) {
            let detail = "recreated outside renew with another definition".to_owned();
            return Some(recreate(Reason::Config, detail, image).of_kind(Gist::RecreatedOutside));
        }
    }
    // Each plain text has a path of its own, so neither a signal nor a restart would deliver it.
    if service.policy.recreate_on.files && !up_to_date && !past.rotated_files.is_empty() {
        let detail = format!("changed: {}", past.rotated_files.join(", "));
        return Some(recreate(Reason::Files, detail, image));
    }
    files::drift(service, past, containers, image)
}

/// The torn files that containers have started on. One that somebody has stopped waits for its start.
fn torn_files<'o>(
    service: &DesiredService,
    containers: &[&ContainerFact],
    observed: &'o Observed,
) -> BTreeSet<&'o str> {
    let counts = |container: &&&ContainerFact| match container.state {
        ContainerState::Running => true,
        ContainerState::Exited(_) => service.policy.heal != Heal::Nothing,
        _ => false,
    };
    let affected = containers.iter().filter(counts).filter(|_| !completed(service, containers));
    affected.filter_map(|it| observed.torn.get(&it.id)).flatten().map(String::as_str).collect()
}

/// Has containers that started on `torn` files recreated, unless the `drift` does that anyway. A signal
/// would not do: the program may have come up without its settings.
fn with_repair(drift: Option<Decision>, torn: &BTreeSet<&str>) -> Option<Decision> {
    if torn.is_empty() || drift.as_ref().is_some_and(|it| it.step == Step::Recreate) {
        return drift;
    }
    let detail =
        format!("started on a damaged {}", Vec::from_iter(torn.iter().copied()).join(", "));
    Some(Decision::new(Step::Recreate, drift.map_or(Reason::Damaged, |it| it.reason), detail))
}

/// Returns true if the env file changed since the containers were created, and `env_restart` lets
/// that reach them. An env file that is new, or no longer configured, has not changed.
fn rotated(service: &DesiredService, past: &ServiceMemory) -> bool {
    let reaches = match service.policy.env_restart {
        EnvRestart::All => true,
        EnvRestart::Changed => past.definition != service.definition,
    };
    reaches && service.env.is_some() && past.env.is_some() && service.env != past.env
}

/// Returns true for a one-shot whose containers all exited with 0, at least in their first run.
fn completed(service: &DesiredService, containers: &[&ContainerFact]) -> bool {
    service.lifetime.may_end()
        && containers
            .iter()
            .all(|c| matches!(c.state, ContainerState::Exited(0) | ContainerState::Rerun(_)))
}

fn image_drift(
    service: &DesiredService,
    containers: &[&ContainerFact],
    image: &ImageFact,
) -> Option<Decision> {
    let is_stale = |c: &&&ContainerFact| {
        Some(&c.image_id) != image.local_id.as_ref() && !image.aliases.contains(&c.image_id)
    };
    let stale = containers.iter().filter(is_stale).count();
    if let Some(rebuilt) = image.build_for(service).and_then(|it| build::drift(it, stale > 0)) {
        return Some(rebuilt);
    }
    match (&image.local_id, &image.registry) {
        (None, _) if service.build => None,
        (None, _) => {
            let platform = service.policy.platform.as_ref().map(|it| format!(" for {it}"));
            let (image, platform) = (&service.image, platform.unwrap_or_default());
            let detail = format!("{image}{platform} is new to this host");
            Some(Decision::new(Step::Recreate, Reason::Image, detail).pulling(true))
        }
        (Some(_), Registry::Newer) if service.policy.fetch.follows() => {
            let detail = format!("the registry has another image for {}", service.image);
            Some(Decision::new(Step::Recreate, Reason::Image, detail).pulling(true))
        }
        (Some(_), _) => {
            let detail = match containers.len() {
                1 => format!("{} is another image than before", service.image),
                n => format!("{stale} of {n} containers have another image than {}", service.image),
            };
            let step = containers.iter().find_map(|it| image.versions.get(&it.image_id)?.step());
            let detail = step.map_or(detail, |step| format!("{step} ({})", service.image));
            (stale > 0).then(|| Decision::new(Step::Recreate, Reason::Image, detail))
        }
    }
}

/// Leaves the compose service alone if an operator paused one of its containers.
fn paused(containers: &[&ContainerFact]) -> Option<Decision> {
    let detail = "paused by `docker pause`; `docker unpause` resumes it";
    let paused = containers.iter().any(|c| c.state == ContainerState::Paused);
    paused.then(|| Decision::new(Step::Nothing, Reason::Held, detail))
}

/// Starts the containers that are down and should run.
fn start_stopped(service: &DesiredService, containers: &[&ContainerFact]) -> Option<Decision> {
    let mut stopped = Vec::new();
    let mut codes = Vec::new();
    for container in containers {
        match container.state {
            ContainerState::Exited(0) if service.lifetime.may_end() => {}
            ContainerState::Exited(code) | ContainerState::Stopped(code) => {
                stopped.push(container.id.clone());
                codes.push(code.to_string());
            }
            ContainerState::Running
            | ContainerState::Paused
            | ContainerState::Absent
            | ContainerState::Suspended(_)
            | ContainerState::Rerun(_) => {}
        }
    }
    if !stopped.is_empty() {
        let detail = format!("exited with code {}", codes.join(", "));
        return Some(Decision::new(Step::Start, Reason::Stopped, detail).on(stopped));
    }
    None
}

/// Creates the missing replicas.
fn too_few(service: &DesiredService, containers: &[&ContainerFact]) -> Option<Decision> {
    let detail = format!("{} of {} containers", containers.len(), service.replicas);
    let few = containers.len() < service.replicas as usize;
    few.then(|| Decision::new(Step::Start, Reason::Missing, detail))
}

/// Removes the excess containers after git scaled the service down. Checked before any start,
/// because a stopped container may be one of them.
fn too_many(
    service: &DesiredService,
    past: Option<&ServiceMemory>,
    containers: &[&ContainerFact],
) -> Option<Decision> {
    let wanted = service.replicas as usize;
    let declared_before = past.map_or(service.replicas, |past| past.replicas);
    if containers.len() <= wanted || declared_before <= service.replicas {
        return None;
    }
    let excess = containers[wanted..].iter().map(|c| c.id.clone()).collect();
    let detail = format!("scaled from {declared_before} to {wanted}");
    Some(Decision::new(Step::Remove, Reason::Config, detail).on(excess))
}

/// Recreates unhealthy containers, if `recreate_on` asks for it.
fn unhealthy(
    service: &DesiredService,
    containers: &[&ContainerFact],
    observed: &Observed,
) -> Option<Decision> {
    let sick = containers.iter().filter(|c| observed.unhealthy.contains(&c.id)).count();
    let detail = match containers.len() {
        1 => "its health check fails".to_owned(),
        n => format!("the health check of {sick} of {n} containers fails"),
    };
    let acts = service.policy.recreate_on.unhealthy && sick > 0;
    acts.then(|| Decision::new(Step::Recreate, Reason::Unhealthy, detail))
}

/// Leaves a one-shot alone that failed for somebody else: a repetition may send a mail twice.
fn failed_rerun(containers: &[&ContainerFact]) -> Option<Decision> {
    containers.iter().find_map(|container| {
        let ContainerState::Rerun(code) = container.state else { return None };
        let detail = format!("exited with code {code} after somebody started it again; left alone");
        Some(Decision::new(Step::Nothing, Reason::Stopped, detail))
    })
}

/// Chooses the most informative reason for doing nothing.
fn no_step(
    service: &DesiredService,
    past: Option<&ServiceMemory>,
    image: &ImageFact,
    containers: &[&ContainerFact],
) -> Decision {
    if past.is_none_or(|past| past.first_seen.is_some()) {
        return Decision::new(Step::Nothing, Reason::Adopted, Action::ADOPTED)
            .of_kind(Gist::Adopted);
    }
    if completed(service, containers) {
        return Decision::new(Step::Nothing, Reason::Completed, "exited with code 0");
    }
    if image.local_id.is_none() && service.build {
        return needs_build(service);
    }
    if let Registry::Unknown(why) = &image.registry
        && service.policy.fetch.follows()
    {
        let detail = format!("cannot ask for {}: {why}", service.image);
        return Decision::new(Step::Nothing, Reason::Unknown, detail);
    }
    let by_hand = containers.len() > service.replicas as usize;
    let detail = if by_hand {
        format!("{} containers, {} declared: scaled by hand", containers.len(), service.replicas)
    } else {
        String::new()
    };
    Decision::new(Step::Nothing, Reason::Settled, detail)
}
