//! The state that a run works towards: the stacks of the target commit, and the current release for
//! compose services that have to wait. Changes no container.

mod approval;
pub mod fallback;
mod folders;
mod held_images;
mod missing_file;
mod mounted_images;
pub mod sealed_env;
pub mod sealed_files;
pub mod settings;
pub mod settled;
pub mod shared_files;
mod suspended;
mod unpulled;
pub mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::scope::RunScope;
use crate::config::Service;
use crate::decide::plan::{
    Action, Changes, Desired, ImageFact, ServiceKey, Wait, Waits, plan, ties,
};
use crate::docker::engine::HOOK;
use crate::problem::Problem;
use crate::reconcile::observe::builds::HeldImages;
use crate::reconcile::observe::{Observation, observe};
use crate::reconcile::preflight::exposure::{self, Exposure};
use crate::reconcile::preflight::window;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::source::worktree::Moving;
use crate::reconcile::stack::desired::read_desired;
use crate::reconcile::stack::recorded::recorded_image;
use crate::reconcile::stack::respell::respell;
use crate::reconcile::stack::upgrade::upgrade_record;
use crate::reconcile::stack::{Stacks, policy};
use crate::reconcile::takeover;
use crate::state::{OrderStage, Record, ServiceRecord};
use fallback::Fallback;
use shared_files::HeldFiles;

/// The resolved stacks of a service, with their fallback.
pub struct Target {
    /// The service with the settings of its stacks.
    pub service: Arc<Service>,
    /// The folders from which its containers may have been made.
    directories: Arc<BTreeSet<String>>,
    /// The stacks as git declares them.
    pub stacks: Stacks,
    /// The same in the planner's terms.
    pub desired: Desired,
    /// The current release, if any compose service has to wait.
    pub fallback: Option<Fallback>,
    /// Compose services that are down and cannot be created as git declares them.
    pub down_and_blocked: BTreeSet<ServiceKey>,
    /// Compose services that wait for a tool to start a container, each with that event.
    awaiting_tools: BTreeMap<ServiceKey, String>,
    /// The changes that wait for a person.
    pub approval: approval::Asking,
    /// The references of the mounted images that a dry run would pull.
    to_be_pulled: BTreeSet<String>,
    /// Mounts of renew's own directories.
    pub exposures: Vec<Exposure>,
    /// The reason why it is unknown if a window is open.
    pub clock_problem: Option<Problem>,
    /// The files with which another service has failed.
    held: HeldFiles,
    /// The event for which all changes wait: a window, or a target that resolves.
    deferred_until: Option<String>,
}

impl Target {
    /// Plans the actions that lead from `observation` to this target.
    pub fn actions(&self, observation: &Observation) -> Vec<Action> {
        let memory = self.stacks.memory(&observation.record);
        let actions = plan(&self.desired, &memory, &observation.observed);
        match &self.fallback {
            Some(fallback) => fallback.put_off(actions, &self.desired, &memory, observation),
            None => actions,
        }
    }

    /// Resolves the stacks of a service. Upgrades a `record` of an earlier version, and adds the
    /// containers that are taken over to it.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or a stack does not resolve and has no earlier release.
    pub fn resolve(scope: RunScope<'_>, record: &mut Record) -> Result<Target, Problem> {
        let RunScope { cx, configured: service, .. } = scope;
        let explain =
            |problem| sealed_env::explain(scope, missing_file::explain(scope, record, problem));
        let stacks = Stacks::resolve(service, &cx.resolver, &cx.state, scope.lock, cx.clients);
        let mut stacks = stacks.map_err(explain)?;
        stacks.fallen_back = stacks.fallen_back.map(explain);
        let service = &Arc::new(settings::adopt(scope, &stacks, record));
        let scope = scope.with(service);
        let mut stacks = stacks.with_renamed(service, record, cx.clients, scope.top())?;
        mounted_images::enter(scope, &mut stacks, record, &BTreeMap::new(), &BTreeSet::new())?;
        let (changes, clock_problem) = match (stacks.deferred_until(), &stacks.fallen_back) {
            (Some(_), Some(problem)) if record.projects.is_empty() => return Err(problem.clone()),
            (Some(event), _) => (Changes::Deferred(event.to_owned()), None),
            (None, _) if scope.is_beside_build() => {
                (Changes::Deferred("the build has ended".to_owned()), None)
            }
            (None, _) if record.order_stage() == Some(&OrderStage::Open) => {
                (Changes::Deferred("the rollback is done or called off".to_owned()), None)
            }
            (None, _) => window::changes(cx.clients, service, &stacks, record)?,
        };
        let mut target = Target {
            service: Arc::clone(service),
            directories: folders::with_former(scope, &stacks, record),
            exposures: exposure::exposures(cx, &stacks.list),
            stacks,
            desired: Desired::default(),
            fallback: None,
            down_and_blocked: BTreeSet::new(),
            awaiting_tools: BTreeMap::new(),
            approval: approval::Asking::default(),
            clock_problem,
            held: HeldFiles::default(),
            to_be_pulled: BTreeSet::new(),
            deferred_until: None,
        };
        target.set_desired(scope, changes);
        let others_wait = target.let_finish(scope, record);
        upgrade_record(record, &target.stacks, &target.desired, scope.top());
        if !scope.is_inner() {
            cx.claim(service, &target.stacks)?;
            takeover::take_over(cx, service, &target.stacks, &target.desired, record)?;
            takeover::hand_built::note(cx, service, &target.stacks, record)?;
        }
        respell(cx.clients, record, &target.stacks, &target.desired)?;
        target.held = shared_files::review(scope, &target.stacks, &target.desired, record)?;
        for (key, wait) in others_wait {
            target.held.waits.entry(key).or_insert(wait);
        }
        target.choose_fallback(scope, record, None)?;
        Ok(target)
    }

