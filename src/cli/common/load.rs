//! Loads the configuration for commands that work on stored state. Uses neither git nor the
//! network.

use crate::cli::printing::group::some_names;
use renew_base::problem::{Cause, Problem};
use renew_core::config::{self, Config, ConfigFile, Diagnostic, LoadResult, Service};
use renew_core::state::StateDir;

/// The message and the resolution for a missing configuration file.
pub const NO_CONFIG: (&str, &str) = (
    "no renew.json here, in any folder above, or in /etc/renew",
    "name one with --config, or run `renew init` to write one",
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
    UsableConfig::new(config::load_or_last_good(require(file)?))
}

impl UsableConfig {
    /// Takes the configuration out of the result of a load.
    ///
    /// # Errors
    /// Fails if neither the file nor its last good copy loaded.
    pub fn new(result: LoadResult) -> Result<UsableConfig, Vec<Problem>> {
        let (loaded, errors) = match result {
            LoadResult::Good(loaded) => (loaded, Vec::new()),
            LoadResult::LastGood { loaded, errors } => (loaded, errors),
            LoadResult::Bad(errors) => return Err(problems_of(&errors)),
        };
        Ok(UsableConfig { config: loaded.config, file_errors: problems_of(&errors) })
    }

    /// The errors of the file, followed by `problem`.
    pub fn errors_and(&self, problem: Problem) -> Vec<Problem> {
        self.file_errors.iter().cloned().chain([problem]).collect()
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

/// Calls `change` with the configuration. A broken file is only a warning as long as there is a
/// last good copy.
///
/// # Errors
/// Fails without a configuration, or if `change` does.
pub fn with_config<T>(
    file: Option<&ConfigFile>,
    change: impl FnOnce(&UsableConfig) -> Result<T, Problem>,
) -> Result<T, Vec<Problem>> {
    let usable = load(file)?;
    for problem in &usable.file_errors {
        log::warn!("{problem}");
    }
    change(&usable).map_err(|problem| vec![problem])
}

/// The services of this host that are among `names`, or all of them if `names` is empty.
pub fn selected<'c>(config: &'c Config, names: &[String]) -> Vec<&'c Service> {
    let named = |service: &Service| names.iter().any(|name| name == service.name.as_str());
    config.here().filter(|service| names.is_empty() || named(service)).collect()
}

/// The service that a command names.
///
/// # Errors
/// Fails if this host has no such service.
pub fn service<'c>(config: &'c Config, name: &str) -> Result<&'c Service, Problem> {
    config.service_here(name).map_err(|problem| unknown(config, name).unwrap_or(problem))
}

/// As [`Config::unknown`]. Compose's own commands take a compose service, so such a name leads to its service.
pub fn unknown(config: &Config, name: &str) -> Option<Problem> {
    let problem = config.unknown(name)?;
    let state = StateDir::at(&config.state_dir);
    let has_it = |service: &&str| {
        let member = name.strip_prefix(&format!("{service}/")).unwrap_or(name);
        state.record(service).is_ok_and(|it| it.services().any(|(key, _)| key.service == member))
    };
    let owners = Vec::from_iter(config.here().map(|it| it.name.as_str()).filter(has_it));
    if owners.is_empty() {
        return Some(problem);
    }
    let owners = some_names(&owners);
    Some(problem.with_resolution(format!("that is a compose service; name its service: {owners}")))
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
