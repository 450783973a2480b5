//! A configuration in the making, with notes on everything that could not be known.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

use super::discover::tree::listed;
use super::entry::{DraftService, Entry, Fields, Pattern};
use super::output::{Earlier, Output};
use super::selection::Selection;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::container;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::{Container, DEFAULT_HOST};
use renew_clients::docker::own_container::require_same;
use renew_clients::git::{self, Git};
use renew_core::config::discover::{as_if_committed, with_working_tree};
use renew_core::config::load::{SYSTEM_FILE, unit_of};
use renew_core::config::state_place::LINK;
use renew_core::config::{self, Config, ConfigFile, Diagnostic, Loaded};
use renew_core::decide::plan::ServiceKey;

/// The time limit of git, which has to cover a first clone.
pub const GIT_DEADLINE: Duration = Duration::from_mins(10);

/// A configuration that has not been written yet.
#[derive(Default, Serialize)]
pub struct Draft {
    /// The absolute path that it is meant for.
    #[serde(skip)]
    pub path: PathBuf,
    /// Remarks for the operator, also if drafting fails.
    #[serde(skip)]
    pub notes: Vec<String>,
    /// The part of the repository that it is to describe.
    #[serde(skip)]
    pub selection: Selection,
    /// What becomes of the files of an earlier `init`.
    #[serde(skip)]
    pub earlier: Earlier,
    /// The way to the remote of a clone that exists.
    #[serde(skip)]
    pub keys: Keys,
    /// The containers that run on this host.
    #[serde(skip)]
    pub running: Vec<Container>,
    /// The files that were made for it, and are of no use without it.
    #[serde(skip)]
    pub(super) made: Vec<PathBuf>,
    pub(super) repo: BTreeMap<&'static str, serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    state_dir: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    run_on_start: Option<bool>,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    control: Fields,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    docker: Fields,
    #[serde(skip_serializing_if = "Fields::is_empty")]
    pub(super) outdated: Fields,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) defaults: BTreeMap<&'static str, serde_json::Value>,
    /// All stacks, also those that a pattern stands for.
    #[serde(skip)]
    pub(super) services: Vec<DraftService>,
    /// The compose project of each stack that was found by name, by its first file.
    #[serde(skip)]
    pub(super) projects: BTreeMap<PathBuf, String>,
    #[serde(skip)]
    pub(super) patterns: Vec<Pattern>,
    /// The compose services that a first sync would change, by service.
    #[serde(skip)]
    pub(super) pending: BTreeMap<String, BTreeSet<ServiceKey>>,
}

/// A draft as its file has it.
#[derive(Serialize)]
struct Document<'d> {
    #[serde(flatten)]
    draft: &'d Draft,
    services: Vec<Entry<'d>>,
}

impl Draft {
    /// Begins a draft for the engine at `docker_host`. A unit sees neither the shell's
    /// `DOCKER_HOST` nor its docker context, so an unusual address is written down.
    pub fn new(path: &Path, docker_host: &str) -> Draft {
        let mut draft = Draft { path: absolute(path), ..Draft::default() };
        if ![DEFAULT_HOST, ""].contains(&docker_host) {
            draft.docker.insert("host", docker_host.to_owned());
        }
        draft
    }

    /// Checks that renew would read `file`, and that it is new or an `earlier` one may give way.
    ///
    /// # Errors
    /// Fails if it exists, or another user could replace it.
    pub fn check_place(file: &ConfigFile, earlier: Earlier) -> Result<(), Problem> {
        earlier.check(&file.path)?;
        file.check_place().map_err(|distrust| {
            let message =
                format!("root would not trust {}: it {}", file.path.display(), distrust.why);
            let resolution = if container::is_inside() {
                "run this in a folder that only root can write, such as one from \
                 `sudo mkdir -m 755 /srv/renew`"
                    .to_owned()
            } else {
                format!("add `--config {SYSTEM_FILE}`")
            };
            Problem::setup(Cause::Config, message, resolution)
        })
    }

