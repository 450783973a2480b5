//! Child processes. Every one has its own process group, a deadline, a clean environment, bounded
//! output, and a standard input that is closed or fed: nothing here ever waits for a person.

use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fmt, io};

use rustix::process::{Pid, Signal, kill_process_group};

use crate::sys::disk::spool;
use crate::sys::process::child_record::{ChildRecord, MARK};
use crate::sys::process::pipes::{Pipes, STDOUT_BYTES_MAX};

pub mod attached;
pub mod background;
mod data_bound;
mod deadline;
pub mod detached;
pub mod helper;
mod job;
pub mod replace;

pub use crate::sys::process::identity::Identity;
pub use crate::sys::threads::cancel::Cancel;
use deadline::Deadline;
pub use job::{Job, Output, Progress, Redirect};

/// The interval for polling a quiet child. It may have exited while a grandchild holds its pipes.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The exit status of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// By itself, with this code.
    Code(i32),
    /// By this signal.
    Signal(i32),
}

impl Exit {
    /// Returns true after KILL. A shell reports that end of its own child as code 137.
    pub fn is_kill(self) -> bool {
        matches!(self, Exit::Signal(9) | Exit::Code(137))
    }
}

/// Continues the name of the program.
impl fmt::Display for Exit {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Only the kernel sends KILL unasked.
            _ if self.is_kill() => out.write_str("was killed, most likely for lack of memory"),
            Exit::Code(code) => write!(out, "exited with code {code}"),
            Exit::Signal(signal) => write!(out, "was ended by signal {signal}"),
        }
    }
}

/// The exit status and output of a finished child.
#[derive(Debug, Clone)]
pub struct Done {
    /// The exit status.
    pub exit: Exit,
    /// All of its standard output.
    pub stdout: Vec<u8>,
    /// The end of its standard error.
    pub stderr: Vec<u8>,
}

impl Done {
    /// Returns true for exit code 0.
    pub fn ok(&self) -> bool {
        self.exit == Exit::Code(0)
    }

    /// Standard output as text, broken UTF-8 replaced.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Standard error as text without surrounding blank space.
    pub fn complaint(&self) -> String {
        text_of(&self.stderr)
    }
}

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

/// The reason why a child has no result.
#[derive(Debug)]
pub enum ExecError {
    /// The executable is not there.
    NotFound(PathBuf),
    /// It could not be started, fed or read.
    Io(PathBuf, io::Error),
    /// It was ended at its deadline; with the end of its standard error.
    Deadline(PathBuf, Duration, String),
    /// It was ended because we were asked to stop.
    Cancelled,
    /// Its standard output exceeded the limit.
    TooMuchOutput(PathBuf),
}

impl fmt::Display for ExecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExecError::NotFound(program) => {
                write!(f, "{} is not installed or not in PATH", program.display())
            }
            ExecError::Io(program, cause) => write!(f, "cannot run {}: {cause}", program.display()),
            ExecError::Deadline(program, limit, _) => {
                write!(f, "{} did not finish within {} s", program.display(), limit.as_secs())
            }
            ExecError::Cancelled => write!(f, "stopped on request"),
            ExecError::TooMuchOutput(program) => {
                write!(f, "{} wrote more than {STDOUT_BYTES_MAX} bytes", program.display())
            }
        }
    }
}

impl std::error::Error for ExecError {}

/// Runs children. The simulation and tests have their own.
pub trait Exec: Send + Sync {
    /// Runs one child to its end. When this returns, no process of its group is left.
    ///
    /// # Errors
    /// See [`ExecError`]; a non-zero exit is a result, not an error.
    fn run(&self, job: &Job) -> Result<Done, ExecError>;
}

/// Runs real processes.
#[derive(Debug, Clone, Default)]
pub struct SystemExec {
    /// Ends every child that is running when it is set.
    pub cancel: Cancel,
    /// The `renew` that starts programs as other users (see [`helper`]). Defaults to this program.
    pub helper: Option<PathBuf>,
}

impl SystemExec {
    /// Runs children until `cancel` is set.
    pub fn until(cancel: Cancel) -> SystemExec {
        SystemExec { cancel, helper: None }
    }
}

impl Exec for SystemExec {
    fn run(&self, job: &Job) -> Result<Done, ExecError> {
        self.run_and_tell(job, &|_| ())
    }
}

impl SystemExec {
    /// As [`Exec::run`], and passes standard error to `tell` as it arrives.
    fn run_and_tell(&self, job: &Job, tell: &dyn Fn(&[u8])) -> Result<Done, ExecError> {
        if self.cancel.is_set() {
            return Err(ExecError::Cancelled);
        }
        log::debug!("run: {}", job.command_line());
        if let Some(path) = &job.record {
            ChildRecord::announce(path);
        }
        let helper = self.helper.as_deref().unwrap_or(Path::new(helper::OWN_EXECUTABLE));
        let child = spawn(job, helper).map_err(|cause| {
            if let Some(path) = &job.record {
                ChildRecord::clear(path);
            }
            match cause.kind() {
                io::ErrorKind::NotFound => ExecError::NotFound(job.program.clone()),
                _ => ExecError::Io(job.program.clone(), cause),
            }
        })?;
        let pgid = Pid::from_child(&child);
        if let Some(Err(cause)) = job.data_bytes_max.map(|bytes| data_bound::set(pgid, bytes)) {
            log::debug!("{} runs without a bound on its memory: {cause}", job.program.display());
        }
        if let Some(path) = &job.record {
            ChildRecord::of(pgid).write(path);
        }
        let outcome = attend(child, pgid, job, &self.cancel, tell);
        // Whatever the child left in its group would otherwise outlive us unseen.
        let _ = kill_process_group(pgid, Signal::KILL);
        // A killed child may have left files behind. Its record stays, to show when it started.
        let by_itself = matches!(&outcome, Ok(Done { exit: Exit::Code(_), .. }));
        if let (Some(path), true) = (&job.record, by_itself) {
            ChildRecord::clear(path);
        }
        outcome
    }
}

