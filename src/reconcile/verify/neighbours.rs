//! Looks for an outside cause of a failure: a container that the failing one may depend on is down
//! or has just started. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

use super::idleness::working_for;
use super::readiness::{self, Recollection};
use super::standing::Caller;
use crate::clients::Clients;
use crate::decide::needs::{Edge, Graph};
use crate::decide::plan::ServiceKey;
use crate::decide::verdict::RESTARTS_MAX;
use crate::decide::verdict::excuse::{
    ChangeTimes, Excuse, Neighbour, NeighbourState, Relation, excuse,
};
use crate::decide::verdict::exits::ExitLog;
use crate::decide::verdict::readiness::{Origin, Readiness, Signs, Standing, proof};
use crate::docker::engine::{Container, Inspected, RestartPolicy, State, signal_times};
use crate::maps::IntoMap;
use crate::problem::Problem;
use crate::problem::foreign::engine::{StatusText, least_uptime};
use crate::reconcile::observe::condition::was_stopped;
use crate::reconcile::observe::health::checks::overlook;
use crate::reconcile::observe::health::crash_loop::{USUAL_SOAK, exits, is_loop};
use crate::reconcile::observe::orphans::is_stopped_orphan;
use crate::stacks::model::storage::data::written_by;
use crate::state::StateDir;
use crate::state::containers::health_baseline::Checks;
use crate::sys::net::ports::inside::listens;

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
    /// The records of all services, which know the ports of their compose services.
    state: StateDir,
}

