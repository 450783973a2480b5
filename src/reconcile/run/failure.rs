//! What of a run went bad: whether a verdict is evidence against the target, what is undone together,
//! and until when a cause that may pass is waited for. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{Deeds, Purpose, Run};
use crate::config::value::choice::OnFailure;
use crate::decide::backoff::CHANGE;
use crate::decide::plan::{Action, Lifetime, ServiceKey, Wait, is_change};
use crate::problem::{Blame, Cause, Problem, Trouble};
use crate::reconcile::observe::Observation;
use crate::reconcile::observe::engine_outage::{SETTLING, was_there_since};
use crate::reconcile::preflight::turns::bound_to;
use crate::reconcile::record::goal;
use crate::reconcile::verify::Verdict;
use crate::secrets::hide;
use crate::state::{Quarantine, Record, ServiceRecord};

/// A change that was cut off so often counts as failed.
const CUT_OFF_MAX: u32 = 3;

/// How often a change that failed for a cause which can be seen is tried as soon as that is gone.
const SEEN_TRIES_MAX: u32 = 3;

/// A change that is to be undone.
pub(super) struct Failure {
    /// What went wrong in whom.
    bad: BTreeMap<ServiceKey, Problem>,
    /// What was good and goes back with it.
    with: BTreeSet<ServiceKey>,
}

