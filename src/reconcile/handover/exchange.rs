//! What the services of a configuration want of each other's containers, and what comes of it. Pure.

use std::collections::BTreeSet;

use crate::decide::handover::{HandOver, Side};
use crate::decide::plan::{Action, ServiceKey, Step};
use crate::docker::engine::{Container, ContainerId};
use crate::problem::{Cause, Problem};
use crate::reconcile::preflight::{Blocked, Claim, keeps, needed};
use crate::reconcile::stack::{Stack, declared};

/// What a service is about to do in this pass.
#[derive(Default)]
pub struct Outlook {
    /// Its actions, those included that cannot be.
    pub actions: Vec<Action>,
    /// What its containers are made from.
    pub made: Vec<Stack>,
}

impl Outlook {
    /// Whether it takes something from a container of its own.
    #[must_use]
    pub fn gives_up(&self, container: &Container, claim: &Claim) -> bool {
        let own = container.key();
        let keeps =
            || declared(&self.made, &own).is_some_and(|(s, value)| keeps(s.model(), value, claim));
        self.actions.iter().any(|action| match action.step {
            Step::Recreate => action.key() == own && !keeps(),
            Step::Remove => action.containers.contains(&container.id.0),
            Step::Start | Step::Signal | Step::Nothing => false,
        })
    }

    /// Whether it makes a container that has this.
    #[must_use]
    pub fn takes(&self, wanted: &ServiceKey, claim: &Claim) -> bool {
        let made = self.actions.iter().any(|action| action.makes() && action.belongs_to(wanted));
        made && declared(&self.made, wanted)
            .is_some_and(|(s, value)| needed(s.model(), value).contains(claim))
    }

    /// Whether a compose service is still to be made, now or later. Not so where all is as it is to be, or
    /// renew only looks on.
    #[must_use]
    pub fn is_awaited(&self, wanted: &ServiceKey) -> bool {
        let action = self.actions.iter().find(|action| action.belongs_to(wanted));
        action.is_none_or(|action| action.step != Step::Nothing || action.reason.puts_off())
    }
}

/// A container, with the service that it belongs to.
pub type Owned<'c> = (String, &'c Container);

/// Something that changes hands, or was to.
pub struct Thing {
    /// The container that has it.
    pub container: ContainerId,
    /// Who gives it to whom.
    pub over: HandOver<Claim>,
}

/// All that changes hands between a service and others.
#[derive(Default)]
pub struct Exchange {
    /// Each of them.
    pub things: Vec<Thing>,
    /// Those who do their half.
    pub agreed: BTreeSet<Side>,
    /// The services that fetch an image first.
    pub fetching: BTreeSet<String>,
    /// Who else may want what is given up.
    pub unknown: Option<Unknown>,
}

/// A service that does not resolve, and names something that another one gives up.
pub struct Unknown {
    /// The one that does not resolve.
    pub service: String,
    /// What it names.
    pub claim: Claim,
    /// Who gives that up.
    pub giver: ServiceKey,
}

impl Exchange {
    /// Containers of others that give way to a service.
    #[must_use]
    pub fn given_to(&self, own: &str) -> Vec<ContainerId> {
        let given =
            self.things.iter().filter(|one| one.over.taker.service == own && one.over.is_given);
        let given = given.filter(|one| self.agreed.contains(&one.over.giver));
        given.map(|one| one.container.clone()).collect()
    }

    /// Who gives something to a service.
    #[must_use]
    pub fn givers(&self, own: &str) -> BTreeSet<String> {
        self.happen()
            .filter(|one| one.taker.service == own)
            .map(|one| one.giver.service.clone())
            .collect()
    }

    /// Who is given something by a service.
    #[must_use]
    pub fn takers(&self, own: &str) -> BTreeSet<String> {
        self.happen()
            .filter(|one| one.giver.service == own)
            .map(|one| one.taker.service.clone())
            .collect()
    }

    /// Those of the takers who have to fetch an image for it.
    #[must_use]
    pub fn pulling_takers(&self, own: &str) -> BTreeSet<String> {
        self.takers(own).intersection(&self.fetching).cloned().collect()
    }

    fn happen(&self) -> impl Iterator<Item = &HandOver<Claim>> {
        let agreed = |side| self.agreed.contains(side);
        let all = self.things.iter().map(|one| &one.over);
        all.filter(move |one| one.is_given && agreed(&one.giver) && agreed(&one.taker))
    }

