//! Finds the *ties* between the compose services of a change: the connections that make two of them
//! go back together after a failure, or wait together. Changes nothing.
//!
//! Suppose that one commit upgrades `web`, `db` and `wiki`, and the new `web` crashes. Taking all
//! three back is risky, since a good new version may have migrated its data. Taking only `web` back
//! may not help, since the new `db` could be the cause. So `db` goes back, because `web` needs it,
//! and `wiki`, which has data and no tie, keeps its new version.
//!
//! Compose files state only some of these connections, so this module also searches the old and new
//! definitions and the containers. It makes four kinds of edge:
//!
//! - `DependsOn`: one depends on the other, directly or not.
//! - `Names`: one has a host name of the other in its environment or command.
//! - `Shares`: one mounts data that the other writes, or both get the same new image.
//! - `Bound`: neither can change alone, as when one took a port from the other.
//!
//! Two compose services of a project that make the same step of version, such as 2.4 to 2.5, are
//! *twins*, and probably parts of one product. A good twin goes back with a failed one, unless
//! others depend on it or it is a *client* of a database: it needs or names a container with data,
//! or has a variable such as `DB_HOST`.
//!
//! `describe` collects the edges after a failure, for `decide::rollback`. `for_waiting` adds more
//! for changes that have not begun, for `decide::effective_version::ties`. The tests for data and
//! for clients of a database also serve approvals and verification.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::scope::RunScope;
use crate::observe::images::local_image::claims_of;
use crate::observe::{Observation, mounts};
use crate::preflight::claims::writers::written_in;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Container;
use renew_core::config::value::choice::OnFailure;
use renew_core::decide::needs::{Edge, Graph, Keys};
use renew_core::decide::plan::{Parent, ServiceKey, Shared, is_name_of};
use renew_core::decide::rollback::ChangedServices;
use renew_core::decide::snapshots::databases::is_database;
use renew_core::decide::version::{VersionChange, name_and_tag};
use renew_core::state::ServiceRecord;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::storage::data::{mounted_by, written_by};
use renew_stacks::model::views::{PortView, ServiceView};
use renew_stacks::model::{Model, sharing};

/// A compose service before and after a change, as entries of the record (the service's state
/// file). An empty entry means that it does not exist on that side.
pub struct Versions<'a> {
    pub key: ServiceKey,
    pub old: ServiceRecord,
    pub new: ServiceRecord,
    /// Its present containers.
    pub containers: Vec<&'a Container>,
    /// True if the new version was verified, and has not failed since.
    pub is_good: bool,
}

