//! The options of compose invocations, as plain values.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The global options of a compose invocation: a project, its files and their variables.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// `-p`. With `None`, compose chooses the name.
    pub project: Option<String>,
    /// `--project-directory`.
    pub directory: PathBuf,
    /// `-f`, in order.
    pub files: Vec<PathBuf>,
    /// `--env-file`, in order; the last wins per key.
    pub env_files: Vec<PathBuf>,
    /// `--profile`.
    pub profiles: Vec<String>,
    /// `PWD` as interpolation sees it, when it is not `directory`.
    pub pwd: Option<PathBuf>,
    /// `HOME` and `~` as interpolation sees them, when that is not renew's own home.
    pub home: Option<PathBuf>,
    /// More variables. They may be secret.
    pub variables: BTreeMap<String, String>,
    /// The address of a view of the engine in which each service of an `up` has one replica.
    pub one_replica_host: Option<String>,
    /// The address of a view of the engine that changes no number of replicas.
    pub view_host: Option<String>,
}

impl Scope {
    /// The env files that compose reads. Passing any stops it from reading `.env` by itself.
    pub fn effective_env_files(&self) -> Vec<PathBuf> {
        let own = self.directory.join(".env");
        if self.env_files.is_empty() && own.is_file() { vec![own] } else { self.env_files.clone() }
    }

    /// The options as arguments of compose.
    pub fn args(&self) -> Vec<&OsStr> {
        let mut options: Vec<(&str, &OsStr)> = Vec::new();
        options.extend(self.project.iter().map(|project| ("-p", project.as_ref())));
        options.push(("--project-directory", self.directory.as_ref()));
        options.extend(self.files.iter().map(|file| ("-f", file.as_os_str())));
        options.extend(self.env_files.iter().map(|file| ("--env-file", file.as_os_str())));
        options.extend(self.profiles.iter().map(|profile| ("--profile", profile.as_ref())));
        options.into_iter().flat_map(|(name, value)| [name.as_ref(), value]).collect()
    }
}

/// One `up` of some services, without pulling or building.
#[derive(Debug, Clone, Copy)]
pub struct Up<'u> {
    /// The project and its files.
    pub scope: &'u Scope,
    /// The compose services to bring up.
    pub services: &'u [&'u str],
    /// The treatment of their existing containers.
    pub existing: Existing,
    /// The time limit.
    pub deadline: Duration,
    /// The file in which the child process is recorded.
    pub record: &'u Path,
}

/// The current number of containers of each dependency, by compose service.
pub type DependencyScales = BTreeMap<String, usize>;

/// The treatment of existing containers by `up`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Existing {
    /// None is touched; only missing ones are made.
    Keep,
    /// Compose compares and recreates what differs.
    Compare,
    /// Every named service is recreated.
    Replace,
}

/// The ways to make an existing container run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Launch {
    /// Starts it, unless it runs.
    Start,
    /// Starts it with `up`, the only command that copies in the logins for `use_api_socket`. From compose 5.6
    /// on, no other creates the containers of `pre_start` hooks.
    Up,
    /// Stops it within this time, and starts it.
    Restart(Duration),
}
