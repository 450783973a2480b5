//! The client of the control socket, used by `renew status` and `renew reload`.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;

use crate::status::Live;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{Client, Http, HttpError, Method, Request, Response};
use renew_core::state::history::StoredProblem;

/// Time that the daemon gets to answer. A healthy one answers from memory.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time for a reload: longer than the daemon takes to report that its main thread is stuck.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(15);
/// A thousand services have a status of half a megabyte.
const ANSWER_BYTES_MAX: u64 = 16 * 1024 * 1024;

#[derive(Deserialize)]
struct Document {
    daemon: Live,
}

#[derive(Deserialize)]
struct Rejection {
    errors: Vec<StoredProblem>,
}

/// Fetches the live status of the daemon at `path`; `None` if none listens or access is denied.
///
/// # Errors
/// Fails if a daemon listens but gives no valid answer.
pub fn live(path: &Path) -> Result<Option<Live>, Problem> {
    let request =
        Request::new(Method::Get, "http://renew/status", TIMEOUT).body_bytes_max(ANSWER_BYTES_MAX);
    let Some(Response { head, body }) = send(path, &request)? else { return Ok(None) };
    match serde_json::from_slice::<Document>(&body) {
        Ok(document) if head.ok() => Ok(Some(document.daemon)),
        Ok(_) => Err(silent(path, &format!("status {}", head.status))),
        Err(cause) => Err(silent(path, &format!("status {}: {cause}", head.status))),
    }
}

/// Has the daemon at `path` load its configuration file.
///
/// # Errors
/// Fails with the errors that the daemon found in the file, or if no daemon answers.
pub fn reload(path: &Path) -> Result<(), Vec<Problem>> {
    let request = Request::new(Method::Post, "http://renew/reload", RELOAD_TIMEOUT);
    let Response { head, body } =
        require_answer(path, &request).map_err(|problem| vec![problem])?;
    if head.ok() {
        return Ok(());
    }
    let rejection: Rejection = serde_json::from_slice(&body)
        .map_err(|cause| vec![silent(path, &format!("status {}: {cause}", head.status))])?;
    let problem =
        |error: StoredProblem| Problem::setup(Cause::Config, error.message, error.resolution);
    Err(rejection.errors.into_iter().map(problem).collect())
}

/// Asks the daemon whether it works.
pub fn health(path: &Path) -> Result<(), Problem> {
    let Response { head, body } =
        require_answer(path, &Request::new(Method::Get, "http://renew/health", TIMEOUT))?;
    if head.ok() {
        return Ok(());
    }
    let answer: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = format!(
        "the daemon is unhealthy: {}",
        answer["why"].as_str().unwrap_or("it does not say why")
    );
    Err(Problem::setup(Cause::WorkerStuck, message, "`renew status` says more"))
}

fn require_answer(path: &Path, request: &Request) -> Result<Response, Problem> {
    send(path, request)?.ok_or_else(|| {
        let message = format!("no daemon can be reached at {}", path.display());
        let start = match container::compose() {
            Some(compose) => format!("start it with `{}`", compose.start_command()),
            None => "start it, and ask as its user".to_owned(),
        };
        let resolution =
            format!("{start}; restart it if you changed `state_dir` or `control.socket`");
        Problem::setup(Cause::DaemonSilent, message, resolution)
    })
}

/// Sends a request; `None` if no daemon listens or access is denied.
fn send(path: &Path, request: &Request) -> Result<Option<Response>, Problem> {
    match Client::unix(path, &Cancel::default()).send(request) {
        Ok(answer) => Ok(Some(answer)),
        Err(HttpError::Io(cause)) if is_unreachable(&cause) => Ok(None),
        Err(error) => Err(silent(path, &error.to_string())),
    }
}

fn silent(path: &Path, why: &str) -> Problem {
    let message = format!("the daemon at {} does not answer: {why}", path.display());
    Problem::setup(Cause::DaemonSilent, message, "see its log; restart it if this persists")
}

/// Asks the daemon at `path` for `/health`, and returns its version if it is healthy.
pub fn healthy_version(path: &Path) -> Option<String> {
    let request = Request::new(Method::Get, "http://renew/health", TIMEOUT);
    let Response { head, body } = send(path, &request).ok()??;
    let health: serde_json::Value = serde_json::from_slice(&body).ok().filter(|_| head.ok())?;
    health["version"].as_str().map(str::to_owned)
}

/// Returns true if the error means that no daemon listens, or that this user may not connect.
fn is_unreachable(cause: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, NotADirectory, NotFound, PermissionDenied};
    matches!(cause.kind(), ConnectionRefused | NotFound | NotADirectory | PermissionDenied)
}
