//! Errors of requests to registries, with their messages and resolutions.

use std::fmt;
use std::io::ErrorKind::{self, BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
use std::time::Duration;

use chrono::{DateTime, FixedOffset};

use crate::docker::credentials::CredentialsError;
use crate::docker::login::login_for;
use crate::docker::reference::Named;
use renew_base::sys::container;
use renew_base::sys::net::http::{Head, HttpError};

/// The ways in which a connection breaks that was made.
const BREAKS: [ErrorKind; 4] = [BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof];

/// The reason why a request to a registry failed.
#[derive(Debug)]
pub enum RegistryError {
    /// It has no such repository, tag or digest.
    NotFound(String),
    /// It denies access.
    Denied {
        /// The image.
        image: String,
        /// The reason, with advice.
        why: String,
        /// True if the engine would be denied too. The engine sends credentials to some servers to
        /// which renew does not.
        certain: bool,
    },
    /// It has the image, but not for this platform.
    OtherPlatform {
        /// The image.
        image: String,
        /// As in `linux/amd64`.
        platform: String,
    },
    /// Too many requests.
    RateLimited {
        /// The registry.
        registry: String,
        /// The delay that its `Retry-After` header asks for.
        retry_after: Option<Duration>,
    },
    /// It is down, untrusted or failing. This may be temporary.
    Unreachable {
        /// The registry.
        registry: String,
        /// The underlying error.
        why: String,
        outage: Outage,
    },
    /// The answer is not what the distribution specification says.
    Unexpected {
        /// The image.
        image: String,
        /// The flaw in the answer.
        why: String,
    },
    /// Our own credentials could not be read.
    Credentials(CredentialsError),
}

/// The way in which a registry is unreachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The request timed out.
    Silent,
    /// It answered with a status of 500 or more, or broke the connection. The next request may pass.
    Faltering,
    /// There is no connection to it.
    Down,
}

impl RegistryError {
    /// Returns true if the same request may succeed later, without anybody's doing.
    pub fn is_temporary(&self) -> bool {
        matches!(self, RegistryError::RateLimited { .. } | RegistryError::Unreachable { .. })
    }

    pub(super) fn unexpected(name: &Named, why: &str) -> RegistryError {
        RegistryError::Unexpected { image: name.to_string(), why: why.to_owned() }
    }

    pub(super) fn denied(name: &Named, why: &str) -> RegistryError {
        RegistryError::Denied { image: name.to_string(), why: why.to_owned(), certain: true }
    }

    /// Marks a denial as one that may not apply to the engine.
    pub(super) fn uncertain(mut self) -> RegistryError {
        if let RegistryError::Denied { certain, .. } = &mut self {
            *certain = false;
        }
        self
    }

    pub(super) fn unreachable(registry: &str, cause: &HttpError) -> RegistryError {
        let why = match cause {
            HttpError::Tls(why) => format!(
                "TLS: {why}; for a private certificate authority put it into \
                 /etc/docker/certs.d/{registry}/ca.crt"
            ),
            other => other.to_string(),
        };
        let outage = match cause {
            HttpError::Timeout(_) => Outage::Silent,
            HttpError::Io(cause) if BREAKS.contains(&cause.kind()) => Outage::Faltering,
            _ => Outage::Down,
        };
        RegistryError::Unreachable { registry: registry.to_owned(), why, outage }
    }

    /// Combines the errors of all endpoints. Like the engine, it reports the last one. If that
    /// endpoint was unreachable, the unreachable mirrors are named too. Its refusal is not the last
    /// word while a mirror is unreachable: the engine may get the image from there.
    pub(super) fn combine(name: &Named, mut failed: Vec<RegistryError>) -> RegistryError {
        let Some(last) = failed.pop() else {
            return RegistryError::unexpected(name, "there is no registry or mirror to ask");
        };
        failed.retain(|error| matches!(error, RegistryError::Unreachable { .. }));
        let mirrors = failed.iter().filter_map(|error| match error {
            RegistryError::Unreachable { registry, why, .. } => Some(format!("{registry}: {why}")),
            _ => None,
        });
        let mirrors: Vec<String> = mirrors.collect();
        match last {
            RegistryError::Unreachable { registry, why, outage } if !mirrors.is_empty() => {
                let why = format!("{why}; nor can its mirrors ({})", mirrors.join("; "));
                RegistryError::Unreachable { registry, why, outage }
            }
            RegistryError::NotFound(_) => failed.pop().unwrap_or(last),
            last if !mirrors.is_empty() => last.uncertain(),
            last => last,
        }
    }

