//! Looks for an outside cause of a failure: another container that is down or not ready yet.
//!
//! Suppose that a new `web` crashes while `db` is still loading its data, or while a backup script
//! has stopped `db`. The old `web` would crash too, so a rollback would discard a good version.
//! Such a `db` gives `web` an *excuse*. Many stacks omit `depends_on`, so every container in the
//! stack or on a network of the failing container counts as its *neighbour*.
//!
//! This file collects the facts about the neighbours, and `decide::verdict::excuse` weighs them. It
//! is used when a changed container misbehaves, both in the run that made the change and in the
//! probation that later runs check. It changes nothing. The steps are:
//!
//! - List the containers of the host once, and keep the neighbours.
//! - Drop those that have been up for too long to explain anything. The list alone shows that,
//!   which saves inspecting a crowded network while the site is down.
//! - Inspect the rest. A neighbour that keeps restarting excuses nothing, since waiting cannot
//!   help.
//! - For a running neighbour that may still be starting, look for proof that it is ready: a passed
//!   health check, an open port, or five idle seconds. Which proof is enough depends on whether the
//!   failing container needs that neighbour, so the relation is settled first.
//!
//! An orphan that renew has stopped excuses nothing either, because it is not coming back.
//!
//! A *stranger* is a neighbour with no visible connection to the failing container: neither depends
//! on the other, and the failing one does not call it (see `undeclared_needs`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

use super::idleness::working_for;
use super::listing::Listing;
use super::readiness::{self, ReadinessHistory};
use super::undeclared_needs::Caller;
use crate::context::pass_facts::PassFacts;
use crate::observe::condition::was_stopped_on_purpose;
use crate::observe::health::crash_loop::{USUAL_SOAK, exits, is_loop};
use crate::observe::health::waived_checks::hide_waived_check;
use crate::observe::orphans::is_stopped_orphan;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::problem::foreign::engine::{StatusText, least_uptime};
use renew_base::sys::net::ports::inside::listens;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, RestartPolicy, State, signal_times};
use renew_core::decide::needs::{Edge, Graph};
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::databases;
use renew_core::decide::verdict::RESTARTS_MAX;
use renew_core::decide::verdict::excuse::{
    ChangeTimes, Excuse, Neighbour, NeighbourState, Relation, excuse,
};
use renew_core::decide::verdict::exits::ExitLog;
use renew_core::decide::verdict::readiness::{Origin, Readiness, Signs, Standing, proof};
use renew_core::state::StateDir;
use renew_core::state::containers::health_baseline::Checks;
use renew_stacks::model::storage::data::written_by;
use renew_stacks::stack::own;

/// What is needed to judge the neighbours of one changed compose service: its relations to the
/// other compose services, and the times of its change.
#[derive(Debug, Clone)]
pub struct Setting {
    /// The compose service.
    pub key: ServiceKey,
    /// Its relation to each other compose service. One that is not listed is [`Relation::Other`].
    pub relations: BTreeMap<ServiceKey, Relation>,
    /// The neighbours that may still be starting, even if a version of this compose service has
    /// come up beside them. Probation lists here what the compose service needs and what was
    /// changed with it: `web` may exit late because its new `db` was slow.
    pub unverified: BTreeSet<ServiceKey>,
    /// The times of its change.
    pub times: ChangeTimes,
    /// What renew knows of the health checks of the service, including those that it ignores.
    pub checks: Checks,
    /// The state directory. The records in it know on which ports the neighbours have listened.
    state: StateDir,
    /// The facts of the pass, which know the neighbours that renew itself has stopped.
    facts: PassFacts,
}

