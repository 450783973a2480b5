//! Holds the inputs of the preflight, which checks before any container stops that the new ones can
//! be created, and the lookups that its checks share. The containers and the networks of the host
//! are listed on first use and at most once, however many compose services are checked.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::Path;

use super::claims::{Claim, keeps};
use crate::context::Context;
use crate::observe::Observation;
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, NetworkInspected};
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_stacks::model::Model;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, Stacks, declared};

/// Compose services whose containers cannot be created now, each with its obstacle.
pub type Blocked = BTreeMap<ServiceKey, Problem>;

/// The preflight of one plan.
pub struct Preflight<'a> {
    pub(super) clients: &'a Clients<'a>,
    pub(super) stacks: &'a Stacks,
    pub(super) observation: &'a Observation,
    pub(super) actions: &'a [Action],
    pub(super) worktree_root: &'a Path,
    /// The pass, and the name of the service that the actions belong to.
    pub(super) in_pass: Option<(&'a Context<'a>, &'a str)>,
    /// Containers of other services that give way in this pass.
    giving_way: &'a [ContainerId],
    running: OnceCell<Vec<Container>>,
    networks: OnceCell<Vec<NetworkInspected>>,
}

impl<'a> Preflight<'a> {
    /// Prepares the checks of `actions`.
    pub fn new(
        clients: &'a Clients<'a>,
        stacks: &'a Stacks,
        observation: &'a Observation,
        actions: &'a [Action],
        worktree_root: &'a Path,
    ) -> Preflight<'a> {
        let (running, networks) = (OnceCell::new(), OnceCell::new());
        Preflight {
            clients,
            stacks,
            observation,
            actions,
            worktree_root,
            running,
            networks,
            in_pass: None,
            giving_way: &[],
        }
    }

    /// Takes the other services of a pass into account.
    #[must_use]
    pub fn in_pass(self, cx: &'a Context<'a>, own_service: &'a str) -> Preflight<'a> {
        Preflight { in_pass: Some((cx, own_service)), ..self }
    }

    /// Assumes that these containers of other services give way.
    #[must_use]
    pub fn giving_way(self, giving_way: &'a [ContainerId]) -> Preflight<'a> {
        Preflight { giving_way, ..self }
    }

    /// Lists the compose services that get new containers.
    pub(super) fn candidates(&self) -> impl Iterator<Item = Candidate<'_>> {
        let creating = self.actions.iter().filter(|action| action.makes());
        creating.filter_map(|action| self.candidate(action))
    }

    /// Pairs an action with the definition of its compose service, if a stack declares it.
    pub(super) fn candidate<'p>(&'p self, action: &'p Action) -> Option<Candidate<'p>> {
        let key = action.key();
        let (stack, declared) = declared(&self.stacks.list, &key)?;
        Some(Candidate { action, key, stack, declared })
    }

    /// Returns all running containers of the host.
    pub(super) fn running(&self) -> Result<&[Container], Problem> {
        if self.running.get().is_none() {
            let found = self.clients.engine()?.running_containers()?;
            let _ = self.running.set(found);
        }
        Ok(self.running.get().map(Vec::as_slice).unwrap_or_default())
    }

    /// Returns all networks of the host.
    pub(super) fn networks(&self) -> Result<&[NetworkInspected], Problem> {
        if self.networks.get().is_none() {
            let found = self.clients.engine()?.networks()?;
            let _ = self.networks.set(found);
        }
        Ok(self.networks.get().map(Vec::as_slice).unwrap_or_default())
    }

    /// Finds a network by its name or id.
    pub(super) fn network(&self, name: &str) -> Result<Option<&NetworkInspected>, Problem> {
        Ok(self.networks()?.iter().find(|network| network.name == name || network.id == name))
    }

    /// Like [`Preflight::is_leaving`], but false for an orphan that is only stopped, since that
    /// keeps its name. An orphan is a container that git no longer declares.
    pub(super) fn is_removed(&self, id: &ContainerId) -> bool {
        let mut stops = self.actions.iter().filter(|action| action.only_stops());
        self.is_leaving(id) && !stops.any(|action| action.containers.contains(&id.0))
    }

    /// Returns true if a container is removed or stopped in this run, or gives way in a handover.
    pub(super) fn is_leaving(&self, id: &ContainerId) -> bool {
        let mut removals = self.actions.iter().filter(|action| action.step == Step::Remove);
        removals.any(|action| action.containers.contains(&id.0)) || self.giving_way.contains(id)
    }

    /// Returns true if this run replaces the container with these labels by one without the claim.
    /// A claim is a port, a name, an address or written data.
    pub(super) fn gives_up(&self, labels: &BTreeMap<String, String>, claim: &Claim) -> bool {
        let project = compose_label(labels, "project").unwrap_or_default();
        let key = ServiceKey::new(project, compose_label(labels, "service").unwrap_or_default());
        self.actions.iter().any(|action| action.step == Step::Recreate && action.belongs_to(&key))
            && declared(&self.stacks.list, &key)
                .is_some_and(|(stack, declared)| !keeps(stack.model(), declared, claim))
    }
}

/// A compose service under check.
pub(super) struct Candidate<'p> {
    pub action: &'p Action,
    pub key: ServiceKey,
    pub stack: &'p Stack,
    /// The definition of the compose service.
    pub declared: ServiceView<'p>,
}

impl Candidate<'_> {
    pub fn name(&self) -> &str {
        &self.action.compose_service
    }

    pub fn model(&self) -> Model<'_> {
        self.stack.model()
    }

    /// Returns true if the container with these labels belongs to this compose service.
    pub fn owns(&self, labels: &BTreeMap<String, String>) -> bool {
        compose_label(labels, "project") == Some(&self.key.project)
            && compose_label(labels, "service") == Some(&self.key.service)
            && !compose_label(labels, "oneoff")
                .is_some_and(|text| text.eq_ignore_ascii_case("true"))
    }
}

/// Describes a container for a message, by its compose service and its short id.
pub(super) fn describe_container(id: &ContainerId, labels: &BTreeMap<String, String>) -> String {
    let id = id.short();
    match (compose_label(labels, "project"), compose_label(labels, "service")) {
        (Some(project), Some(service)) => format!("{service} of project {project} ({id})"),
        _ => format!("the container {id}"),
    }
}

fn compose_label<'l>(labels: &'l BTreeMap<String, String>, name: &str) -> Option<&'l str> {
    labels.get(&format!("com.docker.compose.{name}")).map(String::as_str)
}
