//! Runs processes for a test, in the foreground with a deadline or in the background. Output goes
//! to files instead of pipes, so that an orphaned child cannot block the test.
//!
//! A panic in a process fails the test, and so does a signal, unless [`Running`] has sent it or
//! [`Running::may_end_by`] has announced it. That holds however the test lets go of the process.

use std::fmt;
use std::fs::{self, File};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, kill_process_group, pidfd_open};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::crash::assert_no_crash;

/// The timeout of every command. It is generous, since a busy machine can be ten times slower.
const DEADLINE: Duration = Duration::from_secs(300);

/// The result of a finished command.
#[derive(Clone)]
pub struct Output {
    /// Exit code; 128 + signal when a signal ended it.
    pub code: i32,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
    /// The command line and directory, for messages.
    pub command: String,
}

impl Output {
    /// Fails the test, with everything known about the command, unless it exited with `code`.
    #[track_caller]
    pub fn expect(self, code: i32) -> Output {
        assert!(self.code == code, "expected exit code {code}\n{self}");
        self
    }

    /// Fails the test unless standard output has all `parts`, wherever its lines are broken.
    #[track_caller]
    pub fn shows(self, parts: &[&str]) -> Output {
        self.has_in(&self.stdout, parts);
        self
    }

    /// The same for standard error.
    #[track_caller]
    pub fn logs(self, parts: &[&str]) -> Output {
        self.has_in(&self.stderr, parts);
        self
    }

    #[track_caller]
    fn has_in(&self, stream: &str, parts: &[&str]) {
        let flat = stream.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            assert!(flat.contains(part), "expected {part:?}\n{self}");
        }
    }

    /// Standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("standard output is not JSON: {error}\n{self}"))
    }
}

impl fmt::Display for Output {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Output { code, stdout, stderr, command } = self;
        write!(out, "$ {command}\nexit code: {code}\n--- stdout\n{stdout}\n--- stderr\n{stderr}")
    }
}

/// A command that still runs, in a process group of its own.
pub struct Running {
    child: Child,
    stdout: NamedTempFile,
    stderr: NamedTempFile,
    command: String,
    /// The signals that may end it.
    expected: Vec<Signal>,
    /// Whether the test has sent it TERM, which ends a process that has no handler yet.
    is_terminated: AtomicBool,
}

impl Running {
    /// Starts a command; its input is closed.
    pub fn start(mut command: Command) -> Running {
        let directory = command.get_current_dir().map(|dir| dir.display().to_string());
        let line = format!("{command:?}\nin {}", directory.unwrap_or_else(|| ".".to_owned()));
        let stdout = NamedTempFile::new().expect("a file for standard output");
        let stderr = NamedTempFile::new().expect("a file for standard error");
        let handle = |file: &NamedTempFile| -> File { file.reopen().expect("a second handle") };
        let child = command
            .stdin(Stdio::null())
            .stdout(handle(&stdout))
            .stderr(handle(&stderr))
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start {line}: {error}"));
        let is_terminated = AtomicBool::new(false);
        Running { child, stdout, stderr, command: line, expected: Vec::new(), is_terminated }
    }

    /// Announces that something else in the test may end the process with one of these signals.
    #[must_use]
    pub fn may_end_by(mut self, signals: &[Signal]) -> Running {
        self.expected.extend(signals);
        self
    }

    /// Its process id, which is also its group's.
    pub fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Sends SIGKILL to this one process and to nothing it started.
    #[track_caller]
    pub fn kill_alone(self) {
        kill_process(self.pid(), Signal::KILL).expect("to kill the process");
        self.may_end_by(&[Signal::KILL]).wait();
    }

    /// Sends SIGKILL to its process group and to the given groups that it started.
    #[track_caller]
    pub fn kill_with(self, groups: &[i32]) {
        kill_process_group(self.pid(), Signal::KILL).expect("to kill the group");
        for group in groups {
            if let Some(pid) = Pid::from_raw(*group) {
                // The group may have ended by itself.
                let _ = kill_process_group(pid, Signal::KILL);
            }
        }
        self.may_end_by(&[Signal::KILL]).wait();
    }

    /// Asks the process to end, as systemd or a person would.
    pub fn terminate(&self) {
        self.is_terminated.store(true, Ordering::SeqCst);
        kill_process(self.pid(), Signal::TERM).expect("to signal the process");
    }

    /// Suspends the process, but not its children, while `work` runs.
    pub fn suspended<T>(&self, work: impl FnOnce() -> T) -> T {
        kill_process(self.pid(), Signal::STOP).expect("to suspend the process");
        let result = work();
        kill_process(self.pid(), Signal::CONT).expect("to resume the process");
        result
    }

    /// Waits until its standard error contains `text`.
    pub fn wait_for_log(&self, text: &str) {
        super::wait_for(&format!("{text:?} in the log"), DEADLINE.as_secs(), || {
            fs::read_to_string(self.stderr.path()).ok()?.contains(text).then_some(())
        });
    }

    /// Waits for the end.
    #[track_caller]
    pub fn finish(mut self) -> Output {
        let status = self.wait();
        self.output(status)
    }

    /// Waits for the end, and ignores the output.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        let end = Instant::now() + DEADLINE;
        loop {
            if let Some(status) = self.child.try_wait().expect("to ask for the child") {
                self.assert_no_crash(status);
                return status;
            }
            if Instant::now() > end {
                let _ = kill_process_group(self.pid(), Signal::KILL);
                let status = self.child.wait().expect("a dead child");
                panic!("not finished after {} s\n{}", DEADLINE.as_secs(), self.output(status));
            }
            self.sleep_until_exit();
        }
    }

    /// Sleeps until the process exits, at most for a second.
    fn sleep_until_exit(&self) {
        let Ok(process) = pidfd_open(self.pid(), PidfdFlags::empty()) else {
            // Linux before 5.3 has no pidfd_open(2).
            return std::thread::sleep(Duration::from_millis(5));
        };
        let second = Timespec { tv_sec: 1, tv_nsec: 0 };
        let _ = poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&second));
    }

    #[track_caller]
    fn assert_no_crash(&self, status: ExitStatus) {
        let mut expected = self.expected.clone();
        expected.extend(self.is_terminated.load(Ordering::SeqCst).then_some(Signal::TERM));
        assert_no_crash(status, &expected, &self.output(status).to_string());
    }

    fn output(&self, status: ExitStatus) -> Output {
        let text = |file: &NamedTempFile| -> String {
            String::from_utf8_lossy(&fs::read(file.path()).expect("the output")).into_owned()
        };
        Output {
            code: status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)),
            stdout: text(&self.stdout),
            stderr: text(&self.stderr),
            command: self.command.clone(),
        }
    }
}

impl Drop for Running {
    /// A test leaves nothing running, even if it panics.
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = kill_process_group(self.pid(), Signal::KILL);
            self.expected.push(Signal::KILL);
        }
        if let Ok(status) = self.child.wait() {
            self.assert_no_crash(status);
        }
    }
}

/// Runs a command to its end.
#[track_caller]
pub fn run(command: Command) -> Output {
    Running::start(command).finish()
}
