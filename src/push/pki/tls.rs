//! The TLS of both ends: version 1.3 only, and no resumption, so that every connection presents its
//! certificate to the current revocation list. Opens no socket.

use std::sync::Arc;

use chrono::{DateTime, Utc};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, DistinguishedName,
    Error, OtherError, PeerIncompatible, ServerConfig, ServerConnection, SignatureScheme,
};
use sha2::{Digest, Sha256};

use super::encoding::{fleet_id, public_key};
use super::trust::{CertificateFlaw, FleetRole, FleetTrust};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::crypto;

/// The server name by which a client asks for the key of the pending invitation (RFC 6761).
const ENROL_NAME: &str = "enrol.renew.invalid";

/// The way to a new certificate for a host.
pub const ENROL_AGAIN: &str = "run `renew invite` on the host, and follow what it prints";

/// A caller who has proved to hold an operator's certificate. Only [`Operator::of`] makes one, so a
/// handler that takes it cannot be reached by anybody else.
#[derive(Debug)]
pub struct Operator(String);

impl Operator {
    /// Identifies the client of a finished handshake.
    pub fn of(tls: &ServerConnection, trust: &FleetTrust, now: DateTime<Utc>) -> Option<Operator> {
        let certificate = tls.peer_certificates().filter(|_| !tls.is_handshaking())?.first()?;
        trust.verify(certificate, FleetRole::Operator, now).ok().map(Operator)
    }

    /// The name in the certificate's URI.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// The keys that a host can present. An enrolled host keeps working while an invitation is pending.
#[derive(Debug)]
pub struct ServerKeys {
    /// The key that the fleet has certified.
    pub enrolled: Option<Arc<CertifiedKey>>,
    /// The key of the pending invitation.
    pub invited: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for ServerKeys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let (enrolled, invited) = (self.enrolled.clone(), self.invited.clone());
        if hello.server_name() == Some(ENROL_NAME) {
            invited.or(enrolled)
        } else {
            enrolled.or(invited)
        }
    }
}

/// Starts the host's end. A client may come without a certificate, but not with a bad one.
///
/// # Errors
/// Fails if rustls rejects the configuration.
pub fn server(
    keys: ServerKeys,
    trust: Option<FleetTrust>,
    now: DateTime<Utc>,
) -> Result<ServerConnection, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto::provider()))
        .with_protocol_versions(&[&TLS13])?;
    let builder = match trust {
        Some(trust) => builder.with_client_cert_verifier(Arc::new(AnyOperator { trust, now })),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(Arc::new(keys));
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    ServerConnection::new(Arc::new(config))
}

/// The one host that a client is willing to talk to.
#[derive(Debug)]
pub enum ExpectedHost {
    /// The holder of the key with this SHA-256.
    Pinned([u8; 32]),
    /// The host of this fleet and name, at this time.
    Member(FleetTrust, String, DateTime<Utc>),
}

/// Starts the operator's end. The handshake fails with a [`Problem`] inside its error if the server
/// is not the `expected` one.
///
/// # Errors
/// Fails if rustls rejects the configuration.
pub fn client(
    expected: ExpectedHost,
    own: Option<Arc<CertifiedKey>>,
) -> Result<ClientConnection, Error> {
    let enrols = matches!(expected, ExpectedHost::Pinned(_));
    // "Dangerous" is rustls' word for a verifier other than that of the web, which checks DNS names.
    let builder = ClientConfig::builder_with_provider(Arc::new(crypto::provider()))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(expected));
    let mut config = match own {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    config.enable_sni = enrols;
    let name = ServerName::try_from(ENROL_NAME).map_err(|_| Error::UnsupportedNameType)?;
    ClientConnection::new(Arc::new(config), name)
}

/// Returns the pin of a `SubjectPublicKeyInfo` (RFC 7469, section 2.4).
pub fn pin(key: &[u8]) -> [u8; 32] {
    Sha256::digest(key).into()
}

impl ExpectedHost {
    /// Checks the certificate of a server.
    ///
    /// # Errors
    /// Says whose certificate it is, or what is wrong with it.
    pub fn check(&self, certificate: &CertificateDer<'_>) -> Result<(), Problem> {
        match self {
            ExpectedHost::Member(trust, name, now) => check_member(certificate, trust, name, *now),
            ExpectedHost::Pinned(wanted) => match public_key(certificate) {
                Some(key) if pin(&key) == *wanted => Ok(()),
                Some(_) | None => Err(Problem::setup(
                    Cause::PinMismatch,
                    "the machine at this address lacks the key of the invitation; nothing was sent",
                    "check the address, and use the newest invitation of the host; if both are \
                     right, another machine intercepts the connection",
                )),
            },
        }
    }
}

fn check_member(
    certificate: &CertificateDer<'_>,
    trust: &FleetTrust,
    name: &str,
    now: DateTime<Utc>,
) -> Result<(), Problem> {
    let check_address = format!("check the address; if it is right, {ENROL_AGAIN}");
    let (cause, flaw, resolution) = match trust.verify(certificate, FleetRole::Host, now) {
        Ok(found) if found == name => return Ok(()),
        Ok(other) => (Cause::CertificateUnknown, format!("is that of {other}"), &*check_address),
        Err(CertificateFlaw::Unknown) => {
            let [found, own] = [fleet_id(certificate), fleet_id(&trust.authority)]
                .map(|id| id.map_or_else(|| "no fleet".to_owned(), |id| format!("fleet {id}")));
            let flaw = format!("names {found} as its issuer, and is not one of a host of {own}");
            (Cause::CertificateUnknown, flaw, &*check_address)
        }
        Err(CertificateFlaw::Expired) => {
            (Cause::CertificateExpired, "has expired".into(), ENROL_AGAIN)
        }
        Err(CertificateFlaw::Revoked) => {
            (Cause::CertificateRevoked, "is revoked".into(), ENROL_AGAIN)
        }
        Err(CertificateFlaw::NotYetValid) => {
            (Cause::ClockWrong, "is not valid yet".into(), "set the clock of this machine")
        }
    };
    Err(Problem::setup(cause, format!("the certificate shown for {name} {flaw}"), resolution))
}

/// The methods by which both verifiers have the peer prove that it holds the certified key.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = crypto::provider().signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ECDSA_NISTP256_SHA256]
        }
    };
}

impl ServerCertVerifier for ExpectedHost {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(certificate)
            .map_err(|problem| CertificateError::Other(OtherError(Arc::new(problem))))?;
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

#[derive(Debug)]
struct AnyOperator {
    trust: FleetTrust,
    now: DateTime<Utc>,
}

impl ClientCertVerifier for AnyOperator {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(certificate, FleetRole::Operator, self.now).map_err(
            |flaw| match flaw {
                CertificateFlaw::Unknown => CertificateError::UnknownIssuer,
                CertificateFlaw::Expired => CertificateError::Expired,
                CertificateFlaw::NotYetValid => CertificateError::NotValidYet,
                CertificateFlaw::Revoked => CertificateError::Revoked,
            },
        )?;
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}
