//! How git is run: settings and environment that keep it from asking, hooking or working in the
//! background, and what its refusals mean. Never runs anything but git.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use super::{Git, redact};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};
use crate::sys;
use crate::sys::exec::{Done, ExecError, Exit, Job};

/// What every git process of ours is told: no hooks, no background work, no helpers that a tree
/// could bring along, and an end to connections that carry nothing (git-config(1)).
const SETTINGS: &[&str] = &[
    "core.hooksPath=/dev/null",
    "core.fsmonitor=false",
    "core.askPass=",
    "core.quotePath=false",
    "user.name=renew",
    "user.email=renew@localhost",
    "credential.interactive=false",
    "gc.auto=0",
    "maintenance.auto=false",
    "fetch.writeCommitGraph=false",
    "submodule.recurse=false",
    "protocol.ext.allow=never",
    "http.lowSpeedLimit=1000",
    "http.lowSpeedTime=20",
    "advice.detachedHead=false",
];

/// Git checks every object that a remote sends (git-config(1), `fetch.fsckObjects`).
const CHECKS: &[&str] = &["fetch.fsckObjects=true", "transfer.fsckObjects=true"];

/// What of an object is no reason to send back a whole history (git-fsck(1)). Old tools made commits and
/// trees that are odd and harmless. The names in a tree are judged by `names.rs` for the one commit that
/// is to be used: else whoever can push could stop a host for ever, by a commit that is taken back later.
const LET_PASS: &[&str] = &[
    "badDate",
    "badDateOverflow",
    "badEmail",
    "badFilemode",
    "badName",
    "badTagName",
    "badTimezone",
    "duplicateEntries",
    "emptyName",
    "fullPathname",
    "hasDot",
    "hasDotdot",
    "hasDotgit",
    "missingEmail",
    "missingNameBeforeEmail",
    "missingSpaceBeforeDate",
    "missingSpaceBeforeEmail",
    "missingTaggerEntry",
    "multipleAuthors",
    "nulInCommit",
    "nullSha1",
    "treeNotSorted",
    "zeroPaddedDate",
    "zeroPaddedFilemode",
];

/// The commands that change the repository, and lock parts of it meanwhile.
const CHANGING: &[&str] = &["fetch", "checkout", "read-tree", "update-index", "update-ref"];

/// The commands that write files as git checks them out.
const FILLING: &[&str] = &["cat-file", "checkout"];

/// The commands that read objects and write none.
const READING: &[&str] =
    &["cat-file", "config", "diff-index", "diff-tree", "log", "ls-tree", "rev-parse", "show"];

/// The tree owner's own ssh command, told to fail where it would ask: ssh asks on `/dev/tty`,
/// whatever its standard input is. A shell runs this, with ssh's arguments behind it, and only when
/// the remote is reached by ssh.
const SSH: &str = "f() { ssh=$(git config --get core.sshCommand || echo ssh); \
                   eval \"$ssh -o BatchMode=yes -o ConnectTimeout=20 \\\"\\$@\\\"\"; }; f";

/// How a host is told to reach the outside (curl(1)); git gets them as we got them.
const PROXIES: &[&str] =
    &["http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY", "no_proxy", "NO_PROXY"];

