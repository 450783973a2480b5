//! The client of the control socket, used by `renew status`.

use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;

use crate::problem::{Cause, Problem};
use crate::status::Live;
use crate::sys::exec::Cancel;
use crate::sys::http::{Client, Http, HttpError, Method, Request, Response};

/// Time that the daemon gets to answer. A healthy one answers from memory.
const TIMEOUT: Duration = Duration::from_secs(3);
/// A thousand services have a status of half a megabyte.
const ANSWER_BYTES_MAX: u64 = 16 * 1024 * 1024;

#[derive(Deserialize)]
struct Document {
    daemon: Live,
}

/// Fetches the live status of the daemon at `path`; `None` if none listens or access is denied.
///
/// # Errors
/// Fails if a daemon listens but gives no valid answer.
pub fn live(path: &Path) -> Result<Option<Live>, Problem> {
    let request =
        Request::new(Method::Get, "http://renew/status", TIMEOUT).body_bytes_max(ANSWER_BYTES_MAX);
    let silent = |why: String| {
        let message = format!("the daemon at {} does not answer: {why}", path.display());
        Problem::setup(Cause::DaemonSilent, message, "see its log; restart it if this persists")
    };
    let Response { head, body } = match Client::unix(path, &Cancel::default()).send(&request) {
        Ok(answer) => answer,
        Err(HttpError::Io(cause)) if is_unreachable(&cause) => return Ok(None),
        Err(error) => return Err(silent(error.to_string())),
    };
    match serde_json::from_slice::<Document>(&body) {
        Ok(document) if head.ok() => Ok(Some(document.daemon)),
        Ok(_) => Err(silent(format!("status {}", head.status))),
        Err(cause) => Err(silent(format!("status {}: {cause}", head.status))),
    }
}

/// Returns true if the error means that no daemon listens, or that this user may not connect.
fn is_unreachable(cause: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, NotADirectory, NotFound, PermissionDenied};
    matches!(cause.kind(), ConnectionRefused | NotFound | NotADirectory | PermissionDenied)
}
