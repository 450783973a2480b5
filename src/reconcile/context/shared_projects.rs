//! Tracks which service owns each compose service when several services share one compose project.
//!
//! Suppose that one service declares `web` and another `db`, both in the project `shop`. Each sees
//! the other's container in its project, and must not remove it as an orphan. If both declared
//! `web`, they would recreate it in turn for ever. So each run claims its compose services once it
//! has resolved its stacks, and asks what the others declare before it treats a container as an
//! orphan.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::Context;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::env;
use renew_core::config::Service;
use renew_core::decide::plan::{Action, Reason, ServiceKey, Step};
use renew_core::state::containers::left_running;
use renew_core::state::{ServiceLock, StateDir, known_services};
use renew_stacks::stack::Stacks;
use renew_stacks::stack::renamed_projects::renamed;

/// Compose service names by project.
pub type NamesByProject = BTreeMap<String, BTreeSet<String>>;

/// The owners, declarations and planned orphan removals seen so far in a pass.
#[derive(Debug, Default)]
pub struct SharedProjects {
    /// The service that has claimed each compose service.
    owners: RefCell<BTreeMap<ServiceKey, String>>,
    /// By service, the compose services that it declares, or the reason why it does not resolve.
    names: RefCell<BTreeMap<String, Result<NamesByProject, String>>>,
    /// The orphans that a plan of this pass removes.
    removed: RefCell<BTreeSet<ServiceKey>>,
}

impl SharedProjects {
    /// Returns true if a service of this pass declares the compose service in an active profile.
    pub fn is_claimed(&self, key: &ServiceKey) -> bool {
        self.owners.borrow().contains_key(key)
    }

    /// Notes the removal of an orphan. Returns false only if an earlier plan removes it already.
    pub fn is_first_to_remove(&self, action: &Action) -> bool {
        let removes = action.step == Step::Remove && action.reason == Reason::Orphan;
        !removes || self.removed.borrow_mut().insert(action.key())
    }
}

