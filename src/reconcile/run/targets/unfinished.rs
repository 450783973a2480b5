//! Finds the changes that have to be finished although the whole service waits. Changes nothing.

use std::collections::BTreeSet;

use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_clients::docker::engine::has_begun;
use renew_core::decide::plan::{Desired, ServiceKey};
use renew_core::state::{Record, ServiceRecord};

/// The compose services with an `unfinished` change to the version that git still declares.
pub fn finishing(
    scope: RunScope<'_>,
    desired: &Desired,
    record: &Record,
) -> Result<BTreeSet<ServiceKey>, Problem> {
    let mut keys = BTreeSet::new();
    for (key, declared) in desired.services() {
        if let Some(goal) = unfinished(scope, record, &key)?
            && goal.image == declared.image
            && goal.definition_sha256 == declared.definition
        {
            keys.insert(key);
        }
    }
    Ok(keys)
}

/// The version that a compose service has to reach even outside an update window. In a rollback,
/// that is the quarantined version which comes back because the old one has failed too. Otherwise
/// it is the goal of an open attempt whose `pre_start` hook has begun, and may have migrated data.
fn unfinished<'r>(
    scope: RunScope<'_>,
    record: &'r Record,
    key: &ServiceKey,
) -> Result<Option<&'r ServiceRecord>, Problem> {
    if scope.is_rollback() {
        // An entry of the quarantine no longer `holds` once its version is to be deployed again.
        let lifted = record.last_quarantine(key).filter(|entry| !entry.holds());
        return Ok(lifted.map(|entry| &entry.target));
    }
    let Some(attempt) = record.attempt(key).filter(|attempt| !attempt.ended) else {
        return Ok(None);
    };
    let hooks = scope.cx.clients.engine()?.hooks(&key.project)?;
    Ok(hooks.iter().any(|hook| hook.belongs_to(key) && has_begun(hook)).then_some(&attempt.goal))
}