impl Setting {
    /// Finds what `key` depends on and what depends on it, directly or not. The rest of the
    /// `changed` compose services are noted as part of the same change.
    pub fn new<'k>(
        key: &ServiceKey,
        dependencies: &Graph,
        changed: impl Iterator<Item = &'k ServiceKey>,
        times: ChangeTimes,
        checks: Checks,
        state: &StateDir,
        facts: &PassFacts,
    ) -> Setting {
        let mut relations: BTreeMap<_, _> =
            changed.map(|other| (other.clone(), Relation::ChangedToo)).into_map();
        for (others, relation) in [
            (dependencies.needing(key, &[Edge::DependsOn]), Relation::Dependent),
            (dependencies.dependencies_of(key, &[Edge::DependsOn]), Relation::Dependency),
        ] {
            relations.extend(others.into_iter().map(|other| (other, relation)));
        }
        let (state, facts) = (state.clone(), facts.clone());
        Setting {
            key: key.clone(),
            relations,
            unverified: BTreeSet::new(),
            times,
            checks,
            state,
            facts,
        }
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

    /// Like `of`, but a watch can pass what its earlier polls have found. Only then can a neighbour
    /// be measured over time and found idle.
    pub(super) fn recalling(
        clients: &Clients<'_>,
        failing: &Inspected,
        setting: &Setting,
        mut history: Option<&mut ReadinessHistory>,
    ) -> Result<Neighbours, Problem> {
        // Nothing excuses renew itself: while it fails, nobody would heal the neighbour.
        if own::key().as_ref() == Some(&setting.key) {
            return Ok(Neighbours { list: Vec::new(), times: setting.times });
        }
        if let Some(history) = &mut history {
            history.idleness.read(clients, &setting.facts)?;
        }
        let (engine, now) = (clients.engine()?, clients.clock.now());
        let signalled = signal_times(engine, setting.times.changed.min(now), now)?;
        let Listing { containers: all, at: listed, .. } = match &mut history {
            Some(it) => {
                Listing::refresh(&mut it.listing, clients, &failing.id, setting.times.changed)?
            }
            None => Listing::read(clients)?,
        };
        // A neighbour that got a signal since the change may be shutting down, however long it has
        // been up. An orphan that renew has stopped is not coming back, so it excuses nothing.
        let mut suspects = around(&all, failing, &setting.key);
        suspects.retain(|it| signalled.contains_key(&it.id) || !is_long_up(it, listed, setting));
        suspects.retain(|it| !is_stopped_orphan(&setting.state, it));
        let caller = Caller::new(failing, &setting.state);
        let poll = Poll { clients, setting, caller, host_containers: &all, now };
        let mut list = Vec::new();
        for container in suspects {
            let signal = signalled.get(&container.id).copied();
            let neighbour = poll.at(&container, signal, history.as_deref_mut())?;
            list.extend(neighbour.map(|it| (container.name, it)));
        }
        if let Some(history) = history {
            history.idleness.measure_on(clients)?;
        }
        Ok(Neighbours { list, times: setting.times })
    }

    /// Adds a compose service that the failing container needs, and whose containers were removed.
    /// It counts as a dependency that somebody has just stopped.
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

    /// The strongest excuse for a failure, with the name of the neighbour that gives it.
    pub fn excuse(&self, start_to_failure: Range<DateTime<Utc>>) -> Option<(Excuse, &str)> {
        let all = self.list.iter();
        all.filter_map(|(name, one)| {
            Some((excuse(one, &self.times, &start_to_failure)?, name.as_str()))
        })
        .max()
    }
}

/// One poll of the neighbours of a failing container.
struct Poll<'a> {
    clients: &'a Clients<'a>,
    setting: &'a Setting,
    caller: Caller<'a>,
    host_containers: &'a [Container],
    now: DateTime<Utc>,
}

impl Poll<'_> {
    /// Inspects one neighbour. Only signals since the change count. Returns `None` for a container
    /// that can explain nothing, as when it is gone.
    fn at(
        &self,
        container: &Container,
        last_signal_at: Option<DateTime<Utc>>,
        history: Option<&mut ReadinessHistory>,
    ) -> Result<Option<Neighbour>, Problem> {
        let Poll { clients, setting, .. } = *self;
        let Some(mut seen) = clients.engine()?.inspect(&container.id)? else { return Ok(None) };
        // renew itself keeps this neighbour down for a snapshot, so waiting for it is of no use.
        if seen.state == State::Exited && self.was_own_stop(container) {
            return Ok(None);
        }
        hide_waived_check(&setting.checks, &container.key(), &mut seen);
        let log = exits(clients, &seen, None)?;
        let Some(mut state) = state_of(clients, &seen, &log, last_signal_at)? else {
            return Ok(None);
        };
        let mut relation = setting.relation(&container.key());
        // `Other` and `ChangedToo` both mean that no `depends_on` connects the two.
        let is_stranger = matches!(relation, Relation::Other | Relation::ChangedToo)
            && !self.caller.calls(container, &seen);
        if is_stranger && container.project != setting.key.project && !is_database(container, &seen)
        {
            relation = Relation::Bystander;
        }
        // Two kinds of neighbour always look as if they had just started, and would excuse every
        // crash: a worker that exits by design, and a container that crashes from the same change.
        // A worker that is no stranger counts as such only from its second restart.
        let keeps_restarting = is_recycled(&seen, &log) && (is_stranger || log.restarts > 1)
            || is_stranger && shares_fault(&log, relation);
        let mut readiness = Readiness::Unknown;
        match &mut state {
            NeighbourState::Running { .. } | NeighbourState::Crashed(_) if keeps_restarting => {
                state = NeighbourState::Looping;
            }
            NeighbourState::Running { since, begun, .. } => {
                // `proves` below takes a neighbour as ready if it had `begun` before the old
                // version came up. Treating it as just started prevents that.
                if setting.unverified.contains(&container.key()) {
                    *begun = self.now;
                }
                // Readiness is looked up only where it matters. A dependent and a bystander never
                // excuse, and a neighbour beside which the old version came up is known to be ready.
                if ![Relation::Dependent, Relation::Bystander].contains(&relation)
                    && !setting.times.proves(*begun)
                {
                    let standing = if is_stranger { Standing::Stranger } else { Standing::Needed };
                    readiness = self.readiness(container, &seen, standing, *since, history)?;
                }
            }
            _ => {}
        }
        let holds_data = !written_by(container).is_empty();
        Ok(Some(Neighbour { relation, state, holds_data, readiness }))
    }

    /// The evidence that a neighbour has come up after its start at `since`. Idleness takes several
    /// polls to measure, so it can be the evidence only in a watch, which passes `history`.
    fn readiness(
        &self,
        container: &Container,
        seen: &Inspected,
        standing: Standing,
        since: DateTime<Utc>,
        history: Option<&mut ReadinessHistory>,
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
        let Some(history) = history else { return Ok(proof.at_once(self.now)) };
        let group = || match origin {
            // renew has only stopped and started this neighbour. The same version has nothing to
            // migrate, so no database is measured with it.
            Origin::Resumed => Ok(Some([container.id.clone()].into())),
            Origin::Job | Origin::Other => {
                working_for(clients, container, self.host_containers, &setting.key)
            }
        };
        history.readiness((container.id.clone(), since), proof, self.now, group)
    }

    /// Says why a neighbour has started. It is taken for a job, such as a migration, if it is part
    /// of the same change, is not restarted after a success, and is not known to have run before.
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
        self.setting.facts.is_own_stop(&container.id.0)
    }
}

