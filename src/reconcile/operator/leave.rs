//! `renew leave`: hands services back to a person, and finds the compose commands with which that
//! person carries on.
//!
//! It removes the state of the services, and the *retaining* containers that only exist to protect
//! images for a rollback from pruning. It touches no container of a stack, no image and no file of
//! the working tree. Each command is tried in a dry run, so that the person learns beforehand which
//! containers it would recreate.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::by_hand::{ByHand, scopes};
use crate::images::second_tags::SecondTags;
use crate::images::{pulled_tags, retain};
use crate::pass::removed_services;
use crate::record::decrypted_files;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::SecretScope;
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_own, text_or_empty};
use renew_base::text::sanitize::{shell_word, short_id};
use renew_clients::connections::Clients;
use renew_clients::docker::compose::{Compose, Scope};
use renew_clients::docker::engine::DEFAULT_HOST;
use renew_clients::docker::reference::Reference;
use renew_core::config::{Config, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::{Pause, Record, STACKS_MAX, ServiceLock, StateDir, known_services, pause};
use renew_stacks::model::Model;
use renew_stacks::resolve::env_file::BYTES_MAX;
use renew_stacks::resolve::spec::DEADLINE;

/// The shell variable with the path of the output of `env_command`, as it is written in a command.
const ENV_FILE_PLACEHOLDER: &str = "\"$f\"";

/// The variables that compose also gets from renew, and one that every shell sets.
const NEVER_UNSET: &[&str] = &["PATH", "HOME", "PWD", "LANG", "DOCKER_CONFIG", "_"];

/// The way to carry on with one stack by hand.
pub struct Handback {
    /// The name of its service.
    pub service: String,
    /// The `docker compose up` command for its files in the working tree.
    pub command: String,
    /// The containers that `command` would recreate; `None` if compose cannot tell.
    pub recreates: Option<Vec<String>>,
    /// Another `up` command that recreates nothing; `None` if `command` is known to recreate
    /// nothing.
    pub instead: Option<String>,
    /// Commands that point tags of the service back at good images; on its last stack only.
    pub retags: Vec<String>,
    /// The encrypted files that `command` needs in plain text.
    pub encrypted: BTreeSet<String>,
    /// The file in the state directory that `instead` reads.
    model: Option<PathBuf>,
}

/// Gives back the service `only`, or else all. With `pause`, each is left paused, since a daemon or
/// timer would otherwise take it over again. Can be repeated after an interruption.
///
/// # Errors
/// Fails before any change if a run is in progress or the engine does not answer; later if a
/// lease slot cannot be given back, or a retaining container or a file cannot be removed.
pub fn leave(
    clients: &Clients<'_>,
    config: &Config,
    only: Option<&Service>,
    pause: Option<&Pause>,
) -> Result<Vec<Handback>, Problem> {
    let compose = clients.compose()?;
    // Without the engine this fails before anything has changed.
    clients.engine()?;
    let state = StateDir::at(&config.state_dir);
    let services: Vec<&Service> = only.map_or_else(|| config.here().collect(), |one| vec![one]);
    // Lock every service before anything changes. Leaving all services includes those that were
    // removed from the configuration and still have state.
    let mut locked = Vec::new();
    if state.root().exists() || pause.is_some() {
        state.prepare()?;
        if let Some(problem) = removed_services::carry_over(config, &state).into_values().next() {
            return Err(problem);
        }
        let mut names: BTreeSet<String> = services.iter().map(|one| one.name.to_string()).collect();
        if only.is_none() {
            names.extend(removed_services::former(config, &state).removed);
        }
        for name in &names {
            locked.push((state.lock(name)?, state.record(name)?));
        }
    }
    // Find the commands while the state still exists.
    let handbacks: Vec<Handback> =
        services.iter().flat_map(|service| hand_back(clients, &compose, config, service)).collect();
    if clients.cancel.is_set() {
        return Err(Problem::interrupted());
    }
    // Give back the slots of the lease by which hosts take turns. Then remove the state.
    for (lock, _) in &locked {
        clients.slot(config, &state, lock.service()).release()?;
    }
    for (lock, record) in &locked {
        forget(clients, config, &state, lock, record, &handbacks)?;
        if let Some(pause) = pause.filter(|_| config.service(lock.service()).is_some()) {
            pause::begin(&state, lock.service(), pause, clients.clock)?;
        }
    }
    // The directory is cleared only if no record and no pause is left, since another configuration
    // may share it.
    let is_last = services.len() == config.here().count() && state.recorded().is_empty();
    if is_last && pause::services(&state).is_ok_and(|paused| paused.is_empty()) {
        state.clear();
    }
    Ok(handbacks)
}

/// Removes everything that renew keeps for a service, except for the stored compose files (models)
/// that the commands in `handbacks` read. The marks (extra tags) of built images stay too: without
/// them, a later takeover would assume that an image was built from the working tree.
fn forget(
    clients: &Clients<'_>,
    config: &Config,
    state: &StateDir,
    lock: &ServiceLock,
    record: &Record,
    handbacks: &[Handback],
) -> Result<(), Problem> {
    for retainer in record.images.retained.values() {
        retain::remove(clients, retainer)?;
    }
    SecondTags::of(clients, config, lock.service()).remove_all();
    pulled_tags::forget(clients, &record.images);
    for path in (0..STACKS_MAX).map(|index| state.model(lock.service(), index)) {
        if path.exists() && handbacks.iter().all(|stack| stack.model.as_ref() != Some(&path)) {
            Files::OWN.remove(&path).map_err(|cause| {
                let message = format!("cannot remove {}: {cause}", path.display());
                Problem::setup(Cause::StateWrite, message, "make the state directory writable")
            })?;
        }
    }
    decrypted_files::delete(clients, state, Some(lock.service()), record.decrypted_files.clone());
    known_services::forget(state, lock)
}

/// Finds the commands for the stacks of a service, and has compose try each in a dry run.
fn hand_back(
    clients: &Clients<'_>,
    compose: &Compose<'_>,
    config: &Config,
    service: &Service,
) -> Vec<Handback> {
    // The printed commands decrypt no files, and a lost key must not keep anybody from leaving.
    let plain = Service { decrypt_command: Vec::new(), decrypt_files: false, ..service.clone() };
    let _secrets = SecretScope::open();
    let by_hand = ByHand::new(clients, config, &plain).inspect_err(|why| log::warn!("{why}")).ok();
    let state = StateDir::at(&config.state_dir);
    let variable = (!service.env_command.is_empty()).then_some(Path::new(ENV_FILE_PLACEHOLDER));
    let mut stacks = Vec::new();
    for (index, scope) in
        scopes(config, service, variable.or(service.env_file.as_deref())).iter().enumerate()
    {
        let dry_run_scope = by_hand.as_ref().and_then(|by_hand| by_hand.scopes.get(index));
        let recreates = dry_run_scope.and_then(|scope| compose.would_recreate(scope, DEADLINE));
        let up = up_command(clients, scope);
        let (mut instead, mut model) = (None, None);
        // Offer the model that renew last applied if the containers match it, and else `--no-recreate`.
        let may_recreate = recreates.as_ref().is_none_or(|containers| !containers.is_empty());
        if may_recreate {
            let path = state.model(service.name.as_str(), index);
            (instead, model) = match scope_of_applied_model(compose, scope, &path) {
                Some(scope) => (Some(up_command(clients, &scope)), Some(path)),
                None => (Some(with_env(config, service, &format!("{up} --no-recreate"))), None),
            };
        }
        let cached = state.cached(service.name.as_str(), index);
        let (encrypted, retags) = (cached.map(|it| it.decrypted).unwrap_or_default(), Vec::new());
        let (command, service) = (with_env(config, service, &up), service.name.to_string());
        stacks.push(Handback { service, command, recreates, instead, retags, encrypted, model });
    }
    if let Some(last) = stacks.last_mut() {
        let record = state.record(service.name.as_str());
        last.retags = retags(clients, &record.unwrap_or_default());
    }
    stacks
}

/// A `docker tag` command for each tag that points to a failed image on this host, while the
/// release has another image. Without it, compose by hand would start the failed image.
fn retags(clients: &Clients<'_>, record: &Record) -> Vec<String> {
    let mut commands = BTreeSet::new();
    for (project, services) in &record.quarantine {
        for (name, failed) in services {
            let Some(good) = record.service(&ServiceKey::new(project, name)) else { continue };
            let reference = Reference::parse(&good.image).ok();
            let tagged = reference.and_then(|tag| clients.engine().ok()?.image(&tag).ok()?);
            let Some(tagged) = tagged.filter(|image| image.id.0 != good.image_id) else { continue };
            if failed.iter().any(|one| one.target.image_id == tagged.id.0) {
                let (id, tag) = (short_id(&good.image_id), record.hide_secrets(&good.image));
                commands.insert(format!("{} tag {id} {}", docker(clients), shell_word(tag)));
            }
        }
    }
    commands.into_iter().collect()
}

/// The docker command for the engine that renew uses.
fn docker(clients: &Clients<'_>) -> String {
    match clients.docker_host() == DEFAULT_HOST {
        true => "docker".to_owned(),
        false => format!("docker -H {}", shell_word(clients.docker_host())),
    }
}

/// The options for the model that renew last applied, such as that of a rollback, if the containers
/// still match it.
fn scope_of_applied_model(compose: &Compose<'_>, in_tree: &Scope, path: &Path) -> Option<Scope> {
    let model: Value = serde_json::from_slice(&read_own(path).ok()?).ok()?;
    let scope = Scope {
        project: Some(Model::new(&model).project().to_owned()),
        files: vec![path.to_path_buf()],
        env_files: vec!["/dev/null".into()],
        profiles: Model::new(&model).profiles(),
        ..in_tree.clone()
    };
    compose.would_recreate(&scope, DEADLINE)?.is_empty().then_some(scope)
}

/// The shell command that brings a stack up. It changes directory, since files may use `${PWD}`.
fn up_command(clients: &Clients<'_>, scope: &Scope) -> String {
    let mut words = vec![format!("cd {} &&", shell_word(&scope.directory))];
    let exported = Vec::from_iter(variables_to_unset(scope));
    if !exported.is_empty() {
        words.push(format!("env -u {}", exported.join(" -u ")));
    }
    words.push(format!("{} compose", docker(clients)));
    for arg in scope.args() {
        words.push(if arg == ENV_FILE_PLACEHOLDER {
            ENV_FILE_PLACEHOLDER.to_owned()
        } else {
            shell_word(arg)
        });
    }
    words.join(" ") + " up -d"
}

/// The variables of the caller's shell, such as `TZ`, that the stack's files mention. A plain
/// compose would prefer them to the env files, whereas renew passes on only a few.
fn variables_to_unset(scope: &Scope) -> BTreeSet<String> {
    let dotenv = scope.directory.join(".env");
    let mut names = BTreeSet::new();
    for file in scope.files.iter().chain(&scope.env_files).chain([&dotenv]) {
        let text = text_or_empty(file, BYTES_MAX);
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        names.extend(words.filter(|word| sys::env::var(word).is_some()).map(str::to_owned));
    }
    names.retain(|name| !NEVER_UNSET.contains(&name.as_str()));
    names
}

/// Wraps a shell command, so that it has the output of `env_command` in a private file.
fn with_env(config: &Config, service: &Service, command: &str) -> String {
    if service.env_command.is_empty() {
        return command.to_owned();
    }
    let env: Vec<String> = service.env_command.iter().map(shell_word).collect();
    let (env, dir, f) = (env.join(" "), shell_word(&config.repo.dir), ENV_FILE_PLACEHOLDER);
    format!("(f=$(mktemp) && trap 'rm {f}' EXIT && cd {dir} && {env} >{f} && {command})")
}
