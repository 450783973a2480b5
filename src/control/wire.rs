//! Maps HTTP requests to commands, and replies to JSON responses.

use chrono::{DateTime, Utc};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::http::{RequestError, RequestHead, ServerResponse};
use super::protocol::{ControlCommand, Refused, Reply, ServiceCommand, ServiceOrder};
use crate::status::metrics;
use renew_base::problem::{Cause, Problem};
use renew_core::state::history::ProblemSince;

#[derive(Serialize)]
struct Health {
    ok: bool,
    since: DateTime<Utc>,
    why: Option<String>,
    version: &'static str,
}

#[derive(Serialize)]
struct Accepted {
    service: String,
    run: String,
}

#[derive(Serialize)]
struct Errors {
    errors: Vec<ProblemSince>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RollbackTerms {
    to: Option<u64>,
}

const ROUTES: &str = "GET /health, /status, /metrics, /events?after=SEQ; POST /reload, \
                      /services/NAME/sync (or pause, resume, retry, follow, rollback, accept)";

/// Refuses requests of browsers: if a proxy exposes the socket, a web page must not get to use it.
pub fn check_origin(head: &RequestHead) -> Result<(), RequestError> {
    if !head.headers("origin").is_empty() {
        return Err(RequestError::Bad(403, "a request with an Origin is not allowed"));
    }
    match head.headers("host")[..] {
        [] => Ok(()),
        [host] if ["renew", "localhost"].contains(&host.to_ascii_lowercase().as_str()) => Ok(()),
        _ => Err(RequestError::Bad(403, "the Host has to be `renew` or `localhost`")),
    }
}

/// Maps a request to its command.
///
/// # Errors
/// The response for an unknown path, a wrong method or wrong arguments.
pub fn command(
    request: &RequestHead,
    body: &[u8],
    now: DateTime<Utc>,
) -> Result<ControlCommand, ServerResponse> {
    let Some((method, command)) = route(request, body) else {
        let message = format!("there is nothing at {}", request.path);
        return Err(refusal(404, &Problem::setup(Cause::NotFound, message, ROUTES), now));
    };
    if request.method != method {
        let message = format!("{} is not for {}", request.path, request.method);
        let problem = Problem::setup(Cause::Method, message, format!("use {method}"));
        return Err(refusal(405, &problem, now).with("Allow", method));
    }
    // Ignoring `?to=3` would go back to another release than the caller means.
    if method == "POST" && !request.query.is_empty() {
        return Err(bad(400, "the arguments of a POST belong in a JSON body", now));
    }
    command.map_err(|why| bad(400, &why, now))
}

/// The method of a path, with its command or the flaw of its arguments.
fn route(
    request: &RequestHead,
    body: &[u8],
) -> Option<(&'static str, Result<ControlCommand, String>)> {
    let parts: Vec<&str> = request.path.strip_prefix('/')?.split('/').collect();
    Some(match parts[..] {
        ["health"] => ("GET", Ok(ControlCommand::Health)),
        ["status"] => ("GET", Ok(ControlCommand::Status)),
        ["metrics"] => ("GET", Ok(ControlCommand::Metrics)),
        ["events"] => {
            let after = request.query("after").map(str::parse).transpose();
            let after = after.map_err(|_| "`after` is not the `seq` of an event".to_owned());
            ("GET", after.map(ControlCommand::Events))
        }
        ["reload"] => ("POST", Ok(ControlCommand::Reload)),
        ["services", name, verb] if !name.is_empty() => {
            let command = service_command(verb, body)?;
            ("POST", command.map(|command| ControlCommand::Service(name.to_owned(), command)))
        }
        _ => return None,
    })
}

fn service_command(verb: &str, body: &[u8]) -> Option<Result<ServiceCommand, String>> {
    use ServiceCommand::Order;
    Some(match verb {
        "sync" => Ok(ServiceCommand::Sync),
        "pause" => arguments(body).map(ServiceCommand::Pause),
        "resume" => Ok(ServiceCommand::Resume),
        "retry" => Ok(Order(ServiceOrder::Retry)),
        "follow" => Ok(Order(ServiceOrder::Follow)),
        "rollback" => arguments(body).map(|RollbackTerms { to }| Order(ServiceOrder::Rollback(to))),
        "accept" => Ok(Order(ServiceOrder::Accept)),
        _ => return None,
    })
}

/// Reads a JSON body. An empty one has no arguments.
fn arguments<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    let body = if body.trim_ascii().is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|cause| format!("cannot read the JSON body: {cause}"))
}

/// The response to a malformed request.
pub fn bad(status: u16, why: &str, now: DateTime<Utc>) -> ServerResponse {
    refusal(status, &Problem::setup(Cause::BadRequest, why, ROUTES), now)
}

/// An error response with one problem that arose `now`.
pub fn refusal(status: u16, problem: &Problem, now: DateTime<Utc>) -> ServerResponse {
    errors(status, std::slice::from_ref(problem), now)
}

