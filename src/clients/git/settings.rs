//! Checks who can change git's configuration. It names programs (`core.sshCommand`, `filter.*`,
//! `credential.helper`, and more with each version), so if git runs as root, only root may be able
//! to write it. Writes nothing.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::discovery::git_dir_named_in;
use super::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::{Distrust, Owners};
use renew_base::sys::exec::Identity;

/// Git follows no deeper includes (`MAX_INCLUDE_DEPTH` in its config.c).
const DEPTH_MAX: u32 = 10;

/// The other parts of a git directory that decide a checkout or that git writes to, each with the
/// number of levels to check.
const PARTS: [(&str, u32); 9] = [
    ("HEAD", 0),
    ("packed-refs", 0),
    ("reftable", 1),
    ("info", 1),
    ("objects", 1),
    ("objects/info", 1),
    ("refs/heads", DEPTH_MAX),
    ("refs/remotes", DEPTH_MAX),
    ("logs", DEPTH_MAX),
];

/// A larger configuration is taken to include something.
const BYTES_MAX: u64 = 1 << 20;

const MEANWHILE: &str = "until then the running version is healed, but does not follow git";

/// Refuses a repository that anybody but root or its owner can change, or substitute at the path
/// `named`. In another user's tree git runs as that user, whose configuration needs no check.
pub(super) fn check(git: &Git<'_>, named: &Path) -> Result<(), Problem> {
    if let Some(owner) = git.identity {
        check_tree_path(named, Some(owner))?;
        return check_tree_path(&git.common_dir().join("config"), Some(owner));
    }
    if !git.runs_as_root() {
        return Ok(());
    }
    check_root_only(git, &git.top.join(".git"))?;
    check_root_only(git, named)?;
    if let Some(written) = git_dir_named_in(&git.top) {
        check_root_only(git, &written)?;
    }
    check_root_only(git, &git.git_dir.join("commondir"))?;
    for file in git.config_files() {
        check_file(git, &file, 0)?;
    }
    let common = git.common_dir();
    if trust::is_private(&common) {
        return Ok(());
    }
    for (part, levels) in PARTS {
        // The way to its `config` was checked above, and so was the folder itself.
        trust::check_below(&common, Path::new(part), levels)
            .map_err(|distrust| open_to_others(git, &common.join(part), &distrust))?;
    }
    Ok(())
}

/// Checks the configuration in the git directory of a submodule.
pub(super) fn check_submodule(git: &Git<'_>, store: &Path) -> Result<(), Problem> {
    if !git.runs_as_root() {
        return Ok(());
    }
    check_file(git, &store.join("config.worktree"), 0)?;
    check_file(git, &store.join("config"), 0)
}

/// Distrusts a tree that belongs to another user. Signed commits need this: the owner could change
/// files and objects after their signature was checked.
pub fn require_own_tree(mut git: Git<'_>) -> Git<'_> {
    if let (Some(owner), None) = (git.identity, &git.distrust) {
        let top = git.top.display();
        git.distrust = Some(Problem::setup(
            Cause::AllowedSigners,
            format!(
                "repo.allowed_signers has no effect in {top}: it belongs to user {}, who can change what was signed",
                owner.uid
            ),
            format!("clone the repository again as root, where only root can write; {MEANWHILE}"),
        ));
    }
    git
}

/// Opens a tree that failed [`check`] for reading only. Git runs as an unprivileged user, and
/// nothing is deployed from the tree, but the current release can still be healed.
pub(super) fn open_distrusted(mut git: Git<'_>, problem: Problem) -> Result<Git<'_>, Problem> {
    let config_file = git.git_dir.join("config");
    let mut owners = config_file.ancestors().filter_map(|part| part.metadata().ok());
    let other = owners.find(|meta| meta.uid() != 0);
    git.identity = Some(other.map_or(Identity::NOBODY, |meta| Identity::of_owner(&meta)));
    git.home = PathBuf::from("/nonexistent");
    // Lets that user read a tree that they do not own. Git before 2.38 ignores this setting here.
    git.credentials.settings.push("safe.directory=*".to_owned());
    match git.run(&["rev-parse", "HEAD"]) {
        Ok(done) if done.ok() => {
            let resolution = format!("{}; {MEANWHILE}", problem.resolution);
            Ok(Git { distrust: Some(problem.with_resolution(resolution)), ..git })
        }
        _ => Err(problem),
    }
}

/// Checks a configuration file and all files that it includes, even conditionally.
fn check_file(git: &Git<'_>, file: &Path, depth: u32) -> Result<(), Problem> {
    check_root_only(git, file)?;
    let is_plain = match sys::disk::fs::read_bounded(file, BYTES_MAX) {
        Ok(text) => !text.to_ascii_lowercase().windows(7).any(|word| word == b"[includ"),
        Err(_) => !file.is_file(),
    };
    if is_plain || depth > DEPTH_MAX {
        return Ok(());
    }
    let name = file.to_string_lossy();
    let keys = "^include(if\\..*)?\\.path$";
    let args = ["config", "--file", &name, "--type=path", "-z", "--get-regexp", keys];
    let found = git.run(&args)?.text();
    for (_, path) in found.split('\0').filter_map(|record| record.split_once('\n')) {
        let folder = file.parent().unwrap_or(Path::new("/"));
        check_file(git, &folder.join(path), depth + 1)?;
    }
    Ok(())
}

/// Refuses a path that anybody but root can change or create.
fn check_root_only(git: &Git<'_>, path: &Path) -> Result<(), Problem> {
    trust::check(path, Owners::Root).map_err(|distrust| open_to_others(git, path, &distrust))
}

fn open_to_others(git: &Git<'_>, path: &Path, distrust: &Distrust) -> Problem {
    let (top, common) = (git.top.display(), git.common_dir());
    let mut resolution = distrust.way_out();
    if path.starts_with(&common) && distrust.fix.is_some() {
        resolution += &format!(", and the same for all that is in {}", common.display());
    }
    Problem::setup(
        Cause::GitConfigOpen,
        format!(
            "git would run as root in {top}, with programs that others can name: {} {}",
            path.display(),
            distrust.why
        ),
        resolution,
    )
}

/// Refuses a folder for a working tree that anybody but root and `owner` could replace. Without an
/// owner, the folder need not exist yet.
pub(super) fn check_tree_path(dir: &Path, owner: Option<Identity>) -> Result<(), Problem> {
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
