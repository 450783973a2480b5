//! The description of a child process: program, arguments, environment and limits. Starts nothing.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

use crate::sys::process::identity::Identity;

/// The default time between TERM and KILL.
const GRACE: Duration = Duration::from_secs(10);

/// The way in which a child's two output streams are captured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Standard output is kept as a whole, of standard error the end.
    Apart,
    /// Both are one stream in the order of writing, kept as standard error is.
    Together,
}

/// A file of renew in place of one of a child's pipes, for data that does not fit in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Redirect {
    /// The child reads this file.
    InputFrom(PathBuf),
    /// The child writes into this new file.
    OutputTo(PathBuf),
}

/// Lets a child outlast its deadline while it fills a folder. The deadline then counts from the
/// last change in the size of the files there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The folder. It need not exist yet.
    pub folder: PathBuf,
    /// The time after which progress no longer counts.
    pub limit: Duration,
}

impl Progress {
    /// The size of the files in the folder.
    pub(super) fn bytes(&self) -> u64 {
        let entries = std::fs::read_dir(&self.folder).into_iter().flatten().flatten();
        entries.filter_map(|entry| Some(entry.metadata().ok()?.len())).sum()
    }
}

/// One child process to run to its end.
#[derive(Debug, Clone)]
pub struct Job {
    /// The executable: a path, or a name looked up in `PATH` of `env`.
    pub program: PathBuf,
    /// Its arguments.
    pub args: Vec<OsString>,
    /// Its whole environment; nothing is inherited.
    pub env: Vec<(OsString, OsString)>,
    /// The working directory. Defaults to `/`.
    pub cwd: Option<PathBuf>,
    /// The standard input. Defaults to `/dev/null`.
    pub stdin: Option<Vec<u8>>,
    /// A file that replaces standard input or standard output.
    pub redirect: Option<Redirect>,
    /// The way in which output is captured.
    pub output: Output,
    /// The user to run as, if not renew's own. Such a child gets its own session.
    pub identity: Option<Identity>,
    /// The time limit.
    pub deadline: Duration,
    /// The sign of progress that prolongs it.
    pub progress: Option<Progress>,
    /// The most memory that it may allocate for data, as far as such a bound can be set.
    pub data_bytes_max: Option<u64>,
    /// The time between TERM and KILL.
    pub grace: Duration,
    /// The file that records the running child, so that a later run can end it if renew dies.
    pub record: Option<PathBuf>,
}

impl Job {
    /// Creates a job with a deadline, no arguments and an empty environment.
    pub fn new(program: impl Into<PathBuf>, deadline: Duration) -> Job {
        Job {
            program: program.into(),
            args: Vec::new(),
            env: Vec::new(),
            cwd: None,
            stdin: None,
            redirect: None,
            output: Output::Apart,
            identity: None,
            deadline,
            progress: None,
            data_bytes_max: None,
            grace: GRACE,
            record: None,
        }
    }

    /// Adds one argument.
    #[must_use]
    pub fn arg(mut self, arg: impl AsRef<OsStr>) -> Job {
        self.args.push(arg.as_ref().to_os_string());
        self
    }

    /// Adds arguments.
    #[must_use]
    pub fn args<I: IntoIterator<Item = S>, S: AsRef<OsStr>>(mut self, args: I) -> Job {
        self.args.extend(args.into_iter().map(|arg| arg.as_ref().to_os_string()));
        self
    }

    /// Adds one environment variable.
    #[must_use]
    pub fn env(mut self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Job {
        self.env.push((name.as_ref().to_os_string(), value.as_ref().to_os_string()));
        self
    }

    /// The command line for a message. Arguments never carry secrets: those go by file or stdin.
    pub fn command_line(&self) -> String {
        let mut line = self.program.display().to_string();
        for arg in &self.args {
            line.push(' ');
            line.push_str(&arg.to_string_lossy());
        }
        line
    }
}
