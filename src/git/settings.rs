//! Whose settings git works with. A configuration of git names programs (`core.sshCommand`, `filter.*`,
//! `credential.helper`, and more with each version), so where git runs as root, nobody else may be able to
//! write any of it. Reads settings and writes nothing.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::Git;
use crate::problem::{Cause, Problem};
use crate::sys;
use crate::sys::exec::Identity;
use crate::sys::trust::{self, Distrust, Owners};

/// Git follows no deeper includes (`MAX_INCLUDE_DEPTH` in its config.c).
const DEPTH_MAX: u32 = 10;

/// The parts of a git directory, besides its settings, that decide what is checked out or that git writes in; and
/// how many levels of each are judged.
const PARTS: [(&str, u32); 8] = [
    ("HEAD", 0),
    ("packed-refs", 0),
    ("info", 1),
    ("objects", 1),
    ("objects/info", 1),
    ("refs/heads", DEPTH_MAX),
    ("refs/remotes", DEPTH_MAX),
    ("logs", DEPTH_MAX),
];

/// A larger configuration is taken to include something.
const BYTES_MAX: u64 = 1 << 20;

const MEANWHILE: &str = "what runs is healed until then, and follows git no more";

impl Git<'_> {
    /// Refuses a repository that somebody else than root or its owner can change, or put in the place of `named`.
    /// In a tree of somebody else git runs as them, and what they configured is theirs.
    pub(super) fn check_settings(&self, named: &Path) -> Result<(), Problem> {
        if let Some(owner) = self.identity {
            check_way_to_tree(named, Some(owner))?;
            return check_way_to_tree(&self.common_dir().join("config"), Some(owner));
        }
        if !self.runs_as_root() {
            return Ok(());
        }
        self.believe(&self.top.join(".git"))?;
        self.believe(named)?;
        if let Some(written) = super::git_dir_named_in(&self.top) {
            self.believe(&written)?;
        }
        self.believe(&self.git_dir.join("commondir"))?;
        for file in self.config_files() {
            self.check_file(&file, 0)?;
        }
        let common = self.common_dir();
        if trust::is_private(&common) {
            return Ok(());
        }
        for (part, levels) in PARTS {
            let path = common.join(part);
            trust::check_below(&path, levels)
                .map_err(|distrust| self.open_to_others(&path, &distrust))?;
        }
        Ok(())
    }

    /// The same of a git directory that this repository keeps for a submodule.
    pub(super) fn check_settings_in(&self, store: &Path) -> Result<(), Problem> {
        if !self.runs_as_root() {
            return Ok(());
        }
        self.check_file(&store.join("config.worktree"), 0)?;
        self.check_file(&store.join("config"), 0)
    }

    pub(super) fn runs_as_root(&self) -> bool {
        self.identity.is_none() && sys::env::effective_uid() == 0
    }

    /// The files from which git reads its settings (git-config(1), FILES).
    pub(super) fn config_files(&self) -> [PathBuf; 5] {
        [
            PathBuf::from("/etc/gitconfig"),
            self.home.join(".config/git/config"),
            self.home.join(".gitconfig"),
            self.common_dir().join("config"),
            self.git_dir.join("config.worktree"),
        ]
    }

    /// The same tree where signatures decide what is deployed. It is believed only if it is renew's own: its owner
    /// could change files and objects after their signature was checked.
    #[must_use]
    pub fn for_signed_commits(mut self) -> Self {
        if let (Some(owner), None) = (self.identity, &self.distrust) {
            let top = self.top.display();
            self.distrust = Some(Problem::setup(
                Cause::AllowedSigners,
                format!(
                    "repo.allowed_signers decides nothing in {top}: it belongs to user {}, who can change what was signed",
                    owner.uid
                ),
                format!(
                    "clone the repository anew as root, where only root can write; {MEANWHILE}"
                ),
            ));
        }
        self
    }

    /// The same tree for whoever only looks at it: what those others named runs as one of them, and nothing of it is
    /// believed. So what runs can still be healed from what is recorded.
    pub(super) fn read_by_stranger(mut self, problem: Problem) -> Result<Self, Problem> {
        let way = self.git_dir.join("config");
        let mut owners = way.ancestors().filter_map(|part| part.metadata().ok());
        let other = owners.find(|meta| meta.uid() != 0);
        self.identity = Some(other.map_or(Identity::NOBODY, |meta| Identity::of_owner(&meta)));
        self.home = PathBuf::from("/nonexistent");
        // It is not theirs, and they may read it all the same. Before 2.38 git does not take that from us.
        self.means.settings.push("safe.directory=*".to_owned());
        match self.run(&["rev-parse", "HEAD"]) {
            Ok(done) if done.ok() => {
                let way_out = format!("{}; {MEANWHILE}", problem.resolution);
                Ok(Git { distrust: Some(problem.mended_by(way_out)), ..self })
            }
            _ => Err(problem),
        }
    }

    /// Why nothing that is read here may be deployed, if so: others could have written it.
    #[must_use]
    pub fn distrust(&self) -> Option<&Problem> {
        self.distrust.as_ref()
    }

    /// Judges a configuration with all that it includes, whether the condition for that holds or not.
    fn check_file(&self, file: &Path, depth: u32) -> Result<(), Problem> {
        self.believe(file)?;
        let is_plain = match sys::fs::read_bounded(file, BYTES_MAX) {
            Ok(text) => !text.to_ascii_lowercase().windows(7).any(|word| word == b"[includ"),
            Err(_) => !file.is_file(),
        };
        if is_plain || depth > DEPTH_MAX {
            return Ok(());
        }
        let name = file.to_string_lossy();
        let keys = "^include(if\\..*)?\\.path$";
        let args = ["config", "--file", &name, "--type=path", "-z", "--get-regexp", keys];
        let found = self.run(&args)?.text();
        for (_, path) in found.split('\0').filter_map(|record| record.split_once('\n')) {
            let folder = file.parent().unwrap_or(Path::new("/"));
            self.check_file(&folder.join(path), depth + 1)?;
        }
        Ok(())
    }

    /// Refuses a path that somebody else can change, or make where there is nothing yet.
    fn believe(&self, path: &Path) -> Result<(), Problem> {
        trust::check(path, Owners::Root).map_err(|distrust| self.open_to_others(path, &distrust))
    }

    fn open_to_others(&self, path: &Path, distrust: &Distrust) -> Problem {
        let (top, common) = (self.top.display(), self.common_dir());
        let mut way_out = distrust.way_out();
        if path.starts_with(&common) && distrust.fix.is_some() {
            way_out += &format!(", and the same for all that is in {}", common.display());
        }
        Problem::setup(
            Cause::GitConfigOpen,
            format!(
                "git would run as root in {top}, with programs that others can name: {} {}",
                path.display(),
                distrust.why
            ),
            way_out,
        )
    }
}

/// Refuses a folder for a working tree that anybody but root and its `owner` could replace. One that is to be
/// root's need not be there yet.
pub(super) fn check_way_to_tree(dir: &Path, owner: Option<Identity>) -> Result<(), Problem> {
    let verdict = match owner {
        Some(owner) => trust::check(dir, Owners::TreeOf(owner.uid)),
        None => trust::check_before_making(dir),
    };
    verdict.map_err(|distrust: Distrust| {
        let shown = dir.display();
        Problem::setup(
            Cause::GitConfigOpen,
            format!("others could change or replace {shown}: it {}", distrust.why),
            format!(
                "let {shown} belong to the user in whose folder it lies, or {}",
                distrust.way_out()
            ),
        )
    })
}
