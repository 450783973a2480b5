//! Removes networks whose definition changes, as with a new subnet, so that compose recreates them.
//! This happens before the first container is replaced. Depending on its version, compose itself
//! ignores the change, or gets stuck if it is given only a part of the stack.
//!
//! All containers in the network have to stop for this. So a change from git needs `renew accept`,
//! and fails if the network cannot be recreated. A return to an earlier release needs no consent,
//! and must not fail: a network that cannot be recreated then stays as it is.

use serde_json::Value;

use super::work::{Apply, StackWork};
use crate::preflight::Preflight;
use crate::preflight::changed_networks::{
    ChangedNetwork, Leaving, Recreation, blocked_by_fixed_address, examine, find_changed, is_in,
    leaving_containers,
};
use renew_base::problem::Problem;
use renew_clients::docker::engine::NetworkInspected;
use renew_core::decide::plan::{Action, Desired, DesiredStack, Refusal, changed_topology};
use renew_core::decide::waves::waves;
use renew_core::state::Record;
use renew_stacks::model::{Model, edit};
use renew_stacks::stack::Stack;

#[derive(Clone, Copy, PartialEq)]
pub enum ChangeKind {
    /// The run follows git, except where a compose service gets the definition of its release.
    Ordinary,
    /// This includes a return to the new version after the old one has failed too.
    Rollback,
}

/// Returns true if the networks or volumes of a project are about to change.
pub fn changes_topology(desired: &Desired, record: &Record, project: &str) -> bool {
    for stack in &desired.stacks {
        if stack.project == project && !changed_topology(stack, &record.memory()).is_empty() {
            return true;
        }
    }
    false
}

impl Apply<'_> {
    /// Removes the changed networks of one stack. Returns them, together with the networks that a
    /// rollback has to leave as they are.
    ///
    /// # Errors
    /// When a network has become impossible to recreate since the checks (then nothing was
    /// stopped), or the engine refuses.
    pub fn remove_changed_networks(
        &self,
        stack: &Stack,
        desired: &DesiredStack,
        actions: &[Action],
        kind: ChangeKind,
        record: &Record,
    ) -> Result<Vec<ChangedNetwork>, Problem> {
        let preflight = Preflight::new(
            self.clients,
            self.stacks,
            self.observation,
            actions,
            &self.worktree_root,
        );
        let (mut changed, mut to_remove) = (Vec::new(), Vec::new());
        for mut network in examine(&preflight, stack, desired, record)? {
            let is_needed = !network.services_to_create.is_empty();
            if kind == ChangeKind::Rollback && is_needed {
                network.returns_to_release = true;
            }
            // Nobody has agreed to this change from git, so the network stays.
            if !network.returns_to_release && self.awaits_acceptance(desired, &network.refusal) {
                continue;
            }
            match &network.recreation {
                Recreation::WithoutRemoval => {}
                Recreation::AfterRemoval(existing) => to_remove.push(existing.clone()),
                Recreation::Impossible(..) if !is_needed => continue,
                Recreation::Impossible(_, problem) if !network.returns_to_release => {
                    return Err(problem.clone());
                }
                // A rollback makes do with the network as it is, unless a container needs a fixed
                // address outside its subnets.
                Recreation::Impossible(existing, problem) => {
                    let mut blocked = blocked_by_fixed_address(&preflight, existing, problem);
                    if let Some((_, obstacle)) = blocked.pop_first() {
                        return Err(obstacle);
                    }
                }
            }
            changed.push(network);
        }
        self.stop_attached(stack, &to_remove, &leaving_containers(&preflight, stack, desired))?;
        self.remove_networks(&to_remove)?;
        Ok(changed)
    }

    /// Returns true if the change of a network still needs `renew accept`.
    ///
    /// It does not if an unverified change has brought the new definition already. Only the
    /// observed record shows that, since it counts unverified changes as deployed.
    fn awaits_acceptance(&self, desired: &DesiredStack, refusal: &Refusal) -> bool {
        let observed_record = &self.observation.record;
        let still_changed = find_changed(desired, observed_record);
        still_changed.iter().any(|(other, _)| other.topology == refusal.topology)
            && !observed_record.accepted.contains(&refusal.fingerprint)
    }

    /// Stops the `leaving` containers in the `networks`, dependents first. They are not removed,
    /// because their replacements take over the anonymous volumes.
    fn stop_attached(
        &self,
        stack: &Stack,
        networks: &[NetworkInspected],
        leaving: &Leaving<'_>,
    ) -> Result<(), Problem> {
        let names = leaving.keys().map(|name| (*name).to_owned()).collect();
        let start_order = waves(&names, &stack.model().depends_on());
        for name in start_order.iter().rev().flatten() {
            let Some(containers) = leaving.get(name.as_str()) else { continue };
            let grace = stack.model().longest_stop(&[name]);
            for container in containers {
                if networks.iter().any(|network| is_in(container, network)) {
                    self.facts.add_own_stop(&container.id.0);
                    self.clients.engine()?.stop(&container.id, grace)?;
                }
            }
        }
        Ok(())
    }

    fn remove_networks(&self, networks: &[NetworkInspected]) -> Result<(), Problem> {
        let service = self.service.name.as_str();
        for network in networks {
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
pub(super) fn declare_external(work: &StackWork<'_>, model: &mut Value) -> Result<(), Problem> {
    let Apply { clients, desired, observation, .. } = *work.apply;
    let keys = Vec::from_iter(Model::new(model).networks().map(|(key, _)| key.clone()));
    for (_, engine_name) in find_changed(&desired.stacks[work.index], &observation.record) {
        for key in &keys {
            if work.stack.model().network_name(key) == *engine_name
                && clients.engine()?.network(engine_name)?.is_some()
            {
                edit::make_network_external(model, key, engine_name);
            }
        }
    }
    Ok(())
}
