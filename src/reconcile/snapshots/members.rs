//! Reads from definitions and containers how the compose services of a service depend on data and
//! on each other. Changes nothing.
//!
//! Suppose that `db` writes a volume, `backup` has `PGHOST: db`, and `web` depends on `db` and
//! publishes a port. From such *ties*, `decide::snapshots` works out which new image calls for a
//! snapshot, who has to stop for it, and through whom users could write afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, Utc};

use super::places::folder_of;
use super::users::Users;
use crate::observe::Observation;
use crate::observe::mounted_text::mounted_text;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, Engine, Inspected, State};
use renew_core::decide::needs::{Edge, Graph, Keys};
use renew_core::decide::plan::{Desired, ServiceKey, ties};
use renew_core::decide::proxy_programs::is_proxy;
use renew_core::decide::snapshots::{DataTies, Member, Reach, Role};
use renew_core::decide::waves::Condition;
use renew_core::state::Record;
use renew_core::state::snapshots::Writers;
use renew_stacks::model::Model;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::network::traefik;
use renew_stacks::model::storage::data::{Data, is_anonymous, reaches, written_by};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stacks, declared};

/// The compose services of a service, as a run has them.
pub struct Members<'a> {
    pub engine: &'a Engine,
    /// Those that are declared, and those that the run removes.
    pub keys: Keys,
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    pub observation: &'a Observation,
}

impl Members<'_> {
    /// Finds their ties to each other and to the data in `places`: what each writes, whom it calls,
    /// and how it can be reached from outside.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn ties(&self, places: &BTreeSet<PathBuf>) -> Result<DataTies, Problem> {
        let mut open_networks = BTreeSet::new();
        for network in self.engine.networks()? {
            // Other drivers, such as macvlan and overlay, have members beyond this engine.
            let is_local = ["bridge", "host", "null"].contains(&network.driver.as_str());
            open_networks.extend((!is_local).then_some(network.name));
        }
        // The graph gets three kinds of ties: shared namespaces, volumes or restarts
        // (`with_parents`), `depends_on`, and host names in a definition or in the routes of a
        // proxy.
        let mut graph = Graph::default().with_parents(ties(self.desired));
        let mut members = BTreeMap::new();
        for key in &self.keys {
            let mut member = Member { writes: self.writes(key, places)?, ..Member::default() };
            if let Some((stack, definition)) = declared(&self.stacks.list, key) {
                let needed = definition.dependencies().map(|it| ServiceKey::new(&key.project, it));
                graph.add(key, Edge::DependsOn, needed);
                member.role = self.role(stack.model(), key, definition);
                member.reach = reach(stack.model(), key, definition, &open_networks);
            }
            let routes =
                if member.role == Role::Proxy { self.settings_of(key) } else { String::new() };
            let named = self.keys.iter().filter(|other| self.names(key, &routes, other));
            graph.add(key, Edge::Names, named.cloned());
            members.insert(key.clone(), member);
        }
        Ok(DataTies::new(members, graph))
    }

    /// The image id that each of these compose services has, so that a snapshot can be matched with
    /// the release that wrote it. A release is a version that was deployed and verified. For a
    /// container of the release the id comes from the `record`, whose ids stay valid.
    pub fn writers(&self, keys: &Keys, record: &Record) -> Writers {
        let image = |key: &ServiceKey| {
            let released = record.service(key);
            // The container of a one-shot stays when its release is rolled back, so it may have a
            // later image than the release. It is ignored unless a change of it (an attempt) is
            // open.
            let is_finished_job =
                released.is_some_and(|it| it.completed) && record.attempt(key).is_none();
            let unreleased = self
                .observation
                .containers_of(key)
                .find(|it| !is_of_release(record, it) && !is_finished_job);
            unreleased.map(|it| &it.image_id.0).or(released.map(|it| &it.image_id)).cloned()
        };
        keys.iter().map(|key| (key.clone(), image(key).unwrap_or_default())).collect()
    }

    /// Lists the containers of these compose services that have run `since` a time. A `pre_start`
    /// hook counts as a run of its container.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn ran(&self, keys: &Keys, since: DateTime<Utc>) -> Result<Vec<&Container>, Problem> {
        // `outgoing` has the old containers that still run beside their successors.
        let (all, mut found) =
            (self.observation.containers.iter().chain(&self.observation.outgoing), Vec::new());
        for container in all.filter(|container| keys.contains(&container.key())) {
            let has_hook = self.definitions(&container.key()).any(|it| !it.pre_start().is_empty());
            // A container that somebody has removed counts as having run, since nothing is known of
            // it.
            if self.engine.inspect(&container.id)?.is_none_or(|seen| {
                has_run(&seen, since) || seen.state == State::Created && has_hook
            }) {
                found.push(container);
            }
        }
        Ok(found)
    }

    /// The declared and the recorded definition of a compose service.
    pub(super) fn definitions(
        &self,
        key: &ServiceKey,
    ) -> impl Iterator<Item = ServiceView<'_>> + use<'_> {
        let recorded = self.observation.record.service(key).map(ServiceView::recorded);
        declared(&self.stacks.list, key).map(|(_, it)| it).into_iter().chain(recorded)
    }

    /// The text that a compose service mounts below an `etc`, where a proxy has its routes.
    fn settings_of(&self, key: &ServiceKey) -> String {
        let mounts = self.observation.containers_of(key).take(1).flat_map(|it| &it.mounts);
        mounted_text(mounts.filter(|it| it.destination.contains("/etc/")))
    }

    /// Returns true if the definition or the `routes` of a compose service name an `other` as a
    /// host.
    fn names(&self, key: &ServiceKey, routes: &str, other: &ServiceKey) -> bool {
        let hosts = self.host_names(other);
        hosts.are_in(routes) || self.definitions(key).any(|it| hosts.are_in_definition(it))
    }

    /// The names of a compose service in either version.
    pub(super) fn host_names(&self, key: &ServiceKey) -> HostNames {
        HostNames::declared(
            &key.service,
            self.definitions(key),
            self.observation.containers_of(key),
        )
    }

    /// The `places` that its present or its next containers can write.
    fn writes(
        &self,
        key: &ServiceKey,
        places: &BTreeSet<PathBuf>,
    ) -> Result<BTreeSet<PathBuf>, Problem> {
        let mut found = BTreeSet::new();
        let mounts = declared(&self.stacks.list, key).map(|(stack, it)| reaches(stack.model(), it));
        // A list of containers has no path for an anonymous volume.
        let mut anonymous =
            Vec::from_iter(self.observation.containers_of(key).flat_map(written_by));
        anonymous.retain(|data| matches!(data, Data::Volume(name) if is_anonymous(name)));
        for data in mounts.iter().flatten().chain(&anonymous) {
            let source = folder_of(self.engine, data)?;
            found.extend(
                places.iter().filter(|it| source.starts_with(it) || it.starts_with(&source)),
            );
        }
        for container in self.observation.containers_of(key) {
            for place in places {
                found.extend(Users::writes(self.engine, container, &[place])?.then_some(place));
            }
        }
        Ok(found.into_iter().cloned().collect())
    }

    /// Classifies a compose service. A `Job` is a one-shot that has completed before or that others
    /// wait for. A `Proxy` is known by the name of its image, and keeps running during a snapshot.
    fn role(&self, model: Model<'_>, key: &ServiceKey, definition: ServiceView<'_>) -> Role {
        let past = self.observation.record.service(key);
        let awaits = |on: &BTreeMap<_, _>| on.get(&key.service) == Some(&Condition::Completed);
        if past.is_some_and(|past| past.completed) || model.depends_on().values().any(awaits) {
            Role::Job
        } else if definition.image().into_iter().chain(past.map(|it| &*it.image)).any(is_proxy) {
            Role::Proxy
        } else {
            Role::Ordinary
        }
    }
}

