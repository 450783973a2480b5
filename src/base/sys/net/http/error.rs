//! Errors of HTTP requests, and their translation from those of ureq.

use std::time::Duration;
use std::{fmt, io};

use super::unix_transport::is_cancelled;

/// The time limit for connecting, even if the request allows more.
pub(super) const CONNECT_MAX: Duration = Duration::from_secs(10);

/// The message for a request that needs TLS and does not get it.
const TLS_MISSING: &str = if cfg!(feature = "tls") {
    "the connection is not encrypted"
} else {
    "this renew was built without TLS; use a build that has it"
};

/// The reason why a request has no response.
#[derive(Debug)]
pub enum HttpError {
    /// The connection could not be made, or broke.
    Io(io::Error),
    /// The name of the host is unknown.
    HostNotFound,
    /// Nothing came within the time given.
    Timeout(Duration),
    /// The answer is longer than the limit, in bytes.
    TooLarge(u64),
    /// TLS failed: not TLS at the other end, or a certificate nobody here trusts.
    Tls(String),
    /// The work was cancelled.
    Cancelled,
    /// The answer is not HTTP, or the request cannot be sent.
    Protocol(String),
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HttpError::Io(cause) => write!(f, "{cause}"),
            HttpError::HostNotFound => write!(f, "the host name is unknown"),
            HttpError::Timeout(limit) => {
                write!(f, "no answer within {:.1} s", limit.as_secs_f64())
            }
            HttpError::TooLarge(limit) => write!(f, "the answer is larger than {limit} bytes"),
            HttpError::Tls(why) => write!(f, "TLS: {why}"),
            HttpError::Cancelled => write!(f, "stopped on request"),
            HttpError::Protocol(why) => write!(f, "{why}"),
        }
    }
}

impl std::error::Error for HttpError {}

/// Translates an error of ureq.
pub(super) fn error_from(cause: ureq::Error, limit: Duration) -> HttpError {
    match cause {
        ureq::Error::Timeout(ureq::Timeout::Connect | ureq::Timeout::Resolve) => {
            HttpError::Timeout(limit.min(CONNECT_MAX))
        }
        ureq::Error::Timeout(_) => HttpError::Timeout(limit),
        ureq::Error::HostNotFound => HttpError::HostNotFound,
        ureq::Error::BodyExceedsLimit(limit) => HttpError::TooLarge(limit),
        ureq::Error::Tls(why) => HttpError::Tls(why.to_owned()),
        ureq::Error::TlsRequired => HttpError::Tls(TLS_MISSING.to_owned()),
        ureq::Error::Io(cause) if is_cancelled(&cause) => HttpError::Cancelled,
        // rustls wraps what it says about the other end's TLS in this kind.
        ureq::Error::Io(cause) if cause.kind() == io::ErrorKind::InvalidData => {
            let of_rustls = cause.get_ref().and_then(|inner| inner.downcast_ref());
            HttpError::Tls(of_rustls.map_or_else(|| cause.to_string(), describe_tls))
        }
        ureq::Error::Io(cause) => HttpError::Io(cause),
        #[cfg(feature = "tls")]
        ureq::Error::Rustls(cause) => HttpError::Tls(describe_tls(&cause)),
        other => HttpError::Protocol(other.to_string()),
    }
}

/// Words an error of rustls. It refuses two kinds of certificate that plain `openssl` commands make.
pub(super) fn describe_tls(error: &rustls::Error) -> String {
    let flaw = match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::Other(other)) => {
            other.0.downcast_ref()
        }
        _ => None,
    };
    match flaw {
        Some(webpki::Error::CaUsedAsEndEntity) => "the server's certificate is marked as an \
            authority; make it anew with `-addext basicConstraints=critical,CA:FALSE`"
            .to_owned(),
        Some(webpki::Error::UnsupportedCertVersion) => "the certificate is of X.509 version 1; \
            issue it with an extension, such as a subjectAltName in `-extfile`"
            .to_owned(),
        _ => error.to_string(),
    }
}
