//! Errors of requests to the engine, with their messages and resolutions.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use renew_base::problem::foreign::hints::diagnose;
use renew_base::sys::container;
use renew_base::sys::net::http::HttpError;

/// The resolution for a refusal that has no known hint.
const SEE_LOG: &str = "the engine's log has more: `journalctl -u docker`";

/// The reason why a request to the engine failed.
#[derive(Debug)]
pub enum EngineError {
    /// The host is not a Unix socket.
    BadHost(String),
    /// Nobody listens at the socket.
    NotRunning(PathBuf),
    /// We may not use the socket.
    Denied(PathBuf),
    /// The engine is older than 20.10.
    TooOld {
        /// The API version it has.
        offered: String,
    },
    /// No answer in time.
    Timeout(PathBuf, Duration),
    /// The work was cancelled.
    Cancelled,
    /// The engine answered with an error of its own.
    Refused {
        /// The path of the request.
        path: String,
        /// The status: 404 not there, 409 in conflict, 500 failed.
        status: u16,
        /// Its message.
        message: String,
    },
    /// The answer is not what the API promises.
    Unexpected {
        /// The path of the request.
        path: String,
        /// The flaw in the answer.
        why: String,
    },
    /// The connection broke.
    Broken(PathBuf, String),
}

impl EngineError {
    pub(super) fn from_http(socket: &Path, cause: HttpError) -> EngineError {
        let socket = socket.to_owned();
        match cause {
            HttpError::Io(cause) => match cause.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                    EngineError::NotRunning(socket)
                }
                io::ErrorKind::PermissionDenied => EngineError::Denied(socket),
                _ => EngineError::Broken(socket, cause.to_string()),
            },
            HttpError::Timeout(limit) => EngineError::Timeout(socket, limit),
            HttpError::Cancelled => EngineError::Cancelled,
            other => EngineError::Broken(socket, other.to_string()),
        }
    }

    pub(super) fn unexpected(path: &str, why: &str) -> EngineError {
        EngineError::Unexpected { path: path.to_owned(), why: why.to_owned() }
    }

    /// Returns advice for the operator.
    pub fn way_out(&self) -> String {
        let advice = match self {
            EngineError::BadHost(_) => "name a socket, as in unix:///var/run/docker.sock",
            EngineError::NotRunning(socket) if container::is_inside() && !socket.exists() => {
                "mount its socket into renew's container, as with `-v /var/run/docker.sock:/var/run/docker.sock`"
            }
            EngineError::NotRunning(_) => {
                "start it with `systemctl start docker`, or name its socket in docker.host"
            }
            EngineError::Denied(_) => "run as root, or as a member of the group docker",
            EngineError::TooOld { .. } => "upgrade docker",
            EngineError::Timeout(..) | EngineError::Broken(..) => {
                "see `systemctl status docker` and `journalctl -u docker`"
            }
            EngineError::Cancelled => "run it again: the next run continues the work",
            EngineError::Refused { message, .. } => {
                return diagnose(message).map_or_else(|| SEE_LOG.to_owned(), |(_, advice)| advice);
            }
            EngineError::Unexpected { .. } => {
                "see which engine listens there with `docker version`; renew works with docker \
                 20.10 and later"
            }
        };
        advice.to_owned()
    }
}

impl fmt::Display for EngineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EngineError::BadHost(host) => write!(
                f,
                "docker host {host:?} is not supported: only a Unix socket on this host is"
            ),
            EngineError::NotRunning(socket) => {
                write!(f, "no docker engine answers at {}", socket.display())
            }
            EngineError::Denied(socket) => {
                write!(f, "no permission to use the docker engine at {}", socket.display())
            }
            EngineError::TooOld { offered } => write!(
                f,
                "the docker engine is too old: its API is {offered}, and 1.41 (engine 20.10) is \
                 the oldest that works"
            ),
            EngineError::Timeout(socket, limit) => write!(
                f,
                "the docker engine at {} did not answer within {} s",
                socket.display(),
                limit.as_secs_f64().ceil()
            ),
            EngineError::Cancelled => write!(f, "stopped on request"),
            EngineError::Refused { path, status, message } => {
                write!(f, "the docker engine refused {path}: {message} (status {status})")
            }
            EngineError::Unexpected { path, why } => {
                write!(f, "the docker engine's answer to {path} is not what its API says: {why}")
            }
            EngineError::Broken(socket, why) => {
                write!(
                    f,
                    "the connection to the docker engine at {} broke: {why}",
                    socket.display()
                )
            }
        }
    }
}

impl std::error::Error for EngineError {}
