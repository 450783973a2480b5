//! Describes the handovers between one service and the others, and answers a run's questions about
//! them: who goes first, and which containers have to stay. Pure.
//!
//! A claim is something that only one container can have: a port, a name, an address or written
//! data. If a commit moves port 443 from `shop` to `edge`, `shop` is the giver of that claim and
//! `edge` its taker. `partners::exchange` builds the `Exchange` from the predicted runs of both.

use std::collections::BTreeSet;

use crate::preflight::{Blocked, Claim, claims_of, keeps, needed};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_core::decide::handover::{HandOver, Side};
use renew_core::decide::plan::{Action, ServiceKey, Step};
use renew_core::state::record::succession::Successor;
use renew_stacks::model::storage::data::{Data, is_anonymous};
use renew_stacks::stack::{Stack, declared};

/// The predicted run of a service in this pass.
#[derive(Default)]
pub struct PredictedRun {
    /// The planned actions, including blocked ones.
    pub actions: Vec<Action>,
    /// The stacks from which the run creates containers.
    pub effective_stacks: Vec<Stack>,
}

impl PredictedRun {
    /// Returns true if the run releases a claim of one of its own containers.
    pub fn gives_up(&self, container: &Container, claim: &Claim) -> bool {
        let own = container.key();
        let keeps = || {
            // Compose passes an anonymous volume on to the next container.
            matches!(claim, Claim::Data(Data::Volume(name)) if is_anonymous(name))
                || declared(&self.effective_stacks, &own)
                    .is_some_and(|(s, value)| keeps(s.model(), value, claim))
        };
        self.actions.iter().any(|action| match action.step {
            Step::Recreate => action.key() == own && !keeps(),
            Step::Remove => action.containers.contains(&container.id.0),
            Step::Start | Step::Signal | Step::Nothing => false,
        })
    }

    /// Returns true if the run stops a container and keeps it.
    pub fn only_stops(&self, id: &ContainerId) -> bool {
        self.actions.iter().any(|action| action.only_stops() && action.containers.contains(&id.0))
    }

    /// Returns true if the run creates a container of `taker` that needs the claim.
    pub fn takes(&self, taker: &ServiceKey, claim: &Claim) -> bool {
        let made = self.actions.iter().any(|action| action.makes() && action.belongs_to(taker));
        made && declared(&self.effective_stacks, taker)
            .is_some_and(|(s, value)| needed(s.model(), value).contains(claim))
    }

    /// Returns true if the run releases a claim of one of its `containers`.
    pub fn releases_any(&self, containers: &[Container]) -> bool {
        containers.iter().any(|old| claims_of(old).iter().any(|claim| self.gives_up(old, claim)))
    }

    /// Lists the claims of the containers that the run creates.
    pub fn needed(&self) -> Vec<Claim> {
        let made = self.actions.iter().filter(|action| action.makes());
        let definitions = made.filter_map(|action| declared(&self.effective_stacks, &action.key()));
        definitions.flat_map(|(stack, value)| needed(stack.model(), value)).collect()
    }

    /// Returns true if the run releases no claim of its `containers`, and needs no claim beyond
    /// those that its running containers have. Such a run takes part in no handover.
    pub fn keeps_its_claims(&self, containers: &[Container]) -> bool {
        let needs_more = |key: ServiceKey| {
            let running =
                containers.iter().filter(|it| it.belongs_to(&key) && it.state == State::Running);
            let is_new = |claim: &Claim| !running.clone().any(|own| claim.is_exactly_of(own));
            declared(&self.effective_stacks, &key)
                .is_none_or(|(s, value)| needed(s.model(), value).iter().any(is_new))
        };
        let changing = self.actions.iter().filter(|action| action.step != Step::Nothing);
        !self.releases_any(containers) && !changing.map(Action::key).any(needs_more)
    }

    /// Returns true if a compose service is still to be created, now or later. A change that is put
    /// off counts, and so does a compose service that the run has no action for. False if it is
    /// settled or only observed.
    pub fn is_awaited(&self, wanted: &ServiceKey) -> bool {
        let action = self.actions.iter().find(|action| action.belongs_to(wanted));
        action.is_none_or(|action| action.step != Step::Nothing || action.reason.puts_off())
    }
}

