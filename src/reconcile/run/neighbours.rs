//! Looks for an outside cause of a failure during probation: a dependency is down, or somebody has
//! just restarted everything. Changes nothing.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use crate::config::Service;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, HealthStatus, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::model::Model;
use crate::reconcile::observe::condition::{RESTARTS_MAX, was_stopped};
use crate::state::Record;

/// The containers of a service that has a change on probation.
pub(super) struct Neighbours<'a> {
    pub cx: &'a Context<'a>,
    pub service: &'a Service,
    pub record: &'a Record,
    /// The time of the change.
    pub changed: DateTime<Utc>,
}

/// The relation of a compose service to the one that failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Relation {
    /// The failed service needs it, according to `depends_on`.
    Dependency,
    /// It needs the failed service, and may have failed for that reason.
    Dependent,
    /// No dependency is declared. Many stacks omit them, so there may be one all the same.
    Sibling,
    /// No dependency is declared, and both are part of the same change.
    ChangedSibling,
}

impl Neighbours<'_> {
    /// Returns true if a possible dependency of `failed` is down, unhealthy or newly started.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn may_explain(&self, failed: &ServiceKey) -> Result<bool, Problem> {
        let needed = self.dependencies(failed);
        for (project, recorded) in &self.record.projects {
            let containers = self.cx.clients.engine()?.containers(project)?;
            for key in needed.iter().filter(|key| key.project == *project) {
                let known = recorded.services.get(&key.service);
                if known.is_some_and(|known| !known.completed && !known.containers.is_empty())
                    && !containers.iter().any(|c| c.compose_service == key.service)
                {
                    return Ok(true);
                }
            }
            for container in containers.iter().filter(|c| !is_temporary(&c.name)) {
                let key = ServiceKey::new(project, &container.compose_service);
                if key != *failed
                    && self.is_suspect(container, self.relation(failed, &key, &needed))?
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn relation(
        &self,
        failed: &ServiceKey,
        other: &ServiceKey,
        needed: &BTreeSet<ServiceKey>,
    ) -> Relation {
        let probation = self.record.probation.as_ref();
        let changed = probation.and_then(|probation| probation.services.get(&other.project));
        if needed.contains(other) {
            Relation::Dependency
        } else if self.dependencies(other).contains(failed) {
            Relation::Dependent
        } else if changed.is_some_and(|names| names.contains(&other.service)) {
            Relation::ChangedSibling
        } else {
            Relation::Sibling
        }
    }

    /// The direct and indirect dependencies of a compose service, according to the cached models.
    fn dependencies(&self, key: &ServiceKey) -> BTreeSet<ServiceKey> {
        let stacks = 0..self.service.stacks.len();
        let mut dependencies = BTreeSet::new();
        for stack in stacks.filter_map(|i| self.cx.state.cached(self.service.name.as_str(), i)) {
            let model = Model::new(&stack.model);
            if model.project() == key.project {
                let names = model.below(&[&key.service]).into_iter();
                dependencies.extend(names.map(|name| ServiceKey::new(&key.project, &name)));
            }
        }
        dependencies
    }

    /// Returns true if the state of a neighbouring container may have caused the failure.
    fn is_suspect(&self, container: &Container, relation: Relation) -> Result<bool, Problem> {
        if relation == Relation::Dependent {
            return Ok(false);
        }
        let Some(inspected) = self.cx.clients.engine()?.inspect(&container.id)? else {
            return Ok(false);
        };
        let has_ended = matches!(inspected.state, State::Exited | State::Dead);
        let by_hand = has_ended && was_stopped(self.cx.clients, &inspected, &self.record.stopped)?;
        let ended_since = inspected.finished_at.is_some_and(|at| at > self.changed);
        let is_new =
            container.is_young() && inspected.started_at.is_some_and(|at| at > self.changed);
        let health = inspected.health.as_ref();
        Ok(match (&inspected.state, relation) {
            (_, Relation::Dependent) => false,
            (State::Paused, _) => true,
            (State::Exited | State::Dead, Relation::Dependency | Relation::Sibling) => {
                ended_since && (by_hand || inspected.exit_code != 0)
            }
            (State::Exited | State::Dead, Relation::ChangedSibling) => ended_since && by_hand,
            (State::Running, Relation::Dependency) => {
                is_new || matches!(health, Some(HealthStatus::Starting | HealthStatus::Unhealthy))
            }
            // A container in a crash loop is always new, and the failed service may be the cause.
            (State::Running, _) => is_new && inspected.restart_count < RESTARTS_MAX,
            (_, Relation::Dependency) => true,
            (_, Relation::Sibling | Relation::ChangedSibling) => false,
        })
    }
}
