//! One request and one answer of HTTP/1.1 (RFC 9112), with a bound for everything a caller can
//! send: the size of the head, the number of its fields, the body, and the time for all of it.

use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use crate::sys::clock::Clock;

/// Time that a caller gets to send its request, and to receive the answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The longest head.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// The most fields of a head.
const FIELDS_MAX: usize = 64;
/// The longest body. No command has one, so a body is read and discarded.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// Time that a caller gets to hang up after the answer.
const LINGER: Duration = Duration::from_secs(1);
/// The most reads that discard input after the answer.
const LINGER_READS_MAX: usize = 64;
/// The allowed values of `Host`, which is optional.
const HOSTS: [&[u8]; 2] = [b"renew", b"localhost"];

/// The method and path of a request.
#[derive(Debug, PartialEq, Eq)]
pub struct RequestLine {
    /// Such as `GET`.
    pub method: String,
    /// The path, without a query.
    pub path: String,
}

/// A failure to read a request.
#[derive(Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The caller hung up without a request.
    Gone,
    /// The request is rejected with this status and message.
    Bad(u16, &'static str),
}

const SLOW: RequestError = RequestError::Bad(408, "the request did not come within 5 s");
const LONG: RequestError = RequestError::Bad(431, "the head of the request is too long");

/// Reads one request.
///
/// # Errors
/// Fails if the request is missing, late, malformed or not allowed.
pub fn read(stream: &mut UnixStream, clock: &dyn Clock) -> Result<RequestLine, RequestError> {
    let mut reader = DeadlineReader { stream, clock, end: clock.monotonic() + TIMEOUT };
    let mut bytes = Vec::new();
    loop {
        let more = reader.more(&mut bytes)?;
        match parse(&bytes)? {
            Some((request, head, length)) => {
                let mut left = length.saturating_sub(bytes.len() - head);
                while left > 0 {
                    bytes.clear();
                    let count = reader.more(&mut bytes)?;
                    if count == 0 {
                        return Err(RequestError::Bad(400, "the body is shorter than it says"));
                    }
                    left = left.saturating_sub(count);
                }
                return Ok(request);
            }
            None if bytes.is_empty() => return Err(RequestError::Gone),
            None if more == 0 => {
                return Err(RequestError::Bad(400, "the request ends inside its headers"));
            }
            None if bytes.len() > HEAD_BYTES_MAX => return Err(LONG),
            None => {}
        }
    }
}

/// Returns the request and the lengths of its head and body; `None` if the head is incomplete.
pub(super) fn parse(bytes: &[u8]) -> Result<Option<(RequestLine, usize, usize)>, RequestError> {
    let mut fields = [httparse::EMPTY_HEADER; FIELDS_MAX];
    let mut parsed = httparse::Request::new(&mut fields);
    let head = match parsed.parse(bytes) {
        Ok(httparse::Status::Complete(head)) => head,
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(httparse::Error::TooManyHeaders) => return Err(LONG),
        Err(_) => return Err(RequestError::Bad(400, "this is not HTTP/1.1")),
    };
    if head > HEAD_BYTES_MAX {
        return Err(LONG);
    }
    let values = |name: &str| {
        let named =
            parsed.headers.iter().filter(move |field| field.name.eq_ignore_ascii_case(name));
        named.map(|field| field.value).collect::<Vec<_>>()
    };
    // If a proxy exposes the socket, a web page must not be able to use it.
    if !values("origin").is_empty() {
        return Err(RequestError::Bad(403, "a request with an Origin is not allowed"));
    }
    match values("host").as_slice() {
        [] => {}
        [value] if HOSTS.iter().any(|host| host.eq_ignore_ascii_case(value)) => {}
        _ => return Err(RequestError::Bad(403, "the Host has to be `renew` or `localhost`")),
    }
    if !values("transfer-encoding").is_empty() {
        return Err(RequestError::Bad(501, "send the body with a Content-Length"));
    }
    let length = match values("content-length").as_slice() {
        [] => 0,
        [value] => length(value).ok_or(RequestError::Bad(400, "Content-Length is not a number"))?,
        _ => return Err(RequestError::Bad(400, "Content-Length is there more than once")),
    };
    if length > BODY_BYTES_MAX {
        return Err(RequestError::Bad(413, "the body is too long"));
    }
    let target = parsed.path.unwrap_or_default();
    let path = target.split('?').next().unwrap_or_default().to_owned();
    let method = parsed.method.unwrap_or_default().to_owned();
    Ok(Some((RequestLine { method, path }, head, length)))
}