/// A container, with the service that it belongs to.
pub type OwnedContainer<'c> = (String, &'c Container);

/// A requested handover of one claim. It may or may not take place.
pub struct Transfer {
    /// The container that has the claim now.
    pub container: ContainerId,
    /// The claim, its giver and its taker.
    pub handover: HandOver<Claim>,
}

/// All handovers between one service and the others.
#[derive(Default)]
pub struct Exchange {
    /// The requested handovers.
    pub transfers: Vec<Transfer>,
    /// The givers and takers that will do their part.
    pub agreed: BTreeSet<Side>,
    /// The services that have to pull an image first.
    pub pulling: BTreeSet<String>,
    /// A service that may also want a released claim, but whose compose files do not resolve.
    pub unresolved: Option<UnresolvedTaker>,
}

/// A service that does not resolve, and whose files mention a claim that another one releases.
pub struct UnresolvedTaker {
    /// The name of the service.
    pub service: String,
    /// The claim that its files mention.
    pub claim: Claim,
    /// The compose service that releases the claim.
    pub giver: ServiceKey,
}

impl Exchange {
    /// Returns the containers of other services that release a claim to `own_service`.
    pub fn given_to(&self, own_service: &str) -> Vec<ContainerId> {
        let mut given = Vec::new();
        for Transfer { container, handover } in &self.transfers {
            if handover.taker.service == own_service
                && handover.is_given
                && self.agreed.contains(&handover.giver)
            {
                given.push(container.clone());
            }
        }
        given
    }

    /// Returns the services that hand a claim to `own_service`.
    pub fn givers(&self, own_service: &str) -> BTreeSet<String> {
        let taken =
            self.agreed_handovers().filter(|handover| handover.taker.service == own_service);
        taken.map(|handover| handover.giver.service.clone()).collect()
    }

    /// Returns the services that take a claim from `own_service`.
    pub fn takers(&self, own_service: &str) -> BTreeSet<String> {
        let given =
            self.agreed_handovers().filter(|handover| handover.giver.service == own_service);
        given.map(|handover| handover.taker.service.clone()).collect()
    }

    /// Returns the compose services that take a claim from `own_service`.
    pub fn successors(&self, own_service: &str) -> Vec<Successor> {
        let given =
            self.agreed_handovers().filter(|handover| handover.giver.service == own_service);
        let mut all: Vec<Successor> = given
            .map(|HandOver { taker, thing, .. }| Successor {
                service: taker.service.clone(),
                key: taker.key.clone(),
                takes_data: thing.is_data(),
            })
            .collect();
        all.dedup();
        all
    }

    /// Returns the takers that have to pull an image first.
    pub fn pulling_takers(&self, own_service: &str) -> BTreeSet<String> {
        self.takers(own_service).intersection(&self.pulling).cloned().collect()
    }

    /// Lists the handovers that take place: the giver releases the claim, and both sides can act.
    fn agreed_handovers(&self) -> impl Iterator<Item = &HandOver<Claim>> {
        self.transfers.iter().map(|transfer| &transfer.handover).filter(|handover| {
            handover.is_given
                && self.agreed.contains(&handover.giver)
                && self.agreed.contains(&handover.taker)
        })
    }

    /// Returns the compose services of `own_service` that keep a claim because its taker is
    /// blocked.
    pub fn blocked_givers(&self, own_service: &str) -> Blocked {
        let mut blocked = Blocked::new();
        // A service that does not resolve may be the taker, so the giver keeps the claim.
        if let Some(UnresolvedTaker { service, claim, giver }) = &self.unresolved {
            let reason = format!("{service} names it too, and does not resolve");
            let message = format!("{} keeps {claim}: {reason}", giver.service);
            let resolution = format!("`renew plan --service {service}` shows the error");
            blocked.insert(giver.clone(), Problem::engine(Cause::NotReached, message, resolution));
        }
        // A giver also stays if its plan releases the claim (`is_given`), but neither side can act.
        for Transfer { handover, .. } in &self.transfers {
            let is_agreed =
                self.agreed.contains(&handover.giver) || self.agreed.contains(&handover.taker);
            if handover.giver.service == own_service && handover.is_given && !is_agreed {
                blocked.insert(handover.giver.key.clone(), taker_is_blocked(handover));
            }
        }
        blocked
    }

