//! Finds the compose services that mount the git directory or renew's state directory, as a mount
//! of the whole working tree does. That is called an exposure.
//!
//! A container that can write one of these directories is root on the host at the next run, and one
//! that can read them learns the host's secrets. This module refuses nothing itself: it tells the
//! planner, which refuses write access until an operator accepts it.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::context::Context;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::container::Access;
use renew_base::sys::disk::fs::real;
use renew_core::config::Service;
use renew_core::config::checks::risks::Sensitive;
use renew_core::decide::closure::closure;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Desired, ServiceKey, exposing};
use renew_core::state::Record;
use renew_stacks::model::Model;
use renew_stacks::model::privileges::mounted_paths;
use renew_stacks::stack::{Stack, own};

/// A directory of renew that a compose service can reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exposure {
    /// The compose project and service.
    pub key: ServiceKey,
    /// The directory, as in `the git directory /srv/app/.git`.
    pub directory: String,
    /// The widest access that any mount of the service gives.
    pub access: Access,
}

impl Exposure {
    /// The warning, as a sentence without a secret.
    pub fn warning(&self) -> String {
        let (name, directory) = (&self.key.service, &self.directory);
        match self.access {
            Access::Read => format!("{name} can read {directory}, which may hold secrets"),
            Access::Write => format!("{name} can write {directory}, and so take over this host"),
        }
    }
}

/// Lists the exposures of some stacks, wherever the links of the commit and of this host lead.
pub fn exposures(cx: &Context<'_>, service: &Service, stacks: &[Stack]) -> Vec<Exposure> {
    let sensitive = LazyCell::new(|| {
        Sensitive::new(cx.config, [cx.git.top().join(".git"), cx.git.common_dir()])
    });
    let mut found: BTreeMap<(ServiceKey, String), Access> = BTreeMap::new();
    // renew's own compose service is exempt, and so is the rest of its stack if no run changes that.
    let own = own::key();
    for stack in stacks.iter().filter(|stack| !own::is_observed(cx.config, service, stack)) {
        let model = stack.model();
        for (name, _) in model.services() {
            let key = ServiceKey::new(stack.project(), name);
            if own.as_ref() == Some(&key) {
                continue;
            }
            for (source, access) in own_and_borrowed(model, name) {
                for directory in sensitive.reached_by(&place_of(stack, &source)) {
                    let widest = found.entry((key.clone(), directory)).or_insert(access);
                    *widest = access.max(*widest);
                }
            }
        }
    }
    found
        .into_iter()
        .map(|((key, directory), access)| Exposure { key, directory, access })
        .collect()
}

/// Lists the paths that a compose service mounts, directly or through `volumes_from` in its stack.
fn own_and_borrowed(model: Model<'_>, name: &str) -> Vec<(String, Access)> {
    let all = closure([name], |name| {
        let lenders = model.service(name).unwrap_or_default().volumes_from();
        // To be safe, a `:ro` behind the name does not count.
        lenders.filter_map(|lender| lender.split(':').next())
    });
    let services = all.into_iter().filter_map(|name| model.service(name));
    services.flat_map(|service| mounted_paths(model, service)).collect()
}

/// The place that the engine will mount for `source` once the commit is checked out.
fn place_of(stack: &Stack, source: &str) -> PathBuf {
    let linked = stack.resolved.linked.get(source).map_or(source, String::as_str);
    // The engine resolves a relative path against the root directory.
    real(&Path::new("/").join(linked))
}

/// Tells the planner which compose services could write which directory.
pub fn enter(exposures: &[Exposure], desired: &mut Desired) {
    for exposure in exposures.iter().filter(|exposure| exposure.access == Access::Write) {
        let ServiceKey { project, service: name } = &exposure.key;
        for stack in desired.stacks.iter_mut().filter(|stack| stack.project == *project) {
            if let Some(service) = stack.services.get_mut(name) {
                service.policy.exposes.push(exposure.directory.clone());
            }
        }
    }
}

/// Reports the first exposure of a `refused` compose service that no operator has accepted.
pub fn not_accepted(desired: &Desired, record: &Record, refused: &[ServiceKey]) -> Option<Problem> {
    // Accepting a refusal stores its fingerprint.
    let mut refusals = desired.stacks.iter().flat_map(exposing);
    refusals.find_map(|refusal| {
        let key = refused.iter().find(|key| {
            key.project == refusal.project && refusal.services.contains(&key.service)
        })?;
        let message = format!("{} is refused: {}", key.service, refusal.description);
        let resolution =
            format!("{}, then {}", refusal.way_out, NextCommand::Accept.command(&desired.service));
        let problem = Problem::new(Trouble::Refused, Cause::ExposesRepository, message, resolution);
        (!record.accepted.contains(&refusal.fingerprint)).then_some(problem)
    })
}
