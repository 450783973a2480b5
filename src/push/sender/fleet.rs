//! The folder of a fleet on an operator's machine: its keys, its hosts and its certificates. Talks
//! to no host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};

use crate::push::pki::authority::{Applicant, FleetAuthority, PrivateKey, random};
use crate::push::pki::encoding::{
    CertificateBytes, RevocationList, Validity, certificate_pem, from_pem, public_key,
    revocations_pem,
};
use crate::push::pki::trust::{FleetRole, FleetTrust, build_date, name_in};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::{fs, trust};
use renew_base::sys::exec::Cancel;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::text::suggest::nearest;

/// The certificate of the authority. A folder is a fleet once it has this file.
pub const AUTHORITY_CERTIFICATE: &str = "ca.crt";
const AUTHORITY_KEY: &str = "ca.key";
/// The operator's certificate.
pub const OPERATOR_CERTIFICATE: &str = "operator.crt";
/// The operator's key.
pub const OPERATOR_KEY: &str = "operator.key";
/// The [`Roster`].
pub const ROSTER: &str = "fleet.json";

const ROSTER_FORMAT: u32 = 1;
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The longest wait for another command that writes to the folder.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// The hosts and certificates of a fleet. It holds no secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Roster {
    format: u32,
    /// The hosts by name.
    pub hosts: BTreeMap<String, FleetHost>,
    /// Every certificate that this machine has issued, the newest last.
    pub issued: Vec<IssuedCertificate>,
    /// The revocation list as PEM.
    pub revocations: Option<String>,
}

/// An enrolled host.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FleetHost {
    /// Its address, with the port.
    pub address: String,
    /// The DNS names and IP addresses in its certificate.
    pub names: Vec<String>,
    /// The end of its certificate, as last seen.
    pub certificate_until: Option<DateTime<Utc>>,
    /// The last push from this machine that it accepted.
    pub last_push: Option<LastPush>,
}

/// A push that a host accepted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LastPush {
    /// The commit.
    pub commit: String,
    /// The end of its run.
    pub at: DateTime<Utc>,
    /// The result of its run.
    pub result: String,
}

/// A certificate of a host or an operator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// The URI of its holder.
    pub uri: String,
    /// Its serial number.
    pub serial: u64,
    /// Its end.
    pub until: Option<DateTime<Utc>>,
    /// True once it is on the revocation list.
    pub revoked: bool,
}

impl Roster {
    /// Writes the content of [`ROSTER`].
    pub fn render(self) -> String {
        let current = Roster { format: ROSTER_FORMAT, ..self };
        serde_json::to_string_pretty(&current).unwrap_or_default() + "\n"
    }
}

/// The folder of a fleet. Every method fails if one of its files is unusable.
pub struct FleetDir(pub PathBuf);

impl FleetDir {
    /// The folder of this user, by the XDG Base Directory Specification.
    pub fn of_user() -> FleetDir {
        let configured =
            sys::env::var("XDG_CONFIG_HOME").map(PathBuf::from).filter(|dir| dir.is_absolute());
        FleetDir(configured.unwrap_or_else(|| trust::home().join(".config")).join("renew/fleet"))
    }

    /// Returns true if the folder holds a fleet.
    pub fn has_fleet(&self) -> bool {
        self.0.join(AUTHORITY_CERTIFICATE).exists()
    }

    /// Creates the authority and its first operator. An existing key is never replaced.
    pub fn init(&self, operator: &str) -> Result<(), Problem> {
        let _lock = self.lock()?;
        if self.has_fleet() {
            let message = format!("{} has a fleet already; nothing was changed", self.0.display());
            return Err(Problem::setup(Cause::FleetFiles, message, "`renew fleet list` shows it"));
        }
        let authority = FleetAuthority(self.ensure_key(AUTHORITY_KEY)?);
        let key = &self.ensure_key(OPERATOR_KEY)?.public();
        let mut roster =
            if self.0.join(ROSTER).exists() { self.roster()? } else { Roster::default() };
        let applicant =
            Applicant { role: FleetRole::Operator, name: operator, addresses: &[], key };
        let (certificate, _) = issue(&authority, &mut roster, applicant)?;
        self.write(ROSTER, &roster.render())?;
        self.write(OPERATOR_CERTIFICATE, &certificate_pem(&certificate))?;
        self.write(AUTHORITY_CERTIFICATE, &certificate_pem(&authority.certificate(now())?))
    }

