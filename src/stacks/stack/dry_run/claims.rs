//! Finds the published ports, container names and routers of Traefik that two stacks of one host both want, for
//! `renew validate --compose`. Compose sees one stack at a time, so it cannot tell that `shop` and
//! `wiki` both publish port 80. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::reading::Reading;
use super::sources::{finding, own_keys};
use crate::model::Model;
use crate::model::network::ports;
use crate::model::network::traefik::{self, Router};
use renew_base::problem::Cause;
use renew_base::sys::net::ports::Port;
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, HostGlob, Service};
use renew_core::decide::plan::ServiceKey;

/// The ports and names that the stacks checked so far want, keyed by a phrase such as
/// `port 80/tcp`.
#[derive(Default)]
pub(super) struct Claims(BTreeMap<String, Vec<Claim>>);

/// The wish of one compose service for one thing that a host has only once.
struct Claim {
    wanted: Wanted,
    compose_service: String,
    /// The first compose file of its stack.
    stack: PathBuf,
    /// Patterns for the names of the hosts that run the stack. Empty means every host.
    hosts: Vec<HostGlob>,
}

enum Wanted {
    Port(Port),
    ContainerName,
    /// A router with its name and its options. Stacks may share one that they define alike.
    Router(String, Router),
}

impl Claims {
    /// Adds the claims of a stack, and warns of each that an earlier stack has too. A claim that
    /// contains a *stand-in*, a value that was made up for an unset variable, is left out, since
    /// its real value is unknown.
    pub fn add(
        &mut self,
        service: &Service,
        reading: &Reading<'_>,
        model: Model<'_>,
    ) -> Vec<Diagnostic> {
        let (mut warnings, mut claims, mut clashed_ports) =
            (Vec::new(), Vec::new(), BTreeSet::new());
        for (name, declared) in model.services() {
            // A compose service without containers claims nothing.
            if declared.0["scale"] == 0 || declared.0["deploy"]["replicas"] == 0 {
                continue;
            }
            let claim = |wanted| Claim {
                wanted,
                compose_service: name.clone(),
                stack: reading.main().to_owned(),
                hosts: service.hosts.clone(),
            };
            if let Some(container) = declared.container_name() {
                claims.push((
                    format!("the container name {container}"),
                    claim(Wanted::ContainerName),
                ));
            }
            let key = ServiceKey::new(model.project(), name);
            for (router, options) in traefik::routers(&key, &declared.labels()) {
                let what = format!("the Traefik router {router}");
                claims.push((what, claim(Wanted::Router(router, options))));
            }
            for port in ports::wanted(declared).into_iter().flatten() {
                // Skip a port whose address on the host is made up.
                if !port.address.is_some_and(|it| reading.stand_ins.occur_in(&it.to_string())) {
                    claims.push((
                        format!("port {}/{}", port.number, port.protocol.name()),
                        claim(Wanted::Port(port)),
                    ));
                }
            }
        }
        claims.retain(|(what, _)| !reading.stand_ins.occur_in(what));
        for (what, claim) in &claims {
            let mut earlier = self.0.get(what).into_iter().flatten();
            let Some(other) = earlier.find(|it| it.meets(claim)) else { continue };
            let number = match claim.wanted {
                Wanted::Port(port) => Some(i32::from(port.number)),
                Wanted::ContainerName | Wanted::Router(..) => None,
            };
            // A range such as `8000-8010` gets one warning: stay silent if the port before this one
            // has clashed with the same stack.
            if number.is_none_or(|it| !clashed_ports.contains(&(&other.stack, it - 1))) {
                warnings.push(claim.warning(what, other, reading));
            }
            clashed_ports.extend(number.map(|it| (&other.stack, it)));
        }
        for (what, claim) in claims {
            self.0.entry(what).or_default().push(claim);
        }
        warnings
    }
}

impl Claim {
    /// Returns true if both claims can be on the same host, and cannot both be granted.
    fn meets(&self, other: &Claim) -> bool {
        // True if the first list stands for every host, or if one of its patterns matches an entry
        // of the second.
        let covers = |left: &[HostGlob], right: &[HostGlob]| {
            left.is_empty()
                || left.iter().any(|it| right.iter().any(|host| it.matches(host.as_str())))
        };
        let collides = match (&self.wanted, &other.wanted) {
            (Wanted::Port(left), Wanted::Port(right)) => left.overlaps(right),
            (Wanted::Router(_, left), Wanted::Router(_, right)) => left != right,
            _ => true,
        };
        collides && (covers(&self.hosts, &other.hosts) || covers(&other.hosts, &self.hosts))
    }

    /// Words the warning that `other` wants the same thing as this claim.
    fn warning(&self, what: &str, other: &Claim, reading: &Reading<'_>) -> Diagnostic {
        let (key, cause, value) = match &self.wanted {
            Wanted::Port(port) => ("ports", Cause::PortTaken, port.number.to_string()),
            Wanted::ContainerName => ("container_name", Cause::NameTaken, String::new()),
            Wanted::Router(name, _) => ("labels", Cause::RouterTaken, format!(".routers.{name}.")),
        };
        let name = self.compose_service.as_str();
        // Find the line to point to: among the values under `key` of this compose service, prefer
        // the first that has the port or the router (`false` sorts first).
        let places =
            reading.sources.scalars().filter(|(_, it)| own_keys(it).take(2).eq([name, key]));
        let place = places.min_by_key(|(_, it)| {
            !it.value.contains(&value) && !own_keys(it).any(|key| key.contains(&value))
        });
        let (file, line) = place.map_or((reading.main(), None), |(file, it)| (file, Some(it.line)));
        let (rival, stack) = (&other.compose_service, other.stack.display());
        let message = format!("{name} claims {what}, and so does {rival} in {stack}");
        let hint = "change one of them, unless the stacks run on different hosts";
        finding(file, line, ValueError::new(message, hint)).because(&cause)
    }
}
