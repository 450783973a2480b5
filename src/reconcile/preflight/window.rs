//! Decides if a service may change now. Its deploy windows, such as a few hours at night, limit
//! when changes from git are applied; outside them the changes are deferred. A run asks this before
//! it plans.

use chrono::{DateTime, Local, Utc};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::zone;
use renew_clients::connections::Clients;
use renew_core::config::Service;
use renew_core::decide::plan::Changes;
use renew_core::decide::timing::window;
use renew_core::decide::timing::window::{Opening, Window};
use renew_core::state::Record;
use renew_stacks::stack::Stacks;

/// Allows changes inside a window, and at any time before the first deployment, when a window has
/// nothing to protect. If the time zone is unknown, defers them and also returns that problem.
///
/// # Errors
/// When the engine does not answer.
pub fn changes(
    clients: &Clients<'_>,
    service: &Service,
    stacks: &Stacks,
    record: &Record,
) -> Result<(Changes, Option<Problem>), Problem> {
    if clients.urgency.ignores_windows {
        return Ok((Changes::Allowed, None));
    }
    match in_windows(&service.windows, clients.clock.now()) {
        // A stack in a renamed folder looks new, but is no first deployment.
        (Changes::Deferred(_), _)
            if !is_renamed(service, record) && is_first(clients, stacks, record)? =>
        {
            Ok((Changes::Allowed, None))
        }
        known => Ok(known),
    }
}

/// Returns true if a service has yet to start, and its stack was in another folder before.
pub fn is_renamed(service: &Service, record: &Record) -> bool {
    !record.is_release() && service.discovered.as_ref().is_some_and(|stack| stack.moved.is_some())
}

/// Allows changes if there are no windows, or one is open. The text of `Changes::Deferred` says
/// until when the changes wait.
fn in_windows(windows: &[Window], now: DateTime<Utc>) -> (Changes, Option<Problem>) {
    if windows.is_empty() {
        return (Changes::Allowed, None);
    }
    if let Err(bad) = zone::check() {
        let problem = Problem::setup(Cause::TimeZone, bad.to_string(), "windows are in local time");
        return (Changes::Deferred("the time zone is known".to_owned()), Some(problem));
    }
    let changes = match window::opening(windows, now, &Local) {
        Opening::Open => Changes::Allowed,
        Opening::Closed { opens: None } => Changes::Deferred("a window opens".to_owned()),
        Opening::Closed { opens: Some(opens) } => {
            Changes::Deferred(opens.with_timezone(&Local).format("%Y-%m-%d %H:%M %:z").to_string())
        }
    };
    (changes, None)
}

/// Returns true if the service has neither a recorded project nor a container.
fn is_first(clients: &Clients<'_>, stacks: &Stacks, record: &Record) -> Result<bool, Problem> {
    if !record.projects.is_empty() {
        return Ok(false);
    }
    for project in stacks.projects() {
        if !clients.engine()?.containers(&project)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}
