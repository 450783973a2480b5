//! One request and one answer of HTTP/1.1 (RFC 9112) on any stream, with bounds on the head and the
//! body. The stream itself bounds the time.

use std::io::{self, Read, Write};

use serde::Serialize;

/// The longest head.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// The most fields of a head.
const FIELDS_MAX: usize = 64;

const LONG: RequestError = RequestError::Bad(431, "the head of the request is too long");

/// The head of a request.
#[derive(Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// Such as `GET`.
    pub method: String,
    /// The path, without a query.
    pub path: String,
    /// The announced length of the body, in bytes.
    pub length: u64,
    /// The query, without its question mark.
    pub query: String,
    fields: Vec<(String, String)>,
    read_with_head: Vec<u8>,
}

/// A failure to read a request.
#[derive(Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The caller hung up without a request.
    Gone,
    /// The request is rejected with this status and message.
    Bad(u16, &'static str),
}

impl From<io::Error> for RequestError {
    fn from(cause: io::Error) -> RequestError {
        match cause.kind() {
            io::ErrorKind::TimedOut => RequestError::Bad(408, "the request did not arrive in time"),
            io::ErrorKind::UnexpectedEof => RequestError::Bad(400, "the request is cut off"),
            _ => RequestError::Gone,
        }
    }
}

/// Reads the head of one request.
///
/// # Errors
/// Fails if the head is missing, late, too long or malformed.
pub fn read_head(stream: &mut dyn Read) -> Result<RequestHead, RequestError> {
    let (mut bytes, mut piece) = (Vec::new(), [0_u8; 4096]);
    loop {
        let count = stream.read(&mut piece)?;
        bytes.extend_from_slice(&piece[..count]);
        match parse(&bytes)? {
            Some(head) => return Ok(head),
            None if bytes.is_empty() => return Err(RequestError::Gone),
            None if count == 0 => {
                return Err(RequestError::Bad(400, "the request ends inside its headers"));
            }
            None if bytes.len() > HEAD_BYTES_MAX => return Err(LONG),
            None => {}
        }
    }
}

/// Returns `None` if the head is incomplete.
fn parse(bytes: &[u8]) -> Result<Option<RequestHead>, RequestError> {
    let mut fields = [httparse::EMPTY_HEADER; FIELDS_MAX];
    let mut parsed = httparse::Request::new(&mut fields);
    let end = match parsed.parse(bytes) {
        Ok(httparse::Status::Complete(end)) if end <= HEAD_BYTES_MAX => end,
        Ok(httparse::Status::Partial) => return Ok(None),
        Ok(httparse::Status::Complete(_)) | Err(httparse::Error::TooManyHeaders) => {
            return Err(LONG);
        }
        Err(_) => return Err(RequestError::Bad(400, "this is not HTTP/1.1")),
    };
    let target = parsed.path.unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let fields = parsed
        .headers
        .iter()
        .map(|field| (field.name.to_owned(), String::from_utf8_lossy(field.value).into_owned()));
    let head = RequestHead {
        method: parsed.method.unwrap_or_default().to_owned(),
        path: path.to_owned(),
        length: 0,
        query: query.to_owned(),
        fields: fields.collect(),
        read_with_head: bytes[end..].to_vec(),
    };
    Ok(Some(RequestHead { length: head.content_length()?, ..head }))
}

impl RequestHead {
    /// All values of a field.
    pub fn headers(&self, name: &str) -> Vec<&str> {
        let named = self.fields.iter().filter(|(other, _)| other.eq_ignore_ascii_case(name));
        named.map(|(_, value)| value.as_str()).collect()
    }

    /// The value of a field; `None` if it is absent or repeated.
    pub fn header(&self, name: &str) -> Option<&str> {
        match self.headers(name)[..] {
            [value] => Some(value),
            _ => None,
        }
    }

    /// The first value of a query parameter, as it was sent.
    pub fn query(&self, name: &str) -> Option<&str> {
        self.query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    }

