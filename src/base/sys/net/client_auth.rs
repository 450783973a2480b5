//! Finds out whether a TLS server asks its clients for a certificate. Sends nothing but a handshake.
//!
//! A request cannot show that. ureq does not tell what the handshake has asked for, and under TLS 1.3
//! the server's refusal often arrives as a mere reset of the connection.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, Error, SignatureScheme};

use super::crypto;

/// The time within which a server ends the connection of a client that it refuses.
const REFUSAL_TIME: Duration = Duration::from_secs(2);
/// The most reads in one handshake, so that a server that drips bytes cannot hold it up for ever.
const READS_MAX: usize = 32;

/// What a server does about client certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    /// It has not asked for one, or the handshake has failed before that.
    Unseen,
    /// It asks for one, and leaves the verdict to HTTP.
    Requested,
    /// It ends the connection without one.
    Required,
}

/// Shakes hands with the server of this `name` at `address`. Each wait has the `timeout`.
pub fn probe(name: &str, address: SocketAddr, timeout: Duration) -> ClientAuth {
    let stranger = Arc::new(Stranger::default());
    let is_admitted = is_admitted(&stranger, name, address, timeout).unwrap_or(false);
    match (stranger.was_asked.load(Ordering::SeqCst), is_admitted) {
        (false, _) => ClientAuth::Unseen,
        (true, true) => ClientAuth::Requested,
        (true, false) => ClientAuth::Required,
    }
}

/// Says whether the connection stays open after the handshake. Returns `None` if that has failed.
fn is_admitted(
    stranger: &Arc<Stranger>,
    name: &str,
    address: SocketAddr,
    timeout: Duration,
) -> Option<bool> {
    let builder = ClientConfig::builder_with_provider(crypto::provider().into());
    let builder = builder.with_safe_default_protocol_versions().ok()?.dangerous();
    let builder = builder.with_custom_certificate_verifier(stranger.clone());
    let config = builder.with_client_cert_resolver(stranger.clone());
    let name = ServerName::try_from(name.to_owned()).ok()?;
    let mut tls = ClientConnection::new(config.into(), name).ok()?;
    let mut socket = TcpStream::connect_timeout(&address, timeout).ok()?;
    socket.set_write_timeout(Some(timeout)).ok()?;
    for _ in 0..READS_MAX {
        while tls.wants_write() {
            tls.write_tls(&mut socket).ok()?;
        }
        if !tls.is_handshaking() && !stranger.was_asked.load(Ordering::SeqCst) {
            return Some(true);
        }
        let patience = if tls.is_handshaking() { timeout } else { timeout.min(REFUSAL_TIME) };
        socket.set_read_timeout(Some(patience)).ok()?;
        match tls.read_tls(&mut socket) {
            Ok(1..) => _ = tls.process_new_packets().ok()?,
            Err(cause) if cause.kind() == ErrorKind::WouldBlock => return Some(true),
            Ok(0) | Err(_) => return Some(false),
        }
    }
    Some(true)
}

/// A client that trusts every server, and has no certificate.
#[derive(Debug, Default)]
struct Stranger {
    was_asked: AtomicBool,
}

impl ResolvesClientCert for Stranger {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::SeqCst);
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

impl ServerCertVerifier for Stranger {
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
        let mut schemes = crypto::provider().signature_verification_algorithms.supported_schemes();
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}