    /// Returns the operator's public key, after making the key if there is none.
    pub fn operator_key(&self) -> Result<Vec<u8>, Problem> {
        let _lock = self.lock()?;
        Ok(self.ensure_key(OPERATOR_KEY)?.public())
    }

    /// Changes the roster as it is on disk now. Nothing is written if `change` fails.
    pub fn change<T>(
        &self,
        change: impl FnOnce(&mut Roster) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let _lock = self.lock()?;
        let mut roster = self.roster()?;
        let result = change(&mut roster)?;
        self.write(ROSTER, &roster.render()).map(|()| result)
    }

    /// Writes a file with mode 0600.
    pub fn write(&self, name: &str, content: &str) -> Result<(), Problem> {
        let path = self.0.join(name);
        Files::OWN
            .create_private_dirs(&self.0)
            .and_then(|()| fs::replace(&path, content.as_bytes()))
            .map_err(|cause| unusable(&path, cause))
    }

    fn roster(&self) -> Result<Roster, Problem> {
        let roster: Roster = self.read(ROSTER, |text| serde_json::from_str(text).ok())?;
        if roster.format > ROSTER_FORMAT {
            let problem = unusable(&self.0.join(ROSTER), "a newer renew wrote it");
            return Err(problem.with_resolution("upgrade renew".to_owned()));
        }
        Ok(roster)
    }

    fn ensure_key(&self, name: &str) -> Result<PrivateKey, Problem> {
        if !self.0.join(name).exists() {
            self.write(name, &PrivateKey::generate()?.to_pem())?;
        }
        self.key(name)
    }

    fn key(&self, name: &str) -> Result<PrivateKey, Problem> {
        let path = self.0.join(name);
        let [folder, file] =
            [&self.0, &path].map(|path| path.metadata().map_or(0, |meta| meta.mode()));
        if folder & 0o022 != 0 || folder & 0o077 != 0 && file & 0o077 != 0 {
            let problem = unusable(&path, "other users can read or replace it");
            return Err(problem.with_resolution(format!("run `chmod -R go= {}`", self.0.display())));
        }
        self.read(name, PrivateKey::from_pem)
    }

    fn read<T>(&self, name: &str, decode: fn(&str) -> Option<T>) -> Result<T, Problem> {
        let path = self.0.join(name);
        let bytes =
            fs::read_bounded(&path, FILE_BYTES_MAX).map_err(|cause| unusable(&path, cause))?;
        decode(&String::from_utf8_lossy(&bytes)).ok_or_else(|| unusable(&path, "it is damaged"))
    }

    fn lock(&self) -> Result<Lock, Problem> {
        Files::OWN.create_private_dirs(&self.0).map_err(|cause| unusable(&self.0, cause))?;
        let (clock, cancel) = (SystemClock::default(), Cancel::default());
        Lock::take(&self.0.join("lock"), Files::OWN, LOCK_TIMEOUT, &clock, &cancel)
            .map_err(|cause| unusable(&self.0, cause))
    }
}

/// A fleet as it was when it was opened. Every method fails if one of its files is unusable.
pub struct Fleet {
    /// Its folder.
    pub dir: FleetDir,
    /// Its hosts and certificates.
    pub roster: Roster,
    /// Its authority and revocation list.
    pub trust: FleetTrust,
    /// The name of this machine's operator.
    pub operator: String,
    /// The certificate of that operator.
    pub certificate: CertificateBytes,
    pub(super) key: Arc<CertifiedKey>,
    /// The lists that hosts have sent since. They count at once, also if the folder is read-only.
    learnt: Mutex<Vec<FleetTrust>>,
}

