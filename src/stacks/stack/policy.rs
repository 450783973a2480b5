//! Translates settings into the terms of the planner, which knows neither renew.json nor compose
//! files: whether a compose service may change, and when its image is pulled. `moving` derives
//! which mounted files may be checked out while some compose services have to wait.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::model::views::ServiceView;
use crate::source::worktree::Moving;
use renew_core::config::value::choice;
use renew_core::config::{ImageCheck, Service};
use renew_core::decide::effective_version::WaitList;
use renew_core::decide::plan::{Changes, Desired, Fetch, Policy, ServiceKey};

/// Returns the planner's policy for a compose service, with its `per_service` settings applied. The
/// run's permission to change containers is overruled if the compose service has the mode
/// `observe`.
pub fn for_compose_service(
    service: &Service,
    compose_service: &str,
    permission: &Changes,
) -> Policy {
    let effective = service.for_compose_service(compose_service);
    Policy { changes: in_mode(effective.mode, permission), ..effective.planner }
}

/// Returns the permission to change containers under `mode`.
pub fn in_mode(mode: choice::Mode, permission: &Changes) -> Changes {
    match mode {
        choice::Mode::Apply => permission.clone(),
        choice::Mode::Observe => Changes::Observed,
    }
}

/// Returns the rule for pulling the image of a compose service. It follows `pull_policy`, except
/// that `image_check: local` never pulls a moved tag.
pub fn fetch(service: &Service, compose_service: &str, declared: ServiceView<'_>) -> Fetch {
    let fetch =
        parse_pull_policy(declared.pull_policy(), declared.0["pull_refresh_after"].as_str());
    match service.for_compose_service(compose_service).image_check {
        // `follows` means that the tag is pulled again when the registry has a new image for it.
        ImageCheck::Local if fetch.follows() => Fetch::Missing,
        ImageCheck::Local | ImageCheck::Registry => fetch,
    }
}

/// Parses `pull_policy` as compose does (compose-go `types/types.go`, `GetPullPolicy`;
/// docker/compose `pkg/compose/pull.go`, `mustPull`). Only the default differs: compose pulls
/// missing images, while renew follows the tag.
fn parse_pull_policy(policy: Option<&str>, refresh_after: Option<&str>) -> Fetch {
    let every = |period: &str| parse_period(period).map_or(Fetch::Follow, Fetch::Every);
    match policy {
        None | Some("" | "always") => Fetch::Follow,
        Some("never" | "build") => Fetch::Never,
        Some("daily") => every("1d"),
        Some("weekly") => every("1w"),
        Some("refresh") => refresh_after.map_or(Fetch::Follow, every),
        Some(other) => other.strip_prefix("every_").map_or(Fetch::Missing, every),
    }
}

/// Parses a period of weeks, days, hours, minutes and seconds, such as `2w` or `1d12h`.
fn parse_period(text: &str) -> Option<Duration> {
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

/// Returns which of a service's mounted files may be checked out from the commit to deploy.
///
/// If `web` waits, the `nginx.conf` that it mounts must stay as it is, or the running container
/// would see the new version early. A file is checked out all the same if a compose service that
/// may change mounts it too.
pub fn moving(desired: &Desired, waits: &WaitList) -> Moving {
    // Nothing moves if the whole service waits, or if its stack has left git and any part of the
    // removal waits.
    if waits.of_all().is_some() || desired.leaving.is_some() && !waits.is_empty() {
        return Moving::Nothing;
    }

    let (mut staying, mut moving) = (Vec::new(), Vec::new());
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            // The files of renew's own stack move, since a person updates it from the working tree.
            let stays = waits.own(&ServiceKey::new(&stack.project, name)).is_some()
                || service.policy.changes != Changes::Allowed
                    && !desired.own_projects.contains(&stack.project);
            let list = if stays { &mut staying } else { &mut moving };
            list.push(service);
        }
    }
    // If no compose service may change, no file moves at all. A service that merely has no compose
    // services does not hold its files back, unless it is only observed.
    let nothing_changes = desired.changes == Changes::Observed || !staying.is_empty();
    if moving.is_empty() && nothing_changes {
        return Moving::Nothing;
    }
    // The files that stay: those of the staying compose services, minus those that others mount.
    let mut paths: BTreeSet<String> =
        staying.iter().flat_map(|service| service.files.keys()).cloned().collect();
    for path in moving.iter().flat_map(|service| service.files.keys()) {
        paths.remove(path);
    }
    Moving::AllBut(paths)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::parse_pull_policy;
    use renew_core::decide::plan::Fetch;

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
            assert_eq!(parse_pull_policy(Some(policy), None), expected, "{policy}");
        }
        assert_eq!(parse_pull_policy(None, None), Fetch::Follow, "a moving tag is followed");
        assert_eq!(parse_pull_policy(Some("refresh"), Some("12h")), hours(12));
    }
}
