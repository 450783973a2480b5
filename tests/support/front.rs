//! A scripted HTTP proxy that injects faults: it forwards a request, answers it itself, drops a
//! header or cuts the response short. A request body needs a `Content-Length`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The type of the first record of TLS (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// What is done with a request.
pub enum Turn {
    /// Forwards it.
    Pass,
    /// Forwards it, and drops this header from the response.
    Without(&'static str),
    /// Forwards it, and closes the connection after this many bytes of the response.
    Break(usize),
    /// Forwards it, and calls this between receiving the whole response and delivering it.
    Then(Box<dyn FnOnce() + Send>),
    /// Sends this response instead.
    Answer(String),
}

type Script = dyn Fn(&str, &str) -> Turn + Send + Sync;

/// A running proxy; it serves until the test process ends.
pub struct Front {
    /// `127.0.0.1:PORT`, or the path of a Unix socket.
    pub address: String,
    asked: Arc<Mutex<Vec<String>>>,
    /// Whether it leaves connections unanswered, and how many it has left so.
    silence: Arc<(AtomicBool, AtomicUsize)>,
}

/// The upstream server.
#[derive(Clone)]
enum Behind {
    Tcp(String),
    Unix(PathBuf),
}

trait Stream: Read + Write + Send {
    /// A second handle for the same connection.
    fn again(&self) -> std::io::Result<Box<dyn Stream>>;
    /// Ends the connection, for all of its handles.
    fn hang_up(&self);
}

impl Stream for TcpStream {
    fn again(&self) -> std::io::Result<Box<dyn Stream>> {
        Ok(Box::new(self.try_clone()?))
    }

    fn hang_up(&self) {
        let _ = self.shutdown(Shutdown::Both);
    }
}

impl Stream for UnixStream {
    fn again(&self) -> std::io::Result<Box<dyn Stream>> {
        Ok(Box::new(self.try_clone()?))
    }

    fn hang_up(&self) {
        let _ = self.shutdown(Shutdown::Both);
    }
}

impl Front {
    /// Starts a proxy for the server at `behind`, on a free loopback port. The script gets the
    /// request line and the whole head, in lower case.
    pub fn tcp(behind: &str, script: impl Fn(&str, &str) -> Turn + Send + Sync + 'static) -> Front {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let (front, serve) = Front::new(address, Behind::Tcp(behind.to_owned()), script);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                serve(Box::new(stream));
            }
        });
        front
    }

    /// Starts a proxy at the Unix socket `at` for the server at `behind`.
    pub fn unix(
        at: &Path,
        behind: &Path,
        script: impl Fn(&str, &str) -> Turn + Send + Sync + 'static,
    ) -> Front {
        let listener = UnixListener::bind(at).expect("a socket");
        let (address, behind) = (at.display().to_string(), Behind::Unix(behind.to_owned()));
        let (front, serve) = Front::new(address, behind, script);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                serve(Box::new(stream));
            }
        });
        front
    }

    fn new(
        address: String,
        behind: Behind,
        script: impl Fn(&str, &str) -> Turn + Send + Sync + 'static,
    ) -> (Front, impl Fn(Box<dyn Stream>) + Send + 'static) {
        let asked: Arc<Mutex<Vec<String>>> = Arc::default();
        let silence: Arc<(AtomicBool, AtomicUsize)> = Arc::default();
        let quiet = silence.clone();
        let (seen, script): (_, Arc<Script>) = (asked.clone(), Arc::new(script));
        let serve = move |stream| {
            if quiet.0.load(Ordering::SeqCst) {
                quiet.1.fetch_add(1, Ordering::SeqCst);
                // Neither read nor answer: the client hangs up eventually.
                return std::mem::forget(stream);
            }
            let (behind, seen, script) = (behind.clone(), seen.clone(), script.clone());
            // Broken connections are intended here.
            std::thread::spawn(move || drop(serve(stream, &behind, &seen, &*script)));
        };
        (Front { address, asked, silence }, serve)
    }

    /// Sets whether new connections are accepted but never answered.
    pub fn be_silent(&self, silent: bool) {
        self.silence.0.store(silent, Ordering::SeqCst);
    }

    /// The number of connections that were left unanswered.
    pub fn unanswered(&self) -> usize {
        self.silence.1.load(Ordering::SeqCst)
    }

    /// The request lines so far.
    pub fn asked(&self) -> Vec<String> {
        self.asked.lock().expect("the list").clone()
    }
}

