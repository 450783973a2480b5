//! The *target* of a run: the state that its containers are to reach. Changes no container.
//!
//! Mostly that is what the newest commit declares. But suppose that a commit changes `web` and
//! gives `db` a new major version, which waits for approval. `web` is to follow git, while `db`
//! must still be healed from the *release*, the version that was last deployed and verified. So a
//! target has git's stacks, a list of *waits* (reasons to stay on the release), and a *fallback*:
//! the same stacks with the recorded definition in place of each compose service that waits.
//!
//! A target is made in two steps, because some waits show only in containers and images:
//!
//! - `Target::resolve` has compose resolve the stacks, and adds the waits that are known
//!   beforehand: an unusable stack, a closed update window, or a quarantine in the *record* (the
//!   state file of the service).
//! - `Target::observe` polls the engine, and adds waits such as a missing approval or a container
//!   that a backup tool has stopped. A new wait gives a new fallback, whose images may not have
//!   been observed yet, so the step repeats until the fallback stays the same.
//!
//! `Target::actions` then plans against git, and replaces the actions of the waiting compose
//! services by actions against the fallback. The submodules find the single reasons, and
//! `decide::effective_version` weighs them.

mod abandoned;
mod approval;
pub mod blocked_starts;
pub mod consent;
pub mod difference;
pub mod fallback;
pub mod files;
mod folders;
pub mod images;
pub mod inherited;
mod jobs;
mod listed_ids;
pub mod lost_state;
mod needed;
pub mod networks;
mod observed_waits;
mod orphans;
pub mod other_services;
pub mod predecessors;
mod repaired;
pub mod roles;
pub mod settings;
pub mod settled;
mod spared;
pub mod stale_copies;
pub mod started_by_hand;
mod tied;
mod unfinished;
pub mod unmounted;
mod versions;
pub mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::images::{suppliers, untracked};
use super::scope::RunScope;
use crate::observe::{Observation, observe};
use crate::preflight::exposure::{self, Exposure};
use crate::preflight::window;
use crate::takeover;
use fallback::Fallback;
use files::lacking_files::{self, LackingFiles};
use files::{encrypted_env, encrypted_files, git_wins, missing_file, reloading, shared_files};
use images::{mounted_images, unpulled};
use renew_base::problem::{Cause, Problem};
use renew_core::config::Service;
use renew_core::decide::effective_version::{Decision, EffectiveVersion, WaitList, Waiter, Why};
use renew_core::decide::needs::{DECLARED, Graph};
use renew_core::decide::plan::{
    Action, Changes, Desired, Observed, ServiceKey, plan, refuse_for, ties,
};
use renew_core::decide::quarantine::Released;
use renew_core::state::Record;
use renew_stacks::source::unmoved::Unmoved;
use renew_stacks::source::worktree::Moving;
use renew_stacks::stack::desired::read_desired;
use renew_stacks::stack::respell::respell;
use renew_stacks::stack::upgrade::upgrade_record;
use renew_stacks::stack::{Stacks, policy};

/// The most polls that `Target::observe` makes before it gives up. Changed ids of mounted images, a
/// new wait, the image of that wait and a database in a container each need one more poll.
const OBSERVATIONS_MAX: usize = 10;

