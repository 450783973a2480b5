//! Runs `docker compose up` for some compose services of a wave: prepares for it, retries it, and
//! checks its result.
//!
//! Beforehand, the leftovers of a killed compose are cleared, and old containers give up the ports
//! and names that the new ones need. A call that was only disturbed is repeated. Afterwards the
//! containers themselves are checked, because a failed compose usually leaves the old container
//! running, which would pass verification.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::launch::{kept_hooks, open_view};
use super::work::{Apply, StackWork};
use super::{from_worktree, leftovers, networks, outgoing};
use crate::preflight::handover_sequence::InnerHandover;
use crate::preflight::{Claim, claimed};
use renew_base::problem::foreign::compose::error_summary;
use renew_base::problem::foreign::engine::taken_name;
use renew_base::problem::foreign::hints::diagnose;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_base::sys::exec::Done;
use renew_clients::docker::compose::{Existing, Launch, Scope, Up};
use renew_clients::docker::engine::{Container, State, ViewRules, signal_times};
use renew_clients::docker::temporary_name::{is_temporary, temporary_name};
use renew_core::config::value::choice::OnFailure;
use renew_core::decide::plan::{Action, Lifetime, Parent, Reason, Shared, Step};

/// The pauses before each retry of a compose that was disturbed.
const RETRY_PAUSES: [Duration; 5] = [
    Duration::ZERO,
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(10),
];

/// Chooses how compose treats existing containers. Compose detects a changed image by itself and
/// keeps the other containers; only the plan knows of changed definitions and files.
pub(super) fn existing(work: &StackWork<'_>, action: &Action) -> Existing {
    let past = work.apply.observation.record.service(&action.key());
    let declared = work.services.get(&action.compose_service);
    let only_image = past.zip(declared).is_none_or(|(past, declared)| {
        past.definition_sha256 == declared.definition
            && past.files == declared.files
            && past.env_sha256 == declared.env
    });
    // Compose services that share a namespace or volumes must be in one `up`, and so need the same
    // flag.
    if work.is_created_together(&action.compose_service) {
        return Existing::Replace;
    }
    // Missing replicas are added beside the running ones. If none runs, any container that is there
    // is unfinished and has an unknown definition, so it is replaced.
    if action.step == Step::Start && action.image.running.is_some() {
        return Existing::Keep;
    }
    match action.reason {
        Reason::Image | Reason::Build if only_image => Existing::Compare,
        Reason::Image
        | Reason::Build
        | Reason::Env
        | Reason::Config
        | Reason::Files
        | Reason::Dependent
        | Reason::Missing
        | Reason::Stopped
        | Reason::Unhealthy
        | Reason::Damaged
        | Reason::Orphan
        | Reason::Settled
        | Reason::Adopted
        | Reason::Unknown
        | Reason::Completed
        | Reason::NeedsBuild
        | Reason::Held
        | Reason::Refused
        | Reason::Observed
        | Reason::Deferred
        | Reason::Paused
        | Reason::Quarantined
        | Reason::Unverified
        | Reason::Blocked => Existing::Replace,
    }
}

/// Runs `up`, and retries if a leftover or another compose was in its way. Returns compose's
/// complaint, which is empty after a success.
///
/// # Errors
/// When compose cannot be run or times out, or renew is asked to stop.
pub(super) fn up(
    work: &StackWork<'_>,
    names: &[&str],
    scope: &Scope,
    existing: Existing,
) -> Result<String, Problem> {
    let running_file = work.apply.state.running(work.apply.service.name.as_str());
    let deadline = work.apply.service.timeouts.up + work.stack.model().longest_stop(names);
    let (clock, cancel) = (work.apply.clients.clock, &work.apply.clients.cancel);
    let _lock = match work.apply.state.lock_project(work.stack.project(), deadline, clock, cancel) {
        // Containers must be healed even if the state directory cannot be written.
        Err(problem) if problem.cause == Cause::Lock => {
            log::warn!("{problem}");
            None
        }
        lock => Some(lock?),
    };
    stop_first(work, names);
    // Compose reaches the engine through a private socket if it must not see some containers or
    // networks.
    let view = open_view(work.apply.clients, hidden(work)?, deadline)?;
    let scope = &Scope { view_host: view.as_ref().map(|view| view.host.clone()), ..scope.clone() };
    let (began, mut before_first_try) = (work.apply.clients.clock.now(), None);
    // Each try comes with the pause that follows if it fails. The last try has none.
    for pause in RETRY_PAUSES.iter().map(Some).chain([None]) {
        let found = leftovers::sweep(work.apply.clients, work.stack.project())?;
        let before_first_try = before_first_try.get_or_insert(found);
        make_room(work, names)?;
        let is_first = pause == RETRY_PAUSES.first();
        let up = Up { scope, services: names, existing, deadline, record: &running_file };
        let done = match from_worktree::up(work, &up) {
            Err(problem) if problem.cause == Cause::Killed && is_first => {
                log::info!("{}; trying once more", problem.message);
                continue;
            }
            // A kill after the first try ends the tries. The old containers that compose has
            // stopped start again, and the kill is returned as its complaint.
            Err(problem) if problem.cause == Cause::Killed => {
                leftovers::sweep(work.apply.clients, work.stack.project())?;
                before_first_try.retain(|old| names.contains(&old.compose_service.as_str()));
                start_again(work, before_first_try, began)?;
                return Ok(problem.into_parts().message);
            }
            done => done?,
        };
        if done.ok() {
            break;
        }
        let complaint = complaint_of(&done);
        let taken = taken_name(&complaint);
        // A taken temporary name or a vanished container means that the engine is still busy with
        // the requests of a compose that gave up, such as the one for the whole batch.
        let vanished = diagnose(&complaint).is_some_and(|(reason, _)| reason == Cause::Vanished);
        let is_transient = vanished || taken.is_some_and(is_temporary);
        match pause {
            // Any other taken name gets a retry only after the first try.
            Some(pause) if is_transient || taken.is_some() && is_first => {
                log::info!("compose hit a transient error, trying once more: {complaint}");
                work.apply.clients.clock.sleep(*pause);
            }
            _ => return Ok(complaint),
        }
    }
    Ok(String::new())
}

