//! Finds the published ports and container names that two stacks of one host both want, for
//! `renew validate --compose`. Compose sees one stack at a time, so it cannot tell that `shop` and
//! `wiki` both publish port 80. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::reading::Reading;
use super::sources::{finding, own_keys};
use crate::config::value::ValueError;
use crate::config::{Diagnostic, HostGlob, Service};
use crate::problem::Cause;
use crate::stacks::model::Model;
use crate::stacks::model::network::ports;
use crate::sys::net::ports::Port;

/// The ports and names that the stacks checked so far want, keyed by a phrase such as
/// `port 80/tcp`.
#[derive(Default)]
pub(super) struct Claims(BTreeMap<String, Vec<Claim>>);

/// The wish of one compose service for one published port or container name.
struct Claim {
    /// `None` for a container name.
    port: Option<Port>,
    compose_service: String,
    /// The first compose file of its stack.
    stack: PathBuf,
    /// Patterns for the names of the hosts that run the stack. Empty means every host.
    hosts: Vec<HostGlob>,
}

impl Claims {
    /// Adds the claims of a stack, and warns of each that an earlier stack has too. `reading` has
    /// the stack's files and its *stand-ins*, the values that were made up for unset variables. A
    /// claim that contains a stand-in is left out, since its real value is unknown.
    pub fn add(
        &mut self,
        service: &Service,
        reading: &Reading<'_>,
        model: Model<'_>,
    ) -> Vec<Diagnostic> {
        // `clashes` has each port number that clashed so far, with the other stack that wants it.
        let (mut warnings, mut claims, mut clashes) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (name, declared) in model.services() {
            // A compose service without containers claims nothing.
            if declared["scale"] == 0 || declared["deploy"]["replicas"] == 0 {
                continue;
            }
            let claim = |port| Claim {
                port,
                compose_service: name.clone(),
                stack: reading.main().to_owned(),
                hosts: service.hosts.clone(),
            };
            if let Some(container) = declared["container_name"].as_str() {
                claims.push((format!("the container name {container}"), claim(None)));
            }
            for port in ports::wanted(declared).into_iter().flatten() {
                // Skip a port whose address on the host is made up.
                if !port.address.is_some_and(|it| reading.stand_ins.occur_in(&it.to_string())) {
                    claims.push((
                        format!("port {}/{}", port.number, port.protocol.name()),
                        claim(Some(port)),
                    ));
                }
            }
        }
        claims.retain(|(what, _)| !reading.stand_ins.occur_in(what));
        for (what, claim) in &claims {
            let mut earlier = self.0.get(what).into_iter().flatten();
            let Some(other) = earlier.find(|it| it.meets(claim)) else { continue };
            let number = claim.port.map(|it| i32::from(it.number));
            // A range such as `8000-8010` gets one warning: stay silent if the port before this one
            // has clashed with the same stack.
            if number.is_none_or(|it| !clashes.contains(&(&other.stack, it - 1))) {
                warnings.push(claim.warning(what, other, reading));
            }
            clashes.extend(number.map(|it| (&other.stack, it)));
        }
        for (what, claim) in claims {
            self.0.entry(what).or_default().push(claim);
        }
        warnings
    }
}

impl Claim {
    /// Returns true if both claims can be on the same host, and their ports (if any) overlap.
    fn meets(&self, other: &Claim) -> bool {
        // True if the first list stands for every host, or if one of its patterns matches an entry
        // of the second.
        let covers = |left: &[HostGlob], right: &[HostGlob]| {
            left.is_empty()
                || left.iter().any(|it| right.iter().any(|host| it.matches(host.as_str())))
        };
        (covers(&self.hosts, &other.hosts) || covers(&other.hosts, &self.hosts))
            && self.port.zip(other.port).is_none_or(|(left, right)| left.overlaps(&right))
    }

    /// Words the warning that `other` wants the same port or name (`what`) as this claim.
    fn warning(&self, what: &str, other: &Claim, reading: &Reading<'_>) -> Diagnostic {
        let (key, cause, value) = match self.port {
            Some(port) => ("ports", Cause::PortTaken, port.number.to_string()),
            None => ("container_name", Cause::NameTaken, String::new()),
        };
        let name = self.compose_service.as_str();
        // Find the line to point to: among the values under `key` of this compose service, prefer
        // the first that contains the port number (`false` sorts first).
        let places =
            reading.sources.scalars().filter(|(_, it)| own_keys(it).take(2).eq([name, key]));
        let place = places.min_by_key(|(_, it)| !it.value.contains(&value));
        let (file, line) = place.map_or((reading.main(), None), |(file, it)| (file, Some(it.line)));
        let (rival, stack) = (&other.compose_service, other.stack.display());
        let message = format!("{name} claims {what}, and so does {rival} in {stack}");
        let hint = "change one of them, unless the stacks run on different hosts";
        finding(file, line, ValueError::new(message, hint)).because(&cause)
    }
}