/// The resolved stacks of a service, with their fallback.
pub struct Target {
    /// The entry of renew.json, combined with the `x-renew` settings in its compose files.
    pub service: Arc<Service>,
    /// The folders from which its containers may have been made.
    directories: Arc<BTreeSet<String>>,
    /// The stacks as git declares them.
    pub stacks: Stacks,
    /// `stacks`, reduced to what the planner compares.
    pub desired: Desired,
    /// The stacks with the release in place of each waiting compose service; `None` if none waits.
    pub fallback: Option<Fallback>,
    /// A wait that this run adds here takes effect with the next [`Target::observe`].
    pub found_waits: WaitList,
    /// `found_waits` as of the latest observation, plus the waits that follow from the record.
    pub waits_in_effect: WaitList,
    /// The effective version of each compose service (git's or the release's), given those waits.
    pub decision: Decision,
    /// For each compose service with a failure on record, its release and how far its rollback has
    /// come. This is found once, at the first observation: a rollback that ends during a run must
    /// not begin the next try in the same run.
    releases_after_failure: Option<BTreeMap<ServiceKey, Released>>,
    /// What the run has found out so far about changes that need approval.
    pub question: approval::Question,
    /// The references of the mounted images that a dry run would pull.
    to_be_pulled: BTreeSet<String>,
    /// The files that the host keeps although the target commit has other content for them.
    pub contested: Unmoved,
    /// The written files that are configuration.
    pub git_wins: git_wins::Writers,
    /// The refusals to start a renamed compose service without its data, as of the latest observation.
    abandoned: abandoned::Abandoned,
    /// The databases that would be deleted with their containers, as of the latest observation.
    pub unmounted: unmounted::Unmounted,
    /// Details on changed networks from the latest observation, for the text of a refusal.
    pub network_facts: networks::NetworkFacts,
    /// The files that containers made in another directory would lose, also for that text.
    lacking_files: LackingFiles,
    /// The mounts that give a container access to renew's own directories.
    pub exposures: Vec<Exposure>,
    /// The problem that keeps renew from telling whether an update window is open.
    pub clock_problem: Option<Problem>,
}

impl Target {
    /// Plans the actions that lead from `observation` to this target.
    pub fn actions(&self, observation: &Observation) -> Vec<Action> {
        let memory = self.stacks.memory(&observation.record);
        let mut actions = plan(&self.desired, &memory, &observation.observed);
        actions.iter_mut().for_each(|action| self.add_facts_to(&mut action.detail));
        if let Some(fallback) = &self.fallback {
            actions = fallback.put_off(actions, &self.desired, &memory, observation);
        }
        refuse_for(&mut actions, &self.abandoned.refusals, &self.desired, &memory);
        actions
    }

    /// Extends each description of a refusal in `text` by details that the planner does not have:
    /// how a network differs, and which files a new directory lacks.
    pub fn add_facts_to(&self, text: &mut String) {
        self.network_facts.add_to(text);
        self.lacking_files.add_to(text);
    }

    /// Resolves the stacks of a service, and finds the waits that need no observation. Also
    /// upgrades a `record` that an earlier version of renew wrote, and enters the containers that
    /// renew takes over because it has no record of them.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or a stack does not resolve and has no earlier release.
    pub fn resolve(scope: RunScope<'_>, record: &mut Record) -> Result<Target, Problem> {
        let RunScope { cx, configured: service, .. } = scope;
        // Adds hints to an error: a compose file has moved, or an `.env` is encrypted.
        let explain =
            |problem| encrypted_env::explain(scope, missing_file::explain(scope, record, problem));
        let stacks = Stacks::resolve(service, &cx.resolver, &cx.state, scope.lock, cx.clients);
        let mut stacks = stacks.map_err(explain)?;
        stacks.resolve_error = stacks.resolve_error.map(explain);
        let service = &Arc::new(settings::adopt(scope, &stacks, record));
        let scope = scope.with(service);
        let mut stacks = stacks.with_renamed(service, record, cx.clients, scope.top())?;
        suppliers::enter(scope, &mut stacks, record)?;
        roles::enter(scope, &mut stacks, record)?;
        mounted_images::enter(scope, &mut stacks, record, &BTreeMap::new(), &BTreeSet::new())?;
        if let Some(problem) = stacks.resolve_error.as_ref().filter(|_| record.projects.is_empty())
        {
            return Err(problem.clone());
        }
        // The working tree needs these to recognise tracked files that containers have written.
        cx.worktree.diff().learn_mounts(scope.name(), stacks.writable(), stacks.inputs());
        cx.worktree.diff().learn_consents(scope.name(), &record.accepted);
        let git_wins = git_wins::writers(&stacks, record, scope.top());
        cx.worktree.diff().learn_git_wins(scope.name(), git_wins.keys().cloned().collect());
        let mut target = Target {
            git_wins,
            abandoned: abandoned::Abandoned::default(),
            unmounted: unmounted::Unmounted::default(),
            service: Arc::clone(service),
            directories: folders::with_former(scope, &stacks, record),
            contested: cx.worktree.contested(scope.name()),
            exposures: exposure::exposures(cx, service, &stacks.list),
            stacks,
            desired: Desired::default(),
            fallback: None,
            found_waits: WaitList::default(),
            waits_in_effect: WaitList::default(),
            decision: Decision::default(),
            releases_after_failure: None,
            question: approval::Question::default(),
            network_facts: networks::NetworkFacts::default(),
            lacking_files: LackingFiles::default(),
            clock_problem: None,
            to_be_pulled: BTreeSet::new(),
        };
        // First come the waits of the whole service, which `read_desired` passes to the planner.
        let loss = lost_state::reason(scope)?;
        target.found_waits = waits::of_all(scope, &target.stacks, record, loss.clone());
        target.check_window(scope, record)?;
        // A newer commit is still being downloaded, so this one is out of date.
        if cx.clients.awaits_download.get() && target.found_waits.of_all().is_none() {
            target.wait_as_a_whole(scope, record, &Why::Download);
        }
        target.read_desired(scope);
        jobs::keep_listed(&target.desired, record, &mut target.found_waits);
        target.exempt_unfinished(scope, record)?;
        upgrade_record(cx.git, scope.service, &target.stacks, &target.desired, record)?;
        // An inner run (a rollback, or healing during a build) leaves this to the run that began
        // it. `claim` fails if another stack declares the same compose service.
        if !scope.is_inner() {
            cx.claim(service, &target.stacks)?;
            takeover::take_over(cx, service, &target.stacks, &target.desired, record)?;
            takeover::hand_built::note(cx, service, &target.stacks, record)?;
        }
        lost_state::hold_first_starts(&target.desired, record, loss, &mut target.found_waits);
        // Another version of compose may print an unchanged definition differently.
        respell(cx.clients, record, &target.stacks, &target.desired)?;
        shared_files::review(
            scope,
            &target.stacks,
            &target.desired,
            record,
            &mut target.found_waits,
        )?;
        encrypted_files::enter(scope, &target.stacks, record, &mut target.desired);
        target.choose_fallback(scope, record, None)?;
        Ok(target)
    }

