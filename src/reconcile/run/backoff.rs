//! What failed more than once is not tried again in every run: neither images that cannot be had nor
//! containers that do not get good. Another target is tried at once. Changes no container.

use std::collections::{BTreeMap, BTreeSet};

use super::{Deeds, Purpose, Run};
use crate::decide::plan::{Action, Reason, ServiceKey, Step, ties};
use crate::key_text::KeyText;
use crate::problem::{Owner, Problem, Retry, Trouble};
use crate::reconcile::images::Failed;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::Doomed;
use crate::reconcile::preflight::turns::{Turn, turns, unready};
use crate::reconcile::preflight::unset::Unset;
use crate::reconcile::stack::Stack;
use crate::reconcile::verify::Verdict;
use crate::state::{Delay, Delays};
use crate::sys::sha256::sha256;

impl Run<'_> {
    /// Images that are wanted and not pulled yet, and why; then those of them which their registry refuses
    /// for another reason by now. Who undoes does not wait.
    pub(super) fn images_delayed(
        &self,
        wanted: &[Action],
        sight: &Observation,
    ) -> (Failed, Failed) {
        let (known, now) = (&self.record.delays, self.host.clock.now());
        let delayed = |action: &Action| {
            let image = action.image.declared.clone().filter(|_| action.pull)?;
            let problem = known.find("", &image)?.problem(&meant(&image, sight), now)?;
            Some((image, problem))
        };
        let mut unasked = match self.purpose {
            Purpose::Follow => wanted.iter().filter_map(delayed).collect(),
            Purpose::Undo => Failed::new(),
        };
        let refused = overtaken(&mut unasked, |image| self.host.refusal(image));
        (unasked, refused)
    }

    /// Compose services that would be started or made and are not yet, and why. One that fails for want
    /// of another is tried as soon as something is done about that one, which those that are stuck do
    /// not let happen.
    pub(super) fn delayed(
        &self,
        actions: &[Action],
        stuck: &BTreeSet<ServiceKey>,
        sight: &Observation,
    ) -> Doomed {
        if self.purpose == Purpose::Undo || self.record.delays.is_empty() {
            return Doomed::new();
        }
        let now = self.host.clock.now();
        let delayed = |action: &Action| {
            let key = action.key();
            let known = self.record.delays.find(&key.project, &key.service)?;
            let problem = known.problem(&self.would_run(&key, sight), now)?;
            Some((key, problem))
        };
        let mut delayed: Doomed =
            actions.iter().filter(|one| is_tried(one, sight)).filter_map(delayed).collect();
        let acting = actions.iter().filter(|one| one.step != Step::Nothing).map(Action::key);
        let acting: BTreeSet<ServiceKey> = acting.filter(|key| !stuck.contains(key)).collect();
        loop {
            let acts = |other: &ServiceKey| acting.contains(other) && !delayed.contains_key(other);
            let helped = |key: &ServiceKey| self.below(key).iter().any(acts);
            let Some(key) = delayed.keys().find(|key| helped(key)).cloned() else {
                return delayed;
            };
            delayed.remove(&key);
        }
    }

    /// What went bad of that on which a compose service depends.
    pub(super) fn bad_below<'b, T>(
        &self,
        key: &ServiceKey,
        bad: &'b BTreeMap<ServiceKey, T>,
    ) -> Option<&'b ServiceKey> {
        self.below(key).iter().find_map(|other| bad.get_key_value(other)).map(|(key, _)| key)
    }

    /// Everything that a compose service depends on, in other stacks as well. Only asked about what failed.
    pub(super) fn below(&self, key: &ServiceKey) -> BTreeSet<ServiceKey> {
        let (depends_on, ties) = (self.stacks.depends_on(), ties(&self.desired));
        let (mut below, mut left) = (BTreeSet::new(), vec![key.clone()]);
        while let Some(one) = left.pop() {
            let all = depends_on
                .get(&one.project)
                .and_then(|all| all.get(&one.service))
                .into_iter()
                .flatten();
            let own = all.map(|(name, _)| ServiceKey::new(&one.project, name));
            let shared = ties.get(&one).into_iter().flatten().map(|(_, parent)| parent.clone());
            left.extend(own.chain(shared).filter(|one| below.insert(one.clone())));
        }
        below.remove(key);
        below
    }

    /// Who cannot be made, whatever else is done: for want of an image or a variable, or as is known
    /// beforehand.
    pub(super) fn stuck(
        &self,
        actions: &[Action],
        failed: &Failed,
        doomed: &Doomed,
        unset: Option<&Unset>,
    ) -> BTreeSet<ServiceKey> {
        let lost = |action: &&Action| {
            let image = action.image.declared.as_ref().filter(|_| action.pull);
            image.is_some_and(|image| failed.contains_key(image))
        };
        let lost = actions.iter().filter(lost).map(Action::key);
        let unset = unset.into_iter().flat_map(|unset| unset.refused.iter().cloned());
        lost.chain(doomed.keys().cloned()).chain(unset).collect()
    }

    /// What changes hands where these are carried out.
    pub(super) fn turns(&self, sight: &Observation, actions: &[Action]) -> Vec<Turn> {
        let target: &[Stack] = match self.purpose {
            Purpose::Follow => &self.stacks.list,
            Purpose::Undo => &[],
        };
        turns(&self.effective().0.list, target, sight, actions)
    }

    /// Who keeps what another one is to have that is not made in this run. Nothing else waits for them.
    pub(super) fn keepers(&self, turns: &[Turn]) -> Doomed {
        let turns: Vec<Turn> = turns.iter().filter(|turn| turn.taker_waits).cloned().collect();
        let takers = turns.iter().map(|turn| turn.taker.clone()).collect();
        unready(&turns, &takers)
    }

    /// Who waits for the other half of a hand-over, which cannot happen now. What is in force comes back
    /// whatever else can be done.
    pub(super) fn unready(
        &self,
        turns: &[Turn],
        stuck: &BTreeSet<ServiceKey>,
        delayed: &Doomed,
    ) -> Doomed {
        let stuck = stuck.iter().chain(delayed.keys()).cloned().collect();
        match self.purpose {
            Purpose::Follow => {
                let turns: Vec<Turn> =
                    turns.iter().filter(|turn| !turn.taker_waits).cloned().collect();
                unready(&turns, &stuck)
            }
            Purpose::Undo => Doomed::new(),
        }
    }

    /// Until when what was not tried is left alone.
    pub(super) fn note_delays(&self, unasked: &Failed, delayed: &Doomed, notes: &mut Vec<String>) {
        let images = unasked.keys().map(|image| ("", image.as_str()));
        let services = delayed.keys().map(|key| (key.project.as_str(), key.service.as_str()));
        let known = images.chain(services).filter_map(|(p, name)| self.record.delays.find(p, name));
        notes.extend(known.map(|delay| delay.note(self.service.name.as_str())));
    }

    /// What would run of a compose service, in one word: all that makes a difference to whether it gets
    /// good.
    fn would_run(&self, key: &ServiceKey, sight: &Observation) -> String {
        let declared = self.effective().1.service(key);
        let image = declared.and_then(|one| sight.observed.images.get(&one.image));
        let id = image.and_then(|image| image.local_id.as_ref());
        let parts = declared.map(|one| Tried {
            definition: &one.definition,
            files: &one.files,
            env: one.env.as_deref(),
            replicas: one.replicas,
        });
        tried_hash(parts, id.map(String::as_str))
    }

    /// What is put off from now on: what failed in this run, and what it did not get to again. All else
    /// is forgotten. A look at what an earlier run made is no try.
    pub(super) fn delays(&self, deeds: &Deeds, actions: &[Action]) -> Delays {
        let (known, now) = (&self.record.delays, self.host.clock.now());
        let mut delays = Vec::new();
        let asked = deeds.failed.iter().filter(|(_, one)| one.cause.retry() != Retry::NextRun);
        for (image, problem) in asked {
            let before = known.find("", image);
            let stopped = problem.trouble == Trouble::Interrupted;
            let delay = match stopped || deeds.unasked.contains_key(image) {
                true => before.cloned(),
                false => {
                    let meant = meant(image, &deeds.sight);
                    Some(Delay::after(before, ("", image), &meant, problem, now))
                }
            };
            delays.extend(delay);
        }
        let tried: BTreeSet<ServiceKey> = deeds.tried.iter().map(Action::key).collect();
        // It may have failed for want of what has just begun to come up.
        let lacks =
            |other: &ServiceKey| deeds.verdicts.get(other).is_some_and(|v| *v != Verdict::Good);
        let waits = |key: &ServiceKey| self.below(key).iter().any(lacks);
        for action in actions.iter().filter(|one| is_tried(one, &deeds.sight)) {
            let key = action.key();
            let before = known.find(&key.project, &key.service);
            let delay = match deeds.verdicts.get(&key) {
                // The engine refuses at once, and nothing stops for it.
                Some(Verdict::Bad(problem))
                    if action.starts_again() && problem.cause.retry() == Retry::NextStart =>
                {
                    None
                }
                Some(Verdict::Bad(problem))
                    if tried.contains(&key) && is_its_own(problem) && !waits(&key) =>
                {
                    let would_run = self.would_run(&key, &deeds.sight);
                    Some(Delay::after(
                        before,
                        (&key.project, &key.service),
                        &would_run,
                        problem,
                        now,
                    ))
                }
                Some(Verdict::Good | Verdict::Starting) => None,
                Some(Verdict::Bad(_)) | None => {
                    // Of another target it says nothing.
                    let same =
                        |known: &&Delay| known.has_target(&self.would_run(&key, &deeds.sight));
                    before.filter(same).cloned()
                }
            };
            delays.extend(delay);
        }
        Delays(delays)
    }
}