    /// Returns the compose services of `own_service` that keep a claim because another run locks
    /// `taker`.
    pub fn blocked_by_busy_taker(&self, own_service: &str, taker: &str, busy: &Problem) -> Blocked {
        let mut blocked = Blocked::new();
        for handover in self.agreed_handovers() {
            let giver = &handover.giver;
            if giver.service == own_service && handover.taker.service == taker {
                let message =
                    format!("{} keeps {}: {}", giver.key.service, handover.thing, busy.message);
                let problem =
                    Problem::engine(Cause::NotReached, message, "the next run gives it up");
                blocked.insert(giver.key.clone(), problem);
            }
        }
        blocked
    }
}

/// Builds the problem of a waiting giver. It names the taker, which is the one to fix.
fn taker_is_blocked(handover: &HandOver<Claim>) -> Problem {
    let HandOver { thing, giver, taker: Side { service, key }, .. } = handover;
    let until = format!("{} of {service} can be created and take it over", key.service);
    let message = format!("{} keeps {thing} until {until}", giver.key.service);
    let resolution = format!(
        "`renew why {service}` shows what blocks it; if both wait for each other, have one of \
         them give it up in a separate push"
    );
    Problem::engine(Cause::NotReached, message, resolution)
}

/// Returns the claims that a service needs and that containers of other services have now. Each has
/// `is_given` false, because the plan of its giver is not known yet.
pub fn wanted(service: &str, stacks: &[Stack], containers: &[OwnedContainer<'_>]) -> Vec<Transfer> {
    let mut transfers = Vec::new();
    for stack in stacks {
        let model = stack.model();
        for (name, value) in model.services().filter(|(_, value)| value.replicas() > 0) {
            let key = ServiceKey::new(stack.project(), name);
            let taker = Side { service: service.to_owned(), key: key.clone() };
            let own = containers.iter().map(|(_, container)| *container);
            let own: Vec<&Container> = own.filter(|container| container.belongs_to(&key)).collect();
            for claim in needed(model, value) {
                // Data that the compose service writes already is shared, and not handed over.
                if claim.is_shared_by(own.iter().copied()) {
                    continue;
                }
                let theirs = containers.iter().filter(|(owner, _)| owner != service);
                for (owner, container) in theirs.filter(|(_, container)| claim.is_of(container)) {
                    let giver = Side { service: owner.clone(), key: container.key() };
                    let (thing, taker) = (claim.clone(), taker.clone());
                    let handover = HandOver { thing, giver, is_given: false, taker };
                    transfers.push(Transfer { container: container.id.clone(), handover });
                }
            }
        }
    }
    transfers
}

/// Returns true if the text of compose files mentions a claim. This is a guess for files that do
/// not resolve. A number after the last colon is a port inside a container and does not count.
pub fn is_named(text: &str, claim: &Claim) -> bool {
    let word = match claim {
        Claim::Port(port) => port.number.to_string(),
        Claim::Name(name) => name.clone(),
        Claim::Address(_, address) => address.to_string(),
        // A service that mentions the data may only want to read it.
        Claim::Data(_) => return false,
    };
    text.match_indices(&word).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let after = text[at + word.len()..].chars().next();
        let is_whole_word = !before.into_iter().chain(after).any(char::is_alphanumeric);
        is_whole_word && (before != Some(':') || after == Some(':'))
    })
}

#[cfg(test)]
mod tests {
    use super::{Claim, is_named};
    use renew_base::sys::net::ports::{Port, Protocol};

    #[test]
    fn claims_are_found_in_files_that_do_not_resolve() {
        let port = Claim::Port(Port { address: None, number: 80, protocol: Protocol::Tcp });
        for (text, named) in [
            ("ports: [\"80:8080\"]", true),
            ("ports: [\"127.0.0.1:80:8080\"]", true),
            ("published: 80\n", true),
            ("PORT=80", true),
            ("ports: [\"8080:80\"]", false),
            ("ports: [\"8080:8080\", 180]", false),
            ("", false),
        ] {
            assert_eq!(is_named(text, &port), named, "{text}");
        }
        let name = Claim::Name("front".to_owned());
        assert!(is_named("container_name: front\n", &name));
        assert!(!is_named("container_name: frontend\n", &name));
    }
}
