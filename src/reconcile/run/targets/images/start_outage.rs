//! Holds moved tags back while the engine may be unable to start any container. Changes no
//! container.
//!
//! If neither the new nor the old version of a compose service starts, the host itself may be
//! broken. Each further update would then replace a running container by one that cannot start, and
//! no moved tag can be the fix. So the outage is noted for all services, and their moved tags wait
//! until some container has started, or the note has expired.

use chrono::{DateTime, Utc};

use crate::run::scope::RunScope;
use crate::run::targets::versions::Versions;
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::least_uptime;
use renew_clients::docker::engine::has_start_event;
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::plan::{DesiredService, Registry, ServiceKey};
use renew_core::state::containers::start_outage::StartOutage;

/// Lists a wait for each compose service whose tag has moved (`db:latest` names a new image), if an
/// outage lasts. Reads no file and sends no request unless a tag has moved.
pub(in crate::run::targets) fn waits(at: &Versions<'_>) -> Result<Vec<(Waiter, Why)>, Problem> {
    let scope = at.scope;
    let moved = at.desired.services().filter_map(|(key, declared)| moved_tag(at, key, declared));
    let moved = Vec::from_iter(moved);
    // A rollback is never held up, and neither is a person who has asked to skip all waiting.
    if moved.is_empty() || scope.is_rollback() || scope.cx.clients.urgency.ignores_windows {
        return Ok(Vec::new());
    }
    let recent = StartOutage::of(&scope.cx.state).filter(|it| it.holds_at(scope.now()));
    let Some(StartOutage { since, first: first_to_fail, .. }) = recent else {
        return Ok(Vec::new());
    };
    if has_ended(scope, since)? {
        return Ok(Vec::new());
    }
    let since = since.format("%Y-%m-%d %H:%M UTC");
    let why =
        Why::StartOutage(format!("neither version of {first_to_fail} could start at {since}"));
    Ok(moved.into_iter().map(|waiter| (waiter, why.clone())).collect())
}

/// Notes that neither version of a compose service has started, unless an earlier outage lasts.
pub fn begin(scope: RunScope<'_>, key: &ServiceKey) -> Result<(), Problem> {
    if let Some(earlier) = StartOutage::of(&scope.cx.state)
        && !has_ended(scope, earlier.since)?
    {
        return Ok(());
    }
    let first = format!("{}/{}", scope.name(), key.service);
    StartOutage::new(first, scope.now()).store(&scope.cx.state)
}

/// Returns true if a container has started since the outage began. The note of the outage is then
/// cleared, because the engine soon forgets the start of a container that has ended again.
fn has_ended(scope: RunScope<'_>, since: DateTime<Utc>) -> Result<bool, Problem> {
    if !has_started_any(scope, since)? {
        return Ok(false);
    }
    if !scope.is_preview()
        && let Err(problem) = StartOutage::default().store(&scope.cx.state)
    {
        log::debug!("{problem}");
    }
    Ok(true)
}

/// Returns true if any container on the host has started after `since`. The engine's events cover
/// those that have already ended again.
fn has_started_any(scope: RunScope<'_>, since: DateTime<Utc>) -> Result<bool, Problem> {
    let (engine, now) = (scope.cx.clients.engine()?, scope.now());
    for container in engine.running_containers()? {
        // The listed status ("Up 5 minutes") rules most containers out without a further request.
        if least_uptime(&container.status) <= now - since
            && engine.inspect(&container.id)?.is_some_and(|seen| seen.started_at > Some(since))
        {
            return Ok(true);
        }
    }
    Ok(has_start_event(engine, since, now)?)
}

/// What has to wait if the tag of a compose service has moved: its image, or all of it for a build
/// whose base images have moved. Returns `None` if no tag has moved, or the change has already
/// begun or failed.
fn moved_tag(at: &Versions<'_>, key: ServiceKey, declared: &DesiredService) -> Option<Waiter> {
    let record = &at.observation.record;
    // If git has changed the reference, it is no moved tag.
    let recorded = record.service(&key).filter(|recorded| recorded.image == declared.image)?;
    let image = at.observation.observed.image_of(&key, &declared.image)?;
    // A change that has begun does not wait, and neither does a rollback.
    let is_exempt = record.attempt(&key).is_some() || at.exempt.contains(&key);
    if is_exempt || !declared.policy.recreate_on.image || recorded.image_id.is_empty() {
        return None;
    }
    // For an image that renew builds, the equivalent of a moved tag is a newer base image while git
    // has changed nothing.
    if let Some(build) = image.build_for(declared) {
        let is_as_released =
            recorded.declared() == (&declared.image, &declared.definition, &declared.files);
        return (build.only_bases_changed && is_as_released).then_some(Waiter::ComposeService(key));
    }
    // The tag has moved in a registry that renew follows, or already on this host.
    let has_moved = image.registry == Registry::Newer && declared.policy.fetch.follows()
        || image.local_id.is_some() && !image.is(&recorded.image_id);
    has_moved.then_some(Waiter::ImageOf(key))
}
