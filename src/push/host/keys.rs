//! The host's membership and its pending invitation, in `<state_dir>/pki`. Each is one file, so a
//! crash never leaves a key with the wrong certificate.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use rustls::ServerConnection;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};

use crate::push::invitation::InvitationCode;
use crate::push::pki::authority::{PrivateKey, random};
use crate::push::pki::encoding::{
    CertificateBytes, RevocationList, certificate_pem, revocations_pem,
};
use crate::push::pki::tls::{ENROL_AGAIN, Operator, pin};
use crate::push::pki::trust::{CertificateFlaw, FleetRole, FleetTrust, is_name};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::disk::{fs, temp, trust};
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::SystemClock;

/// The file with the key, the certificate, the authority and the revocation list.
pub const MEMBERSHIP_FILE: &str = "host.pem";
const INVITATION_FILE: &str = "invitation.json";
/// The names of the fleet's hosts, one a line. They only let an operator notice a stale list.
const FELLOWS_FILE: &str = "hosts";

/// The largest file: a list of some twenty thousand revocations.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Wrong proofs after which an invitation is burnt.
const TRIES: u32 = 5;

/// The longest wait for another writer of these files.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Everything that makes a host a member of a fleet.
pub struct HostMembership {
    /// The host's key.
    pub key: PrivateKey,
    /// The certificate of that key.
    pub certificate: CertificateBytes,
    /// The authority whose operators may push.
    pub trust: FleetTrust,
}

impl HostMembership {
    /// Writes the content of [`MEMBERSHIP_FILE`].
    pub fn to_pem(&self) -> String {
        let certificates = [&self.certificate, &self.trust.authority].map(certificate_pem).concat();
        let revocations = self.trust.revocations.as_ref().map(revocations_pem);
        self.key.to_pem() + &certificates + &revocations.unwrap_or_default()
    }

    /// A damaged list fails the whole file: ignoring it would let revoked operators in again.
    fn from_pem(text: &str) -> Option<HostMembership> {
        let mut certificates = CertificateBytes::pem_slice_iter(text.as_bytes());
        let (certificate, authority) = (certificates.next()?.ok()?, certificates.next()?.ok()?);
        let revocations =
            RevocationList::pem_slice_iter(text.as_bytes()).next().transpose().ok()?;
        let trust = FleetTrust { authority, revocations };
        Some(HostMembership { key: PrivateKey::from_pem(text)?, certificate, trust })
    }
}

/// Identifies the caller of a finished handshake as an operator.
///
/// # Errors
/// Fails for a stranger. Fails for everybody once the host's own certificate has expired: renew
/// cannot bring it a revocation list then, while a client that checks nothing would still get in.
pub(super) fn identify(
    membership: Option<&HostMembership>,
    tls: &ServerConnection,
    now: DateTime<Utc>,
) -> Result<Operator, Problem> {
    let operator = membership.and_then(|own| Operator::of(tls, &own.trust, now));
    let Some((own, operator)) = membership.zip(operator) else {
        return Err(Problem::setup(
            Cause::CertificateRequired,
            "this needs the certificate of an operator",
            "use `renew push`, or give your client operator.crt and operator.key",
        ));
    };
    if own.trust.verify(&own.certificate, FleetRole::Host, now) == Err(CertificateFlaw::Expired) {
        let message =
            format!("the host's certificate has expired by its clock, {}", now.format("%F %R UTC"));
        return Err(Problem::setup(Cause::CertificateExpired, message, ENROL_AGAIN));
    }
    Ok(operator)
}

/// An invitation that has not been used.
#[derive(Serialize, Deserialize)]
pub struct PendingInvitation {
    key: String,
    secret: [u8; 16],
    from: DateTime<Utc>,
    until: DateTime<Utc>,
    tries: u32,
}

impl PendingInvitation {
    /// The key that the host will have, and the code.
    pub fn open(&self) -> Option<(PrivateKey, InvitationCode)> {
        let key = PrivateKey::from_pem(&self.key)?;
        let code = InvitationCode { pin: pin(&key.public()), secret: self.secret };
        Some((key, code))
    }

    /// Returns true within its time. A clock that is set back does not extend that.
    pub fn is_valid(&self, now: DateTime<Utc>) -> bool {
        (self.from..self.until).contains(&now)
    }
}

/// The folder of a host's keys. Every method fails if a file is unusable, or others could write it.
pub struct HostKeys {
    dir: PathBuf,
}

