//! A private socket in front of the engine that leaves some containers and networks out of every
//! list. All other requests and answers pass unchanged, unless compose is to create a hook.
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
use super::containers::hooks::NewHook;
use super::types::ContainerId;
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::disk::trust::temp_dir;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{Client, Http, Method, Request};
use renew_base::sys::threads::stoppable_wait::{StoppableWait, WaitStopper, Woken, ending};

/// The limit for the head of a request, far above what compose sends.
const HEAD_BYTES_MAX: u64 = 64 << 10;
/// The limit for a body that is rewritten, enough for a list of thousands of containers.
const BODY_BYTES_MAX: u64 = 32 << 20;
/// The limit for open connections. Compose opens about one for each service and image.
const CONNECTIONS_MAX: usize = 256;

/// A view of the engine. It stops accepting connections when dropped.
pub struct EngineView {
    /// The address of the view: `unix://…`.
    pub host: String,
    _stopper: WaitStopper,
    _folder: TempDir,
}

/// The ways in which a view differs from the engine.
#[derive(Default)]
pub struct ViewRules {
    /// The containers that no list has.
    pub containers: BTreeSet<ContainerId>,
    /// The ids of the networks that no list has.
    pub networks: BTreeSet<String>,
    /// If this is set, the creation of this hook is the only change that passes.
    pub hook: Option<NewHook>,
}

impl ViewRules {
    /// Returns true if the engine itself would do.
    pub fn is_empty(&self) -> bool {
        self.containers.is_empty() && self.networks.is_empty() && self.hook.is_none()
    }

    fn hides(&self, id: &str) -> bool {
        self.networks.contains(id) || self.containers.iter().any(|it| it.as_str() == id)
    }
}

struct Relay {
    engine: PathBuf,
    rules: ViewRules,
    timeout: Duration,
}

impl EngineView {
    /// Opens a view with these `rules`. A connection ends after `timeout` of silence.
    ///
    /// # Errors
    /// Fails if the socket or its thread cannot be created.
    pub fn open(engine: &Engine, rules: ViewRules, timeout: Duration) -> io::Result<EngineView> {
        // The state directory may be too deep for the 108 bytes of a socket address (unix(7)).
        let folder = TempDir::create_in(&temp_dir())?;
        let path = folder.path().join("engine.sock");
        let listener = UnixListener::bind(&path)?;
        let (stopper, wait) = ending()?;
        let relay = Arc::new(Relay { engine: engine.socket.clone(), rules, timeout });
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
        let path = target.split('?').next().unwrap_or_default();
        if path.ends_with("/containers/json") || path.ends_with("/networks") {
            return self.list(target, caller);
        }
        let only_reads = ["GET ", "HEAD "].iter().any(|method| head.starts_with(method));
        let mut request = format!("{}\r\nConnection: close\r\n\r\n", head.trim_end());
        if let Some(hook) = self.rules.hook.as_ref().filter(|_| !only_reads) {
            let Some((target, body)) = hook.rewrite(target, &read_body(&head, &mut input)?) else {
                let refusal = r#"{"message": "renew runs this hook itself"}"#;
                return write!(&*caller, "{}", message("HTTP/1.1 403 ", refusal));
            };
            request = message(&format!("POST {target} HTTP/1.1\r\nHost: engine"), &body);
        }
        let engine = UnixStream::connect(&self.engine)?;
        self.limit(&engine)?;
        (&engine).write_all(request.as_bytes())?;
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
            .send(&request.body_bytes_max(BODY_BYTES_MAX))
            .map_err(io::Error::other)?;
        let mut json: Value = serde_json::from_slice(&answer.body)?;
        if let Value::Array(listed) = &mut json {
            listed.retain(|one| !self.rules.hides(one["Id"].as_str().unwrap_or_default()));
        }
        let status = format!("HTTP/1.1 {} ", answer.head.status);
        caller.write_all(message(&status, &json.to_string()).as_bytes())
    }

    fn limit(&self, stream: &UnixStream) -> io::Result<()> {
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))
    }
}

/// Reads the body that follows the `head` of a request.
fn read_body(head: &str, input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut fields = head.lines().filter_map(|line| line.split_once(':'));
    let length = fields.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    let length: u64 = length.and_then(|(_, value)| value.trim().parse().ok()).unwrap_or(0);
    let mut body = Vec::new();
    input.take(length.min(BODY_BYTES_MAX)).read_to_end(&mut body)?;
    Ok(body)
}

/// The last request or answer of a connection, from the `start` of its head and its JSON.
fn message(start: &str, body: &str) -> String {
    format!(
        "{start}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Compose sees a broken connection and reports it, so the log is enough here.
fn log_failure<T>(result: io::Result<T>) {
    if let Err(cause) = result {
        log::debug!("relaying a request of compose to the engine: {cause}");
    }
}