#[expect(clippy::disallowed_methods, reason = "the one place that starts processes")]
fn spawn(job: &Job, helper: &Path) -> io::Result<Child> {
    // With the whole path the standard library need not fork: posix_spawn(3) copies no page tables.
    let program = whole_path(job).ok_or(io::ErrorKind::NotFound)?;
    let mut command = Command::new(if job.identity.is_some() { helper } else { &program });
    match job.identity {
        // Its session is a new process group too; a leader of a group could not make one
        // (setsid(2)).
        Some(identity) => command.args(helper::arguments(identity, &program)),
        None => command.arg0(&job.program).process_group(0),
    };
    command
        .args(&job.args)
        .env_clear()
        .envs(job.env.iter().map(|(name, value)| (name, value)))
        .current_dir(job.cwd.as_deref().unwrap_or_else(|| "/".as_ref()))
        .stdin(if job.stdin.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    match &job.redirect {
        Some(Redirect::InputFrom(path)) => command.stdin(spool::open(path)?),
        Some(Redirect::OutputTo(path)) => command.stdout(spool::create(path)?),
        None => &mut command,
    };
    if let Some(path) = &job.record {
        command.env(MARK, path);
    }
    if job.output == Output::Apart {
        return command.spawn();
    }
    let (from, to) = io::pipe()?;
    let mut child = command.stdout(to.try_clone()?).stderr(to).spawn()?;
    child.stderr = Some(OwnedFd::from(from).into());
    Ok(child)
}

/// Finds the executable of a job. A bare name is looked up in the job's own `PATH`.
pub fn whole_path(job: &Job) -> Option<PathBuf> {
    if job.program.components().count() > 1 || job.program.is_absolute() {
        return Some(job.program.clone());
    }
    let (_, path) = job.env.iter().find(|(name, _)| name == "PATH")?;
    std::env::split_paths(path).map(|dir| dir.join(&job.program)).find(|path| path.is_file())
}

/// The signals sent to a child so far.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sent {
    Nothing,
    Term,
    Kill,
}

/// Feeds and drains the child until it has ended, was cancelled, or ran out of time. One that even
/// KILL does not end (it hangs in the kernel) is given up.
fn attend(
    mut child: Child,
    pgid: Pid,
    job: &Job,
    cancel: &Cancel,
    tell: &dyn Fn(&[u8]),
) -> Result<Done, ExecError> {
    let mut pipes = Pipes::take(&mut child, job.stdin.as_deref())
        .map_err(|e| ExecError::Io(job.program.clone(), e))?;
    let mut deadline = Deadline::of(job, now());
    let mut why_ended: Option<ExecError> = None;
    let mut exited_at: Option<Instant> = None;
    let mut sent = Sent::Nothing;
    let status = loop {
        let waited = pipes.turn(POLL_INTERVAL);
        tell(pipes.take_news());
        let instant = now();
        if let Err(cause) = waited {
            why_ended = Some(match cause.kind() {
                io::ErrorKind::FileTooLarge => ExecError::TooMuchOutput(job.program.clone()),
                _ => ExecError::Io(job.program.clone(), cause),
            });
            // Kill before closing: the child would take the end of its input as a reason to
            // proceed.
            send(&mut child, pgid, Signal::KILL);
            pipes.close();
            sent = Sent::Kill;
            deadline.fix_at(instant + job.grace);
        }
        match child.try_wait() {
            Ok(Some(status)) => {
                // A grandchild may hold the pipes open. Wait only briefly for its output.
                let since = *exited_at.get_or_insert(instant);
                if pipes.all_closed() || instant > since + Duration::from_secs(1) {
                    break status;
                }
            }
            Ok(None) => {}
            Err(cause) => return Err(ExecError::Io(job.program.clone(), cause)),
        }
        let cancelled = cancel.is_set() && why_ended.is_none();
        if cancelled || exited_at.is_none() && deadline.has_passed(instant) {
            let late = || ExecError::Deadline(job.program.clone(), deadline.missed, String::new());
            let why = if cancelled { ExecError::Cancelled } else { late() };
            why_ended.get_or_insert(why);
            sent = match sent {
                Sent::Nothing => Sent::Term,
                Sent::Term => Sent::Kill,
                Sent::Kill => {
                    log::error!("{} does not end even when killed", job.program.display());
                    return Err(why_ended.unwrap_or_else(late));
                }
            };
            send(&mut child, pgid, if sent == Sent::Term { Signal::TERM } else { Signal::KILL });
            deadline.fix_at(instant + job.grace);
        }
    };
    match why_ended {
        Some(ExecError::Deadline(program, limit, _)) => {
            Err(ExecError::Deadline(program, limit, text_of(&pipes.stderr)))
        }
        Some(error) => Err(error),
        None => Ok(Done {
            exit: status
                .code()
                .map_or_else(|| Exit::Signal(status.signal().unwrap_or_default()), Exit::Code),
            stdout: pipes.stdout,
            stderr: pipes.stderr,
        }),
    }
}

fn send(child: &mut Child, pgid: Pid, signal: Signal) {
    if kill_process_group(pgid, signal).is_err() {
        // It has ended, or it is a helper that has no group yet and has done nothing.
        let _ = child.kill();
    }
}

#[expect(clippy::disallowed_methods, reason = "deadlines of children are real time")]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests;
