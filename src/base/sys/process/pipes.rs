//! The three pipes to a child, served by one poll(2) loop without threads.

use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::process::Child;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The limit on a child's standard output. A child that writes more has failed.
pub const STDOUT_BYTES_MAX: usize = 64 << 20;
/// At least this much of the tail of standard error is kept, and at most twice as much.
const STDERR_BYTES_KEPT: usize = 64 << 10;

/// The three pipes to a child, served without threads.
pub struct Pipes {
    to: Option<std::process::ChildStdin>,
    input: Vec<u8>,
    out: Option<std::process::ChildStdout>,
    err: Option<std::process::ChildStderr>,
    /// The standard output so far.
    pub stdout: Vec<u8>,
    /// The tail of standard error.
    pub stderr: Vec<u8>,
    untaken_stderr_bytes: usize,
    /// Turns since there was nothing left to poll.
    idle_turns: u32,
}

impl Pipes {
    /// Takes the pipes of a fresh child.
    ///
    /// # Errors
    /// Fails if standard input cannot be made non-blocking.
    pub fn take(child: &mut Child, input: Option<&[u8]>) -> io::Result<Pipes> {
        let pipes = Pipes {
            to: child.stdin.take(),
            input: input.unwrap_or_default().to_vec(),
            out: child.stdout.take(),
            err: child.stderr.take(),
            stdout: Vec::new(),
            stderr: Vec::new(),
            untaken_stderr_bytes: 0,
            idle_turns: 0,
        };
        if let Some(to) = &pipes.to {
            rustix::io::ioctl_fionbio(to, true)?;
        }
        Ok(pipes)
    }

    /// Returns true if both output pipes are closed.
    pub fn all_closed(&self) -> bool {
        self.out.is_none() && self.err.is_none()
    }

    /// The standard error since the last call.
    pub fn take_news(&mut self) -> &[u8] {
        let count = std::mem::take(&mut self.untaken_stderr_bytes);
        &self.stderr[self.stderr.len().saturating_sub(count)..]
    }

    /// Closes all three pipes.
    pub fn close(&mut self) {
        self.to = None;
        self.out = None;
        self.err = None;
    }

    /// Waits at most `pause` for a pipe to become ready, then reads and writes without blocking.
    /// Once all pipes are closed, it only sleeps briefly.
    ///
    /// # Errors
    /// `FileTooLarge` past [`STDOUT_BYTES_MAX`]; else what read(2), write(2) and poll(2) say.
    pub fn turn(&mut self, pause: Duration) -> io::Result<()> {
        if self.all_closed() && self.to.is_none() {
            // Only the exit is left to wait for, and it usually follows at once. A child that
            // closed its output and keeps running is checked every 32 ms.
            let tv_nsec = 250_000 << self.idle_turns.min(7);
            self.idle_turns += 1;
            let _ = rustix::thread::nanosleep(&Timespec { tv_sec: 0, tv_nsec });
            return Ok(());
        }
        let [to, out, err] = self.wait_ready(pause)?;
        if to {
            self.write_some()?;
        }
        let mut chunk = [0_u8; 16 << 10];
        if out && let Some(pipe) = &mut self.out {
            match pipe.read(&mut chunk)? {
                0 => self.out = None,
                n if self.stdout.len() + n > STDOUT_BYTES_MAX => {
                    return Err(io::ErrorKind::FileTooLarge.into());
                }
                n => self.stdout.extend_from_slice(&chunk[..n]),
            }
        }
        if err && let Some(pipe) = &mut self.err {
            match pipe.read(&mut chunk)? {
                0 => self.err = None,
                n => {
                    self.stderr.extend_from_slice(&chunk[..n]);
                    self.untaken_stderr_bytes += n;
                }
            }
            if self.stderr.len() > 2 * STDERR_BYTES_KEPT {
                let cut = self.stderr.len() - STDERR_BYTES_KEPT;
                self.stderr.drain(..cut);
            }
        }
        Ok(())
    }

    /// Polls stdin, stdout and stderr, and returns the readiness of each.
    fn wait_ready(&self, pause: Duration) -> io::Result<[bool; 3]> {
        let mut fds = Vec::with_capacity(3);
        let mut which = Vec::with_capacity(3);
        if let Some(to) = &self.to {
            fds.push(PollFd::from_borrowed_fd(to.as_fd(), PollFlags::OUT));
            which.push(0);
        }
        if let Some(out) = &self.out {
            fds.push(PollFd::from_borrowed_fd(out.as_fd(), PollFlags::IN));
            which.push(1);
        }
        if let Some(err) = &self.err {
            fds.push(PollFd::from_borrowed_fd(err.as_fd(), PollFlags::IN));
            which.push(2);
        }
        let timeout = Timespec {
            tv_sec: i64::try_from(pause.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: i64::from(pause.subsec_nanos()),
        };
        match poll(&mut fds, Some(&timeout)) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok([false; 3]),
            Err(cause) => return Err(cause.into()),
        }
        let mut ready = [false; 3];
        for (fd, index) in fds.iter().zip(which) {
            ready[index] = !fd.revents().is_empty();
        }
        Ok(ready)
    }

    /// Writes as much input as the child accepts now. A broken pipe is not an error. After any
    /// other failure the pipe stays open, or the child would take half of its input for all of it.
    fn write_some(&mut self) -> io::Result<()> {
        let Some(pipe) = &mut self.to else { return Ok(()) };
        match pipe.write(&self.input) {
            Ok(n) => {
                self.input.drain(..n);
            }
            Err(cause) => match cause.kind() {
                io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted => {}
                io::ErrorKind::BrokenPipe => self.input.clear(),
                _ => return Err(cause),
            },
        }
        if self.input.is_empty() {
            self.to = None;
        }
        Ok(())
    }
}