impl Setting {
    /// Finds the relations of `key` among the `dependencies`, at any distance.
    pub fn new<'k>(
        key: &ServiceKey,
        dependencies: &Graph,
        changed: impl Iterator<Item = &'k ServiceKey>,
        times: ChangeTimes,
        checks: Checks,
        state: &StateDir,
    ) -> Setting {
        let mut relations: BTreeMap<_, _> =
            changed.map(|other| (other.clone(), Relation::ChangedToo)).into_map();
        for (others, relation) in [
            (dependencies.needing(key, &[Edge::DependsOn]), Relation::Dependent),
            (dependencies.needed_by(key, &[Edge::DependsOn]), Relation::Dependency),
        ] {
            relations.extend(others.into_iter().map(|other| (other, relation)));
        }
        let state = state.clone();
        Setting { key: key.clone(), relations, unproven: BTreeSet::new(), times, checks, state }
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
        if let Some(earlier) = &mut earlier {
            earlier.idleness.read(clients)?;
        }
        let (engine, now) = (clients.engine()?, clients.clock.now());
        let signalled = signal_times(engine, setting.times.changed.min(now), now)?;
        let all = engine.lasting_containers()?;
        let listed = clients.clock.now();
        let mut suspects = around(&all, failing, &setting.key);
        suspects.retain(|it| signalled.contains_key(&it.id) || !is_long_up(it, listed, setting));
        suspects.retain(|it| !is_stopped_orphan(&setting.state, it));
        let caller = Caller::new(failing, &setting.state);
        let poll = Poll { clients, setting, caller, all: &all, now };
        let mut list = Vec::new();
        for container in suspects {
            let signal = signalled.get(&container.id).copied();
            let neighbour = poll.at(&container, signal, earlier.as_deref_mut())?;
            list.extend(neighbour.map(|it| (container.name, it)));
        }
        if let Some(earlier) = earlier {
            earlier.idleness.measure_on(clients)?;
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

/// One poll of the neighbours of a failing container.
struct Poll<'a> {
    clients: &'a Clients<'a>,
    setting: &'a Setting,
    caller: Caller<'a>,
    /// The containers of the host.
    all: &'a [Container],
    now: DateTime<Utc>,
}

impl Poll<'_> {
    /// Inspects a container that was last `signalled` at that time; `None` if it tells nothing.
    fn at(
        &self,
        container: &Container,
        signalled: Option<DateTime<Utc>>,
        earlier: Option<&mut Recollection>,
    ) -> Result<Option<Neighbour>, Problem> {
        let Poll { clients, setting, .. } = *self;
        let Some(mut seen) = clients.engine()?.inspect(&container.id)? else { return Ok(None) };
        // renew keeps it down for the sake of a snapshot, so waiting is of no use.
        if seen.state == State::Exited && self.was_own_stop(container) {
            return Ok(None);
        }
        overlook(&setting.checks, &container.key(), &mut seen);
        let log = exits(clients, &seen, None)?;
        let Some(mut state) = state_of(clients, &seen, &log, signalled)? else { return Ok(None) };
        let mut relation = setting.relation(&container.key());
        let is_stranger = matches!(relation, Relation::Other | Relation::ChangedToo)
            && !self.caller.calls(container, &seen);
        let keeps_restarting = is_recycled(&seen, &log) && (is_stranger || log.restarts > 1)
            || is_stranger && shares_fault(&log, relation);
        let mut readiness = Readiness::Unknown;
        match &mut state {
            NeighbourState::Running { .. } | NeighbourState::Crashed(_) if keeps_restarting => {
                state = NeighbourState::Looping;
            }
            NeighbourState::Running { since, begun, sick_since } => {
                if setting.unproven.contains(&container.key()) {
                    *begun = self.now;
                }
                if is_stranger && container.project != setting.key.project && sick_since.is_none() {
                    relation = Relation::Bystander;
                }
                if relation != Relation::Dependent && !setting.times.proves(*begun) {
                    let standing = if is_stranger { Standing::Stranger } else { Standing::Needed };
                    readiness = self.readiness((container, &seen), standing, *since, earlier)?;
                }
            }
            _ => {}
        }
        let holds_data = !written_by(container).is_empty();
        Ok(Some(Neighbour { relation, state, holds_data, readiness }))
    }

    /// The evidence that a container which runs `since` that time has come up. Only a watch can measure it.
    fn readiness(
        &self,
        (container, seen): (&Container, &Inspected),
        standing: Standing,
        since: DateTime<Utc>,
        earlier: Option<&mut Recollection>,
    ) -> Result<Readiness, Problem> {
        let Poll { clients, setting, .. } = *self;
        let origin = self.origin(container, seen);
        let proof = proof(&Signs {
            standing,
            origin,
            check: readiness::check(seen, since),
            ports: readiness::ports(clients, seen, self.caller.known(container))?,
            holds_data: !written_by(container).is_empty(),
        });
        let Some(earlier) = earlier else { return Ok(proof.at_once(self.now)) };
        let group = || match origin {
            // The same version has nothing to migrate.
            Origin::Resumed => Ok(Some([container.id.clone()].into())),
            Origin::Job | Origin::Other => working_for(clients, container, self.all, &setting.key),
        };
        earlier.readiness((container.id.clone(), since), proof, self.now, group)
    }

    fn origin(&self, container: &Container, seen: &Inspected) -> Origin {
        let may_end =
            matches!(seen.restart_policy, RestartPolicy::No | RestartPolicy::OnFailure(_));
        let has_changed = self.setting.relation(&container.key()) == Relation::ChangedToo;
        if self.was_own_stop(container) {
            Origin::Resumed
        } else if may_end && has_changed && self.caller.known(container).is_none() {
            Origin::Job
        } else {
            Origin::Other
        }
    }

    fn was_own_stop(&self, container: &Container) -> bool {
        self.clients.own_stops.borrow().contains(&container.id.0)
    }
}

/// Selects the containers of other compose services in the project of `key`, and all others on a
/// network of its container.
pub fn around(all: &[Container], container: &Inspected, key: &ServiceKey) -> Vec<Container> {
    let parent = container.network_mode.strip_prefix("container:");
    let parent =
        all.iter().find(|one| parent == Some(one.id.as_str()) || parent == Some(&one.name));
    let joined = container.networks.iter().chain(parent.iter().flat_map(|one| &one.networks));
    let mut networks: BTreeSet<String> = joined.map(|network| network.name.clone()).collect();
    networks.remove("none");
    let others = all.iter().filter(|other| {
        let is_on_network = other.networks.iter().any(|network| networks.contains(&network.name));
        !other.belongs_to(key) && (other.project == key.project || is_on_network)
    });
    others.cloned().collect()
}

/// Returns true if the list from that time shows that a neighbour has run for too long to excuse anything. On a
/// crowded network the inspections of all would take seconds, while the site is down.
fn is_long_up(neighbour: &Container, listed: DateTime<Utc>, setting: &Setting) -> bool {
    let ChangeTimes { changed, timeout, .. } = setting.times;
    let started_by = listed - least_uptime(&neighbour.status);
    let is_proven =
        setting.times.proves(started_by) && !setting.unproven.contains(&neighbour.key());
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
