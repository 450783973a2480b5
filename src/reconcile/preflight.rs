//! What can be known before anything stops: whether the name, the image, the networks, volumes, paths
//! and ports of a container that is to be made can be had. Only asked when one is. Changes nothing.

pub mod accepted;
pub mod exposure;
pub mod obstacles;
pub mod quorum_gate;
pub mod turns;
pub mod unset;
pub mod window;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::decide::plan::{Action, ServiceKey, Step};
use crate::docker::engine::{Container, ContainerId, NetworkInspected, Platform};
use crate::docker::reference::Reference;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::images::pull::parse;
use crate::reconcile::model::Model;
use crate::reconcile::model::variables::plain;
use crate::reconcile::observe::Observation;
use crate::reconcile::stack::{Stack, Stacks, declared};
use crate::sys;

pub use claims::{Claim, claimed, held, keeps, may_get, needed};
pub use networks::is_own;

mod addresses;
mod claims;
mod drivers;
mod duplicate_project;
mod networks;
mod parents;
mod paths;
mod ports;
mod providers;

/// Compose services that cannot be made now, and why.
pub type Doomed = BTreeMap<ServiceKey, Problem>;

/// Everything a check may look at.
pub struct Preflight<'a> {
    host: &'a Clients<'a>,
    stacks: &'a Stacks,
    sight: &'a Observation,
    actions: &'a [Action],
    top: &'a Path,
    /// All running containers of the host, once somebody asked.
    running: OnceCell<Vec<Container>>,
    /// All its networks, likewise.
    networks: OnceCell<Vec<NetworkInspected>>,
    /// The pass, and the service of it whose actions these are.
    among: Option<(&'a Context<'a>, &'a str)>,
    /// Containers of other services that give way in this pass.
    given: &'a [ContainerId],
}

/// One compose service that is to be made.
struct Candidate<'p> {
    action: &'p Action,
    key: ServiceKey,
    stack: &'p Stack,
    declared: &'p Value,
}

impl Candidate<'_> {
    fn name(&self) -> &str {
        &self.action.compose_service
    }

    fn model(&self) -> Model<'_> {
        self.stack.model()
    }

    /// Whether a container is one of this compose service.
    fn owns(&self, labels: &BTreeMap<String, String>) -> bool {
        let label = |name: &str| labels.get(&format!("com.docker.compose.{name}"));
        let one_off = label("oneoff").is_some_and(|text| text.eq_ignore_ascii_case("true"));
        label("project") == Some(&self.key.project)
            && label("service") == Some(&self.key.service)
            && !one_off
    }
}

