//! Collects the last output of failed containers for the history of the service, so that
//! `renew why` can show it. A rollback or a repair replaces such a container, and its log goes with
//! it. Changes nothing.

use crate::observe::Observation;
use crate::observe::last_output::evidence;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::StatusText;
use renew_base::secrets;
use renew_clients::docker::engine::{Container, LogTail, State, has_begun, log_tail};
use renew_core::decide::effective_version::Why;
use renew_core::decide::plan::{Action, ContainerState, Reason, ServiceKey, Step};
use renew_core::state::history::{ContainerEvidence, LINES_MAX, bound};
use renew_stacks::stack::credentials;

/// Number of containers whose logs are read at once. Failures that come together share a cause.
const CONTAINERS_MAX: usize = 5;

/// Collects the output of the compose services with a bad verdict.
pub fn collect_from_failed(scope: RunScope<'_>, observation: &Observation, applied: &mut Applied) {
    let failed: Vec<ServiceKey> = applied.failed_or_stalled().into_keys().collect();
    // The output of the container that was replaced does not explain why the new one failed.
    for key in failed.iter().filter(|key| observation.containers_of(key).next().is_some()) {
        applied.evidence.retain(|it| ServiceKey::new(&it.project, &it.compose_service) != *key);
    }
    collect(scope, failed, observation, &mut applied.evidence);
    bound(&mut applied.evidence);
}

/// Collects the output of the compose services that failed before this run and are about to be
/// replaced or removed.
pub fn collect_from_leaving(
    scope: RunScope<'_>,
    plan: &Plan,
    todo: &[Action],
    applied: &mut Applied,
) {
    let leaving: Vec<&Action> = todo.iter().filter(|action| action.step != Step::Start).collect();
    if leaving.is_empty() {
        return;
    }
    let observation = &plan.observation;
    // A container in a crash loop may be running at this very moment.
    let loops = observation.looping(scope.cx.clients, scope.service).unwrap_or_default();
    let is_failing = |container: &Container| {
        let fact = observation.observed.containers.iter().find(|fact| fact.id == container.id.0);
        has_failed(container, fact.map(|fact| fact.state))
            || loops.iter().any(|other| other.id == container.id)
    };
    let mut failed = Vec::new();
    for action in leaving {
        let key = action.key();
        // A compose service has failed if it is replaced for being unhealthy, if its new version
        // waits after a failure, or if one of its containers is failing.
        if action.reason == Reason::Unhealthy
            || matches!(plan.target.waits().of(&key), Some(Why::Quarantine(_) | Why::Retry(_)))
            || observation.containers_of(&key).any(is_failing)
        {
            failed.push(key);
        }
    }
    collect(scope, failed, observation, &mut applied.evidence);
}

/// Adds the output of one container for each of `keys` that is not in `collected` yet.
fn collect(
    scope: RunScope<'_>,
    mut keys: Vec<ServiceKey>,
    observation: &Observation,
    collected: &mut Vec<ContainerEvidence>,
) {
    keys.retain(|key| {
        !collected.iter().any(|e| e.project == key.project && e.compose_service == key.service)
    });
    if !keys.is_empty() {
        secrets::know(credentials::of_host(scope.cx.config));
    }
    for key in keys.iter().take(CONTAINERS_MAX) {
        // Prefer a replica that does not run, then one that is unhealthy.
        let worst = observation.containers_of(key).min_by_key(|container| match container.state {
            State::Running if has_failed(container, None) => 1,
            State::Running => 2,
            _ => 0,
        });
        let Some(container) = worst else { continue };
        let hook = failed_hook(scope, container);
        let container = hook.as_ref().unwrap_or(container);
        match read_log(scope, container) {
            Ok(Some(log)) => collected.push(evidence(container, &log)),
            Ok(None) => {}
            Err(problem) => log::debug!("cannot read the log of {}: {problem}", container.name),
        }
    }
}

