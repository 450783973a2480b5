//! Finds the compose plugin where the docker command finds it (docker/cli `cli-plugins/manager`).

use std::path::{Path, PathBuf};

use crate::docker::credentials::extra_plugin_dirs;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;

/// The folders that docker searches after those of its configuration.
const SYSTEM_DIRS: &[&str] = &[
    "/usr/local/lib/docker/cli-plugins",
    "/usr/local/libexec/docker/cli-plugins",
    "/usr/lib/docker/cli-plugins",
    "/usr/libexec/docker/cli-plugins",
    // The docker of the snap sees this folder in place of the one before. Distributions differ in
    // where they mount snaps.
    "/snap/docker/current/usr/libexec/docker/cli-plugins",
    "/var/lib/snapd/snap/docker/current/usr/libexec/docker/cli-plugins",
];

/// The resolution for a missing or outdated plugin.
pub const INSTALL: &str = "install the compose plugin: `apt install docker-compose-plugin` from docker's \
                       repository, or `docker-compose` from Debian 13 on";

/// Returns the first plugin that can be run, unless root must not trust it.
pub(super) fn find(config_dir: &Path) -> Result<PathBuf, Problem> {
    let own = config_dir.join("cli-plugins");
    let configured = [extra_plugin_dirs(config_dir), vec![own.clone()]].concat();
    let dirs: Vec<PathBuf> =
        configured.iter().cloned().chain(SYSTEM_DIRS.iter().map(PathBuf::from)).collect();
    let there: Vec<PathBuf> =
        dirs.iter().map(|dir| dir.join("docker-compose")).filter(|path| path.is_file()).collect();
    // Compose runs other plugins and the helpers that config.json names. This comes first: a
    // config.json that is not trusted names no folders.
    check_trust(&config_dir.join("config.json"))?;
    let Some(program) = there.iter().find(|path| sys::disk::fs::is_executable(path)) else {
        return Err(not_usable(there.first(), &dirs, &own));
    };
    std::iter::once(program).chain(&configured).try_for_each(|path| check_trust(path))?;
    Ok(program.clone())
}

fn check_trust(path: &Path) -> Result<(), Problem> {
    trust::check(path, Owners::Root).map_err(|distrust| {
        let message = format!("{} {}", path.display(), distrust.why);
        let resolution = format!("{}, or set docker.config_dir", distrust.way_out());
        Problem::setup(Cause::DockerConfigOpen, message, resolution)
    })
}

/// Explains why no plugin can be run: it is not executable, it is version 1, or it is missing.
fn not_usable(found: Option<&PathBuf>, dirs: &[PathBuf], own: &Path) -> Problem {
    if let Some(path) = found {
        let path = path.display();
        return Problem::engine(
            Cause::ComposeMissing,
            format!("the docker compose plugin {path} is not executable"),
            format!("`chmod +x {path}`, or reinstall it"),
        );
    }
    let old = sys::env::find_program("docker-compose").map_or_else(String::new, |path| {
        format!("; {} is no plugin, and version 1 cannot be used", path.display())
    });
    let dirs: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
    let dirs = dirs.join(", ");
    Problem::engine(
        Cause::ComposeMissing,
        format!("there is no docker compose plugin: no `docker-compose` in {dirs}{old}"),
        format!("{INSTALL}; if it is elsewhere, a link to it in {} is enough", own.display()),
    )
}
