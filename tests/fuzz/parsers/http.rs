//! The parsers of HTTP and of addresses, for `tests/fuzz`: answers come over a real socket.

use std::io::{BufRead, BufReader, Write};
use std::net::IpAddr;
use std::os::unix::net::UnixListener;
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::Duration;

use crate::{Parser, folder, seen, text};
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::polled::Decoder;
use renew_base::sys::net::http::{Cidr, Client, Http, HttpError, Method, Request};

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "http-answer",
        sources: &[
            "base/sys/net/http/client.rs",
            "base/sys/net/http/polled.rs",
            "base/sys/net/http/unix_transport.rs",
        ],
        words: &[
            "HTTP/1.1 200 OK\r\n",
            "HTTP/1.0 204 \r\n",
            "HTTP/1.1 100 Continue\r\n\r\n",
            "Transfer-Encoding: chunked\r\n",
            "Content-Length: ",
            "Connection: close\r\n",
            "\r\n0\r\n\r\n",
            "ffffffffffffffff\r\n",
        ],
        pace_us: 5,
        read: answer,
    },
    Parser {
        name: "address-block",
        sources: &["base/sys/net/http/cidr.rs"],
        words: &["0.0.0.0/0", "::/0", "/32", "/128", "::ffff:10.0.0.1", "fe80::1%eth0"],
        pace_us: 5,
        read: block,
    },
];

/// A longer body is refused.
const BODY_BYTES_MAX: u64 = 64 << 10;

/// No answer takes any time: the other end says all it has to say, and hangs up.
const PATIENCE: Duration = Duration::from_secs(60);

/// What the server says to the next caller.
static ANSWER: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// Whatever is answered, it comes to an end and is no longer than it may be.
fn answer(input: &[u8]) -> Option<u64> {
    let mut decoded = Vec::new();
    drop(Decoder::default().feed(input, &mut decoded));
    assert!(decoded.len() <= input.len(), "decoding only removes the framing");
    static SERVER: OnceLock<thread::JoinHandle<()>> = OnceLock::new();
    let socket = folder().join("http");
    SERVER.get_or_init(|| {
        let listener = UnixListener::bind(&socket).unwrap();
        thread::spawn(move || listener.incoming().flatten().for_each(|stream| serve(&stream)))
    });
    ANSWER.lock().unwrap().clear();
    ANSWER.lock().unwrap().extend_from_slice(input);
    let request =
        Request::new(Method::Get, "http://engine/x", PATIENCE).body_bytes_max(BODY_BYTES_MAX);
    let whole = Client::unix(&socket, &Cancel::default()).send(&request);
    assert!(!matches!(whole, Err(HttpError::Timeout(_))), "nothing more was to come");
    let whole = whole.ok()?;
    assert!(whole.body.len() as u64 <= BODY_BYTES_MAX, "the body is within its limit");
    seen(&whole)
}

/// Says what is to be said, whatever is asked.
fn serve(mut stream: &std::os::unix::net::UnixStream) {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let _ = lines.take_while(|line| !line.is_empty()).count();
    let answer = ANSWER.lock().unwrap().clone();
    // Who has heard enough hangs up.
    let _ = stream.write_all(&answer);
}

/// A block has its own first address in it, and is read as it is shown.
fn block(input: &[u8]) -> Option<u64> {
    let block: Cidr = text(input).parse().ok()?;
    assert_eq!(block.to_string().parse(), Ok(block));
    assert!(block.contains(block.start()) && block.overlaps(&block), "{block}");
    let [any, one]: [IpAddr; 2] = ["0.0.0.0", "::1"].map(|address| address.parse().unwrap());
    seen(&(block, block.first(), block.contains(any), block.contains(one)))
}
