//! Gathers the *waits* (reasons to keep a compose service or its image on the release) that show
//! only once containers and images are observed. For example, a backup tool has stopped `db`, or a
//! moved tag needs approval. `Target::observe` calls this after each poll. Changes nothing.

use std::collections::BTreeMap;

use super::images::{start_outage, unpulled};
use super::spared;
use super::unmounted::{self, Outlook, Unmounted};
use super::versions::Versions;
use super::{Target, abandoned, needed, predecessors, repaired, tied, unfinished, waits};
use crate::observe::Observation;
use crate::run::scope::RunScope;
use renew_base::problem::Problem;
use renew_core::decide::effective_version::{Decision, WaitList, Waiter, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{
    Action, ContainerFact, Observed, Refusal, ServiceKey, Shared, dropped_by_host, is_change, plan,
    ties,
};
use renew_core::state::Record;

impl Target {
    /// Adds the waits for whoever has stopped a container, for approval, for an engine that
    /// starts nothing, and for removals that a release still needs. The removals come last, since
    /// they depend on all other waits. Wherever only a new image waits, the observation is edited
    /// to show the image of the release.
    pub(super) fn add_observed_waits(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        observation: &mut Observation,
    ) -> Result<(), Problem> {
        // Once in a run, note how far the rollback of each failed compose service has come.
        if self.releases_after_failure.is_none() {
            self.releases_after_failure = Some(waits::releases_after_failure(
                scope,
                record,
                &self.stacks,
                &self.desired,
                observation,
            )?);
        }
        for (key, why) in self.waits_for_stops(observation) {
            self.found_waits.add(Waiter::ComposeService(key), why);
        }
        // Both halves of a rename (`db` to `postgres`) wait together. The new name waits while a
        // person or a backup has stopped the old one, and the old name stays for every wait of the new one.
        let renames = predecessors::renames(scope, &self.stacks, record);
        for (old, new) in &renames {
            if observation.observed.is_in_maintenance(old)
                && let Some(why) = why_stopped(&observation.observed, old)
            {
                self.found_waits.add(Waiter::ComposeService(new.clone()), why);
            }
            self.found_waits.pass_on(new, old);
        }

        // Nobody is asked to approve an image that has failed, so hide such images first.
        let decision = self.decision_for(scope, record, observation);
        let failed = decision.deferred_images().filter(|(_, why)| why.is_failure());
        let images = &mut observation.observed.images;
        unpulled::keep_released(scope, record, failed.map(|(key, _)| key), images)?;
        let exempt = self.exempt(scope, record, &decision)?;
        let Target { stacks, desired, question, found_waits, .. } = self;
        let at = Versions { scope, stacks, desired, observation, exempt };
        self.abandoned = abandoned::guard(&at, record, found_waits)?;
        if let Some(key) = repaired::own_compose_service(&at) {
            found_waits.add(Waiter::ComposeService(key), Why::Repaired);
        }
        for key in refused_removals(&at) {
            found_waits.add(Waiter::ComposeService(key), Why::HostFile);
        }
        let still_spared = spared::review(&at, found_waits);
        // Add the waits for approval.
        question.review(&at, found_waits)?;
        for (waiter, why) in start_outage::waits(&at)? {
            found_waits.add(waiter, why);
        }
        unmounted::review_shared_images(&at, found_waits);
        observation.record.spared_by_upgrade = still_spared;
        // Wherever only a new image waits, show the planner the image of the release.
        let all = self.all_waits(scope, record, Some(observation));
        unpulled::keep_released(scope, record, all.images(), &mut observation.observed.images)?;

        // With all other waits known, keep the removed compose services that an old version needs.
        let decision = self.decision_for(scope, record, observation);
        for (key, why) in needed::removals(&self.stacks, &self.desired, &decision, observation) {
            // If the removal is half of a rename, the new name waits too, or both would run.
            for (_, new) in renames.iter().filter(|(old, _)| *old == key) {
                self.found_waits.add(Waiter::ComposeService(new.clone()), why.clone());
            }
            self.found_waits.add(Waiter::ComposeService(key), why);
        }
        Ok(())
    }

    /// Finds the databases anew that would be deleted with their containers, given all waits. Returns
    /// true if the waits have to be found again for that.
    pub(super) fn find_unmounted(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        observation: &mut Observation,
    ) -> Result<bool, Problem> {
        observation.observed.unmounted.clear();
        let outlook = Outlook {
            stacks: &self.stacks,
            desired: &self.desired,
            effective: self.effective(),
            due: self.actions(observation),
            exempt: self.exempt(scope, record, &self.decision)?,
        };
        let awaited = unmounted::enter(scope, &outlook, observation)?;
        // Searches may end one after the other, and the run plans again when all have.
        let is_still_searching = !awaited.is_empty() && !self.unmounted.awaited.is_empty();
        let has_changed = self.unmounted.data != observation.observed.unmounted;
        self.unmounted = Unmounted { data: observation.observed.unmounted.clone(), awaited };
        Ok(has_changed && !is_still_searching)
    }

    /// Lists the changes that have to wait together with a change whose image `is_missing`.
    pub fn tied_to_pulls(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        observation: &Observation,
        is_missing: impl Fn(&Action) -> bool,
    ) -> Result<Vec<(Waiter, Why)>, Problem> {
        let exempt = self.exempt(scope, record, &self.decision)?;
        let at =
            Versions { scope, stacks: &self.stacks, desired: &self.desired, observation, exempt };
        tied::to_missing_images(&at, is_missing)
    }

    /// The waits that this run has found, together with those that follow from the record (the
    /// state file). Before the first observation, every compose service with a failed version on
    /// record waits, since only its image can tell whether git still asks for that version.
    pub(super) fn all_waits(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        observation: Option<&Observation>,
    ) -> WaitList {
        let mut all = self.found_waits.with(&self.waits_in(scope, record, observation));
        if let Some(observation) = observation {
            self.add_dependents_of_failures(&mut all, observation);
        }
        all
    }

    /// The waits that follow from a record alone, such as a hold after `renew rollback`.
    pub fn waits_in(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        observation: Option<&Observation>,
    ) -> WaitList {
        let images = observation.map(|observation| &observation.observed.images);
        let releases_after_failure = self.releases_after_failure.clone().unwrap_or_default();
        waits::from_record(
            scope,
            record,
            &self.stacks,
            &self.desired,
            &releases_after_failure,
            images,
        )
    }

    /// Which version each compose service is to run, given the waits that are known so far.
    fn decision_for(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        observation: &Observation,
    ) -> Decision {
        Decision::before_plan(
            &self.all_waits(scope, record, Some(observation)),
            &observation.observed,
        )
    }

    /// The compose services that get no further wait, such as for approval: those that go back to
    /// the release, and those that return to a new version because their rollback has failed too.
    fn exempt(
        &self,
        scope: RunScope<'_>,
        record: &Record,
        decision: &Decision,
    ) -> Result<Keys, Problem> {
        let mut exempt: Keys = decision.going_back().cloned().collect();
        if scope.is_rollback() {
            exempt.extend(unfinished::finishing(scope, &self.desired, record)?);
        }
        Ok(exempt)
    }

    /// Adds waits for the compose services that depend on a failed one and have to keep their image
    /// for that reason. If `migrate` has failed with the new image of the application, `web` must
    /// not start with it either.
    fn add_dependents_of_failures(&self, waits: &mut WaitList, observation: &Observation) {
        let decision = Decision::before_plan(waits, &observation.observed);
        for (failed, _) in decision.failures() {
            let Some(old) = observation.record.service(failed) else { continue };
            // The failed one is a one-shot job that now runs again on its old image. That prepares
            // the data for no new version of any dependent, whichever image the dependent uses.
            let migrates_for_old = old.completed && decision.follows_git(failed);
            for (key, recorded) in
                observation.record.services().filter(|(key, _)| decision.follows_git(key))
            {
                let shares_image = recorded.image_id == old.image_id && recorded.image == old.image;
                if !(shares_image || migrates_for_old)
                    || !self.dependencies_of(&key).contains(failed)
                {
                    continue;
                }
                // If git has changed the reference (`web:1` to `web:2`), the whole change waits
                // behind such a job. Otherwise only the image does.
                let is_bumped =
                    self.desired.service(&key).is_some_and(|it| it.image != recorded.image);
                let waiter = if migrates_for_old && is_bumped {
                    Waiter::ComposeService
                } else {
                    Waiter::ImageOf
                };
                waits.add(waiter(key), Why::Dependency(failed.service.clone()));
            }
        }
    }

    /// The changes that wait because a person or a tool, for backups or for putting idle containers
    /// to sleep, has stopped a container.
    ///
    /// They start the old container again, so that container keeps its files. During a backup or a
    /// person's stop its dependents wait too, since they would fail without it, and so do the
    /// containers whose namespace or volumes it needs to start. A sleep has no foreseeable end, and
    /// holds up nothing else.
    fn waits_for_stops(&self, observation: &Observation) -> BTreeMap<ServiceKey, Why> {
        let Observation { observed, record, .. } = observation;
        let mut waiting = BTreeMap::new();
        let existing = observed.containers.iter().map(ContainerFact::key);
        for key in Keys::from_iter(existing.chain(observed.stopped.keys().cloned())) {
            let Some(why) = why_stopped(observed, &key) else { continue };
            if observed.is_in_maintenance(&key) {
                let changing = self.changing_around(observation, &key);
                waiting.extend(changing.into_iter().map(|other| (other, why.clone())));
            }
            // The stopped compose service itself waits if git changes its mounted files.
            let files = self.desired.service(&key).zip(record.service(&key));
            if files.is_some_and(|(declared, recorded)| declared.files != recorded.files) {
                waiting.insert(key, why);
            }
        }
        waiting
    }

    /// The compose services that would get new containers from git, and that either depend on `key`
    /// or are its parents (it uses their namespace or volumes).
    fn changing_around(&self, observation: &Observation, key: &ServiceKey) -> Vec<ServiceKey> {
        let (desired, memory) = (&self.desired, self.stacks.memory(&observation.record));
        let mut parents = ties(desired).remove(key).unwrap_or_default();
        // A tie that only passes restarts on does not make a parent.
        parents.retain(|(shared, _)| *shared != Shared::Restarts);
        let mut changing = Vec::new();
        for action in plan(desired, &memory, &observation.observed) {
            let other = action.key();
            let is_parent = parents.iter().any(|(_, parent)| *parent == other);
            // Replacing a missing container is only healing, but it counts here too, so that the
            // container comes back as recorded and not from git.
            let is_missing = action.makes() && memory.service(&other).is_some();
            if (is_missing || is_change(&action, desired, &memory))
                && (is_parent || self.dependencies_of(&other).contains(key))
            {
                changing.push(other);
            }
        }
        changing
    }
}

/// The compose services that a file on the host has dropped, and whose removal nobody has accepted.
/// They stay in the release, and are healed from it.
fn refused_removals(at: &Versions<'_>) -> Keys {
    let Observation { record, observed, .. } = at.observation;
    let mut refusals = dropped_by_host(at.desired, observed, &record.accepted);
    refusals.retain(|refusal| !record.accepted.contains(&refusal.fingerprint));
    if refusals.is_empty() {
        return Keys::new();
    }
    let is_refused = |action: &&Action| refusals.iter().any(|it| it.is_caused_by(action));
    let mut keys = Keys::from_iter(at.changes(observed).iter().filter(is_refused).map(Action::key));
    // One without a container has no removal to refuse, and would leave the release in silence.
    let all = refusals.iter().flat_map(Refusal::keys);
    keys.extend(all.filter(|key| observed.containers_of(key).next().is_none()));
    keys
}

/// Names the tool or the person that keeps a compose service stopped.
fn why_stopped(observed: &Observed, key: &ServiceKey) -> Option<Why> {
    let by_tool = observed.suspended_by(key).map(|tool| Why::Tool(tool, key.service.clone()));
    by_tool.or_else(|| observed.stopped.contains_key(key).then(|| Why::Stop(key.service.clone())))
}