fn serve(
    client: Box<dyn Stream>,
    behind: &Behind,
    seen: &Mutex<Vec<String>>,
    script: &Script,
) -> std::io::Result<()> {
    let mut client = BufReader::new(client);
    // A client that tries TLS first falls back only after a plain HTTP error, as most servers send.
    let hello = client.fill_buf()?;
    if hello.first() == Some(&TLS_HANDSHAKE) {
        let length = hello.len();
        client.consume(length);
        return client.get_mut().write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    }
    let head = head(&mut client)?;
    let Some(line) = head.first().map(|line| line.rsplit_once(' ').unwrap_or((line, "")).0) else {
        return Ok(());
    };
    seen.lock().expect("the list").push(line.to_owned());
    let turn = script(line, &head.join("\n").to_lowercase());
    let length = head.iter().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse::<u64>().ok())?
    });
    let mut body = Vec::new();
    (&mut client).take(length.unwrap_or(0)).read_to_end(&mut body)?;
    if let Turn::Answer(answer) = turn {
        return client.get_mut().write_all(answer.as_bytes());
    }
    let mut server: BufReader<Box<dyn Stream>> = BufReader::new(match behind {
        Behind::Tcp(address) => Box::new(TcpStream::connect(address)?),
        Behind::Unix(path) => Box::new(UnixStream::connect(path)?),
    });
    if head.iter().any(|line| line.to_lowercase().starts_with("upgrade:")) {
        write!(server.get_mut(), "{}\r\n\r\n", head.join("\r\n"))?;
        if let Turn::Then(call) = turn {
            call();
        }
        return tunnel(client, server);
    }
    // One request per connection, so the response ends with the stream.
    let kept = head.iter().filter(|line| !line.to_lowercase().starts_with("connection:"));
    let lines: String = kept.map(|line| format!("{line}\r\n")).collect();
    write!(server.get_mut(), "{lines}Connection: close\r\n\r\n")?;
    server.get_mut().write_all(&body)?;
    if let Turn::Then(call) = turn {
        let mut whole = Vec::new();
        server.read_to_end(&mut whole)?;
        call();
        return client.get_mut().write_all(&whole);
    }
    if line.contains("/events?") {
        // A streaming response may never end, so close it when the client disconnects.
        let (mut asks, answers) = (client.get_ref().again()?, server.get_ref().again()?);
        std::thread::spawn(move || {
            let _ = asks.read(&mut [0]);
            answers.hang_up();
        });
        let told = answer(&mut server, client.get_mut(), &turn);
        client.get_ref().hang_up();
        return told;
    }
    answer(&mut server, client.get_mut(), &turn)
}

/// Passes bytes both ways until one side ends, as BuildKit needs it.
fn tunnel(
    mut client: BufReader<Box<dyn Stream>>,
    mut server: BufReader<Box<dyn Stream>>,
) -> std::io::Result<()> {
    let (mut to_client, mut to_server) = (client.get_ref().again()?, server.get_ref().again()?);
    std::thread::spawn(move || {
        let _ = std::io::copy(&mut client, &mut to_server);
        to_server.hang_up();
    });
    let passed = std::io::copy(&mut server, &mut to_client);
    to_client.hang_up();
    passed.map(drop)
}

fn answer(server: &mut impl BufRead, client: &mut impl Write, turn: &Turn) -> std::io::Result<()> {
    let leave_out = match turn {
        Turn::Without(name) => name.to_lowercase(),
        _ => "-".to_owned(),
    };
    for line in head(server)?.iter().filter(|line| !line.to_lowercase().starts_with(&leave_out)) {
        write!(client, "{line}\r\n")?;
    }
    client.write_all(b"\r\n")?;
    match turn {
        Turn::Break(bytes) => std::io::copy(&mut server.take(*bytes as u64), client)?,
        _ => std::io::copy(server, client)?,
    };
    client.flush()
}

/// The lines up to the first empty one.
fn head(from: &mut impl BufRead) -> std::io::Result<Vec<String>> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if from.read_line(&mut line)? == 0 || line.trim_end().is_empty() {
            return Ok(lines);
        }
        lines.push(line.trim_end().to_owned());
    }
}
