//! Runs git without prompts, hooks or background work, and turns its failures into problems. Never
//! runs another program.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::handle::Git;
use super::objects::packs;
use super::redact;
use super::remote::login;
use super::remote::login::Login;
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Cause, MEND_DISK, Problem, Trouble, free_space};
use renew_base::sys;
use renew_base::sys::exec::{Done, ExecError, Exit, Job, Output, Progress};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// Settings of every git process: no hook files, no background work, no helpers that a tree could
/// supply, and a timeout for stalled connections (git-config(1)).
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
    // With a sparse index, commands that only read write tree objects, and `diff-index` of git 2.47
    // aborts where a folder that is left out becomes a file. The set of files stays the same.
    "index.sparse=false",
    // Objects, references and the index outlast a power cut. `flush.rs` does the rest.
    "core.fsync=all",
    // Larger files are streamed. By default git holds one of up to 512 MiB in memory.
    "core.bigFileThreshold=8m",
];

/// Git checks every object that a remote sends (git-config(1), `fetch.fsckObjects`), and keeps them
/// in one pack. Unpacking would also update the times of objects that the repository has.
const CHECKS: &[&str] =
    &["fetch.fsckObjects=true", "transfer.fsckObjects=true", "fetch.unpackLimit=1"];

/// The variable that says how a new repository stores references. Git 3 would take a reftable, which
/// renew cannot repair and an older git cannot read. Unlike `--ref-format`, it suits every version.
pub(super) const REF_FORMAT: &str = "GIT_DEFAULT_REF_FORMAT";

/// The time for which a download may go on while data arrives.
pub const DOWNLOAD_MAX: Duration = Duration::from_hours(1);

