//! Adds details to the refusal of a network that git declares otherwise than the host has it: which
//! of its settings differ, and which other stacks would be cut off if it were recreated. A person
//! needs both before accepting the change, and the planner knows neither. Changes nothing.

use std::collections::BTreeSet;

use crate::observe::Observation;
use crate::preflight::changed_networks::{find_changed, key_of};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Container;
use renew_core::decide::plan::{Desired, Refusal, ServiceKey};
use renew_stacks::model::views::NetworkView;
use renew_stacks::model::{Model, network_difference};
use renew_stacks::stack::Stacks;

/// For each changed network, the description of its refusal and the details to append.
#[derive(Default)]
pub struct NetworkFacts(Vec<(String, String)>);

impl NetworkFacts {
    /// Finds the settings that differ, and the other stacks on each changed network. Asks the
    /// engine only if a network has changed.
    pub(super) fn find(
        clients: &Clients<'_>,
        stacks: &Stacks,
        desired: &Desired,
        Observation { record, containers, .. }: &Observation,
    ) -> Result<NetworkFacts, Problem> {
        let mut all = Vec::new();
        for (stack, desired) in stacks.list.iter().zip(&desired.stacks) {
            for (refusal, name_in_engine) in find_changed(desired, record) {
                // Compare git's definition of the network with a different one in the record (the
                // state file), where each deployed compose service has its own copy.
                let declared = stack.model().network(key_of(&refusal));
                let own = record.services().filter(|(key, _)| key.project == refusal.project);
                let mut released = own.map(|(_, recorded)| {
                    Model::new(&recorded.definition).network(key_of(&refusal))
                });
                let old = released.find(|it| it.has_settings() && *it != declared);
                let mut facts =
                    old.map(|old| format!("; it differs in {}", network_difference(old, declared)));
                // Find the containers outside this service that are on the existing network.
                let name = old.and_then(NetworkView::name).unwrap_or(name_in_engine);
                let mut guests = clients.engine()?.lasting_containers()?;
                guests.retain(|it| containers.iter().all(|own| own.id != it.id));
                let guests = stacks_on(name, &guests);
                if !guests.is_empty() {
                    // Under an unchanged name the old network has to be removed, which the engine
                    // only does once it is empty.
                    let first =
                        if name == name_in_engine { ", and has to leave it first" } else { "" };
                    *facts.get_or_insert_default() +=
                        &format!("; {guests} would be cut off{first}");
                }
                all.extend(facts.map(|facts| (refusal.description, facts)));
            }
        }
        Ok(NetworkFacts(all))
    }

    /// Appends the details to each description of such a network in `text`.
    pub fn add_to(&self, text: &mut String) {
        for (description, facts) in &self.0 {
            *text = text.replace(description, &format!("{description}{facts}"));
        }
    }
}

/// Names the projects of the `containers` in a network, and the containers without one.
fn stacks_on(network: &str, containers: &[Container]) -> String {
    let joined = containers.iter().filter(|it| it.networks.iter().any(|it| it.name == network));
    let names = joined.map(|it| if it.project.is_empty() { &*it.name } else { &*it.project });
    Vec::from_iter(BTreeSet::from_iter(names)).join(", ")
}

/// Finds the refusal for a network of a compose service that a rollback has left different from
/// git's definition.
///
/// The record's definitions alone would not do: they stay old if somebody recreates the network by
/// hand. So a container must still be on the very network whose id the rollback has noted in
/// `left_networks`.
pub fn left_behind(
    desired: &Desired,
    observation: &Observation,
    key: &ServiceKey,
) -> Option<Refusal> {
    let record = &observation.record;
    let stack = desired.stacks.iter().find(|stack| stack.service(key).is_some());
    let stack = stack.filter(|_| !record.left_networks.is_empty())?;
    let is_left = |name: &String| {
        let mut joined = observation.containers_of(key).flat_map(|it| &it.networks);
        joined.any(|it| record.left_networks.get(name) == Some(&it.id))
    };
    find_changed(stack, record)
        .into_iter()
        .find(|(_, real)| is_left(real))
        .map(|(refusal, _)| refusal)
}
