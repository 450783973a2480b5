//! What the configuration allows for one compose service, in the planner's words. Decides nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::config::value::choice;
use crate::config::{ImageCheck, Reason, Service};
use crate::decide::plan::{Changes, Desired, DesiredService, Fetch, Policy, ServiceKey, Waits};
use crate::reconcile::source::worktree::Moving;

/// How a compose service may be treated while the changes of its service may be made at `changes`.
#[must_use]
pub fn of(service: &Service, compose_service: &str, changes: &Changes) -> Policy {
    let effective = service.for_compose_service(compose_service);
    Policy {
        on_image: effective.recreate_on.contains(Reason::Image),
        on_config: effective.recreate_on.contains(Reason::Config),
        on_files: effective.recreate_on.contains(Reason::Files),
        on_unhealthy: effective.recreate_on.contains(Reason::Unhealthy),
        files: effective.files_action,
        heal: effective.heal,
        changes: match effective.mode {
            choice::Mode::Apply => changes.clone(),
            choice::Mode::Observe => Changes::Observed,
        },
        ..Policy::default()
    }
}

/// What holds for containers that no compose service stands behind.
#[must_use]
pub fn of_orphans(service: &Service, changes: &Changes) -> Changes {
    match service.policy.mode {
        choice::Mode::Apply => changes.clone(),
        choice::Mode::Observe => Changes::Observed,
    }
}

/// When the image of a compose service is fetched: as git says with `pull_policy`, and never for a tag
/// that moved where `image_check` is `local`.
#[must_use]
pub fn fetch(service: &Service, compose_service: &str, declared: &Value) -> Fetch {
    let said =
        fetch_said(declared["pull_policy"].as_str(), declared["pull_refresh_after"].as_str());
    match service.for_compose_service(compose_service).image_check {
        ImageCheck::Local if said.follows() => Fetch::Missing,
        ImageCheck::Local | ImageCheck::Registry => said,
    }
}

/// As compose means it (compose-go `types/types.go`, `GetPullPolicy`; docker/compose
/// `pkg/compose/pull.go`, `mustPull`), but for one thing: where git says nothing, compose fetches only
/// what is missing, and renew follows the tag.
fn fetch_said(policy: Option<&str>, refresh_after: Option<&str>) -> Fetch {
    let every = |period: &str| period_of(period).map_or(Fetch::Follow, Fetch::Every);
    match policy {
        None | Some("" | "always") => Fetch::Follow,
        Some("never" | "build") => Fetch::Never,
        Some("daily") => every("1d"),
        Some("weekly") => every("1w"),
        Some("refresh") => refresh_after.map_or(Fetch::Follow, every),
        Some(other) => other.strip_prefix("every_").map_or(Fetch::Missing, every),
    }
}

/// `2w`, `1d12h`: weeks, days, hours, minutes and seconds.
fn period_of(text: &str) -> Option<Duration> {
    let (mut seconds, mut number) = (0_u64, None);
    for c in text.chars() {
        let unit = match c {
            '0'..='9' => {
                let digit = u64::from(c.to_digit(10)?);
                number = Some(number.unwrap_or(0_u64).checked_mul(10)?.checked_add(digit)?);
                continue;
            }
            'w' => 7 * 24 * 3600,
            'd' => 24 * 3600,
            'h' => 3600,
            'm' => 60,
            's' => 1,
            _ => return None,
        };
        seconds = seconds.checked_add(number.take()?.checked_mul(unit)?)?;
    }
    (number.is_none() && seconds > 0).then(|| Duration::from_secs(seconds))
}

/// Which files of a service may move with what is planned, while some of it may wait.
#[must_use]
pub fn moving(desired: &Desired, waits: &Waits) -> Moving {
    if waits.all.is_some() {
        return Moving::Nothing;
    }

    let (mut staying, mut moving) = (Vec::new(), Vec::new());
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            let stays = waits.by_service.contains_key(&ServiceKey::new(&stack.project, name))
                || service.policy.changes != Changes::Allowed;
            let list = if stays { &mut staying } else { &mut moving };
            list.push(service);
        }
    }
    let nothing_changes = desired.changes == Changes::Observed || !staying.is_empty();
    if moving.is_empty() && nothing_changes {
        return Moving::Nothing;
    }
    let paths = |list: Vec<&DesiredService>| -> BTreeSet<String> {
        list.into_iter().flat_map(|service| service.files.keys().cloned()).collect()
    };
    Moving::AllBut(&paths(staying) - &paths(moving))
}

/// Compose services that `per_service` names and no compose file has.
#[must_use]
pub fn unknown_names(service: &Service, known: impl Fn(&str) -> bool) -> Vec<String> {
    service.per_service.keys().filter(|name| !known(name)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::fetch_said;
    use crate::decide::plan::Fetch;

    #[test]
    fn images_are_fetched_as_compose_means_it() {
        let hours = |hours: u64| Fetch::Every(Duration::from_secs(hours * 3600));
        for (policy, expected) in [
            ("", Fetch::Follow),
            ("always", Fetch::Follow),
            ("never", Fetch::Never),
            ("build", Fetch::Never),
            ("missing", Fetch::Missing),
            ("if_not_present", Fetch::Missing),
            ("daily", hours(24)),
            ("weekly", hours(7 * 24)),
            ("every_12h", hours(12)),
            ("every_1w2d", hours(9 * 24)),
            ("every_1h30m1800s", hours(2)),
            // Compose refuses these, or pulls each time.
            ("every_", Fetch::Follow),
            ("every_0s", Fetch::Follow),
            ("every_12", Fetch::Follow),
            ("every_99999999999999999999w", Fetch::Follow),
            ("refresh", Fetch::Follow),
            ("something newer", Fetch::Missing),
        ] {
            assert_eq!(fetch_said(Some(policy), None), expected, "{policy}");
        }
        assert_eq!(fetch_said(None, None), Fetch::Follow, "a moving tag is followed");
        assert_eq!(fetch_said(Some("refresh"), Some("12h")), hours(12));
    }
}
