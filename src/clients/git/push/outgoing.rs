//! The repository of the person who pushes: turns its working tree into a commit, and commits into
//! packs. Git runs with that person's environment. Index, files and references never change.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::git::command::exec_problem;
use crate::git::objects::is_id;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::spool;
use renew_base::sys::env;
use renew_base::sys::exec::{Done, Exec, Exit, Job, Redirect};

/// The trailer that marks a commit as a snapshot of a working tree.
pub(in crate::git) const WORKING_TREE_TRAILER: &str = "Renew-Snapshot: true";

/// The author of a snapshot. It names no person, so that everybody makes the same commit of a tree.
pub const WORKING_TREE_AUTHOR: &str = "renew";

/// Time for one git command. Packing a whole history takes longest.
const DEADLINE: Duration = Duration::from_mins(10);

/// The attribute that lets a file ship although it looks like a key (gitattributes(5)).
pub const ALLOW_ATTRIBUTE: &str = "renew-push";

const KEY_NAMES: &[&str] =
    &["id_rsa", "id_dsa", "id_ecdsa", "id_ed25519", ".netrc", ".git-credentials"];
const KEY_ENDINGS: &[&str] = &[".key", ".p12", ".pfx", ".jks", ".keystore", ".ppk"];

/// The first line of a private key of OpenSSL, OpenSSH or OpenPGP, and a key of age.
const KEY_CONTENT: &str = "-----BEGIN [A-Z0-9 ]*PRIVATE KEY|AGE-SECRET-KEY-1[A-Z0-9]{58}";

/// The number of ids on one command line: 65 KB at most.
const BLOBS_PER_SEARCH: usize = 1000;

/// The repository from which a person pushes.
pub struct LocalRepository<'a> {
    exec: &'a dyn Exec,
    top: PathBuf,
    env: Vec<(OsString, OsString)>,
}

/// A commit to push.
#[derive(Debug, Clone)]
pub struct OutgoingCommit {
    /// Its id.
    pub id: String,
    /// The newest regular commit in it: itself, or the parent of a snapshot.
    pub committed: Option<String>,
}

