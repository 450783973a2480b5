//! Serves a limited number of connections, each on its own thread so that a slow one delays no
//! other. Further callers wait in the kernel's backlog, where they cost renew nothing.

use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use rustix::io::Errno;
use rustix::net::{self, SocketFlags};

use super::connection::{Connection, SharedSocket};
use renew_base::sys::threads::stoppable_wait::{StoppableWait, Woken};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// Interval at which a full server looks for connections to displace.
const FULL_POLL: Duration = Duration::from_millis(10);
/// Length of the kernel's queue. A caller that finds it full tries again only after a second.
const BACKLOG: i32 = 2048;

/// The limits of one listener.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The name of its threads.
    pub name: &'static str,
    /// The number of connections that are served at once.
    pub at_once: usize,
    /// The first deadline of a connection.
    pub timeout: Duration,
    /// The time that a caller gets for its request while others wait for a slot.
    pub patience: Duration,
    /// The same once the queue has not been empty for `patience`. Callers have then had time in it
    /// to send their request, unless the protocol needs a handshake.
    pub patience_in_flood: Duration,
}

/// Opens a non-blocking TCP listener.
///
/// # Errors
/// Fails if the address is in use, not permitted, or not one of this host.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address)?;
    net::listen(&listener, BACKLOG)?;
    listener.set_nonblocking(true)?;
    // Accepted sockets inherit this. Without it a body waits until its head is acknowledged.
    net::sockopt::set_tcp_nodelay(&listener, true)?;
    Ok(listener)
}

/// Listens on an `address`, tells of that as `listening`, and calls `serve` for each connection until `ending`.
///
/// # Errors
/// As [`bind`] and [`accept`].
pub fn listen(
    address: SocketAddr,
    limits: &Limits,
    ending: &StoppableWait,
    listening: impl FnOnce(SocketAddr),
    serve: Arc<dyn Fn(&mut Connection) + Send + Sync>,
) -> io::Result<()> {
    let socket = bind(address)?;
    listening(socket.local_addr()?);
    accept(socket.as_fd(), limits, ending, serve)
}

/// Calls `serve` for each connection to the non-blocking `listener`, until `ending`.
///
/// # Errors
/// Fails if the listener accepts no more connections, or no thread can be started.
pub fn accept(
    listener: BorrowedFd<'_>,
    limits: &Limits,
    ending: &StoppableWait,
    serve: Arc<dyn Fn(&mut Connection) + Send + Sync>,
) -> io::Result<()> {
    let mut open: Vec<Weak<SharedSocket>> = Vec::new();
    let (closed, any_closed) = sync_channel(1);
    let mut queue_age: Option<SystemClock> = None;
    while ending.wait(Some(listener), None)? != Woken::End {
        open.retain(|socket| socket.strong_count() > 0);
        if open.len() >= limits.at_once {
            let is_flood = queue_age.get_or_insert_default().monotonic() >= limits.patience;
            for socket in open.iter().filter_map(Weak::upgrade) {
                socket.displace(if is_flood { limits.patience_in_flood } else { limits.patience });
            }
            let _ = any_closed.recv_timeout(FULL_POLL);
            continue;
        }
        let socket = match net::accept_with(listener, SocketFlags::CLOEXEC) {
            Ok(fd) => SharedSocket::new(fd),
            // These concern one caller, not the listener (accept(2)).
            Err(Errno::AGAIN | Errno::INTR | Errno::CONNABORTED | Errno::PROTO) => continue,
            Err(Errno::HOSTUNREACH | Errno::NETUNREACH) => continue,
            Err(cause) => return Err(cause.into()),
        };
        open.push(Arc::downgrade(&socket));
        let mut connection = Connection::new(socket, limits.timeout);
        let (serve, closed) = (Arc::clone(&serve), closed.clone());
        thread::Builder::new().name(limits.name.to_owned()).spawn(move || {
            serve(&mut connection);
            connection.close();
            // One pending wake-up is enough.
            let _ = closed.try_send(());
        })?;
        if queue_age.is_some() && ending.wait(Some(listener), Some(Duration::ZERO))? == Woken::Time
        {
            queue_age = None;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;
    use std::os::fd::AsFd;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::SeqCst;
    use std::thread;
    use std::time::Duration;

    use super::{Connection, Limits, accept, bind};
    use renew_base::sys::threads::stoppable_wait::ending;

    #[test]
    fn silent_callers_neither_exceed_the_limit_nor_keep_another_out() {
        static BUSY: AtomicUsize = AtomicUsize::new(0);
        static PEAK: AtomicUsize = AtomicUsize::new(0);
        let listener = bind(([127, 0, 0, 1], 0).into()).unwrap();
        let connect = |_| TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut callers: Vec<TcpStream> = (0..300).map(connect).collect();
        callers[290].write_all(b"?").unwrap();
        let serve = Arc::new(|connection: &mut Connection| {
            PEAK.fetch_max(BUSY.fetch_add(1, SeqCst) + 1, SeqCst);
            if connection.read_exact(&mut [0]).is_ok() {
                write!(connection, "{}", connection.peer().unwrap().ip()).unwrap();
            }
            BUSY.fetch_sub(1, SeqCst);
        });
        // With the full patience for each caller, the answer would take three minutes.
        let (patience, patience_in_flood) = (Duration::from_secs(2), Duration::ZERO);
        let limits = Limits {
            name: "test",
            at_once: 3,
            timeout: Duration::MAX,
            patience,
            patience_in_flood,
        };
        let (end, ending) = ending().unwrap();
        let server = thread::spawn(move || accept(listener.as_fd(), &limits, &ending, serve));
        let mut answer = String::new();
        callers[290].set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        callers[290].read_to_string(&mut answer).unwrap();
        assert_eq!(answer, "127.0.0.1");
        assert!(PEAK.load(SeqCst) <= 3);
        drop(end);
        server.join().unwrap().unwrap();
    }
}