    /// Who of a service keeps what it has, since whoever is to have it cannot be made; and why.
    #[must_use]
    pub fn blocked_givers(&self, own: &str) -> Blocked {
        let mut kept = Blocked::new();
        if let Some(Unknown { service, claim, giver }) = &self.unknown {
            let who = format!("{service} names it too, and does not resolve");
            let message = format!("{} keeps {claim}: {who}", giver.service);
            let resolution = format!("`renew plan --service {service}` says what that one lacks");
            kept.insert(giver.clone(), Problem::engine(Cause::NotReached, message, resolution));
        }
        let own = self.things.iter().map(|one| &one.over).filter(|one| one.giver.service == own);
        let stays = |side| !self.agreed.contains(side);
        let own = own.filter(|one| one.is_given && stays(&one.giver) && stays(&one.taker));
        kept.extend(own.map(|one| (one.giver.key.clone(), waits_for(one))));
        kept
    }

    /// The same where another run of the taker is in the way.
    #[must_use]
    pub fn blocked_by_busy_taker(&self, own: &str, taker: &str, busy: &Problem) -> Blocked {
        let given =
            self.happen().filter(|one| one.giver.service == own && one.taker.service == taker);
        let keeps = |one: &HandOver<Claim>| {
            let message =
                format!("{} keeps {}: {}", one.giver.key.service, one.thing, busy.message);
            let problem = Problem::engine(Cause::NotReached, message, "the next run gives it up");
            (one.giver.key.clone(), problem)
        };
        given.map(keeps).collect()
    }
}

/// A taker is said by name: the way out is there.
fn waits_for(one: &HandOver<Claim>) -> Problem {
    let HandOver { thing, giver, taker: Side { service, key }, .. } = one;
    let until = format!("{} of {service} can be made, which takes it over", key.service);
    let message = format!("{} keeps {thing} until {until}", giver.key.service);
    let resolution = format!(
        "`renew why {service}` says what keeps that one; should both wait for each other, have one of \
         them give it up in a push of its own"
    );
    Problem::engine(Cause::NotReached, message, resolution)
}

/// What the compose services of a service want of containers of others.
#[must_use]
pub fn wanted(service: &str, stacks: &[Stack], containers: &[Owned<'_>]) -> Vec<Thing> {
    let mut things = Vec::new();
    for stack in stacks {
        let model = stack.model();
        for (name, value) in model.services().filter(|(_, value)| model.replicas(value) > 0) {
            let key = ServiceKey::new(stack.project(), name);
            let taker = Side { service: service.to_owned(), key: key.clone() };
            let own = |(_, one): &&Owned<'_>| one.belongs_to(&key);
            let own: Vec<&Container> = containers.iter().filter(own).map(|(_, one)| *one).collect();
            for claim in needed(model, value) {
                if claim.is_shared_by(own.iter().copied()) {
                    continue;
                }
                let theirs = containers.iter().filter(|(owner, _)| owner != service);
                things.extend(theirs.filter(|(_, one)| claim.is_of(one)).map(|(owner, one)| {
                    let key = one.key();
                    let giver = Side { service: owner.clone(), key };
                    let (thing, taker) = (claim.clone(), taker.clone());
                    let over = HandOver { thing, giver, is_given: false, taker };
                    Thing { container: one.id.clone(), over }
                }));
            }
        }
    }
    things
}

/// Whether compose files name something. What follows a colon is a port inside of a container.
#[must_use]
pub fn is_named(text: &str, claim: &Claim) -> bool {
    let word = match claim {
        Claim::Port(port) => port.number.to_string(),
        Claim::Name(name) => name.clone(),
        Claim::Address(_, address) => address.to_string(),
        // Whoever names it may only read it.
        Claim::Data(_) => return false,
    };
    text.match_indices(&word).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let after = text[at + word.len()..].chars().next();
        let goes_on = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
        !goes_on(before) && !goes_on(after) && (before != Some(':') || after == Some(':'))
    })
}

#[cfg(test)]
mod tests {
    use super::{Claim, is_named};
    use crate::sys::ports::{Port, Protocol};

    #[test]
    fn what_files_name_that_compose_cannot_read() {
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
