//! One TLS connection to a host. A failure says whether the host can have acted: only `no_answer`
//! leaves that open.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::DnsName;
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription, CertificateError, ClientConnection, StreamOwned};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::fleet::{Fleet, now};
use crate::control::connection::Connection;
use crate::push::pki::encoding::CertificateBytes;
use crate::push::pki::tls::{self, ENROL_AGAIN, ExpectedHost};
use crate::push::protocol::DEFAULT_PORT;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::dns::{BoundedResolver, NameResolver};

/// Time for the name, and for each address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for the handshake, which waits its turn at a busy listener.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for a whole request, and the longest silence within it.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(30);
const SILENCE_MAX: Duration = Duration::from_secs(60);

const HEAD_BYTES_MAX: u64 = 16 << 10;
const ANSWER_BYTES_MAX: u64 = 16 << 20;

/// The address of a host's listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostAddress {
    /// A DNS name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostAddress {
    /// Reads a name or an IP address, with or without a port.
    pub fn parse(text: &str) -> Option<HostAddress> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
                (host, port.parse().ok().filter(|port| *port > 0)?)
            }
            Some(_) | None => (text, DEFAULT_PORT),
        };
        let host = host.strip_circumfix('[', ']').unwrap_or(host);
        is_host(host).then(|| HostAddress { host: host.to_owned(), port })
    }
}

impl fmt::Display for HostAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HostAddress { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// Returns true for a DNS name or an IP address.
pub fn is_host(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok() || DnsName::try_from(text).is_ok()
}

/// The answer of a host. Its content is not trusted.
#[derive(Debug, Clone, PartialEq)]
pub struct HostAnswer {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub document: Value,
}

impl HostAnswer {
    /// Reads one answer.
    ///
    /// # Errors
    /// Fails if it is cut off, too long, or not HTTP with JSON.
    pub fn parse(stream: &mut dyn BufRead) -> io::Result<HostAnswer> {
        let (mut head, mut limited) = (Vec::new(), stream.take(HEAD_BYTES_MAX));
        while !head.ends_with(b"\r\n\r\n") {
            if limited.read_until(b'\n', &mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let mut fields = [httparse::EMPTY_HEADER; 32];
        let mut parsed = httparse::Response::new(&mut fields);
        parsed.parse(&head).map_err(|cause| io::Error::other(cause.to_string()))?;
        let length =
            parsed.headers.iter().find(|field| field.name.eq_ignore_ascii_case("content-length"));
        let length = length.and_then(|field| std::str::from_utf8(field.value).ok()?.parse().ok());
        let mut body = Vec::new();
        limited.set_limit(length.unwrap_or(0).min(ANSWER_BYTES_MAX));
        limited.read_to_end(&mut body)?;
        let status = parsed.code.unwrap_or_default();
        let document = if status == 100 { Value::Null } else { serde_json::from_slice(&body)? };
        Ok(HostAnswer { status, document })
    }

    /// The first error in the answer, be it of a service or of the whole request.
    pub fn error(&self) -> Option<Problem> {
        let services = self.document["services"].as_array().into_iter().flatten();
        let mut errors =
            services.map(|service| &service["error"]).chain([&self.document["errors"][0]]);
        let error = errors.find(|error| error.is_object())?;
        let [reason, message, resolution] =
            ["reason", "message", "resolution"].map(|key| error[key].as_str().unwrap_or_default());
        Some(Problem::setup(Cause::from_key(reason), message, resolution))
    }

    /// The problem of an answer that is not the expected one.
    pub fn refusal(&self) -> Problem {
        self.error().unwrap_or_else(|| {
            let message = format!("the host's answer ({}) makes no sense here", self.status);
            Problem::engine(Cause::NoAnswer, message, "use the same version of renew on both ends")
        })
    }

    /// Reads the body of a successful answer.
    ///
    /// # Errors
    /// The host's reason for any other answer.
    pub fn success<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        T::deserialize(&self.document)
            .ok()
            .filter(|_| self.status == 200)
            .ok_or_else(|| self.refusal())
    }
}

/// A connection to a host that has proved its identity. Requests fail if it breaks, or if the host
/// rejects the operator's certificate.
pub struct HostLink {
    stream: BufReader<StreamOwned<ClientConnection, Connection>>,
    address: String,
    /// The certificate of the host.
    pub certificate: CertificateBytes,
}

impl HostLink {
    /// Connects to the host `name` of a fleet as its operator.
    pub fn to_member(fleet: &Fleet, name: &str, address: &str) -> Result<HostLink, Problem> {
        let expected = ExpectedHost::Member(fleet.trust.clone(), name.to_owned(), now());
        let link = HostLink::open(address, expected, Some(Arc::clone(&fleet.key)))?;
        for trust in fleet.trusts().into_iter().skip(1) {
            ExpectedHost::Member(trust, name.to_owned(), now()).check(&link.certificate)?;
        }
        Ok(link)
    }

