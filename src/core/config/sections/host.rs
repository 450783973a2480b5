//! The parts of the configuration that belong to the host as a whole: repository, engine, control,
//! retention.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::config::read::Reader;
use crate::config::state_place::StatePlace;
use crate::config::value::url::HttpUrl;
use crate::config::value::{ValueError, git, path, plain};

/// The repository that is followed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repo {
    /// Working tree, or a directory inside one; absolute.
    pub dir: PathBuf,
    /// Cloned from here if the tree does not exist. May hold credentials.
    pub url: Option<String>,
    /// Remote that is fetched.
    pub remote: String,
    /// Branch that is followed, short name.
    pub branch: String,
    /// Private key.
    pub ssh_key_file: Option<PathBuf>,
    /// Trusted host keys.
    pub known_hosts_file: Option<PathBuf>,
    /// Access token for https.
    pub token_file: Option<PathBuf>,
    /// The keys whose signature makes a commit deployable. If unset, no signature is needed.
    pub allowed_signers: Option<PathBuf>,
    /// True if a rewritten branch is refused.
    pub fast_forward_only: bool,
    /// True if submodules are checked out.
    pub submodules: bool,
    /// Greatest delay of a fetch; each host has its own stable part of it.
    pub splay: Duration,
}

/// The engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Docker {
    /// `unix://` address; by default that of the docker command.
    pub host: Option<String>,
    /// Directory of docker's `config.json`; by default `DOCKER_CONFIG` or root's.
    pub config_dir: Option<PathBuf>,
}

/// The dead man's switch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// Asked with GET.
    pub url: HttpUrl,
    /// Time between two requests.
    pub interval: Duration,
}

/// Limits for stored history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Maximum age.
    pub age: Duration,
    /// Maximum number of files and records.
    pub count: usize,
    /// Maximum size.
    pub bytes: u64,
}

/// Reads `repo.*`; paths are relative to `config_dir`.
pub fn read_repo(reader: &mut Reader, config_dir: &Path) -> Repo {
    let on_host = |text: &str| path::on_host(config_dir, text);
    let allowed_signers = reader.optional("repo.allowed_signers", on_host);
    Repo {
        dir: reader.optional("repo.dir", on_host).unwrap_or_else(|| config_dir.to_path_buf()),
        url: reader.optional("repo.url", git::repository_url),
        remote: reader.text("repo.remote", git::remote),
        branch: reader.text("repo.branch", git::branch),
        ssh_key_file: reader.optional("repo.ssh_key_file", on_host),
        known_hosts_file: reader.optional("repo.known_hosts_file", on_host),
        token_file: reader.optional("repo.token_file", on_host),
        fast_forward_only: reader
            .flag("repo.fast_forward_only")
            .unwrap_or(allowed_signers.is_some()),
        allowed_signers,
        submodules: reader.flag_or_default("repo.submodules"),
        splay: reader.duration("repo.splay"),
    }
}

/// Reads `instance`, whose default comes from the name of the configuration `file`.
pub(in crate::config) fn read_instance(reader: &mut Reader, file: &Path) -> Option<String> {
    let stem = file.file_stem().map(|stem| stem.to_string_lossy().into_owned());
    reader
        .optional("instance", crate::config::value::name::instance)
        .or(stem)
        .filter(|name| name != "renew")
}

/// Reads `state_dir`. It becomes private to its user, so it cannot be the tree or hold it.
pub fn read_state_dir(reader: &mut Reader, dir: &Path, repo_dir: &Path) -> Option<PathBuf> {
    reader.optional("state_dir", |text| {
        let state_dir = path::on_host(dir, text)?;
        if repo_dir.starts_with(&state_dir) || dir.starts_with(&state_dir) {
            let hint = "name a directory of its own, like /var/lib/renew";
            return Err(ValueError::new("holds the repository or this file", hint));
        }
        Ok(state_dir)
    })
}

/// Reads `docker.*`.
pub fn read_docker(reader: &mut Reader, dir: &Path) -> Docker {
    let host = reader.optional("docker.host", |text| {
        plain(text)?;
        match text.strip_prefix("unix://") {
            Some(socket) if socket.starts_with('/') => Ok(text.to_owned()),
            _ => Err(ValueError::new(
                format!("{text:?} is not a Unix socket"),
                "write unix:// and an absolute path, like unix:///run/docker.sock",
            )),
        }
    });
    let config_dir = reader.optional("docker.config_dir", |text| path::on_host(dir, text));
    Docker { host, config_dir }
}

const SOCKET: &str = "renew.sock";

/// Reads `control.socket`.
pub fn read_socket(
    reader: &mut Reader,
    dir: &Path,
    state_dir: &Path,
    place: Option<&StatePlace>,
) -> PathBuf {
    let socket = reader.optional("control.socket", |text| {
        let socket = path::on_host(dir, text)?;
        match socket.as_os_str().len() > path::SOCKET_BYTES_MAX {
            true => Err(ValueError::new(
                format!(
                    "is longer than {} bytes, the most a socket may have",
                    path::SOCKET_BYTES_MAX
                ),
                "choose a shorter path, like /run/renew/renew.sock",
            )),
            false => Ok(socket),
        }
    });
    let usual = state_dir.join(SOCKET);
    // In a deep home, only the way through the link may be short enough.
    let linked = place.filter(|_| usual.as_os_str().len() > path::SOCKET_BYTES_MAX);
    socket.or(linked.map(|place| place.link.join(SOCKET))).unwrap_or(usual)
}

/// Reads `heartbeat.*`.
pub fn read_heartbeat(reader: &mut Reader) -> Option<Heartbeat> {
    let url = reader.optional("heartbeat.url", HttpUrl::parse);
    let interval = reader.duration("heartbeat.interval");
    Some(Heartbeat { url: url?, interval })
}

/// Reads `retention.*`.
pub fn read_retention(reader: &mut Reader) -> Retention {
    Retention {
        age: reader.duration("retention.age"),
        count: usize::try_from(reader.count_or_default("retention.count")).unwrap_or(usize::MAX),
        bytes: reader.size("retention.bytes"),
    }
}
