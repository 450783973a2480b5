//! Asks the engine how the containers of the host's services fare right now.
//!
//! The records say only what the last run saw, and `web` may have crashed since. So `renew status`,
//! `renew why` and the daemon ask here for the health of each compose service and for *incidents*,
//! such as an exit or a failing check. If all is well, polling the whole host takes one list of
//! containers and one of volumes. Changes nothing, and stores nothing.

pub mod crash_loop;
pub mod examination;
pub mod waived_checks;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use super::jobs::unjudged_runs;
use super::stops::Stops;
use examination::{Depth, as_listed, examine};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Outgoing, State};
use renew_clients::docker::temporary_name::is_temporary;
use renew_core::answers::{EngineSight, Incident, IncidentKind, ServiceSight};
use renew_core::config::Config;
use renew_core::decide::answers::Health;
use renew_core::decide::plan::{Desired, ServiceKey};
use renew_core::state::{Record, StateDir};
use renew_stacks::model::Model;
use renew_stacks::model::views::VolumeView;
use waived_checks::waiver_of;

/// Polls the services of this host. One whose record cannot be read is left out.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn poll_health(clients: &Clients<'_>, config: &Config) -> Result<EngineSight, Problem> {
    let engine = clients.engine()?;
    let mut projects: BTreeMap<String, Vec<Container>> = BTreeMap::new();
    for container in engine.all_compose_containers()? {
        projects.entry(container.project.clone()).or_default().push(container);
    }
    let volumes = LazyCell::new(|| engine.volume_settings().map_err(Problem::from));
    let (state, mut sight) = (StateDir::at(&config.state_dir), EngineSight::new());
    for name in config.here().map(|service| service.name.to_string()) {
        let Ok(record) = state.record(&name) else { continue };
        // The containers of a service are in the compose projects of its release, of its unfinished
        // changes (`attempts`) and of its orphans (`left`).
        let project_names =
            record.projects.keys().chain(record.attempts.keys()).chain(record.orphans.keys());
        let containers =
            BTreeSet::from_iter(project_names).into_iter().filter_map(|it| projects.get(it));
        // `Present` inspects only the containers that are down or have just started.
        let mut service = of_service(clients, &record, containers.flatten(), Depth::Present)?;
        // Note the volumes that exist with another driver or other options than the release has.
        for (volume, declared) in own_volumes(&record) {
            let made = volumes.as_ref().map_err(Problem::clone)?.get(volume);
            let keys = made.map(|made| differences(declared, made)).filter(|it| !it.is_empty());
            service.volumes.extend(keys.map(|keys| (volume.to_owned(), keys)));
        }
        if record.jobs().next().is_some() {
            service.ended_jobs = unjudged_runs(clients, &state, &name, &record)?;
        }
        sight.insert(name, service);
    }
    Ok(sight)
}

/// Inspects the containers of every compose service in the record. `Depth::Past` includes those
/// that run, and so also finds restarts that are over.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn find_incidents(clients: &Clients<'_>, record: &Record) -> Result<Vec<Incident>, Problem> {
    let mut containers = Vec::new();
    for project in record.projects.keys() {
        containers.extend(clients.engine()?.containers(project)?);
    }
    let recorded = containers.iter().filter(|it| record.service(&it.key()).is_some());
    let sight = of_service(clients, record, recorded, Depth::Past)?;
    Ok(sight.incidents.into_iter().map(|(_, incident)| incident).collect())
}

/// Examines each compose service that is in the `record` or has one of the `containers`.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn of_service<'c>(
    clients: &Clients<'_>,
    record: &Record,
    containers: impl Iterator<Item = &'c Container>,
    depth: Depth,
) -> Result<ServiceSight, Problem> {
    let is_of_job = |it: &Container| record.service(&it.key()).is_some_and(|it| it.is_job());
    let containers = Vec::from_iter(containers.filter(|it| !is_of_job(it)));
    let mut all = record.services().map(|(key, _)| (key, Vec::new())).into_map();
    // Examine each container. A half-made replacement or an old container that is on its way out
    // counts only while it runs.
    let is_spare = |it: &Container| is_temporary(&it.name) || Outgoing::of(it).is_some();
    let mut sight = ServiceSight::default();
    for container in
        containers.iter().copied().filter(|it| !is_spare(it) || it.state == State::Running)
    {
        all.entry(container.key()).or_default().extend(examine(clients, record, container, depth)?);
        sight.strangers.extend(as_stranger(record, container).map(|it| (container.key(), it)));
        sight.waived.extend(waiver_of(record, container).map(|it| (container.key(), it)));
    }
    // Sum up each compose service.
    let stops = Stops::new(clients, record);
    for (key, examined) in all {
        let (released, mut of_each) =
            (record.service(&key), Vec::from_iter(examined.iter().map(|it| it.health)));
        let replicas = released.map_or(1, |released| released.replicas as usize);
        if let Some(stop) = stops.of_watched(&key, containers.iter().copied())? {
            // What a person has taken down is stopped, and not down.
            of_each.resize(replicas.max(of_each.len()), Health::Stopped);
            sight.stops.push(stop);
        }
        // A missing container is an incident only if the release had one. A one-shot whose
        // container a restore has removed (`is_undone`) is no incident.
        let had_container = released.is_some_and(|released| {
            released.replicas > 0
                && !released.containers.is_empty()
                && !record.data.is_undone(&key, released)
        });
        let gone = (had_container && examined.is_empty()).then(|| Incident {
            compose_service: key.service.clone(),
            what: IncidentKind::Gone,
            at: None,
        });
        let incidents = examined.into_iter().filter_map(|it| it.incident).chain(gone);
        sight.incidents.extend(incidents.map(|incident| (key.clone(), incident)));
        let health = match released {
            Some(released) if released.is_job() => Health::Scheduled,
            Some(released) if released.completed && of_each.is_empty() => Health::Finished,
            _ => Health::of_all(&of_each, replicas),
        };
        sight.health.insert(key, health);
    }
    Ok(sight)
}

