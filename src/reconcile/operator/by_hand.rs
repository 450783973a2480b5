//! The options with which a person runs compose on a service's files in the working tree. Fetches
//! nothing.

use std::path::{Path, PathBuf};

use crate::config::{Config, Service};
use crate::docker::compose::Scope;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::resolve::env_command::env_of;
use crate::reconcile::resolve::spec::scope_in_tree;
use crate::reconcile::resolve::{Resolver, Revision};
use crate::reconcile::source::open::open;
use crate::reconcile::source::target;
use crate::state::StateDir;
use crate::sys;
use crate::sys::exec::attached::MemoryFile;
use crate::sys::fs::real;

/// The stacks of a service, ready for compose.
pub struct ByHand {
    /// The options of each stack. They are valid while this value lives.
    pub scopes: Vec<Scope>,
    _output: Option<MemoryFile>,
}

impl ByHand {
    /// Prepares the stacks, and runs `env_command` if there is one.
    ///
    /// # Errors
    /// Fails if that command cannot be run or fails.
    pub fn new(
        clients: &Clients<'_>,
        config: &Config,
        service: &Service,
    ) -> Result<ByHand, Problem> {
        let has_command = !service.env_command.is_empty();
        let output = has_command.then(|| run_env_command(clients, config, service)).transpose()?;
        let env_file = output.as_ref().map(MemoryFile::path).or(service.env_file.clone());
        Ok(ByHand { scopes: scopes(config, service, env_file.as_deref()), _output: output })
    }
}

/// The options of each stack of a service, with this env file.
pub(super) fn scopes(config: &Config, service: &Service, env_file: Option<&Path>) -> Vec<Scope> {
    let here = real(&config.repo.dir);
    let stacks = service.stacks.iter();
    stacks.map(|files| scope_in_tree(service, files, &here, env_file.map(PathBuf::from))).collect()
}

/// Runs the command on the commit that is checked out, if a sync would accept that commit.
fn run_env_command(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<MemoryFile, Problem> {
    let state = StateDir::at(&config.state_dir);
    state.check()?;
    let git = open(clients, config, service.timeouts.git)?;
    let position = target::position(config, &git)?;
    let choice = target::choose(config, &state, &git, &position, position.head.clone(), None)?;
    let revision = Revision { commit: &choice.target, listing: None, services: &config.services };
    let (compose, temp) = (clients.compose()?, sys::trust::temp_dir());
    let resolver = Resolver::new(&git, None, revision, &compose, temp, config.state_dir.clone());
    MemoryFile::new(env_of(service, &resolver, clients)?.text().as_bytes()).map_err(|cause| {
        let message = format!("cannot pass the output of env_command to compose: {cause}");
        Problem::setup(Cause::EnvCommand, message, "check the memory and the limits of this host")
    })
}