/// Starts those of the `old` containers that compose has stopped `since` that time, and did not
/// replace because it was killed. The engine may still be waiting for one of them to exit.
///
/// A container whose mounted files are at the new commit already would start as a mix of two
/// commits. It is left down, so that the rollback restores its files first.
fn start_again(
    work: &StackWork<'_>,
    old: &[Container],
    since: DateTime<Utc>,
) -> Result<(), Problem> {
    let clients = work.apply.clients;
    let signalled = signal_times(clients.engine()?, since, clients.clock.now())?;
    for old in old.iter().filter(|old| old.state == State::Running) {
        let launch = match clients.engine()?.inspect(&old.id)?.map(|seen| seen.state) {
            Some(State::Exited) => Launch::Start,
            // It has got its stop signal and has not exited yet. A restart waits for that exit.
            Some(_) if signalled.contains_key(&old.id) => {
                Launch::Restart(work.apply.stop_grace(&old.key()))
            }
            Some(_) | None => continue,
        };
        if awaits_old_files(work, old) {
            clients.engine()?.stop(&old.id, work.apply.stop_grace(&old.key()))?;
            continue;
        }
        match work.launcher().launch(old, launch) {
            Ok(()) => log::info!("started the old container {} again", old.name),
            Err(problem) => log::warn!("cannot start {} again: {problem}", old.name),
        }
    }
    Ok(())
}

/// Returns true if the mounted files of a container have moved, and a rollback is sure to restore
/// them.
fn awaits_old_files(work: &StackWork<'_>, old: &Container) -> bool {
    let Apply { service, observation, desired, .. } = *work.apply;
    let past = observation.record.service(&old.key()).filter(|past| past.is_known());
    let Some((past, new)) = past.zip(work.services.get(&old.compose_service)) else { return false };
    let may_migrate = |action: &Action| {
        let lifetime = desired.service(&action.key()).map(|it| it.lifetime);
        action.makes() && action.key() != old.key() && lifetime == Some(Lifetime::OneShot)
    };
    // Without `on_failure`, a rollback is not certain if the change also runs a one-shot, which may
    // have migrated the data.
    let goes_back = match service.for_compose_service(&old.compose_service).on_failure {
        Some(on_failure) => on_failure != OnFailure::Keep,
        None => !work.actions.iter().any(may_migrate),
    };
    goes_back && past.files.iter().any(|(path, id)| new.files.get(path) != Some(id))
}

/// The error of a compose that has failed. It is never empty, which would stand for a success.
fn complaint_of(done: &Done) -> String {
    // Hide secrets before the summary drops lines: a secret may span several.
    let summary = error_summary(&secrets::hide(&done.complaint()));
    if summary.is_empty() { format!("compose {}", done.exit) } else { summary }
}

/// The containers and networks that no `up` of the stack may see, because it would replace or
/// remove them: old containers that `start_first` has renamed, `pre_start` hooks, and networks
/// under a former name.
///
/// # Errors
/// When the engine does not answer.
pub(super) fn hidden(work: &StackWork<'_>) -> Result<ViewRules, Problem> {
    let networks = networks::renamed(work.apply, work.stack)?.into_iter().map(|it| it.id).collect();
    let mut containers = outgoing::hidden(work)?;
    if work.services.keys().any(|name| work.has_pre_start(&[name])) {
        containers.extend(kept_hooks(work.apply.clients.engine()?, work.stack.project())?);
    }
    Ok(ViewRules { containers, networks, hook: None })
}

