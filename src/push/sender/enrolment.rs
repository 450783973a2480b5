//! Adds hosts and operators to a fleet, and removes them. A private key leaves this machine only in a
//! bundle that was asked for.

use std::path::Path;

use serde_json::Value;

use super::fleet::{
    AUTHORITY_CERTIFICATE, Fleet, FleetDir, FleetHost, OPERATOR_CERTIFICATE, OPERATOR_KEY, ROSTER,
};
use super::link::{HostAddress, HostLink};
use crate::push::host::keys::{HostMembership, MEMBERSHIP_FILE};
use crate::push::invitation::InvitationCode;
use crate::push::pki::authority::{Applicant, PrivateKey};
use crate::push::pki::encoding::{CertificateBytes, Validity, certificate_pem, public_key};
use crate::push::pki::tls::{ENROL_AGAIN, ExpectedHost};
use crate::push::pki::trust::FleetRole;
use crate::push::protocol::{CertificateUpdate, EnrolRequest};
use renew_base::problem::{Cause, Problem};

/// A host that is to join a fleet. Each way of joining returns its entry in the roster.
pub struct NewHost<'a> {
    /// The fleet.
    pub fleet: &'a Fleet,
    /// The name of the host.
    pub name: &'a str,
    /// The address of its listener.
    pub address: HostAddress,
    /// The DNS names and IP addresses for its certificate.
    pub names: Vec<String>,
}

impl NewHost<'_> {
    /// Enrols the host by its invitation.
    ///
    /// # Errors
    /// Fails if the host cannot be reached, or either end cannot prove that it has the code.
    pub fn enrol(&self, code: &InvitationCode) -> Result<FleetHost, Problem> {
        let NewHost { fleet, name, .. } = *self;
        // Without the authority's key the invitation would be burnt for nothing.
        fleet.authority()?;
        let mut link =
            HostLink::open(&self.address.to_string(), ExpectedHost::Pinned(code.pin), None)?;
        let proofs = code.proofs(link.tls(), &fleet.trust.authority, name).ok_or_else(unproven)?;
        let ca_cert = certificate_pem(&fleet.trust.authority);
        let request =
            EnrolRequest { name: name.to_owned(), ca_cert, proof: proofs.operator.encode() };
        let answer: Value = link.post_json("/v1/enrol", "", &request)?.success()?;
        if !proofs.host.matches(answer["proof"].as_str().unwrap_or_default()) {
            return Err(unproven());
        }
        // The handshake has proved that the host holds this key.
        let (certificate, serial) =
            self.issue(&public_key(&link.certificate).unwrap_or_default())?;
        let update = CertificateUpdate {
            certificate: Some(certificate_pem(&certificate)),
            revocations: fleet.roster.revocations.clone(),
            hosts: None,
        };
        link.post_json("/v1/certificate", "", &update)?.success::<CertificateUpdate>()?;
        self.register(&certificate, Some(serial))
    }

    /// Makes a key for the host, and writes its membership into the new folder `dir`.
    ///
    /// # Errors
    /// Fails if `dir` exists or cannot be written.
    pub fn bundle(&self, dir: &Path) -> Result<FleetHost, Problem> {
        let (out, key) = (new_folder(dir)?, PrivateKey::generate()?);
        let (certificate, serial) = self.issue(&key.public())?;
        let membership = HostMembership { key, certificate, trust: self.fleet.trust.clone() };
        out.write(MEMBERSHIP_FILE, &membership.to_pem())?;
        self.register(&membership.certificate, Some(serial))
    }

    /// Notes the address of a host that is enrolled already.
    ///
    /// # Errors
    /// Fails unless the host at that address is the fleet's host of this name.
    pub fn locate(&self) -> Result<FleetHost, Problem> {
        let link = HostLink::to_member(self.fleet, self.name, &self.address.to_string())?;
        self.register(&link.certificate, None)
    }

    fn issue(&self, key: &[u8]) -> Result<(CertificateBytes, u64), Problem> {
        self.fleet.issue(Applicant {
            role: FleetRole::Host,
            name: self.name,
            addresses: &self.names,
            key,
        })
    }

    /// Enters the host into the roster. A `new_serial` revokes its earlier certificates.
    fn register(&self, certificate: &[u8], new_serial: Option<u64>) -> Result<FleetHost, Problem> {
        self.fleet.dir.change(|roster| {
            if new_serial.is_some() {
                self.fleet.revoke(roster, &FleetRole::Host.uri(self.name), new_serial)?;
            }
            let before = roster.hosts.remove(self.name);
            let mut names = self.names.clone();
            // The present certificate stays, so its renewal must not lose its names.
            if let (None, Some(before)) = (new_serial, &before) {
                names.extend(before.names.iter().filter(|old| !self.names.contains(old)).cloned());
            }
            let host = FleetHost {
                address: self.address.to_string(),
                names,
                certificate_until: Validity::of(certificate).map(|validity| validity.until),
                last_push: before.and_then(|before| before.last_push),
            };
            roster.hosts.insert(self.name.to_owned(), host.clone());
            Ok(host)
        })
    }
}

