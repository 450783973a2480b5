//! Where docker is, as the configuration, the environment and docker's own files say.

use std::path::Path;

use crate::config::Config;
use crate::docker::context;
use crate::docker::credentials::default_config_dir;
use crate::reconcile::{DockerPlace, EngineAddress};
use crate::sys;

/// The engine that the docker command would talk to, unless the configuration names one.
pub fn place(config: &Config) -> DockerPlace {
    let home = sys::trust::home();
    let config_dir = config.docker.config_dir.clone().unwrap_or_else(|| {
        default_config_dir(sys::env::var("DOCKER_CONFIG").as_deref().map(Path::new), Some(&home))
    });
    // Empty is the same as not set, to docker as well.
    let said = |name: &str| sys::env::text(name).filter(|text| !text.is_empty());
    let in_use = || match context::current(&config_dir, said("DOCKER_CONTEXT")) {
        Ok(None) => EngineAddress::Default,
        Ok(Some(context)) => EngineAddress::Context(context),
        Err(problem) => EngineAddress::Lost(problem),
    };
    DockerPlace {
        host: match (config.docker.host.clone(), said("DOCKER_HOST")) {
            (Some(host), _) => EngineAddress::Config(host),
            (None, Some(host)) => EngineAddress::Environment(host),
            (None, None) => in_use(),
        },
        config_dir,
        auth_config: sys::env::text("DOCKER_AUTH_CONFIG"),
        helper_env: ["DBUS_SESSION_BUS_ADDRESS", "XDG_RUNTIME_DIR"]
            .into_iter()
            .filter_map(|name| Some((name.into(), sys::env::var(name)?)))
            .chain([("HOME".into(), home.into())])
            .collect(),
    }
}
