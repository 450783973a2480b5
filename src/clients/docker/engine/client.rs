//! The connection to the engine: version negotiation, and the requests that all topics share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::EngineError;
use super::types::Info;
use super::wire;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{
    Client, Http, HttpError, Method, OpenConnection, Request, Response, escape,
};

/// The default address of the engine.
pub const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";
/// The newest API this was written against (engine 28).
const API_NEWEST: (u32, u32) = (1, 51);
/// The first API that lists the CDI devices. It omits the list if that is empty.
const API_WITH_DEVICES: (u32, u32) = (1, 50);
/// The oldest that has all we need (engine 20.10).
const API_OLDEST: (u32, u32) = (1, 41);
/// A list of thousands of containers with long labels stays far below.
const ANSWER_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The time limits of requests.
#[derive(Debug, Clone, Copy)]
pub struct EngineTimeouts {
    /// The limit for a request that only reads.
    pub read: Duration,
    /// The limit for a request that changes something. A stop gets its grace period on top.
    pub change: Duration,
}

impl Default for EngineTimeouts {
    fn default() -> EngineTimeouts {
        EngineTimeouts { read: Duration::from_secs(30), change: Duration::from_secs(120) }
    }
}

/// The program that serves docker's API.
#[derive(Debug, Clone, Copy)]
pub(super) enum Product {
    Docker,
    Podman,
}

/// A running engine. Cheap to clone; clones share connections.
#[derive(Debug, Clone)]
pub struct Engine {
    http: Client,
    pub(super) socket: PathBuf,
    pub(super) limits: EngineTimeouts,
    /// The negotiated API version, such as `1.41`.
    pub(super) version: String,
    pub(super) product: Product,
}

impl Engine {
    /// Finds the engine at `host` (`unix://…`; none for [`DEFAULT_HOST`]) and agrees on a version.
    ///
    /// # Errors
    /// A host that is no Unix socket, an engine that is not there, refuses us or is too old.
    pub fn connect(host: Option<&str>) -> Result<Engine, EngineError> {
        Engine::connect_within(host, EngineTimeouts::default())
    }

    /// Like [`Engine::connect`], with other limits than the usual ones.
    ///
    /// # Errors
    /// See [`Engine::connect`].
    pub fn connect_within(
        host: Option<&str>,
        limits: EngineTimeouts,
    ) -> Result<Engine, EngineError> {
        let socket = socket_of(host.unwrap_or(DEFAULT_HOST))?;
        let http = Client::unix(&socket, &Cancel::default());
        let ping = Request::new(Method::Get, "http://engine/_ping", limits.read);
        let answer = http.send(&ping).map_err(|e| EngineError::from_http(&socket, e))?;
        if !answer.head.ok() {
            return Err(refusal("_ping", &answer));
        }
        let offered = answer.head.header("Api-Version").unwrap_or_default();
        let version = parse_version(offered)
            .ok_or_else(|| EngineError::unexpected("_ping", "no Api-Version in the answer"))?;
        if version < API_OLDEST {
            return Err(EngineError::TooOld { offered: offered.to_owned() });
        }
        let (major, minor) = version.min(API_NEWEST);
        let of_podman = answer.head.header("Libpod-Api-Version");
        let product = of_podman.map_or(Product::Docker, |_| Product::Podman);
        Ok(Engine { http, socket, limits, version: format!("{major}.{minor}"), product })
    }

    /// The same engine, with requests that end once `cancel` is set.
    pub fn cancelled_by(&self, cancel: &Cancel) -> Engine {
        Engine { http: Client::unix(&self.socket, cancel), ..self.clone() }
    }

    /// The API version in use, such as `1.41`.
    pub fn api_version(&self) -> &str {
        &self.version
    }

