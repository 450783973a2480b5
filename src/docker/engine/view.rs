//! A private socket in front of the engine that leaves some containers out of every list. All other
//! requests and answers pass unchanged.
//!
//! Compose has no way to recreate a single replica. Removing one and scaling up again would lose
//! its name and its anonymous volumes. Through this view compose sees only that replica, and
//! recreates it as it would any container. An old container that serves beside its successor is
//! hidden in the same way.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::client::Engine;
use super::types::ContainerId;
use crate::sys::exec::Cancel;
use crate::sys::http::{Client, Http, Method, Request};
use crate::sys::stoppable_wait::{StoppableWait, WaitStopper, Woken, ending};
use crate::sys::temp::TempDir;
use crate::sys::trust::temp_dir;

/// The limit for the head of a request, far above what compose sends.
const HEAD_BYTES_MAX: u64 = 64 << 10;
/// The limit for a list of containers, enough for thousands.
const LIST_BYTES_MAX: u64 = 32 << 20;
/// The limit for open connections. Compose opens about one for each service and image.
const CONNECTIONS_MAX: usize = 256;

/// A view of the engine. It stops accepting connections when dropped.
pub struct EngineView {
    /// The address of the view: `unix://…`.
    pub host: String,
    _stopper: WaitStopper,
    _folder: TempDir,
}

struct Relay {
    engine: PathBuf,
    hidden: BTreeSet<ContainerId>,
    timeout: Duration,
}

impl EngineView {
    /// Opens a view without the `hidden` containers. A connection ends after `timeout` of silence.
    ///
    /// # Errors
    /// Fails if the socket or its thread cannot be created.
    pub fn open(
        engine: &Engine,
        hidden: BTreeSet<ContainerId>,
        timeout: Duration,
    ) -> io::Result<EngineView> {
        // The state directory may be too deep for the 108 bytes of a socket address (unix(7)).
        let folder = TempDir::create_in(&temp_dir())?;
        let path = folder.path().join("engine.sock");
        let listener = UnixListener::bind(&path)?;
        let (stopper, wait) = ending()?;
        let relay = Arc::new(Relay { engine: engine.socket.clone(), hidden, timeout });
        thread::Builder::new().spawn(move || log_failure(accept(&listener, &wait, &relay)))?;
        let host = format!("unix://{}", path.display());
        Ok(EngineView { host, _stopper: stopper, _folder: folder })
    }
}

fn accept(listener: &UnixListener, wait: &StoppableWait, relay: &Arc<Relay>) -> io::Result<()> {
    while wait.wait(Some(listener.as_fd()), None)? == Woken::Ready {
        let (caller, _) = listener.accept()?;
        if Arc::strong_count(relay) <= CONNECTIONS_MAX {
            let relay = Arc::clone(relay);
            thread::Builder::new().spawn(move || log_failure(relay.serve(&caller)))?;
        }
    }
    Ok(())
}

impl Relay {
    /// Serves one request. The connection ends with it, so that no later list passes unfiltered.
    fn serve(&self, caller: &UnixStream) -> io::Result<()> {
        self.limit(caller)?;
        let mut input = BufReader::new(caller);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            let room = HEAD_BYTES_MAX - head.len() as u64;
            if input.by_ref().take(room).read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let target = head.split(' ').nth(1).unwrap_or_default();
        if target.split('?').next().is_some_and(|path| path.ends_with("/containers/json")) {
            return self.list(target, caller);
        }
        let engine = UnixStream::connect(&self.engine)?;
        self.limit(&engine)?;
        write!(&engine, "{}\r\nConnection: close\r\n\r\n", head.trim_end())?;
        thread::scope(|threads| {
            thread::Builder::new().spawn_scoped(threads, || {
                log_failure(io::copy(&mut input, &mut &engine));
                log_failure(engine.shutdown(Shutdown::Write));
            })?;
            let copied = io::copy(&mut &engine, &mut &*caller);
            copied.and(caller.shutdown(Shutdown::Both))
        })
    }

    fn list(&self, target: &str, mut caller: &UnixStream) -> io::Result<()> {
        let request = Request::new(Method::Get, format!("http://engine{target}"), self.timeout);
        let answer = Client::unix(&self.engine, &Cancel::default())
            .send(&request.body_bytes_max(LIST_BYTES_MAX))
            .map_err(io::Error::other)?;
        let mut json: Value = serde_json::from_slice(&answer.body)?;
        if let Value::Array(containers) = &mut json {
            containers.retain(|one| !self.hidden.iter().any(|id| one["Id"] == id.as_str()));
        }
        let (status, body) = (answer.head.status, json.to_string());
        write!(
            caller,
            "HTTP/1.1 {status} \r\nContent-Type: application/json\r\nContent-Length: {}\r\n\
             Connection: close\r\n\r\n{body}",
            body.len()
        )
    }

    fn limit(&self, stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))
    }
}

/// Compose sees a broken connection and reports it, so the log is enough here.
fn log_failure<T>(result: io::Result<T>) {
    if let Err(cause) = result {
        log::debug!("relaying a request of compose to the engine: {cause}");
    }
}