impl Git<'_> {
    /// Runs git; a non-zero exit is a result. One that was killed says nothing, neither yes nor no.
    pub(super) fn run<S: AsRef<OsStr>>(&self, args: &[S]) -> Result<Done, Problem> {
        self.run_fed(args, None)
    }

    /// Runs git with something to read.
    pub(super) fn run_fed<S: AsRef<OsStr>>(
        &self,
        args: &[S],
        stdin: Option<Vec<u8>>,
    ) -> Result<Done, Problem> {
        let mut job = self.environment(Job::new("git", self.deadline));
        job = job.arg("-C").arg(&self.top);
        let verb = verb(args);
        let login = self.login(&verb, args)?;
        let own = self.means.settings.iter().chain(login.iter().flat_map(|login| &login.settings));
        for setting in SETTINGS.iter().copied().chain(own.map(String::as_str)) {
            job = job.arg("-c").arg(setting);
        }
        if self.runs_as_root() {
            // Else git would open to a group again what was closed for root's sake.
            job = job.arg("-c").arg("core.sharedRepository=false");
        }
        if FILLING.contains(&verb.as_str()) && self.common_dir().join("lfs/objects").is_dir() {
            // What was fetched comes, and the rest stays a pointer: a checkout never waits for a server.
            job = job.env("GIT_LFS_SKIP_SMUDGE", "0").env("GIT_LFS_SKIP_DOWNLOAD_ERRORS", "1");
            job = job.arg("-c").arg("lfs.url=file:///dev/null");
        }
        if ["fetch", "clone"].contains(&verb.as_str()) {
            job = checking(job);
        }
        job = match login {
            Some(login) => login.enter(job, args),
            None => job.args(args),
        };
        let alternates = self.alternates_for(&verb);
        if !alternates.is_empty() {
            job = job.env("GIT_ALTERNATE_OBJECT_DIRECTORIES", alternates);
        }
        job.stdin = stdin;
        if CHANGING.contains(&verb.as_str()) {
            job.record.clone_from(&self.record);
        }
        job.identity = self.identity;
        let done = self.exec.run(&job).map_err(|error| trouble(&error, args))?;
        match done.exit {
            Exit::Code(_) => Ok(done),
            Exit::Signal(_) => Err(self.failed(args, &done)),
        }
    }

    /// Runs git and takes a non-zero exit for a failure.
    pub(super) fn check<S: AsRef<OsStr>>(&self, args: &[S]) -> Result<Done, Problem> {
        self.check_fed(args, None)
    }

    /// As [`Git::check`], with something to read.
    pub(super) fn check_fed<S: AsRef<OsStr>>(
        &self,
        args: &[S],
        stdin: Option<Vec<u8>>,
    ) -> Result<Done, Problem> {
        let done = self.run_fed(args, stdin)?;
        if done.ok() { Ok(done) } else { Err(self.failed(args, &done)) }
    }

    fn environment(&self, job: Job) -> Job {
        let mut job = job
            .env("PATH", sys::env::search_path())
            .env("HOME", &self.home)
            .env("LANG", "C.UTF-8")
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("SSH_ASKPASS_REQUIRE", "never")
            .env("GIT_SSH_COMMAND", self.means.ssh.as_deref().unwrap_or(SSH))
            .env("GIT_SSH_VARIANT", "ssh")
            .env("GIT_OPTIONAL_LOCKS", "0")
            // An id means what it says, to whoever signed it too (git-replace(1)).
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .env("GIT_LITERAL_PATHSPECS", "1")
            .env("GIT_LFS_SKIP_SMUDGE", "1");
        for name in PROXIES {
            if let Some(value) = sys::env::var(name) {
                job = job.env(name, value);
            }
        }
        for (name, value) in &self.env {
            job = job.env(name, value);
        }
        job
    }

    /// The object stores that a command reads besides the repository's own. Those of submodules are for
    /// looking: what a fetch or a stash found there, it would leave out.
    fn alternates_for(&self, verb: &str) -> OsString {
        let mut stores: Vec<PathBuf> = self.alternates.clone();
        if READING.contains(&verb) {
            stores.extend(self.module_dirs().iter().map(|dir| dir.join("objects")));
        }
        let stores: Vec<OsString> = stores.iter().map(|store| quoted(store)).collect();
        stores.join(OsStr::new(":"))
    }

    /// The problem of a git that said no.
    pub(super) fn failed<S: AsRef<OsStr>>(&self, args: &[S], done: &Done) -> Problem {
        let complaint = redact(&done.complaint());
        let [verb, top] = [verb(args), self.top.display().to_string()];
        if let Some(problem) = self.known_trouble(&verb, &complaint) {
            return problem;
        }
        let how = match done.exit {
            Exit::Code(code) => format!("exit {code}"),
            Exit::Signal(signal) => format!("signal {signal}"),
        };
        Problem::setup(
            Cause::GitFailed,
            format!("git {verb} in {top} failed ({how}): {complaint}"),
            format!("try `git -C {top} {verb}` by hand"),
        )
    }

    /// Complaints of git whose way out is known, whatever it was doing.
    pub(super) fn known_trouble(&self, verb: &str, complaint: &str) -> Option<Problem> {
        let top = self.top.display();
        let failed = |resolution: String| {
            Some(Problem::setup(
                Cause::GitFailed,
                format!("git {verb} in {top} failed: {complaint}"),
                resolution,
            ))
        };
        if GitMessage::UnknownOption.is_in(complaint) {
            // `fetch --no-write-fetch-head` is the youngest option we use.
            let first = complaint.lines().next().unwrap_or_default();
            return Some(Problem::setup(
                Cause::GitTooOld,
                format!("the installed git is too old: git {verb} says {first}"),
                "install git 2.29 or newer (`git --version` tells which one is there)",
            ));
        }
        if GitMessage::DubiousOwnership.is_in(complaint) {
            return failed(format!(
                "let {top} and its .git belong to one user, and run renew as that user or as root"
            ));
        }
        if GitMessage::Locked.is_in(complaint) {
            return Some(Problem::setup(
                Cause::GitLocked,
                format!("git {verb} in {top} failed: {complaint}"),
                "another git works here, or one was killed: if none runs, remove that lock file",
            ));
        }
        self.damage(verb, complaint)
    }
}