    /// Observes containers and images, as if the `unpulled` tags had not moved. The images can lift a
    /// quarantine, so the fallback may change.
    pub fn observe(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        unpulled: &BTreeSet<String>,
    ) -> Result<Observation, Problem> {
        let RunScope { cx, service, .. } = scope;
        let fallback = self.fallback.as_ref().map(|fallback| (&fallback.desired, &fallback.held));
        let held_before = self.held_images();
        let mut observation = observe(cx, service, &self.stacks, &self.desired, fallback, record)?;
        let images = &observation.observed.images;
        if mounted_images::enter(scope, &mut self.stacks, record, images, &self.to_be_pulled)? {
            self.set_desired(scope, self.changes());
            self.fallback = None;
            self.choose_fallback(scope, record, None)?;
            return self.observe(scope, record, unpulled);
        }
        unpulled::keep_images(scope, &self.desired, unpulled, &mut observation)?;
        let has_undeclared = observation.containers.iter().any(|container| {
            let declared = self.desired.known_services.get(&container.project);
            declared.is_some_and(|names| !names.contains(&container.compose_service))
        });
        // Another service may own that container. Asking is costly, so it waits until now.
        if has_undeclared {
            let others = cx.declared_by_others(service, scope.lock);
            self.desired.learn(&others);
            if let Some(fallback) = &mut self.fallback {
                fallback.desired.learn(&others);
            }
        }
        let mut awaiting = self.waits_for_tools(&observation);
        awaiting.retain(|key, _| !self.awaiting_tools.contains_key(key));
        let waits_anew = !awaiting.is_empty();
        self.awaiting_tools.extend(awaiting);
        if waits_anew || !record.quarantine.is_empty() {
            self.choose_fallback(scope, record, Some(&observation.observed.images))?;
        }
        if waits_anew
            || self.awaits_approval_anew(scope, record, &mut observation)?
            || self.held_images() != held_before
        {
            // The images of the fallback are not observed yet.
            return self.observe(scope, record, unpulled);
        }
        let old = observation.outgoing.iter().map(|container| container.key());
        observation.observed.never_stopped =
            old.filter(|key| self.restores(key) && observation.is_still_served(key)).collect();
        Ok(observation)
    }

    /// Lets the changes wait that need approval. Returns true if some did not wait before.
    fn awaits_approval_anew(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        observation: &mut Observation,
    ) -> Result<bool, Problem> {
        let mut asking = std::mem::take(&mut self.approval);
        let goes_forward = |key: &ServiceKey| {
            scope.is_rollback()
                && unfinished(scope, record, key).zip(self.desired.service(key)).is_some_and(
                    |(goal, it)| goal.image == it.image && goal.definition_sha256 == it.definition,
                )
        };
        let is_exempt = &|key: &ServiceKey| self.restores(key) || goes_forward(key);
        let waits_anew = asking.review(&approval::Comparison {
            scope,
            stacks: &self.stacks,
            desired: &self.desired,
            observation,
            is_exempt,
        });
        asking.enter(&mut observation.record);
        self.approval = asking;
        if !self.approval.waits.is_empty() {
            self.choose_fallback(scope, record, Some(&observation.observed.images))?;
        }
        Ok(waits_anew)
    }

