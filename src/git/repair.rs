//! A damaged repository, as power loss leaves it: what can be had from the remote again is added.
//! Never removes an object of which there is no good copy, a reference that says something, or a file
//! of the working tree.

use std::fs;
use std::io;
use std::path::Path;

use super::{Git, is_id};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};
use crate::sys::files::Files;
use crate::sys::temp::TempDir;

impl Git<'_> {
    /// Does some work. When it is stopped by damage, fetches the branch anew into a place beside,
    /// adds its objects to the repository, and does the work once more. The caller holds
    /// `renew.lock`.
    ///
    /// # Errors
    /// What the work says; `git_corrupt` with the commands to run when it is stopped again.
    pub fn past_damage<T>(
        &self,
        remote: &str,
        branch: &str,
        mut work: impl FnMut(&Self) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let problem = match work(self) {
            Err(problem) if problem.cause == Cause::GitCorrupt => problem,
            outcome => return outcome,
        };
        log::warn!("{}; fetching {branch} anew beside it", problem.message);
        self.mend(remote, branch).map_err(|mending| {
            let why = &mending.message;
            let message = format!("{}; it could not be mended: {why}", problem.message);
            problem.clone().saying(message)
        })?;
        log::warn!("added what {remote} has of {branch} to {}", self.top.display());
        work(self)
    }

    fn mend(&self, remote: &str, branch: &str) -> Result<(), Problem> {
        let common = self.common_dir();
        let fail = |cause: io::Error| {
            Problem::setup(
                Cause::GitFailed,
                format!("cannot write in {}: {cause}", common.display()),
                "check the disk",
            )
        };
        // Before anything is made: a repository that is not believed is not mended either.
        self.may_ask()?;
        let files = self.files();
        let place = TempDir::create_with_parent(files, &common.join("renew-mend")).map_err(fail)?;
        let fresh = self.fetch_anew(place.path(), &common, remote, branch)?;
        let all = ["cat-file", "--batch-all-objects", "--batch-check=%(objectname)"];
        let known = fresh.check(&all)?.text();
        let objects = common.join("objects");
        add_packs(files, &fresh.git_dir.join("objects/pack"), &objects.join("pack"))
            .map_err(fail)?;
        for id in known.lines().filter(|id| is_id(id)) {
            // The pack that just came has it, checked; a loose copy may be the damaged one.
            let loose = objects.join(&id[..2]).join(&id[2..]);
            // Few of them are loose, and each call in the name of another user costs a thread.
            if loose.symlink_metadata().is_ok() {
                let _ = files.remove(&loose);
            }
        }
        let tracking = common.join("refs/remotes").join(remote).join(branch);
        if fs::metadata(&tracking).is_ok_and(|meta| meta.len() == 0) {
            // It says nothing, and the next fetch writes it.
            files.remove(&tracking).map_err(fail)?;
        }
        self.mend_damaged_index()
    }

    /// Fetches all of the branch into a fresh repository that has the settings of this one.
    fn fetch_anew(
        &self,
        dir: &Path,
        common: &Path,
        remote: &str,
        branch: &str,
    ) -> Result<Self, Problem> {
        let fresh = self.moved_to(dir);
        fresh.check(&["init", "--quiet", "--template=", "."])?;
        let (files, config) = (self.files(), fresh.git_dir.join("config"));
        let linked =
            files.remove(&config).and_then(|()| files.link(&common.join("config"), &config));
        linked.map_err(|cause| {
            Problem::setup(
                Cause::GitFailed,
                format!("cannot link to {}: {cause}", common.join("config").display()),
                "check the disk",
            )
        })?;
        // One pack: its objects are checked on the way in, and it is found before loose objects.
        let keep = ["-c", "fetch.unpackLimit=1", "-c", "core.fsync=all"];
        let args = ["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--", remote];
        let refspec = format!("+refs/heads/{branch}:refs/remotes/{remote}/{branch}");
        let done = fresh
            .run(&[&keep[..], &args, &[&refspec]].concat())
            .map_err(|problem| fresh.naming(remote, problem))?;
        match done.ok() {
            true => Ok(fresh),
            false => Err(fresh.unreachable(&fresh.called(remote), branch, &done)),
        }
    }

    /// Sets an index that git cannot read aside, and makes one of what is checked out.
    fn mend_damaged_index(&self) -> Result<(), Problem> {
        if self.run(&["ls-files", "-z", "--", "."])?.ok() {
            return Ok(());
        }
        let index = self.git_dir.join("index");
        // Nothing to set aside is fine: then it is missing.
        let _ = self.files().rename(&index, &self.git_dir.join("index.damaged"));
        self.check(&["read-tree", "HEAD"])?;
        Ok(())
    }

    /// The problem of damage, if a complaint is about some.
    pub(super) fn damage(&self, verb: &str, complaint: &str) -> Option<Problem> {
        GitMessage::Corrupt.is_in(complaint).then(|| self.damaged(verb, complaint))
    }

    /// The problem of damage, with the way out by hand.
    pub(super) fn damaged(&self, verb: &str, complaint: &str) -> Problem {
        let top = self.top.display();
        let complaint: Vec<&str> = complaint.lines().take(3).collect();
        Problem::setup(
            Cause::GitCorrupt,
            format!("the repository in {top} is damaged: git {verb}: {}", complaint.join(", ")),
            format!(
                "as the owner of the tree: `git clone --no-checkout URL {top}.new`, \
                 `mv {top}/.git {top}/.git.damaged`, `mv {top}.new/.git {top}/.git`, \
                 `git -C {top} reset`; files stay as they are, and refs/renew/saved in .git.damaged"
            ),
        )
    }
}

/// Moves packs over; a pack counts from the moment that its `.idx` is there.
fn add_packs(files: Files, from: &Path, to: &Path) -> io::Result<()> {
    files.create_dirs(to)?;
    let mut packs = files.list(from)?;
    packs.sort_by_key(|path| path.extension().is_some_and(|ext| ext == "idx"));
    for pack in packs {
        if let Some(name) = pack.file_name() {
            files.rename(&pack, &to.join(name))?;
        }
    }
    files.sync_dir(to)
}
