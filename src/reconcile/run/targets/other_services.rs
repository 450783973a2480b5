//! Reads what the target commit declares for the other services of this host. Changes nothing.

use crate::run::scope::RunScope;
use renew_base::secrets;
use renew_core::config::Service;
use renew_core::decide::plan::{Changes, Desired};
use renew_stacks::stack::Stacks;
use renew_stacks::stack::desired::read_desired;
use renew_stacks::stack::secrets::of_service;

/// The services of this host, apart from that of the run.
pub fn all(scope: RunScope<'_>) -> impl Iterator<Item = &Service> {
    scope.cx.config.here().filter(move |other| other.name.as_str() != scope.name())
}

/// Resolves an `other` service at the target commit; `None` if that fails.
pub fn resolve(scope: RunScope<'_>, other: &Service) -> Option<(Stacks, Desired)> {
    let cx = scope.cx;
    secrets::know(of_service(other));
    let stacks = Stacks::resolve(other, &cx.resolver, &cx.state, None, cx.clients).ok()?;
    let desired = read_desired(cx.config, &stacks, other, cx.git.top(), &Changes::Allowed);
    stacks.resolve_error.is_none().then_some((stacks, desired))
}
