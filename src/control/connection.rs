//! An accepted socket with one deadline for all reads and writes, so that a slow caller gains no
//! time.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags, Shutdown};

use renew_base::sys::time::clock::{Clock, SystemClock};

/// Time that a caller gets to hang up after the answer.
const LINGER: Duration = Duration::from_secs(1);
/// The most input that is discarded after the answer.
const LINGER_BYTES_MAX: u64 = 256 * 1024;

/// A caller that has not sent its first byte gets this fraction of the usual patience.
const SILENT_PATIENCE_PARTS: u32 = 10;

/// A connection of a caller. Reads and writes fail with `TimedOut` once its deadline has passed.
#[derive(Debug)]
pub struct Connection {
    socket: Arc<SharedSocket>,
    /// The age at which the connection times out.
    deadline: Cell<Duration>,
    /// The longest wait of one read or write.
    silence_max: Cell<Duration>,
}

/// The part of a connection that the accepting thread also sees.
#[derive(Debug)]
pub(super) struct SharedSocket {
    fd: OwnedFd,
    age: SystemClock,
    is_kept: AtomicBool,
    is_displaced: AtomicBool,
    is_silent: AtomicBool,
}

impl SharedSocket {
    /// Wraps a socket that was accepted just now.
    pub(super) fn new(fd: OwnedFd) -> Arc<SharedSocket> {
        let age = SystemClock::default();
        Arc::new(SharedSocket {
            fd,
            age,
            is_kept: false.into(),
            is_displaced: false.into(),
            is_silent: false.into(),
        })
    }

    /// Stops waiting for input if the connection is older than `patience` and not kept. A request
    /// that has arrived in full is still read and answered.
    pub(super) fn displace(&self, patience: Duration) {
        let is_silent = self.is_silent.load(Ordering::SeqCst);
        let patience = if is_silent { patience / SILENT_PATIENCE_PARTS } else { patience };
        if self.age.monotonic() >= patience && !self.is_kept.load(Ordering::SeqCst) {
            self.is_displaced.store(true, Ordering::SeqCst);
            // This fails only if the caller has gone already.
            let _ = net::shutdown(&self.fd, Shutdown::Read);
        }
    }
}

impl Connection {
    pub(super) fn new(socket: Arc<SharedSocket>, timeout: Duration) -> Connection {
        Connection { socket, deadline: Cell::new(timeout), silence_max: Cell::new(Duration::MAX) }
    }

    /// Gives the same bounds to a socket that renew has connected itself.
    pub fn dialled(socket: OwnedFd, timeout: Duration) -> Connection {
        Connection::new(SharedSocket::new(socket), timeout)
    }

    /// Lets a single read or write time out after `time`, however far away the deadline is.
    pub fn limit_silence(&self, time: Duration) {
        self.silence_max.set(time);
    }

    /// Moves the deadline to `time` from now.
    pub fn allow(&self, time: Duration) {
        self.deadline.set(self.socket.age.monotonic().saturating_add(time));
    }

    /// Waits for the first byte, without reading it. Meanwhile newer connections displace this one
    /// early, so that idle sockets cannot hold up the queue of a full server.
    ///
    /// # Errors
    /// Fails if the caller hangs up, is displaced or stays silent until the deadline.
    pub fn wait_for_input(&self) -> io::Result<()> {
        let count = self.transfer(PollFlags::IN, || {
            let peeked = net::recv(self, &mut [0_u8; 1], RecvFlags::DONTWAIT | RecvFlags::PEEK);
            self.socket.is_silent.store(peeked.is_err(), Ordering::SeqCst);
            Ok(peeked?.0)
        })?;
        if count == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }

    /// Marks the caller as authenticated, so that newer connections never displace it.
    pub fn keep(&self) {
        self.socket.is_kept.store(true, Ordering::SeqCst);
    }

    /// The address of the caller; `None` on a Unix socket.
    pub fn peer(&self) -> Option<SocketAddr> {
        net::getpeername(self).ok()??.try_into().ok()
    }

    /// Ends the output and discards remaining input. Closing a socket with unread data would make
    /// the caller lose the answer (RFC 9112, section 9.6).
    pub(super) fn close(self) {
        self.allow(LINGER);
        if net::shutdown(&self, Shutdown::Write).is_ok() {
            // The answer has been sent, so an error changes nothing.
            let _ = io::copy(&mut self.take(LINGER_BYTES_MAX), &mut io::sink());
        }
    }

    /// Repeats a non-blocking `call` until it succeeds, waiting for `ready` in between.
    fn transfer(
        &self,
        ready: PollFlags,
        mut call: impl FnMut() -> Result<usize, Errno>,
    ) -> io::Result<usize> {
        loop {
            let left = self.deadline.get().saturating_sub(self.socket.age.monotonic());
            if left.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            match call() {
                Err(Errno::AGAIN | Errno::INTR) => {}
                result => return Ok(result?),
            }
            let left = Timespec::try_from(left.min(self.silence_max.get())).ok();
            match poll(&mut [PollFd::new(self, ready)], left.as_ref()) {
                Ok(0) => return Err(io::ErrorKind::TimedOut.into()),
                Ok(_) | Err(Errno::INTR) => {}
                Err(cause) => return Err(cause.into()),
            }
        }
    }
}

impl AsFd for Connection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.fd.as_fd()
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.transfer(PollFlags::IN, || {
            Ok(net::recv(&self.socket.fd, &mut *buffer, RecvFlags::DONTWAIT)?.0)
        })?;
        if count == 0 && self.socket.is_displaced.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(count)
    }
}

impl Write for Connection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        self.transfer(PollFlags::OUT, || net::send(&self.socket.fd, bytes, flags))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read, Write};
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use super::{Connection, SharedSocket};

    fn pair(timeout: Duration) -> (UnixStream, Connection) {
        let (there, here) = UnixStream::pair().unwrap();
        (there, Connection::new(SharedSocket::new(here.into()), timeout))
    }

    #[test]
    fn the_deadline_holds_although_bytes_keep_coming_or_none_are_read() {
        let (mut there, mut here) = pair(Duration::from_millis(20));
        let error = loop {
            there.write_all(b"x").unwrap();
            if let Err(error) = here.read_exact(&mut [0]) {
                break error;
            }
        };
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        here.allow(Duration::from_millis(20));
        assert_eq!(here.write_all(&vec![0; 16 << 20]).unwrap_err().kind(), ErrorKind::TimedOut);
    }

    #[test]
    fn a_displaced_connection_reads_what_has_arrived_and_can_answer() {
        let (mut there, mut here) = pair(Duration::MAX);
        there.write_all(b"x").unwrap();
        here.socket.displace(Duration::ZERO);
        here.read_exact(&mut [0]).unwrap();
        assert_eq!(here.read_exact(&mut [0]).unwrap_err().kind(), ErrorKind::TimedOut);
        here.write_all(b"y").unwrap();
    }

    #[test]
    fn young_and_kept_connections_are_not_displaced() {
        let (mut there, mut here) = pair(Duration::MAX);
        here.socket.displace(Duration::MAX);
        here.keep();
        here.socket.displace(Duration::ZERO);
        there.write_all(b"x").unwrap();
        here.read_exact(&mut [0]).unwrap();
    }
}
