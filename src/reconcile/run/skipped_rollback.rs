//! The reasons for which a failed compose service is not rolled back, and what an operator can do
//! then. For example, `web` keeps its new version if a migration has completed in the same change.
//! Verification and probation both ask here, so that they go by the same rules. Changes nothing.

use std::collections::BTreeMap;

use super::scope::RunScope;
use renew_core::config::value::choice::OnFailure;
use renew_core::decide::failure::after_migration;
use renew_core::decide::plan::ServiceKey;
use renew_core::state::Record;
use renew_stacks::stack::own;

/// The compose services that are not rolled back, each with the reason.
pub type SkippedRollbacks = BTreeMap<ServiceKey, String>;

/// The reason why a compose service may not be rolled back, if there is one. One reason is a job,
/// such as a migration, that has completed in the same change.
pub fn hindrance(
    scope: RunScope<'_>,
    record: &Record,
    key: &ServiceKey,
    completed_job: Option<&ServiceKey>,
) -> Option<String> {
    let on_failure = scope.service.for_compose_service(&key.service).on_failure;
    // A failed renew goes back even after a job, since nothing else would deploy its fix.
    let completed_job = completed_job.filter(|_| own::key().as_ref() != Some(key));
    Some(match (record.service(key), on_failure, completed_job) {
        // This is the very first deployment. If only this compose service is new, its rollback is
        // its removal.
        (None, ..) if !record.is_release() => "there is no earlier release".to_owned(),
        (_, Some(OnFailure::Keep), _) => "on_failure is \"keep\"".to_owned(),
        // The record lacks the definition of the old containers, so they cannot be recreated.
        (Some(old), ..) if !old.is_known() => {
            "it is unknown how the old version was made".to_owned()
        }
        // The old release might not read what the job has migrated. So the new version stays,
        // unless `on_failure` is set.
        (_, None, Some(job)) => after_migration(job),
        (_, Some(OnFailure::Rollback | OnFailure::Auto) | None, _) => return None,
    })
}

/// Says `why` a compose service of `service` keeps its new version, and how to take it back.
pub fn not_rolled_back(service: &str, record: &Record, key: &ServiceKey, why: &str) -> String {
    format!("{} is not rolled back, because {why}; {}", key.service, command(service, record, key))
}

/// The advice on how to take back a compose service that keeps its new version.
pub fn command(service: &str, record: &Record, key: &ServiceKey) -> String {
    // `renew rollback` needs a release to go to: one before the current, or the current one itself
    // while the change is only an *attempt*, which has not become a release.
    let has_earlier =
        record.is_release() && (record.newest_release > 1 || record.attempt(key).is_some());
    match record.service(key) {
        Some(old) if !old.is_known() => {
            "push a fix, or create the old container by hand".to_owned()
        }
        _ if has_earlier => format!("`renew rollback {service}` goes back all the same"),
        _ => "push a fix, or `git revert` the change".to_owned(),
    }
}