/// Selects the neighbours of a `container` of the compose service `key`: the containers of other
/// compose services that are in its project or on one of its networks. With `network_mode:
/// container:…`, the networks of that parent count too.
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

/// Returns true if a neighbour has run for too long to excuse anything, going only by its status
/// text ("Up 3 hours") in the list of containers. On a crowded network, inspecting every neighbour
/// would take seconds, while the site is down.
fn is_long_up(neighbour: &Container, listed_at: DateTime<Utc>, setting: &Setting) -> bool {
    let ChangeTimes { changed, timeout, .. } = setting.times;
    // It excuses nothing if the old version came up beside it, or if it had been up for longer than
    // the timeout when the change began.
    let started_by = listed_at - least_uptime(&neighbour.status);
    let is_proven =
        setting.times.proves(started_by) && !setting.unverified.contains(&neighbour.key());
    neighbour.state == State::Running
        && !StatusText::Unhealthy.is_in(&neighbour.status)
        && (is_proven || changed - started_by > timeout)
}

/// Returns true if the name, the image or an exposed port of a container speaks of a database.
fn is_database(listed: &Container, seen: &Inspected) -> bool {
    databases::is_server(&listed.compose_service, &seen.image_ref)
        || databases::is_database(&listed.name) && listed.compose_service.is_empty()
        || seen.exposed_ports.iter().copied().any(databases::is_usual_port)
}

/// Returns true for a worker that exits by design and is restarted: its last exit was clean, and it
/// does not listen. Such a worker has always just started, and nobody can call it.
fn is_recycled(seen: &Inspected, log: &ExitLog) -> bool {
    log.last_ending().is_clean() && !listens(seen.id.as_str(), seen.pid)
}

/// Returns true if a neighbour is part of the same change and keeps restarting too. Two such
/// containers would otherwise excuse each other.
fn shares_fault(log: &ExitLog, relation: Relation) -> bool {
    relation == Relation::ChangedToo && log.restarts >= RESTARTS_MAX
}

/// The state of a neighbour. Returns `None` if it has never started, or its state is unknown.
fn state_of(
    clients: &Clients<'_>,
    inspected: &Inspected,
    log: &ExitLog,
    last_signal_at: Option<DateTime<Utc>>,
) -> Result<Option<NeighbourState>, Problem> {
    let Inspected { created, started_at: Some(started), finished_at, .. } = *inspected else {
        return Ok(None);
    };
    let ended = finished_at.unwrap_or(started);
    Ok(Some(match inspected.state {
        State::Paused => NeighbourState::Stopped(last_signal_at.unwrap_or(started)),
        State::Exited | State::Dead
            if was_stopped_on_purpose(clients, inspected, &BTreeMap::new())? =>
        {
            NeighbourState::Stopped(ended)
        }
        State::Exited if inspected.exit_code == 0 => NeighbourState::Completed,
        State::Exited | State::Dead => NeighbourState::Crashed(ended),
        _ if is_loop(log, inspected, USUAL_SOAK, clients.clock.now()) => NeighbourState::Looping,
        State::Restarting => NeighbourState::Crashed(ended),
        State::Running | State::Removing => {
            // A database closes its port when it gets the signal to stop, and runs on for a while.
            // So a signal counts like a start, after which the neighbour has to prove ready again.
            let since = started.max(last_signal_at.unwrap_or(started));
            let is_first_start = finished_at.is_none() && last_signal_at.is_none();
            let begun = created.filter(|_| is_first_start).unwrap_or(since);
            // The failed checks in a row, times their interval, tell how long it has been sick.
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
