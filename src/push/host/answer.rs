//! One request to the listener, and the refusals that all routes share.

use rustls::{ServerConnection, StreamOwned};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::control::connection::Connection;
use crate::control::http::{RequestError, RequestHead, ServerResponse};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::state::history::ProblemSince;

/// The host's end of a connection.
pub type HostStream<'c> = StreamOwned<ServerConnection, &'c mut Connection>;

/// The answer of a route. An error means that the request had no effect.
pub type Routed = Result<ServerResponse, ServerResponse>;

/// A request whose body has not been read.
pub struct OpenRequest<'r, 'c> {
    /// Its head.
    pub head: &'r RequestHead,
    /// Its connection.
    pub stream: &'r mut HostStream<'c>,
}

impl OpenRequest<'_, '_> {
    /// Reads a JSON body of at most `bytes_max`.
    pub fn json<T: DeserializeOwned>(&mut self, bytes_max: u64) -> Result<T, ServerResponse> {
        let body = self.head.whole_body(self.stream, bytes_max).map_err(unreadable)?;
        serde_json::from_slice(&body).map_err(|cause| malformed(&format!("bad body: {cause}")))
    }
}

/// The answer to a request that failed for `problem`.
pub fn refuse(problem: Problem) -> ServerResponse {
    refuse_with(problem, json!({}))
}

/// Like [`refuse`], with the keys of the object `details`.
pub fn refuse_with(problem: Problem, mut details: Value) -> ServerResponse {
    let status = match (&problem.cause, problem.trouble) {
        (_, Trouble::Interrupted) | (Cause::Stopping, _) => 503,
        (Cause::BadRequest, _) => 400,
        (Cause::CertificateRequired | Cause::InvitationRefused | Cause::UpdateOff, _) => 403,
        (Cause::CertificateExpired | Cause::PushOff, _) => 403,
        (Cause::NotFound | Cause::NoRelease, _) => 404,
        (Cause::Method, _) => 405,
        (Cause::Busy | Cause::GitLock | Cause::NeedBase | Cause::BackAlready, _) => 409,
        (Cause::UpdateUnsafe, _) => 409,
        (Cause::PushTooLarge, _) => 413,
        (Cause::StateWrite | Cause::StateUnreadable | Cause::FleetFiles | Cause::Threads, _) => 500,
        _ => 422,
    };
    details["errors"] = json!([ProblemSince::new(&problem, SystemClock::default().now())]);
    ServerResponse::json(status, &details)
}

/// The answer to a request that breaks the protocol.
pub fn malformed(why: &str) -> ServerResponse {
    refuse(Problem::setup(Cause::BadRequest, why, "see docs/push.md"))
}

/// The answer to a request that could not be read.
pub fn unreadable(error: RequestError) -> ServerResponse {
    let (status, why) = match error {
        RequestError::Gone => (400, "the request is cut off"),
        RequestError::Bad(status, why) => (status, why),
    };
    let mut response = malformed(why);
    response.status = status;
    response
}
