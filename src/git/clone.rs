//! The first clone of a repository whose tree does not exist yet. It appears whole or not at all, and
//! never over what is there.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::remote_url::check_url;
use super::settings::check_way_to_tree;
use super::unreachable::no_such_branch;
use super::{Access, Git, Listing, Move, Moves, access, owner_of};
use crate::problem::foreign::git::{GitMessage, lacks_branch};
use crate::problem::{Cause, Problem};
use crate::sys::exec::Exec;
use crate::sys::files::Files;
use crate::sys::temp::TempDir;
use crate::sys::trust;

/// What is cloned.
#[derive(Debug, Clone, Copy)]
pub struct Source<'s> {
    /// The address of the repository.
    pub url: &'s str,
    /// The name that the remote gets.
    pub remote: &'s str,
    /// The branch that is checked out; no other is fetched.
    pub branch: &'s str,
}

impl<'a> Git<'a> {
    /// Clones into `dir`, which is not there, or is in no git tree. It is made beside and put into
    /// place with one rename: an interrupted clone leaves nothing of the tree.
    ///
    /// A folder that is there keeps its owner and what is in it: it gets the git directory, then
    /// every file of the branch, unless one of its own is in the way of one. A new folder is ours.
    /// `may_come` judges what the branch has before any file of it is written.
    ///
    /// # Errors
    /// When the address is not acceptable, the remote cannot be reached or refuses, the branch is
    /// not there, `dir` is in a repository already, or a file in it is in the way; or the disk says
    /// no.
    pub fn clone_to(
        source: &Source<'_>,
        dir: &Path,
        access: &Access,
        may_come: &dyn Fn(&Listing) -> Result<(), Problem>,
        deadline: Duration,
        exec: &'a dyn Exec,
    ) -> Result<Git<'a>, Problem> {
        check_url(source.url)?;
        let is_there = dir.exists();
        let (identity, home) = if is_there { owner_of(dir)? } else { (None, trust::home()) };
        check_way_to_tree(dir, identity)?;
        let beside =
            beside(dir, is_there, Files::of(identity)).map_err(|cause| cannot_make(dir, &cause))?;
        let temp = beside.path().to_path_buf();
        let mut git = Git {
            exec,
            deadline,
            git_dir: temp.clone(),
            top: temp,
            base: PathBuf::new(),
            env: Vec::new(),
            identity,
            home,
            means: access::Means::default(),
            distrust: None,
            record: None,
            alternates: Vec::new(),
            submodules: None,
        };
        git.means = git.means_for(source.url, access)?;
        match is_there {
            true => git.clone_around(source, dir, may_come)?,
            false => git.clone_anew(source, dir, may_come)?,
        }
        let opened = Git::open(dir, deadline, exec)?;
        Ok(Git { means: git.means, ..opened })
    }

    /// The same git, as the same user, for a repository that it made in `top`. Who owns that path by now is not
    /// asked: the user could have put a link to somebody else's there.
    pub(super) fn moved_to(&self, top: &Path) -> Self {
        Git { top: top.to_path_buf(), git_dir: top.join(".git"), ..self.clone() }
    }

    fn clone_anew(
        &self,
        source: &Source<'_>,
        dir: &Path,
        may_come: &dyn Fn(&Listing) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        let made = self.run_clone(source, may_come)?;
        let fresh = self.moved_to(&made);
        let fill = ["-c", "core.fsync=all", "read-tree", "--reset", "-u", "HEAD"];
        let done = fresh.run(&fill)?;
        // Files whose filter fails are looked after by the first move of the tree, as ever.
        if !done.ok() && !GitMessage::SmudgeFailed.is_in(&done.complaint()) {
            return Err(fresh.failed(&fill, &done));
        }
        put(self.files(), &made, dir).map_err(|cause| cannot_make(dir, &cause))
    }

    /// Only the git directory is put into place, in one step; a run that is killed after it finds a
    /// tree whose files are missing, and brings them.
    fn clone_around(
        &self,
        source: &Source<'_>,
        dir: &Path,
        may_come: &dyn Fn(&Listing) -> Result<(), Problem>,
    ) -> Result<(), Problem> {
        if fs::canonicalize(dir).is_ok_and(|real| super::find(&real).is_some()) {
            return Err(Problem::setup(
                Cause::RepoDir,
                format!("{} is in a repository already", dir.display()),
                "remove repo.url, or correct repo.dir",
            ));
        }
        let made = self.run_clone(source, may_come)?;
        put(self.files(), &made.join(".git"), &dir.join(".git"))
            .map_err(|cause| cannot_make(dir, &cause))?;
        let git = self.moved_to(dir);
        let standing = git.standing(source.remote, source.branch)?;
        let differences = git.differences(&standing.head)?;
        let moving: Vec<&Move> = differences.iter().collect();
        let target = &standing.head;
        let moves = Moves { from: &standing, target, moving, held: Vec::new(), save_as: "clone" };
        git.follow(&moves)?;
        Ok(())
    }

    /// Clones without any file of the branch, once it may come.
    fn run_clone(
        &self,
        source: &Source<'_>,
        may_come: &dyn Fn(&Listing) -> Result<(), Problem>,
    ) -> Result<PathBuf, Problem> {
        let made = self.top.join("tree");
        let name = made.to_string_lossy().into_owned();
        let fixed = [
            // What the rename shows must be on disk, references and index too.
            "-c",
            "core.fsync=all",
            "clone",
            "--quiet",
            "--single-branch",
            "--no-tags",
            "--no-recurse-submodules",
            "--template=",
            "--no-checkout",
            "--origin",
            source.remote,
            "--branch",
            source.branch,
        ];
        let done = self.run(&[&fixed[..], &["--", source.url, &name]].concat())?;
        if done.ok() {
            let fresh = self.moved_to(&made);
            let standing = fresh.standing(source.remote, source.branch)?;
            may_come(&fresh.list(&standing.head.tree)?)?;
            return Ok(made);
        }
        if lacks_branch(&done.complaint(), source.branch) {
            return Err(no_such_branch(&super::redact(source.url), source.branch));
        }
        let problem = self.unreachable(&super::redact(source.url), source.branch, &done);
        let resolution = match (&problem.cause, &self.means.hint) {
            (Cause::GitFetch, _) => "check repo.url, the network and the git server".to_owned(),
            (Cause::GitAuth, None) => format!(
                "let `git ls-remote {}` work without a question as the user that renew runs as, or \
                 set repo.ssh_key_file or repo.token_file",
                super::redact(source.url)
            ),
            _ => return Err(problem),
        };
        Err(problem.mended_by(resolution))
    }
}

/// Makes a temporary folder on the file system of `dir`.
fn beside(dir: &Path, is_there: bool, files: Files) -> io::Result<TempDir> {
    let name = dir.file_name().ok_or_else(|| io::Error::other("it has no name"))?;
    let parent = dir.parent().ok_or_else(|| io::Error::other("it has no parent folder"))?;
    files.create_dirs(parent)?;
    // A folder that is there may be a file system of its own.
    let around = if is_there { dir } else { parent };
    TempDir::create_with_parent(
        files,
        &around.join(format!(".{}.renew-clone", name.to_string_lossy())),
    )
}

fn put(files: Files, from: &Path, to: &Path) -> io::Result<()> {
    files.rename(from, to)?;
    files.sync_dir(to.parent().unwrap_or(to))
}

fn cannot_make(dir: &Path, cause: &io::Error) -> Problem {
    Problem::setup(
        Cause::RepoDir,
        format!("cannot make a clone in {}: {cause}", dir.display()),
        "check that folder and the disk, or correct repo.dir",
    )
}