impl<'a> Preflight<'a> {
    /// A check of the actions that are about to be carried out; `top` is the root of the working tree.
    #[must_use]
    pub fn new(
        host: &'a Clients<'a>,
        stacks: &'a Stacks,
        sight: &'a Observation,
        actions: &'a [Action],
        top: &'a Path,
    ) -> Preflight<'a> {
        let (running, networks) = (OnceCell::new(), OnceCell::new());
        Preflight { host, stacks, sight, actions, top, running, networks, among: None, given: &[] }
    }

    /// Looks at everything that is to be made.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn doomed(&self) -> Result<Doomed, Problem> {
        let mut doomed = Doomed::new();
        for candidate in self.candidates() {
            if let Some(problem) = self.look(&candidate)? {
                doomed.insert(candidate.key, problem);
            }
        }
        // Who needs the container of one that cannot be made, cannot be made either.
        loop {
            let before = doomed.len();
            for candidate in self.candidates() {
                let known = doomed.contains_key(&candidate.key);
                let problem = if known { None } else { self.parent(&candidate, &doomed)? };
                doomed.extend(problem.map(|problem| (candidate.key, problem)));
            }
            if doomed.len() == before {
                return Ok(doomed);
            }
        }
    }

    /// All that is to be made.
    fn candidates(&self) -> impl Iterator<Item = Candidate<'_>> {
        self.actions.iter().filter(|action| action.makes()).filter_map(|action| {
            let key = action.key();
            let (stack, declared) = self.declared(&key)?;
            Some(Candidate { action, key, stack, declared })
        })
    }

    fn declared(&self, key: &ServiceKey) -> Option<(&Stack, &Value)> {
        declared(&self.stacks.list, key)
    }

    /// The first obstacle, the cheapest question first.
    fn look(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        if let Some(problem) = self.path(candidate).or_else(|| self.driver(candidate)) {
            return Ok(Some(problem));
        }
        for check in [
            Self::image,
            Self::platform,
            Self::network,
            Self::volume,
            Self::address,
            Self::taken_name,
            Self::twin,
        ] {
            if let Some(problem) = check(self, candidate)? {
                return Ok(Some(problem));
            }
        }
        self.port(candidate)
    }

    fn image(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        let Some(image) = candidate.action.image.declared.as_deref() else { return Ok(None) };
        if let Err(problem) = parse(image) {
            return Ok(Some(problem));
        }
        let here = self.sight.observed.images.get(image);
        let absent = here.is_some_and(|fact| fact.local_id.is_none()) && !candidate.action.pull;
        let problem = || {
            let policy = candidate.declared["pull_policy"].as_str();
            let why = policy.map(|said| format!(", and its pull_policy is {said}"));
            let (name, why) = (candidate.name(), why.unwrap_or_default());
            Problem::engine(
                Cause::ImageNotFound,
                format!("{name} needs the image {image}, which is not on this host{why}"),
                format!("`docker pull {image}`, or build it"),
            )
        };
        Ok(absent.then(problem))
    }

    /// An image of another processor starts and ends at once: the old container would be gone.
    fn platform(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        let image = candidate.action.image.declared.as_deref().unwrap_or_default();
        // Who names a platform knows what this host can do.
        if candidate.declared["platform"].is_string() {
            return Ok(None);
        }
        let (Ok(reference), Some(info)) = (Reference::parse(image), self.host.info()) else {
            return Ok(None);
        };
        let Some(local) = self.host.engine()?.image(&reference)? else { return Ok(None) };
        let Some(made_for) = local.architecture.filter(|made| !runs(&info.platform, made)) else {
            return Ok(None);
        };
        let Platform { os, architecture, .. } = &info.platform;
        Ok(Some(Problem::engine(
            Cause::ImagePlatform,
            format!(
                "{image} is made for the processor {made_for}, and this host is {os}/{architecture}"
            ),
            format!(
                "push the image for {os}/{architecture} too, or set `platform:` if it is emulated"
            ),
        )))
    }

    /// A name that somebody else's container has. Compose learns of it only when the old one is gone.
    fn taken_name(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        for wanted in self.names(candidate) {
            let id = ContainerId(wanted.clone());
            let Some(found) = self.host.engine()?.inspect(&id)? else { continue };
            let stays = found.name == wanted && !self.goes(&found.id);
            let claim = Claim::Name(wanted.clone());
            if !stays || candidate.owns(&found.labels) || self.gives_up(&found.labels, &claim) {
                continue;
            }
            return Ok(Some(Problem::engine(
                Cause::NameTaken,
                format!(
                    "{} needs the container name {wanted}, which {} has",
                    candidate.name(),
                    who(found.id.short(), &found.labels)
                ),
                format!(
                    "`docker rename {wanted} OTHER`, remove it, or choose another `container_name:`"
                ),
            )));
        }
        Ok(None)
    }

    /// The names its containers will have. The numbers of further ones are compose's own choice.
    fn names(&self, candidate: &Candidate<'_>) -> Vec<String> {
        if let Some(fixed) = candidate.declared["container_name"].as_str() {
            return vec![plain(fixed)];
        }
        match self.sight.of(&candidate.key).next() {
            Some(_) => Vec::new(),
            None => vec![format!("{}-{}-1", candidate.key.project, candidate.key.service)],
        }
    }

    /// All running containers of the host.
    fn running(&self) -> Result<&[Container], Problem> {
        if self.running.get().is_none() {
            let found = self.host.engine()?.running_containers()?;
            let _ = self.running.set(found);
        }
        Ok(self.running.get().map(Vec::as_slice).unwrap_or_default())
    }

    /// Whether a container is removed in this run, or gives way to what is made.
    fn goes(&self, id: &ContainerId) -> bool {
        let removes = |action: &&Action| action.step == Step::Remove;
        self.actions.iter().filter(removes).any(|action| action.containers.contains(&id.0))
            || self.given.contains(id)
    }

    /// Whether a container is replaced in this run by one that does not want this any more.
    fn gives_up(&self, labels: &BTreeMap<String, String>, claim: &Claim) -> bool {
        let label = |name: &str| labels.get(&format!("com.docker.compose.{name}")).cloned();
        let key = ServiceKey {
            project: label("project").unwrap_or_default(),
            service: label("service").unwrap_or_default(),
        };
        let mut replaced = self.actions.iter().filter(|action| action.step == Step::Recreate);
        replaced.any(|action| action.key() == key)
            && self
                .declared(&key)
                .is_some_and(|(stack, declared)| !keeps(stack.model(), declared, claim))
    }
}

/// A container as people find it again: its short id, and whose it is.
fn who(id: &str, labels: &BTreeMap<String, String>) -> String {
    let label = |name: &str| labels.get(&format!("com.docker.compose.{name}"));
    match (label("project"), label("service")) {
        (Some(project), Some(service)) => format!("{service} of project {project} ({id})"),
        _ => format!("the container {id}"),
    }
}

/// Whether this host runs programs for a processor: its own, the smaller one of its family, or one
/// that it emulates (Linux `binfmt_misc`).
fn runs(host: &Platform, made_for: &str) -> bool {
    made_for.is_empty() || host.runs(made_for) || sys::env::emulates(made_for)
}

#[cfg(test)]
mod tests;