/// The image id and the compose hash of a running container, if it is a *stranger*: one that renew
/// has not verified. A container is verified if the release lists its id, or has both its image and
/// its hash.
pub fn as_stranger(record: &Record, container: &Container) -> Option<String> {
    let past = record.service(&container.key())?;
    let (image, hash) =
        (&container.image_id.0, container.config_hash.as_deref().unwrap_or_default());
    let is_verified = past.containers.contains(&container.id.0)
        || *image == past.image_id && past.labels.contains(hash);
    let runs = matches!(container.state, State::Running | State::Restarting);
    (runs && !is_verified).then(|| format!("{image} {hash}"))
}

/// The ids of the running, unhealthy containers that `recreate_on` asks to recreate. Unverified
/// changes are left out: they are watched already, and recreating them again would not help. So are
/// containers whose check has never passed and is ignored, since a new container would not mend it.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn to_recreate(
    clients: &Clients<'_>,
    desired: &Desired,
    record: &Record,
    containers: &[Container],
    unverified: &BTreeSet<ServiceKey>,
) -> Result<BTreeSet<String>, Problem> {
    let mut ids = BTreeSet::new();
    for container in containers.iter().filter(|it| as_listed(record, it) == Health::Unhealthy) {
        let key = container.key();
        let acts = desired.service(&key).is_some_and(|it| it.policy.recreate_on.unhealthy);
        // The list is a free hint; the inspection decides.
        if acts
            && !unverified.contains(&key)
            && clients.engine()?.inspect(&container.id)?.is_some_and(|it| it.is_unhealthy())
        {
            ids.insert(container.id.0.clone());
        }
    }
    Ok(ids)
}

/// The volumes of a release that are not external, by their names in the engine.
fn own_volumes(record: &Record) -> BTreeMap<&str, VolumeView<'_>> {
    let all = record.services().flat_map(|(_, past)| Model::new(&past.definition).volumes());
    let own = all.map(|(_, volume)| volume).filter(|volume| !volume.is_external());
    own.filter_map(|volume| Some((volume.name()?, volume))).into_map()
}

/// Names the keys in which a volume was `made` otherwise than it is `declared`. The values are left
/// out, since they may be passwords.
fn differences(declared: VolumeView<'_>, made: &BTreeMap<String, String>) -> Vec<String> {
    let driver = declared.driver().unwrap_or("local");
    let mut wanted = [("driver".to_owned(), driver)].into_map();
    for (key, value) in declared.driver_options() {
        wanted.insert(format!("driver_opts.{key}"), value.unwrap_or_default());
    }
    // The engine names a plugin with its tag, and the model escapes a dollar sign.
    let plain = |value: &str| value.trim_end_matches(":latest").replace('$', "");
    let mut keys = BTreeSet::from_iter(wanted.keys().chain(made.keys()));
    keys.retain(|key| wanted.get(*key).map(|it| plain(it)) != made.get(*key).map(|it| plain(it)));
    keys.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_volume_differs_in_its_driver_or_its_options() {
        let share = json!({ "driver_opts": { "device": ":/new", "o": "pass=a$$b" } });
        for (declared, made, expected) in [
            (&json!({}), "driver=local", ""),
            (&json!({ "driver": "rclone" }), "driver=rclone:latest", ""),
            (&json!({}), "driver=local driver_opts.type=nfs", "driver_opts.type"),
            (&share, "driver=local driver_opts.device=:/new driver_opts.o=pass=a$b", ""),
            (&share, "driver=local driver_opts.device=:/old", "driver_opts.device driver_opts.o"),
        ] {
            let pairs = made.split(' ').filter_map(|pair| pair.split_once('='));
            let made = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            assert_eq!(
                super::differences(super::VolumeView::new(declared), &made).join(" "),
                expected
            );
        }
    }
}