    /// Connects and completes the handshake.
    pub fn open(
        address: &str,
        expected: ExpectedHost,
        own: Option<Arc<CertifiedKey>>,
    ) -> Result<HostLink, Problem> {
        let opened = connect(address).and_then(|socket| {
            socket.set_nodelay(true)?;
            let mut connection = Connection::dialled(socket.into(), HANDSHAKE_TIMEOUT);
            let mut tls = tls::client(expected, own).map_err(io::Error::other)?;
            tls.complete_io(&mut connection)?;
            let certificate = tls.peer_certificates().and_then(<[_]>::first);
            let certificate = certificate.ok_or(io::ErrorKind::InvalidData)?.clone();
            connection.allow(REQUEST_TIMEOUT);
            connection.limit_silence(SILENCE_MAX);
            let stream = BufReader::new(StreamOwned::new(tls, connection));
            Ok(HostLink { stream, address: address.to_owned(), certificate })
        });
        opened.map_err(|cause| not_reached(address, &cause))
    }

    /// The TLS session.
    pub fn tls(&self) -> &ClientConnection {
        &self.stream.get_ref().conn
    }

    /// Sets the longest time for which the host may be silent.
    pub fn limit_silence(&self, time: Duration) {
        self.stream.get_ref().sock.limit_silence(time);
    }

    /// Sends a GET. Each line of `headers` has its line end.
    pub fn get(&mut self, path: &str, headers: &str) -> Result<HostAnswer, Problem> {
        self.send_head("GET", path, headers)
    }

    /// Sends a POST. The body follows only if the host asks for it.
    pub fn post(
        &mut self,
        path: &str,
        headers: &str,
        length: u64,
        body: &mut dyn Read,
    ) -> Result<HostAnswer, Problem> {
        let headers = format!("{headers}Content-Length: {length}\r\nExpect: 100-continue\r\n");
        let first = self.send_head("POST", path, &headers)?;
        if first.status != 100 {
            return Ok(first);
        }
        self.exchange(body).map_err(|cause| {
            let message = format!("no answer from {}: {}", self.address, describe(&cause));
            Problem::engine(Cause::NoAnswer, message, "see `renew status` on the host")
        })
    }

    /// Sends a POST with a JSON body.
    pub fn post_json(
        &mut self,
        path: &str,
        headers: &str,
        body: &impl Serialize,
    ) -> Result<HostAnswer, Problem> {
        let body = serde_json::to_vec(body).unwrap_or_default();
        self.post(path, headers, body.len() as u64, &mut body.as_slice())
    }

    fn send_head(
        &mut self,
        method: &str,
        path: &str,
        headers: &str,
    ) -> Result<HostAnswer, Problem> {
        let head = format!("{method} {path} HTTP/1.1\r\nHost: renew\r\n{headers}\r\n");
        self.exchange(&mut head.as_bytes()).map_err(|cause| not_reached(&self.address, &cause))
    }

    fn exchange(&mut self, bytes: &mut dyn Read) -> io::Result<HostAnswer> {
        io::copy(bytes, self.stream.get_mut())?;
        self.stream.get_mut().flush()?;
        HostAnswer::parse(&mut self.stream)
    }
}

fn connect(address: &str) -> io::Result<TcpStream> {
    let HostAddress { host, port } =
        HostAddress::parse(address).ok_or(io::ErrorKind::InvalidInput)?;
    let found = BoundedResolver::system().addresses(&host, CONNECT_TIMEOUT);
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    for ip in found.map_err(|cause| io::Error::other(cause.to_string()))? {
        result = result
            .or_else(|_| TcpStream::connect_timeout(&SocketAddr::new(ip, port), CONNECT_TIMEOUT));
    }
    result
}

/// Explains a failure that came before the host had a whole request.
fn not_reached(address: &str, cause: &io::Error) -> Problem {
    let known = match cause.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::Other(other))) => {
            other.0.downcast_ref::<Problem>().cloned()
        }
        Some(rustls::Error::AlertReceived(alert)) => rejection(*alert),
        Some(_) | None => None,
    };
    known.unwrap_or_else(|| {
        let message = format!("cannot reach {address}: {}", describe(cause));
        let resolution = "check that renew runs there with push.listen set, and the firewall";
        Problem::engine(Cause::Unreachable, message, resolution)
    })
}

fn rejection(alert: AlertDescription) -> Option<Problem> {
    const ASK: &str = "get a new certificate: `renew fleet operator key` says how";
    let (cause, message, resolution) = match alert {
        AlertDescription::AccessDenied => {
            (Cause::NotEnrolled, "the host is not enrolled and has no invitation", ENROL_AGAIN)
        }
        AlertDescription::UnknownCA => {
            (Cause::CertificateUnknown, "the host's fleet did not issue operator.crt", ASK)
        }
        AlertDescription::CertificateRevoked => {
            (Cause::CertificateRevoked, "the host has operator.crt on its revocation list", ASK)
        }
        AlertDescription::CertificateExpired => (
            Cause::CertificateExpired,
            "by the host's clock, operator.crt has expired or is not valid yet",
            "`renew fleet list` shows its end; if that is ahead, set the clock of the host",
        ),
        _ => return None,
    };
    Some(Problem::setup(cause, message, resolution))
}

/// rustls explains a closed connection at length.
fn describe(cause: &io::Error) -> String {
    match cause.kind() {
        io::ErrorKind::UnexpectedEof => "the connection was closed".to_owned(),
        _ => cause.to_string(),
    }
}
