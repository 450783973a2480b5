//! Checks the push listener of this host with its certificate, and the hosts of this user's fleet.
//! Renews nothing.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use chrono::{DateTime, Utc};

use super::finding::{Finding, Host};
use crate::push::host::keys::{HostKeys, HostMembership};
use crate::push::pki::encoding::Validity;
use crate::push::pki::tls::ExpectedHost;
use crate::push::pki::trust::{FleetRole, build_date, name_in};
use crate::push::sender::fleet::{Fleet, FleetDir};
use crate::push::sender::link::HostLink;
use crate::push::sender::upkeep::{FleetMember, check_clock, for_each_host};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::time::clock::{Clock, SystemClock};

const RENEW_HOST: &str = "run `renew fleet check` on the machine that ran `renew fleet init`";

/// Checks a host that has `push.listen`.
pub fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    let Some(address) = config.push.listen else { return Vec::new() };
    let now = clients.clock.now();
    let mut findings = match HostKeys::at(&config.state_dir).membership() {
        Ok(Some(own)) => enrolled(own, address, now),
        Ok(None) => {
            let message = "this host is in no fleet, so nobody can push to it";
            vec![Finding::warn(
                "push",
                Problem::setup(Cause::NotEnrolled, message, "run `renew invite`"),
            )]
        }
        Err(problem) => vec![Finding::fail("push", problem)],
    };
    if now < build_date() {
        let message = "the clock is not set, so certificates do not expire here";
        let problem = Problem::setup(Cause::ClockWrong, message, "run `timedatectl set-ntp true`");
        findings.push(Finding::warn("push", problem));
    }
    findings
}

fn enrolled(own: HostMembership, mut address: SocketAddr, now: DateTime<Utc>) -> Vec<Finding> {
    let name = name_in(&own.certificate, FleetRole::Host).unwrap_or_default();
    let certificate = end_of("push", &name, &own.certificate, RENEW_HOST);
    let expected = ExpectedHost::Member(own.trust, name, now);
    if let Err(problem) = expected.check(&own.certificate) {
        return vec![Finding::fail("push", problem)];
    }
    if address.ip().is_unspecified() {
        address.set_ip(if address.is_ipv4() {
            Ipv4Addr::LOCALHOST.into()
        } else {
            Ipv6Addr::LOCALHOST.into()
        });
    }
    let listener = match HostLink::open(&address.to_string(), expected, None) {
        Ok(_) => Finding::ok("push", format!("the listener answers on {address}")),
        Err(problem) => {
            let start = container::compose()
                .map_or("systemctl start renew".to_owned(), |compose| compose.start_command());
            let resolution = format!("run `{start}`; if it runs, `renew status` says more");
            Finding::fail("push", Problem::setup(Cause::PushListener, &problem.message, resolution))
        }
    };
    vec![certificate, listener]
}

/// Checks the fleet of this user, if there is one.
pub fn fleet() -> Vec<Finding> {
    if !FleetDir::of_user().has_fleet() {
        return Vec::new();
    }
    let fleet = match Fleet::open() {
        Ok(fleet) => fleet,
        Err(problem) => return vec![Finding::fail("fleet", problem)],
    };
    let renewal = if fleet.has_authority() {
        "run `renew fleet check`"
    } else {
        "run `renew fleet operator key`"
    };
    let mut findings = vec![end_of("fleet", &fleet.operator, &fleet.certificate, renewal)];
    let names: Vec<String> = fleet.roster.hosts.keys().cloned().collect();
    findings.extend(for_each_host(&fleet, &names, |host| {
        member(host).unwrap_or_else(|problem| Finding::fail("fleet", host.named(problem)))
    }));
    findings
}

fn member(host: FleetMember<'_>) -> Result<Finding, Problem> {
    Ok(match check_clock(&host.health()?) {
        Ok(()) => end_of("fleet", host.name, &host.connect()?.certificate, RENEW_HOST),
        Err(problem) => Finding::warn("fleet", host.named(problem)),
    })
}

fn end_of(check: &'static str, name: &str, certificate: &[u8], renewal: &str) -> Finding {
    let now = SystemClock::default().now();
    let validity = Validity::of(certificate).unwrap_or(Validity { from: now, until: now });
    let message =
        format!("the certificate of {name} is valid until {}", validity.until.format("%F"));
    if now >= validity.until {
        Finding::fail(check, Problem::setup(Cause::CertificateExpired, message, renewal))
    } else if validity.is_due(now) {
        Finding::warn(check, Problem::setup(Cause::CertificateDue, message, renewal))
    } else {
        Finding::ok(check, message)
    }
}