    /// Returns advice for the operator.
    pub fn way_out(&self) -> &'static str {
        match self {
            RegistryError::NotFound(_) => "correct `image:` in git, or push the image",
            RegistryError::Denied { .. } if container::is_inside() => {
                "log in with that command, and an account that may read it"
            }
            RegistryError::Denied { .. } => {
                "log in with that command as the user that renew runs as, with an account that may read it"
            }
            RegistryError::OtherPlatform { .. } => "push the image for this host's processor too",
            RegistryError::RateLimited { .. } => "wait, or log in for a higher limit",
            RegistryError::Unreachable { .. } => "check the network, the registry and its mirrors",
            RegistryError::Unexpected { .. } => {
                "check whether a proxy or another server answers instead of the registry"
            }
            RegistryError::Credentials(_) => {
                "check docker's config.json and the credential helper that it names"
            }
        }
    }
}

/// Turns a status that is not success into an error.
pub fn check(name: &Named, registry: &str, head: &Head) -> Result<(), RegistryError> {
    let registry = registry.to_owned();
    match head.status {
        200..=299 => Ok(()),
        401 | 403 => Err(RegistryError::denied(
            name,
            &format!(
                "the registry refuses it; check the name, or {}",
                login_for(&name.to_string())
            ),
        )),
        404 => Err(RegistryError::NotFound(name.to_string())),
        429 => Err(RegistryError::RateLimited { registry, retry_after: retry_after(head) }),
        503 if retry_after(head).is_some() => {
            Err(RegistryError::RateLimited { registry, retry_after: retry_after(head) })
        }
        status @ 500..=599 => Err(RegistryError::Unreachable {
            registry,
            why: format!("it answers with status {status}"),
            outage: Outage::Faltering,
        }),
        status => Err(RegistryError::unexpected(name, &format!("status {status}"))),
    }
}

/// Parses `Retry-After`: seconds, or a time on the registry's clock (RFC 9110, sections 10.2.3 and
/// 6.6.1).
fn retry_after(head: &Head) -> Option<Duration> {
    let wanted = head.header("retry-after")?.trim();
    if let Ok(seconds) = wanted.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let now = http_date(head.header("date")?)?;
    (http_date(wanted)? - now).to_std().ok()
}

impl fmt::Display for RegistryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RegistryError::NotFound(image) => {
                write!(f, "{image} is not in its registry; check the name and the tag")
            }
            RegistryError::Denied { image, why, .. } => write!(f, "no access to {image}: {why}"),
            RegistryError::OtherPlatform { image, platform } => {
                write!(f, "{image} is not made for {platform}")
            }
            RegistryError::RateLimited { registry, retry_after } => {
                write!(f, "{registry} limits how often it may be asked")?;
                match retry_after {
                    Some(pause) => write!(f, "; it asks to wait {} s", pause.as_secs()),
                    None => Ok(()),
                }
            }
            RegistryError::Unreachable { registry, why, .. } => {
                write!(f, "registry {registry} cannot be reached: {why}")
            }
            RegistryError::Unexpected { image, why } => {
                write!(f, "the registry's answer about {image} makes no sense: {why}")
            }
            RegistryError::Credentials(cause) => cause.fmt(f),
        }
    }
}

impl std::error::Error for RegistryError {}

fn http_date(text: &str) -> Option<DateTime<FixedOffset>> {
    DateTime::parse_from_rfc2822(text.trim()).ok()
}
