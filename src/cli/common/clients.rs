//! Creates the clients of a command. The configuration, the environment and docker's own files
//! determine which engine they talk to.

use std::path::Path;
use std::sync::Arc;

use renew_base::secrets::{self, Secrets};
use renew_base::sys;
use renew_base::sys::exec::SystemExec;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_clients::connections::{Clients, DockerPlace, EngineAddress};
use renew_clients::docker::context;
use renew_clients::docker::credentials::default_config_dir;
use renew_core::config::{Config, Docker};
use renew_core::state::StateDir;

/// The engine, registry and compose clients for `config`. `stop` cancels their work.
pub fn clients<'c>(clock: &'c SystemClock, config: &Config, stop: Stop) -> Clients<'c> {
    let mut clients = clients_at(clock, &config.docker, stop);
    clients.fallback.state = Some(StateDir::at(&config.state_dir));
    spare_own_folders(config);
    clients
}

/// Keeps the paths of renew's own folders visible, though a variable of some stack has a part of them.
fn spare_own_folders(config: &Config) {
    let mut own = Secrets::default();
    let mounts = sys::container::own().into_iter().flat_map(|own| &own.mounts);
    let folders = [&config.path, &config.repo.dir, &config.state_dir].into_iter();
    for folder in folders.chain(mounts.map(|it| &it.on_host)) {
        own.spare_place(&folder.to_string_lossy());
    }
    secrets::know(own);
}

/// The clients of a command that has no configuration.
pub fn default_clients(clock: &SystemClock, stop: Stop) -> Clients<'_> {
    clients_at(clock, &Docker { host: None, config_dir: None }, stop)
}

/// Lets even a command that needs no engine know which paths it sees, and how it is called.
pub fn learn_own_container() {
    if sys::container::is_inside()
        && let Err(problem) = default_clients(&SystemClock::default(), Stop::default()).engine()
    {
        log::debug!("{problem}");
    }
}

fn clients_at<'c>(clock: &'c SystemClock, docker: &Docker, stop: Stop) -> Clients<'c> {
    let exec = SystemExec::until(stop.cancel().clone());
    Clients::new(Arc::new(exec), clock, stop, locate_docker(docker))
}

/// The engine that the docker command would talk to, unless the configuration names one.
fn locate_docker(docker: &Docker) -> DockerPlace {
    let home = sys::disk::trust::home();
    let config_dir = docker.config_dir.clone().unwrap_or_else(|| {
        default_config_dir(sys::env::var("DOCKER_CONFIG").as_deref().map(Path::new), &home)
    });
    DockerPlace {
        host: match (docker.host.clone(), non_empty_var("DOCKER_HOST")) {
            (Some(host), _) => EngineAddress::Config(host),
            (None, Some(host)) => EngineAddress::Environment(host),
            (None, None) => match context::current(&config_dir, non_empty_var("DOCKER_CONTEXT")) {
                Ok(None) => EngineAddress::Default,
                Ok(Some(context)) => EngineAddress::Context(context),
                Err(problem) => EngineAddress::Lost(problem),
            },
        },
        config_dir,
        auth_config: sys::env::text("DOCKER_AUTH_CONFIG"),
        helper_env: sys::env::all()
            .into_iter()
            // Only renew itself may speak to systemd for the unit.
            .filter(|(name, _)| name != "NOTIFY_SOCKET")
            .chain([("HOME".into(), home.into())])
            .collect(),
    }
}

/// Reads an environment variable. An empty one counts as unset, as it does for docker.
fn non_empty_var(name: &str) -> Option<String> {
    sys::env::text(name).filter(|text| !text.is_empty())
}
