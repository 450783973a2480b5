//! Finds what belongs with the data of a snapshot but would not go back with it: a database
//! elsewhere, or another service that mounts the data. Changes nothing.
//!
//! Suppose that `web` keeps its uploads in a volume and has `DB_HOST=shared`. Restoring only the
//! uploads would put them out of step with that database. With such a *tie*, a snapshot whose
//! data renew has chosen is not restored automatically. The search covers one *group*: the
//! data that is copied at one moment, with the compose services that use it, its *members*.

use std::collections::BTreeSet;
use std::path::Path;

use super::candidates::caches;
use super::data_scan::{Listed, likely_users};
use super::members::Members;
use super::users::Users;
use crate::context::Context;
use crate::observe::listeners::without_var;
use crate::observe::orphans::is_stopped_orphan;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::databases::{Host, is_cache, is_database, is_server};
use renew_core::decide::snapshots::writers::OutsideTie;
use renew_core::decide::snapshots::{DataGroup, DataTies, Method, databases};
use renew_stacks::model::storage::data::written_by;
use renew_stacks::model::views::ServiceView;

/// The surroundings of one group.
pub struct Outside<'a> {
    pub cx: &'a Context<'a>,
    pub all_members: &'a Members<'a>,
    pub listed: &'a Listed,
    pub ties: &'a DataTies,
    pub group: &'a DataGroup,
    /// A live snapshot takes no account of Redis and Valkey.
    pub method: Method,
}