    /// Defers all changes if the window has closed since the run began. A window that has opened is
    /// left to the next run, because nothing was pulled for it.
    pub fn recheck_window(&mut self, scope: RunScope<'_>, record: &Record) -> Result<(), Problem> {
        if self.deferred_until.is_some() {
            return Ok(());
        }
        let (changes, _) = window::changes(scope.cx.clients, scope.service, &self.stacks, record)?;
        if let Changes::Deferred(until) = changes {
            self.defer(scope, record, &until)?;
        }
        Ok(())
    }

    /// Defers all changes `until` an event, unless they wait already.
    pub fn defer(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        until: &str,
    ) -> Result<(), Problem> {
        if self.deferred_until.is_some() {
            return Ok(());
        }
        self.set_desired(scope, Changes::Deferred(until.to_owned()));
        self.choose_fallback(scope, record, None)
    }

    /// Lets the compose services that only finish something do so outside a window. Returns the waits
    /// of all others.
    fn let_finish(&mut self, scope: RunScope<'_>, record: &Record) -> BTreeMap<ServiceKey, Wait> {
        let until = self.deferred_until.clone().filter(|_| self.stacks.fallen_back.is_none());
        let Some(until) = until.filter(|_| !scope.is_beside_build() || scope.is_rollback()) else {
            return BTreeMap::new();
        };
        let mut keys: BTreeSet<ServiceKey> = record.services().map(|(key, _)| key).collect();
        for stack in &self.desired.stacks {
            keys.extend(stack.services.keys().map(|name| ServiceKey::new(&stack.project, name)));
        }
        let n_all = keys.len();
        keys.retain(|key| {
            !unfinished(scope, record, key).zip(self.desired.service(key)).is_some_and(
                |(goal, declared)| {
                    (&goal.image, &goal.definition_sha256)
                        == (&declared.image, &declared.definition)
                },
            )
        });
        if keys.len() == n_all {
            return BTreeMap::new();
        }
        self.deferred_until = None;
        self.set_desired(scope, Changes::Allowed);
        keys.into_iter().map(|key| (key, Wait::Deferred(until.clone()))).collect()
    }

    fn set_desired(&mut self, scope: RunScope<'_>, changes: Changes) {
        self.desired = read_desired(&self.stacks, scope.service, scope.top(), &changes);
        self.desired.directories = Arc::clone(&self.directories);
        exposure::enter(&self.exposures, &mut self.desired);
        if let Changes::Deferred(until) = changes {
            self.deferred_until = Some(until);
        }
    }

    /// Decides which compose services stay on the current release. Without `images`, every compose
    /// service that might be quarantined does.
    pub fn choose_fallback(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        images: Option<&BTreeMap<String, ImageFact>>,
    ) -> Result<(), Problem> {
        sealed_files::enter(scope, &self.stacks, record, &mut self.desired);
        let mut waits = Waits {
            all: self.deferred_until.clone().map(Wait::Deferred),
            by_service: waits::from_record(scope, record, &self.stacks, &self.desired, images),
        };
        if scope.is_beside_build() {
            // A container that has failed on probation goes back now, although its fix is being built.
            waits.by_service.extend(waits::of_last_failure(record));
        }
        for (key, wait) in &self.held.waits {
            waits.by_service.entry(key.clone()).or_insert_with(|| wait.clone());
        }
        for key in &self.down_and_blocked {
            waits
                .by_service
                .entry(key.clone())
                .or_insert(Wait::Deferred("it is no longer blocked".to_owned()));
        }
        for (key, event) in self.approval.waits.iter().chain(&self.awaiting_tools) {
            waits.by_service.entry(key.clone()).or_insert_with(|| Wait::Deferred(event.clone()));
        }
        if waits.is_empty() {
            self.fallback = None;
        } else if *self.waits() != waits {
            let needs = &|key: &ServiceKey| self.dependencies_of(key);
            let held = held_images::find(scope, &self.desired, record, &waits, needs)?;
            let stacks = self.stacks.with_recorded(record, &waits, |past, wait| {
                // The old image of a build keeps its name, or gets it back in the apply step.
                if held.get(&past.image) == Some(&past.image_id) {
                    return Ok(past.image.clone());
                }
                // The tag may name a newer image by now: one that was pulled before the lease or a
                // check refused it, or one that is too young. Healing then goes by the id.
                let may_have_pulled = scope.service.lease.is_some()
                    || scope.service.asks_approval()
                    || !self.down_and_blocked.is_empty()
                    || record.images.tags.contains_key(&past.image)
                    || !scope.service.policy.planner.image_min_age.is_zero();
                if wait.restores() || may_have_pulled {
                    return recorded_image(scope.cx.clients, &record.images, past);
                }
                Ok(past.image.clone())
            })?;
            stacks.keep_secret(scope.top(), scope.top());
            let mut desired = read_desired(&stacks, scope.service, scope.top(), &self.changes());
            desired.directories = Arc::clone(&self.directories);
            held_images::exempt(&held, &mut desired);
            self.fallback = Some(Fallback { stacks, desired, waits, held });
        }
        Ok(())
    }