impl Fleet {
    /// Reads the fleet of this user.
    pub fn open() -> Result<Fleet, Problem> {
        let dir = FleetDir::of_user();
        if !dir.has_fleet() {
            let message = format!("there is no fleet in {}", dir.0.display());
            let resolution = "run `renew fleet init`, or join one with `renew fleet operator key`";
            return Err(Problem::setup(Cause::NoFleet, message, resolution));
        }
        let roster = dir.roster()?;
        let trust = trust_of(&dir, &roster)?;
        let certificate: CertificateBytes = dir.read(OPERATOR_CERTIFICATE, from_pem)?;
        let key = dir.key(OPERATOR_KEY)?.certified(&certificate);
        let Some((key, operator)) = key.zip(name_in(&certificate, FleetRole::Operator)) else {
            let path = dir.0.join(OPERATOR_CERTIFICATE);
            return Err(unusable(&path, "it is not an operator's certificate for operator.key"));
        };
        Ok(Fleet { dir, roster, trust, operator, certificate, key, learnt: Mutex::default() })
    }

    /// Like [`Fleet::open`], but first renews the operator's certificate if that is due and possible.
    pub fn open_renewed() -> Result<Fleet, Problem> {
        let fleet = Fleet::open()?;
        let is_due =
            Validity::of(&fleet.certificate).is_some_and(|validity| validity.is_due(now()));
        if !is_due {
            return Ok(fleet);
        }
        if !fleet.has_authority() {
            log::warn!("your certificate is due for renewal: run `renew fleet operator key`");
            return Ok(fleet);
        }
        let key = &public_key(&fleet.certificate).unwrap_or_default();
        let own =
            Applicant { role: FleetRole::Operator, name: &fleet.operator, addresses: &[], key };
        fleet.dir.write(OPERATOR_CERTIFICATE, &certificate_pem(&fleet.issue(own)?.0))?;
        Fleet::open()
    }

    /// Finds a host, or fails with `unknown_member`.
    pub fn host(&self, name: &str) -> Result<&FleetHost, Problem> {
        self.roster.hosts.get(name).ok_or_else(|| {
            let near = nearest(name, self.roster.hosts.keys().map(String::as_str));
            let hint = near.map(|near| format!("did you mean {near}? ")).unwrap_or_default();
            let resolution = format!("{hint}`renew fleet list` shows the hosts");
            Problem::setup(
                Cause::UnknownMember,
                format!("the fleet has no host {name}"),
                resolution,
            )
        })
    }

    /// Returns true if the key of the authority is on this machine.
    pub fn has_authority(&self) -> bool {
        self.dir.0.join(AUTHORITY_KEY).exists()
    }

    /// Loads the authority, or fails with `no_authority`.
    pub fn authority(&self) -> Result<FleetAuthority, Problem> {
        if !self.has_authority() {
            let message = format!("{} has no {AUTHORITY_KEY}", self.dir.0.display());
            let resolution = "run this on the machine that ran `renew fleet init`";
            return Err(Problem::setup(Cause::NoAuthority, message, resolution));
        }
        self.dir.key(AUTHORITY_KEY).map(FleetAuthority)
    }

    /// Issues a certificate. Its serial number is on disk before anybody has it, and is returned too.
    pub fn issue(&self, applicant: Applicant<'_>) -> Result<(CertificateBytes, u64), Problem> {
        let authority = self.authority()?;
        self.dir.change(|roster| issue(&authority, roster, applicant))
    }

    /// Revokes every certificate of `uri` in `roster` but the one `except`.
    pub fn revoke(
        &self,
        roster: &mut Roster,
        uri: &str,
        except: Option<u64>,
    ) -> Result<(), Problem> {
        let own = roster.issued.iter().filter(|one| one.uri == uri && Some(one.serial) != except);
        let serials = own.map(|issued| issued.serial).collect();
        self.extend_revocations(roster, serials)
    }