/// Finds the ties within a change whose `failed` compose services go back, and the compose services
/// that are worth keeping on their new version: those that are good and hold data.
pub fn describe(
    scope: RunScope<'_>,
    versions: &[Versions<'_>],
    dependencies: &Graph,
    failed: &BTreeSet<ServiceKey>,
) -> ChangedServices {
    // An explicit `on_failure: "rollback"` on a failed compose service takes the whole change back.
    let takes_all = failed.iter().any(|key| demands_rollback(scope, key));
    let mut change = ChangedServices::default();
    for one in versions {
        let has_data = one.containers.iter().any(|c| holds_data(scope, c, &one.new.files));
        // Going back is a risk only for a good version with data. Even that goes back if it cannot
        // or should not stay without a failed one, or if its own settings say so.
        let is_worth_keeping = one.is_good
            && has_data
            && !takes_all
            && !one.follows_a_network(versions, failed)
            && !one.follows_a_twin(scope, versions, dependencies, failed)
            && !demands_rollback(scope, &one.key);
        change.all.insert(one.key.clone());
        change.worth_keeping.extend(is_worth_keeping.then(|| one.key.clone()));
        // Add its ties: first those of `depends_on`, then those found by comparing it with each
        // other compose service of the change.
        let needed = dependencies.dependencies_of(&one.key, &[Edge::DependsOn]);
        change.ties.add(&one.key, Edge::DependsOn, needed);
        for other in versions.iter().filter(|other| other.key != one.key) {
            let containers = other.containers.iter().copied();
            for (edge, holds) in [
                (Edge::Names, names_as_host(&one.new, &other.key, &other.new, containers)),
                (Edge::Shares, one.shares_with(other)),
                (Edge::Bound, one.is_bound_to(other)),
            ] {
                change.ties.add(&one.key, edge, holds.then(|| other.key.clone()));
            }
        }
    }
    change
}

/// Finds the ties between changes that have not begun. Waiting risks no data, so more counts as a
/// tie than in a rollback: what the old version needs, and every equal step of version (such as 2.4
/// to 2.5) in a stack.
pub fn for_waiting(
    scope: RunScope<'_>,
    versions: &[Versions<'_>],
    dependencies: &Graph,
    observation: &Observation,
) -> ChangedServices {
    let mut change = describe(scope, versions, dependencies, &BTreeSet::new());
    // For each compose service, its step of version in two readings: by number and by whole tag.
    let steps = versions.iter().map(|it| (&it.key, [it.step(scope), it.step_of_tags()])).into_map();
    for (&key, own) in &steps {
        for (&other, theirs) in steps.iter().filter(|(other, _)| **other != key) {
            if release_needs(observation, key, other) {
                change.ties.add(key, Edge::DependsOn, [other.clone()]);
            }
            // Two that make the same step in one project are probably parts of one product.
            let is_twin = theirs.iter().any(|step| step.is_some() && own.contains(step));
            if is_twin && key.project == other.project {
                change.ties.add(key, Edge::Shares, [other.clone()]);
            }
        }
    }
    change
}

/// Returns true if the release (the deployed version) of `key` depends on `other`, or names it as a
/// host. If the record has no `depends_on` for `key`, its containers are consulted.
pub fn release_needs(observation: &Observation, key: &ServiceKey, other: &ServiceKey) -> bool {
    let record = &observation.record;
    let Some((own, theirs)) = record.service(key).zip(record.service(other)) else { return false };
    // `depends_on` names compose services of the same project only, whereas a host name may reach
    // into another project.
    let depends = match record.dependencies_of(key) {
        Some(names) => names.contains(&other.service),
        None => observation.containers_of(key).any(|it| it.depends_on(&other.service)),
    };
    key != other
        && (depends && key.project == other.project
            || names_as_host(own, other, theirs, observation.containers_of(other)))
}

/// Returns true if the definition of `version` uses another compose service as a host, as in
/// `DB_HOST=db`.
fn names_as_host<'c>(
    version: &ServiceRecord,
    other_key: &ServiceKey,
    other: &'c ServiceRecord,
    other_containers: impl Iterator<Item = &'c Container>,
) -> bool {
    let hosts =
        HostNames::declared(&other_key.service, [ServiceView::recorded(other)], other_containers);
    hosts.are_in_definition(ServiceView::of(&version.definition))
}

/// Returns true if `on_failure` says `rollback` explicitly.
pub fn demands_rollback(scope: RunScope<'_>, key: &ServiceKey) -> bool {
    scope.service.for_compose_service(&key.service).on_failure == Some(OnFailure::Rollback)
}

/// Returns true if a container can write data that is not among the `files` of the repository.
pub fn holds_data(
    scope: RunScope<'_>,
    container: &Container,
    files: &BTreeMap<String, String>,
) -> bool {
    !mounts::observed(&container.mounts, scope.top(), files).is_empty()
}

/// Returns true if a compose service may be the client of a database: it depends on or names a
/// container with data in its project, or has a variable such as `DB_HOST` for a database
/// elsewhere. If the engine does not answer, it counts as a client.
pub fn may_use_a_database(
    scope: RunScope<'_>,
    key: &ServiceKey,
    definition: &Value,
    dependencies: &Graph,
) -> bool {
    let definition = ServiceView::of(definition);
    let Ok(neighbours) = scope.cx.clients.observed_containers(&key.project) else {
        return true;
    };
    let needed = dependencies.dependencies_of(key, &[Edge::DependsOn]);
    let mut variables = definition.variables();
    let others = neighbours.into_iter().filter(|other| !other.belongs_to(key));
    // A failed look-up (`ok()` gives `None`) counts as a find.
    variables.any(|(name, _)| is_database_address(name))
        || databases(scope, definition, &needed, others).ok().is_none_or(|all| !all.is_empty())
}

/// Selects the containers among `others` that hold data, and that a compose service uses: it needs
/// them, or its definition names them as a host.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn databases(
    scope: RunScope<'_>,
    definition: ServiceView<'_>,
    needed: &Keys,
    others: impl IntoIterator<Item = Container>,
) -> Result<Vec<Container>, Problem> {
    let (engine, mut found) = (scope.cx.clients.engine()?, Vec::new());
    let is_named = |seen| HostNames::of(&seen).are_in_definition(definition);
    for other in others.into_iter().filter(|it| holds_data(scope, it, &BTreeMap::new())) {
        if needed.contains(&other.key()) || engine.inspect(&other.id)?.is_some_and(is_named) {
            found.push(other);
        }
    }
    Ok(found)
}

