//! Looks for an outside cause of a failure: a container that the failing one may depend on is down
//! or has just started. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

use super::readiness::{self, Recollection};
use crate::decide::needs::{Edge, Graph};
use crate::decide::plan::ServiceKey;
use crate::decide::verdict::RESTARTS_MAX;
use crate::decide::verdict::excuse::{
    ChangeTimes, Excuse, Neighbour, NeighbourState, Readiness, Relation, excuse,
};
use crate::decide::verdict::exits::ExitLog;
use crate::docker::engine::{Container, Inspected, State, signal_times};
use crate::problem::Problem;
use crate::problem::foreign::engine::{StatusText, least_uptime};
use crate::reconcile::clients::Clients;
use crate::reconcile::model::data::written_by;
use crate::reconcile::model::hosts::HostNames;
use crate::reconcile::observe::checks::overlook;
use crate::reconcile::observe::condition::was_stopped;
use crate::reconcile::observe::crash_loop::{USUAL_SOAK, exits, is_loop};
use crate::state::conduct::Checks;
use crate::sys::ports::inside::listens;

/// The place of a changed compose service among the others, and the times of its change.
#[derive(Debug, Clone)]
pub struct Setting {
    /// The compose service.
    pub key: ServiceKey,
    /// Its relations; any that is not listed is [`Relation::Other`].
    pub relations: BTreeMap<ServiceKey, Relation>,
    /// The compose services that may still be starting, although a version came up beside them.
    pub unproven: BTreeSet<ServiceKey>,
    /// The times of its change.
    pub times: ChangeTimes,
    /// The health checks of its service.
    pub checks: Checks,
}

impl Setting {
    /// Finds the relations of `key` among the `dependencies`, at any distance.
    pub fn new<'k>(
        key: &ServiceKey,
        dependencies: &Graph,
        changed: impl Iterator<Item = &'k ServiceKey>,
        times: ChangeTimes,
        checks: Checks,
    ) -> Setting {
        let mut relations: BTreeMap<_, _> =
            changed.map(|other| (other.clone(), Relation::ChangedToo)).collect();
        for (others, relation) in [
            (dependencies.needing(key, &[Edge::DependsOn]), Relation::Dependent),
            (dependencies.needed_by(key, &[Edge::DependsOn]), Relation::Dependency),
        ] {
            relations.extend(others.into_iter().map(|other| (other, relation)));
        }
        Setting { key: key.clone(), relations, unproven: BTreeSet::new(), times, checks }
    }

    /// The relation to another compose service.
    pub fn relation(&self, other: &ServiceKey) -> Relation {
        self.relations.get(other).copied().unwrap_or(Relation::Other)
    }
}

/// The neighbours of a failing container, each with its name.
pub struct Neighbours {
    list: Vec<(String, Neighbour)>,
    times: ChangeTimes,
}

impl Neighbours {
    /// Inspects the containers in the stack and on the networks of `failing`, whoever made them.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of(
        clients: &Clients<'_>,
        failing: &Inspected,
        setting: &Setting,
    ) -> Result<Neighbours, Problem> {
        Neighbours::recalling(clients, failing, setting, None)
    }

    /// The same for a watch, which has the evidence of `earlier` looks.
    pub(super) fn recalling(
        clients: &Clients<'_>,
        failing: &Inspected,
        setting: &Setting,
        mut earlier: Option<&mut Recollection>,
    ) -> Result<Neighbours, Problem> {
        let (engine, now) = (clients.engine()?, clients.clock.now());
        let signalled = signal_times(engine, setting.times.changed.min(now), now)?;
        let mut list = Vec::new();
        let mut suspects = around(clients, failing, &setting.key)?;
        let listed = clients.clock.now();
        suspects.retain(|it| signalled.contains_key(&it.id) || !is_long_up(it, listed, setting));
        for container in suspects {
            let Some(mut inspected) = engine.inspect(&container.id)? else { continue };
            overlook(&setting.checks, &container.key(), &mut inspected);
            let signal = signalled.get(&container.id).copied();
            let log = exits(clients, &inspected, None)?;
            let Some(mut state) = state_of(clients, &inspected, &log, signal)? else { continue };
            let was_own_stop = clients.own_stops.borrow().contains(&container.id.0);
            let mut relation = setting.relation(&container.key());
            let is_stranger = matches!(relation, Relation::Other | Relation::ChangedToo)
                && !HostNames::of(&inspected).are_in_container(failing);
            let holds_data = !written_by(&container).is_empty();
            let mut readiness = Readiness::Unknown;
            match &mut state {
                NeighbourState::Running { .. } | NeighbourState::Crashed(_)
                    if is_recycled(&inspected, &log) && (is_stranger || log.restarts > 1)
                        || is_stranger && shares_fault(&log, relation) =>
                {
                    continue;
                }
                NeighbourState::Running { since, begun, sick_since } => {
                    let is_apart = was_own_stop || container.project != setting.key.project;
                    if is_stranger && is_apart && sick_since.is_none() {
                        relation = Relation::Bystander;
                    }
                    if setting.unproven.contains(&container.key()) {
                        *begun = now;
                    }
                    let present = || readiness::of(&inspected, *since, now);
                    readiness = match &mut earlier {
                        Some(it) if was_own_stop => {
                            it.of_resumed(clients, &inspected, *since, relation)?
                        }
                        Some(it) if relation == Relation::Bystander && !holds_data => {
                            it.of_bystander((container.id.clone(), *since), present())
                        }
                        Some(it) => it.earliest((container.id.clone(), *since), present()),
                        None => present(),
                    };
                }
                // renew keeps it down for the sake of a snapshot, so waiting is of no use.
                _ if was_own_stop && inspected.state == State::Exited => continue,
                _ => {}
            }
            list.push((container.name, Neighbour { relation, state, holds_data, readiness }));
        }
        Ok(Neighbours { list, times: setting.times })
    }

    /// Adds a compose service that the failing one needs, and whose containers were removed.
    pub fn add_missing(&mut self, name: &str, now: DateTime<Utc>) {
        let (relation, state) = (Relation::Dependency, NeighbourState::Stopped(now));
        self.list.push((
            name.to_owned(),
            Neighbour { relation, state, holds_data: false, readiness: Readiness::Unknown },
        ));
    }

    /// Names a neighbour that somebody has stopped since the change, whatever its relation.
    pub fn stopped(&self) -> Option<&str> {
        let found = self.list.iter().find(|(_, one)| {
            matches!(one.state, NeighbourState::Stopped(since) if since >= self.times.changed)
        });
        found.map(|(name, _)| name.as_str())
    }

    /// The best excuse for a `run` that ended in a failure, with the name of the neighbour that gives it.
    pub fn excuse(&self, run: Range<DateTime<Utc>>) -> Option<(Excuse, &str)> {
        let all = self.list.iter();
        all.filter_map(|(name, one)| Some((excuse(one, &self.times, &run)?, name.as_str()))).max()
    }
}