/// Takes out of what failed before what would fail for another reason `now`, and returns that.
fn overtaken(before: &mut Failed, now: impl Fn(&str) -> Option<Problem>) -> Failed {
    let mut others = Failed::new();
    before.retain(|image, known| {
        if known.cause.retry() != Retry::OnAnswer {
            return true;
        }
        let other = now(image).filter(|now| now.cause != known.cause);
        let stays = other.is_none();
        others.extend(other.map(|other| (image.clone(), other)));
        stays
    });
    others
}

/// Whether it is a failure of what was tried, and not of what it was tried with: renew's own files, or
/// an engine that does not answer.
fn is_its_own(problem: &Problem) -> bool {
    problem.trouble == Trouble::Engine && problem.cause.owner() != Owner::Engine
}

/// Whether an action is one that is put off once it has failed: not one that only follows another.
fn is_tried(action: &Action, sight: &Observation) -> bool {
    let follows = action.reason == Reason::Dependent && !sight.has_lost_a_network(&action.key());
    (action.makes() || action.starts_again()) && !follows
}

/// What the registry has under this name, if that is known.
fn meant(image: &str, sight: &Observation) -> String {
    let fact = sight.observed.images.get(image);
    fact.and_then(|fact| fact.meant.clone()).unwrap_or_default()
}