    /// Observes containers and images, as if the `unpulled` tags had not moved in their registries.
    ///
    /// An observation can begin a wait or lift a quarantine. That gives another fallback, which may
    /// have images of its own, so the poll is repeated until the fallback stays the same.
    pub fn observe(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        unpulled: &BTreeSet<String>,
    ) -> Result<Observation, Problem> {
        let RunScope { cx, service, .. } = scope;
        // A wait of the whole service was added after the fallback was chosen.
        if self.found_waits.of_all().is_some() && self.waits().of_all().is_none() {
            self.read_anew(scope, record)?;
        }
        for _ in 0..OBSERVATIONS_MAX {
            let fallback = self.fallback.as_ref().map(|fallback| &fallback.desired);
            let mut observation =
                observe(cx, service, &self.stacks, &self.desired, fallback, record)?;
            let images = &observation.observed.images;
            // The id of a mounted image is part of a definition, so a new id means a new target.
            if mounted_images::enter(scope, &mut self.stacks, record, images, &self.to_be_pulled)? {
                self.read_anew(scope, record)?;
                continue;
            }
            unpulled::keep_images(scope, &self.desired, unpulled, &mut observation)?;
            if scope.is_rollback() {
                // A compose service that the failed change has removed (`absent`) comes back
                // whatever the setting `heal` says, because it counts as a `begun` change.
                let is_removed =
                    |key: &&ServiceKey| record.last_quarantine(key).is_some_and(|it| it.absent);
                observation
                    .observed
                    .begun
                    .extend(self.decision.going_back().filter(is_removed).cloned());
            }
            let fallback = self.fallback.as_mut().map(|it| &mut it.desired);
            orphans::learn(scope, &self.stacks, &observation, &mut self.desired, fallback);
            observation.observed.unmounted.clone_from(&self.unmounted.data);
            observation.observed.free_to_move =
                lacking_files::free_to_move(scope.top(), &self.stacks, &self.desired, &observation);
            untracked::enter(scope, &self.stacks, &mut observation)?;
            self.add_observed_waits(scope, record, &mut observation)?;
            if self.choose_fallback(scope, record, Some(&observation))? {
                continue;
            }
            let keys = reloading::ruled_out(scope, &self.git_wins, &self.desired, &observation)?;
            reloading::recreate(&mut self.desired, &keys);
            self.fallback.iter_mut().for_each(|it| reloading::recreate(&mut it.desired, &keys));
            self.question.enter(&self.decision, &mut observation.record);
            self.network_facts = networks::NetworkFacts::find(
                cx.clients,
                &self.stacks,
                &self.desired,
                &observation,
            )?;
            self.lacking_files =
                LackingFiles::find(scope.top(), &self.stacks, &self.desired, &observation);
            // Outgoing containers are old ones that run beside their successors. If they still
            // serve, a rollback can go back to them.
            let old = observation.outgoing.iter().map(|container| container.key());
            observation.observed.never_stopped =
                old.filter(|key| self.restores(key) && observation.is_still_served(key)).collect();
            // The search goes by the waits, and a refusal makes further changes wait.
            if self.find_unmounted(scope, record, &mut observation)? {
                continue;
            }
            return Ok(observation);
        }
        let message = "its containers or images are different at every look";
        Err(Problem::engine(Cause::NotReached, message, "the next run looks again"))
    }