/// The `pre_start` hook that has kept a container from starting, whose output explains more than
/// that of the container. An apply removes the hooks that have succeeded.
fn failed_hook(scope: RunScope<'_>, container: &Container) -> Option<Container> {
    if !matches!(container.state, State::Created | State::Exited) {
        return None;
    }
    let hooks = scope.cx.clients.engine().ok()?.hooks(&container.project).ok()?;
    hooks.into_iter().find(|hook| hook.belongs_to(&container.key()) && has_begun(hook))
}

fn read_log(scope: RunScope<'_>, container: &Container) -> Result<Option<LogTail>, Problem> {
    Ok(log_tail(scope.cx.clients.engine()?, &container.id, LINES_MAX)?)
}

/// Returns true if a container is restarting, is unhealthy, or exited by itself with an error.
fn has_failed(container: &Container, fact: Option<ContainerState>) -> bool {
    match container.state {
        State::Restarting => true,
        // The status text is only a hint, but it is reason enough to read the log.
        State::Running => StatusText::Unhealthy.is_in(&container.status),
        // Exit code 143 means SIGTERM. It counts as a stop even if renew has not looked for that
        // stop in the engine's events.
        _ => matches!(fact, Some(ContainerState::Exited(code)) if ![0, 143].contains(&code)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{evidence, has_failed};
    use renew_base::secrets::{self, Secrets};
    use renew_clients::docker::engine::{
        Container, ContainerId, ImageId, LogTail, State, types::Environment,
    };
    use renew_core::decide::plan::ContainerState;

    fn container(state: State, status: &str) -> Container {
        Container {
            id: ContainerId("c".to_owned()),
            name: "shop-web-1".to_owned(),
            project: "shop".to_owned(),
            compose_service: "web".to_owned(),
            number: Some(1),
            state,
            status: status.to_owned(),
            image_id: ImageId("i".to_owned()),
            image_ref: "web:1".to_owned(),
            image_manifest_digest: None,
            config_hash: None,
            working_dir: None,
            config_files: None,
            created: None,
            labels: BTreeMap::new(),
            mounts: Vec::new(),
            networks: Vec::new(),
            ports: Vec::new(),
        }
    }

    #[test]
    fn a_crash_is_a_failure_and_a_stop_is_not() {
        for (state, status, fact, bad) in [
            (
                State::Restarting,
                "Restarting (1) 2 seconds ago",
                Some(ContainerState::Running),
                true,
            ),
            (State::Running, "Up 2 hours (unhealthy)", Some(ContainerState::Running), true),
            (State::Running, "Up 2 hours (healthy)", Some(ContainerState::Running), false),
            (State::Exited, "Exited (3) 2 hours ago", Some(ContainerState::Exited(3)), true),
            (State::Exited, "Exited (0) 2 hours ago", Some(ContainerState::Exited(0)), false),
            (State::Exited, "Exited (143) 1 hour ago", Some(ContainerState::Stopped(143)), false),
            (State::Exited, "Exited (143) 1 hour ago", Some(ContainerState::Exited(143)), false),
            (State::Created, "Created", Some(ContainerState::Absent), false),
        ] {
            assert_eq!(has_failed(&container(state, status), fact), bad, "{status}");
        }
    }

    #[test]
    fn a_password_that_was_changed_since_is_hidden_too() {
        let mut declared = Secrets::default();
        declared.add("new-password");
        let _run = secrets::SecretScope::open();
        secrets::know(declared);
        let given = ["DB_PASSWORD=old-password", "LEVEL=debug"].map(str::to_owned).to_vec();
        let log = LogTail {
            output: "debug: new-password, not old-password".to_owned(),
            given: Environment(given),
            ..LogTail::default()
        };
        let collected = evidence(&container(State::Exited, ""), &log);
        assert_eq!(collected.output, ["debug: ***, not ***"]);
    }
}