    /// Adds the revocations of a host to those known here, if the authority signed them. Returns the
    /// resulting list if that host lacks a part of it.
    pub fn learn(&self, revocations: &str) -> Result<Option<String>, Problem> {
        let Some(list) = from_pem::<RevocationList>(revocations) else { return Ok(None) };
        let mut of_host = FleetTrust { revocations: None, ..self.trust.clone() };
        if of_host.update(list.clone(), &self.certificate, FleetRole::Operator).is_err() {
            return Ok(None);
        }
        locked(&self.learnt).push(of_host.clone());
        self.dir.change(|roster| {
            if self.has_authority() {
                self.extend_revocations(roster, of_host.revoked())?;
            }
            let known = trust_of(&self.dir, roster)?.revoked();
            if !of_host.revoked().is_superset(&known) {
                return Ok(roster.revocations.clone());
            }
            roster.revocations = Some(revocations_pem(&list));
            Ok(None)
        })
    }

    /// The authority with each revocation list that is known by now.
    pub(super) fn trusts(&self) -> Vec<FleetTrust> {
        let mut all = vec![self.trust.clone()];
        for learnt in locked(&self.learnt).iter() {
            if all.iter().all(|known| !known.revoked().is_superset(&learnt.revoked())) {
                all.push(learnt.clone());
            }
        }
        all
    }

    /// The fullest of those lists that drops nothing from this machine's, as PEM.
    pub(super) fn revocations(&self) -> Option<String> {
        let full =
            self.trusts().into_iter().filter(|it| it.revoked().is_superset(&self.trust.revoked()));
        full.max_by_key(|trust| trust.revoked().len())?.revocations.as_ref().map(revocations_pem)
    }

    /// Signs a list with the present revocations and `serials`, unless these are all on it.
    fn extend_revocations(
        &self,
        roster: &mut Roster,
        mut serials: BTreeSet<u64>,
    ) -> Result<(), Problem> {
        let present = trust_of(&self.dir, roster)?;
        if serials.is_subset(&present.revoked()) {
            return Ok(());
        }
        serials.extend(present.revoked());
        for issued in &mut roster.issued {
            issued.revoked = serials.contains(&issued.serial);
        }
        // The number of a list has to rise, whatever this clock says (RFC 5280, section 5.2.3).
        let at = now().max(present.revocations_at().unwrap_or_default() + TimeDelta::seconds(1));
        let list = self.authority()?.revoke(&Vec::from_iter(serials), at)?;
        roster.revocations = Some(revocations_pem(&list));
        Ok(())
    }
}

/// The time on this machine.
pub(super) fn now() -> DateTime<Utc> {
    SystemClock::default().now()
}

fn trust_of(dir: &FleetDir, roster: &Roster) -> Result<FleetTrust, Problem> {
    let revocations = roster.revocations.as_deref().map(|text| {
        from_pem(text).ok_or_else(|| unusable(&dir.0.join(ROSTER), "its revocations are damaged"))
    });
    let authority = dir.read(AUTHORITY_CERTIFICATE, from_pem)?;
    Ok(FleetTrust { authority, revocations: revocations.transpose()? })
}

fn issue(
    authority: &FleetAuthority,
    roster: &mut Roster,
    applicant: Applicant<'_>,
) -> Result<(CertificateBytes, u64), Problem> {
    if now() < build_date() {
        let message = "the clock of this machine is not set, so it cannot date a certificate";
        return Err(Problem::setup(Cause::ClockWrong, message, "run `timedatectl set-ntp true`"));
    }
    // 53 bits survive tools that read the numbers of JSON as floats, such as jq.
    let serial = u64::from_be_bytes(random()?) >> 11;
    let certificate = authority.issue(applicant, serial, now())?;
    let until = Validity::of(&certificate).map(|validity| validity.until);
    let uri = applicant.role.uri(applicant.name);
    roster.issued.push(IssuedCertificate { uri, serial, until, revoked: false });
    Ok((certificate, serial))
}

fn unusable(path: &Path, cause: impl Display) -> Problem {
    let message = format!("cannot use {}: {cause}", path.display());
    Problem::setup(Cause::FleetFiles, message, "check its permissions, or restore it from a backup")
}
