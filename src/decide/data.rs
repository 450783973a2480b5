//! Decides when listed data is copied, who stops for that, and if it may go back. The promise: by
//! itself, renew sets aside only writes that the failed change made or took.
//!
//! An *owner* mounts listed data writable. A *client* depends on an owner, names it or shares a
//! namespace of it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use super::plan::ServiceKey;

/// Some compose services.
pub(crate) type Keys = BTreeSet<ServiceKey>;

/// A compose service, as far as data is concerned.
#[derive(Debug, Clone, Default)]
pub(crate) struct Member {
    /// The listed data that it mounts writable.
    pub writes: BTreeSet<PathBuf>,
    /// The compose services in its `depends_on`.
    pub depends_on: Keys,
    /// Those that its environment or command names, or the configuration of a proxy.
    pub names: Keys,
    /// Those whose namespaces it shares.
    pub joins: Keys,
    pub role: Role,
    /// The way in which others reach it without a proxy of this service.
    pub reach: Option<Reach>,
}

/// The kinds of compose services that have rules of their own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Ordinary,
    /// It only passes requests on, so it is nobody's client.
    Proxy,
    /// A one-shot that others await, or that has completed before.
    Job,
}

/// A way in which writes from outside the service arrive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reach {
    Port,
    HostNetwork,
    /// A network that another service joins.
    Network(String),
    /// A proxy passes requests on to it.
    Proxy(String),
}

/// The compose services whose new image calls for a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyFor {
    OwnersAndClients,
    /// With `start_first`: the stop for a client's copy would end the overlap.
    Owners,
}

/// Listed data with its owners and their clients. It is copied at one moment, and goes back as a whole.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Circle {
    pub places: BTreeSet<PathBuf>,
    pub members: Keys,
}

/// The version in which a compose service has run since a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ran {
    /// It is no part of the change.
    Unchanged,
    /// It was to change, and its old version ran.
    Old,
    /// Its new version ran, and has not failed.
    Good,
    /// Its new version ran and failed.
    Failed,
}

/// A compose service through which others could write since a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Writer {
    pub key: ServiceKey,
    /// The way to it; `None` if it may have written by itself.
    pub reach: Option<Reach>,
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.key.service;
        match &self.reach {
            None => write!(f, "{name} runs beside the change, and can write"),
            Some(Reach::Port) => write!(f, "others can write through the published port of {name}"),
            Some(Reach::HostNetwork) => {
                write!(f, "others can write to {name} in the host's network")
            }
            Some(Reach::Network(it)) => write!(f, "others can write to {name} in the network {it}"),
            Some(Reach::Proxy(it)) => write!(f, "others can write to {name} through {it}"),
        }
    }
}

/// The compose services of one service, with their ties to listed data and to each other.
#[derive(Debug, Clone, Default)]
pub(crate) struct DataTies(BTreeMap<ServiceKey, Member>);

impl DataTies {
    /// Drops the names that are no hosts: a database is often named after its application.
    pub fn new(members: BTreeMap<ServiceKey, Member>) -> DataTies {
        let all = DataTies(members);
        let mut kept = all.clone();
        for (key, member) in &mut kept.0 {
            member.names.retain(|other| {
                let is_named_back = all.get(other).is_some_and(|it| it.names.contains(key));
                let serves_it = is_named_back && all.is_owner(key) && !all.is_owner(other);
                other != key && !serves_it && !all.dependencies(other).contains(key)
            });
        }
        kept
    }

    pub fn is_owner(&self, key: &ServiceKey) -> bool {
        self.get(key).is_some_and(|member| !member.writes.is_empty())
    }

    pub fn has_role(&self, key: &ServiceKey, role: Role) -> bool {
        self.get(key).is_some_and(|member| member.role == role)
    }

    /// The compose services that one depends on, names or joins.
    pub fn calls(&self, key: &ServiceKey) -> Keys {
        self.get(key).map(|it| &(&it.depends_on | &it.names) | &it.joins).unwrap_or_default()
    }

    /// Returns true if a new image of this compose service calls for a copy.
    pub fn needs_copy(&self, key: &ServiceKey, copy_for: CopyFor) -> bool {
        self.is_owner(key)
            || copy_for == CopyFor::OwnersAndClients && !self.owners_of(key).is_empty()
    }

    /// The data that is connected to these compose services through owners and clients.
    pub fn circle(&self, keys: &Keys) -> Circle {
        let tied = keys.iter().filter(|key| self.needs_copy(key, CopyFor::OwnersAndClients));
        let members = closure(tied.cloned().collect(), |key| {
            let writes = &self.0[key].writes;
            let others = self.select(|other, it| {
                !it.writes.is_disjoint(writes) || self.owners_of(other).contains(key)
            });
            &others | &self.owners_of(key)
        });
        Circle {
            places: members.iter().flat_map(|key| self.0[key].writes.clone()).collect(),
            members,
        }
    }

