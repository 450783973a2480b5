//! A request to a Unix socket whose response never ends. While the connection is open, the server
//! is alive. The response is discarded.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use super::unix_transport::connect;

/// A connection that is left open.
#[derive(Debug)]
pub struct OpenConnection {
    stream: UnixStream,
}

impl OpenConnection {
    /// Requests `path` without reading the response.
    ///
    /// # Errors
    /// Fails if the server does not accept the request within `limit`.
    pub fn open(socket: &Path, path: &str, limit: Duration) -> io::Result<OpenConnection> {
        let mut stream = connect(socket, limit)?;
        stream.set_write_timeout(Some(limit))?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: engine\r\n\r\n").as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(OpenConnection { stream })
    }

    /// Returns true if the server has neither closed the connection nor died.
    #[must_use]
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

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::UnixListener;
    use std::time::Duration;

    use super::OpenConnection;

    #[test]
    fn it_stands_until_the_other_side_ends() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let listener = UnixListener::bind(&path).unwrap();
        let line = OpenConnection::open(&path, "/events", Duration::from_secs(10)).unwrap();
        let (mut other, _) = listener.accept().unwrap();
        assert!(line.is_alive(), "nobody has said anything yet");
        let mut asked = [0; 20];
        other.read_exact(&mut asked).unwrap();
        assert_eq!(&asked, b"GET /events HTTP/1.1");
        other.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        assert!(line.is_alive(), "an answer is no end");
        drop(other);
        assert!(!line.is_alive());
        drop(listener);
        assert!(OpenConnection::open(&path, "/events", Duration::from_secs(10)).is_err());
    }
}
