//! The conditions that follow from what the stacks of a service declare.

use super::circumstances::Circumstances;
use crate::status::condition_words::ConditionWords;
use crate::status::service::ServiceStatus;
use renew_base::problem::Cause;
use renew_core::config::checks::risks;
use renew_core::decide::next_command::NextCommand;
use renew_core::state::history::UncheckedImage;
use renew_core::state::runs::compared::remove_orphan;

/// Describes the images whose tags could not be checked, grouped by cause.
pub(super) fn unasked(service: &ServiceStatus, _: &Circumstances<'_>) -> Vec<ConditionWords> {
    let mut causes: Vec<(&UncheckedImage, Vec<&str>)> = Vec::new();
    for image in service.history.unasked.iter().filter(|_| service.paused.is_none()) {
        match causes.iter_mut().find(|(first, _)| first.why == image.why) {
            Some((first, names)) => {
                names.push(&image.image);
                if image.since < first.since {
                    *first = image;
                }
            }
            None => causes.push((image, vec![&image.image])),
        }
    }
    let mut parts = Vec::new();
    for (first, images) in causes {
        let message = format!("cannot ask for {}: {}", images.join(", "), first.why);
        let resolution = format!("{}; renew asks again by itself", first.resolution);
        parts.push(
            service
                .condition_words(Cause::ImageUnknown.key(), message, resolution)
                .began(first.since),
        );
    }
    parts
}

pub(super) fn made_otherwise(
    service: &ServiceStatus,
    _: &Circumstances<'_>,
) -> Vec<ConditionWords> {
    let describe = |(compose_service, how)| {
        let message = format!("{compose_service} was made {how}: not as git declares");
        let remedy = match service.is_own_stack() {
            true => "the update of this stack".to_owned(),
            false => NextCommand::Accept.command(&service.name),
        };
        let resolution = format!(
            "commit the settings that you want to keep; {remedy} recreates it as git declares"
        );
        service.condition_words("made_otherwise", message, resolution)
    };
    service.record.unlike().filter(|_| service.paused.is_none()).map(describe).collect()
}

/// The warnings that the last run had.
pub(super) fn remarks(service: &ServiceStatus, _: &Circumstances<'_>) -> Vec<ConditionWords> {
    let (exposures, warnings) = (service.history.exposures.iter(), service.history.warnings.iter());
    exposures
        .map(|it| service.condition_words("exposes_repository", it, risks::MOUNT_LESS))
        .chain(warnings.map(|it| service.condition_words(&it.reason, &it.message, &it.resolution)))
        .collect()
}

/// Names the containers that git has dropped, and the networks and volumes that are not as it declares them.
pub(super) fn leftovers(stored: &ServiceStatus, _: &Circumstances<'_>) -> Vec<ConditionWords> {
    let service = &stored.answers;
    if service.is_deploying() {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    for key in service.orphans() {
        let accept =
            format!("{} lets renew remove it; or", NextCommand::Accept.command(&stored.name));
        let (why, other_way) = match service.orphans_with_volume.contains(key) {
            _ if service.spared_orphans.contains(key) => (", as before the upgrade", &*accept),
            true => (
                ", since it has an anonymous volume, which pruning would delete",
                "a revert finds that data again, a new name does not; if it is not needed,",
            ),
            false => ("", "if it is not needed,"),
        };
        let message = format!("git does not run {}, and its container is kept{why}", key.service);
        let resolution = format!("{other_way} run {}", remove_orphan(key));
        warnings.push(stored.condition_words("orphan", message, resolution));
    }
    for network in &service.left_networks {
        let message =
            format!("{network} differs from git, since a rollback could not take it back");
        let accept = NextCommand::Accept.command(&stored.name);
        let resolution = format!("once nothing else is in its way, {accept} recreates it");
        warnings.push(stored.condition_words("network_differs", message, resolution));
    }
    for (volume, keys) in service.sight.iter().flat_map(|sight| &sight.volumes) {
        let message = format!("volume {volume} differs from git in {}", keys.join(", "));
        let resolution = "docker never changes a volume: give it a new name in git to get a new one, \
                          or declare it `external` to keep it";
        warnings.push(stored.condition_words("volume_differs", message, resolution));
    }
    warnings
}

/// The jobs that have failed, run for too long, or have missed their times.
pub(super) fn failing_jobs(service: &ServiceStatus, at: &Circumstances<'_>) -> Vec<ConditionWords> {
    let found = service.jobs.iter().filter_map(|job| {
        let (alarm, advice) = (job.alarm_at(at.status.at)?, job.advice(&service.name));
        Some(service.condition_words(&alarm.reason, alarm.message, advice).began(alarm.since))
    });
    found.collect()
}
