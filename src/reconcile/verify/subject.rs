//! The compose services that a watch looks at, and their state before the change. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::neighbours::Setting;
use super::ports::OwedPorts;
use crate::decide::plan::{Action, Lifetime, ServiceKey};
use crate::decide::verdict::excuse::ChangeTimes;
use crate::docker::engine::{ContainerId, HealthStatus, State};
use crate::problem::Problem;
use crate::reconcile::clients::Clients;
use crate::reconcile::observe::Observation;

/// The uptime after which a container that has crashed before runs well again. The engine, too,
/// then forgets its delay between restarts (moby `restartmanager`).
const WELL_AFTER: TimeDelta = TimeDelta::seconds(10);

/// A compose service to verify.
pub struct Subject {
    /// The compose service, among the others.
    pub setting: Setting,
    /// Distinguishes a one-shot from a service that must keep running.
    pub lifetime: Lifetime,
    /// True if it is declared with zero replicas.
    pub is_none: bool,
    /// True if other services wait for it to complete.
    pub must_end: bool,
    /// The reason for watching it.
    pub origin: Watched,
    /// `verify.timeout`.
    pub timeout: Duration,
    /// Its containers after the change.
    pub containers: Vec<ContainerId>,
    /// The containers that this change did not start. Their earlier restarts do not count.
    pub ran_before: BTreeSet<ContainerId>,
    /// The ports on which they must listen.
    pub ports: OwedPorts,
    /// The time before which a health check proves nothing, since an old container may have answered it.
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
pub struct Outset {
    /// The time.
    at: DateTime<Utc>,
    /// The compose services that are about to change.
    changing: BTreeSet<ServiceKey>,
    /// Those of them that run without crashing, whatever their health.
    steady: BTreeSet<ServiceKey>,
    /// The compose services that ran well before their change, with the start of their containers.
    well_since: BTreeMap<ServiceKey, DateTime<Utc>>,
    /// The times of the changes that earlier runs made and did not verify.
    earlier: BTreeMap<ServiceKey, DateTime<Utc>>,
    /// The direct and indirect dependencies of each compose service.
    pub dependencies: BTreeMap<ServiceKey, BTreeSet<ServiceKey>>,
    /// The ports that the new containers owe.
    pub ports: BTreeMap<ServiceKey, OwedPorts>,
}

impl Outset {
    /// Inspects the containers that `actions` are about to change.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn observe(
        clients: &Clients<'_>,
        observation: &Observation,
        actions: &[Action],
        dependencies: BTreeMap<ServiceKey, BTreeSet<ServiceKey>>,
    ) -> Result<Outset, Problem> {
        let changing: BTreeSet<ServiceKey> = actions.iter().map(Action::key).collect();
        let at = clients.clock.now();
        let (mut steady, mut well_since) = (BTreeSet::new(), BTreeMap::new());
        for key in &changing {
            if let Some(container) =
                observation.containers_of(key).find(|c| c.state == State::Running)
                && let Some(seen) = clients.engine()?.inspect(&container.id)?
                && let (State::Running, Some(started)) = (seen.state, seen.started_at)
                && (seen.restart_count == 0 || at - started > WELL_AFTER)
            {
                steady.insert(key.clone());
                if seen.health.is_none_or(|health| health == HealthStatus::Healthy) {
                    well_since.insert(key.clone(), started);
                }
            }
        }
        let mut earlier = BTreeMap::new();
        for key in observation.unproven.difference(&changing) {
            let Some(attempt) = observation.record.attempt(key) else { continue };
            earlier.extend(attempt.began.map(|began| (key.clone(), began)));
            well_since.extend(attempt.well_since.map(|since| (key.clone(), since)));
        }
        Ok(Outset {
            at,
            changing,
            steady,
            well_since,
            earlier,
            dependencies,
            ports: BTreeMap::new(),
        })
    }

    /// Returns true if a compose service that is about to change runs, and not between two crashes.
    pub fn is_steady(&self, key: &ServiceKey) -> bool {
        self.steady.contains(key)
    }

    /// The time of the change of a compose service, and the start of the version that ran well.
    pub fn times(&self, key: &ServiceKey) -> (DateTime<Utc>, Option<DateTime<Utc>>) {
        (self.earlier.get(key).copied().unwrap_or(self.at), self.well_since.get(key).copied())
    }

    /// The ports that the new containers of a compose service owe.
    pub fn ports_of(&self, key: &ServiceKey) -> OwedPorts {
        self.ports.get(key).cloned().unwrap_or_default()
    }

    /// The setting of a compose service.
    pub fn setting(&self, key: &ServiceKey, timeout: Duration) -> Setting {
        let timeout = TimeDelta::from_std(timeout).unwrap_or(TimeDelta::MAX);
        let (changed, well_since) = self.times(key);
        let times = ChangeTimes { changed, well_since, timeout };
        Setting::new(
            key,
            &self.dependencies,
            self.changing.iter().chain(self.earlier.keys()),
            times,
        )
    }
}
