//! What was last heard of a container that went bad, asked before it is replaced: in a minute nobody can
//! look any more. Made harmless here, before it is kept or shown. Changes nothing.

use super::applied::Applied;
use super::plan::Plan;
use super::scope::RunScope;
use crate::decide::plan::{Action, ContainerState, Reason, ServiceKey, Step, Wait};
use crate::docker::engine::{Container, LogTail, State, log_tail};
use crate::harmless::{one_line, uncoloured};
use crate::problem::Problem;
use crate::problem::foreign::engine::StatusText;
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::condition::looping;
use crate::secrets::{self, Secrets};
use crate::state::history::{ContainerEvidence, LINES_MAX, bound, last_lines};

/// So many containers of one run are asked; what fails together fails for one reason.
const CONTAINERS_MAX: usize = 5;

/// What the containers said that this run saw go bad.
pub(super) fn collect_from_failed(
    scope: RunScope<'_>,
    observation: &Observation,
    applied: &mut Applied,
) {
    let bad: Vec<ServiceKey> = applied.failed().into_keys().collect();
    let heard = hear(scope, &bad, observation, &applied.evidence);
    applied.evidence.extend(heard);
    bound(&mut applied.evidence);
}

/// The same of those that an earlier run saw go bad, or that went bad since, and that are replaced or
/// removed now, for whatever reason.
pub(super) fn collect_from_leaving(
    scope: RunScope<'_>,
    plan: &Plan<'_>,
    todo: &[Action],
    applied: &mut Applied,
) {
    let failed = |key: &ServiceKey| {
        matches!(plan.target.waits().get(key), Some(Wait::Quarantine(_) | Wait::Retry(_)))
    };
    let goes = todo.iter().filter(|action| action.step != Step::Start);
    let goes: Vec<(ServiceKey, &Action)> = goes.map(|action| (action.key(), action)).collect();
    if goes.is_empty() {
        return;
    }
    let observation = &plan.observation;
    let loops = looping(scope.cx.clients, &observation.containers).unwrap_or_default();
    let is_bad = |one: &Container| {
        let facts = &observation.observed.containers;
        let fact = facts.iter().find(|fact| fact.id == one.id.0).map(|fact| fact.state);
        went_bad(one, fact) || loops.iter().any(|other| other.id == one.id)
    };
    let bad = goes.into_iter().filter(|(key, action)| {
        action.reason == Reason::Unhealthy || failed(key) || observation.of(key).any(is_bad)
    });
    let bad: Vec<ServiceKey> = bad.map(|(key, _)| key).collect();
    applied.evidence.extend(hear(scope, &bad, observation, &applied.evidence));
}

/// What the containers of these compose services said last, but for those that are `known`.
fn hear(
    scope: RunScope<'_>,
    wanted: &[ServiceKey],
    observation: &Observation,
    known: &[ContainerEvidence],
) -> Vec<ContainerEvidence> {
    let is_known = |key: &ServiceKey| {
        known.iter().any(|one| (&one.project, &one.compose_service) == (&key.project, &key.service))
    };
    let mut wanted = wanted.iter().filter(|key| !is_known(key)).peekable();
    if wanted.peek().is_none() {
        return Vec::new();
    }
    let mut heard = Vec::new();
    for key in wanted.take(CONTAINERS_MAX) {
        // Of several the one that does not run, or not well.
        let mut all: Vec<&Container> = observation.of(key).collect();
        let at = all.iter().position(|one| one.state != State::Running);
        let at = at.or_else(|| all.iter().position(|one| went_bad(one, None))).unwrap_or(0);
        if at >= all.len() {
            continue;
        }
        let container = all.swap_remove(at);
        match ask(scope, container) {
            Ok(Some(words)) => heard.push(evidence(container, &words)),
            Ok(None) => {}
            Err(problem) => log::debug!("nothing was heard of {}: {problem}", container.name),
        }
    }
    heard
}

fn ask(scope: RunScope<'_>, container: &Container) -> Result<Option<LogTail>, Problem> {
    Ok(log_tail(scope.cx.clients.engine()?, &container.id, LINES_MAX)?)
}

/// Whether a container restarts, is sick, or ended by itself otherwise than well. One that somebody stopped
/// has nothing to tell.
fn went_bad(container: &Container, fact: Option<ContainerState>) -> bool {
    match container.state {
        State::Restarting => true,
        // The words of the list are a hint, which is enough to listen.
        State::Running => StatusText::Unhealthy.is_in(&container.status),
        _ => matches!(fact, Some(ContainerState::Exited(code)) if code != 0),
    }
}

/// Of so much the last lines are taken, in bytes: a container may write megabytes without a line break.
const HEARD_BYTES_MAX: usize = 256 << 10;

/// The end of a long text, from the beginning of a line where there is one.
fn end_of(text: &str) -> &str {
    let mut start = text.len().saturating_sub(HEARD_BYTES_MAX);
    while !text.is_char_boundary(start) {
        start += 1;
    }
    let end = &text[start..];
    if start == 0 { end } else { end.split_once('\n').map_or(end, |(_, lines)| lines) }
}

/// What was heard, with the secrets hidden before anything is cut: also those that the container was given, for it
/// may be older than what is declared, and know a password that has been changed since.
fn evidence(container: &Container, words: &LogTail) -> ContainerEvidence {
    let mut given = Secrets::default();
    let variables = words.given.0.iter().filter_map(|one| one.split_once('='));
    variables.for_each(|(name, value)| given.add_variable(name, value));
    secrets::know(given);
    let said = |text: &str| {
        let text = secrets::hide(&uncoloured(end_of(text)));
        last_lines(&text, |line| one_line(&line.replace('\t', " ")))
    };
    let output = said(&words.output);
    let silent = match &words.unreadable_driver {
        Some(driver) => Some(format!("its log driver ({driver}) keeps nothing that can be read")),
        None => output.is_empty().then(|| "it wrote nothing".to_owned()),
    };
    ContainerEvidence {
        project: container.project.clone(),
        compose_service: container.compose_service.clone(),
        container: secrets::hide(&container.name),
        output,
        health: said(&words.check),
        silent,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{evidence, went_bad};
    use crate::decide::plan::ContainerState;
    use crate::docker::engine::{Container, ContainerId, Environment, ImageId, LogTail, State};
    use crate::secrets::{self, Secrets};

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
    fn whoever_went_bad_is_heard_before_it_is_replaced() {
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
            (State::Created, "Created", Some(ContainerState::Absent), false),
        ] {
            assert_eq!(went_bad(&container(state, status), fact), bad, "{status}");
        }
    }

    #[test]
    fn a_password_that_was_changed_since_is_hidden_too() {
        let mut declared = Secrets::default();
        declared.add("new-password");
        let _run = secrets::SecretScope::open();
        secrets::know(declared);
        let given = ["DB_PASSWORD=old-password", "LEVEL=debug"].map(str::to_owned).to_vec();
        let words = LogTail {
            output: "debug: new-password, not old-password".to_owned(),
            given: Environment(given),
            ..LogTail::default()
        };
        let heard = evidence(&container(State::Exited, ""), &words);
        assert_eq!(heard.output, ["debug: ***, not ***"]);
    }
}
