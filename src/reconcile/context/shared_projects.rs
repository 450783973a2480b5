//! What the services of a configuration know of each other when they share a compose project: whose
//! a compose service is, so that nobody takes it for an orphan and no two fight over it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::Context;
use crate::config::Service;
use crate::decide::plan::{Action, Reason, ServiceKey, Step};
use crate::problem::{Cause, Problem};
use crate::reconcile::stack::renamed_projects::renamed;
use crate::reconcile::stack::{Stack, Stacks};
use crate::state::ServiceLock;
use crate::sys::env;

/// Compose service names by project.
pub type Names = BTreeMap<String, BTreeSet<String>>;

/// What was learned in one pass.
#[derive(Debug, Default)]
pub struct SharedProjects {
    owners: RefCell<BTreeMap<ServiceKey, String>>,
    names: RefCell<BTreeMap<String, Result<Names, String>>>,
    removed: RefCell<BTreeSet<ServiceKey>>,
}

impl SharedProjects {
    /// Whether a service of this pass declares it as active.
    #[must_use]
    pub fn is_claimed(&self, key: &ServiceKey) -> bool {
        self.owners.borrow().contains_key(key)
    }

    /// Whether a plan may say this: of an orphan that two services see only the first removes it.
    pub fn is_first_to_remove(&self, action: &Action) -> bool {
        let removes = action.step == Step::Remove && action.reason == Reason::Orphan;
        !removes || self.removed.borrow_mut().insert(action.key())
    }
}

impl Context<'_> {
    /// Enters what a service declares.
    ///
    /// # Errors
    /// When another stack declares the same compose service: both would make it anew for ever. Of two
    /// services the one that already runs it goes on; if both do, or neither, the first of the
    /// configuration.
    pub fn claim(&self, service: &Service, stacks: &Stacks) -> Result<(), Problem> {
        let name = service.name.as_str();
        self.shared_projects.names.borrow_mut().insert(name.to_owned(), names(stacks));
        let mut mine = BTreeSet::new();
        for key in declared(stacks) {
            let owner = match mine.contains(&key) {
                true => Some(name.to_owned()),
                // A run that was put off is begun a second time.
                false => self.owner(name, &key).filter(|owner| owner != name),
            };
            if let Some(owner) = owner {
                return Err(declared_twice(&key, &owner, name));
            }
            mine.insert(key);
        }
        self.shared_projects
            .owners
            .borrow_mut()
            .extend(mine.into_iter().map(|key| (key, name.to_owned())));
        Ok(())
    }

    /// The other service that a compose service is left to: it claimed it in this pass, or ran it
    /// before and still declares it.
    fn owner(&self, name: &str, key: &ServiceKey) -> Option<String> {
        if let Some(owner) = self.shared_projects.owners.borrow().get(key) {
            return Some(owner.clone());
        }
        let ownership = self.worktree.ownership();
        let before =
            ownership.recorded_owners(key).iter().take_while(|repository| *repository != name);
        let services = before.filter_map(|repository| {
            self.services().iter().find(|s| s.name.as_str() == repository)
        });
        let declares = |other: &&Service| {
            let stacks = Stacks::resolve(other, &self.resolver, &self.state, None, self.clients);
            stacks.is_ok_and(|stacks| declared(&stacks).any(|one| one == *key))
        };
        services.into_iter().find(declares).map(|other| other.name.to_string())
    }

    /// What all other services of the configuration declare, those of other hosts included. With
    /// the lock of a run, what had to be resolved of those is kept.
    ///
    /// # Errors
    /// When it cannot be told of one of them, and why.
    pub fn declared_by_others(
        &self,
        service: &Service,
        lock: Option<&ServiceLock>,
    ) -> Result<Names, String> {
        let mut all = Names::new();
        for other in self.services().iter().filter(|other| other.name != service.name) {
            for (project, names) in self.declared_by(other, lock)? {
                all.entry(project).or_default().extend(names);
            }
        }
        Ok(all)
    }

    /// What the services of this host declare.
    ///
    /// # Errors
    /// When it cannot be told of one of them, and why.
    pub fn declared_here(&self) -> Result<Names, String> {
        let mut all = Names::new();
        for service in self.config.here() {
            for (project, names) in self.declared_by(service, None)? {
                all.entry(project).or_default().extend(names);
            }
        }
        Ok(all)
    }

    fn declared_by(&self, other: &Service, lock: Option<&ServiceLock>) -> Result<Names, String> {
        let name = other.name.as_str();
        if let Some(known) = self.shared_projects.names.borrow().get(name) {
            return known.clone();
        }
        // Who runs on this host keeps its own, and would find itself busy with our lock.
        let here = [env::hostname()];
        let lock = lock.filter(|_| !other.runs_on(&here));
        let lock = lock.and_then(|_| self.state.lock(name).ok());
        let stacks =
            Stacks::resolve(other, &self.resolver, &self.state, lock.as_ref(), self.clients);
        let found = match stacks {
            Ok(mut stacks) => {
                let record = self.state.record(name).unwrap_or_default();
                stacks.renamed = renamed(&stacks.list, &record);
                names(&stacks)
            }
            Err(problem) => Err(format!("{name} does not resolve ({})", problem.cause)),
        };
        self.shared_projects.names.borrow_mut().insert(name.to_owned(), found.clone());
        found
    }
}

/// The compose services of active profiles.
fn declared(stacks: &Stacks) -> impl Iterator<Item = ServiceKey> {
    let of = |stack: &Stack| {
        let project = stack.project().to_owned();
        let model = stack.model();
        model
            .services()
            .map(|(name, _)| ServiceKey::new(&project, name))
            .collect::<Vec<ServiceKey>>()
    };
    stacks.list.iter().flat_map(of)
}

fn declared_twice(key: &ServiceKey, owner: &str, name: &str) -> Problem {
    let ServiceKey { project, service: compose_service } = key;
    Problem::setup(
        Cause::DeclaredTwice,
        format!(
            "compose service {compose_service} of project {project} is declared by a stack of \
             {owner} and by another of {name}"
        ),
        "leave it in one of them, or give one another project (compose_project_name)",
    )
}

/// Those of inactive profiles included. Unsure while the target does not resolve.
fn names(stacks: &Stacks) -> Result<Names, String> {
    if let Some(problem) = &stacks.fallen_back {
        return Err(format!("a stack does not resolve ({})", problem.cause));
    }
    let mut names = Names::new();
    for stack in &stacks.list {
        let of_project = names.entry(stack.project().to_owned()).or_default();
        of_project.extend(stack.resolved.services.iter().cloned());
    }
    // What goes by another name now is still theirs under the old one.
    for renamed in &stacks.renamed {
        names.entry(renamed.from.clone()).or_default().extend(renamed.services.iter().cloned());
    }
    Ok(names)
}
