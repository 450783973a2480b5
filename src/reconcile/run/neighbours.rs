//! Who stands beside a container that went bad soon after its change, and may be why it did: what it needs
//! is down, or somebody has just restarted everything.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use crate::config::Service;
use crate::decide::plan::ServiceKey;
use crate::docker::engine::{Container, HealthStatus, Inspected, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::model::Model;
use crate::reconcile::observe::condition::RESTARTS_MAX;
use crate::reconcile::observe::incidents::was_stopped;
use crate::state::Record;

/// The containers of a service of which something is on probation.
pub(super) struct Company<'a> {
    pub cx: &'a Context<'a>,
    pub service: &'a Service,
    pub record: &'a Record,
    /// When the change was done.
    pub changed: DateTime<Utc>,
}

/// What somebody else is to the one that went bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bond {
    /// The sick one needs it, by `depends_on`.
    Needed,
    /// It needs the sick one, and may have failed for that.
    Client,
    /// Neither is said: it may be needed all the same, as many stacks do not say it.
    Beside,
    /// As before, and it was changed together with the sick one.
    ChangedBeside,
}

impl Company<'_> {
    /// Whether something that the sick one may need is down, sick itself or has only just come up.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn is_missed_by(&self, sick: &ServiceKey) -> Result<bool, Problem> {
        let needed = self.below(sick);
        for (project, past) in &self.record.projects {
            let containers = self.cx.clients.engine()?.containers(project)?;
            let is_gone = |name: &String| {
                let known = past.services.get(name);
                known.is_some_and(|known| !known.completed && !known.containers.is_empty())
                    && !containers.iter().any(|one| one.compose_service == *name)
            };
            if needed.iter().any(|key| key.project == *project && is_gone(&key.service)) {
                return Ok(true);
            }
            for one in containers.iter().filter(|one| !is_temporary(&one.name)) {
                let key = ServiceKey::new(project, &one.compose_service);
                if key != *sick && self.is_unwell(one, self.bond(sick, &key, &needed))? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Whether a person stopped a container that has ended. The engine remembers that for a while only.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn stopped_by_hand(&self, seen: &Inspected) -> Result<bool, Problem> {
        let known = self.record.stopped.get(&seen.id.0);
        let is_known = known.is_some() && known == seen.finished_at.as_ref();
        Ok(is_known || was_stopped(self.cx.clients, seen)?)
    }

    fn bond(&self, sick: &ServiceKey, other: &ServiceKey, needed: &BTreeSet<ServiceKey>) -> Bond {
        let probation = self.record.probation.as_ref();
        let changed = probation.and_then(|one| one.services.get(&other.project));
        match () {
            () if needed.contains(other) => Bond::Needed,
            () if self.below(other).contains(sick) => Bond::Client,
            () if changed.is_some_and(|names| names.contains(&other.service)) => {
                Bond::ChangedBeside
            }
            () => Bond::Beside,
        }
    }

    /// What a compose service depends on, and what that depends on, as its stacks were last resolved.
    fn below(&self, key: &ServiceKey) -> BTreeSet<ServiceKey> {
        let stacks = 0..self.service.stacks.len();
        let mut below = BTreeSet::new();
        for stack in stacks.filter_map(|i| self.cx.state.cached(self.service.name.as_str(), i)) {
            let model = Model::new(&stack.model);
            if model.project() == key.project {
                let names = model.below(&[&key.service]).into_iter();
                below.extend(names.map(|name| ServiceKey::new(&key.project, &name)));
            }
        }
        below
    }

    fn is_unwell(&self, one: &Container, bond: Bond) -> Result<bool, Problem> {
        if bond == Bond::Client {
            return Ok(false);
        }
        let Some(seen) = self.cx.clients.engine()?.inspect(&one.id)? else { return Ok(false) };
        let has_ended = matches!(seen.state, State::Exited | State::Dead);
        let by_hand = has_ended && self.stopped_by_hand(&seen)?;
        Ok(is_missed(&seen, one.is_young(), by_hand, bond, self.changed))
    }
}

/// Whether a container may be missed by another one that it is bound to.
fn is_missed(
    seen: &Inspected,
    is_young: bool,
    by_hand: bool,
    bond: Bond,
    changed: DateTime<Utc>,
) -> bool {
    let since = |at: Option<DateTime<Utc>>| at.is_some_and(|at| at > changed);
    let is_new = is_young && since(seen.started_at);
    let health = seen.health.as_ref().map(|health| &health.status);
    match (&seen.state, bond) {
        (_, Bond::Client) => false,
        (State::Paused, _) => true,
        (State::Exited | State::Dead, Bond::Needed | Bond::Beside) => {
            since(seen.finished_at) && (by_hand || seen.exit_code != 0)
        }
        (State::Exited | State::Dead, Bond::ChangedBeside) => since(seen.finished_at) && by_hand,
        (State::Running, Bond::Needed) => {
            is_new || matches!(health, Some(HealthStatus::Starting | HealthStatus::Unhealthy))
        }
        // Who is started over and over by its restart policy is always new, perhaps for want of the sick one.
        (State::Running, _) => is_new && seen.restart_count < RESTARTS_MAX,
        (_, Bond::Needed) => true,
        (_, Bond::Beside | Bond::ChangedBeside) => false,
    }
}
