//! Sparse checkouts (git-sparse-checkout(1)): paths outside the patterns are in the index, and not
//! on disk. Git itself decides which those are. Never changes the patterns.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::index::{self, push_entry};
use super::moves::{Move, Moves};
use crate::git::handle::Git;
use crate::git::objects::object_format::scratch;
use crate::git::objects::{EMPTY_TREES, FILE};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::Stamp;

/// The file of the patterns, in the git directory.
const PATTERNS: &str = "info/sparse-checkout";
/// No file of patterns is larger.
const PATTERNS_BYTES_MAX: u64 = 16 << 20;

/// The stamp of the tree's patterns, if it has any. They stay when they are switched off.
pub fn stamp(git: &Git<'_>) -> Option<Stamp> {
    Some(Stamp::of(&git.git_dir.join(PATTERNS))).filter(|stamp| *stamp != Stamp::Absent)
}

/// Returns those of `paths` that the patterns leave out; none if the checkout is not sparse.
///
/// `git sparse-checkout check-rules` needs git 2.41. So the paths are entered into the index of a
/// scratch repository, and the patterns are applied there.
pub(in crate::git) fn left_out<'p>(
    git: &Git<'_>,
    paths: impl Iterator<Item = &'p OsStr>,
) -> Result<BTreeSet<OsString>, Problem> {
    if stamp(git).is_none() {
        return Ok(BTreeSet::new());
    }
    let mut feed = Vec::new();
    // Any object id will do.
    paths.for_each(|path| push_entry(&mut feed, FILE, EMPTY_TREES[0], path));
    if feed.is_empty() || !is_set(git, "core.sparseCheckout")? {
        return Ok(BTreeSet::new());
    }
    let space = git.temp_dir()?;
    let scratch = scratch(git, space.path())?;
    copy_patterns(git, &scratch).map_err(|cause| {
        let message = format!("cannot copy {}: {cause}", git.git_dir.join(PATTERNS).display());
        Problem::setup(Cause::TempDir, message, "make it readable for the owner of the tree")
    })?;
    index::update(&scratch, feed)?;
    let cone = format!("core.sparseCheckoutCone={}", is_set(git, "core.sparseCheckoutCone")?);
    let settings = ["-c", "core.sparseCheckout=true", "-c", &cone];
    scratch.check(&[&settings[..], &["sparse-checkout", "reapply"]].concat())?;
    let listed = scratch.check(&[&settings[..], &["ls-files", "-t", "-z"]].concat())?.stdout;
    let skipped = listed.split(|byte| *byte == 0).filter_map(|line| line.strip_prefix(b"S "));
    Ok(skipped.map(|path| OsStr::from_bytes(path).to_owned()).collect())
}

/// Removes the files whose place a left-out folder takes, and drops them from `moving`. A checkout
/// of such a path would write the folder.
pub(super) fn remove_replaced_files(
    git: &Git<'_>,
    moves: &Moves<'_>,
    moving: &mut Vec<&Move>,
) -> Result<(), Problem> {
    let mut folders = BTreeSet::new();
    for change in moves.moving.iter().chain(&moves.staying) {
        if change.is_left_out && change.to.is_some() {
            folders.extend(Path::new(&change.name).ancestors().skip(1));
        }
    }
    let replaced = moving.extract_if(.., |change| folders.contains(Path::new(&change.name)));
    let names: Vec<u8> =
        replaced.flat_map(|change| [change.name.as_bytes(), b"\0"].concat()).collect();
    if !names.is_empty() {
        let args = ["rm", "--quiet", "--force", "--pathspec-from-file=-", "--pathspec-file-nul"];
        git.check_with_input(&args, Some(names))?;
    }
    Ok(())
}

/// Sets the index entries of the paths that are left out, and marks them as absent on purpose. An
/// entry that a kill leaves without its mark differs from the target, and so gets it the next time.
pub(super) fn update_index(git: &Git<'_>, moves: &Moves<'_>) -> Result<(), Problem> {
    let (mut entries, mut names) = (Vec::new(), Vec::new());
    let nothing = "0".repeat(moves.target.id.len());
    for change in moves.moving.iter().chain(&moves.staying).filter(|change| change.is_left_out) {
        match &change.to {
            Some(to) => {
                push_entry(&mut entries, &to.mode, &to.oid, &change.name);
                names.extend([change.name.as_bytes(), b"\0"].concat());
            }
            None => push_entry(&mut entries, "0", &nothing, &change.name),
        }
    }
    index::update(git, entries)?;
    if !names.is_empty() {
        git.check_with_input(&["update-index", "--skip-worktree", "-z", "--stdin"], Some(names))?;
    }
    Ok(())
}

fn is_set(git: &Git<'_>, setting: &str) -> Result<bool, Problem> {
    Ok(git.run(&["config", "--type=bool", "--get", setting])?.text().trim() == "true")
}

fn copy_patterns(from: &Git<'_>, to: &Git<'_>) -> std::io::Result<()> {
    let patterns = from.files().read(&from.git_dir.join(PATTERNS), PATTERNS_BYTES_MAX)?;
    to.files().create_dirs(&to.git_dir.join("info"))?;
    to.files().write(&to.git_dir.join(PATTERNS), &patterns)
}
