//! Maps HTTP requests to commands, and replies to JSON responses.

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::json;

use super::http::{RequestError, RequestHead, ServerResponse};
use super::protocol::{ControlCommand, Refused, Reply};
use crate::problem::{Cause, Problem};
use crate::state::history::ProblemSince;

#[derive(Serialize)]
struct Health {
    ok: bool,
    since: DateTime<Utc>,
    why: Option<String>,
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

const ROUTES: &str = "GET /health, GET /status, POST /services/NAME/sync, POST /reload";

/// Refuses requests of browsers: if a proxy exposes the socket, a web page must not get to use it.
pub(super) fn check_origin(head: &RequestHead) -> Result<(), RequestError> {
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
/// The response for an unknown path or a wrong method.
pub fn command(
    request: &RequestHead,
    now: DateTime<Utc>,
) -> Result<ControlCommand, ServerResponse> {
    let parts: Vec<&str> = request.path.split('/').skip(1).collect();
    let (method, command) = match parts.as_slice() {
        ["health"] => ("GET", ControlCommand::Health),
        ["status"] => ("GET", ControlCommand::Status),
        ["reload"] => ("POST", ControlCommand::Reload),
        ["services", name, "sync"] if !name.is_empty() => {
            ("POST", ControlCommand::Sync((*name).into()))
        }
        _ => {
            let message = format!("there is nothing at {}", request.path);
            return Err(refusal(404, &Problem::setup(Cause::NotFound, message, ROUTES), now));
        }
    };
    if request.method != method {
        let message = format!("{} is not for {}", request.path, request.method);
        let problem = Problem::setup(Cause::Method, message, format!("use {method}"));
        return Err(refusal(405, &problem, now).with("Allow", method));
    }
    Ok(command)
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
            ServerResponse::json(status, &Health { ok: why.is_none(), since, why })
        }
        Reply::Document(body) => ServerResponse::new(200, "application/json", body),
        Reply::Accepted { service, run } => ServerResponse::json(202, &Accepted { service, run }),
        Reply::Loaded { services } => ServerResponse::json(200, &json!({ "services": services })),
        Reply::Refused(why, problems) => {
            let status = match why {
                Refused::Unknown => 404,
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
    use crate::control::{ControlCommand, Refused, Reply};
    use crate::problem::{Cause, Problem};

    fn asked(method: &str, path: &str) -> Result<ControlCommand, ServerResponse> {
        let request =
            read_head(&mut format!("{method} {path} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
        command(&request, DateTime::UNIX_EPOCH)
    }

    #[test]
    fn requests_are_commands() {
        for (method, path, expected) in [
            ("GET", "/health", ControlCommand::Health),
            ("GET", "/status", ControlCommand::Status),
            ("POST", "/reload", ControlCommand::Reload),
            ("POST", "/services/app/sync", ControlCommand::Sync("app".to_owned())),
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
                r#"{"ok":true,"since":"1970-01-01T00:00:00Z","why":null}"#,
            ),
            (
                Reply::Health { since, why },
                503,
                r#"{"ok":false,"since":"1970-01-01T00:00:00Z","why":"the main thread hangs"}"#,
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
