//! Finds the health checks that have never passed, and *waives* (ignores) them. Changes nothing.
//!
//! If the check of `web` calls a `curl` that its image lacks, every version is unhealthy, and every
//! update would be rolled back. Such a check says nothing about a new version. It is waived if no
//! check of that compose service was ever seen to pass, and it was failing at the takeover (renew's
//! first run over the container) or has failed for a day. Until then the check is *owed*: a new
//! container has to pass it. Runs keep these findings in the service's record.

use chrono::{DateTime, TimeDelta, Utc};

use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::{StatusText, shows_health};
use renew_base::secrets::hide;
use renew_base::sys::sha256::sha256;
use renew_base::text::sanitize::one_line;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Healthcheck, Inspected, State};
use renew_core::config::Service;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::decide::answers::Health;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::waves::Condition;
use renew_core::state::Record;
use renew_core::state::containers::health_baseline::{Checks, Debt, FailingCheck};
use renew_stacks::stack::Stacks;

/// The time for which a check must fail before it is waived, unless it failed at the takeover.
const HOPELESS_AFTER: TimeDelta = TimeDelta::days(1);
/// The number of images that keep their waiver after the check has passed on another.
const IMAGES_MAX: usize = 8;

/// Returns the record's knowledge of health checks, updated by what the `containers` show.
///
/// A version must never pass by having its own check waived. So if a failed change was left in
/// place, its container earns a waiver only once a further change replaces it.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn review(
    clients: &Clients<'_>,
    record: &Record,
    containers: &[Container],
    is_being_replaced: impl Fn(&ServiceKey) -> bool,
) -> Result<Checks, Problem> {
    let (mut checks, now) = (record.health_baseline.checks.clone(), clients.clock.now());
    for container in containers.iter().filter(|it| it.state == State::Running) {
        let (key, id) = (container.key(), &container.id.0);
        let has_failed = checks.failing.iter().any(|check| check.key == key);
        let is_healthy = shows_health(&container.status);
        // An inspection costs a request, so it is made only if the list hints at something new.
        // `passed` has the compose services whose check has ever passed. A container is "working"
        // if it runs and is neither starting nor unhealthy.
        let has_news = match (checks.passed.contains(&key), is_healthy) {
            (true, true) => false,
            (true, false) => has_failed && !container.is_working(),
            (false, true) => has_failed,
            (false, false) => !container.is_working(),
        };
        // `unchecked` lists the containers with a waived check. This one is judged afresh.
        checks.unchecked.remove(id);
        if has_news && let Some(mut seen) = clients.engine()?.inspect(&container.id)? {
            if has_passed(&seen) {
                note_pass(&mut checks, key, &seen);
                continue;
            }
            if !checks.passed.contains(&key) {
                let role = role_of(record, &key, &is_being_replaced);
                note_failure(&mut checks, &key, &seen, role, now);
            }
            let waived = hide_waived_check(&checks, &key, &mut seen);
            checks.unchecked.extend(waived.map(|_| id.clone()));
        } else if is_healthy {
            checks.passed.insert(key);
        }
    }
    Ok(checks)
}

/// The role of a container, which decides if its failing check can be waived.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// This run sees it for the first time.
    TakenOver,
    /// It is the version with which the next one is compared.
    Old,
    /// It belongs to a change that is not verified yet, and so earns no waiver.
    New,
}

fn role_of(
    record: &Record,
    key: &ServiceKey,
    is_being_replaced: &impl Fn(&ServiceKey) -> bool,
) -> Role {
    // An attempt is the record's note of a change that is not verified yet. `first_seen` is set
    // only in the run that takes a compose service over.
    match (record.attempt(key), record.service(key)) {
        (None, Some(release)) if release.first_seen.is_none() => Role::Old,
        (None, _) => Role::TakenOver,
        // The attempt only brings back the version of the release.
        (Some(attempt), Some(release)) if attempt.has_goal(release) => Role::Old,
        (Some(_), _) if is_being_replaced(key) => Role::Old,
        (Some(_), _) => Role::New,
    }
}

/// Notes a check that has never passed, and waives it if the time has come.
fn note_failure(
    checks: &mut Checks,
    key: &ServiceKey,
    seen: &Inspected,
    role: Role,
    now: DateTime<Utc>,
) {
    // At the takeover, a check that has run at all may be waived at once. Otherwise it must have
    // failed for `HOPELESS_AFTER`.
    let waivable_from = match role {
        Role::TakenOver => (!seen.probes.is_empty()).then_some(now),
        Role::Old | Role::New => failing_since(seen).map(|since| since + HOPELESS_AFTER),
    };
    let Some(debt) = debt_of(checks, key, seen, waivable_from) else { return };
    let (may_waive, image) = (seen.is_unhealthy() && role != Role::New, seen.image_id.0.clone());
    match debt {
        Debt::Owed { container, until }
            if may_waive && *container == seen.id.0 && *until <= now =>
        {
            *debt = Debt::Waived { images: vec![image] };
        }
        // Remember the images that have had the waiver, the latest first.
        Debt::Waived { images } if !images.contains(&image) => {
            images.insert(0, image);
            images.truncate(IMAGES_MAX);
        }
        Debt::Owed { .. } | Debt::Waived { .. } => {}
    }
}

