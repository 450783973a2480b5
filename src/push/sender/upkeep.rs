//! Keeps the certificate and the revocation list of a host current, and asks about its state.
//! Deploys nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::fleet::{Fleet, now};
use super::link::{HostAnswer, HostLink};
use crate::push::pki::authority::Applicant;
use crate::push::pki::encoding::{Validity, certificate_pem, public_key};
use crate::push::pki::trust::{FleetRole, is_name};
use crate::push::protocol::{CertificateUpdate, HostHealth, Remedy, no_route};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::net::http::escape;
use renew_base::sys::threads::mutex::locked;

/// The time that a host gets for a question about its state, and for a remedy.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(20);
const REMEDY_TIMEOUT: Duration = Duration::from_mins(10);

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
        if fleet.has_authority() && fleet.revocations().is_none() && !is_due(&link) {
            return Ok(link);
        }
        self.refresh(link)?;
        self.connect()
    }

    /// Exchanges revocation lists with the host, and renews its certificate if that is due.
    pub fn refresh(self, mut link: HostLink) -> Result<(), Problem> {
        let FleetMember { fleet, name } = self;
        let host = fleet.host(name)?;
        let mut update = news(fleet);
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
                let update = CertificateUpdate { revocations, ..CertificateUpdate::default() };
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
    pub fn releases(self) -> Result<Value, Problem> {
        self.connect()?.get("/v1/releases", "")?.success()
    }

    /// Asks for the host's status.
    pub fn status(self) -> Result<Value, Problem> {
        self.ask("/v1/status")
    }

    /// Asks for the explanation of a service.
    pub fn why(self, service: &str) -> Result<Value, Problem> {
        self.ask(&format!("/v1/why/{}", escape(service)))
    }

    /// Sends a remedy. Each line of `headers` has its line end.
    pub fn send_remedy(self, remedy: &Remedy, headers: &str) -> Result<HostAnswer, Problem> {
        let tagged = json!(remedy);
        let (verb, body) = tagged.as_object().into_iter().flatten().next().unzip();
        let path = format!("/v1/{}", verb.map_or("", String::as_str));
        let mut link = self.connect_refreshed()?;
        // `accept` makes a plan before it answers.
        link.limit_silence(REMEDY_TIMEOUT);
        with_known_route(link.post_json(&path, headers, &body)?)
    }

    fn ask(self, path: &str) -> Result<Value, Problem> {
        let mut link = self.connect()?;
        link.limit_silence(QUESTION_TIMEOUT);
        with_known_route(link.get(path, "")?)?.success()
    }
}

/// Explains the answer of a host whose renew lacks a route.
fn with_known_route(answer: HostAnswer) -> Result<HostAnswer, Problem> {
    if answer.error().is_none_or(|problem| problem != no_route()) {
        return Ok(answer);
    }
    let message = "the host's renew is too old for this command";
    Err(Problem::setup(Cause::NotFound, message, "upgrade renew there"))
}

/// The things that this machine knows and a host may lack.
fn news(fleet: &Fleet) -> CertificateUpdate {
    let hosts = fleet.has_authority().then(|| fleet.roster.hosts.keys().cloned().collect());
    CertificateUpdate { certificate: None, revocations: fleet.revocations(), hosts }
}

/// The differences between this machine's list of hosts and the lists that the hosts were given.
#[derive(Debug, Default)]
pub struct RosterGap {
    /// The hosts that only they know.
    pub unlisted: BTreeSet<String>,
    /// The hosts that only this machine knows.
    pub removed: BTreeSet<String>,
}

/// Exchanges the revocation list with every host that can be reached, so that whatever one of them
/// knows counts from now on.
pub fn gather(fleet: &Fleet) -> RosterGap {
    let names: Vec<String> = fleet.roster.hosts.keys().cloned().collect();
    let known = for_each_host(fleet, &names, |host| {
        let mut link = host.connect().ok()?;
        link.limit_silence(QUESTION_TIMEOUT);
        let own = news(fleet);
        let answer: CertificateUpdate =
            link.post_json("/v1/certificate", "", &own).ok()?.success().ok()?;
        if let Some(list) = answer.revocations.filter(|list| Some(list) != own.revocations.as_ref())
        {
            log_unsaved(fleet.learn(&list).map(drop));
        }
        answer.hosts
    });
    let lists: Vec<(&String, Vec<String>)> =
        names.iter().zip(known).filter_map(|(host, list)| Some((host, list?))).collect();
    // A host that was down at its removal still lists itself.
    let is_removed = |name: &&String| {
        lists.iter().any(|(_, list)| !list.contains(name))
            && lists.iter().all(|(host, list)| host == name || !list.contains(name))
    };
    let listed = lists.iter().flat_map(|(_, list)| list);
    RosterGap {
        unlisted: listed.filter(|name| is_name(name) && !names.contains(name)).cloned().collect(),
        removed: names.iter().filter(is_removed).cloned().collect(),
    }
}

/// Gives a host of the fleet `before` a removal the lists from `after` it. The removed host gets them
/// too, so that it warns even an operator who reaches no other.
pub fn tell(before: FleetMember<'_>, after: &Fleet) -> Result<(), Problem> {
    let mut link = before.connect()?;
    link.limit_silence(QUESTION_TIMEOUT);
    link.post_json("/v1/certificate", "", &news(after))?.success::<CertificateUpdate>().map(drop)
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
    // A dead host holds up one thread, and no other host.
    let (next, results) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    let take_turns = || loop {
        let index = next.fetch_add(1, Ordering::SeqCst);
        let Some(name) = names.get(index) else { break };
        let result = work(FleetMember { fleet, name });
        locked(&results).insert(index, result);
    };
    thread::scope(|scope| {
        for _ in names.iter().take(HOSTS_AT_ONCE_MAX) {
            scope.spawn(take_turns);
        }
    });
    std::mem::take(&mut *locked(&results)).into_values().collect()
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
