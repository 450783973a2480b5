//! Checks, before any container stops, that the name, image, networks, volumes, paths and ports of
//! each new container are available.
//!
//! If a commit gives `web` a port that is taken, compose would remove the old container and only
//! then fail to start the new one. The preflight reports `web` as blocked instead, and the old
//! container serves on. A compose service under check is called a candidate. The checks run only if
//! a container is to be created or started, and change nothing.

pub mod accepted;
pub mod changed_networks;
pub mod exposure;
pub mod handover_sequence;
pub mod obstacles;
pub mod overlap;
pub mod quorum_gate;
pub mod used_mounts;
pub mod values;
pub mod vanished;
pub mod vanished_volumes;
pub mod vetoes;
pub mod window;

pub mod claims;
mod drivers;
mod duplicate_project;
mod images;
mod lookup;
mod networks;
mod parents;
mod paths;
mod providers;
mod same_folder;

use claims::{addresses, names, ports};
use lookup::Candidate;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::{Action, Refusal, Resource};

pub use claims::holders::may_be_held;
pub use claims::{Claim, claimed, claims_of, keeps, may_get, needed};
pub use lookup::{Blocked, Preflight};
pub use networks::{belongs_to, is_own};
pub use networks::{create_by_hand, named_in_mode};

impl Preflight<'_> {
    /// Checks every compose service that gets new containers, and the mounts of those that are
    /// started again. Returns the blocked ones.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn blocked(&self) -> Result<Blocked, Problem> {
        let mut blocked = Blocked::new();
        for candidate in self.candidates() {
            if let Some(problem) = self.first_obstacle(&candidate)? {
                blocked.insert(candidate.key, problem);
            }
        }
        // An existing container that is only started needs nothing but the sources of its mounts.
        for action in self.actions.iter().filter(|action| action.starts_again()) {
            blocked.extend(vanished::check_start(self, action)?.map(|found| (action.key(), found)));
            if let Some(candidate) = self.candidate(action)
                && let Some(found) = vanished_volumes::check(self, &candidate)?
            {
                blocked.insert(candidate.key, found);
            }
        }
        // A compose service that needs the container of a blocked one is blocked too. Repeat until
        // the whole chain is found.
        loop {
            let before = blocked.len();
            for candidate in self.candidates() {
                if !blocked.contains_key(&candidate.key)
                    && let Some(problem) = parents::check(self, &candidate, &blocked)?
                {
                    blocked.insert(candidate.key, problem);
                }
            }
            if blocked.len() == before {
                return Ok(blocked);
            }
        }
    }

    /// Runs the checks, the cheapest first, until one fails.
    fn first_obstacle(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        let obstacle = vanished::check(self, candidate)?
            .or_else(|| paths::check(self, candidate))
            .or_else(|| drivers::check(self.clients, candidate))
            .or_else(|| images::check_presence(self.observation, candidate));
        if obstacle.is_some() {
            return Ok(obstacle);
        }
        let of_all = [
            vanished_volumes::check,
            same_folder::check,
            drivers::check_dropped,
            images::check_platform,
            networks::check,
            networks::check_volumes,
        ];
        // The container of a job has a name of its own and no ports, and is not there yet.
        let of_lasting = [addresses::check, names::check, duplicate_project::check, ports::check];
        let of_lasting = of_lasting.into_iter().filter(|_| !candidate.declared.is_job());
        for check in of_all.into_iter().chain(of_lasting) {
            if let Some(problem) = check(self, candidate)? {
                return Ok(Some(problem));
            }
        }
        Ok(None)
    }

    /// Lists the first starts that wait because their folder runs under another project name, accepted
    /// or not.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn second_copies(&self) -> Result<Vec<Refusal>, Problem> {
        let mut refusals = Vec::new();
        for stack in &self.stacks.list {
            refusals
                .extend(same_folder::twins(self, stack)?.iter().map(same_folder::Twin::refusal));
        }
        Ok(refusals)
    }

    /// Replaces the engine's refusal to start a container by a problem that names the holder of
    /// the port or address, if one is found. After a reboot, another container may have taken it.
    pub fn explain(&self, action: &Action, refused: Problem) -> Problem {
        let Some(candidate) = self.candidate(action) else { return refused };
        let found = match refused.cause {
            Cause::AddressTaken => addresses::check(self, &candidate),
            Cause::PortTaken => ports::check(self, &candidate),
            _ => Ok(None),
        };
        found.ok().flatten().unwrap_or(refused)
    }

    /// Lists the other services that create something which this service lacks, each with true if
    /// it can run first in this pass.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn providers(&self) -> Result<Vec<(String, bool)>, Problem> {
        let mut providers = Vec::new();
        // Other services are known only in a pass.
        let Some((cx, own)) = self.in_pass else { return Ok(providers) };
        for candidate in self.candidates() {
            for resource in self.missing_resources(&candidate)? {
                providers.extend(cx.provider(own, &resource));
            }
        }
        Ok(providers)
    }

    /// Lists the missing external resources by their names in the engine.
    /// Adds the networks that occupy a needed subnet: their owner may be about to free it.
    fn missing_resources(&self, candidate: &Candidate<'_>) -> Result<Vec<Resource>, Problem> {
        let mut missing = parents::unavailable(self, candidate)?;
        for name in candidate.model().external_networks(candidate.declared) {
            if self.network(&name)?.is_none() {
                missing.push(Resource::Network(name));
            }
        }
        for name in networks::holders_of_subnets(self, candidate)? {
            missing.push(Resource::Network(name));
        }
        for name in candidate.model().external_volumes(candidate.declared) {
            if !self.clients.engine()?.has_volume(&name)? {
                missing.push(Resource::Volume(name));
            }
        }
        Ok(missing)
    }
}

#[cfg(test)]
mod tests;
