//! Both ends of an enrolment, written a second time. So a test can say what renew never would, and
//! notices if the protocol changes.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use rcgen::{CertificateParams, KeyPair};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, ServerConfig, ServerConnection,
    SignatureScheme, StreamOwned,
};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::support::ciphers;

/// The code of an invitation.
#[derive(Clone, Copy)]
pub struct Code {
    /// The SHA-256 of the host's public key.
    pub pin: [u8; 32],
    pub secret: [u8; 16],
}

impl Code {
    pub fn parse(text: &str) -> Code {
        let (pin, secret) =
            text.strip_prefix("rnw1.").and_then(|it| it.split_once('.')).expect("a code");
        let bytes = |part| BASE64.decode(part).expect("base64");
        Code {
            pin: bytes(pin).try_into().expect("a pin"),
            secret: bytes(secret).try_into().expect("a secret"),
        }
    }

    pub fn reveal(self) -> String {
        format!("rnw1.{}.{}", BASE64.encode(self.pin), BASE64.encode(self.secret))
    }
}

/// The connection of an operator who enrols a host.
pub struct Enrolment(BufReader<StreamOwned<ClientConnection, TcpStream>>);

impl Enrolment {
    pub fn open(address: &str) -> Enrolment {
        let (mut tls, mut tcp) = (client(), TcpStream::connect(address).expect("a listener"));
        tcp.set_read_timeout(Some(Duration::from_secs(120))).expect("a deadline");
        tls.complete_io(&mut tcp).expect("a handshake");
        Enrolment(BufReader::new(StreamOwned::new(tls, tcp)))
    }

    /// The proofs of the operator and of the host, for this connection, authority and name.
    pub fn proofs(&self, code: Code, ca_cert: &str, name: &str) -> [String; 2] {
        let authority = CertificateDer::from_pem_slice(ca_cert.as_bytes()).expect("a certificate");
        // RFC 9266.
        let tls = &self.0.get_ref().conn;
        let binding = tls.export_keying_material([0_u8; 32], b"EXPORTER-Channel-Binding", None);
        let binding = binding.expect("a finished handshake");
        ["operator", "host"].map(|side| {
            let mut mac = Hmac::<Sha256>::new_from_slice(&code.secret).expect("a key");
            for part in [side.as_bytes(), &binding, &authority, name.as_bytes()] {
                mac.update(&Sha256::digest(part));
            }
            BASE64.encode(mac.finalize().into_bytes())
        })
    }

    /// Returns the status and the document of the answer.
    pub fn post(&mut self, path: &str, document: &Value) -> (u16, Value) {
        let head = format!("POST {path} HTTP/1.1\r\nHost: renew");
        send(self.0.get_mut(), &head, document).expect("to ask");
        let (line, answer) = receive(&mut self.0).expect("an answer");
        (line[9..12].parse().expect("a status"), answer)
    }
}

/// A client that asks for the key of the invitation, and has not sent anything yet.
pub fn client() -> ClientConnection {
    let config = ClientConfig::builder_with_provider(ciphers())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyHost))
        .with_no_client_auth();
    let name = ServerName::try_from("enrol.renew.invalid").expect("a name");
    ClientConnection::new(Arc::new(config), name).expect("TLS")
}

/// Serves one caller under `key`, and answers its request with the same document. Returns that
/// document, unless the caller hangs up before it has sent one.
pub fn reflect(listener: &TcpListener, key: &KeyPair) -> Option<Value> {
    let certificate = CertificateParams::default().self_signed(key).expect("a certificate");
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config = ServerConfig::builder_with_provider(ciphers())
        .with_safe_default_protocol_versions()
        .and_then(|it| {
            it.with_no_client_auth().with_single_cert(vec![certificate.into()], key.into())
        });
    let tls = ServerConnection::new(Arc::new(config.expect("a key pair"))).expect("TLS");
    let mut stream = BufReader::new(StreamOwned::new(tls, listener.accept().expect("a caller").0));
    let (_, request) = receive(&mut stream).ok()?;
    send(stream.get_mut(), "HTTP/1.1 200 OK", &request).expect("to answer");
    Some(request)
}

fn send(stream: &mut impl Write, head: &str, document: &Value) -> io::Result<()> {
    let body = document.to_string();
    let fields = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n{fields}\r\n\r\n{body}").as_bytes())?;
    stream.flush()
}

/// Reads the first line and the document of one message.
fn receive(stream: &mut BufReader<impl Read + Write>) -> io::Result<(String, Value)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let fields = head.to_lowercase();
    if fields.contains("expect: 100-continue") {
        stream.get_mut().write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
    }
    let length = fields.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.expect("a length").parse().expect("a number")];
    stream.read_exact(&mut body)?;
    Ok((head.lines().next().unwrap_or_default().to_owned(), serde_json::from_slice(&body)?))
}

/// Accepts every server: these tests call only the listener that they have started.
#[derive(Debug)]
struct AnyHost;

impl ServerCertVerifier for AnyHost {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ciphers().signature_verification_algorithms.supported_schemes()
    }
}