    /// The text of the file: a line for each top-level key and for each entry of `services`.
    pub fn text(&self) -> String {
        let document = Document { draft: self, services: self.entries() };
        let (mut text, mut level) = (String::new(), "  ");
        for line in serde_json::to_string_pretty(&document).unwrap_or_default().lines() {
            let inner = line.strip_prefix(level).filter(|rest| rest.starts_with([' ', '}', ']']));
            match inner.map(str::trim_start) {
                Some(rest) if text.ends_with('[') || rest.starts_with(']') => text += rest,
                Some(rest) => text.extend([" ", rest]),
                None => text.extend(["\n", line]),
            }
            if line == r#"  "services": ["# {
                level = "    ";
            }
        }
        text.trim_start().to_owned() + "\n"
    }

    /// One line for each entry: its pattern and the stacks that it finds, or its name and files.
    pub fn summary(&self) -> Vec<String> {
        let lines = self.entries().into_iter().map(|entry| match entry {
            Entry::Written { service, .. } => {
                format!("{}: {}", service.name, listed(service.compose_files.iter().flatten()))
            }
            Entry::Found { discover, names, .. } => {
                let kind = if discover.ends_with("ml") { "file" } else { "folder" };
                format!("each {kind} that matches {discover}, now or later: {}", names.join(", "))
            }
        });
        lines.collect()
    }

    /// The entries of `services`, in the order of a sync.
    fn entries(&self) -> Vec<Entry<'_>> {
        let written = self.services.iter().filter(|it| !self.is_found(it)).map(DraftService::entry);
        written.chain(self.patterns.iter().map(|pattern| pattern.entry(&self.services))).collect()
    }

    /// Returns true if a pattern stands for a service.
    pub(super) fn is_found(&self, service: &DraftService) -> bool {
        !service.needs_entry() && self.patterns.iter().any(|it| it.matches(service.folder()))
    }

    /// Writes the file.
    ///
    /// # Errors
    /// Fails if it exists by now, or cannot be written.
    pub fn write(&self) -> Result<(), Problem> {
        Output::public(&self.path, self.text()).write(self.earlier)
    }

    /// Removes the files that were made for it.
    pub fn abandon(&mut self) {
        for file in self.made.drain(..) {
            let _ = Files::OWN.remove(&file);
        }
    }

    /// Sets the working tree and its branch, and the state directory of a container or a unit.
    pub(super) fn follow(&mut self, git: &Git<'_>) -> Result<(), Problem> {
        let (top, (remote, branch)) = (git.top(), git::worktree::position::followed(git)?);
        if self.path.parent().map(real).as_deref() != Some(top) {
            self.repo.insert("dir", top.to_string_lossy().into());
        }
        self.repo.extend([("remote", remote.into()), ("branch", branch.into())]);
        if top.join(".gitmodules").is_file() {
            self.repo.insert("submodules", true.into());
        }
        if container::is_inside() {
            require_same("the working tree", top)?;
            // No first sync by hand comes before the daemon.
            self.run_on_start = Some(true);
            // The container keeps only what it mounts, such as the folder of this file.
            let beside = self.path.with_file_name(LINK);
            self.state_dir = Some(beside).filter(|it| *it != top.join(LINK));
        } else if let Some(unit) = unit_of(&self.path) {
            // The folders that renew.service and renew@.service create.
            let name = unit.replacen('@', "-", 1);
            self.control.insert("socket", format!("/run/{name}/renew.sock"));
            self.state_dir = Some(Path::new("/var/lib").join(name));
        }
        Ok(())
    }

    /// Returns `wanted`, with a number if a service has that name.
    pub(super) fn unused_name(&self, wanted: &str) -> String {
        let mut names =
            [wanted.to_owned()].into_iter().chain((2..).map(|n| format!("{wanted}-{n}")));
        names.find(|name| !self.has_service(name)).unwrap_or_default()
    }

    /// Returns true if a service has this name.
    pub(super) fn has_service(&self, name: &str) -> bool {
        self.services.iter().any(|service| service.name == name)
    }

    /// The compose files of all services.
    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.services.iter().flat_map(|service| service.compose_files.iter().flatten())
    }

    /// Adds a note for each problem.
    pub(super) fn note_all(&mut self, problems: impl IntoIterator<Item = Problem>) {
        self.notes.extend(problems.into_iter().map(|problem| problem.to_string()));
    }

    /// Parses the draft, and makes services of the folders that its patterns match.
    pub fn load(&self) -> Result<Loaded, Problem> {
        let loaded = config::parse(self.text().as_bytes(), &self.path);
        let loaded = config::in_tree(loaded.map_err(|errors| invalid(&errors))?);
        let folders = loaded.config.folders_on_disk(&as_if_committed);
        Ok(with_working_tree(loaded, &self.path, &folders))
    }

    /// Checks the draft as `renew validate` would, and notes the warnings.
    pub(super) fn validate(&mut self) -> Result<Config, Problem> {
        let loaded = self.load()?;
        let checked = config::checks::disk::check(&loaded, &self.path);
        if !checked.errors.is_empty() {
            return Err(invalid(&checked.errors));
        }
        self.notes.extend(checked.warnings.iter().map(in_words));
        Ok(loaded.config)
    }
}

fn invalid(errors: &[Diagnostic]) -> Problem {
    let errors: Vec<String> = errors.iter().map(in_words).collect();
    let message = format!("the configuration would not be valid: {}", errors.join("; "));
    Problem::setup(Cause::Config, message, "write it by hand: see renew.example.json")
}

fn in_words(finding @ Diagnostic { message, hint, .. }: &Diagnostic) -> String {
    let path = finding.subject();
    format!(
        "{path}: {message}{}",
        hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default()
    )
}

/// The options of `init` that open a remote. Paths are relative to the current directory.
#[derive(Default, Clone, PartialEq)]
pub struct Keys {
    pub ssh_key_file: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
    /// The fingerprint that the ssh server must have.
    pub host_key: Option<String>,
}

/// Resolves a path of the command line against the current directory.
pub fn absolute(path: &Path) -> PathBuf {
    sys::disk::path::normal(&sys::env::current_dir().join(path))
}