impl Versions<'_> {
    /// Returns true if this compose service goes back with a failed *twin*: one in its project that
    /// has made the same step of version. If `server` and `worker` both go from 2.4 to 2.5, they
    /// are probably parts of one product, which nobody has tested apart.
    ///
    /// That never takes back what others depend on, such as a database, nor the working client of a
    /// database. Either may have migrated the data.
    fn follows_a_twin(
        &self,
        scope: RunScope<'_>,
        all: &[Versions<'_>],
        dependencies: &Graph,
        failed: &BTreeSet<ServiceKey>,
    ) -> bool {
        let Some(step) = self.step(scope) else { return false };
        let mut others =
            all.iter().filter(|it| failed.contains(&it.key) && it.key.project == self.key.project);
        others.any(|other| other.step(scope).as_ref() == Some(&step))
            // No compose service depends on this one.
            && dependencies.sources(&[Edge::DependsOn], &self.key).is_empty()
            && !may_use_a_database(scope, &self.key, &self.new.definition, dependencies)
    }

    /// Returns true if this compose service has kept its image, and shares a changed network with
    /// one of the `failed`. That network can only go back with all its containers.
    fn follows_a_network(&self, all: &[Versions<'_>], failed: &BTreeSet<ServiceKey>) -> bool {
        // The networks of this compose service whose settings differ between the two versions.
        let before = Model::new(&self.old.definition).networks();
        let mut changed = before.filter_map(|(key, old)| {
            Model::new(&self.new.definition).networks().find(|(it, new)| *it == key && *new != old)
        });
        let others = all.iter().filter(|it| failed.contains(&it.key));
        self.new_image().is_none()
            && changed.any(|(key, new)| {
                others.clone().any(|it| Model::new(&it.new.definition).network(key) == new)
            })
    }

    /// The step of version that a new image makes, such as `["2.4", "2.5"]`; `None` if the image is
    /// the same or the step is unknown. A variant such as `-cuda` is no part of a version.
    fn step(&self, scope: RunScope<'_>) -> Option<[String; 2]> {
        self.new_image()?;
        // Try the tags first: `v2.4-cuda` gives `2.4`.
        let tags = [&self.old, &self.new].map(|it| name_and_tag(&it.image).1);
        let [from, to] =
            tags.map(|tag| tag.split('-').next().unwrap_or(tag).trim_start_matches('v'));
        if from != to && !from.is_empty() {
            return Some([from.to_owned(), to.to_owned()]);
        }
        // The tags do not tell, as with `latest`. Use the versions that the images state
        // themselves.
        let [old, new] =
            [&self.old, &self.new].map(|it| claims_of(scope.cx.clients, &it.image, &it.image_id));
        let VersionChange { from, to, .. } = new.after(old).filter(|it| it.from != it.to)?;
        Some([from?, to?])
    }

    /// The old and the new tag as a whole. A pipeline may name them `main-41` and `main-42`, which
    /// `step` takes for variants of one version.
    fn step_of_tags(&self) -> Option<[String; 2]> {
        let [from, to] = [&self.old, &self.new].map(|it| name_and_tag(&it.image).1.to_owned());
        let both_exist = !self.old.image.is_empty() && !self.new.image.is_empty();
        (both_exist && from != to).then_some([from, to])
    }

    /// Returns true if `other` mounts data that this one writes, or both got the same new image.
    fn shares_with(&self, other: &Versions<'_>) -> bool {
        let theirs: Vec<_> = other.containers.iter().flat_map(|c| mounted_by(c)).collect();
        let mut written = self.containers.iter().flat_map(|container| written_by(container));
        written.any(|data| theirs.iter().any(|their| data.overlaps(their)))
            || self.new_image().is_some_and(|image| other.new_image() == Some(image))
    }

    /// The id of the new image, if it is known and differs from the old one.
    fn new_image(&self) -> Option<&str> {
        Some(self.new.image_id.as_str()).filter(|id| !id.is_empty() && *id != self.old.image_id)
    }

    /// Returns true if this compose service and `other` can only change together: this one uses a
    /// namespace of `other`, mounts the same changed file, or took a port, a name, an address or
    /// data from it.
    fn is_bound_to(&self, other: &Versions<'_>) -> bool {
        let (mine, theirs) =
            (ServiceView::of(&self.new.definition), ServiceView::of(&other.new.definition));
        // True if this one joins `other`, as with `network_mode: service:vpn` or `volumes_from`. A
        // mere `restart: true` in `depends_on` shares nothing.
        let joins = sharing::ties(mine).into_iter().any(|tie| match tie.parent {
            _ if tie.shared == Shared::Restarts => false,
            Parent::Service(name) => other.key == ServiceKey::new(&self.key.project, &name),
            Parent::Container(name) => is_name_of(&name, &other.key, theirs.container_name()),
        });
        // The ports, name and addresses that `other` had before the change, and has no longer.
        let given_up = &claims(ServiceView::of(&other.old.definition)) - &claims(theirs);
        joins
            || !claims(mine).is_disjoint(&given_up)
            || self.took_data_from(other)
            || self
                .changed_files()
                .any(|path| other.changed_files().any(|its| path.starts_with(its)))
    }

    /// Returns true if the new version of this compose service has begun to write data that the new
    /// version of the other has let go of. Neither can go back alone, or that data would have two
    /// writers, or none.
    fn took_data_from(&self, other: &Versions<'_>) -> bool {
        // The places that `version` writes to, and `without` does not.
        let only_in = |version: &ServiceRecord, without: &ServiceRecord| {
            let (mut data, also) = (written_in(version), written_in(without));
            data.retain(|place| !also.iter().any(|it| it.contains(place)));
            data
        };
        let given_up = only_in(&other.old, &other.new);
        only_in(&self.new, &self.old)
            .iter()
            .any(|taken| given_up.iter().any(|it| it.overlaps(taken)))
    }

    /// The mounted paths of the repository that both versions have, with different content.
    fn changed_files(&self) -> impl Iterator<Item = &Path> {
        let changed = self
            .new
            .files
            .iter()
            .filter(|(path, oid)| self.old.files.get(*path).is_some_and(|old| old != *oid));
        changed.map(|(path, _)| Path::new(path))
    }
}

/// Returns true for the name of a variable such as `DB_HOST` or `DATABASE_URL`.
fn is_database_address(variable: &str) -> bool {
    const ADDRESSES: [&str; 4] = ["HOST", "URL", "URI", "DSN"];
    let variable = variable.to_uppercase();
    let has = |words: &[&str]| words.iter().any(|word| variable.contains(word));
    // The kind has to be a word of its own, as it is in `DBHOST` and is not in `FEEDBACK_URL`.
    let rest = ADDRESSES.iter().fold(variable.clone(), |rest, word| rest.replace(word, "_"));
    has(&["DB", "DATABASE", "DATASOURCE", "SQL", "POSTGRES", "PG", "MONGO"])
        && has(&ADDRESSES)
        && is_database(&rest)
}

/// The *claims* of a `definition`, which two containers cannot hold at once: its published ports,
/// container name and fixed addresses.
pub fn claims(definition: ServiceView<'_>) -> BTreeSet<&str> {
    let ports = definition.ports().filter_map(PortView::published);
    let addresses = definition.endpoints().flat_map(|(_, endpoint)| endpoint.ip_addresses());
    ports.chain(addresses).chain(definition.container_name()).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_database_is_named_by_a_word_of_its_own() {
        for variable in "PGHOST DBHOST MYSQL_HOST MARIADB_HOST MONGODB_URI DATABASE_URL dbUrl \
                         SPRING_DATASOURCE_URL POSTGRESQL_HOSTNAME N8N_DB_POSTGRESDB_HOST"
            .split_whitespace()
        {
            assert!(super::is_database_address(variable), "{variable}");
        }
        for variable in ["FEEDBACK_URL", "SANDBOX_HOST", "UPGRADE_URL", "TMDB_URL", "DB_USER"] {
            assert!(!super::is_database_address(variable), "{variable}");
        }
    }
}
