//! Verifies certificates and revocation lists against the authority of one fleet. A member is
//! identified by the URI in its certificate, and never by the common name.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, Utc};
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{
    CertRevocationList, EndEntityCert, KeyUsage, OwnedCertRevocationList, RevocationOptionsBuilder,
};

use super::encoding::{CertificateBytes, RevocationList, Validity, issued_at, revoked_serials};

/// A day before this source was written, in seconds since 1970: 2026-12-01.
const WRITTEN_S: i64 = 1_796_083_200;

/// The longest name of a member. With its role it fits a common name (RFC 5280, `ub-common-name`).
const NAME_BYTES_MAX: usize = 55;

/// The role of a member of a fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FleetRole {
    /// Receives pushes.
    Host,
    /// Sends pushes.
    Operator,
}

impl FleetRole {
    /// The word for the role in URIs and messages.
    pub fn word(self) -> &'static str {
        match self {
            FleetRole::Host => "host",
            FleetRole::Operator => "operator",
        }
    }

    /// The URI of the member `name`.
    pub fn uri(self, name: &str) -> String {
        format!("renew://{}/{name}", self.word())
    }
}

/// Returns true for letters, digits, `.`, `_` and `-`, with a letter or digit first.
pub fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

/// The date of this build. An earlier clock has not been set, as on a board without a battery. The start of
/// a certificate is then not checked.
pub fn build_date() -> DateTime<Utc> {
    let built = option_env!("SOURCE_DATE_EPOCH").and_then(|seconds| seconds.parse().ok());
    DateTime::from_timestamp(built.unwrap_or(0).max(WRITTEN_S), 0).unwrap_or_default()
}

/// The reason why a certificate is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CertificateFlaw {
    /// The authority did not issue it for this role.
    Unknown,
    /// Its time has passed.
    Expired,
    /// Its time has not begun.
    NotYetValid,
    /// It is on the revocation list.
    Revoked,
}

/// The public part of a fleet's authority.
#[derive(Debug, Clone)]
pub struct FleetTrust {
    /// The certificate of the authority.
    pub authority: CertificateBytes,
    /// The newest known revocation list; `None` until something is revoked.
    pub revocations: Option<RevocationList>,
}

impl FleetTrust {
    /// Verifies the certificate of a member, and returns the member's name.
    ///
    /// A clock before the [`build_date`] is not held against the start of a certificate. One that
    /// had expired by that date is still refused.
    ///
    /// # Errors
    /// The flaw of the certificate.
    pub fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        role: FleetRole,
        now: DateTime<Utc>,
    ) -> Result<String, CertificateFlaw> {
        let verified = match self.verify_at(certificate, role, unix_time(now.max(build_date()))) {
            Err(webpki::Error::CertNotValidYet { not_before, .. }) if now < build_date() => {
                self.verify_at(certificate, role, not_before)
            }
            verified => verified,
        };
        match verified {
            Ok(()) => name_in(certificate, role).ok_or(CertificateFlaw::Unknown),
            Err(webpki::Error::CertExpired { .. }) => Err(CertificateFlaw::Expired),
            Err(webpki::Error::CertNotValidYet { .. }) => Err(CertificateFlaw::NotYetValid),
            Err(webpki::Error::CertRevoked) => Err(CertificateFlaw::Revoked),
            Err(_) => Err(CertificateFlaw::Unknown),
        }
    }

    /// Takes the list `offered` if it adds to the present one and drops nothing, and returns true if
    /// it did. Its date does not count: an authority that was restored from a backup signs a new
    /// list with old content.
    ///
    /// webpki checks the signature of a list only along with a certificate, so it needs the `own`.
    ///
    /// # Errors
    /// Fails if the list is malformed or not signed by the authority.
    pub fn update(
        &mut self,
        offered: RevocationList,
        own: &CertificateDer<'_>,
        role: FleetRole,
    ) -> Result<bool, CertificateFlaw> {
        let updated = FleetTrust { authority: self.authority.clone(), revocations: Some(offered) };
        let valid_at = Validity::of(own).ok_or(CertificateFlaw::Unknown)?.from;
        match updated.verify_at(own, role, unix_time(valid_at)) {
            Ok(()) | Err(webpki::Error::CertRevoked) => {}
            Err(_) => return Err(CertificateFlaw::Unknown),
        }
        let (new, old) = (updated.revoked(), self.revoked());
        let is_newer = new != old && new.is_superset(&old);
        if is_newer {
            *self = updated;
        }
        Ok(is_newer)
    }

    /// The serial numbers on the revocation list.
    pub fn revoked(&self) -> BTreeSet<u64> {
        self.revocations.as_deref().map(revoked_serials).unwrap_or_default()
    }

    /// The date of the revocation list.
    pub fn revocations_at(&self) -> Option<DateTime<Utc>> {
        issued_at(self.revocations.as_ref()?)
    }

    fn verify_at(
        &self,
        certificate: &CertificateDer<'_>,
        role: FleetRole,
        time: UnixTime,
    ) -> Result<(), webpki::Error> {
        let anchors = [webpki::anchor_from_trusted_cert(&self.authority)?];
        let list =
            self.revocations.as_deref().map(OwnedCertRevocationList::from_der).transpose()?;
        let list = list.map(CertRevocationList::from);
        let lists: Vec<&CertRevocationList<'_>> = list.iter().collect();
        // The builder fails only without a list. It refuses a certificate that no list covers.
        let revocation = RevocationOptionsBuilder::new(&lists).ok().map(|options| options.build());
        let usage = match role {
            FleetRole::Host => KeyUsage::server_auth(),
            FleetRole::Operator => KeyUsage::client_auth(),
        };
        let algorithms = [webpki::ring::ECDSA_P256_SHA256];
        // No intermediates: only the authority itself issues certificates.
        EndEntityCert::try_from(certificate)?
            .verify_for_usage(&algorithms, &anchors, &[], time, usage, revocation, None)
            .map(drop)
    }
}

/// Reads the name from the one URI of a certificate, without verifying it.
pub fn name_in(certificate: &CertificateDer<'_>, role: FleetRole) -> Option<String> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let [uri] = parsed.valid_uri_names().collect::<Vec<_>>()[..] else { return None };
    uri.strip_prefix(&role.uri("")).filter(|name| is_name(name)).map(str::to_owned)
}

fn unix_time(at: DateTime<Utc>) -> UnixTime {
    UnixTime::since_unix_epoch(since_epoch(at))
}

/// The whole seconds since 1970; none for an earlier time.
pub(super) fn since_epoch(at: DateTime<Utc>) -> Duration {
    Duration::from_secs(at.timestamp().try_into().unwrap_or(0))
}
