//! How the containers of a service have behaved. A new version fails if it does worse than the one
//! before it, and the engine soon forgets how that did.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;
use crate::decide::verdict::exits::{ExitLog, Habit};
use crate::state::storage::file::is_zero;

/// The part of a record that later verdicts go by. Containers are listed by their ids.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthBaseline {
    #[serde(skip_serializing_if = "is_zero")]
    pub checks: Checks,
    /// The containers that were seen to have restarted.
    #[serde(skip_serializing_if = "is_zero")]
    pub exits: BTreeMap<String, ExitLog>,
    /// The compose services whose version before the last change worked, and restarted often.
    #[serde(skip_serializing_if = "is_zero")]
    pub habits: Vec<(ServiceKey, Habit)>,
    /// The endpoints that compose services had right before their last change.
    #[serde(skip_serializing_if = "is_zero")]
    pub endpoints: Vec<(ServiceKey, Endpoints)>,
    /// The containers that have failed their probation, each with the reason why it stays.
    #[serde(skip_serializing_if = "is_zero")]
    pub failed: BTreeMap<String, String>,
    /// The containers of an open change whose work no longer excuses them.
    #[serde(skip_serializing_if = "is_zero")]
    pub stalled: BTreeSet<String>,
    /// What the compose services have turned out to be.
    #[serde(skip_serializing_if = "is_zero")]
    pub roles: Vec<(ServiceKey, Role)>,
}

/// What renew has seen a compose service do, which decides whether its exit with 0 is a success.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It has completed.
    Job,
    /// It has listened on a port.
    Server,
    /// These containers have run for as long as a probation lasts, without listening.
    Worker(BTreeSet<String>),
}

/// The ways in which others could call a container. A worker has none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Endpoints {
    /// The TCP ports on which it listened.
    #[serde(skip_serializing_if = "is_zero")]
    pub ports: BTreeSet<u16>,
    /// The mounts in which it had a Unix socket, by their paths in the container.
    #[serde(skip_serializing_if = "is_zero")]
    pub sockets: BTreeSet<String>,
}

/// What renew has seen of health checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Checks {
    /// The compose services whose check has passed.
    pub passed: BTreeSet<ServiceKey>,
    /// The checks that failed before any of their compose service had passed.
    #[serde(skip_serializing_if = "is_zero")]
    pub failing: Vec<FailingCheck>,
    /// The containers that have a waived one.
    #[serde(skip_serializing_if = "is_zero")]
    pub unchecked: BTreeSet<String>,
}

/// One command of a health check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FailingCheck {
    pub key: ServiceKey,
    /// The command without its secrets, so that it stays the same when one is rotated.
    pub command: String,
    /// The hash of the whole command, which stays the same when renew learns of a secret.
    pub sha256: String,
    pub debt: Debt,
}

/// Whether a new container has to pass a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Debt {
    /// It has to, unless this container is unhealthy after that time.
    Owed { container: String, until: DateTime<Utc> },
    /// It need not. Once the check has passed, that holds only for a return to these images.
    Waived { images: Vec<String> },
}

impl Checks {
    /// The checks that a container of a compose service with this image id need not pass.
    pub fn waived<'c>(
        &'c self,
        key: &'c ServiceKey,
        image: &'c String,
    ) -> impl Iterator<Item = &'c FailingCheck> {
        let own = self.failing.iter().filter(move |check| check.key == *key);
        own.filter(move |check| match &check.debt {
            Debt::Owed { .. } => false,
            Debt::Waived { images } => !self.passed.contains(key) || images.contains(image),
        })
    }
}

impl HealthBaseline {
    pub fn habit(&self, key: &ServiceKey) -> Option<&Habit> {
        self.habits.iter().find(|(of, _)| of == key).map(|(_, habit)| habit)
    }

    pub fn role(&self, key: &ServiceKey) -> Option<&Role> {
        self.roles.iter().find(|(of, _)| of == key).map(|(_, role)| role)
    }

    pub fn set_role(&mut self, key: &ServiceKey, role: Role) {
        match self.roles.iter_mut().find(|(of, _)| of == key) {
            Some((_, known)) => *known = role,
            None => self.roles.push((key.clone(), role)),
        }
    }

    /// Forgets all but these compose `services` and `containers`.
    pub fn retain(&mut self, services: &BTreeSet<ServiceKey>, containers: &BTreeSet<String>) {
        let HealthBaseline { checks, exits, habits, endpoints, failed, stalled, roles } = self;
        checks.passed.retain(|key| services.contains(key));
        checks.failing.retain(|check| match &check.debt {
            Debt::Owed { container, .. } => containers.contains(container),
            Debt::Waived { .. } => services.contains(&check.key),
        });
        checks.unchecked.retain(|id| containers.contains(id));
        habits.retain(|(key, _)| services.contains(key));
        roles.retain(|(key, _)| services.contains(key));
        endpoints.retain(|(key, _)| services.contains(key));
        exits.retain(|id, _| containers.contains(id));
        failed.retain(|id, _| containers.contains(id));
        stalled.retain(|id| containers.contains(id));
    }

    /// Excuses the exits of the containers that have failed, for an operator's retry.
    pub fn forgive_crashes(&mut self) {
        let failed = std::mem::take(&mut self.failed);
        for (_, log) in self.exits.iter_mut().filter(|(id, _)| failed.contains_key(*id)) {
            log.excuse_all();
        }
    }
}