/// Lists the containers of other compose services in the project of `key`, and all others on a
/// network of its container.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn around(
    clients: &Clients<'_>,
    container: &Inspected,
    key: &ServiceKey,
) -> Result<Vec<Container>, Problem> {
    let mut all = clients.engine()?.lasting_containers()?;
    let parent = container.network_mode.strip_prefix("container:");
    let parent =
        all.iter().find(|one| parent == Some(one.id.as_str()) || parent == Some(&one.name));
    let joined = container.networks.iter().chain(parent.iter().flat_map(|one| &one.networks));
    let mut networks: BTreeSet<String> = joined.map(|network| network.name.clone()).collect();
    networks.remove("none");
    all.retain(|other| {
        let is_on_network = other.networks.iter().any(|network| networks.contains(&network.name));
        !other.belongs_to(key) && (other.project == key.project || is_on_network)
    });
    Ok(all)
}

/// Returns true if the list from that time shows that a neighbour has run for too long to excuse anything. On a
/// crowded network the inspections of all would take seconds, while the site is down.
fn is_long_up(neighbour: &Container, listed: DateTime<Utc>, setting: &Setting) -> bool {
    let ChangeTimes { changed, well_since, timeout } = setting.times;
    let started_by = listed - least_uptime(&neighbour.status);
    let is_proven = well_since.is_some_and(|well| started_by <= well)
        && !setting.unproven.contains(&neighbour.key());
    neighbour.state == State::Running
        && !StatusText::Unhealthy.is_in(&neighbour.status)
        && (is_proven || changed - started_by > timeout)
}

/// Returns true for a worker that exits by design. It has always just started, and nobody can call it.
fn is_recycled(seen: &Inspected, log: &ExitLog) -> bool {
    log.last_ending().is_clean() && !listens(seen.id.as_str(), seen.pid)
}

/// Returns true if a neighbour keeps restarting since the same change. Two such would excuse each other.
fn shares_fault(log: &ExitLog, relation: Relation) -> bool {
    relation == Relation::ChangedToo && log.restarts >= RESTARTS_MAX
}

/// The state of a neighbour that was last `signalled` at that time; `None` if it tells nothing.
fn state_of(
    clients: &Clients<'_>,
    inspected: &Inspected,
    log: &ExitLog,
    signalled: Option<DateTime<Utc>>,
) -> Result<Option<NeighbourState>, Problem> {
    let Inspected { created, started_at: Some(started), finished_at, .. } = *inspected else {
        return Ok(None);
    };
    let ended = finished_at.unwrap_or(started);
    Ok(Some(match inspected.state {
        State::Paused => NeighbourState::Stopped(signalled.unwrap_or(started)),
        State::Exited | State::Dead if was_stopped(clients, inspected, &BTreeMap::new())? => {
            NeighbourState::Stopped(ended)
        }
        State::Exited if inspected.exit_code == 0 => NeighbourState::Completed,
        State::Exited | State::Dead => NeighbourState::Crashed(ended),
        _ if is_loop(log, inspected, USUAL_SOAK, clients.clock.now()) => NeighbourState::Looping,
        State::Restarting => NeighbourState::Crashed(ended),
        State::Running | State::Removing => {
            // A database closes its port when it gets the signal to stop, and runs on for a while.
            let since = started.max(signalled.unwrap_or(started));
            let is_first_start = finished_at.is_none() && signalled.is_none();
            let begun = created.filter(|_| is_first_start).unwrap_or(since);
            let check = inspected.healthcheck.as_ref().filter(|_| inspected.is_unhealthy());
            let sick_for =
                check.map(|check| check.interval.saturating_mul(inspected.failed_probes));
            let sick_since = sick_for.and_then(|time| {
                clients.clock.now().checked_sub_signed(TimeDelta::from_std(time).ok()?)
            });
            NeighbourState::Running { since, begun, sick_since }
        }
        State::Created | State::Unknown(_) => return Ok(None),
    }))
}
