//! A second process of renew itself, which finishes a task after the first has exited. It keeps the
//! environment, prints nothing, and has to set its own deadline once its input has ended.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::helper::{OWN_EXECUTABLE, close_inherited};
use crate::sys::time::clock::Clock;

/// The longest wait for the process to read its input.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval for polling its exit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The first process's handle of the second.
#[derive(Debug)]
pub struct Detached {
    child: Child,
    input: UnixStream,
}

impl Detached {
    /// Starts renew with these arguments, in a process group of its own.
    ///
    /// # Errors
    /// Fails if the process cannot be started.
    #[expect(clippy::disallowed_methods, reason = "the one process that may outlive its parent")]
    pub fn start(args: &[&OsStr]) -> io::Result<Detached> {
        let (input, theirs) = UnixStream::pair()?;
        input.set_write_timeout(Some(WRITE_TIMEOUT))?;
        let mut command = Command::new(OWN_EXECUTABLE);
        command.arg0("renew").args(args).process_group(0);
        command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Detached { child: command.spawn()?, input })
    }

    /// Writes to its input.
    ///
    /// # Errors
    /// Fails if it has ended or does not read.
    pub fn feed(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.input.write_all(bytes)
    }

    /// Ends its input and waits at most `timeout` for its exit. After that it runs on alone.
    pub fn release(self, timeout: Duration, clock: &dyn Clock) {
        let Detached { mut child, input } = self;
        drop(input);
        let deadline = clock.monotonic() + timeout;
        while matches!(child.try_wait(), Ok(None)) && clock.monotonic() < deadline {
            clock.sleep(POLL_INTERVAL);
        }
    }
}

/// The first call of the second process. It lets go of the caller's files, such as the lock of a
/// `flock` in a crontab, which would keep the next run out.
pub fn let_go() {
    let _ = close_inherited();
}
