//! The options of compose invocations, as plain values.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// One compose invocation's view: a project, its files and how they are read.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// `-p`; compose chooses when not said.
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
    /// More variables. They may be secret.
    pub variables: BTreeMap<String, String>,
}

/// One `up` of some services, without pulling or building.
#[derive(Debug, Clone, Copy)]
pub struct Up<'u> {
    /// Out of which files.
    pub scope: &'u Scope,
    /// Who is made.
    pub services: &'u [&'u str],
    /// What becomes of containers that they have.
    pub existing: Existing,
    /// How long it may take.
    pub deadline: Duration,
    /// Where the process is written down.
    pub record: &'u Path,
}

/// How many containers there are of each service that others depend on.
pub type DependencyScales = BTreeMap<String, usize>;

/// How `up` treats containers that exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Existing {
    /// None is touched; only missing ones are made.
    Keep,
    /// Compose compares and recreates what differs.
    Compare,
    /// Every named service is recreated.
    Replace,
}
