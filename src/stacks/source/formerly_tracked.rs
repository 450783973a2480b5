//! Decides which files stay on the host after they were taken out of git. Changes nothing.
//!
//! A user runs `git rm --cached .env`, ignores the file and pushes. A plain checkout would delete
//! the `.env` that the stack needs. So a file that the target commit has removed and ignores is
//! *formerly tracked*: it stays as an untracked file. Compose files are deleted all the same.
//!
//! Such a file keeps its content, so nothing has to wait for a window or an approval. It leaves the
//! index when the branch moves, and does not count as a difference from the target even before
//! that. A plan thus sees the same working tree as the runs of a sync.

use std::collections::BTreeSet;
use std::path::Path;

use renew_base::key_text::KeyText;
use renew_base::problem::Problem;
use renew_base::sys::disk::path::{is_yaml, normal};
use renew_base::text::decode::yaml_text;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_clients::git::worktree::untracking;
use renew_clients::git::{Commit, Git, Move};
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::repository::formerly_tracked_files;

/// The top-level keys with which a compose file adds to a stack.
const SECTIONS: [&str; 7] =
    ["services", "include", "networks", "volumes", "configs", "secrets", "x-renew"];

/// The formerly tracked files, as they are once the branch is at the target.
#[derive(Debug, Default)]
pub struct FormerlyTracked {
    /// The paths of all formerly tracked files, including those that git tracks again.
    pub paths: BTreeSet<String>,
    /// The paths that have yet to leave git's index: they were still in it when the pass began, or
    /// are in the older commit that the pass falls back to.
    pub leaving: BTreeSet<String>,
}

impl FormerlyTracked {
    /// The files that earlier targets have untracked.
    pub fn stored(state: &StateDir) -> FormerlyTracked {
        FormerlyTracked {
            paths: formerly_tracked_files::load(state).into_keys().collect(),
            leaving: BTreeSet::new(),
        }
    }

    /// Returns the files for a pass that stays on an older commit, because the working tree could
    /// not be moved to `target`. That commit may still track an `.env` that `target` has untracked.
    /// Each stored file that `target` lacks counts as `leaving`, so that no checkout overwrites it.
    pub fn short_of_target(state: &StateDir, git: &Git<'_>, target: &Commit) -> FormerlyTracked {
        let FormerlyTracked { paths, .. } = FormerlyTracked::stored(state);
        let is_left_out = |path: &&String| matches!(git.content_at(&target.id, path), Ok(None));
        FormerlyTracked { leaving: paths.iter().filter(is_left_out).cloned().collect(), paths }
    }

    /// Returns the stored files, plus those that `target` untracks.
    ///
    /// # Errors
    /// When git fails.
    pub fn at(
        config: &Config,
        state: &StateDir,
        git: &Git<'_>,
        target: &Commit,
        last_accepted: Option<&Commit>,
        tree_differences: &[Move],
    ) -> Result<FormerlyTracked, Problem> {
        let mut formerly_tracked = FormerlyTracked::stored(state);
        // Files that are gone from the disk are forgotten only when a new commit arrives, since a
        // pass with nothing to do must write nothing.
        if last_accepted != Some(target) {
            let moving: BTreeSet<&String> =
                tree_differences.iter().map(|change| &change.path).collect();
            formerly_tracked
                .paths
                .retain(|path| moving.contains(path) || untracking::may_be_file(git, path));
        }
        let mut files = untracking::removed_and_ignored(git, target, tree_differences)?;
        if files.is_empty() {
            return Ok(formerly_tracked);
        }
        // After a pull by hand, the index may have a file that nobody has signed. Keep only the
        // files whose content is in the history of a commit that was accepted.
        if config.repo.allowed_signers.is_some() {
            untracking::retain_committed(
                git,
                &mut files,
                &[&target.id, &last_accepted.unwrap_or(target).id],
            )?;
        }
        let inputs = compose_inputs(config, state);
        for (path, oid) in files {
            // A compose file is deleted as usual. It is known by its name, or else it is a YAML
            // file that compose has read and that has a key such as `services`.
            let is_compose_file = has_compose_name(config, git, Path::new(&path))
                || is_yaml(&path) && inputs.contains(&path) && has_sections(&git.content_of(&oid)?);
            if !is_compose_file {
                formerly_tracked.paths.insert(path.clone());
                formerly_tracked.leaving.insert(path);
            }
        }
        Ok(formerly_tracked)
    }

    /// Adjusts a list of `differences` from a commit. Drops the files that are `leaving`, so that
    /// no checkout touches them. Marks the formerly tracked files that the commit tracks again, so
    /// that the host's content is not replaced by other content.
    pub fn protect(&self, git: &Git<'_>, mut differences: Vec<Move>) -> Vec<Move> {
        differences.retain(|change| !self.leaving.contains(&change.path));
        for change in differences.iter_mut().filter(|change| self.paths.contains(&change.path)) {
            untracking::mark(git, change);
        }
        differences
    }

    /// Returns the paths as text, for the key under which compose's output for a stack is cached.
    ///
    /// The key needs them because one commit may remove a file and a later one ignore it. The later
    /// commit changes no input of compose, and yet lets compose see the file.
    pub fn key(&self) -> String {
        self.paths.iter().map(KeyText::key_text).collect()
    }
}

/// Returns true for a file that is named like `compose.yaml` or `docker-compose.prod.yml`, or that
/// a service lists as a compose file.
pub(super) fn has_compose_name(config: &Config, git: &Git<'_>, path: &Path) -> bool {
    let mut listed = config.services.iter().flat_map(|service| service.stacks.iter().flatten());
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    is_yaml(path) && name.trim_start_matches("docker-").starts_with("compose.")
        || listed.any(|file| normal(&git.base().join(file)) == path)
}

/// The files that compose has read for the deployed stacks, for example by `include` and `extends`.
/// Mounted files are left out: the settings of many programs have a `services` key too, and would
/// pass for compose files.
fn compose_inputs(config: &Config, state: &StateDir) -> BTreeSet<String> {
    let mut inputs = BTreeSet::new();
    for service in config.here() {
        let record = state.record(service.name.as_str()).unwrap_or_default();
        // `record.paths` has all that the deployed release uses, and `files` what it mounts.
        let mounted = record.services().flat_map(|(_, past)| past.files.keys().cloned()).collect();
        inputs.extend(&record.paths - &mounted);
    }
    inputs
}

/// Returns true if a YAML file has a top-level key of a compose file. In doubt it has none, so that
/// it is not deleted.
fn has_sections(content: &[u8]) -> bool {
    let yaml = Yaml::read(&yaml_text(content)).unwrap_or_else(Incomplete::known_part);
    yaml.keys(&[]).iter().any(|key| SECTIONS.contains(key))
}