impl Outside<'_> {
    /// Finds the first tie of the group to something outside it.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn tie(&self) -> Result<Option<OutsideTie>, Problem> {
        let Members { engine, observation, .. } = self.all_members;
        // The first kind of tie: another service mounts data of the group.
        let others = self.others(match self.method {
            Method::Stopped => engine.every_container()?,
            Method::Live => likely_users(self.cx, self.listed)?,
        });
        for (place, wanted) in self.listed.iter().filter(|(it, _)| self.group.places.contains(*it))
        {
            if let Some(other) = Users::mounting(engine, others.clone(), &[place])?.pop() {
                return Ok(Some(OutsideTie::Mount {
                    container: other.name,
                    data: wanted.data.to_string(),
                }));
            }
        }
        // The second kind: a variable names a database that would not go back. A member may reach
        // its database through a pool or a back end without data, so everything that it calls
        // (`needs`) is searched too.
        let callers: Keys =
            self.group.members.iter().flat_map(|key| self.ties.needs(key)).collect();
        let networks = callers.iter().flat_map(|key| observation.containers_of(key));
        let networks = networks.flat_map(|it| &it.networks).map(|it| it.name.clone());
        let others = self.others(engine.in_networks(&networks.collect())?);
        for key in callers {
            let database_names = self.databases_beside(&key, &others)?;
            for (variable, value) in self.variables(&key)? {
                if self.method == Method::Live && databases::names_cache(&variable, &value) {
                    continue;
                }
                let hosts =
                    databases::hosts(&variable, &value, |host| database_names.contains(host));
                if hosts.iter().any(|host| self.is_outside(&key, host)) {
                    return Ok(Some(OutsideTie::Database { key, variable }));
                }
            }
        }
        Ok(None)
    }

    /// Selects the containers that are not of this service.
    fn others(&self, mut all: Vec<Container>) -> Vec<Container> {
        let keys = &self.all_members.keys;
        all.retain(|it| it.is_lasting() && !keys.contains(&it.key()) && !it.is_renew());
        // An orphan that renew has stopped, because its compose service left git, does not count.
        all.retain(|it| !is_stopped_orphan(&self.cx.state, it));
        // An exited container in a project of this service is a leftover of an inactive profile or
        // an earlier commit, and not another service.
        all.retain(|it| {
            it.state != State::Exited || keys.iter().all(|key| key.project != it.project)
        });
        all
    }

    /// The variables of the declared and the running version of a compose service. The containers
    /// are inspected because only they show the variables that the image sets.
    fn variables(&self, key: &ServiceKey) -> Result<BTreeSet<(String, String)>, Problem> {
        let declared = self.all_members.definitions(key).flat_map(ServiceView::variables);
        let mut all = BTreeSet::new();
        for (name, value) in declared {
            all.extend(value.map(|value| (name.clone(), value.to_owned())));
        }
        for container in self.all_members.observation.containers_of(key) {
            let seen = self.all_members.engine.inspect(&container.id)?;
            let pairs = seen.iter().flat_map(|it| &it.env.0).filter_map(|it| it.split_once('='));
            all.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        Ok(all)
    }

    /// The names of those `others` in the networks of a compose service that look like databases.
    fn databases_beside(
        &self,
        key: &ServiceKey,
        others: &[Container],
    ) -> Result<BTreeSet<String>, Problem> {
        let own = || self.all_members.observation.containers_of(key).flat_map(|it| &it.networks);
        let mut names = Vec::new();
        for other in others {
            if is_server(&other.compose_service, &other.image_ref)
                && !(self.method == Method::Live && is_cache(&other.image_ref, ""))
                && other.networks.iter().any(|network| own().any(|it| it.name == network.name))
                && let Some(seen) = self.all_members.engine.inspect(&other.id)?
            {
                names.extend(seen.aliases.into_iter().chain([seen.name]));
                names.extend(other.addresses().map(|it| it.to_string()));
            }
        }
        Ok(names.iter().map(|it| it.to_lowercase()).collect())
    }

    /// Returns true if a database that a compose service names does not go back with the group.
    fn is_outside(&self, key: &ServiceKey, host: &Host) -> bool {
        let mut own = self.all_members.keys.iter();
        match host {
            // `localhost` leads outside only through the network of the host or of another
            // container.
            Host::Local => {
                let mut modes =
                    self.all_members.definitions(key).filter_map(ServiceView::network_mode);
                modes.any(|mode| match mode.strip_prefix("container:") {
                    Some(name) => self.is_outside(key, &Host::Named(name.to_lowercase())),
                    None => mode == "host",
                })
            }
            Host::Socket(path) => self.is_foreign_socket(key, Path::new(path)),
            Host::Named(name) => !own.any(|it| self.is_called(it, name) && self.keeps_in_step(it)),
        }
    }

    /// Returns true if a restore cannot put a compose service out of step: it is a member of the
    /// group, has no data, or is a cache that does not count.
    fn keeps_in_step(&self, key: &ServiceKey) -> bool {
        let mut containers = self.all_members.observation.containers_of(key);
        self.group.members.contains(key)
            || containers.all(|it| written_by(it).is_empty())
            || self.method == Method::Live && caches(&self.all_members.stacks.list).contains(key)
    }

    /// Returns true if `host` is a name, an alias or an address of the compose service `key`.
    fn is_called(&self, key: &ServiceKey, host: &str) -> bool {
        let mut names = Vec::from_iter(self.all_members.host_names(key).iter().map(str::to_owned));
        let definitions =
            self.all_members.keys.iter().flat_map(|it| self.all_members.definitions(it));
        let links = definitions.flat_map(ServiceView::links);
        let links = links.filter_map(|link| link.split_once(':'));
        names.extend(links.filter(|(to, _)| *to == key.service).map(|(_, alias)| alias.to_owned()));
        // A name may have a network as its domain, as in `db.shop_default`.
        let mut domains = vec![String::new()];
        for container in self.all_members.observation.containers_of(key) {
            for network in &container.networks {
                names.extend(
                    network.addresses.iter().chain(&network.chosen).map(ToString::to_string),
                );
                domains.push(format!(".{}", network.name.to_lowercase()));
            }
        }
        let mut rests = names.iter().filter_map(|name| host.strip_prefix(&name.to_lowercase()));
        rests.any(|rest| domains.iter().any(|domain| domain == rest))
    }

    /// Returns true if the socket at `path` lies in a mount that is not part of the snapshot, and
    /// that no database of the group shares.
    fn is_foreign_socket(&self, key: &ServiceKey, path: &Path) -> bool {
        let mounts_of =
            |key| self.all_members.observation.containers_of(key).flat_map(|it| &it.mounts);
        // `path` may lie in a mount, or be the folder into which the socket itself is mounted.
        let mut mounts = mounts_of(key).filter(|it| {
            let (target, path) = (without_var(Path::new(&it.destination)), without_var(path));
            !it.source.is_empty() && (path.starts_with(&target) || target.parent() == Some(&path))
        });
        mounts.any(|mount| {
            let source = real(Path::new(&mount.source));
            // An owner is a compose service that mounts the data writable.
            let owners = self.group.members.iter().filter(|it| self.ties.is_owner(it));
            let servers = owners.filter(|it| is_database(&it.service));
            self.group.places.iter().all(|place| !source.starts_with(place))
                && servers.flat_map(mounts_of).all(|it| it.source != mount.source)
        })
    }
}
