//! A response from a Unix socket that is read as far as it has arrived, without waiting for more.
//! ureq cannot do that: it blocks until the head is complete.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use httparse::Status;

use super::error::{CONNECT_MAX, HttpError};
use super::unix_transport::{BUFFER_BYTES, connect};

/// The most reads in one poll, so that a server that never pauses cannot keep the caller.
const READS_MAX: usize = 64;
/// The engine sends fewer than ten headers.
const HEADERS_MAX: usize = 64;

/// A request that has been sent. Dropping it closes the connection.
#[derive(Debug)]
pub struct PolledResponse {
    stream: UnixStream,
    decoder: Decoder,
}

impl PolledResponse {
    /// Sends a POST without a body. `path` and `headers` must be free of line breaks.
    ///
    /// # Errors
    /// Fails if the server does not accept the request.
    pub fn post(socket: &Path, path: &str, headers: &[(&str, String)]) -> io::Result<Self> {
        PolledResponse::send(socket, &format!("POST {path}"), headers)
    }

    /// Like [`PolledResponse::post`], with a GET.
    pub fn get(socket: &Path, path: &str, headers: &[(&str, String)]) -> io::Result<Self> {
        PolledResponse::send(socket, &format!("GET {path}"), headers)
    }

    fn send(socket: &Path, line: &str, headers: &[(&str, String)]) -> io::Result<Self> {
        let mut head = format!("{line} HTTP/1.1\r\nHost: engine\r\nContent-Length: 0\r\n");
        head.push_str(concat!("User-Agent: renew/", env!("CARGO_PKG_VERSION"), "\r\n"));
        for (name, value) in headers {
            head.extend([name, ": ", value, "\r\n"]);
        }
        head.push_str("\r\n");
        let mut stream = connect(socket, CONNECT_MAX)?;
        stream.write_all(head.as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(PolledResponse { stream, decoder: Decoder::default() })
    }

    /// The status, once the head has arrived.
    pub fn status(&self) -> Option<u16> {
        self.decoder.status
    }

    /// Appends the bytes that have arrived to `body`. Returns true once the response is complete.
    ///
    /// # Errors
    /// Fails if the response is not HTTP, or is cut short.
    pub fn poll(&mut self, body: &mut Vec<u8>) -> Result<bool, HttpError> {
        let mut buffer = [0; BUFFER_BYTES];
        for _ in 0..READS_MAX {
            match self.stream.read(&mut buffer) {
                Ok(0) if self.decoder.expects == Part::Rest => return Ok(true),
                Ok(0) => return Err(HttpError::Io(io::ErrorKind::UnexpectedEof.into())),
                Ok(count) if self.decoder.feed(&buffer[..count], body)? => return Ok(true),
                Ok(_) => {}
                Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => break,
                Err(cause) => return Err(HttpError::Io(cause)),
            }
        }
        Ok(false)
    }
}

/// Removes the framing from a response (RFC 9112, sections 6.3 and 7.1).
#[derive(Debug, Default)]
pub struct Decoder {
    status: Option<u16>,
    expects: Part,
    /// The beginning of a head or a chunk size.
    undecoded: Vec<u8>,
}

/// A part of a response. A number counts the bytes that are still to come.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Part {
    #[default]
    Head,
    ChunkSize,
    Chunk(u64),
    Sized(u64),
    /// A body that ends with the connection.
    Rest,
}

impl Decoder {
    /// Decodes more `input` into `body`. Returns true once the response is complete.
    pub fn feed(&mut self, input: &[u8], body: &mut Vec<u8>) -> Result<bool, HttpError> {
        let input = [&self.undecoded, input].concat();
        let mut rest = input.as_slice();
        while !rest.is_empty()
            && let Some((used, next)) = self.decode(rest, body)?
        {
            (rest, self.expects) = (&rest[used..], next);
            if next == Part::Sized(0) {
                return Ok(true);
            }
        }
        if rest.len() > BUFFER_BYTES {
            return Err(HttpError::TooLarge(BUFFER_BYTES as u64));
        }
        self.undecoded = rest.to_vec();
        Ok(false)
    }