    /// The body as a stream, which fails with `UnexpectedEof` if it is shorter than announced.
    ///
    /// # Errors
    /// Fails with 413 if more than `bytes_max` are announced.
    pub fn body<'s, S: Read + Write>(
        &'s self,
        stream: &'s mut S,
        bytes_max: u64,
    ) -> Result<impl Read + 's, RequestError> {
        if self.length > bytes_max {
            return Err(RequestError::Bad(413, "the body is too long"));
        }
        if self.header("expect").is_some_and(|value| value.eq_ignore_ascii_case("100-continue")) {
            stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
            stream.flush()?;
        }
        Ok(ExactBody(self.read_with_head.as_slice().chain(stream).take(self.length)))
    }

    /// Reads the body into memory.
    ///
    /// # Errors
    /// Fails if the body is longer than `bytes_max`, late or cut off.
    pub fn whole_body<S: Read + Write>(
        &self,
        stream: &mut S,
        bytes_max: u64,
    ) -> Result<Vec<u8>, RequestError> {
        let mut bytes = Vec::new();
        self.body(stream, bytes_max)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn content_length(&self) -> Result<u64, RequestError> {
        if !self.headers("transfer-encoding").is_empty() {
            return Err(RequestError::Bad(501, "send the body with a Content-Length"));
        }
        match self.headers("content-length")[..] {
            [] => Ok(0),
            // `str::parse` alone would accept `+1`.
            [text] if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) => {
                Ok(text.parse().unwrap_or(u64::MAX))
            }
            [_] => Err(RequestError::Bad(400, "Content-Length is not a number")),
            _ => Err(RequestError::Bad(400, "Content-Length is there more than once")),
        }
    }
}

/// A reader for which an end before the limit is an error.
struct ExactBody<R>(io::Take<R>);

impl<R: Read> Read for ExactBody<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if self.0.limit() > 0 && !buffer.is_empty() => {
                Err(io::ErrorKind::UnexpectedEof.into())
            }
            count => Ok(count),
        }
    }
}

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerResponse {
    /// The status code.
    pub status: u16,
    /// The content.
    pub body: String,
    /// Header lines, each with its line end.
    fields: String,
}

impl ServerResponse {
    /// A response with a body of the given type.
    pub fn new(status: u16, content_type: &str, body: String) -> ServerResponse {
        ServerResponse { status, body, fields: String::new() }.with("Content-Type", content_type)
    }

    /// A response with a JSON document, ended with a line feed.
    pub fn json(status: u16, document: &impl Serialize) -> ServerResponse {
        let body = serde_json::to_string(document).unwrap_or_default() + "\n";
        ServerResponse::new(status, "application/json", body)
    }

    /// Adds a header field. The value must not come from a caller.
    #[must_use]
    pub fn with(mut self, name: &str, value: &str) -> ServerResponse {
        self.fields += &format!("{name}: {value}\r\n");
        self
    }

    /// Writes the response, as the last one of its connection.
    ///
    /// # Errors
    /// Fails if the caller has hung up or does not read in time.
    pub fn send(&self, stream: &mut dyn Write) -> io::Result<()> {
        self.write(stream, "close", &self.body)
    }

    /// Writes the response to a `HEAD`, which has no body.
    ///
    /// # Errors
    /// As [`ServerResponse::send`].
    pub fn send_head(&self, stream: &mut dyn Write) -> io::Result<()> {
        self.write(stream, "close", "")
    }

    /// Writes a response after which the caller sends another request.
    ///
    /// # Errors
    /// As [`ServerResponse::send`].
    pub fn send_and_stay(&self, stream: &mut dyn Write) -> io::Result<()> {
        self.write(stream, "keep-alive", &self.body)
    }

    fn write(&self, stream: &mut dyn Write, next: &str, content: &str) -> io::Result<()> {
        let ServerResponse { status, body, fields } = self;
        let head = format!(
            "HTTP/1.1 {status} {}\r\n{fields}Content-Length: {}\r\nConnection: {next}\r\n\r\n",
            phrase(*status),
            body.len(),
        );
        stream.write_all(head.as_bytes())?;
        stream.write_all(content.as_bytes())?;
        stream.flush()
    }
}