fn has_passed(seen: &Inspected) -> bool {
    seen.is_healthy() || seen.has_passed_probe
}

/// Notes that the check of a compose service has passed, which ends what it owes. Waivers stay for
/// a return to the older images, but not for this image with this check.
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

/// Finds the entry that says if the check of a container is owed or waived. A missing entry is
/// added as owed, provided that there is a time from which it may be waived.
fn debt_of<'c>(
    checks: &'c mut Checks,
    key: &ServiceKey,
    seen: &Inspected,
    waivable_from: Option<DateTime<Utc>>,
) -> Option<&'c mut Debt> {
    let is_own = |check: &FailingCheck| check.key == *key && is_of(check, seen);
    if !checks.failing.iter().any(is_own) {
        let check = seen.healthcheck.as_ref()?;
        checks.failing.push(FailingCheck {
            key: key.clone(),
            command: command_of(check),
            sha256: hash_of(check),
            debt: Debt::Owed { container: seen.id.0.clone(), until: waivable_from? },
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

/// Returns true if a container has this check. A check with another command is a new one, and has
/// to pass.
fn is_of(check: &FailingCheck, seen: &Inspected) -> bool {
    let own = seen.healthcheck.as_ref();
    own.is_some_and(|own| hash_of(own) == check.sha256 || command_of(own) == check.command)
}

fn hash_of(check: &Healthcheck) -> String {
    sha256(&check.command.join("\0"))
}

fn command_of(check: &Healthcheck) -> String {
    hide(&check.command.get(1..).unwrap_or_default().join(" "))
}

/// A name for a check in messages: the beginning of its command. The command may hold a password
/// that appears nowhere else, which renew then cannot know and hide. The name therefore ends before
/// the first word that is more than a flag, a path or a local address.
pub fn name_of(check: &Healthcheck) -> String {
    name_in(&command_of(check))
}

fn name_in(command: &str) -> String {
    let words = Vec::from_iter(command.split_whitespace().skip_while(|word| word.contains('=')));
    let is_harmless = |word: &&&str| {
        let beginnings = ["--", "/", "http://localhost", "http://127.0.0.1"];
        let is_plain = !word.contains(['=', '?', '@']);
        word.len() <= 2 || is_plain && beginnings.iter().any(|it| word.starts_with(it))
    };
    let shown = words.len().min(1 + words.iter().skip(1).take_while(is_harmless).count());
    one_line(&words[..shown].join(" ")) + if shown < words.len() { " …" } else { "" }
}

/// Makes a container look like one without a health check, if its check is waived and has not just
/// passed. Returns that check.
pub fn hide_waived_check(
    checks: &Checks,
    key: &ServiceKey,
    seen: &mut Inspected,
) -> Option<Healthcheck> {
    if has_passed(seen) || !checks.waived(key, &seen.image_id.0).any(|check| is_of(check, seen)) {
        return None;
    }
    seen.health = None;
    seen.healthcheck.take()
}

/// Returns true if a listed container runs, and the health in its status text is that of a waived
/// check.
pub fn runs_unchecked(record: &Record, container: &Container) -> bool {
    let checks = &record.health_baseline.checks;
    container.state == State::Running && checks.unchecked.contains(&container.id.0)
}

/// If a listed container does not pass its waived check, returns the name of that check and the
/// health to show with it.
pub(super) fn waiver_of(record: &Record, container: &Container) -> Option<(String, Health)> {
    if !runs_unchecked(record, container) || shows_health(&container.status) {
        return None;
    }
    let (checks, key) = (&record.health_baseline.checks, container.key());
    let check = checks.waived(&key, &container.image_id.0).last();
    let is_unhealthy = StatusText::Unhealthy.is_in(&container.status);
    let health = if is_unhealthy { Health::Unhealthy } else { Health::Running };
    Some((check.map(|it| name_in(&it.command)).unwrap_or_default(), health))
}

/// Names what relies on the health check of a compose service: `start_first`, or a dependent that
/// waits for `service_healthy`. An update then has to pass the check in any case.
pub fn needed_by(service: &Service, stacks: &Stacks, key: &ServiceKey) -> Option<String> {
    if service.for_compose_service(&key.service).update_order == UpdateOrder::StartFirst {
        return Some("start_first".to_owned());
    }
    let mut dependents = stacks.depends_on().remove(&key.project)?.into_iter();
    dependents
        .find(|(_, on)| on.get(&key.service) == Some(&Condition::Healthy))
        .map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Healthcheck, name_of};

    #[test]
    fn the_name_of_a_check_has_no_password() {
        for (command, name) in [
            ("curl -f http://localhost:80/up", "curl -f http://localhost:80/up"),
            ("curl --fail http://localhost/?token=plum", "curl --fail …"),
            ("mysqladmin -pplum ping", "mysqladmin …"),
            ("PGPASSWORD=plum psql -l", "psql -l"),
            ("redis-cli -a plum ping", "redis-cli -a …"),
            ("", ""),
        ] {
            let command = vec!["CMD-SHELL".to_owned(), command.to_owned()];
            let [interval, timeout, start_period] = [Duration::ZERO; 3];
            let check = Healthcheck { command, interval, timeout, start_period, retries: 1 };
            assert_eq!(name_of(&check), name);
        }
    }
}