    /// Lets all changes wait if no update window is open, as may be the case after a long pull. A
    /// window that has opened meanwhile is left to the next run, because nothing was pulled for it.
    pub fn check_window(&mut self, scope: RunScope<'_>, record: &Record) -> Result<(), Problem> {
        if self.found_waits.of_all().is_some() || scope.is_in_window {
            return Ok(());
        }
        let (changes, problem) =
            window::changes(scope.cx.clients, scope.service, &self.stacks, record)?;
        self.clock_problem = problem;
        if let Changes::Deferred(time) = changes {
            self.wait_as_a_whole(scope, record, &Why::Window(time));
        }
        Ok(())
    }

    /// Lets all changes of the service wait. Healing goes on.
    fn wait_as_a_whole(&mut self, scope: RunScope<'_>, record: &Record, why: &Why) {
        // The compose services of a renamed stack have no containers yet, so starting them looks
        // like healing. But they would replace the containers of the old name, so each gets a wait
        // of its own.
        for stack in self.stacks.list.iter().filter(|_| window::is_renamed(scope.service, record)) {
            for (name, _) in stack.model().services() {
                let key = ServiceKey::new(stack.project(), name);
                self.found_waits.add(Waiter::ComposeService(key), why.clone());
            }
        }
        self.found_waits.add(Waiter::All, why.clone());
    }

    /// Exempts the compose services with an `unfinished` change from a wait of the whole service,
    /// by giving each of the others a wait of its own. For example, a window that closes must not
    /// keep `web` on its old version once its `pre_start` hook has begun to migrate data.
    fn exempt_unfinished(&mut self, scope: RunScope<'_>, record: &Record) -> Result<(), Problem> {
        // Nothing is exempt if the target is unreadable, or the run only heals during a build.
        let why = match self.found_waits.of_all() {
            None | Some(Why::Unusable(_)) => return Ok(()),
            Some(Why::Build) if !scope.is_rollback() => return Ok(()),
            Some(why) => why.clone(),
        };
        let finishing = unfinished::finishing(scope, &self.desired, record)?;
        if finishing.is_empty() {
            return Ok(());
        }
        self.found_waits.remove(&Waiter::All, &why);
        let recorded = record.services().map(|(key, _)| key);
        let declared = self.desired.services().map(|(key, _)| key);
        for key in recorded.chain(declared).filter(|key| !finishing.contains(key)) {
            self.found_waits.add(Waiter::ComposeService(key), why.clone());
        }
        self.read_desired(scope);
        Ok(())
    }

    /// Derives `desired` from the stacks, and marks the mounts that expose renew's directories.
    fn read_desired(&mut self, scope: RunScope<'_>) {
        self.desired = self.desired_of(scope, &self.stacks);
        exposure::enter(&self.exposures, &mut self.desired);
    }

    /// Reduces `stacks` (git's or the fallback's) to the planner's input.
    fn desired_of(&self, scope: RunScope<'_>, stacks: &Stacks) -> Desired {
        let mut desired = read_desired(
            scope.cx.config,
            stacks,
            scope.service,
            scope.top(),
            &self.found_waits.changes(),
        );
        desired.directories = Arc::clone(&self.directories);
        desired
    }