    /// Returns the number of bytes used and the part after them, or `None` if it needs more.
    fn decode(
        &mut self,
        input: &[u8],
        body: &mut Vec<u8>,
    ) -> Result<Option<(usize, Part)>, HttpError> {
        let mut copy = |left: u64, part: fn(u64) -> Part| {
            let used = input.len().min(usize::try_from(left).unwrap_or(usize::MAX));
            body.extend_from_slice(&input[..used]);
            Some((used, part(left - used as u64)))
        };
        Ok(match self.expects {
            Part::Head => return self.decode_head(input),
            Part::ChunkSize => match httparse::parse_chunk_size(input).map_err(|_| malformed())? {
                Status::Complete((used, 0)) => Some((used, Part::Sized(0))),
                Status::Complete((used, size)) => Some((used, Part::Chunk(size))),
                Status::Partial => None,
            },
            Part::Chunk(0) => match input {
                [b'\r'] => None,
                [b'\r', b'\n', ..] => Some((2, Part::ChunkSize)),
                _ => return Err(malformed()),
            },
            Part::Chunk(left) => copy(left, Part::Chunk),
            Part::Sized(left) => copy(left, Part::Sized),
            Part::Rest => copy(u64::MAX, |_| Part::Rest),
        })
    }

    fn decode_head(&mut self, input: &[u8]) -> Result<Option<(usize, Part)>, HttpError> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let Status::Complete(used) = head.parse(input).map_err(|_| malformed())? else {
            return Ok(None);
        };
        self.status = head.code;
        let find = |name| head.headers.iter().find(|one| one.name.eq_ignore_ascii_case(name));
        let body = match (find("transfer-encoding"), find("content-length")) {
            (Some(_), _) => Part::ChunkSize,
            (None, Some(length)) => {
                Part::Sized(String::from_utf8_lossy(length.value).parse().map_err(|_| malformed())?)
            }
            (None, None) => Part::Rest,
        };
        Ok(Some((used, body)))
    }
}

fn malformed() -> HttpError {
    HttpError::Protocol("the answer is not valid HTTP".to_owned())
}

#[cfg(test)]
mod tests {
    use super::Decoder;

    /// The body and whether it is complete, or `None` for an error.
    fn decode(response: &str, piece_bytes: usize) -> Option<(String, bool)> {
        let (mut decoder, mut body, mut is_complete) = (Decoder::default(), Vec::new(), false);
        for piece in response.as_bytes().chunks(piece_bytes) {
            is_complete = is_complete || decoder.feed(piece, &mut body).ok()?;
        }
        Some((String::from_utf8(body).unwrap(), is_complete))
    }

    #[test]
    fn a_response_reads_the_same_however_it_is_split() {
        let chunked = "Transfer-Encoding: chunked";
        for (header, body, expected) in [
            (chunked, "2\r\nab\r\n1;x\r\nc\r\n0\r\n\r\n", Some(("abc", true))),
            (chunked, "2\r\nab\r\n", Some(("ab", false))),
            (chunked, "2\r\nabc\r\n", None),
            (chunked, "x\r\n", None),
            ("content-length: 2", "abc", Some(("ab", true))),
            ("Content-Length: 0", "", Some(("", true))),
            ("Content-Length: 9", "abc", Some(("abc", false))),
            ("Content-Length: -1", "", None),
            ("Connection: close", "abc", Some(("abc", false))),
        ] {
            let response = format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n{body}");
            let expected = expected.map(|(body, is_complete)| (body.to_owned(), is_complete));
            for piece_bytes in 1..=response.len() {
                assert_eq!(decode(&response, piece_bytes), expected, "{response:?} {piece_bytes}");
            }
        }
        let endless = format!("HTTP/1.1 200 OK\r\nA: {}", "a".repeat(20_000));
        assert_eq!(decode(&endless, 1000), None);
    }
}