/// Stops the containers that share the process namespace of a container that compose will stop.
/// They die with it, and compose fails if a container ends while it is being stopped.
fn stop_first(work: &StackWork<'_>, names: &[&str]) {
    for &name in names {
        let Some(declared) = work.services.get(name) else { continue };
        let dies_with_parent = declared.ties.iter().any(|tie| match &tie.parent {
            Parent::Service(parent) => {
                tie.shared == Shared::Processes && names.contains(&parent.as_str())
            }
            Parent::Container(_) => false,
        });
        if !dies_with_parent {
            continue;
        }
        let grace = work.stack.model().longest_stop(&[name]);
        let key = work.key(name);
        for container in
            work.apply.observation.containers_of(&key).filter(|c| c.state == State::Running)
        {
            let engine = work.apply.clients.engine();
            let stopped = engine.and_then(|engine| Ok(engine.stop(&container.id, grace)?));
            if let Err(problem) = stopped {
                log::debug!("cannot stop {} beforehand: {problem}", container.name);
            }
        }
    }
}

/// Stops each container (a giver) that still has a port, a name, an address or data that one of the
/// `takers` needs. A giver is normally replaced before its taker, but comes later in this run if
/// the two swap, or if it depends on the taker. A giver frees its name by taking the temporary name
/// that compose uses during a recreate.
fn make_room(work: &StackWork<'_>, takers: &[&str]) -> Result<(), Problem> {
    let engine = work.apply.clients.engine()?;
    let model = work.stack.model();
    for InnerHandover { taker, giver, .. } in work.apply.handovers {
        let is_named = taker.project == work.stack.project() && takers.contains(&&*taker.service);
        if !is_named {
            continue;
        }
        let Some(wanted) = model.service(&taker.service) else { continue };
        let own: Vec<&Container> = work.apply.observation.holders_of(taker).collect();
        for old in work.apply.observation.containers_of(giver) {
            let claims = claimed(old, &own, model, wanted);
            // The container may have been replaced by now.
            let Some(current) = engine.inspect(&old.id)?.filter(|_| !claims.is_empty()) else {
                continue;
            };
            if matches!(current.state, State::Running | State::Restarting) {
                let listed: Vec<String> = claims.iter().map(Claim::to_string).collect();
                log::info!("{} gives up {}", old.name, listed.join(", "));
                work.apply.facts.add_own_stop(&old.id.0);
                engine.stop(&old.id, work.apply.stop_grace(giver))?;
            }
            if claims.contains(&Claim::Name(current.name)) {
                engine.rename(&old.id, &temporary_name(old))?;
            }
        }
    }
    Ok(())
}

/// Checks by the current `containers` of a service that compose carried out its action. Compose's
/// exit code is not trusted, and an old container that still runs is no success.
pub(super) fn check_result(
    work: &StackWork<'_>,
    action: &Action,
    existing: Existing,
    containers: &[&Container],
) -> Option<Problem> {
    let name = &action.compose_service;
    let before: BTreeSet<String> = work.apply.observation.ids_of(&action.key());
    let image = action.image.declared.as_ref();
    let wanted = image.and_then(|it| work.apply.observation.observed.image_of(&action.key(), it));
    let wanted = wanted.as_ref().and_then(|image| image.local_id.as_deref());
    let replicas = work.services.get(name).map_or(1, |declared| declared.replicas as usize);
    // What counts as old depends on what compose was asked for: nothing if it only adds replicas, a
    // container of another image if it compares, and every former container if it replaces.
    let has_old = containers.iter().any(|container| match existing {
        Existing::Keep => false,
        Existing::Compare => wanted.is_some_and(|id| container.image_id.0 != id),
        Existing::Replace => before.contains(&container.id.0),
    });
    check_containers(work, name, has_old, replicas, containers)
}

/// Checks that none of the `containers` is old, that no replica is missing, and that each is in its
/// networks.
pub(super) fn check_containers(
    work: &StackWork<'_>,
    name: &str,
    has_old: bool,
    n_replicas: usize,
    containers: &[&Container],
) -> Option<Problem> {
    if has_old {
        let message = format!("{name} still has its old container");
        return Some(Problem::engine(Cause::NotReplaced, message, "look at the log of this run"));
    }
    if containers.len() < n_replicas {
        let message = format!("{name} has {} of {n_replicas} containers", containers.len());
        return Some(Problem::engine(Cause::NotCreated, message, "look at the log of this run"));
    }
    containers.iter().find_map(|container| outside_a_network(work, name, container))
}

/// Reports a declared network that a container is not in. Such a container runs and looks healthy,
/// but cannot be reached.
fn outside_a_network(work: &StackWork<'_>, name: &str, container: &Container) -> Option<Problem> {
    let mut declared = work.stack.model().networks_of(name).into_iter();
    let missing = declared
        .find(|network| !container.networks.iter().any(|joined| joined.is_called(network)))?;
    let message = format!("{name} is not in its network {missing}");
    let resolution = format!("look at `docker network inspect {missing}`");
    Some(Problem::engine(Cause::NotConnected, message, resolution))
}
