//! Checks that the peers of each service answer, as the quorum gate would ask them.

use super::finding::{DEADLINE, Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_base::text::sanitize::shell_word;
use renew_clients::health::{HealthUrl, Peers, ProbeResult, with_prober};
use renew_core::config::Health;

/// Fails if too few peers are healthy for a restart, and warns if some are not.
pub fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for service in config.here().filter(|service| !service.health.peer_urls.is_empty()) {
        let Health { peer_urls, peers_required, timeout, .. } = &service.health;
        let urls: Vec<_> = peer_urls.iter().map(|url| HealthUrl::new(url.as_str())).collect();
        let timeout = DEADLINE.min(*timeout);
        let asked = with_prober(clients.clock, &clients.cancel, |ask| ask.peers(&urls, timeout));
        let finding = match asked {
            Ok(peers) => judge(&peers, *peers_required),
            Err(problem) => Finding::fail("peers", problem),
        };
        findings.push(finding.about(service.name.as_str()));
    }
    findings
}

fn judge(peers: &Peers, required: usize) -> Finding {
    let (healthy, all) = (peers.healthy(), peers.probes.len());
    let mut message = format!("{healthy} of {all} peers are healthy, {required} required");
    if healthy == all && healthy >= required {
        return Finding::ok("peers", message);
    }
    let mut resolution = "add peers to health.peer_urls, or lower health.peers_required".to_owned();
    for probe in &peers.probes {
        if let ProbeResult::Unhealthy(why) = &probe.verdict {
            message.push_str(&format!("; {}: {why}", probe.url));
            resolution = format!("run `curl -i {}`, and check that host", shell_word(&probe.url));
        }
    }
    let report = if healthy < required { Finding::fail } else { Finding::warn };
    report("peers", Problem::setup(Cause::PeerDown, message, resolution))
}
