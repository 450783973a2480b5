//! The warnings about one service. Reads no file.

use super::needs_human::Attention;
use super::service::ServiceStatus;
use crate::answers::ServiceAnswers;
use crate::config::risks;
use crate::problem::Cause;
use crate::state::compared::remove_orphan;

/// Names the containers that git has dropped, and the networks and volumes that are not as it declares them.
pub(super) fn of_leftovers(service: &ServiceAnswers) -> Vec<Attention> {
    let (name, mut warnings) = (service.name.as_str(), Vec::new());
    for key in service.orphans() {
        let (why, other_way) = match service.orphans_with_volume.contains(key) {
            true => (", since it has an anonymous volume", "if that data is not needed,"),
            false => ("", "set `remove_orphans` in renew.json, or"),
        };
        let message =
            format!("git no longer declares {}, and its container is kept{why}", key.service);
        let resolution = format!("{other_way} run {}", remove_orphan(key));
        warnings.push(Attention::new(Some(name), "orphan", message, resolution));
    }
    for network in &service.left_networks {
        let message =
            format!("{network} differs from git, since a rollback could not take it back");
        let resolution =
            format!("once nothing else is in its way, `renew accept {name}` recreates it");
        warnings.push(Attention::new(Some(name), "network_differs", message, resolution));
    }
    for (volume, keys) in service.sight.iter().flat_map(|sight| &sight.volumes) {
        let message = format!("volume {volume} differs from git in {}", keys.join(", "));
        let resolution = "docker never changes a volume: give it a new name in git to get a new one, \
                          or declare it `external` to keep it";
        warnings.push(Attention::new(Some(name), "volume_differs", message, resolution));
    }
    warnings
}

/// Warns the services whose tags another has moved, unless a run of their own has done so.
pub(super) fn of_shared_tags(services: &[ServiceStatus]) -> Vec<Attention> {
    let tags = Vec::from_iter(services.iter().flat_map(|it| it.record.pending.shared_tags.clone()));
    let mut warnings = Vec::new();
    for ServiceStatus { name, record, history, .. } in services {
        if let Some(warning) = record.warning_of(name, &tags)
            && !history.warnings.iter().any(|it| Cause::from_key(&it.reason) == warning.cause)
        {
            warnings.push(Attention { service: Some(name.clone()), ..warning.into() });
        }
    }
    warnings
}

/// Lists the warnings that the last run had about the stacks of a service.
pub(super) fn of_stacks(
    ServiceStatus { name, history, .. }: &ServiceStatus,
) -> impl Iterator<Item = Attention> {
    let exposures = history
        .exposures
        .iter()
        .map(|it| Attention::new(Some(name), "exposes_repository", it, risks::MOUNT_LESS));
    exposures.chain(
        history
            .warnings
            .iter()
            .map(|it| Attention::new(Some(name), &it.reason, &it.message, &it.resolution)),
    )
}
