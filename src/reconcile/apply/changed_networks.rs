//! Removes networks whose definition changes, as with a new subnet, so that compose recreates them.
//! This happens before the first container is replaced. Depending on its version, compose itself
//! ignores the change, or gets stuck if it is given only a part of the stack.
//!
//! All containers in the network have to stop for this. So a change from git needs `renew accept`,
//! and fails if the network cannot be recreated. A return to an earlier release needs no consent,
//! and must not fail: a network that cannot be recreated then stays as it is.

use serde_json::{Value, json};

use super::work::{Apply, StackWork};
use crate::decide::plan::{Action, Desired, DesiredStack, changed_topology};
use crate::decide::waves::waves;
use crate::docker::engine::NetworkInspected;
use crate::problem::Problem;
use crate::reconcile::preflight::Preflight;
use crate::reconcile::preflight::changed_networks::{
    ChangedNetwork, Leaving, Renewal, examine, find, is_in, leaving, stranded,
};
use crate::stacks::stack::Stack;
use crate::state::Record;

/// The kind of change that a run makes.
#[derive(Clone, Copy, PartialEq)]
pub enum Way {
    /// The run follows git, except where a compose service gets the definition of its release.
    Ordinary,
    /// The run is part of a rollback. That includes a return to the new version after the old one
    /// has failed too.
    Back,
}

/// Returns true if the networks or volumes of a project are about to change.
pub fn changes(desired: &Desired, record: &Record, project: &str) -> bool {
    let mut stacks = desired.stacks.iter().filter(|stack| stack.project == project);
    stacks.any(|stack| !changed_topology(stack, &record.memory()).is_empty())
}

impl Apply<'_> {
    /// Removes the changed networks of one stack. Returns them, together with the networks that a
    /// rollback has to leave as they are.
    ///
    /// # Errors
    /// When a network has become impossible to recreate since the checks (then nothing was
    /// stopped), or the engine refuses.
    pub fn release(
        &self,
        stack: &Stack,
        desired: &DesiredStack,
        todo: &[Action],
        way: Way,
        record: &Record,
    ) -> Result<Vec<ChangedNetwork>, Problem> {
        let preflight =
            Preflight::new(self.clients, self.stacks, self.observation, todo, &self.top);
        // These networks differ from the observed record, which counts unverified changes as
        // deployed. `record` does not count those, so `examine` may find more.
        let still_changed = find(desired, &self.observation.record);
        let mut changed = Vec::new();
        for mut network in examine(&preflight, stack, desired, record)? {
            // `members` are the compose services in the network that get new containers. `danger`
            // is the refusal that `renew accept` lifts, and its `topology` is the key of the
            // network.
            let ChangedNetwork { danger, members, goes_back, renewal } = &mut network;
            *goes_back |= way == Way::Back && !members.is_empty();
            // An unverified change has brought this definition already, so no refusal is left to
            // accept.
            let is_settled = still_changed.iter().all(|(it, _)| it.topology != danger.topology);
            let is_accepted = self.observation.record.accepted.contains(&danger.fingerprint);
            match renewal {
                // Nobody has agreed to this change from git, so the network stays.
                _ if !(is_settled || *goes_back || is_accepted) => continue,
                // It cannot be recreated, but no new container needs it.
                Renewal::Impossible(..) if members.is_empty() => continue,
                Renewal::Impossible(_, problem) if !*goes_back => return Err(problem.clone()),
                // A rollback makes do with the network as it is, unless a container needs a fixed
                // address outside its subnets.
                Renewal::Impossible(staying, why) => {
                    stranded(&preflight, staying, why).into_values().next().map_or(Ok(()), Err)?;
                }
                // Compose can create the network, at once or after the old one is removed below.
                Renewal::Free | Renewal::Removal(_) => {}
            }
            changed.push(network);
        }
        let removed = changed.iter().filter_map(|it| match &it.renewal {
            Renewal::Removal(network) => Some(network),
            Renewal::Free | Renewal::Impossible(..) => None,
        });
        let leaving = leaving(&preflight, stack, desired);
        self.remove_networks(stack, &Vec::from_iter(removed), &leaving)?;
        Ok(changed)
    }

    /// Removes the `networks`. Their containers are stopped, dependents first, but are kept,
    /// because their replacements take over the anonymous volumes.
    fn remove_networks(
        &self,
        stack: &Stack,
        networks: &[&NetworkInspected],
        leaving: &Leaving<'_>,
    ) -> Result<(), Problem> {
        let names = leaving.keys().map(|name| (*name).to_owned()).collect();
        let order = waves(&names, &stack.model().depends_on());
        for name in order.iter().rev().flatten() {
            let grace = stack.model().longest_stop(&[name]);
            for container in leaving.get(name.as_str()).into_iter().flatten() {
                if networks.iter().any(|network| is_in(container, network)) {
                    self.clients.own_stops.borrow_mut().insert(container.id.0.clone());
                    self.clients.engine()?.stop(&container.id, grace)?;
                }
            }
        }
        for network in networks {
            let service = self.service.name.as_str();
            log::info!("{service}: removing network {} to recreate it", network.name);
            self.clients.engine()?.remove_network(&network.id)?;
        }
        Ok(())
    }
}

/// Declares each changed network that still exists as external in a `model`, so that compose does
/// not recreate it.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn shield(work: &StackWork<'_>, model: &mut Value) -> Result<(), Problem> {
    let Apply { clients, desired, observation, .. } = *work.apply;
    for (_, real) in find(&desired.stacks[work.index], &observation.record) {
        let networks = model.get_mut("networks").and_then(Value::as_object_mut);
        for (key, network) in networks.into_iter().flatten() {
            if work.stack.model().real_name("networks", key) == *real
                && clients.engine()?.network(real)?.is_some()
            {
                *network = json!({ "name": real.replace('$', "$$"), "external": true });
            }
        }
    }
    Ok(())
}