/// The parts of a compose service that decide whether another try can end differently.
struct Tried<'a> {
    definition: &'a str,
    files: &'a std::collections::BTreeMap<String, String>,
    env: Option<&'a str>,
    replicas: u32,
}

impl KeyText for Tried<'_> {
    fn key_text(&self) -> String {
        let Tried { definition, files, env, replicas } = self;
        format!("({}, {}, {}, {replicas})", definition.key_text(), files.key_text(), env.key_text())
    }
}

/// Returns the hash under which a back-off is stored.
fn tried_hash(tried: Option<Tried<'_>>, image_id: Option<&str>) -> String {
    sha256(&format!("{} {}", tried.key_text(), image_id.key_text()))
}

#[cfg(test)]
mod tests {
    use super::{Failed, Tried, overtaken, tried_hash};
    use crate::problem::{Cause, Problem};

    #[test]
    fn the_stored_hash_of_a_try_is_pinned() {
        let files = [("a".to_owned(), "1".to_owned())].into();
        let tried = Tried { definition: "d", files: &files, env: None, replicas: 2 };
        assert_eq!(
            tried_hash(Some(tried), Some("i")),
            "b6a8e9a8f881784d638c2d1358dac3d36da605ad093a29947db987fdf457088a"
        );
    }

    #[test]
    fn what_a_registry_says_now_counts_more_than_what_failed_before() {
        let problem = |reason, message: &str| Problem::engine(reason, message, "wait");
        let mut before = Failed::new();
        for image in ["gone:1", "down:1", "known:1"] {
            before.insert(image.to_owned(), problem(Cause::PullNetwork, "as it was"));
        }
        let others = overtaken(&mut before, |image| match image {
            "gone:1" => Some(problem(Cause::ImageNotFound, "no such tag")),
            "known:1" => Some(problem(Cause::PullNetwork, "in other words")),
            _ => None,
        });
        assert_eq!(
            others.into_iter().collect::<Vec<_>>(),
            [("gone:1".to_owned(), problem(Cause::ImageNotFound, "no such tag"))]
        );
        assert_eq!(before.keys().collect::<Vec<_>>(), ["down:1", "known:1"]);
        assert!(before.values().all(|known| known.message == "as it was"), "word for word");
    }
}
