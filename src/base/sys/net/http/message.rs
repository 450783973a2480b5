//! HTTP requests and responses as plain values, and the escaping of URLs.

use std::fmt;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The largest answer that is read unless the request says otherwise.
const BODY_BYTES_MAX: u64 = 1024 * 1024;

/// The method of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// Read.
    Get,
    /// Read the headers only.
    Head,
    /// Submit; always sent with a length, even if the body is empty.
    Post,
    /// Store; sent like [`Method::Post`].
    Put,
    /// Remove.
    Delete,
}

/// One request. Its `Debug` form leaves headers and body out: they may hold credentials.
#[derive(Clone)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// `http://…` or `https://…`; over a Unix socket the host part means nothing.
    pub url: String,
    /// Names may repeat.
    pub headers: Vec<(String, String)>,
    /// The body. Only [`Method::Post`] and [`Method::Put`] send it.
    pub body: Vec<u8>,
    /// The time limit for look-up, connection and response together.
    pub timeout: Duration,
    /// A longer answer is an error.
    pub body_bytes_max: u64,
}

impl Request {
    /// A request without headers or body, for an answer of at most 1 MiB.
    pub fn new(method: Method, url: impl Into<String>, timeout: Duration) -> Request {
        Request {
            method,
            url: url.into(),
            headers: Vec::new(),
            body: Vec::new(),
            timeout,
            body_bytes_max: BODY_BYTES_MAX,
        }
    }

    /// Adds one header.
    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Request {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Sets the body and its type.
    #[must_use]
    pub fn body(self, content_type: &str, body: impl Into<Vec<u8>>) -> Request {
        let mut request = self.header("Content-Type", content_type);
        request.body = body.into();
        request
    }

    /// Sets how long an answer may be.
    #[must_use]
    pub fn body_bytes_max(mut self, limit: u64) -> Request {
        self.body_bytes_max = limit;
        self
    }
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.method, self.url)
    }
}

/// Status and headers of an answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Head {
    /// The status code.
    pub status: u16,
    /// Names are in lower case and may repeat. Values that are not text are left out.
    pub headers: Vec<(String, String)>,
}

impl Head {
    /// Returns true for a 2xx status.
    pub fn ok(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The first header of this name; the name is compared without regard to case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// All headers of this name.
    pub fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.headers
            .iter()
            .filter(move |(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }
}

/// A whole answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Response {
    /// Status and headers.
    pub head: Head,
    /// The body, complete.
    pub body: Vec<u8>,
}

/// All but the unreserved characters (RFC 3986, 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const RESERVED_IN_PATH: &AsciiSet = &RESERVED.remove(b'/').remove(b':').remove(b'@');

/// Percent-encodes everything but unreserved characters, for a query value or a path segment.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Like [`escape`], for a path that keeps its slashes, as in an image reference.
pub fn escape_path(text: &str) -> String {
    utf8_percent_encode(text, RESERVED_IN_PATH).to_string()
}
