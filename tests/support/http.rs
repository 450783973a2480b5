//! Plain HTTP to a sandbox's daemon, on its control socket and on its listener.

use std::io::{Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};

use super::{Running, Sandbox, free_address, pace, wait_for};

/// The secret of the webhook. The recorded delivery of Gitea is signed with it.
pub const SECRET: &str = "the-webhook-secret-of-the-tests-only";
const PATIENCE: Option<Duration> = Some(Duration::from_secs(120));

/// A response.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Answer {
    /// Sends `request` as it is, and reads until the server hangs up.
    pub fn exchange(mut stream: impl Read + Write, request: &str) -> Answer {
        stream.write_all(request.as_bytes()).expect("to ask");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("an answer");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        let status = head[9..12].parse().expect("a status");
        Answer { status, head: head.to_owned(), body: body.to_owned() }
    }

    /// The body as JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|cause| panic!("{cause}: {self:?}"))
    }
}

/// Opens a connection with a generous deadline.
pub fn connect(address: SocketAddrV4) -> TcpStream {
    let stream = TcpStream::connect(address).expect("a listener");
    stream.set_read_timeout(PATIENCE).expect("a deadline");
    stream
}

/// Sends a request like `GET /` over TCP. Each of the `fields` ends with its line end. A view that
/// has missed the answer of a busy engine is asked for again.
pub fn ask(address: SocketAddrV4, line: &str, fields: &str, body: &str) -> Answer {
    if !["GET /", "GET /summary", "GET /metrics"].contains(&line) {
        return ask_once(address, line, fields, body);
    }
    pace::with_health(|| ask_once(address, line, fields, body), |answer| &answer.body)
}

/// The same, whatever the answer is.
pub fn ask_once(address: SocketAddrV4, line: &str, fields: &str, body: &str) -> Answer {
    Answer::exchange(connect(address), &request(line, fields, body))
}

/// Sends a request to the control socket in the directory `state`.
pub fn ask_socket(state: &Path, line: &str, body: &str) -> Answer {
    let stream = UnixStream::connect(state.join("renew.sock")).expect("a daemon");
    stream.set_read_timeout(PATIENCE).expect("a deadline");
    Answer::exchange(stream, &request(line, "Host: renew\r\n", body))
}

/// HTTP/1.0, so that no server answers in chunks.
fn request(line: &str, fields: &str, body: &str) -> String {
    format!("{line} HTTP/1.0\r\n{fields}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// The field with which GitHub signs `body`.
pub fn signature(body: &str) -> String {
    let mac = Hmac::<sha2::Sha256>::new_from_slice(SECRET.as_bytes()).expect("a key");
    let mac = mac.chain_update(body).finalize().into_bytes();
    let hex: String = mac.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("X-Hub-Signature-256: sha256={hex}\r\n")
}

/// The value of one series in a text of metrics.
#[track_caller]
pub fn sample(metrics: &str, series: &str) -> f64 {
    let value = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {series} in\n{metrics}")).parse().expect("a number")
}

impl Sandbox {
    /// Sends a request like `GET /status` to the control socket.
    pub fn control(&self, line: &str, body: &str) -> Answer {
        ask_socket(&self.state(), line, body)
    }

    /// The daemon's present value of one series.
    #[track_caller]
    pub fn metric(&self, series: &str) -> f64 {
        sample(&self.control("GET /metrics", "").body, series)
    }

    /// Changes renew.json.
    pub fn amend_config(&self, change: impl FnOnce(&mut Value)) {
        let text = std::fs::read(self.root().join("renew.json")).expect("a configuration");
        let mut config = serde_json::from_slice(&text).expect("JSON");
        change(&mut config);
        self.write("renew.json", &config.to_string());
    }

    /// Starts a daemon with webhook, metrics and page, whose services run only on request unless
    /// they have a schedule of their own.
    pub fn start_listening(&self) -> (Running, SocketAddrV4) {
        let address = free_address();
        self.write("secret", &format!("{SECRET}\n"));
        self.amend_config(|config| {
            config["defaults"]["schedule"] = json!("@every 365d");
            config["heal_on_events"] = json!(false);
            config["listen"] =
                json!({ "address": address, "secret_file": "secret", "metrics": true, "page": true });
        });
        let daemon = self.start_renew(["run"]);
        wait_for("the listener", 300, || TcpStream::connect(address).ok());
        (daemon, address)
    }
}
