//! Serves a limited number of connections, each on its own thread so that a slow one delays no
//! other.

use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

use rustix::net::sockopt::socket_peercred;

use super::protocol::{Caller, ControlHandler};
use super::socket::Socket;
use super::{http, wire};
use crate::problem::{Cause, Problem};
use crate::sys::clock::{Clock, SystemClock};
use crate::sys::stoppable_wait::{StoppableWait, Woken};

/// Connections that are served at once; more are turned away.
const AT_ONCE_MAX: usize = 8;
/// Connections that are turned away at once; more are closed without an answer.
const AWAY_MAX: usize = 8;
/// Stack size of a connection's thread, which needs little.
const STACK_BYTES: usize = 256 * 1024;

/// Serves until `ending`.
///
/// # Errors
/// Fails if the socket accepts no more connections.
pub fn accept(
    socket: &Socket,
    handler: &Arc<ControlHandler>,
    ending: &StoppableWait,
) -> Result<(), Problem> {
    let fail = |cause: io::Error| {
        let message = format!("the control socket takes no connections: {cause}");
        Problem::setup(Cause::ControlSocket, message, "it is tried again by itself")
    };
    let busy = Arc::new(AtomicUsize::new(0));
    loop {
        if ending.wait(Some(socket.listener.as_fd()), None).map_err(fail)? == Woken::End {
            return Ok(());
        }
        let stream = match socket.listener.accept() {
            Ok((stream, _)) => stream,
            // The caller has hung up already.
            Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => continue,
            Err(cause) if cause.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(cause) => return Err(fail(cause)),
        };
        let slot = Slot::take(&busy);
        if slot.before >= AT_ONCE_MAX + AWAY_MAX {
            continue;
        }
        let handler = Arc::clone(handler);
        let builder = thread::Builder::new().name("control".to_owned()).stack_size(STACK_BYTES);
        let spawned = builder.spawn(move || {
            // Capture the whole slot, not just its field, so that it is freed when the thread ends.
            let slot = slot;
            match slot.before < AT_ONCE_MAX {
                true => serve_connection(stream, handler.as_ref()),
                false => turn_away(stream),
            }
        });
        // Without a thread the connection is closed, and the caller sees that.
        if let Err(cause) = spawned {
            log::warn!("control socket: {cause}");
        }
    }
}

/// A connection slot, freed on drop.
struct Slot {
    busy: Arc<AtomicUsize>,
    /// The number of slots that were in use when this one was taken.
    before: usize,
}

impl Slot {
    fn take(busy: &Arc<AtomicUsize>) -> Slot {
        Slot { before: busy.fetch_add(1, Ordering::SeqCst), busy: Arc::clone(busy) }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.busy.fetch_sub(1, Ordering::SeqCst);
    }
}

fn serve_connection(mut stream: UnixStream, handler: &ControlHandler) {
    let served = stream.set_nonblocking(false).and_then(|()| {
        let caller = Caller { uid: socket_peercred(&stream)?.uid.as_raw() };
        let clock = SystemClock::default();
        let answer = match http::read(&mut stream, &clock) {
            Err(http::RequestError::Gone) => return Ok(()),
            Err(http::RequestError::Bad(status, why)) => wire::bad(status, why, clock.now()),
            Ok(request) => match wire::command(&request, clock.now()) {
                Ok(command) => wire::answer(handler(command, caller), clock.now()),
                Err(answer) => answer,
            },
        };
        send(&mut stream, &answer)
    });
    if let Err(cause) = served {
        log::debug!("control socket: {cause}");
    }
}

fn turn_away(mut stream: UnixStream) {
    let problem = Problem::setup(Cause::Busy, "too many callers at once", "ask again");
    let answer = wire::refusal(503, &problem, SystemClock::default().now());
    let _ = stream.set_nonblocking(false).and_then(|()| send(&mut stream, &answer));
}

fn send(stream: &mut UnixStream, answer: &wire::JsonResponse) -> io::Result<()> {
    http::answer(stream, answer.status, answer.allow, &answer.body)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;
    use std::path::Path;
    use std::sync::Arc;
    use std::sync::mpsc::channel;
    use std::thread;
    use std::time::Duration;

    use crate::control::{ControlCommand, ControlHandler, Reply, serve};
    use crate::sys::stoppable_wait::ending;

    fn ask(path: &Path, text: &str) -> String {
        let mut stream = UnixStream::connect(path).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    #[test]
    fn callers_are_answered_while_others_dawdle_and_turned_away_when_they_are_too_many() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.sock");
        let (end, ending) = ending().unwrap();
        let (sender, receiver) = channel();
        let handler: Arc<ControlHandler> = Arc::new(|command, caller| {
            assert_eq!(caller.uid, rustix::process::geteuid().as_raw());
            match command {
                ControlCommand::Sync(service) => Reply::Accepted { service, run: "1".to_owned() },
                ControlCommand::Reload => Reply::Loaded { services: 1 },
                ControlCommand::Health | ControlCommand::Status => {
                    Reply::Document("{}\n".to_owned())
                }
            }
        });
        let at = path.clone();
        let server =
            thread::spawn(move || serve(&at, &handler, &ending, &|| sender.send(()).unwrap()));
        receiver.recv_timeout(Duration::from_secs(30)).unwrap();
        let dawdle = |_| {
            let mut stream = UnixStream::connect(&path).unwrap();
            // One that was turned away has hung up already.
            let _ = stream.write_all(b"GET /hea");
            stream
        };
        let mut dawdling: Vec<UnixStream> = (0..5).map(dawdle).collect();
        let response = ask(&path, "POST /services/app/sync HTTP/1.1\r\n\r\n");
        assert!(response.starts_with("HTTP/1.1 202 Accepted\r\n"), "{response}");
        assert!(response.ends_with("{\"service\":\"app\",\"run\":\"1\"}\n"), "{response}");
        let response = ask(&path, "POST /health HTTP/1.1\r\n\r\n");
        assert!(
            response.contains("405 Method") && response.contains("Allow: GET\r\n"),
            "{response}"
        );
        dawdling.extend((0..6).map(dawdle));
        let response = ask(&path, "GET /health HTTP/1.1\r\n\r\n");
        assert!(response.contains("503 Service") && response.contains("too many"), "{response}");
        drop(dawdling);
        drop(end);
        server.join().unwrap().unwrap();
        assert!(!path.exists());
    }
}
