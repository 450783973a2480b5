//! Checks the programs that renew drives: git, the engine and compose.

use super::finding::{Finding, output_of};
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::compose::{INSTALL, UNVERSIONED};
use renew_clients::docker::engine::Info;

/// The first git with `fetch --no-write-fetch-head`.
const GIT_OLDEST: (u32, u32) = (2, 29);
/// The first compose with the global option `--progress`, which every call has.
const COMPOSE_OLDEST: (u32, u32) = (2, 19);

/// Checks that git is installed and new enough.
pub fn git(clients: &Clients<'_>) -> Vec<Finding> {
    let output = output_of(clients, "git", &["--version"]).unwrap_or_default();
    let version = output.split_whitespace().nth(2).unwrap_or_default();
    let install = "run `apt install git`";
    let result = match shortfall(version, GIT_OLDEST) {
        None => Ok(format!("git {version}")),
        Some(_) if version.is_empty() => {
            Err(Problem::setup(Cause::GitMissing, "git is not installed, or does not run", install))
        }
        Some(why) => Err(Problem::setup(Cause::GitTooOld, format!("git {why}"), install)),
    };
    vec![Finding::of("git", result)]
}

/// Checks that the engine answers, and names the limits of its kind.
pub fn engine(clients: &Clients<'_>) -> Vec<Finding> {
    let (engine, info) = match clients.engine().and_then(|engine| Ok((engine, engine.info()?))) {
        Ok(both) => both,
        Err(problem) => return vec![Finding::fail("engine", problem)],
    };
    let product = if info.is_podman { "podman" } else { "docker" };
    let (api, host) = (engine.api_version(), clients.docker_host());
    let found = Finding::ok("engine", format!("{product} {}, API {api}, at {host}", info.version));
    let limits = limits(&info, host).into_iter().map(|limit| Finding::warn("platform", limit));
    [found].into_iter().chain(limits).collect()
}

fn limits(info: &Info, host: &str) -> Vec<Problem> {
    let mut limits = Vec::new();
    if info.is_podman {
        limits.push(Problem::engine(
            Cause::EnginePodman,
            "the engine is podman: deploying, networks, healing and going back work; health \
             checks need systemd; pods, quadlets and podman-compose are not supported",
            "start stacks with `docker compose`, and read `renew plan` before the first sync",
        ));
    }
    if info.root_dir.starts_with("/var/snap/") {
        limits.push(Problem::engine(
            Cause::EngineSnap,
            "the engine is the docker snap, which is not supported: the packaged units cannot start \
             its programs, and it sees only some folders of the host",
            "install docker from the distribution, or from docker's own repository",
        ));
    }
    if info.is_rootless {
        limits.push(Problem::engine(
            Cause::EngineRootless,
            "the engine is rootless: deploying, healing and going back work, but ports below 1024 \
             cannot be published by default, and containers stop when their user logs out",
            format!(
                "run `loginctl enable-linger USER`, and run renew as that user with docker.host \
                 set to {host}"
            ),
        ));
    }
    limits
}

/// Checks that the compose plugin is installed and new enough.
pub fn compose(clients: &Clients<'_>) -> Vec<Finding> {
    let version = clients.compose().and_then(|compose| compose.version());
    let result = version.and_then(|version| match shortfall(&version, COMPOSE_OLDEST) {
        Some(why) if !version.starts_with(UNVERSIONED) => {
            Err(Problem::engine(Cause::ComposeTooOld, format!("compose {why}"), INSTALL))
        }
        _ => Ok(format!("docker compose {version}")),
    });
    vec![Finding::of("compose", result)]
}

/// Explains that `version` is older than the given major and minor version, if it is.
fn shortfall(version: &str, oldest: (u32, u32)) -> Option<String> {
    let (major, minor) = oldest;
    let numbers = version.split(['.', '-', '+']).map_while(|number| number.parse::<u32>().ok());
    numbers.lt([major, minor]).then(|| format!("{version} is too old: renew needs {major}.{minor}"))
}

#[cfg(test)]
mod tests {
    use super::shortfall;

    #[test]
    fn versions_are_compared_by_number() {
        for version in ["2.29", "2.29.0", "2.100.1", "5.0.0-rc1", "2.39.5.windows.1"] {
            assert_eq!(shortfall(version, (2, 29)), None, "{version}");
        }
        for version in ["2.9.5", "2.28.9", "1.99", "2", ""] {
            assert!(shortfall(version, (2, 29)).is_some(), "{version}");
        }
    }
}
