//! Keeps half of a release from being deployed while one of its images cannot be pulled.
//!
//! Two changes are tied if they only make sense together, as when a commit takes `api` and `worker`
//! through the same step of version. If the new image of `api` is missing, `worker` waits too. This
//! check of the admit step runs after the pulls, and only changes the plan.

use crate::preflight::Blocked;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::effective_version::{EffectiveVersion, Why};
use renew_core::decide::plan::{Action, Step};
use renew_core::state::Record;

/// Plans again without the changes that are tied to a missing image. A rollback pulls no new image,
/// so there every image that would need a pull counts as missing.
pub fn hold_tied(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
) -> Result<(), Problem> {
    let failed = plan.vetoes.images();
    if failed.is_empty() && !scope.is_rollback() {
        return Ok(());
    }
    let is_missing = |action: &Action| {
        scope.is_rollback() || action.image.declared.iter().any(|it| failed.contains_key(it))
    };
    let tied = plan.target.tied_to_pulls(scope, record, &plan.observation, is_missing)?;
    if tied.is_empty() {
        return Ok(());
    }
    // A compose service on the wait list is planned from its deployed version, and not from git.
    for (waiter, why) in tied {
        plan.target.found_waits.add(waiter, why);
    }
    plan.observe_again(scope, record)?;
    plan.revise(scope, tried)
}

/// Finds the `actions` that wait because they are tied to a missing image.
pub fn blocked(plan: &Plan, actions: &[Action]) -> Blocked {
    let mut blocked = Blocked::new();
    for key in actions.iter().filter(|action| action.step != Step::Nothing).map(Action::key) {
        if let EffectiveVersion::Blocked(why @ Why::MissingImage(_)) = plan.target.decision.of(&key)
        {
            let message = format!("{} waits until {why}", key.service);
            blocked.insert(
                key,
                Problem::engine(Cause::NotReached, message, "the next run checks again"),
            );
        }
    }
    blocked
}