/// Forgets a host, and revokes its certificates if this machine has the authority.
///
/// # Errors
/// Fails if there is no such host.
pub fn remove_host(fleet: &Fleet, name: &str) -> Result<(), Problem> {
    fleet.host(name)?;
    fleet.dir.change(|roster| {
        roster.hosts.remove(name);
        if fleet.has_authority() {
            fleet.revoke(roster, &FleetRole::Host.uri(name), None)?;
        }
        Ok(())
    })
}

/// Writes the files of another operator into the new folder `dir`. Without that operator's
/// `public_key`, a key is made and written too.
///
/// # Errors
/// Fails if `dir` exists, the key is unusable, or this machine lacks the authority.
pub fn add_operator(
    fleet: &Fleet,
    name: &str,
    public_key: Option<Vec<u8>>,
    dir: &Path,
) -> Result<(), Problem> {
    let out = new_folder(dir)?;
    let made = public_key.is_none().then(PrivateKey::generate).transpose()?;
    let key = &public_key.or(made.as_ref().map(PrivateKey::public)).unwrap_or_default();
    let (certificate, _) =
        fleet.issue(Applicant { role: FleetRole::Operator, name, addresses: &[], key })?;
    if let Some(made) = made {
        out.write(OPERATOR_KEY, &made.to_pem())?;
    }
    let mut roster = fleet.roster.clone();
    roster.issued.clear();
    roster.hosts.values_mut().for_each(|host| host.last_push = None);
    out.write(ROSTER, &roster.render())?;
    out.write(OPERATOR_CERTIFICATE, &certificate_pem(&certificate))?;
    out.write(AUTHORITY_CERTIFICATE, &certificate_pem(&fleet.trust.authority))
}

/// Revokes the certificates of an operator. A second call changes nothing.
///
/// # Errors
/// Fails for an unknown name, for this machine's own operator, and without the authority.
pub fn remove_operator(fleet: &Fleet, name: &str) -> Result<(), Problem> {
    fleet.authority()?;
    let uri = FleetRole::Operator.uri(name);
    if name == fleet.operator || fleet.roster.issued.iter().all(|issued| issued.uri != uri) {
        let message = format!("the fleet has no other operator named {name}");
        return Err(Problem::setup(Cause::UnknownMember, message, "`renew fleet list` shows them"));
    }
    fleet.dir.change(|roster| fleet.revoke(roster, &uri, None))
}

fn new_folder(dir: &Path) -> Result<FleetDir, Problem> {
    if dir.symlink_metadata().is_ok() {
        let message = format!("{} exists", dir.display());
        return Err(Problem::setup(Cause::FleetFiles, message, "name a new folder with --out-dir"));
    }
    Ok(FleetDir(dir.to_path_buf()))
}

fn unproven() -> Problem {
    let message = "the host did not prove that it made the invitation; nothing was issued";
    Problem::setup(Cause::InvitationRefused, message, ENROL_AGAIN)
}