/// Findings of git-fsck(1) that do not fail a fetch. Old tools made odd but harmless commits and
/// trees. `names.rs` checks the names in the target commit only: otherwise one bad commit, even a
/// reverted one, would stop a host for ever.
pub(super) const IGNORED_FINDINGS: &[&str] = &[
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
const CHANGING: &[&str] = &[
    "fetch",
    "checkout",
    "checkout-index",
    "read-tree",
    "repack",
    "rm",
    "update-index",
    "update-ref",
];

/// The commands that talk to a server.
const CONTACTING: &[&str] = &["clone", "fetch", "lfs", "ls-remote"];

/// The commands that write files as git checks them out.
const FILLING: &[&str] = &["cat-file", "checkout", "checkout-index"];

/// The commands that read objects and write none.
const READING: &[&str] =
    &["cat-file", "config", "diff-index", "diff-tree", "log", "ls-tree", "rev-parse", "show"];

/// The tree owner's ssh command, set to fail instead of prompting: ssh prompts on `/dev/tty`
/// regardless of its standard input. For an ssh remote, a shell runs this with ssh's arguments
/// appended.
const SSH: &str = "f() { ssh=$(git config --get core.sshCommand || echo ssh); \
                   eval \"$ssh -o BatchMode=yes -o ConnectTimeout=20 \\\"\\$@\\\"\"; }; f";

impl Git<'_> {
    /// Runs git. A non-zero exit is a result; death by a signal is an error.
    pub(super) fn run<S: AsRef<OsStr>>(&self, args: &[S]) -> Result<Done, Problem> {
        self.run_with_input(args, None)
    }

    /// Like [`Git::run`], with standard input.
    pub(super) fn run_with_input<S: AsRef<OsStr>>(
        &self,
        args: &[S],
        stdin: Option<Vec<u8>>,
    ) -> Result<Done, Problem> {
        let done = self.execute(args, &Job { stdin, ..self.job(args)? })?;
        match done.exit {
            Exit::Code(_) => Ok(done),
            Exit::Signal(_) => Err(self.failed(args, &done)),
        }
    }

    /// Returns the end of the object that a command prints, however large that is. A failure does not
    /// quote git, whose complaint is mixed with the content.
    pub(super) fn tail_of(&self, args: &[&str]) -> Result<String, Problem> {
        let done = self.execute(args, &Job { output: Output::Together, ..self.job(args)? })?;
        match done.exit {
            Exit::Code(0) => Ok(done.complaint()),
            Exit::Code(_) => Err(self.damaged(&verb(args), "an object cannot be read")),
            Exit::Signal(_) => Err(self.failed(args, &Done { stderr: Vec::new(), ..done })),
        }
    }

    fn execute<S: AsRef<OsStr>>(&self, args: &[S], job: &Job) -> Result<Done, Problem> {
        let (verb, began) = (verb(args), SystemClock::default().now().timestamp());
        let done = self.exec.run(job);
        if ["fetch", "repack"].contains(&verb.as_str()) {
            let has_failed = !done.as_ref().is_ok_and(Done::ok);
            packs::remove_unfinished(self, if has_failed { began } else { i64::MAX });
        }
        done.map_err(|error| match (exec_problem(&error, &verb), error) {
            (problem, ExecError::Deadline(_, limit, _))
                if job.progress.is_some() && limit < DOWNLOAD_MAX =>
            {
                problem.with_message(format!("git {verb} got no data for {} s", limit.as_secs()))
            }
            (problem, _) => problem,
        })
    }

    /// Describes the process for a command.
    fn job<S: AsRef<OsStr>>(&self, args: &[S]) -> Result<Job, Problem> {
        let mut job = self.environment(Job::new("git", self.deadline));
        job = job.arg("-C").arg(&self.top);
        let verb = verb(args);
        let login = self.login(&verb, args)?;
        let own =
            self.credentials.settings.iter().chain(login.iter().flat_map(|login| &login.settings));
        for setting in SETTINGS.iter().copied().chain(own.map(String::as_str)) {
            job = job.arg("-c").arg(setting);
        }
        if self.runs_as_root() {
            // Otherwise git would make files group-writable again, which root cannot trust.
            job = job.arg("-c").arg("core.sharedRepository=false");
        }
        if FILLING.contains(&verb.as_str()) && self.common_dir().join("lfs/objects").is_dir() {
            // Write the large files that were fetched, and leave pointers for the rest: a checkout
            // never waits for a server.
            job = job.env("GIT_LFS_SKIP_SMUDGE", "0").env("GIT_LFS_SKIP_DOWNLOAD_ERRORS", "1");
            job = job.arg("-c").arg("lfs.url=file:///dev/null");
        }
        if ["fetch", "clone"].contains(&verb.as_str()) {
            job = with_object_checks(job);
        }
        job = match login {
            Some(login) => login.add_args(job, args),
            None => job.args(args),
        };
        let alternates = self.alternates_for(&verb);
        if !alternates.is_empty() {
            job = job.env("GIT_ALTERNATE_OBJECT_DIRECTORIES", alternates);
        }
        job.redirect.clone_from(&self.redirect);
        if CHANGING.contains(&verb.as_str()) {
            job.record.clone_from(&self.record);
        }
        job.identity = self.identity;
        let folder = self.download_folder(&verb, args).filter(|_| !self.has_fixed_deadline);
        job.progress = folder.map(|folder| Progress { folder, limit: DOWNLOAD_MAX });
        Ok(job)
    }

    /// The folder that grows while a command downloads.
    fn download_folder<S: AsRef<OsStr>>(&self, verb: &str, args: &[S]) -> Option<PathBuf> {
        match verb {
            "fetch" => Some(packs::folder(self)),
            "clone" => Some(Path::new(args.last()?).join(".git/objects/pack")),
            "lfs" => Some(self.common_dir().join("lfs/incomplete")),
            _ => None,
        }
    }

    /// Runs git and treats a non-zero exit as an error.
    pub(super) fn check<S: AsRef<OsStr>>(&self, args: &[S]) -> Result<Done, Problem> {
        self.check_with_input(args, None)
    }

    /// Like [`Git::check`], with standard input.
    pub(super) fn check_with_input<S: AsRef<OsStr>>(
        &self,
        args: &[S],
        stdin: Option<Vec<u8>>,
    ) -> Result<Done, Problem> {
        let done = self.run_with_input(args, stdin)?;
        if done.ok() { Ok(done) } else { Err(self.failed(args, &done)) }
    }

    /// Finds the login in the URL of the remote that a command contacts, if there is one.
    fn login<S: AsRef<OsStr>>(&self, verb: &str, args: &[S]) -> Result<Option<Login>, Problem> {
        let Some((position, remote)) = login::remote_argument(verb, args) else { return Ok(None) };
        if !login::may_have_login(self) {
            return Ok(None);
        }
        // With the rewriting that the owner's configuration asks for (`url.*.insteadOf`).
        let url = self.run(&["ls-remote", "--get-url", "--", remote])?.text();
        Ok(Login::new(self, position, remote, url.trim_end()))
    }

    fn environment(&self, job: Job) -> Job {
        let mut job = job
            .env("PATH", sys::env::search_path())
            .env("HOME", &self.home)
            .env("LANG", "C.UTF-8")
            .env("GIT_TERMINAL_PROMPT", "0")
            .env("SSH_ASKPASS_REQUIRE", "never")
            .env("GIT_SSH_COMMAND", self.credentials.ssh.as_deref().unwrap_or(SSH))
            .env("GIT_SSH_VARIANT", "ssh")
            .env("GIT_OPTIONAL_LOCKS", "0")
            // Replacements would change the content behind an id, even a signed one
            // (git-replace(1)).
            .env("GIT_NO_REPLACE_OBJECTS", "1")
            .env("GIT_LITERAL_PATHSPECS", "1")
            .env(REF_FORMAT, "files")
            .env("GIT_LFS_SKIP_SMUDGE", "1");
        for name in sys::env::NETWORK {
            if let Some(value) = sys::env::var(name) {
                job = job.env(name, value);
            }
        }
        for (name, value) in &self.env {
            job = job.env(name, value);
        }
        job
    }

    /// Returns the additional object stores of a command. Only reading commands get those of
    /// submodules: a fetch or a stash would omit the objects that it found there.
    fn alternates_for(&self, verb: &str) -> OsString {
        let mut stores: Vec<PathBuf> = self.alternates.clone();
        if READING.contains(&verb) {
            stores.extend(self.module_dirs().iter().map(|dir| dir.join("objects")));
        }
        let stores: Vec<OsString> = stores.iter().map(|store| quoted(store)).collect();
        stores.join(OsStr::new(":"))
    }

    /// Builds the problem for a git process that failed.
    pub(super) fn failed<S: AsRef<OsStr>>(&self, args: &[S], done: &Done) -> Problem {
        let complaint = redact(&done.complaint());
        let [verb, top] = [verb(args), self.top.display().to_string()];
        if done.exit.is_kill() {
            return self.killed(&verb);
        }
        if let Some(problem) = self.known_problem(&verb, &complaint) {
            return problem;
        }
        let exit = match done.exit {
            Exit::Code(code) => format!("exit {code}"),
            Exit::Signal(signal) => format!("signal {signal}"),
        };
        Problem::setup(
            Cause::GitFailed,
            format!("git {verb} in {top} failed ({exit}): {complaint}"),
            self.disk_remedy(&complaint)
                .unwrap_or_else(|| format!("try `git -C {top} {verb}` by hand")),
        )
    }

    fn killed(&self, verb: &str) -> Problem {
        let mut problem =
            Problem::killed(&format!("git {verb} in {}", self.top.display()), Exit::Signal(9));
        // It stays a problem of the repository, so that the last fetched target is healed.
        (problem.cause, problem.trouble) = (Cause::GitFailed, Trouble::Setup);
        problem
    }

    /// The resolution for a command that failed on a read-only or full disk. Git does not always say so.
    pub(super) fn disk_remedy(&self, complaint: &str) -> Option<String> {
        if sys::disk::mount_table::is_read_only(&self.top) {
            return Some(MEND_DISK.to_owned());
        }
        let is_full = GitMessage::NoSpace.is_in(complaint) || sys::disk::fs::is_full(&self.top);
        is_full.then(|| free_space(&self.top))
    }

    /// Recognizes errors that any git command can report and that have a known resolution.
    pub(super) fn known_problem(&self, verb: &str, complaint: &str) -> Option<Problem> {
        let top = self.top.display();
        if GitMessage::ChildKilled.is_in(complaint) {
            return Some(self.killed(verb));
        }
        if GitMessage::UnknownOption.is_in(complaint) {
            // `fetch --no-write-fetch-head` is the youngest option we use.
            let first = complaint.lines().next().unwrap_or_default();
            return Some(Problem::setup(
                Cause::GitTooOld,
                format!("the installed git is too old: git {verb} says {first}"),
                "install git 2.29 or newer (`git --version` shows the installed version)",
            ));
        }
        let (cause, resolution) = if GitMessage::DubiousOwnership.is_in(complaint) {
            let fix = "belong to one user, and run renew as that user or as root";
            (Cause::GitFailed, format!("let {top} and its .git {fix}"))
        } else if GitMessage::Locked.is_in(complaint) {
            let fix = "another git process is running here, or one was killed: if none runs, \
                       remove that lock file";
            (Cause::GitLocked, fix.to_owned())
        } else {
            return GitMessage::Corrupt.is_in(complaint).then(|| self.damaged(verb, complaint));
        };
        Some(Problem::setup(cause, format!("git {verb} in {top} failed: {complaint}"), resolution))
    }

    /// Builds the problem for a damaged repository, with instructions for a manual repair.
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

/// A path as `GIT_ALTERNATE_OBJECT_DIRECTORIES` takes it when it has a colon in it (git(1)).
fn quoted(path: &Path) -> OsString {
    let text = path.to_string_lossy();
    match text.contains([':', '"', '\\']) {
        true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")).into(),
        false => path.into(),
    }
}

/// Adds the settings that make git check the objects it receives.
fn with_object_checks(mut job: Job) -> Job {
    for setting in CHECKS {
        job = job.arg("-c").arg(setting);
    }
    for name in IGNORED_FINDINGS {
        job = job.arg("-c").arg(format!("fetch.fsck.{name}=ignore"));
    }
    job
}

/// The command among the arguments: the first that is not a setting.
pub(super) fn verb<S: AsRef<OsStr>>(args: &[S]) -> String {
    let mut rest = args;
    while let [option, _, more @ ..] = rest
        && option.as_ref() == "-c"
    {
        rest = more;
    }
    rest.first().map(|arg| arg.as_ref().to_string_lossy().into_owned()).unwrap_or_default()
}

pub(super) fn exec_problem(error: &ExecError, verb: &str) -> Problem {
    let what = format!("git {verb}: {error}");
    match error {
        ExecError::Cancelled => Problem::interrupted(),
        ExecError::NotFound(_) => Problem::setup(
            Cause::GitMissing,
            "git is not installed",
            "install it (`apt install git`)",
        ),
        ExecError::Deadline(..) => {
            let suspects = match CONTACTING.contains(&verb) {
                true => "the network and the git server",
                false => "the load and the disk of this host, and git's filters",
            };
            Problem::setup(
                Cause::GitTimeout,
                what,
                format!("check {suspects}, or raise timeouts.git"),
            )
        }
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
    fn only_a_command_that_uses_the_network_blames_it_for_a_timeout() {
        let late = super::ExecError::Deadline("git".into(), super::Duration::ZERO, String::new());
        let blames = |verb| super::exec_problem(&late, verb).resolution.contains("network");
        assert_eq!(["fetch", "ls-remote", "checkout"].map(blames), [true, true, false]);
    }

    #[test]
    fn the_command_is_found_behind_settings() {
        assert_eq!(verb(&["-c", "a=b", "-c", "c=d", "fetch", "-c"]), "fetch");
        assert_eq!(verb(&["fetch"]), "fetch");
        assert_eq!(verb::<&str>(&[]), "");
    }
}
