//! Finds the changes that have to be finished although the whole service waits. Changes nothing.

use std::collections::BTreeSet;

use super::Target;
use crate::decide::effective_version::{Waiter, Why};
use crate::decide::plan::ServiceKey;
use crate::docker::engine::has_begun;
use crate::problem::Problem;
use crate::reconcile::run::scope::RunScope;
use crate::state::{Record, ServiceRecord};

impl Target {
    /// Exempts the compose services with an `unfinished` change from a wait of the whole service,
    /// by giving each of the others a wait of its own. For example, a window that closes must not
    /// keep `web` on its old version once its `pre_start` hook has begun to migrate data.
    pub(super) fn exempt_unfinished(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
    ) -> Result<(), Problem> {
        // Nothing is exempt if the target is unreadable, or the run only heals during a build.
        let why = match self.waiting.of_all() {
            None | Some(Why::Unusable(_)) => return Ok(()),
            Some(Why::Build) if !scope.is_rollback() => return Ok(()),
            Some(why) => why.clone(),
        };
        let finishing = self.finishing(scope, record)?;
        if finishing.is_empty() {
            return Ok(());
        }
        self.waiting.remove(&Waiter::All, &why);
        let recorded = record.services().map(|(key, _)| key);
        let declared = self.desired.services().map(|(key, _)| key);
        for key in recorded.chain(declared).filter(|key| !finishing.contains(key)) {
            self.waiting.add(Waiter::ComposeService(key), why.clone());
        }
        self.read_desired(scope);
        Ok(())
    }

    /// The compose services with an `unfinished` change to the version that git still declares.
    pub(super) fn finishing(
        &self,
        scope: RunScope<'_>,
        record: &Record,
    ) -> Result<BTreeSet<ServiceKey>, Problem> {
        let mut keys = BTreeSet::new();
        for (key, declared) in self.desired.services() {
            if let Some(goal) = unfinished(scope, record, &key)?
                && goal.image == declared.image
                && goal.definition_sha256 == declared.definition
            {
                keys.insert(key);
            }
        }
        Ok(keys)
    }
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
