//! PEM texts, and the few fields of certificates and revocation lists that renew reads. Verifies
//! nothing.

use std::collections::BTreeSet;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, NaiveDateTime, Utc};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use webpki::{BorrowedCertRevocationList, EndEntityCert};

/// An X.509 certificate.
pub type CertificateBytes = CertificateDer<'static>;

/// An X.509 revocation list.
pub type RevocationList = CertificateRevocationListDer<'static>;

/// The number of hex digits at the end of an authority's name that tell fleets apart.
pub const FLEET_ID_CHARS: usize = 8;

/// The time in which a certificate is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Its `notBefore`.
    pub from: DateTime<Utc>,
    /// Its `notAfter`.
    pub until: DateTime<Utc>,
}

impl Validity {
    /// Reads the fifth field of a certificate (RFC 5280, section 4.1).
    pub fn of(certificate: &[u8]) -> Option<Validity> {
        let validity = field(&field(certificate, 0)?, 4)?;
        Some(Validity { from: time(&field(&validity, 0)?)?, until: time(&field(&validity, 1)?)? })
    }

    /// Returns true once two thirds of the time have passed.
    pub fn is_due(self, now: DateTime<Utc>) -> bool {
        now >= self.until - (self.until - self.from) / 3
    }
}

/// Reads `thisUpdate`, the fourth field of a revocation list (RFC 5280, section 5.1).
pub fn issued_at(list: &[u8]) -> Option<DateTime<Utc>> {
    time(&field(&field(list, 0)?, 3)?)
}

/// Reads the serial numbers on a revocation list. Those that renew issues fit 64 bits.
pub fn revoked_serials(list: &[u8]) -> BTreeSet<u64> {
    let Ok(list) = BorrowedCertRevocationList::from_der(list) else { return BTreeSet::new() };
    let mut serials = BTreeSet::new();
    for entry in (&list).into_iter().map_while(Result::ok) {
        serials.insert(entry.serial_number.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)));
    }
    serials
}

/// Reads the `SubjectPublicKeyInfo` of a certificate.
pub fn public_key(certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    Some(EndEntityCert::try_from(certificate).ok()?.subject_public_key_info().to_vec())
}

/// Reads the id of the fleet that a certificate names as its issuer. For messages only.
pub fn fleet_id(certificate: &CertificateDer<'_>) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let id = parsed.issuer().last_chunk::<FLEET_ID_CHARS>()?;
    id.iter().all(u8::is_ascii_hexdigit).then(|| id.map(char::from).iter().collect())
}

/// Reads the first section of the wanted kind from a PEM text.
pub fn from_pem<T: PemObject>(text: &str) -> Option<T> {
    T::from_pem_slice(text.as_bytes()).ok()
}

/// Writes a certificate as PEM.
pub fn certificate_pem(certificate: &CertificateDer<'_>) -> String {
    pem("CERTIFICATE", certificate)
}

/// Writes a revocation list as PEM.
pub fn revocations_pem(list: &RevocationList) -> String {
    pem("X509 CRL", list)
}

/// Writes one section with lines of 64 characters (RFC 7468).
pub(super) fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn field(sequence: &[u8], index: usize) -> Option<Vec<u8>> {
    let fields = yasna::parse_der(sequence, |all| all.collect_sequence_of(|one| one.read_der()));
    fields.ok()?.into_iter().nth(index)
}

/// Reads a `UTCTime` or a `GeneralizedTime` (RFC 5280, section 4.1.2.5).
fn time(der: &[u8]) -> Option<DateTime<Utc>> {
    let (format, text) = match der {
        [0x17, 13, text @ ..] => ("%y%m%d%H%M%SZ", text),
        [0x18, 15, text @ ..] => ("%Y%m%d%H%M%SZ", text),
        _ => return None,
    };
    Some(NaiveDateTime::parse_from_str(std::str::from_utf8(text).ok()?, format).ok()?.and_utc())
}