    fn changes(&self) -> Changes {
        self.deferred_until.clone().map_or(Changes::Allowed, Changes::Deferred)
    }

    fn held_images(&self) -> HeldImages {
        self.fallback.as_ref().map(|fallback| fallback.held.clone()).unwrap_or_default()
    }

    /// The stacks from which containers are created: with the fallback in place, if there is one.
    pub fn effective_stacks(&self) -> &Stacks {
        self.fallback.as_ref().map_or(&self.stacks, |fallback| &fallback.stacks)
    }

    /// The effective stacks in the planner's terms.
    pub fn effective(&self) -> &Desired {
        self.fallback.as_ref().map_or(&self.desired, |fallback| &fallback.desired)
    }

    /// The compose services that wait, with their reasons.
    pub fn waits(&self) -> &Waits {
        static NONE: Waits = Waits { all: None, by_service: BTreeMap::new() };
        self.fallback.as_ref().map_or(&NONE, |fallback| &fallback.waits)
    }

    /// Returns true if a compose service has nothing to wait for.
    pub fn follows_git(&self, key: &ServiceKey) -> bool {
        self.waits().get(key).is_none()
    }

    /// Returns true if a compose service is rolled back to the current release, or kept there.
    pub fn restores(&self, key: &ServiceKey) -> bool {
        self.waits().by_service.get(key).is_some_and(Wait::restores)
    }

    /// The files that may move to the target.
    pub fn moving(&self) -> Moving {
        match policy::moving(&self.desired, self.waits()) {
            Moving::AllBut(staying) => Moving::AllBut(&staying | &self.held.paths),
            Moving::Nothing => Moving::Nothing,
        }
    }

    /// Finds the files of the stacks that are not yet as the target commit has them.
    pub fn unmoved(&self, scope: RunScope<'_>) -> Result<Unmoved, Problem> {
        scope.cx.worktree.unmoved(scope.name(), self.stacks.paths())
    }

    /// All direct and indirect dependencies of a compose service, also in other stacks.
    pub fn dependencies_of(&self, key: &ServiceKey) -> BTreeSet<ServiceKey> {
        let (depends_on, sharing) = (self.stacks.depends_on(), ties(&self.desired));
        let (mut found, mut open) = (BTreeSet::new(), vec![key.clone()]);
        while let Some(next) = open.pop() {
            if !found.insert(next.clone()) {
                continue;
            }
            let declared = depends_on.get(&next.project).and_then(|all| all.get(&next.service));
            for (name, _) in declared.into_iter().flatten() {
                open.push(ServiceKey::new(&next.project, name));
            }
            for (_, parent) in sharing.get(&next).into_iter().flatten() {
                open.push(parent.clone());
            }
        }
        found.remove(key);
        found
    }

    /// The first dependency of a compose service that is among the `failed`.
    pub fn failed_dependency(
        &self,
        key: &ServiceKey,
        failed: &BTreeMap<ServiceKey, Problem>,
    ) -> Option<ServiceKey> {
        self.dependencies_of(key).into_iter().find(|dependency| failed.contains_key(dependency))
    }
}

/// The version that a compose service has to reach whatever the time: the one to which a rollback goes
/// forward again, or one whose `pre_start` hook has begun and may have migrated data.
fn unfinished<'r>(
    scope: RunScope<'_>,
    record: &'r Record,
    key: &ServiceKey,
) -> Option<&'r ServiceRecord> {
    if scope.is_rollback() {
        return record
            .last_quarantine(key)
            .filter(|entry| !entry.holds())
            .map(|entry| &entry.target);
    }
    let attempt = record.attempt(key).filter(|attempt| !attempt.ended)?;
    let hooks = scope.cx.clients.engine().ok()?.hooks(&key.project).ok()?;
    hooks
        .iter()
        .any(|hook| hook.belongs_to(key) && hook.labels.contains_key(HOOK))
        .then_some(&attempt.goal)
}
