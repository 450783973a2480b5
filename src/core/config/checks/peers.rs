//! The warning about a quorum that can never be reached. A host does not count itself, but only its
//! host name is known without the network, so some cases go unnoticed.

use std::path::Path;

use crate::config::value::ValueError;
use crate::config::{Diagnostic, Health, Loaded, PlaceKind};
use renew_base::problem::Cause;

/// Warns about every service whose `peers_required` its peer list can never reach.
pub fn unreachable_peers(loaded: &Loaded, file: &Path, own_names: &[String]) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for place in loaded.places.iter().filter(|place| place.subject == PlaceKind::Health) {
        let Some(service) = loaded.config.services.get(place.service) else { continue };
        let health = &service.health;
        let peers = peers_at_most(health, own_names);
        if peers >= health.peers_required {
            continue;
        }
        let message = format!(
            "peers_required is {}, but at most {peers} of the listed peers can ever count",
            health.peers_required
        );
        let hint = "a host does not count itself; until this is fixed no running container of \
                    this service is ever replaced while it works";
        let warning = Diagnostic::of_place(file, place, ValueError::new(message, hint));
        warnings.push(warning.about(service.name.as_str()).because(&Cause::QuorumUnreachable));
    }
    warnings
}

/// Peers that are not certainly this host: `localhost`, 127.0.0.1, `::1`, or a name of its own.
fn peers_at_most(health: &Health, own_names: &[String]) -> usize {
    health.peer_urls.iter().filter(|url| !is_this_host(url.host(), own_names)).count()
}

fn is_this_host(host: &str, own_names: &[String]) -> bool {
    ["localhost", "127.0.0.1", "::1"].contains(&host)
        || own_names.iter().any(|name| name.eq_ignore_ascii_case(host))
}
