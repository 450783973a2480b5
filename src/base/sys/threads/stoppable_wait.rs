//! A wait that another thread can end by dropping a handle. It uses no processor time meanwhile.

use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The controlling side. Dropping it ends all waits.
#[derive(Debug)]
pub struct WaitStopper {
    stream: UnixStream,
}

impl Drop for WaitStopper {
    /// Closing would not do: a child that another thread is starting has a copy of the descriptor.
    fn drop(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}

/// The waiting side.
#[derive(Debug, Clone)]
pub struct StoppableWait(Arc<UnixStream>);

/// The reason why a wait returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Woken {
    /// The [`WaitStopper`] was dropped.
    End,
    /// The other descriptor is readable.
    Ready,
    /// The time is up.
    Time,
}

/// Creates the two sides.
///
/// # Errors
/// Fails if the system has no descriptors for us.
pub fn ending() -> io::Result<(WaitStopper, StoppableWait)> {
    let (stream, other) = UnixStream::pair()?;
    Ok((WaitStopper { stream }, StoppableWait(Arc::new(other))))
}

impl StoppableWait {
    /// Waits until the stopper is dropped, `other` is readable, or `limit` has passed.
    ///
    /// # Errors
    /// Any failure of poll(2).
    pub fn wait(
        &self,
        other: Option<BorrowedFd<'_>>,
        limit: Option<Duration>,
    ) -> io::Result<Woken> {
        let mut fds = vec![PollFd::from_borrowed_fd(self.0.as_fd(), PollFlags::IN)];
        fds.extend(other.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)));
        let limit = limit.map(|limit| {
            Timespec::try_from(limit).unwrap_or(Timespec { tv_sec: i64::MAX, tv_nsec: 0 })
        });
        loop {
            match poll(&mut fds, limit.as_ref()) {
                Ok(_) => break,
                Err(rustix::io::Errno::INTR) => {}
                Err(cause) => return Err(cause.into()),
            }
        }
        Ok(match fds.iter().position(|fd| !fd.revents().is_empty()) {
            Some(0) => Woken::End,
            Some(_) => Woken::Ready,
            None => Woken::Time,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsFd;
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use super::{Woken, ending};

    #[test]
    fn a_wait_ends_for_three_reasons() {
        let (end, ending) = ending().unwrap();
        let (mut there, here) = UnixStream::pair().unwrap();
        let soon = Some(Duration::from_millis(1));
        assert_eq!(ending.wait(Some(here.as_fd()), soon).unwrap(), Woken::Time);
        there.write_all(b"x").unwrap();
        assert_eq!(ending.wait(Some(here.as_fd()), None).unwrap(), Woken::Ready);
        // A child has such a copy between its fork and its exec.
        let _inherited = end.stream.try_clone().unwrap();
        drop(end);
        assert_eq!(ending.wait(Some(here.as_fd()), None).unwrap(), Woken::End);
        assert_eq!(ending.clone().wait(None, None).unwrap(), Woken::End);
    }
}