impl Run<'_> {
    /// What of the changes of this run is to be undone, if anything is. A run that only heals undoes
    /// nothing, nor does one without an earlier release.
    pub(super) fn failure(&self, deeds: &Deeds) -> Option<Failure> {
        if self.purpose == Purpose::Undo || self.record.projects.is_empty() {
            return None;
        }
        let changed = self.changed(deeds);
        // A migration cannot be taken back: what was written for stays. A server that ended with 0
        // is none.
        let migrates = |key: &ServiceKey| {
            let declared = self.desired.service(key);
            declared.is_some_and(|one| one.lifetime == Lifetime::OneShot)
                && deeds.sight.is_completed(key)
        };
        let migrated = changed.iter().any(|(key, made)| *made && migrates(key));
        let wants_back = |key: &ServiceKey| match self.on_failure(&key.service) {
            Some(OnFailure::Keep) => false,
            Some(OnFailure::Rollback) => true,
            None => !migrated,
        };
        let goes_back = |key: &&ServiceKey| wants_back(key) && self.can_go_back(key);
        let bad: BTreeMap<ServiceKey, Problem> = changed
            .keys()
            .filter(goes_back)
            .filter_map(|key| match deeds.verdicts.get(key) {
                Some(Verdict::Bad(problem)) => Some((key.clone(), problem.clone())),
                _ => None,
            })
            .filter(|(_, problem)| problem.cause.blame() != Blame::Disturbed)
            .filter(|(key, _)| !self.is_in_force(key, deeds))
            .filter(|(key, problem)| problem.cause.speaks_against_target() || is_down(key, deeds))
            .collect();
        if bad.is_empty() {
            return None;
        }
        // What went bad with something that it depends on says nothing about its own target.
        let (led, bad): (BTreeMap<ServiceKey, Problem>, BTreeMap<ServiceKey, Problem>) =
            bad.clone().into_iter().partition(|(key, _)| self.bad_below(key, &bad).is_some());
        // What was not reached waits as well: it was meant to come with what failed. But what only was
        // refused is the trouble of those alone that need it.
        let is_moved =
            |key: &ServiceKey| self.stacks.renamed.iter().any(|one| one.to == key.project);
        let went_bad = bad.values().any(|problem| problem.cause.blame() == Blame::Change)
            || bad.keys().any(is_moved);
        let refused: BTreeSet<ServiceKey> = bad.keys().cloned().collect();
        let bound = bound_to(&refused, &self.stacks.depends_on(), &deeds.turns);
        let with = changed.keys().filter(goes_back).filter(|key| went_bad || bound.contains(*key));
        let with = with.filter(|key| !deeds.sight.is_completed(key) && !bad.contains_key(*key));
        let with = with.cloned().chain(led.into_keys());
        Some(Failure { with: with.collect(), bad })
    }

    /// Whether it is known how a compose service was made before: else nobody can make it so again.
    fn can_go_back(&self, key: &ServiceKey) -> bool {
        self.record.service(key).is_none_or(ServiceRecord::is_known)
    }

    /// Whose target this run brought, or found brought by a run that was killed before it could see
    /// what became of it; and whether containers were made for it.
    pub(super) fn changed(&self, deeds: &Deeds) -> BTreeMap<ServiceKey, bool> {
        let meant = deeds.tried.iter().chain(&deeds.put_off);
        let tried = meant.filter(|action| self.changes(action, deeds));
        let mut changed: BTreeMap<ServiceKey, bool> =
            tried.map(|action| (action.key(), action.makes())).collect();
        if !self.record.projects.is_empty() {
            let found = deeds.sight.unproven.iter().filter(|key| !self.restores(key));
            // What became of others was seen, and decided upon.
            let open =
                |key: &&ServiceKey| self.record.attempt(key).is_some_and(|attempt| !attempt.ended);
            let found = found.filter(open).filter(|key| {
                let is = deeds.sight.record.service(key);
                !self.recorded(key).zip(is).is_some_and(|(was, is)| is.runs_as(&was))
            });
            changed.extend(found.map(|key| (key.clone(), true)));
        }
        changed
    }

    /// What is in force of a compose service, as compose reads it now.
    fn recorded(&self, key: &ServiceKey) -> Option<ServiceRecord> {
        let past = self.record.service(key)?;
        let reading = self.stacks.reading(key, past);
        Some(ServiceRecord { definition_sha256: reading, ..past.clone() })
    }

    /// Whether an action brings something of the target into force, instead of keeping up what is: also
    /// one that only makes what is missing, if it is made otherwise than it was. Of those that wait
    /// nothing does.
    pub(super) fn changes(&self, action: &Action, deeds: &Deeds) -> bool {
        let key = action.key();
        if self.in_force.as_ref().is_some_and(|kept| kept.waits.get(&key).is_some()) {
            return false;
        }
        let Some(past) = self.recorded(&key) else {
            return is_change(action, &self.desired, &self.stacks.memory(&self.record));
        };
        let target = || self.target_of(&key, Some(action), deeds);
        is_change(action, &self.desired, &self.stacks.memory(&self.record))
            || action.makes() && target().is_some_and(|target| !target.runs_as(&past))
    }

    /// Whether what was tried is what is in force already: somebody changed it by hand, or git wants
    /// more containers of it. There is nothing else to go back to.
    fn is_in_force(&self, key: &ServiceKey, deeds: &Deeds) -> bool {
        let tried = deeds.tried.iter().find(|action| action.belongs_to(key));
        let target = tried.and_then(|action| self.target_of(key, Some(action), deeds));
        target.zip(self.recorded(key)).is_some_and(|(target, past)| target.runs_as(&past))
    }

    /// The same for changes that were cut off too often to be tried once more.
    pub(super) fn cut_off(&self, todo: &[Action]) -> Option<Failure> {
        if self.purpose == Purpose::Undo || self.record.projects.is_empty() {
            return None;
        }
        let often = |action: &&Action| {
            let attempt = self.record.attempt(&action.key());
            let known = self.record.projects.get(&action.project);
            action.makes()
                && known.is_some()
                && attempt.is_some_and(|one| !one.ended && one.cuts() >= CUT_OFF_MAX)
                && self.on_failure(&action.compose_service) != Some(OnFailure::Keep)
        };
        let problem = |name: &str| {
            Problem::engine(
                Cause::CutOff,
                format!(
                    "the change of {name} was cut off {CUT_OFF_MAX} times before it was through"
                ),
                "look what ends renew or compose meanwhile (`journalctl -k` tells of memory)",
            )
        };
        let bad: BTreeMap<ServiceKey, Problem> = todo
            .iter()
            .filter(often)
            .map(|action| (action.key(), problem(&action.compose_service)))
            .collect();
        (!bad.is_empty()).then(|| Failure { bad, with: BTreeSet::new() })
    }

    /// Whether a compose service is kept on, or put back to, what is in force.
    pub(super) fn restores(&self, key: &ServiceKey) -> bool {
        let waits = self.in_force.as_ref().map(|kept| &kept.waits.by_service);
        waits.and_then(|waits| waits.get(key)).is_some_and(Wait::restores)
    }

    pub(super) fn on_failure(&self, compose_service: &str) -> Option<OnFailure> {
        self.service.for_compose_service(compose_service).on_failure
    }

    /// The record with what failed in it, so that the next plan puts back what was in force.
    pub(super) fn condemned(&self, failure: &Failure, deeds: &Deeds) -> Record {
        let mut record = self.record.clone();
        let now = self.host.clock.now();
        let first = failure.bad.iter().next();
        for key in failure.bad.keys().chain(&failure.with) {
            let tried = deeds.tried.iter().find(|action| action.belongs_to(key));
            let own = failure.bad.get(key);
            let cause = self.bad_below(key, &failure.bad).or(first.map(|(key, _)| key));
            let Some((reason, message)) = own
                .or(cause.and_then(|cause| failure.bad.get(cause)))
                .map(|p| (p.cause.to_string(), hide(&p.message)))
            else {
                continue;
            };
            let mut failed = Quarantine {
                target: self.target_of(key, tried, deeds).unwrap_or_default(),
                absent: self.desired.service(key).is_none(),
                commit: self.cx.target.id.clone(),
                since: now,
                reason,
                message,
                with: cause.filter(|_| own.is_none()).cloned(),
                until: None,
                tries: 1,
                checked_locally: false,
            };
            let is_doubtful = || tried.is_none() && self.engine_is_new();
            if own.is_some_and(|problem| !problem.cause.speaks_against_target() || is_doubtful()) {
                failed.tries = self.tried_before(key, &failed.target) + 1;
                failed.until = Some(now + CHANGE.after(failed.tries));
                // What is seen now will be seen before the next try. Not without end: something may come
                // only when the old container goes.
                failed.checked_locally = failed.tries <= SEEN_TRIES_MAX
                    && tried.is_some_and(|action| self.is_seen(action, &deeds.sight));
            }
            record.quarantine(key, failed);
            if let Some(attempts) = record.attempts.get_mut(&key.project) {
                attempts.remove(&key.service);
            }
        }
        record.attempts.retain(|_, services| !services.is_empty());
        record.went_back = true;
        record
    }

    /// Whether the engine has started all containers at once not long ago. What went bad then without being
    /// touched by this run may be good the next time.
    fn engine_is_new(&self) -> bool {
        let now = self.host.clock.now();
        let engine = self.host.engine();
        let was_there = engine.and_then(|engine| was_there_since(engine, now - SETTLING, now));
        was_there.is_ok_and(|was_there| !was_there)
    }

    /// What a compose service was to become, with the image it got or would have got.
    fn target_of(
        &self,
        key: &ServiceKey,
        tried: Option<&Action>,
        deeds: &Deeds,
    ) -> Option<ServiceRecord> {
        let declared = self.desired.service(key)?;
        let attempt = self.record.attempt(key);
        let made = || {
            goal(
                &self.stacks,
                &self.desired,
                &deeds.sight.record,
                tried?,
                &super::Unmoved::default(),
            )
        };
        let goal = made().or_else(|| attempt.map(|one| one.goal.clone()))?;
        let image = deeds.sight.observed.images.get(&declared.image);
        let id = image.and_then(|image| image.local_id.clone()).unwrap_or_default();
        let digests = image.map(|image| image.digests.clone()).unwrap_or_default();
        Some(ServiceRecord {
            image_id: id,
            image_digests: digests,
            files: declared.files.clone(),
            ..goal
        })
    }

    /// Whether the cause that keeps something from being made can be seen beforehand.
    fn is_seen(&self, action: &Action, sight: &Observation) -> bool {
        self.doomed(sight, std::slice::from_ref(action)).is_ok_and(|doomed| !doomed.is_empty())
    }

    fn tried_before(&self, key: &ServiceKey, target: &ServiceRecord) -> u32 {
        let all = self
            .record
            .quarantine
            .get(&key.project)
            .and_then(|services| services.get(&key.service));
        let same = all.into_iter().flatten().find(|one| one.target.runs_as(target));
        same.map_or(0, |one| one.tries)
    }
}

/// Whether nothing of it runs any more.
fn is_down(key: &ServiceKey, deeds: &Deeds) -> bool {
    use crate::docker::engine::State;
    let runs = |state: &State| matches!(state, State::Running | State::Paused);
    !deeds.sight.of(key).any(|container| runs(&container.state))
}

impl Failure {
    /// What went wrong, as the run ends with it.
    pub(super) fn problem(&self) -> Option<Problem> {
        let mut problem = self.bad.values().next()?.clone();
        problem.trouble = Trouble::Engine;
        Some(problem)
    }

    /// Who went bad, and who goes back with them, for the log.
    pub(super) fn words(&self) -> String {
        let names = |keys: Vec<&ServiceKey>| {
            keys.into_iter().map(|key| key.service.as_str()).collect::<Vec<_>>().join(", ")
        };
        let bad = names(self.bad.keys().collect());
        match names(self.with.iter().collect()) {
            with if with.is_empty() => format!("{bad} went bad"),
            with => format!("{bad} went bad, {with} came with it"),
        }
    }

    /// Whose change is undone.
    pub(super) fn names(&self) -> Vec<&str> {
        self.bad.keys().chain(&self.with).map(|key| key.service.as_str()).collect()
    }
}
