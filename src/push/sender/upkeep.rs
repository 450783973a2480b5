//! Keeps the certificate and the revocation list of a host current, and asks about its state.
//! Deploys nothing.

use std::thread;

use chrono::TimeDelta;

use super::fleet::{Fleet, now};
use super::link::HostLink;
use crate::problem::{Cause, Problem};
use crate::push::pki::authority::Applicant;
use crate::push::pki::encoding::{Validity, certificate_pem, public_key};
use crate::push::pki::trust::FleetRole;
use crate::push::protocol::{CertificateUpdate, HostHealth};

/// A difference between two clocks that is worth a warning.
const SKEW_MAX: TimeDelta = TimeDelta::minutes(5);

/// The number of hosts that are asked at once.
pub const HOSTS_AT_ONCE_MAX: usize = 32;

/// One host of a fleet. Every method fails if the host is unknown, unreachable or refuses.
#[derive(Clone, Copy)]
pub struct FleetMember<'a> {
    /// The fleet.
    pub fleet: &'a Fleet,
    /// The name of the host.
    pub name: &'a str,
}

impl FleetMember<'_> {
    /// Opens a connection.
    pub fn connect(self) -> Result<HostLink, Problem> {
        HostLink::to_member(self.fleet, self.name, &self.fleet.host(self.name)?.address)
    }

    /// Opens a connection, after exchanging revocation lists and renewing a certificate that is due.
    pub fn connect_refreshed(self) -> Result<HostLink, Problem> {
        let (link, fleet) = (self.connect()?, self.fleet);
        // Only the holder of the authority knows that nothing was revoked.
        if fleet.has_authority() && fleet.roster.revocations.is_none() && !is_due(&link) {
            return Ok(link);
        }
        self.refresh(link)?;
        self.connect()
    }

    /// Exchanges revocation lists with the host, and renews its certificate if that is due.
    pub fn refresh(self, mut link: HostLink) -> Result<(), Problem> {
        let FleetMember { fleet, name } = self;
        let host = fleet.host(name)?;
        let mut update =
            CertificateUpdate { certificate: None, revocations: fleet.roster.revocations.clone() };
        let mut validity = Validity::of(&link.certificate);
        if is_due(&link) && fleet.has_authority() {
            let key = &public_key(&link.certificate).unwrap_or_default();
            let (renewed, _) = fleet.issue(Applicant {
                role: FleetRole::Host,
                name,
                addresses: &host.names,
                key,
            })?;
            validity = Validity::of(&renewed);
            update.certificate = Some(certificate_pem(&renewed));
        } else if is_due(&link) {
            log::warn!("{name}: its certificate is due: run `renew fleet check` where ca.key is");
        }
        let mut answer = link.post_json("/v1/certificate", "", &update)?.success();
        // A host whose clock is behind refuses a new certificate. It still needs the list.
        if let (Err(problem), Some(_)) = (&answer, update.certificate.take()) {
            log::warn!("{name}: its certificate is not renewed: {problem}");
            validity = Validity::of(&link.certificate);
            answer = self.connect()?.post_json("/v1/certificate", "", &update)?.success();
        }
        let answer: CertificateUpdate = answer?;
        if let Some(list) =
            answer.revocations.filter(|list| Some(list) != update.revocations.as_ref())
        {
            self.merge_revocations(&list)?;
        }
        let until = validity.map(|validity| validity.until);
        if until != host.certificate_until {
            log_unsaved(fleet.dir.change(|roster| {
                roster
                    .hosts
                    .entry(name.to_owned())
                    .and_modify(|host| host.certificate_until = until);
                Ok(())
            }));
        }
        Ok(())
    }

    /// Learns from the host's list. If each side had revocations that the other lacked, the host has
    /// kept its own list, and now gets one with both.
    fn merge_revocations(self, of_host: &str) -> Result<(), Problem> {
        match self.fleet.learn(of_host) {
            Ok(revocations @ Some(_)) => {
                let update = CertificateUpdate { certificate: None, revocations };
                let answer = self.connect()?.post_json("/v1/certificate", "", &update)?;
                answer.success::<CertificateUpdate>()?;
            }
            Err(problem) if self.fleet.has_authority() => return Err(problem),
            learnt => log_unsaved(learnt.map(drop)),
        }
        Ok(())
    }

    /// Puts the name of the host before a problem.
    pub fn named(self, problem: Problem) -> Problem {
        let message = format!("{}: {}", self.name, problem.message);
        problem.with_message(message)
    }

    /// Asks for the host's version and commit.
    pub fn health(self) -> Result<HostHealth, Problem> {
        self.connect()?.get("/v1/health", "")?.success()
    }

    /// Asks for the host's document of `history --json`.
    pub fn releases(self) -> Result<serde_json::Value, Problem> {
        self.connect()?.get("/v1/releases", "")?.success()
    }
}

/// Compares the clock in a fresh answer with that of this machine.
///
/// # Errors
/// `clock_wrong` if they are far apart.
pub fn check_clock(health: &HostHealth) -> Result<(), Problem> {
    if (health.now - now()).abs() <= SKEW_MAX {
        return Ok(());
    }
    let [there, here] = [health.now, now()].map(|at| at.format("%F %R UTC"));
    let message = format!("the host's clock says {there}, this one {here}");
    Err(Problem::setup(
        Cause::ClockWrong,
        message,
        "run `timedatectl set-ntp true` on the wrong one",
    ))
}

/// Calls `work` for the named hosts in parallel, and returns the results in their order.
pub fn for_each_host<T: Send>(
    fleet: &Fleet,
    names: &[String],
    work: impl Fn(FleetMember<'_>) -> T + Sync,
) -> Vec<T> {
    let (mut results, work) = (Vec::new(), &work);
    for group in names.chunks(HOSTS_AT_ONCE_MAX) {
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for name in group {
                threads.push(scope.spawn(move || work(FleetMember { fleet, name })));
            }
            for thread in threads {
                results
                    .push(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
        });
    }
    results
}

/// A CI job may have the folder read-only, which must not stop its push.
pub(super) fn log_unsaved(saved: Result<(), Problem>) {
    if let Err(problem) = saved {
        log::warn!("{}", problem.message);
    }
}

fn is_due(link: &HostLink) -> bool {
    Validity::of(&link.certificate).is_some_and(|validity| validity.is_due(now()))
}
