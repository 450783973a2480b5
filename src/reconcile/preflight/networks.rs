//! Networks and volumes that a container is to be in or to mount: those that somebody else makes have to be
//! there, those that compose makes have to be possible.

use serde_json::Value;

use super::{Candidate, Preflight};
use crate::decide::plan::{Action, Step};
use crate::docker::engine::{AddressPool, NetworkInspected};
use crate::problem::{Cause, Problem};
use crate::reconcile::model::referred;
use crate::reconcile::model::variables::plain;
use crate::sys::http::Cidr;

/// Set by compose on the networks it makes: their name in the compose file. One that has another is no
/// compose's of ours, and compose gives up (docker/compose `resolveOrCreateNetwork`).
const NAME: &str = "com.docker.compose.network";
/// Beside it, of which project.
const PROJECT: &str = "com.docker.compose.project";

impl Preflight<'_> {
    /// The first network that cannot be had.
    pub(super) fn network(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        // A node of a swarm learns of a network of the swarm when it is first used there.
        let may_come = || self.host.info().is_some_and(|info| info.in_a_swarm);
        if let Some(name) = named_in_mode(candidate.declared)
            && !self.networks()?.iter().any(|one| one.name == name || one.id == name)
            && !may_come()
        {
            return Ok(self.absent(candidate, "network", &name));
        }
        for key in referred(&candidate.declared["networks"]) {
            let definition = candidate.model().top("networks", &key);
            let name = candidate.model().real_name("networks", &key);
            let found = self.networks()?.iter().find(|one| one.name == name || one.id == name);
            let problem = match (definition["external"] == true, found) {
                (true, None) if may_come() => None,
                (true, None) => self.absent(candidate, "network", &name),
                (true, Some(_)) => None,
                (false, Some(found)) if !is_own(found, &key) => Some(foreign(candidate, found)),
                // As it is, or made anew for good: see `topology`.
                (false, Some(_)) => None,
                (false, None) => self.subnet(candidate, &name, definition)?,
            };
            if problem.is_some() {
                return Ok(problem);
            }
        }
        Ok(None)
    }

    /// The first volume of somebody else that is not there.
    pub(super) fn volume(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        for name in candidate.model().external("volumes", candidate.declared) {
            if !self.host.engine()?.has_volume(&name)? {
                return Ok(self.absent(candidate, "volume", &name));
            }
        }
        Ok(None)
    }

    /// What is said of a network or volume that somebody else makes and that is not there. None if it will
    /// be by then.
    fn absent(&self, candidate: &Candidate<'_>, kind: &str, name: &str) -> Option<Problem> {
        let needs = format!("{} needs the external {kind} {name}", candidate.name());
        let (reason, back) = match kind {
            "network" => (Cause::NetworkMissing, ""),
            _ => (Cause::VolumeMissing, ", or bring back the one with the data"),
        };
        // Made by hand it would be in the way of who makes it.
        let Some(maker) = self.maker(kind, name) else {
            let way = format!("`docker {kind} create {name}`{back}");
            return Some(Problem::engine(reason, format!("{needs}, which does not exist"), way));
        };
        (!maker.comes).then(|| {
            Problem::engine(
                reason,
                format!("{needs}, which {} makes and has not made yet", maker.words),
                format!("see with `renew status` what keeps {} from it", maker.words),
            )
        })
    }

    /// That somebody has the subnet that a network is to be made with.
    fn subnet(
        &self,
        candidate: &Candidate<'_>,
        network: &str,
        definition: &Value,
    ) -> Result<Option<Problem>, Problem> {
        let Some((subnet, holder)) = self.holder_of_subnet(definition)? else { return Ok(None) };
        let message = format!(
            "{} needs the network {network} with the subnet {subnet}, which {} has",
            candidate.name(),
            whose(holder)
        );
        let way = format!(
            "declare another `subnet:`, or `docker network rm {}` if nobody needs it",
            holder.name
        );
        Ok(Some(Problem::engine(Cause::SubnetTaken, message, way)))
    }

    /// The network that has and keeps a subnet of a definition. Routes of the host are no obstacle to the
    /// engine where a subnet is named (moby `libnetwork/ipam`): it looks at them when it chooses one itself.
    fn holder_of_subnet(
        &self,
        definition: &Value,
    ) -> Result<Option<(Cidr, &NetworkInspected)>, Problem> {
        // Other drivers have address spaces of their own.
        let is_default = |value: &Value| value.is_null() || value == "default";
        if !is_default(&definition["ipam"]["driver"]) || definition["driver"] == "overlay" {
            return Ok(None);
        }
        for subnet in subnets(definition) {
            let has = |one: &&NetworkInspected| {
                let mut pools = one.pools.iter().filter_map(|pool| pool.subnet);
                one.has_shared_pools && pools.any(|other| other.overlaps(&subnet))
            };
            let mut holders = self.networks()?.iter().filter(has);
            if let Some(holder) = holders.find(|holder| !self.is_let_go(holder, &subnet)) {
                return Ok(Some((subnet, holder)));
            }
        }
        Ok(None)
    }

    /// Who has the subnets of the networks that are to be made for a container, by the engine's names.
    pub(super) fn holders_of_subnets(
        &self,
        candidate: &Candidate<'_>,
    ) -> Result<Vec<String>, Problem> {
        let mut holders = Vec::new();
        for key in referred(&candidate.declared["networks"]) {
            let definition = candidate.model().top("networks", &key);
            let name = candidate.model().real_name("networks", &key);
            if definition["external"] != true
                && !self.networks()?.iter().any(|one| one.name == name)
            {
                let holder = self.holder_of_subnet(definition)?;
                holders.extend(holder.map(|(_, holder)| holder.name.clone()));
            }
        }
        Ok(holders)
    }

    /// Whether a network is made anew in this run, with other addresses, before anything is made; or goes with
    /// its project, which has another name.
    fn is_let_go(&self, network: &NetworkInspected, subnet: &Cidr) -> bool {
        let (Some(project), Some(key)) = (network.labels.get(PROJECT), network.labels.get(NAME))
        else {
            return false;
        };
        let goes = |one: &Action| one.project == *project && one.step == Step::Remove;
        if self.stacks.had_another_name(project) && self.actions.iter().any(goes) {
            return true;
        }
        let acts = |one: &Action| one.project == *project && one.makes();
        let mut stacks = self.stacks.list.iter().filter(|stack| stack.project() == project);
        let declared = stacks.find_map(|stack| {
            Some(stack.model().top("networks", key)).filter(|one| !one.is_null())
        });
        let keeps = |one: &Value| {
            let subnets = subnets(one);
            // The engine might choose the same once more.
            subnets.is_empty() || subnets.iter().any(|other| other.overlaps(subnet))
        };
        self.actions.iter().any(acts) && declared.is_some_and(|declared| !keeps(declared))
    }

    /// All networks of the host.
    pub(super) fn networks(&self) -> Result<&[NetworkInspected], Problem> {
        if self.networks.get().is_none() {
            let found = self.host.engine()?.networks()?;
            let _ = self.networks.set(found);
        }
        Ok(self.networks.get().map(Vec::as_slice).unwrap_or_default())
    }
}

