//! What changes hands between the services of a configuration: a port, a name or an address that one gives
//! up is free for another in the same pass, whichever is listed first. The giver has its turn first, and
//! gives nothing up before the taker can be made. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use super::exchange::{Declared, Exchange, Outlook, Owned, Thing, Unknown, is_named, wanted};
use crate::config::Service;
use crate::config::value::choice::Mode;
use crate::decide::handover::{HandOver, Side, agree};
use crate::docker::engine::{Container, ContainerId};
use crate::problem::Problem;
use crate::reconcile::pass::Pass;
use crate::reconcile::preflight::{Claim, Doomed, held};
use crate::reconcile::run;
use crate::reconcile::stack::{Stack, Stacks};

impl Pass<'_> {
    /// What changes hands between a service, which is about to do this, and others; `target` is what git
    /// declares for it. Nobody is asked while nothing is given up or wanted. `unable` gets the containers
    /// that may give way, and says who cannot be made even so.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn exchange(
        &self,
        own: &str,
        (outlook, target): (Outlook, &[Stack]),
        unable: impl FnOnce(&[ContainerId]) -> Result<Doomed, Problem>,
    ) -> Result<Exchange, Problem> {
        let host = self.clients.engine()?;
        let containers = host.all_compose_containers()?;
        let owned: Vec<Owned<'_>> =
            containers.iter().filter_map(|one| Some((self.owner(own, one)?, one))).collect();
        let given: Vec<(&Container, Claim)> = owned
            .iter()
            .filter(|(owner, _)| owner == own)
            .flat_map(|(_, one)| held(one).into_iter().map(|claim| (*one, claim)))
            .filter(|(one, claim)| outlook.gives_up(one, claim))
            .collect();
        let mut things = wanted(own, target, &owned);
        things.retain(|thing| outlook.takes(&thing.over.taker.1, &thing.over.thing));
        if given.is_empty() && things.is_empty() {
            return Ok(Exchange::default());
        }
        let unknown = self.wanted_by_others(own, (&given, &owned), &mut things);
        let outlooks = self.outlooks((own, outlook), &things);
        things.retain(|one| {
            outlooks.get(&one.over.taker.0).is_some_and(|o| o.is_awaited(&one.over.taker.1))
        });
        let by_id: BTreeMap<&ContainerId, &Container> =
            containers.iter().map(|one| (&one.id, one)).collect();
        for Thing { container, over } in &mut things {
            let gives_up = |outlook: &Outlook| {
                by_id.get(container).is_some_and(|one| outlook.gives_up(one, &over.thing))
            };
            let giver = outlooks.get(&over.giver.0).filter(|_| !self.lineup.has_run(&over.giver.0));
            over.is_given = giver.is_some_and(gives_up);
        }
        // What nobody gives up, several are to write.
        things.retain(|one| one.over.is_given || !one.over.thing.is_data());
        if things.is_empty() {
            return Ok(Exchange { unknown, ..Exchange::default() });
        }
        let given = things.iter().filter(|one| one.over.is_given);
        let unable = unable(&given.map(|one| one.container.clone()).collect::<Vec<_>>())?;
        let mut able = self.able(&outlooks, &things);
        able.retain(|side| side.0 != own || !unable.contains_key(&side.1));
        let all: Vec<HandOver<Claim>> = things.iter().map(|one| one.over.clone()).collect();
        let pulls = |outlook: &Outlook| outlook.actions.iter().any(|action| action.pull);
        let fetching = outlooks.iter().filter(|(_, outlook)| pulls(outlook));
        let fetching = fetching.map(|(name, _)| name.clone()).collect();
        Ok(Exchange { things, agreed: agree(&all, able), fetching, unknown })
    }

    /// Adds what the other services want, and finds one that may want what is given, and does not resolve.
    fn wanted_by_others(
        &self,
        own: &str,
        (given, owned): (&[(&Container, Claim)], &[Owned<'_>]),
        things: &mut Vec<Thing>,
    ) -> Option<Unknown> {
        let mut unknown = None;
        for other in self.others(own).filter(|other| other.policy.mode == Mode::Apply) {
            match &*self.stacks_of(other) {
                Ok(stacks) => things.extend(wanted(other.name.as_str(), stacks, owned)),
                Err(text) => {
                    let named = given.iter().find(|(_, claim)| is_named(text, claim));
                    unknown = unknown.or(named.map(|(one, claim)| Unknown {
                        service: other.name.to_string(),
                        claim: claim.clone(),
                        giver: one.key(),
                    }));
                }
            }
        }
        unknown
    }

    /// Those who can do their half, if all others do theirs.
    fn able(&self, outlooks: &BTreeMap<String, Outlook>, things: &[Thing]) -> BTreeSet<Side> {
        let takes = |one: &&HandOver<Claim>| {
            let outlook = outlooks.get(&one.taker.0).filter(|_| !self.lineup.has_run(&one.taker.0));
            outlook.is_some_and(|outlook| outlook.takes(&one.taker.1, &one.thing))
        };
        let all: Vec<&HandOver<Claim>> = things.iter().map(|one| &one.over).collect();
        let givers = all.iter().filter(|one| one.is_given).map(|one| &one.giver);
        let takers = all.iter().filter(|one| takes(one)).map(|one| &one.taker);
        let mut able: BTreeSet<Side> = givers.chain(takers).cloned().collect();
        for one in all.iter().filter(|one| !takes(one)) {
            able.remove(&one.taker);
        }
        able
    }

    /// Containers of other services: while one of these is asked what it would do, they may all give way.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn of_others(&self, own: &str) -> Result<Vec<ContainerId>, Problem> {
        let mut all = self.clients.engine()?.all_compose_containers()?;
        all.retain(|one| self.owner(own, one).is_some_and(|owner| owner != own));
        Ok(all.into_iter().map(|one| one.id).collect())
    }

    /// Whether there are other services on this host.
    #[must_use]
    pub fn has_others(&self, own: &str) -> bool {
        self.others(own).next().is_some()
    }

    /// The other services of this host.
    fn others<'p>(&'p self, own: &'p str) -> impl Iterator<Item = &'p Service> {
        self.config.here().filter(move |other| other.name.as_str() != own)
    }

    /// The service that a container belongs to: `own`, or else another one that has it on record.
    fn owner(&self, own: &str, container: &Container) -> Option<String> {
        let key = container.key();
        let ownership = self.ownership.borrow();
        let keepers = ownership.keepers(&key);
        keepers.iter().find(|name| *name == own).or(keepers.first()).cloned()
    }

    /// What another service declares at the target, or else the text of its files; resolved once in a pass.
    fn stacks_of(&self, other: &Service) -> Declared {
        let name = other.name.as_str();
        if let Some(known) = self.declared.borrow().get(name) {
            return Rc::clone(known);
        }
        let stacks = Stacks::resolve(other, &self.resolver, &self.state, None, self.clients);
        let stacks = stacks.ok().filter(|stacks| stacks.fallen_back.is_none());
        let stacks = Rc::new(stacks.map(|stacks| stacks.list).ok_or_else(|| self.text_of(other)));
        self.declared.borrow_mut().insert(name.to_owned(), Rc::clone(&stacks));
        stacks
    }

    /// The compose files of a service at the target, and the `.env` beside each.
    fn text_of(&self, other: &Service) -> String {
        let files = other.stacks.iter().flatten().map(|file| self.git.base().join(file));
        let paths = files.flat_map(|file| [file.with_file_name(".env"), file]);
        let read =
            |path: PathBuf| self.git.content_at(&self.target.id, path.to_str()?).ok().flatten();
        let texts = paths.filter_map(read).map(|text| String::from_utf8_lossy(&text).into_owned());
        texts.collect::<Vec<String>>().join("\n")
    }

    /// What those would do between whom something changes hands, if all the others did their half.
    fn outlooks(
        &self,
        (own, outlook): (&str, Outlook),
        things: &[Thing],
    ) -> BTreeMap<String, Outlook> {
        let sides = things.iter().flat_map(|one| [&one.over.giver.0, &one.over.taker.0]);
        let names: BTreeSet<&String> = sides.collect();
        let others = self.others(own).filter(|other| names.contains(&other.name.to_string()));
        self.supposes.set(true);
        let mut all: BTreeMap<String, Outlook> =
            others.map(|other| (other.name.to_string(), run::outlook(self, other))).collect();
        self.supposes.set(false);
        all.insert(own.to_owned(), outlook);
        all
    }
}