/// The reason phrase of a status (RFC 9110, section 15).
fn phrase(status: u16) -> &'static str {
    match status {
        // RFC 9110 renamed these two.
        413 => "Content Too Large",
        422 => "Unprocessable Content",
        _ => {
            let known = ureq::http::StatusCode::from_u16(status).ok();
            known.and_then(|code| code.canonical_reason()).unwrap_or_default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Read, Write};
    use std::os::unix::net::UnixStream;

    use super::{RequestError, read_head};
    use crate::control::wire::check_origin;

    fn asked(mut text: &[u8]) -> Result<(String, String), RequestError> {
        let head = read_head(&mut text)?;
        check_origin(&head)?;
        head.whole_body(&mut io::empty(), 100)?;
        Ok((head.method, head.path))
    }

    #[test]
    fn valid_requests_are_parsed() {
        for (text, method, path) in [
            ("GET /health HTTP/1.1\r\nHost: renew\r\n\r\n", "GET", "/health"),
            ("GET /health HTTP/1.1\r\nhost: LocalHost\r\n\r\n", "GET", "/health"),
            ("GET /health HTTP/1.1\r\n\r\nPOST /reload HTTP/1.1\r\n\r\n", "GET", "/health"),
            ("GET http://x/health HTTP/1.1\r\n\r\n", "GET", "http://x/health"),
            ("GET /status?a=b HTTP/1.0\r\n\r\n", "GET", "/status"),
            ("POST /reload HTTP/1.1\r\ncontent-length: 3\r\n\r\nabc", "POST", "/reload"),
        ] {
            assert_eq!(asked(text.as_bytes()), Ok((method.to_owned(), path.to_owned())), "{text}");
        }
    }

    #[test]
    fn malformed_and_oversized_requests_are_refused() {
        let many = format!("GET / HTTP/1.1\r\n{}\r\n", "A: b\r\n".repeat(65));
        let long = format!("GET / HTTP/1.1\r\nA: {}\r\n\r\n", "b".repeat(17_000));
        let blank = format!("{}GET / HTTP/1.1\r\n\r\n", "\r\n".repeat(9_000));
        let endless = "x".repeat(1_000_000);
        for (text, status) in [
            ("", None),
            ("hello\r\n\r\n", Some(400)),
            ("GET / HTTP/1.1\r\nHost:", Some(400)),
            ("GET / HTTP/2.0\r\n\r\n", Some(400)),
            ("POST / HTTP/1.1\r\nContent-Length: 9\r\n\r\nabc", Some(400)),
            ("POST / HTTP/1.1\r\nContent-Length: +1\r\n\r\na", Some(400)),
            ("POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\na", Some(400)),
            ("POST / HTTP/1.1\r\nContent-Length: 99999999999999999999\r\n\r\n", Some(413)),
            ("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", Some(501)),
            ("GET / HTTP/1.1\r\nHost : renew\r\n\r\n", Some(400)),
            ("GET / HTTP/1.1\r\nA: b\r\n c\r\n\r\n", Some(400)),
            ("GET / HTTP/1.1\r\nA: b\0c\r\n\r\n", Some(400)),
            ("GET / HTTP/1.1\r\nOrigin: null\r\n\r\n", Some(403)),
            ("GET / HTTP/1.1\r\nHost: renew\r\norigin: http://renew\r\n\r\n", Some(403)),
            ("GET / HTTP/1.1\r\nHost: renew.example\r\n\r\n", Some(403)),
            ("GET / HTTP/1.1\r\nHost: localhost:8080\r\n\r\n", Some(403)),
            ("GET / HTTP/1.1\r\nHost: renew\r\nHost: x\r\n\r\n", Some(403)),
            ("GET /\0 HTTP/1.1\r\n\r\n", Some(400)),
            (&blank, Some(431)),
            (&many, Some(431)),
            (&long, Some(431)),
            (&endless, Some(400)),
        ] {
            let status_of = match asked(text.as_bytes()) {
                Ok(request) => panic!("{request:?}"),
                Err(RequestError::Gone) => None,
                Err(RequestError::Bad(status, _)) => Some(status),
            };
            let endless_is_long = text.len() == endless.len() && status_of == Some(431);
            assert!(status_of == status || endless_is_long, "{status_of:?}: {text:.60}");
        }
    }

    #[test]
    fn a_body_is_asked_for_and_read_up_to_its_length() {
        let (mut there, mut here) = UnixStream::pair().unwrap();
        let text =
            "POST /?ab=1&a=2 HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\nab";
        let head = read_head(&mut text.as_bytes()).unwrap();
        assert_eq!((head.query("a"), head.query("b")), (Some("2"), None));
        there.write_all(b"cdef").unwrap();
        assert_eq!(head.whole_body(&mut here, 4).unwrap(), b"abcd");
        let mut answer = [0; 12];
        there.read_exact(&mut answer).unwrap();
        assert_eq!(&answer, b"HTTP/1.1 100");
    }
}
