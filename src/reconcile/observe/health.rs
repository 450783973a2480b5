//! Asks the engine how the containers of all services fare now. A host on which all is well takes one list of
//! containers and one of volumes. Changes nothing, and stores nothing.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::checks::runs_unchecked;
use super::condition::was_stopped;
use super::crash_loop::{USUAL_SOAK, exits, has_just_started, is_loop};
use super::incidents::is_done;
use crate::answers::{EngineSight, ServiceSight};
use crate::config::Config;
use crate::decide::answers::Health;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, Inspected, Outgoing, State};
use crate::docker::temporary_name::is_temporary;
use crate::maps::IntoMap;
use crate::problem::Problem;
use crate::problem::foreign::engine::{StatusText, shows_health, shows_success};
use crate::reconcile::clients::Clients;
use crate::state::{Record, StateDir};

/// Looks at the services of this host. One whose record cannot be read is left out.
///
/// # Errors
/// Fails if the engine does not answer.
pub(crate) fn look_at_health(
    clients: &Clients<'_>,
    config: &Config,
) -> Result<EngineSight, Problem> {
    let engine = clients.engine()?;
    let mut projects: BTreeMap<String, Vec<Container>> = BTreeMap::new();
    for container in engine.all_compose_containers()? {
        projects.entry(container.project.clone()).or_default().push(container);
    }
    let volumes = LazyCell::new(|| engine.volume_settings().map_err(Problem::from));
    let (state, mut sight) = (StateDir::at(&config.state_dir), EngineSight::new());
    for name in config.here().map(|service| service.name.to_string()) {
        let Ok(record) = state.record(&name) else { continue };
        let own = record.projects.keys().chain(record.attempts.keys()).chain(record.left.keys());
        let containers = BTreeSet::from_iter(own).into_iter().filter_map(|it| projects.get(it));
        let health = of_service(clients, &record, containers.flatten())?;
        let mut service = ServiceSight { health, volumes: BTreeMap::new() };
        for (volume, declared) in own_volumes(&record) {
            let made = volumes.as_ref().map_err(Problem::clone)?.get(volume);
            let keys = made.map(|made| differences(declared, made)).filter(|it| !it.is_empty());
            service.volumes.extend(keys.map(|keys| (volume.to_owned(), keys)));
        }
        sight.insert(name, service);
    }
    Ok(sight)
}

/// The health of each compose service that is in the `record` or has one of the `containers`.
///
/// # Errors
/// Fails if the engine does not answer.
pub(crate) fn of_service<'c>(
    clients: &Clients<'_>,
    record: &Record,
    containers: impl Iterator<Item = &'c Container>,
) -> Result<BTreeMap<ServiceKey, Health>, Problem> {
    let mut all = record.services().map(|(key, _)| (key, Vec::new())).into_map();
    let is_spare = |it: &Container| is_temporary(&it.name) || Outgoing::of(it).is_some();
    for container in containers.filter(|it| !is_spare(it) || it.state == State::Running) {
        all.entry(container.key()).or_default().extend(of_container(clients, record, container)?);
    }
    let summed = all.into_iter().map(|(key, containers)| {
        let health = match record.service(&key) {
            Some(past) if past.completed && containers.is_empty() => Health::Finished,
            Some(past) => Health::of_all(&containers, past.replicas as usize),
            None => Health::of_all(&containers, 1),
        };
        (key, health)
    });
    Ok(summed.into_map())
}

/// Returns `None` for a container that is gone by now.
fn of_container(
    clients: &Clients<'_>,
    record: &Record,
    container: &Container,
) -> Result<Option<Health>, Problem> {
    let (key, status) = (container.key(), &container.status);
    let has_completed = record
        .service(&key)
        .is_some_and(|it| it.completed && it.containers.contains(&container.id.0));
    let listed = match container.state {
        State::Running if shows_health(status) => Health::Healthy,
        State::Running if runs_unchecked(record, container) => Health::Running,
        State::Running if StatusText::Unhealthy.is_in(status) => Health::Unhealthy,
        State::Running if StatusText::HealthStarting.is_in(status) => Health::Starting,
        State::Running | State::Restarting => Health::Running,
        State::Exited if has_completed && shows_success(status) => Health::Finished,
        State::Exited | State::Created | State::Removing | State::Dead => Health::Down,
        State::Paused => Health::Stopped,
        State::Unknown(_) => Health::Unknown,
    };
    if listed != Health::Down && !has_just_started(container) {
        return Ok(Some(listed));
    }
    let Some(seen) = clients.engine()?.inspect(&container.id)? else { return Ok(None) };
    Ok(Some(match seen.state {
        State::Exited => of_exited(clients, record, &key, &seen)?,
        State::Running | State::Restarting if is_crashing(clients, record, &key, &seen)? => {
            Health::Crashing
        }
        State::Running if listed == Health::Down => Health::Starting,
        _ => listed,
    }))
}

fn of_exited(
    clients: &Clients<'_>,
    record: &Record,
    key: &ServiceKey,
    seen: &Inspected,
) -> Result<Health, Problem> {
    let is_replaced = record.attempt(key).is_some_and(|it| it.before.contains(&seen.id.0));
    let is_server = seen.healthcheck.is_some() || !seen.ports.is_empty();
    Ok(if is_replaced || record.data.stopped.contains(key) {
        // renew has stopped it, and owes a start.
        Health::Down
    } else if was_stopped(clients, seen, &record.stopped)? {
        Health::Stopped
    } else if is_done(seen) && !is_server {
        Health::Finished
    } else {
        Health::Down
    })
}

/// A worker that exits by design and is started again does not crash.
fn is_crashing(
    clients: &Clients<'_>,
    record: &Record,
    key: &ServiceKey,
    seen: &Inspected,
) -> Result<bool, Problem> {
    let conduct = &record.pending.conduct;
    let mut log = exits(clients, seen, conduct.exits.get(&seen.id.0).cloned())?;
    log.assume(conduct.habit(key));
    let has_just_failed =
        seen.state == State::Restarting && seen.exit_code != 0 && !log.rests(USUAL_SOAK);
    Ok(has_just_failed || is_loop(&log, seen, USUAL_SOAK, clients.clock.now()))
}

/// The volumes of a release that are not external, by their names in the engine.
fn own_volumes(record: &Record) -> BTreeMap<&str, &Value> {
    let all = record.services().filter_map(|(_, past)| past.definition["volumes"].as_object());
    let own = all.flatten().map(|(_, volume)| volume).filter(|volume| volume["external"] != true);
    own.filter_map(|volume| Some((volume["name"].as_str()?, volume))).into_map()
}

/// Names the keys in which a volume was `made` otherwise than it is `declared`. Values may be passwords.
fn differences(declared: &Value, made: &BTreeMap<String, String>) -> Vec<String> {
    let driver = declared["driver"].as_str().unwrap_or("local");
    let mut wanted = [("driver".to_owned(), driver)].into_map();
    for (key, value) in declared["driver_opts"].as_object().into_iter().flatten() {
        wanted.insert(format!("driver_opts.{key}"), value.as_str().unwrap_or_default());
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
            assert_eq!(super::differences(declared, &made).join(" "), expected);
        }
    }
}