impl HostKeys {
    /// The keys in a state directory.
    pub fn at(state_dir: &Path) -> HostKeys {
        HostKeys { dir: state_dir.join("pki") }
    }

    /// Loads the membership; `None` if the host is not enrolled.
    pub fn membership(&self) -> Result<Option<HostMembership>, Problem> {
        self.read(MEMBERSHIP_FILE, HostMembership::from_pem)
    }

    /// Loads the pending invitation, which may have expired.
    pub fn invitation(&self) -> Result<Option<PendingInvitation>, Problem> {
        self.read(INVITATION_FILE, |text| serde_json::from_str(text).ok())
    }

    /// Replaces any pending invitation with one for a new key.
    pub fn invite(&self, now: DateTime<Utc>, ttl: TimeDelta) -> Result<InvitationCode, Problem> {
        let (key, secret) = (PrivateKey::generate()?, random()?);
        // A small correction of the clock must not end the invitation.
        let (from, until) = (now - TimeDelta::minutes(1), now + ttl);
        let invitation = PendingInvitation { key: key.to_pem(), secret, from, until, tries: TRIES };
        self.save_invitation(&self.lock()?, &invitation)?;
        Ok(InvitationCode { pin: pin(&key.public()), secret })
    }

    /// Takes the right to change the files.
    pub(super) fn lock(&self) -> Result<Lock, Problem> {
        Files::OWN
            .create_private_dirs(&self.dir)
            .and_then(|()| temp::sweep_dead(Files::OWN, &self.dir))
            .map_err(|cause| self.unusable("", cause))?;
        let (clock, cancel) = (SystemClock::default(), Cancel::default());
        Lock::take(&self.dir.join("lock"), Files::OWN, LOCK_TIMEOUT, &clock, &cancel)
            .map_err(|cause| self.unusable("lock", cause))
    }

    /// Removes the invitation, and waits until that is on the disk.
    pub(super) fn burn(&self, _lock: &Lock) -> Result<(), Problem> {
        Files::OWN
            .remove(&self.dir.join(INVITATION_FILE))
            .and_then(|()| Files::OWN.sync_dir(&self.dir))
            .map_err(|cause| self.unusable(INVITATION_FILE, cause))
    }

    /// Counts a wrong proof against the invitation.
    pub(super) fn count_miss(
        &self,
        lock: &Lock,
        invitation: PendingInvitation,
    ) -> Result<(), Problem> {
        match invitation.tries.saturating_sub(1) {
            0 => self.burn(lock),
            tries => self.save_invitation(lock, &PendingInvitation { tries, ..invitation }),
        }
    }

    /// Replaces the membership. The next connection uses it.
    pub(super) fn save(&self, _lock: &Lock, membership: &HostMembership) -> Result<(), Problem> {
        self.write(MEMBERSHIP_FILE, membership.to_pem().as_bytes())
    }

    /// The names of the fleet's hosts; `None` if this host was never told.
    pub(super) fn fellows(&self) -> Option<Vec<String>> {
        self.read(FELLOWS_FILE, |text| Some(text.lines().map(str::to_owned).collect())).ok()?
    }

    /// Replaces them.
    pub(super) fn save_fellows(&self, _lock: &Lock, names: &[String]) -> Result<(), Problem> {
        let lines = names.iter().filter(|name| is_name(name)).map(|name| format!("{name}\n"));
        self.write(FELLOWS_FILE, lines.collect::<String>().as_bytes())
    }

    fn save_invitation(&self, _lock: &Lock, invitation: &PendingInvitation) -> Result<(), Problem> {
        self.write(INVITATION_FILE, &serde_json::to_vec(invitation).unwrap_or_default())
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<(), Problem> {
        fs::replace(&self.dir.join(name), content).map_err(|cause| self.unusable(name, cause))
    }

    fn read<T>(&self, name: &str, decode: fn(&str) -> Option<T>) -> Result<Option<T>, Problem> {
        match trust::read(&self.dir.join(name), Owners::Root, FILE_BYTES_MAX)
            .map_err(io::Error::from)
        {
            Ok(bytes) => decode(&String::from_utf8_lossy(&bytes))
                .map(Some)
                .ok_or_else(|| self.unusable(name, "it is damaged")),
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(cause) => Err(self.unusable(name, cause)),
        }
    }

    fn unusable(&self, name: &str, cause: impl Display) -> Problem {
        Problem::setup(
            Cause::FleetFiles,
            format!("cannot use {}: {cause}", self.dir.join(name).display()),
            "check its owner and the disk; `renew invite` enrols the host anew",
        )
    }
}
