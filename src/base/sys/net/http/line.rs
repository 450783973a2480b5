//! A request to a Unix socket whose response never ends. While the connection is open, the server
//! is alive. Reading it never blocks.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use super::unix_transport::connect;

/// No line of an engine's stream comes near this; a longer one is an error.
const LINE_BYTES_MAX: u64 = 1024 * 1024;

/// A connection that is left open.
#[derive(Debug)]
pub struct OpenConnection {
    stream: UnixStream,
    /// The beginning of a line whose end has not arrived.
    partial: Vec<u8>,
}

impl OpenConnection {
    /// Requests `path` without reading the response.
    ///
    /// # Errors
    /// Fails if the server does not accept the request within `limit`.
    pub fn open(socket: &Path, path: &str, limit: Duration) -> io::Result<OpenConnection> {
        let mut stream = connect(socket, limit)?;
        stream.set_write_timeout(Some(limit))?;
        // A response to HTTP/1.0 is never chunked (RFC 9112, section 6.1).
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: engine\r\n\r\n").as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(OpenConnection { stream, partial: Vec::new() })
    }

    /// Returns the complete lines that have arrived, beginning with those of the response's head.
    ///
    /// # Errors
    /// Fails if the response has ended, or a line is too long.
    pub fn take_lines(&mut self) -> io::Result<Vec<u8>> {
        let room = LINE_BYTES_MAX.saturating_sub(self.partial.len() as u64);
        match (&self.stream).take(room).read_to_end(&mut self.partial) {
            Ok(0) if room == 0 => return Err(io::Error::other("a line of the stream is too long")),
            Ok(0) => return Err(io::Error::other("the stream has ended")),
            Err(cause) if cause.kind() != io::ErrorKind::WouldBlock => return Err(cause),
            Ok(_) | Err(_) => {}
        }
        let end = self.partial.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        let rest = self.partial.split_off(end);
        Ok(std::mem::replace(&mut self.partial, rest))
    }

    /// Returns true if the server has neither closed the connection nor died.
    pub fn is_alive(&self) -> bool {
        let mut answer = [0; 4096];
        loop {
            match (&self.stream).read(&mut answer) {
                Ok(0) => return false,
                Ok(_) => {}
                Err(cause) if cause.kind() == io::ErrorKind::Interrupted => {}
                Err(cause) => return cause.kind() == io::ErrorKind::WouldBlock,
            }
        }
    }
}

impl AsFd for OpenConnection {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::UnixListener;
    use std::time::Duration;

    use super::OpenConnection;

    #[test]
    fn a_connection_is_alive_until_the_server_closes_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let mut line = OpenConnection::open(&path, "/events", Duration::from_secs(10)).unwrap();
        let (mut other, _) = listener.accept().unwrap();
        assert!(line.is_alive(), "nobody has said anything yet");
        let mut asked = [0; 20];
        other.read_exact(&mut asked).unwrap();
        assert_eq!(&asked, b"GET /events HTTP/1.0");
        other.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        assert!(line.is_alive(), "an answer is no end");
        for (sent, taken) in [("a\nb", "a\n"), ("", ""), ("c\n", "bc\n")] {
            other.write_all(sent.as_bytes()).unwrap();
            assert_eq!(line.take_lines().unwrap(), taken.as_bytes());
        }
        drop(other);
        assert!(!line.is_alive());
        drop(listener);
        assert!(OpenConnection::open(&path, "/events", Duration::from_secs(10)).is_err());
    }
}
