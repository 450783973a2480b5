//! The attributes that a tree gives its files, and the conversions that follow from them.
//!
//! Before 2.43 git reads attributes only from the working tree, which may be at another commit. So
//! it gets a temporary working tree that has nothing but the attribute files of the tree.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::git::handle::Git;
use crate::git::worktree::index::PATHS_MAX;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::exec::{Done, Redirect};

/// The name of a file with attributes (gitattributes(5)).
pub(in crate::git) const FILE: &str = ".gitattributes";

/// Shell code that takes a filter back to the real working tree, where its script or key may lie.
const RETURN: &str =
    r#"cd "$RENEW_WORK_TREE" || exit; GIT_WORK_TREE=$RENEW_WORK_TREE; unset GIT_INDEX_FILE;"#;

/// The attributes of some paths of a tree.
pub(in crate::git) struct Attributes<'a> {
    git: Git<'a>,
    paths: Vec<&'a OsStr>,
    /// The arguments that put [`RETURN`] before each filter.
    filters: Vec<OsString>,
    dir: TempDir,
}

impl<'a> Attributes<'a> {
    /// Reads the attribute files that can apply to `paths`.
    ///
    /// # Errors
    /// When git fails, or the temporary folder cannot be written.
    pub fn of(git: &Git<'a>, tree: &str, paths: Vec<&'a OsStr>) -> Result<Self, Problem> {
        let dir = git.temp_dir()?;
        write_rules(git, tree, FILE, &paths, dir.path())?;
        let variables = [
            ("RENEW_WORK_TREE", git.top.clone()),
            ("GIT_DIR", git.git_dir.clone()),
            ("GIT_WORK_TREE", dir.path().to_path_buf()),
            // Git looks for a missing attribute file in the index. No tree has this name.
            ("GIT_INDEX_FILE", dir.path().join(".git")),
        ];
        let (filters, mut git) = (returning_filters(git)?, git.clone());
        git.env.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        Ok(Attributes { git, paths, filters, dir })
    }

    /// Looks attributes up for all paths, as records of `PATH\0ATTRIBUTE\0VALUE\0`.
    ///
    /// # Errors
    /// When git fails.
    pub fn look_up(&self, names: &[&str]) -> Result<String, Problem> {
        let feed = self.paths.iter().flat_map(|path| [path.as_bytes(), b"\0"].concat()).collect();
        let args = [&["check-attr", "-z", "--stdin"], names].concat();
        Ok(self.git.check_with_input(&args, Some(feed))?.text())
    }

    /// Converts the blob `oid` as a checkout at `path` does. A failed filter is a non-zero exit.
    ///
    /// # Errors
    /// When git cannot be run, or the filter hangs.
    pub fn convert(&self, path: &OsStr, oid: &str, to: Option<Redirect>) -> Result<Done, Problem> {
        let mut named = OsString::from("--path=");
        named.push(path);
        let command = ["cat-file".into(), "--filters".into(), named, oid.into()];
        // This command reads attribute files from the folder in which it starts.
        let git = Git { top: self.dir.path().to_path_buf(), redirect: to, ..self.git.clone() };
        git.run(&[&self.filters[..], &command].concat())
    }
}

/// Writes the tree's files of this `name` below `root`, from all folders above `paths`.
pub(in crate::git) fn write_rules(
    git: &Git<'_>,
    tree: &str,
    name: &str,
    paths: &[&OsStr],
    root: &Path,
) -> Result<(), Problem> {
    for some in rules_above(name, paths).chunks(PATHS_MAX) {
        write_files(git, tree, some, root)?;
    }
    Ok(())
}

/// Returns true if git has both commits, and they differ in an attribute file that can apply to `paths`.
pub(in crate::git) fn differ(
    git: &Git<'_>,
    one: &str,
    other: &str,
    paths: &[&OsStr],
) -> Result<bool, Problem> {
    for some in rules_above(FILE, paths).chunks(PATHS_MAX) {
        let mut args =
            Vec::from(["diff-tree", "-r", "--name-only", one, other, "--"].map(OsStr::new));
        args.extend(some.iter().map(|file| file.as_os_str()));
        if !git.run(&args)?.stdout.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The places for files of this `name` in all folders above `paths`.
fn rules_above(name: &str, paths: &[&OsStr]) -> Vec<PathBuf> {
    let folders = paths.iter().flat_map(|path| Path::new(path).ancestors().skip(1));
    Vec::from_iter(BTreeSet::from_iter(folders.map(|folder| folder.join(name))))
}

/// Writes those `files` below `root` that are regular files in the tree.
fn write_files(git: &Git<'_>, tree: &str, files: &[PathBuf], root: &Path) -> Result<(), Problem> {
    let mut args = Vec::from(["ls-tree", "-z", tree, "--"].map(OsStr::new));
    args.extend(files.iter().map(|file| file.as_os_str()));
    for record in git.check(&args)?.text().split_terminator('\0') {
        let Some((head, path)) = record.split_once('\t') else { continue };
        let ["100644" | "100755", _, oid] = head.split(' ').collect::<Vec<_>>()[..] else {
            continue;
        };
        let (place, content) = (root.join(path), git.content_of(oid)?);
        let folder = git.files().create_dirs(place.parent().unwrap_or(root));
        folder.and_then(|()| git.files().write(&place, &content)).map_err(|cause| {
            let message = format!("cannot write {}: {cause}", place.display());
            Problem::setup(Cause::TempDir, message, "free space there, or set TMPDIR")
        })?;
    }
    Ok(())
}

fn returning_filters(git: &Git<'_>) -> Result<Vec<OsString>, Problem> {
    let found = git.run(&["config", "-z", "--get-regexp", r"^filter\..*\.(smudge|process)$"])?;
    let mut args = Vec::new();
    for (name, command) in found.text().split('\0').filter_map(|one| one.split_once('\n')) {
        // An empty command turns off the one of an earlier file.
        let before = if command.is_empty() { "" } else { RETURN };
        args.extend(["-c".into(), format!("{name}={before}{command}").into()]);
    }
    Ok(args)
}