    /// Reads the description of the engine and its host.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn info(&self) -> Result<Info, EngineError> {
        let mut info: wire::Info = self.read("/info")?;
        if parse_version(&self.version) >= Some(API_WITH_DEVICES) {
            info.discovered_devices.get_or_insert_default();
        }
        Ok(info.into())
    }

    /// The processor for which the engine was built, as in `arm`. Its description has the kernel's.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn architecture(&self) -> Result<String, EngineError> {
        Ok(self.read::<Value>("/version")?["Arch"].as_str().unwrap_or_default().to_owned())
    }

    /// Opens a connection that breaks exactly when the engine exits. It subscribes to daemon
    /// events, which are rare.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn watch_liveness(&self) -> Result<OpenConnection, EngineError> {
        self.subscribe(r#"{"type":["daemon"]}"#)
    }

    /// Opens the stream of the events that match the filters.
    pub(super) fn subscribe(&self, filters_json: &str) -> Result<OpenConnection, EngineError> {
        self.subscribe_with(filters_json, "")
    }

    /// The same with `more` parameters, each after an `&`.
    pub(super) fn subscribe_with(
        &self,
        filters_json: &str,
        more: &str,
    ) -> Result<OpenConnection, EngineError> {
        let path = format!("/v{}/events?filters={}{more}", self.version, escape(filters_json));
        OpenConnection::open(&self.socket, &path, self.limits.read)
            .map_err(|cause| EngineError::from_http(&self.socket, HttpError::Io(cause)))
    }

    /// Builds a request for a path of the negotiated API version.
    pub(super) fn request(&self, method: Method, path: &str, timeout: Duration) -> Request {
        Request::new(method, format!("http://engine/v{}{path}", self.version), timeout)
            .body_bytes_max(ANSWER_BYTES_MAX)
    }

    /// Reads a resource that must be there.
    pub(super) fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, EngineError> {
        self.read_optional(path)?.ok_or_else(|| EngineError::unexpected(path, "404"))
    }

    /// Reads a resource; `None` if the engine does not have it.
    pub(super) fn read_optional<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, EngineError> {
        let answer = self.get(path)?;
        match answer.head.status {
            200 => serde_json::from_slice(&answer.body)
                .map(Some)
                .map_err(|cause| EngineError::unexpected(path, &cause.to_string())),
            404 => Ok(None),
            _ => Err(refusal(path, &answer)),
        }
    }

    /// Sends a GET request. Any status is a result.
    pub(super) fn get(&self, path: &str) -> Result<Response, EngineError> {
        self.send(&self.request(Method::Get, path, self.limits.read))
    }

    /// Sends a request that changes something, with `extra` added to its time limit.
    pub(super) fn change(
        &self,
        method: Method,
        path: &str,
        extra: Duration,
    ) -> Result<(), EngineError> {
        let limit = self.limits.change.saturating_add(extra);
        let answer = self.send(&self.request(method, path, limit))?;
        match answer.head.status {
            // 304: already in the requested state.
            200..=299 | 304 => Ok(()),
            _ => Err(refusal(path, &answer)),
        }
    }

    /// Sends a document and returns the answer, which is `null` if it has no body.
    pub(super) fn post_json(&self, path: &str, body: &Value) -> Result<Value, EngineError> {
        let request = self.request(Method::Post, path, self.limits.change);
        let answer = self.send(&request.body("application/json", body.to_string()))?;
        match answer.head.ok() {
            true => Ok(serde_json::from_slice(&answer.body).unwrap_or_default()),
            false => Err(refusal(path, &answer)),
        }
    }

    pub(super) fn send(&self, request: &Request) -> Result<Response, EngineError> {
        self.http.send(request).map_err(|cause| EngineError::from_http(&self.socket, cause))
    }

    /// The same, but a long answer is cut short.
    pub(super) fn send_for_start(&self, request: &Request) -> Result<Response, EngineError> {
        self.http.start(request).map_err(|cause| EngineError::from_http(&self.socket, cause))
    }
}

/// Turns an unsuccessful response into an error with the engine's message.
pub(super) fn refusal(path: &str, answer: &Response) -> EngineError {
    let message = wire::message_in(&answer.body);
    EngineError::Refused { path: path.to_owned(), status: answer.head.status, message }
}

pub(super) fn socket_of(host: &str) -> Result<PathBuf, EngineError> {
    match host.strip_prefix("unix://") {
        Some(path) if Path::new(path).is_absolute() => Ok(PathBuf::from(path)),
        _ => Err(EngineError::BadHost(host.to_owned())),
    }
}

pub fn parse_version(text: &str) -> Option<(u32, u32)> {
    let (major, minor) = text.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}
