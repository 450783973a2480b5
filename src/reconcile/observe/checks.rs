//! Finds the health checks that have never passed, as one that calls a `curl` which its image lacks. Such
//! a check says nothing about a new version, and is waived. Changes nothing.

use chrono::{DateTime, TimeDelta, Utc};

use crate::config::Service;
use crate::config::value::choice::UpdateOrder;
use crate::decide::plan::ServiceKey;
use crate::decide::waves::Condition;
use crate::docker::engine::{Container, Healthcheck, Inspected, State};
use crate::problem::Problem;
use crate::problem::foreign::engine::shows_health;
use crate::reconcile::clients::Clients;
use crate::reconcile::stack::Stacks;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::conduct::{Checks, Debt, FailingCheck};
use crate::sys::sha256::sha256;
use crate::text::sanitize::one_line;

/// The time for which a check must fail, unless it did so at the takeover.
const HOPELESS_AFTER: TimeDelta = TimeDelta::days(1);
/// The number of images that keep their waiver after the check has passed on another.
const IMAGES_MAX: usize = 8;

/// Returns the checks of a record with what its `containers` show. A change that has failed and stays
/// earns a waiver only when it `is_replaced`, and so never for itself.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn review(
    clients: &Clients<'_>,
    record: &Record,
    containers: &[Container],
    is_replaced: impl Fn(&ServiceKey) -> bool,
) -> Result<Checks, Problem> {
    let (mut checks, now) = (record.pending.conduct.checks.clone(), clients.clock.now());
    for container in containers.iter().filter(|it| it.state == State::Running) {
        let key = container.key();
        let is_healthy = shows_health(&container.status);
        let has_failed = checks.failing.iter().any(|check| check.key == key);
        if checks.passed.contains(&key) || is_healthy && !has_failed {
            checks.passed.insert(key);
            continue;
        }
        if container.is_working() && !is_healthy {
            continue; // It has no check.
        }
        let Some(seen) = clients.engine()?.inspect(&container.id)? else { continue };
        if has_passed(&seen) {
            note_pass(&mut checks, key, &seen);
            continue;
        }
        let (release, attempt) = (record.service(&key), record.attempt(&key));
        let is_taken_over = attempt.is_none() && release.is_none_or(|it| it.first_seen.is_some());
        let owed_until = match is_taken_over {
            true => (!seen.probes.is_empty()).then_some(now),
            false => failing_since(&seen).map(|since| since + HOPELESS_AFTER),
        };
        let is_old = attempt.is_none_or(|it| release.is_some_and(|release| it.has_goal(release)));
        let may_waive = seen.is_unhealthy() && (is_old || is_replaced(&key));
        let Some(debt) = debt_of(&mut checks, key, &seen, owed_until) else { continue };
        match debt {
            Debt::Owed { container, until }
                if may_waive && *container == seen.id.0 && *until <= now =>
            {
                *debt = Debt::Waived { images: vec![seen.image_id.0] };
            }
            Debt::Waived { images } if !images.contains(&seen.image_id.0) => {
                images.insert(0, seen.image_id.0);
                images.truncate(IMAGES_MAX);
            }
            Debt::Owed { .. } | Debt::Waived { .. } => {}
        }
    }
    Ok(checks)
}

fn has_passed(seen: &Inspected) -> bool {
    seen.is_healthy() || seen.has_passed_probe
}

fn note_pass(checks: &mut Checks, key: ServiceKey, seen: &Inspected) {
    checks.failing.retain_mut(|check| {
        let is_mended = is_of(check, seen);
        match &mut check.debt {
            _ if check.key != key => true,
            Debt::Owed { .. } => false,
            Debt::Waived { images } => {
                images.retain(|image| !is_mended || *image != seen.image_id.0);
                !images.is_empty()
            }
        }
    });
    checks.passed.insert(key);
}

/// Finds the entry for the check of a container. One that is `owed_until` some time is added.
fn debt_of<'c>(
    checks: &'c mut Checks,
    key: ServiceKey,
    seen: &Inspected,
    owed_until: Option<DateTime<Utc>>,
) -> Option<&'c mut Debt> {
    let is_own = |check: &FailingCheck| check.key == key && is_of(check, seen);
    if !checks.failing.iter().any(is_own) {
        let check = seen.healthcheck.as_ref()?;
        checks.failing.push(FailingCheck {
            key: key.clone(),
            command: command_of(check),
            sha256: hash_of(check),
            debt: Debt::Owed { container: seen.id.0.clone(), until: owed_until? },
        });
    }
    checks.failing.iter_mut().find(|check| is_own(check)).map(|check| &mut check.debt)
}

/// The time by which an unhealthy container had begun to fail every check.
fn failing_since(seen: &Inspected) -> Option<DateTime<Utc>> {
    let check = seen.healthcheck.as_ref().filter(|_| seen.is_unhealthy())?;
    let streak = check.interval.saturating_mul(seen.failed_probes.saturating_sub(1));
    seen.probes.last()?.end.checked_sub_signed(TimeDelta::from_std(streak).ok()?)
}

/// Returns true if a container has this check. One with another command is a new check, and is owed.
fn is_of(check: &FailingCheck, seen: &Inspected) -> bool {
    let own = seen.healthcheck.as_ref();
    own.is_some_and(|own| hash_of(own) == check.sha256 || command_of(own) == check.command)
}

fn hash_of(check: &Healthcheck) -> String {
    sha256(&check.command.join("\0"))
}

/// The command of a check, fit to be shown.
pub fn command_of(check: &Healthcheck) -> String {
    one_line(&hide(&check.command.get(1..).unwrap_or_default().join(" ")))
}

/// Makes a container look like one without a health check, if its check is waived and has not just passed.
/// Returns that check.
pub fn overlook(checks: &Checks, key: &ServiceKey, seen: &mut Inspected) -> Option<Healthcheck> {
    if has_passed(seen) || !checks.waived(key, &seen.image_id.0).any(|check| is_of(check, seen)) {
        return None;
    }
    seen.health = None;
    seen.healthcheck.take()
}

/// Returns true if a listed container runs, and the health in its status text is that of a waived check.
pub fn runs_unchecked(record: &Record, container: &Container) -> bool {
    let (checks, key) = (&record.pending.conduct.checks, container.key());
    container.state == State::Running && checks.waived(&key, &container.image_id.0).next().is_some()
}

/// Names what cannot do without the check of a compose service, which is therefore never waived.
pub fn needed_by(service: &Service, stacks: &Stacks, key: &ServiceKey) -> Option<String> {
    if service.for_compose_service(&key.service).update_order == UpdateOrder::StartFirst {
        return Some("start_first".to_owned());
    }
    let mut dependents = stacks.depends_on().remove(&key.project)?.into_iter();
    dependents
        .find(|(_, on)| on.get(&key.service) == Some(&Condition::Healthy))
        .map(|(name, _)| name)
}
