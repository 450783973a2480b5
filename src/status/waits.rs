//! Tells which pending changes of the last run are no longer pending.

use renew_core::decide::plan::{Reason, ServiceKey};
use renew_core::state::Record;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::PendingService;

/// Returns true if a refused change was accepted, and a later run has begun it. That run has reported
/// nothing if it was killed.
pub(super) fn is_overtaken(wait: &PendingService, record: &Record) -> bool {
    let attempt = record.attempt(&ServiceKey::new(&wait.project, &wait.compose_service));
    wait.reason == Known(Reason::Refused)
        && !record.accepted.is_empty()
        && attempt.is_some_and(|attempt| !attempt.ended)
}
