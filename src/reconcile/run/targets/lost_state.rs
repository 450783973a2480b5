//! Lets the changes of a service wait for `renew accept` after the state of the host was lost. The lost state
//! may have had a hold or a quarantine against the version in git. Changes no container.

use std::collections::BTreeSet;

use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_core::decide::effective_version::{WaitList, Waiter, Why};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Desired, Reason, Refusal, RefusalKind};
use renew_core::state::Record;
use renew_stacks::source::state_link;
use renew_stacks::stack::Stacks;

const WHAT_IS_LOST: &str =
    "the state that .renew led to is gone, and with it any hold, quarantine or pause";

/// The reason for which all changes of a service wait, if they do.
///
/// # Errors
/// Fails if the note of the loss cannot be read or written.
pub(super) fn reason(scope: RunScope<'_>) -> Result<Option<Why>, Problem> {
    let Some(mut loss) = state_link::loss(scope.cx.config)? else { return Ok(None) };
    if !scope.is_preview() {
        loss.list_services(&scope.cx.state, services_of_host(scope))?;
    }
    let command = NextCommand::Accept.command(scope.name());
    Ok(loss.holds_back(scope.name()).then_some(Why::LostState(command)))
}

/// Lets the compose services wait that have no container to take over. A wait of the whole service does
/// not hold back a first start.
pub(super) fn hold_first_starts(
    desired: &Desired,
    record: &Record,
    reason: Option<Why>,
    waits: &mut WaitList,
) {
    let Some(why) = reason else { return };
    for (key, _) in desired.services().filter(|(key, _)| record.service(key).is_none()) {
        waits.add(Waiter::ComposeService(key), why.clone());
    }
}

/// The error of a run in which any of the `actions` waits for this reason.
pub fn problem(scope: RunScope<'_>, waits: &WaitList, actions: &[Action]) -> Option<Problem> {
    let Some(Why::LostState(command)) = waits.of_all() else { return None };
    let waiting = actions.iter().filter(|action| action.reason == Reason::Deferred);
    let names = Vec::from_iter(waiting.map(|action| action.compose_service.as_str())).join(", ");
    if names.is_empty() {
        return None;
    }
    let message = format!("the change of {names} waits, because {WHAT_IS_LOST}");
    let resolution = format!(
        "read `renew plan {}`, and revert in git what must not run; then {command} allows the changes",
        scope.name()
    );
    Some(Problem::new(Trouble::Refused, Cause::StateLost, message, resolution))
}

/// Ends the wait of a service. Returns it in the form of a refusal, if there was one.
///
/// # Errors
/// Fails if the note of the loss cannot be read or written.
pub fn accept(scope: RunScope<'_>, stacks: &Stacks) -> Result<Option<Refusal>, Problem> {
    let (config, service) = (scope.cx.config, scope.name());
    let Some(mut loss) = state_link::loss(config)?.filter(|loss| loss.holds_back(service)) else {
        return Ok(None);
    };
    loss.list_services(&scope.cx.state, services_of_host(scope))?;
    loss.accept(&scope.cx.state, service)?;
    let project = stacks.list.first().map(|stack| stack.project().to_owned());
    Ok(Some(Refusal {
        kind: RefusalKind::StateLost,
        project: project.unwrap_or_default(),
        services: BTreeSet::new(),
        topology: None,
        description: format!("it follows git, although {WHAT_IS_LOST}"),
        way_out: String::new(),
        fingerprint: String::new(),
    }))
}

fn services_of_host(scope: RunScope<'_>) -> BTreeSet<String> {
    scope.cx.config.here().map(|service| service.name.to_string()).collect()
}
