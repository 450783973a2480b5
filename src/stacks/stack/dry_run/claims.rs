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

struct Claim {
    /// `None` for a container name.
    port: Option<Port>,
    compose_service: String,
    stack: PathBuf,
    hosts: Vec<HostGlob>,
}

impl Claims {
    /// Adds the claims of a stack, and warns of each that an earlier stack has too. A range of
    /// ports gets one warning. Values that come from stand-ins are left out.
    pub fn add(
        &mut self,
        service: &Service,
        reading: &Reading<'_>,
        model: Model<'_>,
    ) -> Vec<Diagnostic> {
        let (mut warnings, mut own, mut told) = (Vec::new(), Vec::new(), BTreeSet::new());
        for (name, declared) in model.services() {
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
                own.push((format!("the container name {container}"), claim(None)));
            }
            for port in ports::wanted(declared).into_iter().flatten() {
                if !port.address.is_some_and(|it| reading.stand_ins.occur_in(&it.to_string())) {
                    own.push((
                        format!("port {}/{}", port.number, port.protocol.name()),
                        claim(Some(port)),
                    ));
                }
            }
        }
        own.retain(|(what, _)| !reading.stand_ins.occur_in(what));
        for (what, claim) in &own {
            let mut earlier = self.0.get(what).into_iter().flatten();
            let Some(other) = earlier.find(|it| it.meets(claim)) else { continue };
            let number = claim.port.map(|it| i32::from(it.number));
            if number.is_none_or(|it| !told.contains(&(&other.stack, it - 1))) {
                warnings.push(claim.warning(what, other, reading));
            }
            told.extend(number.map(|it| (&other.stack, it)));
        }
        for (what, claim) in own {
            self.0.entry(what).or_default().push(claim);
        }
        warnings
    }
}

impl Claim {
    /// Returns true if both claims can be on the same host, and their ports (if any) overlap.
    fn meets(&self, other: &Claim) -> bool {
        let covers = |ours: &[HostGlob], theirs: &[HostGlob]| {
            ours.is_empty()
                || ours.iter().any(|it| theirs.iter().any(|host| it.matches(host.as_str())))
        };
        (covers(&self.hosts, &other.hosts) || covers(&other.hosts, &self.hosts))
            && self.port.zip(other.port).is_none_or(|(ours, theirs)| ours.overlaps(&theirs))
    }

    fn warning(&self, what: &str, other: &Claim, reading: &Reading<'_>) -> Diagnostic {
        let (key, cause, value) = match self.port {
            Some(port) => ("ports", Cause::PortTaken, port.number.to_string()),
            None => ("container_name", Cause::NameTaken, String::new()),
        };
        let name = self.compose_service.as_str();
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
