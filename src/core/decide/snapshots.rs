//! Decides when a snapshot of data is taken, and who stops for that. `writers` decides if the
//! snapshot may be restored.
//!
//! An *owner* mounts the data writable. A *client* depends on an owner, names it or shares a namespace
//! of it.

pub mod databases;
pub mod extent;
#[cfg(test)]
mod tests;
pub mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::closure::closure;
use super::needs::{Edge, Graph, Keys};
use super::plan::ServiceKey;

/// The edges from a client to what it calls. The configuration of a proxy names hosts too.
const CALLS: &[Edge] = &[Edge::DependsOn, Edge::Names, Edge::Joins];

/// A compose service, as far as data is concerned.
#[derive(Debug, Clone, Default)]
pub struct Member {
    /// The listed data that it mounts writable.
    pub writes: BTreeSet<PathBuf>,
    pub role: Role,
    /// The way in which others reach it, apart from the containers in its networks.
    pub reach: Option<Reach>,
}

/// The kinds of compose services that have rules of their own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    #[default]
    Ordinary,
    /// It passes requests on, and so keeps running during a snapshot. This comes from the name of
    /// its image, and therefore never excuses it as a writer.
    Proxy,
    /// A one-shot that others await, or that has completed before.
    Job,
}

/// A way in which writes from outside the service arrive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reach {
    Port,
    HostNetwork,
    /// A network whose other members the engine does not list.
    Network(String),
    /// Labels from which a proxy makes a route.
    Labels,
}

/// The way in which a snapshot is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Method {
    /// While the containers run, as far as that can be done. Nobody has written `snapshot`.
    Live,
    /// With its owners and clients stopped, as a written `snapshot` asks.
    Stopped,
}

impl Method {
    pub const ALL: [Method; 2] = [Method::Live, Method::Stopped];
}

/// The compose services whose new image calls for a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotFor {
    OwnersAndClients,
    /// With `start_first`: the stop for a client's snapshot would end the overlap.
    Owners,
}

/// Listed data with its owners and their clients. It is copied at one moment, and goes back as a whole.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataGroup {
    pub places: BTreeSet<PathBuf>,
    pub members: Keys,
}

/// The part that compose services have in a change, for the choice of those that are held.
#[derive(Debug, Default)]
pub struct Parts {
    /// Those that the run replaces, signals or removes.
    pub acted_on: Keys,
    /// Those among them that get another image, or go. The others count as unchanged.
    pub changed: Keys,
    /// Those that run now.
    pub running: Keys,
    /// Those that a running container seems to need, although no compose file says so.
    pub in_demand: Keys,
}

/// The compose services of one service, with their ties to listed data and to each other.
#[derive(Debug, Clone, Default)]
pub struct DataTies {
    members: BTreeMap<ServiceKey, Member>,
    graph: Graph,
}

impl DataTies {
    /// Drops the names that are no hosts: a database is often named after its application.
    pub fn new(members: BTreeMap<ServiceKey, Member>, graph: Graph) -> DataTies {
        let all = DataTies { members, graph };
        let mut kept = all.clone();
        kept.graph.drop_where(Edge::Names, |key, other| {
            let is_named_back = all.graph.leads(other, &[Edge::Names], key);
            let serves_it = is_named_back && all.is_owner(key) && !all.is_owner(other);
            other == key
                || serves_it
                || all.graph.dependencies_of(other, &[Edge::DependsOn]).contains(key)
        });
        kept
    }

    pub fn is_owner(&self, key: &ServiceKey) -> bool {
        self.get(key).is_some_and(|member| !member.writes.is_empty())
    }

    pub fn has_role(&self, key: &ServiceKey, role: Role) -> bool {
        self.get(key).is_some_and(|member| member.role == role)
    }

    /// Returns true for a one-shot that another compose service waits for, such as a migration.
    pub fn is_awaited_one_shot(&self, key: &ServiceKey) -> bool {
        self.has_role(key, Role::Job) && !self.graph.sources(&[Edge::DependsOn], key).is_empty()
    }

    /// The compose services that one depends on, names or joins.
    pub fn calls(&self, key: &ServiceKey) -> Keys {
        self.graph.targets(key, CALLS)
    }