impl<'a> LocalRepository<'a> {
    /// Finds the working tree that `dir` lies in.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn open(dir: &Path, exec: &'a dyn Exec) -> Result<LocalRepository<'a>, Problem> {
        let here = LocalRepository { exec, top: dir.to_path_buf(), env: env::all() };
        let done = here.run(&here.job(&["rev-parse", "--show-toplevel"]))?;
        if !done.ok() {
            let message = format!("cannot push from {}: {}", dir.display(), done.complaint());
            let resolution = "run `renew push` inside the git working tree that is to ship";
            return Err(Problem::setup(Cause::NotARepository, message, resolution));
        }
        Ok(LocalRepository { top: done.text().trim_end_matches('\n').into(), ..here })
    }

    /// Resolves a revision.
    ///
    /// # Errors
    /// Fails if it names no commit.
    pub fn commit(&self, revision: &str) -> Result<OutgoingCommit, Problem> {
        let id = self.resolve(&format!("{revision}^{{commit}}"))?.ok_or_else(|| {
            let message = format!("{} has no commit {revision}", self.top.display());
            Problem::setup(Cause::CommitGone, message, "`git log --oneline` lists its commits")
        })?;
        Ok(OutgoingCommit { committed: Some(id.clone()), id })
    }

    /// Returns a commit with all files that `git add --all` would take: HEAD if that has them, else
    /// a new child of HEAD, signed if `commit.gpgSign` is set. Unless that is signed, it depends on
    /// nothing but its tree and its parent, whoever the operator is.
    ///
    /// # Errors
    /// Fails during an unfinished merge, or when git fails.
    pub fn snapshot(&self, _operator: &str, private_dir: &Path) -> Result<OutgoingCommit, Problem> {
        let tree = self.write_tree(&private_dir.join("index"))?;
        let committed = self.resolve("HEAD")?;
        if let Some(id) = committed.clone()
            && self.resolve(&format!("{id}^{{tree}}"))?.as_ref() == Some(&tree)
        {
            return Ok(OutgoingCommit { id, committed });
        }
        let message = format!("A pushed working tree\n\n{WORKING_TREE_TRAILER}");
        let mut job =
            self.job(&["-c", "i18n.commitEncoding=UTF-8", "commit-tree", "-m", &message, &tree]);
        job = job.args(committed.iter().flat_map(|parent| ["-p", parent]));
        let signs = self.run(&self.job(&["config", "--type=bool", "commit.gpgSign"]))?;
        let roles = if signs.stdout == b"true\n" {
            // The committer stays as configured: gpg finds the key by it, and its date stops replays.
            job = job.arg("--gpg-sign");
            &["AUTHOR"][..]
        } else {
            &["AUTHOR", "COMMITTER"]
        };
        let date = match &committed {
            Some(parent) => self.text(&self.job(&[
                "show",
                "-s",
                "--no-show-signature",
                "--format=%ct",
                parent,
                "--",
            ]))?,
            None => "0".to_owned(),
        };
        for role in roles {
            job = job
                .env(format!("GIT_{role}_NAME"), WORKING_TREE_AUTHOR)
                .env(format!("GIT_{role}_EMAIL"), "");
            job = job.env(format!("GIT_{role}_DATE"), format!("@{date} +0000"));
        }
        Ok(OutgoingCommit { id: self.text(&job)?, committed })
    }

    /// Returns true if two signed snapshots differ only in their signatures and their committers.
    pub fn are_twins(&self, one: &str, other: &str) -> Result<bool, Problem> {
        let essence = |id: &str| {
            let text = self.text(&self.job(&["cat-file", "commit", id]))?;
            let is_signed_tree = text.contains("\ngpgsig") && text.ends_with(WORKING_TREE_TRAILER);
            Ok::<_, Problem>(
                text.split("\ncommitter ").next().filter(|_| is_signed_tree).map(str::to_owned),
            )
        };
        let first = essence(one)?;
        Ok(first.is_some() && first == essence(other)?)
    }

    /// Stages everything in a copy of the index. The copy keeps the time of the original, by which git
    /// finds edits made in the same instant (Documentation/technical/racy-git.txt).
    fn write_tree(&self, copy: &Path) -> Result<String, Problem> {
        if !self.text(&self.job(&["ls-files", "--unmerged"]))?.is_empty() {
            let message = format!("{} has unresolved conflicts", self.top.display());
            let resolution = "resolve them, or push a commit with --commit";
            return Err(Problem::setup(Cause::Unmerged, message, resolution));
        }
        let index = self.top.join(self.text(&self.job(&["rev-parse", "--git-path", "index"]))?);
        if index.exists() {
            spool::copy_with_time(&index, copy).map_err(|cause| {
                let message = format!("cannot copy {}: {cause}", index.display());
                Problem::setup(Cause::TempDir, message, "free some space, or set TMPDIR")
            })?;
        }
        self.text(&self.job(&["add", "--all"]).env("GIT_INDEX_FILE", copy))?;
        self.text(&self.job(&["write-tree"]).env("GIT_INDEX_FILE", copy))
    }

    /// Lists the files of a commit that look like private keys and lack [`ALLOW_ATTRIBUTE`].
    ///
    /// # Errors
    /// When git fails.
    pub fn key_files(&self, id: &str) -> Result<BTreeSet<String>, Problem> {
        let mut found: BTreeSet<String> =
            self.changed_files(id, None)?.into_iter().filter(|path| is_key_name(path)).collect();
        for hit in self.search_for_keys(&[id])? {
            found.extend(hit.split_once(':').map(|(_, path)| path.to_owned()));
        }
        self.without_allowed(found)
    }

    /// Like [`LocalRepository::key_files`], for the earlier commits that a pack of `id` on `bases`
    /// carries. Commits that a remote has are published already, and are not searched.
    ///
    /// # Errors
    /// When git fails.
    pub fn earlier_key_files(
        &self,
        id: &str,
        bases: &[String],
    ) -> Result<BTreeSet<String>, Problem> {
        let list = self.job(&["rev-list", &format!("{id}^@"), "--not", "--remotes"]).args(bases);
        let (commits, mut found) = (self.text(&list)?, BTreeSet::new());
        if commits.is_empty() {
            return Ok(found);
        }
        for files in self.written_files(commits)?.chunks(BLOBS_PER_SEARCH) {
            let blobs: Vec<&str> = files.iter().map(|(blob, _)| blob.as_str()).collect();
            let hits = self.search_for_keys(&blobs)?;
            let keys = files.iter().filter(|(blob, path)| is_key_name(path) || hits.contains(blob));
            found.extend(keys.map(|(_, path)| path.clone()));
        }
        self.without_allowed(found)
    }

    /// Lists blob and path of the regular files that the `commits`, one a line, add or change.
    fn written_files(&self, commits: String) -> Result<Vec<(String, String)>, Problem> {
        let mut job =
            self.job(&["diff-tree", "--stdin", "--root", "--no-commit-id", "-r", "-m", "-z"]);
        job.stdin = Some((commits + "\n").into_bytes());
        let (listed, mut files) = (self.text(&job)?, Vec::new());
        let mut fields = listed.split('\0');
        while let Some((change, path)) = fields.next().zip(fields.next()) {
            if let [_, "100644" | "100755", _, blob, _] = change.split(' ').collect::<Vec<_>>()[..]
            {
                files.push((blob.to_owned(), path.to_owned()));
            }
        }
        Ok(files)
    }

    /// Searches commits or blobs for private keys. A hit is `COMMIT:PATH`, or the id of a blob.
    fn search_for_keys(&self, objects: &[&str]) -> Result<Vec<String>, Problem> {
        let search = self.job(&["grep", "--no-color", "-l", "-z", "-E", "-e", KEY_CONTENT]);
        let search = search.arg("--no-recurse-submodules").args(objects).arg("--");
        let done = self.run(&search)?;
        if !matches!(done.exit, Exit::Code(0 | 1)) {
            return Err(self.failed(&search, &done));
        }
        Ok(done.text().split_terminator('\0').map(str::to_owned).collect())
    }

    /// Drops the paths that have [`ALLOW_ATTRIBUTE`].
    fn without_allowed(&self, mut found: BTreeSet<String>) -> Result<BTreeSet<String>, Problem> {
        if found.is_empty() {
            return Ok(found);
        }
        let mut job = self.job(&["check-attr", "-z", "--stdin", ALLOW_ATTRIBUTE]);
        job.stdin = Some(found.iter().flat_map(|path| path.bytes().chain([0])).collect());
        for record in self.text(&job)?.split('\0').collect::<Vec<_>>().chunks(3) {
            if let [path, _, "set"] = record {
                found.remove(*path);
            }
        }
        Ok(found)
    }

    /// Lists the paths in which the commit `id` differs from `base`; without a base, all of them.
    ///
    /// # Errors
    /// When git fails.
    pub fn changed_files(&self, id: &str, base: Option<&str>) -> Result<Vec<String>, Problem> {
        let job = match base {
            Some(base) => self.job(&["diff-tree", "-r", "-z", "--name-only", base, id]),
            None => self.job(&["ls-tree", "-r", "-z", "--name-only", id]),
        };
        Ok(self.text(&job)?.split_terminator('\0').map(str::to_owned).collect())
    }

    /// Returns those of the commits `offered` that this repository has, without their ancestors. The
    /// offer comes from a host, so everything in it but ids is ignored.
    ///
    /// # Errors
    /// When git fails.
    pub fn common_bases(&self, offered: &[String]) -> Result<Vec<String>, Problem> {
        let mut job = self.job(&["cat-file", "--batch-check=%(objecttype) %(objectname)"]);
        let ids = offered.iter().filter(|id| is_id(id));
        job.stdin = Some(ids.flat_map(|id| id.bytes().chain(*b"\n")).collect());
        let listed = self.text(&job)?;
        let known: Vec<String> = listed
            .lines()
            .filter_map(|line| line.strip_prefix("commit "))
            .map(Into::into)
            .collect();
        if known.len() < 2 {
            return Ok(known);
        }
        let newest = self.text(&self.job(&["merge-base", "--independent"]).args(known))?;
        Ok(newest.lines().map(str::to_owned).collect())
    }

    /// Writes a thin pack with everything that the commit `id` adds to `bases` into the new file `to`.
    ///
    /// # Errors
    /// When git fails.
    pub fn pack(&self, id: &str, bases: &[String], to: &Path) -> Result<(), Problem> {
        // `--shallow` also uses a base that is no ancestor, such as the previous snapshot.
        let mut job = self.job(&["pack-objects", "--revs", "--thin", "--shallow", "--stdout"]);
        job = job.args(["--delta-base-offset", "--quiet"]);
        let excluded: String = bases.iter().map(|base| format!("^{base}\n")).collect();
        job.stdin = Some(format!("{id}\n{excluded}").into_bytes());
        job.redirect = Some(Redirect::OutputTo(to.to_path_buf()));
        self.text(&job).map(drop)
    }

    fn resolve(&self, revision: &str) -> Result<Option<String>, Problem> {
        let done = self.run(&self.job(&["rev-parse", "--quiet", "--verify", revision]))?;
        Ok(Some(done.text().trim().to_owned()).filter(|id| done.ok() && is_id(id)))
    }

    fn job(&self, args: &[&str]) -> Job {
        let job =
            Job { env: self.env.clone(), cwd: Some(self.top.clone()), ..Job::new("git", DEADLINE) };
        // A pack ignores replacements (git-replace(1)), so the search for keys has to as well.
        job.env("PATH", env::search_path()).env("GIT_NO_REPLACE_OBJECTS", "1").args(args)
    }

    fn run(&self, job: &Job) -> Result<Done, Problem> {
        self.exec.run(job).map_err(|error| exec_problem(&error, &verb(job)))
    }

    /// Returns the output of a command that has to succeed.
    fn text(&self, job: &Job) -> Result<String, Problem> {
        let done = self.run(job)?;
        if !done.ok() {
            return Err(self.failed(job, &done));
        }
        Ok(done.text().trim_end_matches('\n').to_owned())
    }

    fn failed(&self, job: &Job, done: &Done) -> Problem {
        let (verb, top) = (verb(job), self.top.display());
        let message = format!("git {verb} in {top} failed: {}", done.complaint());
        Problem::setup(Cause::GitFailed, message, "check that `git commit` works there")
    }
}

fn verb(job: &Job) -> String {
    crate::git::command::verb(&job.args)
}

fn is_key_name(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path).to_ascii_lowercase();
    KEY_NAMES.contains(&name.as_str()) || KEY_ENDINGS.iter().any(|ending| name.ends_with(ending))
}
