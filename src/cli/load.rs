//! Loads the configuration for commands that work on stored state. Uses neither git nor the
//! network.

use crate::config::{self, Config, ConfigFile, Diagnostic, Service};
use crate::problem::{Cause, Problem};
use crate::state::StateDir;

/// The message and the resolution for a missing configuration file.
pub const NO_CONFIG: (&str, &str) = (
    "no renew.json here, in any folder above, or in /etc/renew",
    "name one with --config, or write one: see renew.example.json",
);

/// The configuration that a command works from.
pub struct UsableConfig {
    /// The configuration, or the last one that loaded.
    pub config: Config,
    /// The errors of the file if `config` is only the last good copy; otherwise empty.
    pub file_errors: Vec<Problem>,
}

/// Loads the configuration, or else its last good copy. Writes nothing.
///
/// # Errors
/// Fails if neither loads.
pub fn load(file: Option<&ConfigFile>) -> Result<UsableConfig, Vec<Problem>> {
    match config::load_or_last_good(require(file)?) {
        config::LoadResult::Good(loaded) => {
            Ok(UsableConfig { config: loaded.config, file_errors: Vec::new() })
        }
        config::LoadResult::LastGood { loaded, errors } => {
            Ok(UsableConfig { config: loaded.config, file_errors: problems_of(&errors) })
        }
        config::LoadResult::Bad(errors) => Err(problems_of(&errors)),
    }
}

impl UsableConfig {
    /// The services of this host that are named, or all of them.
    ///
    /// # Errors
    /// Fails if a name is unknown or belongs to a service of another host.
    pub fn named(&self, names: &[String]) -> Result<Vec<&Service>, Problem> {
        if names.is_empty() {
            return Ok(self.config.here().collect());
        }
        for name in names {
            self.config.service_here(name)?;
        }
        let named = |service: &&Service| names.iter().any(|name| name == service.name.as_str());
        Ok(self.config.here().filter(named).collect())
    }

    /// The state directory.
    ///
    /// # Errors
    /// Fails if other users can write to it.
    pub fn state(&self) -> Result<StateDir, Problem> {
        let state = StateDir::at(&self.config.state_dir);
        state.check()?;
        Ok(state)
    }
}

/// Returns the configuration file.
///
/// # Errors
/// Fails if none was named or found.
pub fn require(file: Option<&ConfigFile>) -> Result<&ConfigFile, Vec<Problem>> {
    let (message, resolution) = NO_CONFIG;
    file.ok_or_else(|| vec![Problem::setup(Cause::Config, message, resolution)])
}

/// Converts the errors of a configuration file into problems.
pub fn problems_of(errors: &[Diagnostic]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for error in errors {
        let hint = error.hint.clone().unwrap_or_default();
        problems.push(Problem::setup(Cause::Config, error.headline(), hint));
    }
    problems
}