/// Parses digits only; `str::parse` alone would accept `+1`.
fn length(value: &[u8]) -> Option<usize> {
    let text = std::str::from_utf8(value).ok()?;
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(usize::MAX))
}

/// Sends an answer and ends the connection.
///
/// # Errors
/// Fails if the caller has hung up or does not read in time.
pub fn answer(
    stream: &mut UnixStream,
    status: u16,
    allow: Option<&str>,
    body: &str,
) -> io::Result<()> {
    let allow = allow.map(|methods| format!("Allow: {methods}\r\n")).unwrap_or_default();
    let head = format!(
        "HTTP/1.1 {status} {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n{allow}\
         Connection: close\r\n\r\n",
        phrase(status),
        body.len(),
    );
    stream.set_write_timeout(Some(TIMEOUT))?;
    stream.write_all(head.as_bytes())?;
    stream.write_all(body.as_bytes())?;
    linger(stream)
}

/// Discards remaining input. Closing a socket with unread data would make the caller lose the
/// answer (unix(7), `ECONNRESET`).
fn linger(stream: &mut UnixStream) -> io::Result<()> {
    stream.shutdown(Shutdown::Write)?;
    stream.set_read_timeout(Some(LINGER))?;
    let mut piece = [0_u8; 4096];
    for _ in 0..LINGER_READS_MAX {
        match stream.read(&mut piece) {
            Ok(0) => break,
            Ok(_) => {}
            Err(cause) if is_timeout(&cause) => break,
            Err(cause) => return Err(cause),
        }
    }
    Ok(())
}

/// The reason phrase of a status (RFC 9110, section 15).
fn phrase(status: u16) -> &'static str {
    match status {
        200 => "OK",
        202 => "Accepted",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        413 => "Content Too Large",
        422 => "Unprocessable Content",
        431 => "Request Header Fields Too Large",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        _ => "Bad Request",
    }
}

/// A stream with one deadline for all reads, so that sending slowly gains a caller no time.
struct DeadlineReader<'s> {
    stream: &'s mut UnixStream,
    clock: &'s dyn Clock,
    end: Duration,
}

impl DeadlineReader<'_> {
    /// Appends the next bytes and returns their number: 0 at the end of the stream.
    fn more(&mut self, bytes: &mut Vec<u8>) -> Result<usize, RequestError> {
        let left = self.end.saturating_sub(self.clock.monotonic());
        if left.is_zero() {
            return Err(SLOW);
        }
        self.stream.set_read_timeout(Some(left)).map_err(|_| RequestError::Gone)?;
        let mut piece = [0_u8; 4096];
        loop {
            match self.stream.read(&mut piece) {
                Ok(count) => {
                    bytes.extend_from_slice(piece.get(..count).unwrap_or_default());
                    return Ok(count);
                }
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) if is_timeout(&cause) => return Err(SLOW),
                Err(_) => return Err(RequestError::Gone),
            }
        }
    }
}

fn is_timeout(cause: &io::Error) -> bool {
    matches!(cause.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use chrono::{DateTime, Utc};

    use super::{RequestError, read};
    use crate::sys::clock::{Clock, SystemClock};

    fn asked(text: &[u8]) -> Result<(String, String), RequestError> {
        let (mut there, mut here) = UnixStream::pair().unwrap();
        let text = text.to_owned();
        let sender = std::thread::spawn(move || {
            // Whoever has heard enough hangs up.
            let _ = there.write_all(&text);
        });
        let read = read(&mut here, &SystemClock::default());
        drop(here);
        sender.join().unwrap();
        read.map(|request| (request.method, request.path))
    }

    #[test]
    fn what_is_taken() {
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
    fn what_is_not() {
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

    /// A clock that gains three seconds with every look.
    #[derive(Default)]
    struct Fast(AtomicU64);

    impl Clock for Fast {
        fn now(&self) -> DateTime<Utc> {
            DateTime::UNIX_EPOCH
        }

        fn monotonic(&self) -> Duration {
            Duration::from_secs(self.0.fetch_add(3, Ordering::SeqCst))
        }

        fn sleep(&self, _: Duration) {}
    }

    #[test]
    fn who_drips_gains_nothing() {
        let (mut there, mut here) = UnixStream::pair().unwrap();
        there.write_all(b"GET / HT").unwrap();
        assert!(matches!(read(&mut here, &Fast::default()), Err(RequestError::Bad(408, _))));
    }
}