    /// Returns true if a new image of this compose service calls for a snapshot.
    pub fn needs_snapshot(&self, key: &ServiceKey, snapshot_for: SnapshotFor) -> bool {
        self.is_owner(key)
            || snapshot_for == SnapshotFor::OwnersAndClients && !self.owners_of(key).is_empty()
    }

    /// The data that is connected to these compose services through owners and clients. A proxy with data
    /// takes along what it calls, since it may be a client, but is not stopped for the others.
    pub fn group_of(&self, keys: &Keys) -> DataGroup {
        let tied =
            keys.iter().filter(|key| self.needs_snapshot(key, SnapshotFor::OwnersAndClients));
        let members = closure(tied.cloned(), |key| {
            let writes = &self.members[key].writes;
            let others = self.select(|other, it| {
                let is_client = it.role != Role::Proxy && self.owners_of(other).contains(key);
                is_client || !it.writes.is_disjoint(writes)
            });
            &others | &self.owners_of(key)
        });
        DataGroup {
            places: members.iter().flat_map(|key| self.members[key].writes.clone()).collect(),
            members,
        }
    }

    /// The places that a compose service can write.
    pub fn writes(&self, key: &ServiceKey) -> BTreeSet<PathBuf> {
        self.get(key).map(|member| member.writes.clone()).unwrap_or_default()
    }

    /// The owners of some `places`.
    pub fn owners(&self, places: &BTreeSet<PathBuf>) -> Keys {
        self.select(|_, member| !member.writes.is_disjoint(places))
    }

    /// Returns `keys` with all that would lose a namespace if they stopped.
    pub fn with_sidecars(&self, keys: &Keys) -> Keys {
        closure(keys.clone(), |key| self.graph.sources(&[Edge::Joins], key))
    }

    /// The members of a group that stay down until a change is judged: the unchanged clients of unchanged
    /// owners that nobody reaches, and that nothing which runs needs.
    pub fn held(&self, group: &DataGroup, parts: &Parts) -> Keys {
        let mut held = &(&group.members - &parts.acted_on) - &parts.in_demand;
        held.retain(|key| {
            !self.owners_of(key).is_subset(&parts.changed) && self.reach(key).is_none()
        });
        let mut running = &parts.running - &self.with_sidecars(&group.members);
        running.extend(&group.members - &held);
        running.extend(parts.acted_on.clone());
        let needed = closure(running, |key| self.calls(key));
        self.with_sidecars(&(&held - &needed))
    }

    /// Groups compose services so that each comes after those that it needs. They start in this order,
    /// and stop in the reverse.
    pub fn in_order(&self, keys: &Keys) -> Vec<Keys> {
        let mut groups: BTreeMap<usize, Keys> = BTreeMap::new();
        for key in keys {
            groups.entry((&self.needs(key) & keys).len()).or_default().insert(key.clone());
        }
        groups.into_values().collect()
    }

    /// A compose service with all that it calls, at any distance.
    pub fn needs(&self, key: &ServiceKey) -> Keys {
        closure([key.clone()], |key| self.calls(key))
    }

    /// The owners of which a compose service is a client.
    fn owners_of(&self, key: &ServiceKey) -> Keys {
        let only_passes_on = self.has_role(key, Role::Proxy) && !self.is_owner(key);
        let mut owners = self.calls(key);
        owners.retain(|other| self.is_owner(other) && !only_passes_on);
        owners
    }

    /// The way to a compose service, or to one whose namespace it shares.
    fn reach(&self, key: &ServiceKey) -> Option<Reach> {
        let parents = closure([key.clone()], |key| self.graph.targets(key, &[Edge::Joins]));
        parents.iter().find_map(|key| self.get(key)?.reach.clone())
    }

    fn get(&self, key: &ServiceKey) -> Option<&Member> {
        self.members.get(key)
    }

    fn select(&self, is_wanted: impl Fn(&ServiceKey, &Member) -> bool) -> Keys {
        self.members
            .iter()
            .filter(|(key, it)| is_wanted(key, it))
            .map(|(key, _)| key.clone())
            .collect()
    }
}
