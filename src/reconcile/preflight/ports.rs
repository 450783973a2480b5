//! Ports of this host that a container wants and somebody else has. What the containers have that it
//! replaces is free by then.

use super::{Candidate, Claim, Preflight, who};
use crate::decide::plan::Step;
use crate::docker::engine::Container;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::ports::wanted;
use crate::sys;
use crate::sys::ports::{Holder, Port};

impl Preflight<'_> {
    /// The first port that cannot be had.
    pub(super) fn port(&self, candidate: &Candidate<'_>) -> Result<Option<Problem>, Problem> {
        let n_made = self.n_made(candidate);
        for choice in wanted(candidate.declared) {
            // Where there are fewer ports than containers, those come up that get one, as by hand.
            let n_needed = n_made.min(choice.len());
            let (mut n_free, mut first) = (0, None);
            for port in &choice {
                match self.in_the_way(candidate, port)? {
                    None => n_free += 1,
                    Some(who) => first = first.or(Some((port, who))),
                }
                if n_free >= n_needed {
                    first = None;
                    break;
                }
            }
            if let Some((port, who)) = first {
                return Ok(Some(taken(candidate.name(), port, &who)));
            }
        }
        Ok(None)
    }

    /// How many containers are made side by side, each of which needs what it is declared to have for itself.
    fn n_made(&self, candidate: &Candidate<'_>) -> usize {
        let stay = match candidate.action.step {
            Step::Start => self.sight.of(&candidate.key).count(),
            _ => 0,
        };
        let wanted = candidate.model().replicas(candidate.declared);
        usize::try_from(wanted).unwrap_or(usize::MAX).saturating_sub(stay).max(1)
    }

    /// Who has a port and keeps it.
    fn in_the_way(
        &self,
        candidate: &Candidate<'_>,
        port: &Port,
    ) -> Result<Option<String>, Problem> {
        let mut gives_way = false;
        for other in self.running()? {
            if !other.ports.iter().any(|published| published.overlaps(port)) {
                continue;
            }
            if !self.leaves(candidate, other, port) {
                return Ok(Some(format!("{} has", whose(other))));
            }
            gives_way = true;
        }
        // The engine listens for the container that gives it up.
        if gives_way {
            return Ok(None);
        }
        // An engine elsewhere has other ports than we can see.
        let ours = self.host.info().is_some_and(|info| info.name == sys::env::hostname());
        let Some(holder) = sys::ports::holder(port).filter(|_| ours) else { return Ok(None) };
        // The engine tells no ports of what is in the network of the host. Only what it replaces itself has gone
        // by then for sure.
        let is_own = |one: &&Container| {
            candidate.owns(&one.labels) && one.networks.iter().any(|network| network.name == "host")
        };
        let leaves = self
            .running()?
            .iter()
            .filter(is_own)
            .any(|own| holder.is_in(own.id.as_str()) && self.leaves(candidate, own, port));
        Ok((!leaves).then(|| words(&holder)))
    }

    /// Whether a container will have given a port up when this one is made: it is replaced by it, or
    /// in this run by one that does not want the port any more; or it is removed.
    fn leaves(&self, candidate: &Candidate<'_>, other: &Container, port: &Port) -> bool {
        if candidate.owns(&other.labels) {
            // Beside what runs a further one is made; all else is replaced, in whatever state it is.
            let beside = candidate.action.step == Step::Start;
            return !beside || candidate.action.image.running.is_none();
        }
        if self.goes(&other.id) {
            return true;
        }
        self.gives_up(&other.labels, &Claim::Port(*port))
    }
}

fn whose(other: &Container) -> String {
    format!("the container {} ({})", other.name, who(other.id.short(), &other.labels))
}

fn words(holder: &Holder) -> String {
    match &holder.process {
        Some((id, name)) => format!("the process {name} (pid {id}) has"),
        None => "another process of this host has".to_owned(),
    }
}

fn taken(name: &str, port: &Port, who: &str) -> Problem {
    let address = port.address.map(|address| format!(" on {address}")).unwrap_or_default();
    let number = format!("{}/{}", port.number, port.protocol.name());
    Problem::engine(
        Cause::PortTaken,
        format!("{name} needs port {number}{address}, which {who}"),
        "stop what has it, or publish another port in the compose file",
    )
}
