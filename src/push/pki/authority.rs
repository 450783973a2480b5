//! Keys, and the authority that certifies them. All keys are ECDSA P-256.

use std::fmt::Display;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, PublicKeyData, RevokedCertParams, SanType, SignatureAlgorithm,
    date_time_ymd,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::sign::CertifiedKey;

use super::encoding::{CertificateBytes, FLEET_ID_CHARS, RevocationList, from_pem, pem};
use super::trust::{FleetRole, since_epoch};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::crypto;
use renew_base::sys::sha256::sha256;

const HOST_LIFE: TimeDelta = TimeDelta::days(90);
const OPERATOR_LIFE: TimeDelta = TimeDelta::days(365);
const AUTHORITY_LIFE: TimeDelta = TimeDelta::days(3650);

/// A certificate starts this much early, for a peer whose clock is behind.
const BACKDATING: TimeDelta = TimeDelta::days(1);

/// The length of an uncompressed point of P-256 (SEC 1, section 2.3.3).
const POINT_BYTES: usize = 65;

/// A private key. It has no `Debug`, so that it cannot end up in a log.
pub struct PrivateKey(KeyPair);

impl PrivateKey {
    /// Generates a key.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn generate() -> Result<PrivateKey, Problem> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(PrivateKey).map_err(failed)
    }

    /// Reads the first PKCS #8 key of a PEM text.
    pub fn from_pem(text: &str) -> Option<PrivateKey> {
        let der: PrivatePkcs8KeyDer<'_> = from_pem(text)?;
        KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ECDSA_P256_SHA256).ok().map(PrivateKey)
    }

    /// Writes the key as PEM.
    pub fn to_pem(&self) -> String {
        pem("PRIVATE KEY", self.0.serialized_der())
    }

    /// The `SubjectPublicKeyInfo` of the key.
    pub fn public(&self) -> Vec<u8> {
        self.0.subject_public_key_info()
    }

    /// Makes a certificate that only carries the public key, for a peer that has pinned it.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn self_signed(&self) -> Result<CertificateBytes, Problem> {
        let mut params = CertificateParams::default();
        params.distinguished_name = common_name("renew invitation");
        Ok(params.self_signed(&self.0).map_err(failed)?.into())
    }

    /// Pairs the key with its certificate for TLS; `None` if that is for another key.
    pub fn certified(&self, certificate: &CertificateBytes) -> Option<Arc<CertifiedKey>> {
        let der = PrivatePkcs8KeyDer::from(self.0.serialize_der());
        let chain = vec![certificate.clone()];
        CertifiedKey::from_der(chain, der.into(), &crypto::provider()).ok().map(Arc::new)
    }
}

/// A member of a fleet who is to get a certificate.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    /// The role.
    pub role: FleetRole,
    /// The name.
    pub name: &'a str,
    /// DNS names and IP addresses, which clients such as curl check.
    pub addresses: &'a [String],
    /// The `SubjectPublicKeyInfo`.
    pub key: &'a [u8],
}

/// The certificate authority of a fleet. Everything about it follows from its key.
pub struct FleetAuthority(pub PrivateKey);

impl FleetAuthority {
    /// Makes the authority's own certificate.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn certificate(&self, now: DateTime<Utc>) -> Result<CertificateBytes, Problem> {
        let params = valid_for(self.params(), now, AUTHORITY_LIFE);
        Ok(params.self_signed(&self.0.0).map_err(failed)?.into())
    }

    /// Issues a certificate.
    ///
    /// # Errors
    /// Fails if the key is not one of P-256, or a name is not ASCII.
    pub fn issue(
        &self,
        applicant: Applicant<'_>,
        serial: u64,
        now: DateTime<Utc>,
    ) -> Result<CertificateBytes, Problem> {
        let Applicant { role, name, addresses, key } = applicant;
        let point = key.last_chunk().map(|point| Point(*point));
        let point = point.filter(|point| point.subject_public_key_info() == key);
        let point = point.ok_or_else(|| failed("the public key is not one of P-256"))?;
        let (life, usage) = match role {
            FleetRole::Host => (HOST_LIFE, ExtendedKeyUsagePurpose::ServerAuth),
            FleetRole::Operator => (OPERATOR_LIFE, ExtendedKeyUsagePurpose::ClientAuth),
        };
        let mut params = valid_for(CertificateParams::new(addresses).map_err(failed)?, now, life);
        params.subject_alt_names.push(SanType::URI(role.uri(name).try_into().map_err(failed)?));
        params.distinguished_name = common_name(&format!("{}@{name}", role.word()));
        params.serial_number = Some(serial.into());
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![usage];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(&point, &self.issuer()).map_err(failed)?.into())
    }

    /// Signs a list of revoked serial numbers. Its own number is `at`, in whole seconds.
    ///
    /// # Errors
    /// Fails if the system has no random numbers.
    pub fn revoke(&self, serials: &[u64], at: DateTime<Utc>) -> Result<RevocationList, Problem> {
        let epoch = date_time_ymd(1970, 1, 1);
        let this_update = epoch + since_epoch(at);
        let revoked = serials.iter().map(|serial| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        });
        let params = CertificateRevocationListParams {
            this_update,
            next_update: epoch + since_epoch(at + AUTHORITY_LIFE),
            crl_number: since_epoch(at).as_secs().into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(params.signed_by(&self.issuer()).map_err(failed)?.into())
    }

    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::new(self.params(), &self.0.0)
    }

    /// These must never change: certificates name their issuer by them.
    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::default();
        let id = sha256(&self.0.public());
        params.distinguished_name = common_name(&format!("renew fleet {id:.FLEET_ID_CHARS$}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params
    }
}

/// Returns bytes from the system's secure generator.
///
/// # Errors
/// Fails if the system has none.
pub fn random<const N: usize>() -> Result<[u8; N], Problem> {
    renew_base::sys::random::bytes().map_err(failed)
}

/// The public key of somebody else.
struct Point([u8; POINT_BYTES]);

impl PublicKeyData for Point {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

fn valid_for(
    mut params: CertificateParams,
    now: DateTime<Utc>,
    life: TimeDelta,
) -> CertificateParams {
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + since_epoch(now - BACKDATING);
    params.not_after = epoch + since_epoch(now + life);
    params
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn failed(cause: impl Display) -> Problem {
    let message = format!("cannot make a key or a certificate: {cause}");
    Problem::setup(Cause::FleetFiles, message, "check the names and the key that were given")
}