/// Maps a reply to its response.
pub fn answer(reply: Reply, now: DateTime<Utc>) -> ServerResponse {
    match reply {
        Reply::Health { since, why } => {
            let status = if why.is_none() { 200 } else { 503 };
            let version = env!("CARGO_PKG_VERSION");
            ServerResponse::json(status, &Health { ok: why.is_none(), since, why, version })
        }
        Reply::Document(body) => ServerResponse::new(200, "application/json", body),
        Reply::Metrics(text) => ServerResponse::new(200, metrics::CONTENT_TYPE, text),
        Reply::Accepted { service, run } => ServerResponse::json(202, &Accepted { service, run }),
        Reply::Loaded { services } => ServerResponse::json(200, &json!({ "services": services })),
        Reply::Refused(why, problems) => {
            let status = match why {
                Refused::Unknown => 404,
                Refused::Conflict => 409,
                Refused::Invalid => 422,
                Refused::Unavailable => 503,
            };
            errors(status, &problems, now)
        }
    }
}

/// An error response with problems that arose `now`.
pub fn errors(status: u16, problems: &[Problem], now: DateTime<Utc>) -> ServerResponse {
    let errors = problems.iter().map(|problem| ProblemSince::new(problem, now)).collect();
    ServerResponse::json(status, &Errors { errors })
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::{ServerResponse, answer, command};
    use crate::control::http::read_head;
    use crate::control::{ControlCommand, Refused, Reply, ServiceCommand, ServiceOrder};
    use renew_base::problem::{Cause, Problem};

    fn asked(method: &str, rest: &str) -> Result<ControlCommand, ServerResponse> {
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let request =
            read_head(&mut format!("{method} {path} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
        command(&request, body.as_bytes(), DateTime::UNIX_EPOCH)
    }

    #[test]
    fn requests_are_commands() {
        let app = |command| ControlCommand::Service("app".to_owned(), command);
        let back = |to| app(ServiceCommand::Order(ServiceOrder::Rollback(to)));
        for (method, path, expected) in [
            ("GET", "/health", ControlCommand::Health),
            ("GET", "/status", ControlCommand::Status),
            ("POST", "/reload", ControlCommand::Reload),
            ("POST", "/services/app/sync", app(ServiceCommand::Sync)),
            ("POST", "/services/app/rollback", back(None)),
            ("POST", r#"/services/app/rollback {"to": 3}"#, back(Some(3))),
            ("GET", "/events", ControlCommand::Events(None)),
            ("GET", "/events?after=7", ControlCommand::Events(Some(7))),
        ] {
            assert_eq!(asked(method, path), Ok(expected), "{method} {path}");
        }
        for (method, path, status) in [
            ("GET", "/", 404),
            ("GET", "health", 404),
            ("GET", "/health/", 404),
            ("POST", "/services//sync", 404),
            ("POST", "/services/app/explode", 404),
            ("GET", "http://x/health", 404),
            ("POST", "/services/../../x/sync", 404),
            ("POST", "/services/../reload", 404),
            ("GET", "x/health", 404),
            ("GET", "/events?after=-1", 400),
            ("POST", "/services/app/rollback?to=3", 400),
            ("POST", "/services/app/rollback to=3", 400),
            ("POST", r#"/services/app/pause {"fro": "2h"}"#, 400),
            ("DELETE", "/health", 405),
            ("GET", "/services/app/sync", 405),
        ] {
            assert_eq!(asked(method, path).unwrap_err().status, status, "{method} {path}");
        }
        assert!(format!("{:?}", asked("GET", "/reload")).contains("Allow: POST"));
    }

    #[test]
    fn replies_are_answers() {
        let since = DateTime::UNIX_EPOCH;
        let why = Some("the main thread hangs".to_owned());
        let problem =
            Problem::setup(Cause::from_key("unknown_service"), "there is no \"x\"", "say app");
        for (reply, status, body) in [
            (
                Reply::Health { since, why: None },
                200,
                concat!(
                    r#"{"ok":true,"since":"1970-01-01T00:00:00Z","why":null,"version":""#,
                    env!("CARGO_PKG_VERSION"),
                    "\"}"
                ),
            ),
            (
                Reply::Health { since, why },
                503,
                concat!(
                    r#"{"ok":false,"since":"1970-01-01T00:00:00Z","why":"the main thread hangs","version":""#,
                    env!("CARGO_PKG_VERSION"),
                    "\"}"
                ),
            ),
            (
                Reply::Accepted { service: "app".to_owned(), run: "1-2".to_owned() },
                202,
                r#"{"service":"app","run":"1-2"}"#,
            ),
            (Reply::Loaded { services: 3 }, 200, r#"{"services":3}"#),
            (
                Reply::Refused(Refused::Unknown, vec![problem]),
                404,
                r#"{"errors":[{"reason":"unknown_service","message":"there is no \"x\"","resolution":"say app","since":"1970-01-01T00:00:00Z"}]}"#,
            ),
        ] {
            let answer = answer(reply, since);
            assert_eq!((answer.status, answer.body.trim_end()), (status, body));
        }
    }
}
