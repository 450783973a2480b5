//! What the services of a configuration make for each other: a network or volume that one declares as
//! external may be another's, and so may be a container that it calls by name. Within a pass, who needs it comes after who makes it. Changes nothing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{Stack, Stacks};
use crate::config::Service;
use crate::reconcile::model::{Model, referred};
use crate::reconcile::pass::Pass;
use crate::sys::env;

/// So many containers of a compose service are known by their names; a file may ask for any number.
const NUMBERED_MAX: u32 = 100;

/// What is known in one pass.
#[derive(Debug, Default)]
pub struct Makers {
    /// By service, what it makes: as `network NAME`, `volume NAME` and `container NAME`, by the engine's
    /// names.
    makes: RefCell<BTreeMap<String, BTreeSet<String>>>,
}

impl Makers {
    /// The other service of this host that makes something, and whether its turn in this pass is still to
    /// come.
    pub fn maker(&self, pass: &Pass<'_>, name: &str, what: &str) -> Option<(String, bool)> {
        let here = [env::hostname()];
        let others = pass.services().iter().filter(|other| other.name.as_str() != name);
        let maker = others.filter(|other| other.runs_on(&here)).find(|other| {
            let known = self.makes.borrow().get(other.name.as_str()).map(|all| all.contains(what));
            known.unwrap_or_else(|| self.learn(pass, other).contains(what))
        })?;
        let maker = maker.name.to_string();
        let comes = pass.lineup.is_to_come(&maker) && !pass.lineup.is_impatient(name);
        Some((maker, comes))
    }

    fn learn(&self, pass: &Pass<'_>, other: &Service) -> BTreeSet<String> {
        let stacks = Stacks::resolve(other, &pass.resolver, &pass.state, None, pass.clients);
        let all = |stack: &Stack| -> Vec<String> {
            made_by(stack).into_iter().chain(containers_of(stack.model())).collect()
        };
        let made = stacks.map(|stacks| stacks.list.iter().flat_map(all).collect());
        // What does not resolve makes nothing now.
        let made: BTreeSet<String> = made.unwrap_or_default();
        self.makes.borrow_mut().insert(other.name.to_string(), made.clone());
        made
    }
}

/// What compose makes for the containers of a stack, as `network NAME` and `volume NAME`.
#[must_use]
pub fn made_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, false)
}

/// The containers of a stack, as `container NAME`.
pub fn containers_of(model: Model<'_>) -> Vec<String> {
    let names = model.services().flat_map(|(name, service)| {
        let fixed = service["container_name"].as_str().map(|fixed| fixed.replace("$$", "$"));
        let numbered = move |n| format!("{}-{name}-{n}", model.project());
        let count = model.replicas(service).min(NUMBERED_MAX);
        (1..=count).map(move |n| fixed.clone().unwrap_or_else(|| numbered(n)))
    });
    names.map(|name| format!("container {name}")).collect()
}

/// What they take from others, likewise.
#[must_use]
pub fn taken_by(stack: &Stack) -> BTreeSet<String> {
    used_by(stack, true)
}

fn used_by(stack: &Stack, external: bool) -> BTreeSet<String> {
    let model = stack.model();
    let mut used = BTreeSet::new();
    for (_, service) in model.services().filter(|(_, service)| model.replicas(service) > 0) {
        for (section, word) in [("networks", "network"), ("volumes", "volume")] {
            let is_external = |key: &String| model.top(section, key)["external"] == true;
            let names = referred(&service[section]).into_iter();
            let names = names.filter(|key| is_external(key) == external);
            used.extend(names.map(|key| format!("{word} {}", model.real_name(section, &key))));
        }
    }
    used
}