    /// The owners of some `places`.
    pub fn owners(&self, places: &BTreeSet<PathBuf>) -> Keys {
        self.select(|_, member| !member.writes.is_disjoint(places))
    }

    /// Returns `keys` with all that would lose a namespace if they stopped.
    pub fn with_sidecars(&self, keys: &Keys) -> Keys {
        closure(keys.clone(), |key| self.select(|_, member| member.joins.contains(key)))
    }

    /// The members of a circle that stay down until the `changed` ones are judged: the unchanged
    /// clients of unchanged owners that nobody reaches, and that nothing which runs needs.
    pub fn held(&self, circle: &Circle, changed: &Keys) -> Keys {
        let mut held = &circle.members - changed;
        held.retain(|key| !self.owners_of(key).is_subset(changed) && self.reach(key).is_none());
        let running = &(&circle.members - &held) | changed;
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
        closure([key.clone()].into(), |key| self.calls(key))
    }

    /// Finds a way for writes that are not those of the failed change. `ran` has the members of the
    /// circle that have run since the copy.
    pub fn other_writer(&self, ran: &BTreeMap<ServiceKey, Ran>) -> Option<Writer> {
        ran.iter().find_map(|(key, how)| {
            let reach = self.reach(key);
            let serves = |owner: &ServiceKey| ran.get(owner).is_some_and(|it| *it != Ran::Failed);
            let could_write = match how {
                Ran::Failed => false,
                Ran::Good => reach.is_some(),
                Ran::Unchanged | Ran::Old if self.owners_of(key).iter().any(serves) => true,
                Ran::Unchanged => {
                    self.is_owner(key) && (reach.is_some() || self.has_role(key, Role::Job))
                }
                Ran::Old => self.is_owner(key),
            };
            could_write.then(|| Writer { key: key.clone(), reach })
        })
    }

    /// The owners of which a compose service is a client.
    fn owners_of(&self, key: &ServiceKey) -> Keys {
        let mut owners = self.calls(key);
        owners.retain(|other| self.is_owner(other) && !self.has_role(key, Role::Proxy));
        owners
    }

    /// The way to a compose service, or to one whose namespace it shares.
    fn reach(&self, key: &ServiceKey) -> Option<Reach> {
        let parents =
            |key: &ServiceKey| self.get(key).map(|it| it.joins.clone()).unwrap_or_default();
        closure([key.clone()].into(), parents).iter().find_map(|key| {
            let proxies =
                self.select(|other, it| it.role == Role::Proxy && self.calls(other).contains(key));
            let proxy = proxies.first().map(|proxy| Reach::Proxy(proxy.service.clone()));
            self.get(key)?.reach.clone().or(proxy)
        })
    }

    fn dependencies(&self, key: &ServiceKey) -> Keys {
        closure([key.clone()].into(), |key| {
            self.get(key).map(|it| it.depends_on.clone()).unwrap_or_default()
        })
    }

    fn get(&self, key: &ServiceKey) -> Option<&Member> {
        self.0.get(key)
    }

    fn select(&self, is_wanted: impl Fn(&ServiceKey, &Member) -> bool) -> Keys {
        self.0.iter().filter(|(key, it)| is_wanted(key, it)).map(|(key, _)| key.clone()).collect()
    }
}

/// Returns `keys` with all that `next` leads to, at any distance.
fn closure(mut keys: Keys, next: impl Fn(&ServiceKey) -> Keys) -> Keys {
    let mut open = Vec::from_iter(keys.clone());
    while let Some(key) = open.pop() {
        open.extend(next(&key).into_iter().filter(|other| keys.insert(other.clone())));
    }
    keys
}

/// Returns true for an image of Traefik, Caddy, nginx or HAProxy, but not for a tool beside one.
pub(crate) fn is_proxy(image: &str) -> bool {
    const PROXIES: [&str; 4] = ["traefik", "caddy", "nginx", "haproxy"];
    const EDITIONS: [&str; 8] =
        ["unprivileged", "proxy", "manager", "docker", "alpine", "debian", "ubuntu", "cloudflare"];
    let name = image.rsplit('/').next().and_then(|last| last.split([':', '@']).next());
    let mut words = name.unwrap_or_default().split('-');
    words.next().is_some_and(|first| PROXIES.contains(&first))
        && words.all(|it| EDITIONS.contains(&it))
}