impl Context<'_> {
    /// Registers a service as the owner of the compose services that it declares.
    ///
    /// # Errors
    /// Fails if another stack declares the same compose service, since the two would recreate it
    /// forever. The service that already runs it wins; in a tie, the first in the configuration.
    pub fn claim(&self, service: &Service, stacks: &Stacks) -> Result<(), Problem> {
        let name = service.name.as_str();
        self.shared_projects.names.borrow_mut().insert(name.to_owned(), names(stacks));
        let mut claimed = BTreeSet::new();
        for key in declared(stacks) {
            let owner = match claimed.contains(&key) {
                // Two stacks of this very service declare it.
                true => Some(name.to_owned()),
                // A postponed run claims its compose services a second time.
                false => self.owner(name, &key).filter(|owner| owner != name),
            };
            if let Some(owner) = owner {
                return Err(declared_twice(&key, &owner, name));
            }
            claimed.insert(key);
        }
        let mut owners = self.shared_projects.owners.borrow_mut();
        owners.extend(claimed.into_iter().map(|key| (key, name.to_owned())));
        Ok(())
    }

    /// Returns the service with a prior right to a compose service: one that claimed it in this
    /// pass, or ran it before and still declares it.
    fn owner(&self, name: &str, key: &ServiceKey) -> Option<String> {
        if let Some(owner) = self.shared_projects.owners.borrow().get(key) {
            return Some(owner.clone());
        }
        let ownership = self.worktree.ownership();
        // Of the services that have deployed it, only those listed before `name` have a prior
        // right.
        for owner in ownership.recorded_owners(key).iter().take_while(|owner| *owner != name) {
            let Some(other) = self.config.service(owner) else { continue };
            let stacks = Stacks::resolve(other, &self.resolver, &self.state, None, self.clients);
            if stacks.is_ok_and(|stacks| declared(&stacks).contains(key)) {
                return Some(owner.clone());
            }
        }
        None
    }

    /// Returns the compose services that all other services declare, including services of other
    /// hosts. With the `lock` of a run, the models resolved for other hosts are cached on disk.
    ///
    /// # Errors
    /// Returns the reason if one of the services does not resolve.
    pub fn declared_by_others(
        &self,
        service: &Service,
        lock: Option<&ServiceLock>,
    ) -> Result<NamesByProject, String> {
        let others = self.config.services.iter().filter(|other| other.name != service.name);
        // Another service that does not resolve makes this function fail, which holds up removals.
        // If `service` has left git, such a service counts only if it may be the same stack under a
        // new name.
        let others = others.filter(|other| {
            !service.has_left_git()
                || self.declared_by(other, lock).is_ok()
                || self.may_succeed(other, service)
        });
        let mut declared = self.declared_by_all(others, lock)?;
        if self.config.discovers() && !service.has_left_git() {
            for key in self.of_departed_stacks() {
                declared.entry(key.project).or_default().insert(key.service);
            }
        }
        Ok(declared)
    }

    /// The compose services of stacks that have left git or the configuration. The setting
    /// `on_removed` decides about these, so they are no orphans of a stack that shares their
    /// project.
    fn of_departed_stacks(&self) -> Vec<ServiceKey> {
        // Read the state directory afresh, because a preview's view of it has a renamed service
        // under its new name already.
        let (config, state) = (self.config, &StateDir::at(&self.config.state_dir));
        let former = known_services::former(
            state,
            &config.path,
            &config.identifying_files(),
            &config.heirs(),
        );
        let leaving = config.here().filter(|it| it.has_left_git()).map(|it| it.name.as_str());
        let mut keys = Vec::new();
        for name in former.removed.iter().map(String::as_str).chain(leaving) {
            keys.extend(state.record(name).unwrap_or_default().services().map(|(key, _)| key));
        }
        // Add the containers that were left running when their service went.
        for (project, names) in left_running::load(state).into_values().flat_map(|it| it.projects) {
            keys.extend(names.iter().map(|name| ServiceKey::new(&project, name)));
        }
        keys
    }

    /// Returns true if `other` was moved from the folder of `service`, or ran one of its projects.
    /// Also true if a record cannot be read.
    fn may_succeed(&self, other: &Service, service: &Service) -> bool {
        let [theirs, ours] = [other, service].map(|it| self.state.record(it.name.as_str()));
        let (Ok(theirs), Ok(ours)) = (theirs, ours) else { return true };
        let moved = other.discovered.as_ref().and_then(|member| member.moved.as_ref());
        moved.zip(service.discovered.as_ref()).is_some_and(|(moved, it)| moved.folder == it.folder)
            || ours.projects.keys().any(|project| theirs.projects.contains_key(project))
    }

    /// Returns the compose services that the services of this host declare.
    ///
    /// # Errors
    /// Returns the reason if one of the services does not resolve.
    pub fn declared_here(&self) -> Result<NamesByProject, String> {
        self.declared_by_all(self.config.here(), None)
    }

    /// Returns true if a service of this host declares a compose service, or if one that has deployed it
    /// does not resolve. Those are asked first, so that the others are mostly not read.
    pub fn is_declared(&self, key: &ServiceKey) -> bool {
        let has = |names: NamesByProject| {
            names.get(&key.project).is_some_and(|it| it.contains(&key.service))
        };
        let owners = self.worktree.ownership().recorded_owners(key).to_vec();
        let mut owners = self.config.here().filter(|it| owners.contains(&it.name.to_string()));
        owners.any(|owner| self.declared_by(owner, None).map_or(true, has))
            || self.config.here().any(|other| self.declared_by(other, None).is_ok_and(has))
    }

    fn declared_by_all<'s>(
        &self,
        services: impl Iterator<Item = &'s Service>,
        lock: Option<&ServiceLock>,
    ) -> Result<NamesByProject, String> {
        let mut all = NamesByProject::new();
        for service in services {
            for (project, names) in self.declared_by(service, lock)? {
                all.entry(project).or_default().extend(names);
            }
        }
        Ok(all)
    }

    /// Returns the compose services that one service declares. The result is cached for the pass.
    fn declared_by(
        &self,
        other: &Service,
        lock: Option<&ServiceLock>,
    ) -> Result<NamesByProject, String> {
        let name = other.name.as_str();
        if let Some(known) = self.shared_projects.names.borrow().get(name) {
            return known.clone();
        }
        // A service of this host writes its own cache, and taking its lock would block its run.
        let here = [env::hostname()];
        let lock = lock.filter(|_| !other.runs_on(&here));
        let lock = lock.and_then(|_| self.state.lock(name).ok());
        let stacks =
            Stacks::resolve(other, &self.resolver, &self.state, lock.as_ref(), self.clients);
        let found = match stacks {
            Ok(mut stacks) => {
                let record = self.state.record(name).unwrap_or_default();
                stacks.renamed = renamed(other, &stacks.list, &record);
                names(&stacks)
            }
            Err(problem) => Err(format!("{name} does not resolve ({})", problem.cause)),
        };
        self.shared_projects.names.borrow_mut().insert(name.to_owned(), found.clone());
        found
    }
}

/// The compose services of active profiles.
fn declared(stacks: &Stacks) -> Vec<ServiceKey> {
    let mut keys = Vec::new();
    for stack in &stacks.list {
        keys.extend(
            stack.model().services().map(|(name, _)| ServiceKey::new(stack.project(), name)),
        );
    }
    keys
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

/// Returns the compose services of all profiles. Fails while the target does not resolve.
fn names(stacks: &Stacks) -> Result<NamesByProject, String> {
    if let Some(problem) = &stacks.resolve_error {
        return Err(format!("a stack does not resolve ({})", problem.cause));
    }
    let mut names = NamesByProject::new();
    for stack in &stacks.list {
        let of_project = names.entry(stack.project().to_owned()).or_default();
        of_project
            .extend(stack.resolved.services.iter().chain(stack.model().compose_jobs()).cloned());
    }
    // The compose services of a renamed project keep their owner under the old project name.
    for renamed in &stacks.renamed {
        names.entry(renamed.from.clone()).or_default().extend(renamed.services.iter().cloned());
    }
    Ok(names)
}