    /// Derives the planner's input and the fallback again, after the stacks have changed or the
    /// whole service has begun to wait.
    fn read_anew(&mut self, scope: RunScope<'_>, record: &Record) -> Result<(), Problem> {
        self.read_desired(scope);
        encrypted_files::enter(scope, &self.stacks, record, &mut self.desired);
        self.fallback = None;
        self.choose_fallback(scope, record, None).map(drop)
    }

    /// Decides the effective version of each compose service, and builds the fallback for that
    /// decision. Returns true if the fallback is new, so that its images have to be observed.
    fn choose_fallback(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        observation: Option<&Observation>,
    ) -> Result<bool, Problem> {
        let observed = observation.map(|observation| &observation.observed);
        self.waits_in_effect = self.all_waits(scope, record, observation);
        self.decision =
            Decision::before_plan(&self.waits_in_effect, observed.unwrap_or(&Observed::default()));
        let waits = self.decision.prevailing_waits();
        if waits.is_empty() {
            self.fallback = None;
            return Ok(false);
        }
        // A waiting compose service whose tag has moved is pinned to the image of its release.
        let mut pinned_images =
            self.fallback.as_ref().map(|old| old.pinned_images.clone()).unwrap_or_default();
        let images = observed.map(|observed| &observed.images);
        fallback::pin_images(scope.cx.clients, record, &waits, images, &mut pinned_images)?;
        if self
            .fallback
            .as_ref()
            .is_some_and(|old| old.waits == waits && old.pinned_images == pinned_images)
        {
            return Ok(false);
        }
        let stacks = self.stacks.with_recorded(record, &waits, &pinned_images);
        // The recorded definitions may have old secrets, which output must hide too.
        stacks.keep_secret(scope.top(), scope.top());
        let desired = self.desired_of(scope, &stacks);
        self.fallback =
            Some(Fallback { stacks, desired, waits, pinned_images }.with_recorded_images(record));
        Ok(true)
    }

    /// Returns true if any part of the target waits.
    pub fn has_waits(&self) -> bool {
        self.fallback.is_some() || self.decision.deferred_images().next().is_some()
    }

    /// The stacks from which containers are created: with the fallback in place, if there is one.
    pub fn effective_stacks(&self) -> &Stacks {
        self.fallback.as_ref().map_or(&self.stacks, |fallback| &fallback.stacks)
    }

    /// The effective stacks in the planner's terms.
    pub fn effective(&self) -> &Desired {
        self.fallback.as_ref().map_or(&self.desired, |fallback| &fallback.desired)
    }

    /// The compose services that the planner has to keep on the release, with their reasons.
    pub fn waits(&self) -> &WaitList {
        self.fallback.as_ref().map_or(WaitList::EMPTY, |fallback| &fallback.waits)
    }

    /// Returns true if a compose service has nothing to wait for.
    pub fn follows_git(&self, key: &ServiceKey) -> bool {
        self.decision.follows_git(key)
    }

    /// Returns true if a compose service is rolled back to the current release, or kept there.
    pub fn restores(&self, key: &ServiceKey) -> bool {
        matches!(self.decision.of(key), EffectiveVersion::GoesBack(_))
    }

    /// The same, but only after a failure, and not by a person's order.
    pub fn undoes_failure(&self, key: &ServiceKey) -> bool {
        matches!(self.decision.of(key), EffectiveVersion::GoesBack(why) if why.is_failure())
    }

    /// The files of the working tree that may be updated to the target commit.
    pub fn moving(&self) -> Moving {
        policy::moving(&self.desired, self.waits()).except(self.found_waits.files())
    }

    /// Finds the files of the stacks that are not yet as the target commit has them.
    pub fn unmoved(&self, scope: RunScope<'_>) -> Result<Unmoved, Problem> {
        scope.cx.worktree.unmoved(scope.name(), self.stacks.paths())
    }

    /// The graph of what the compose files state: `depends_on`, and shared namespaces, volumes and
    /// restarts.
    pub fn graph(&self) -> Graph {
        self.stacks.dependencies().with_parents(ties(&self.desired))
    }

    /// All direct and indirect dependencies of a compose service, also in other stacks.
    pub fn dependencies_of(&self, key: &ServiceKey) -> BTreeSet<ServiceKey> {
        self.graph().dependencies_of(key, DECLARED)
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