/// A path as `GIT_ALTERNATE_OBJECT_DIRECTORIES` takes it when it has a colon in it (git(1)).
fn quoted(path: &Path) -> OsString {
    let text = path.to_string_lossy();
    match text.contains([':', '"', '\\']) {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")).into(),
        false => path.into(),
    }
}

/// Has git check what it is sent.
fn checking(mut job: Job) -> Job {
    for setting in CHECKS {
        job = job.arg("-c").arg(setting);
    }
    for name in LET_PASS {
        job = job.arg("-c").arg(format!("fetch.fsck.{name}=ignore"));
    }
    job
}

/// The command among the arguments: the first that is not a setting.
fn verb<S: AsRef<OsStr>>(args: &[S]) -> String {
    let mut rest = args;
    while let [option, _, more @ ..] = rest
        && option.as_ref() == "-c"
    {
        rest = more;
    }
    rest.first().map(|arg| arg.as_ref().to_string_lossy().into_owned()).unwrap_or_default()
}

fn trouble<S: AsRef<OsStr>>(error: &ExecError, args: &[S]) -> Problem {
    let what = format!("git {}: {error}", verb(args));
    match error {
        ExecError::Cancelled => Problem::interrupted(),
        ExecError::NotFound(_) => Problem::setup(
            Cause::GitMissing,
            "git is not installed",
            "install it (`apt install git`)",
        ),
        ExecError::Deadline(..) => Problem::setup(
            Cause::GitTimeout,
            what,
            "check the network and the git server, or raise timeouts.git",
        ),
        ExecError::Io(..) => Problem::setup(
            Cause::GitFailed,
            what,
            "check memory, disk and process limits of the host",
        ),
        ExecError::TooMuchOutput(_) => Problem::setup(
            Cause::GitTreeTooLarge,
            what,
            "keep in the repository what the stacks need, and no large files",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::verb;

    #[test]
    fn the_command_is_found_behind_settings() {
        assert_eq!(verb(&["-c", "a=b", "-c", "c=d", "fetch", "-c"]), "fetch");
        assert_eq!(verb(&["fetch"]), "fetch");
        assert_eq!(verb::<&str>(&[]), "");
    }
}