/// Returns true if a container has run at any moment `since` a time.
pub fn has_run(seen: &Inspected, since: DateTime<Utc>) -> bool {
    seen.has_process() || seen.started_at.max(seen.finished_at) > Some(since)
}

/// Returns true if a container belongs to the release of a record.
pub fn is_of_release(record: &Record, container: &Container) -> bool {
    record.service(&container.key()).is_some_and(|past| past.containers.contains(&container.id.0))
}

/// The containers that an unfinished change (an *attempt*) has made for another version than the
/// release, the last version that was verified. They may have changed data.
///
/// A container that is created but not started counts once the old one is gone: its hook may have
/// run, and the engine finishes a start although the run that asked for it was killed.
pub fn new_containers<'o>(
    record: &'o Record,
    observation: &'o Observation,
) -> impl Iterator<Item = &'o Container> {
    observation.containers.iter().filter(|container| {
        let key = container.key();
        record.attempt(&key).is_some_and(|attempt| {
            // An attempt that only recreates the released version brings nothing new.
            let is_release = record.service(&key).is_some_and(|past| {
                past.image_id == container.image_id.0
                    && past.definition_sha256 == attempt.goal.definition_sha256
            });
            let is_replaced = !observation.containers_of(&key).any(|it| is_of_release(record, it));
            // `before` has the containers from the start of the attempt. They are old, unless an
            // earlier try was interrupted (`cut_off`) and has left one that is not of the release.
            (container.state != State::Created || is_replaced)
                && (!attempt.before.contains(&container.id.0)
                    || attempt.cut_off > 0 && !is_of_release(record, container))
                && !is_release
        })
    })
}

/// How requests from outside the service can reach a compose service, if they can.
fn reach(
    model: Model<'_>,
    key: &ServiceKey,
    definition: ServiceView<'_>,
    open_networks: &BTreeSet<String>,
) -> Option<Reach> {
    let mode = definition.network_mode().unwrap_or_default();
    // The network may not exist yet, so its driver is also read from the compose file.
    let is_in_lan = |name: &String| {
        let mut all = model.networks().filter(|(it, _)| model.network_name(it) == *name);
        all.any(|(_, it)| matches!(it.driver(), Some("macvlan" | "ipvlan")))
    };
    let mut networks = model.networks_of(&key.service);
    networks.extend((!["", "none", "bridge"].contains(&mode)).then(|| mode.to_owned()));
    let labels = definition.labels();
    // Labels for Traefik or Caddy make a proxy send requests to it.
    let is_routed =
        traefik::is_addressed(&labels) || labels.keys().any(|it| it.starts_with("caddy"));
    if definition.has_ports() {
        Some(Reach::Port)
    } else if mode == "host" {
        Some(Reach::HostNetwork)
    } else if mode.strip_prefix("container:").is_some_and(|it| model.container_owner(it).is_none())
    {
        Some(Reach::Network(mode.to_owned()))
    } else if is_routed {
        Some(Reach::Labels)
    } else {
        networks
            .into_iter()
            .find(|it| open_networks.contains(it) || is_in_lan(it))
            .map(Reach::Network)
    }
}
