//! Decides when an unhealthy container is not worth a notice, because it has an *excuse*.
//!
//! If a backup script has stopped `db`, it is no news that the health check of `web` fails. The
//! same holds while renew deploys the service or something that `web` needs, while the engine has
//! only just started, and if the failure has been announced already. `unhealthy` asks here before
//! it publishes a container that stays unhealthy.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use crate::observe::condition::was_stopped_on_purpose;
use crate::observe::engine_outage::{SETTLING, is_up_since};
use crate::observe::orphans::is_stopped_orphan;
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Inspected, State, thaw_times};
use renew_core::config::Config;
use renew_core::decide::closure::closure;
use renew_core::decide::outcome::Outcome;
use renew_core::decide::plan::ServiceKey;
use renew_core::events::{Concern, EventName, OpenProblem};
use renew_core::state::runs::compared::Compared;
use renew_core::state::runs::running_change::RunningChange;
use renew_core::state::{Record, StateDir};
use renew_stacks::model::network::hosts::HostNames;

/// All containers of the host's stacks, and what renew knows of them.
pub(super) struct Surroundings<'a> {
    clients: &'a Clients<'a>,
    all: Vec<(ServiceKey, Inspected)>,
    /// The exits that runs have found to be stops on purpose.
    stops: BTreeMap<String, DateTime<Utc>>,
    /// The changes that runs are making at this moment, by service.
    changes: Vec<(String, RunningChange)>,
    /// The compose services whose failure was announced, by service.
    failed: Vec<(String, BTreeSet<String>)>,
}

impl<'a> Surroundings<'a> {
    /// Inspects the `containers`.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn of(
        clients: &'a Clients<'a>,
        config: &Config,
        containers: &[Container],
        open: &[OpenProblem],
    ) -> Result<Surroundings<'a>, Problem> {
        let (state, mut all) = (StateDir::at(&config.state_dir), Vec::new());
        let (mut stops, mut orphans) = (BTreeMap::new(), BTreeSet::new());
        for name in config.here().map(|service| service.name.as_str()) {
            stops.extend(
                state.record(name).map(|record| record.stopped_by_hand).unwrap_or_default(),
            );
            orphans.extend(Compared::of(&state, name).unwrap_or_default().orphans);
        }
        for listed in containers {
            // Nobody is going to start an orphan (a container that git no longer declares) again,
            // so the excuse that it gives would never end.
            let is_dropped = orphans.contains(&listed.key()) && listed.state != State::Running;
            if !is_dropped && !is_stopped_orphan(&state, listed) {
                all.extend(clients.engine()?.inspect(&listed.id)?.map(|seen| (listed.key(), seen)));
            }
        }
        let failed =
            open.iter().filter(|it| is_of_containers(it)).filter_map(|it| match &it.concern {
                Concern::Service(name) => Some((name.clone(), it.compose_services.clone())),
                _ => None,
            });
        let (changes, failed) = (RunningChange::all(&state), failed.collect());
        Ok(Surroundings { clients, all, stops, changes, failed })
    }

    /// The time at which the last excuse of an unhealthy `container` has ended, or `None` while an
    /// excuse still holds.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn excused_until(
        &self,
        container: &Container,
        own_service: &str,
        own_record: &Record,
    ) -> Result<Option<DateTime<Utc>>, Problem> {
        let (engine, now) = (self.clients.engine()?, self.clients.clock.now());
        // Find all that the container needs, directly or not. Its own compose service is included.
        let own = self.all.iter().position(|(_, seen)| seen.id == container.id);
        let needed = closure(own, |from| {
            Vec::from_iter((0..self.all.len()).filter(|to| self.needs(*from, *to, own_record)))
        });
        let needed = BTreeSet::from_iter(needed.into_iter().map(|index| &self.all[index].0));
        // Three excuses hold outright: a run is changing its service or something that it needs,
        // the failure of something needed was announced, or the engine has only just started.
        let is_being_deployed = self.changes.iter().any(|(name, change)| {
            change.changing.iter().any(|key| name == own_service || needed.contains(key))
        });
        let is_announced = self.failed.iter().any(|(name, parts)| {
            name == own_service && needed.iter().any(|key| parts.contains(&key.service))
        });
        if is_being_deployed || is_announced || !is_up_since(engine, now - SETTLING, now)? {
            return Ok(None);
        }
        // Another container that is paused or stopped on purpose is an excuse too. If there is
        // none, find the time at which the last excuse ended.
        let mut until = engine.started_at()?.map_or(DateTime::UNIX_EPOCH, |at| at + SETTLING);
        let thawed = thaw_times(engine, now - SETTLING, now)?;
        for (key, seen) in &self.all {
            // Only the lasting compose services of the stack count, and whatever else the container
            // needs. One-shots come and go, and an orphan is no part of the stack.
            let past = own_record.service(key).filter(|_| key.project == container.project);
            if seen.id == container.id || !past.map_or(needed.contains(key), |it| !it.completed) {
                continue;
            }
            if seen.state == State::Paused
                || seen.state == State::Exited
                    && was_stopped_on_purpose(self.clients, seen, &self.stops)?
            {
                return Ok(None);
            }
            // The other container may have been started or unpaused just now, and the health check
            // needs time to notice.
            let started = seen.started_at.filter(|_| seen.restart_count == 0 && seen.has_process());
            until =
                started.into_iter().chain(thawed.get(&seen.id).copied()).fold(until, DateTime::max);
        }
        Ok(Some(until))
    }

    /// Returns true if one container depends on another, uses its network namespace, or calls it by
    /// name.
    fn needs(&self, from_index: usize, to_index: usize, record: &Record) -> bool {
        let ((key, one), (other_key, other)) = (&self.all[from_index], &self.all[to_index]);
        let is_neighbour = key.project == other_key.project;
        let depends_on = record.depends_on.get(&key.project).filter(|_| is_neighbour);
        let depends_on = depends_on.and_then(|all| all.get(&key.service));
        let parent = one.network_mode.strip_prefix("container:");
        if depends_on.is_some_and(|names| names.contains(&other_key.service))
            || parent.is_some_and(|it| it == other.id.0 || it == other.name)
        {
            return true;
        }
        if !one.networks.iter().any(|own| other.networks.iter().any(|it| it.name == own.name)) {
            return false;
        }
        // Many stacks have a `db`, and each means its own. So a name leads to another stack only if
        // no container of the caller's stack has it.
        let nearer = self.all.iter().filter(|(it, _)| !is_neighbour && it.project == key.project);
        let names =
            nearer.fold(HostNames::of(other), |all, (_, it)| all.without(&HostNames::of(it)));
        names.are_in_container(one)
    }
}

/// Returns true if a problem says that containers do not work, and that no rollback has ended that.
pub(super) fn is_of_containers(open: &OpenProblem) -> bool {
    let cause = Cause::from_key(&open.problem.reason);
    open.event.as_deref() == Some(EventName::Failed.name())
        && (cause.speaks_against_target()
            || cause == Cause::RollbackFailed
            || open.problem.reason.parse() == Ok(Outcome::Unverified))
}
