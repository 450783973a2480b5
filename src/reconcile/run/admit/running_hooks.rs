//! Waits for `pre_start` hooks that are running already when a run has made its plan. Changes
//! nothing.
//!
//! Such a hook, a migration for example, was started by a renew that was killed, or by somebody who
//! runs compose by hand. An action of the plan could disturb it, so the run waits and then plans
//! again.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::observe::hooks::{is_disturbed_by, is_overdue, running};
use crate::report::STEP_LOG;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::verify::{POLL_INTERVAL, poll_again};
use renew_base::problem::Problem;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::Container;
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::Step;

/// How long the wait goes on after a hook has ended, so that a compose that was run by hand can
/// start the next hook or the container.
const HANDOFF: Duration = Duration::from_secs(2);

/// A wait for hooks. Its times are monotonic.
pub struct HookWait {
    began: Duration,
    hook_last_seen: Duration,
}

impl HookWait {
    /// Begins a wait if an action of the plan would disturb a hook.
    pub fn begin(scope: RunScope<'_>, plan: &Plan) -> Result<Option<HookWait>, Problem> {
        let now = scope.cx.clients.clock.monotonic();
        Ok(in_the_way(scope, plan)?.first().map(|Container { compose_service, name, .. }| {
            log::info!(target: STEP_LOG, "{}: wait for the pre_start of {compose_service} ({name})", scope.name());
scope.cx.clients.show(Doing::new(Phase::Running, format!("pre_start of {compose_service}")));
            HookWait { began: now, hook_last_seen: now }
        }))
    }

    /// Waits until the hooks have ended or are overdue. The apply step leaves an overdue hook
    /// alone.
    pub fn advance(&mut self, scope: RunScope<'_>, plan: &Plan) -> Resumable<()> {
        let (clients, hooks) = (scope.cx.clients, in_the_way(scope, plan)?);
        let now = clients.clock.monotonic();
        // The wait ends shortly after the last hook. If hooks still run, it ends once it has lasted
        // `verify.timeout` and each hook is older than the time that a run would give it.
        let is_over = if hooks.is_empty() {
            now - self.hook_last_seen >= HANDOFF
        } else {
            self.hook_last_seen = now;
            now - self.began >= scope.service.verify.timeout
                && hooks.iter().all(|hook| is_overdue(scope.service, hook.created, scope.now()))
        };
        if is_over { Ok(()) } else { Err(poll_again(clients, POLL_INTERVAL)) }
    }
}

/// Lists the running hooks that the plan would disturb. Makes no request for a plan without steps.
fn in_the_way(scope: RunScope<'_>, plan: &Plan) -> Result<Vec<Container>, Problem> {
    let acting = plan.actions.iter().filter(|action| action.step != Step::Nothing);
    let mut hooks = Vec::new();
    for project in acting.map(|action| &action.project).collect::<BTreeSet<_>>() {
        hooks.extend(running(scope.cx.clients.engine()?, project)?);
    }
    hooks.retain(|hook| {
        let needs = plan.target.dependencies_of(&hook.key());
        plan.actions.iter().any(|action| is_disturbed_by(hook, &needs, action))
    });
    Ok(hooks)
}
