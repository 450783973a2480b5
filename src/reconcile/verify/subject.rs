//! The input of a verification: the compose services to watch, and how they fared before the
//! change.
//!
//! A new version fails only if it does worse than the old one. If the old `worker` already
//! restarted every hour, the new one may do so too. The old containers are gone after the change,
//! so `InitialState` inspects them right before it. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::neighbours::Setting;
use super::ports::OwedPorts;
use crate::context::pass_facts::PassFacts;
use crate::observe::health::crash_loop::{exits, is_loop};
use crate::observe::health::waived_checks::hide_waived_check;
use crate::observe::{Observation, listeners};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ContainerId, HealthStatus, State};
use renew_core::decide::needs::Graph;
use renew_core::decide::plan::{Action, Lifetime, ServiceKey};
use renew_core::decide::verdict::excuse::ChangeTimes;
use renew_core::decide::verdict::exits::{DELAY_RESET, Habit};
use renew_core::state::StateDir;
use renew_core::state::containers::health_baseline::{Checks, Endpoints};

/// A compose service to verify.
pub struct Subject {
    /// The compose service, with its relations to the others and the times of its change.
    pub setting: Setting,
    /// Distinguishes a one-shot from a compose service that must keep running.
    pub lifetime: Lifetime,
    pub has_zero_replicas: bool,
    /// True if other compose services wait for it to complete.
    pub is_awaited: bool,
    /// The reason for watching it.
    pub origin: Watched,
    /// `verify.timeout`.
    pub timeout: Duration,
    /// `verify.soak`.
    pub soak: Duration,
    /// Its containers after the change.
    pub containers: Vec<ContainerId>,
    /// The containers that this change did not start. Their earlier restarts do not count.
    pub ran_before: BTreeSet<ContainerId>,
    /// The ports on which they must listen.
    pub ports: OwedPorts,
    /// The time before which a health check proves nothing, since an old container may have
    /// answered it.
    pub alone_since: Option<DateTime<Utc>>,
}

/// The reasons for watching a compose service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Watched {
    /// This run started it, or needs it.
    ThisRun,
    /// It was started earlier and never verified, so a part of its time is used up.
    EarlierRun,
    /// It got a signal, which it must survive.
    Signal,
}

/// The state of a service right before a change.
#[derive(Debug, Clone, Default)]
pub struct InitialState {
    /// The time of this observation.
    at: DateTime<Utc>,
    /// The compose services that are about to change.
    changing: BTreeSet<ServiceKey>,
    /// Those of `changing` that run without crashing, whatever their health.
    steady: BTreeSet<ServiceKey>,
    /// The compose services that ran well before their change, with the start of their containers.
    well_since: BTreeMap<ServiceKey, DateTime<Utc>>,
    /// The changes that earlier runs made and did not verify.
    unverified_since: BTreeMap<ServiceKey, DateTime<Utc>>,
    /// The dependencies between the compose services.
    pub dependencies: Graph,
    /// The ports on which the new containers must listen.
    pub ports: BTreeMap<ServiceKey, OwedPorts>,
    /// What renew knows of the health checks, including those that new containers need not pass.
    pub checks: Checks,
    /// The compose services that worked although they restarted often.
    pub habits: BTreeMap<ServiceKey, Habit>,
    /// The ports and Unix sockets of the `steady` compose services.
    pub endpoints: BTreeMap<ServiceKey, Endpoints>,
}

impl InitialState {
    /// Inspects the containers that `actions` are about to change.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn observe(
        clients: &Clients<'_>,
        observation: &Observation,
        actions: &[Action],
        dependencies: Graph,
        checks: Checks,
        soak: Duration,
    ) -> Result<InitialState, Problem> {
        let changing: BTreeSet<ServiceKey> = actions.iter().map(Action::key).collect();
        let at = clients.clock.now();
        let (mut steady, mut well_since) = (BTreeSet::new(), BTreeMap::new());
        let (baseline, mut habits) = (&observation.record.health_baseline, BTreeMap::new());
        let mut endpoints = BTreeMap::new();
        // Inspect one container of each compose service, and read its past exits.
        for key in &changing {
            let find = |state| observation.containers_of(key).find(move |c| c.state == state);
            let Some(container) = find(State::Running).or(find(State::Restarting)) else {
                continue;
            };
            let Some(mut seen) = clients.engine()?.inspect(&container.id)? else { continue };
            let Some((created, started)) = seen.created.zip(seen.started_at) else { continue };
            hide_waived_check(&checks, key, &mut seen);
            let known = baseline.exits.get(&seen.id.0);
            let mut log = exits(clients, &seen, known.cloned())?;
            log.assume(baseline.habit(key));
            // If the old version works, note how often it restarts (its *habit*). A container that
            // is too young to show a habit keeps the recorded one.
            if !seen.is_unhealthy() && !is_loop(&log, &seen, soak, at) {
                let inherited = baseline.habit(key).filter(|habit| habit.may_last(at - created));
                let habit = Habit::of(&log, created..at).or(inherited.copied());
                habits.extend(habit.map(|habit| (key.clone(), habit)));
            }
            // It is steady if it has never restarted, has been up for a while since, or if its last
            // exit was planned.
            let has_settled = seen.restart_count == 0 || at - started > DELAY_RESET;
            if seen.state == State::Running && has_settled || log.has_planned_exit(soak) {
                steady.insert(key.clone());
                endpoints.extend(listeners::endpoints(&seen).map(|it| (key.clone(), it)));
                if seen.health.is_none_or(|health| health == HealthStatus::Healthy) {
                    well_since.insert(key.clone(), started);
                }
            }
        }
        // An earlier run has changed these and not verified them. Their old containers are gone, so
        // the times come from that run's note in the record.
        let mut unverified_since = BTreeMap::new();
        for key in observation.unverified.difference(&changing) {
            let Some(attempt) = observation.record.attempt(key) else { continue };
            unverified_since.extend(attempt.began.map(|began| (key.clone(), began)));
            well_since.extend(attempt.well_since.map(|since| (key.clone(), since)));
        }
        Ok(InitialState {
            at,
            changing,
            steady,
            well_since,
            unverified_since,
            dependencies,
            ports: BTreeMap::new(),
            checks,
            habits,
            endpoints,
        })
    }

    /// Returns true if a compose service that is about to change runs, and not between two crashes.
    pub fn is_steady(&self, key: &ServiceKey) -> bool {
        self.steady.contains(key)
    }

    /// The time of the change of a compose service, and the start of the version that ran well.
    pub fn times(&self, key: &ServiceKey) -> (DateTime<Utc>, Option<DateTime<Utc>>) {
        (
            self.unverified_since.get(key).copied().unwrap_or(self.at),
            self.well_since.get(key).copied(),
        )
    }

    /// The ports on which the new containers of a compose service must listen.
    pub fn ports_of(&self, key: &ServiceKey) -> OwedPorts {
        self.ports.get(key).cloned().unwrap_or_default()
    }

    /// The relations and times by which the neighbours of a compose service are judged.
    pub fn setting(
        &self,
        key: &ServiceKey,
        timeout: Duration,
        state: &StateDir,
        facts: &PassFacts,
    ) -> Setting {
        let timeout = TimeDelta::from_std(timeout).unwrap_or(TimeDelta::MAX);
        let (changed, well_since) = self.times(key);
        let times = ChangeTimes { changed, well_since, timeout };
        Setting::new(
            key,
            &self.dependencies,
            self.changing.iter().chain(self.unverified_since.keys()),
            times,
            self.checks.clone(),
            state,
            facts,
        )
    }
}
