//! Remembers the failed changes that were left in place (`on_failure: keep`) when an operator rolls
//! them back. Otherwise `renew follow` would deploy them again.

use crate::decide::plan::ServiceKey;
use crate::problem::Cause;
use crate::state::{DelayKey, History, Quarantine, Record, ServiceRecord};

/// Quarantines the goal of each attempt whose containers ran and failed.
pub(super) fn quarantine(record: &mut Record, history: &History) {
    for (project, attempts) in record.attempts.clone() {
        for (name, attempt) in attempts {
            let key = ServiceKey::new(&project, &name);
            if attempt.ended
                && let Some(entry) = failure(record, history, &key, attempt.goal)
            {
                record.quarantine(&key, entry);
            }
        }
    }
}

fn failure(
    record: &Record,
    history: &History,
    key: &ServiceKey,
    goal: ServiceRecord,
) -> Option<Quarantine> {
    let problem = &record.delays.find(DelayKey::Service(key))?.failure;
    // An attempt is stored before its container exists, so only the history has the image.
    let (run, action) = *history.actions_on(&key.project, &key.service).first()?;
    let target = ServiceRecord { image_id: action.image.now.clone()?, ..goal };
    let is_change = record.service(key).is_none_or(|known| !target.runs_as(known));
    let cause = Cause::from_key(&problem.reason);
    (is_change && cause.speaks_against_target())
        .then(|| Quarantine::new(target, &run.commit, run.at, &cause, &problem.message))
}