/// A network that is meant by `network_mode`, which has a few words of its own.
fn named_in_mode(declared: &Value) -> Option<String> {
    let mode = declared["network_mode"].as_str().map(plain)?;
    let has_meaning = ["", "default", "bridge", "host", "none"].contains(&&*mode);
    (!has_meaning && !mode.contains(':')).then_some(mode)
}

/// The blocks of addresses that a definition names.
pub(super) fn pools(definition: &Value) -> Vec<AddressPool> {
    let is_bridge = definition["driver"].as_str().is_none_or(|driver| driver == "bridge");
    let one = |block: &Value| {
        let [subnet, range, gateway] = ["subnet", "ip_range", "gateway"]
            .map(|key| block[key].as_str().map(plain).unwrap_or_default());
        let set_aside = block["aux_addresses"].as_object().into_iter().flatten();
        let set_aside = set_aside.filter_map(|(_, address)| address.as_str());
        AddressPool::declared((&subnet, &range, &gateway), set_aside, is_bridge)
    };
    definition["ipam"]["config"].as_array().into_iter().flatten().map(one).collect()
}

/// The subnets of them.
fn subnets(definition: &Value) -> Vec<Cidr> {
    pools(definition).iter().filter_map(|pool| pool.subnet).collect()
}

/// Whether compose made a network for this key of its file.
#[must_use]
pub fn is_own(found: &NetworkInspected, key: &str) -> bool {
    found.labels.get(NAME).is_some_and(|name| name == key)
}

fn foreign(candidate: &Candidate<'_>, found: &NetworkInspected) -> Problem {
    let (name, network) = (candidate.name(), &found.name);
    let (who, way) = match (found.labels.get(PROJECT), found.labels.get(NAME)) {
        // The same project calls it otherwise now.
        (Some(project), Some(key)) if *project == candidate.key.project => (
            format!("there as {key} of the same project"),
            format!("call it {key} in the compose file, or give the new one another `name:`"),
        ),
        (project, _) => (
            project.map_or_else(
                || "there and was made by something else than compose".to_owned(),
                |other| format!("there and was made by project {other}"),
            ),
            format!(
                "`docker network rm {network}` if nobody needs it, or declare it `external: true`"
            ),
        ),
    };
    let message = format!("{name} needs the network {network}, which is {who}");
    Problem::engine(Cause::NetworkForeign, message, way)
}

fn whose(network: &NetworkInspected) -> String {
    let project = network.labels.get(PROJECT).map(|project| format!(" of project {project}"));
    format!("the network {}{}", network.name, project.unwrap_or_default())
}
