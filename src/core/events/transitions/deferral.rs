//! Words the changes that a run has left pending on purpose.

use crate::decide::outcome::Outcome;
use crate::decide::plan::Reason;
use crate::events::condition::LastingProblem;
use crate::events::event::RunEvent;
use crate::events::line::EventName;
use crate::state::StoredKey::Known;
use renew_base::problem::Cause;

/// Returns `None` if there are none. A hold is left out: its operator knows of it. So is renew's own
/// stack while it is only observed, which `status` warns of.
pub(super) fn deferral(run: &RunEvent<'_>) -> Option<LastingProblem> {
    if !matches!(run.result, Outcome::Deferred | Outcome::Observed) {
        return None;
    }
    let mut warnings = run.details.iter().flat_map(|details| &details.warnings);
    if run.result == Outcome::Observed && warnings.any(|it| it.reason == Cause::OwnStack.key()) {
        return None;
    }
    let pending = run.details.map_or(&[][..], |details| &details.status.waits);
    let waits = pending.iter().map(|wait| match wait.reason {
        // The detail names the holder, which changes with each host of a rollout.
        Known(Reason::Refused) => format!("{}: other hosts have their turn", wait.compose_service),
        _ => format!("{}: {}", wait.compose_service, wait.detail),
    });
    let message = format!("{} pending: {}", waits.len(), waits.collect::<Vec<_>>().join("; "));
    let advice = format!("see `renew plan {}`", run.service);
    Some(LastingProblem::new(EventName::Deferred, run.result.name(), &message, &advice))
}
