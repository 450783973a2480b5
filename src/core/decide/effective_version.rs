//! Says for each compose service which version is in effect, and why.
//!
//! Many things keep git's version from running: a window, an approval, a quarantine, a hold, a young
//! image, a taken port. Each of them only names its reason. [`decide`] weighs the reasons, and the
//! fallback, the tags, the files, the pending changes and the outcome of a run all follow its answer.
//!
//! A run asks three times: before it plans, before it moves files, and at its end. The later answers
//! also know the actions that remain undone.

#[cfg(test)]
mod tests;
pub mod ties;
mod wait_list;
mod why;

use std::collections::{BTreeMap, BTreeSet};

use super::needs::Keys;
use super::plan::{Action, Gist, KeptUntil, Observed, Reason, ServiceKey, Step};

pub use wait_list::{WaitList, Waiter};
pub use why::{SharedFile, Unusable, Why};

/// The version of one compose service. Of two, the one that is listed first prevails.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum EffectiveVersion {
    /// The version of the release. Any other container is replaced.
    GoesBack(Why),
    /// The version of the release, from which it is healed. Running containers are left as they are.
    Stays(Why),
    /// The version of the release, although the plan asks for git's.
    Blocked(Why),
    /// Git's definition and files, on the image that it has.
    KeepsImage(Why),
    /// Git's.
    Follows,
}

/// All that the decision depends on.
pub struct Facts<'a> {
    pub waits: &'a WaitList,
    /// Its images say which are too young, or could not be pulled.
    pub observed: &'a Observed,
    /// The actions that the run leaves undone, and those without a step.
    pub remaining: &'a [Action],
    /// The compose services of which git or a registry has another version than the release.
    pub outdated: &'a Keys,
}

/// The answer for all compose services of a service.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Decision {
    service_wide_wait: Option<EffectiveVersion>,
    /// One for each reason.
    candidates: BTreeMap<ServiceKey, BTreeSet<EffectiveVersion>>,
    /// The compose services that are not settled, and get nothing of git's version.
    pub on_release: Keys,
    /// The compose services that lack a part of git's version.
    pub pending: Keys,
    /// The changes that come by themselves once their wait has ended, each with a detail for people.
    pub deferred: BTreeMap<ServiceKey, String>,
    /// The compose services that have nothing to do but to wait for the age of an image.
    pub awaiting_age: Keys,
}

/// Weighs the facts.
pub fn decide(facts: &Facts<'_>) -> Decision {
    let service_wide_wait = facts.waits.of_all().cloned().map(EffectiveVersion::Stays);
    let mut decision = Decision { service_wide_wait, ..Decision::default() };
    for (waiter, why) in facts.waits.iter() {
        match waiter {
            Waiter::ComposeService(key) => decision.add(key, effect_of(why)),
            // No change may be tried beside the failed image now, so the quarantine holds in full.
            Waiter::ImageOf(key) if why.is_failure() && decision.service_wide_wait.is_some() => {
                decision.add(key, effect_of(why));
            }
            Waiter::ImageOf(key) => decision.add(key, EffectiveVersion::KeepsImage(why.clone())),
            Waiter::All | Waiter::File(_) => {}
        }
    }
    for (key, kept) in facts.observed.images.values().flat_map(|image| &image.kept) {
        let why = match kept.until {
            KeptUntil::Aged(_) => Why::Age,
            KeptUntil::Pulled | KeptUntil::LaterRun => Why::Pull,
        };
        decision.add(key, EffectiveVersion::KeepsImage(why));
        decision.pending.insert(key.clone());
    }
    for action in facts.remaining {
        decision.add_remaining(action, facts);
    }
    decision.pending = &(&decision.pending | &decision.on_release) & facts.outdated;
    decision
}

impl Decision {
    /// The answer before there is a plan.
    pub fn before_plan(waits: &WaitList, observed: &Observed) -> Decision {
        decide(&Facts { waits, observed, remaining: &[], outdated: &Keys::new() })
    }

    /// The version that is in effect for a compose service.
    pub fn of(&self, key: &ServiceKey) -> &EffectiveVersion {
        let own = self
            .candidates
            .get(key)
            .and_then(BTreeSet::first)
            .unwrap_or(&EffectiveVersion::Follows);
        match &self.service_wide_wait {
            Some(service_wide_wait) if own.wait().is_none() => service_wide_wait,
            _ => own,
        }
    }

    /// Returns true if a compose service is planned from git, and not from its release.
    pub fn follows_git(&self, key: &ServiceKey) -> bool {
        self.of(key).wait().is_none()
    }

    /// The compose services that go back to the release, or are kept there.
    pub fn going_back(&self) -> impl Iterator<Item = &ServiceKey> {
        self.candidates.keys().filter(|key| matches!(self.of(key), EffectiveVersion::GoesBack(_)))
    }

    /// The compose services that stay on the release until a person approves a change.
    pub fn awaiting_approval(&self) -> impl Iterator<Item = &ServiceKey> {
        self.candidates
            .keys()
            .filter(|key| matches!(self.of(key), EffectiveVersion::Stays(Why::Approval(_))))
    }

    /// The compose services from which a new image is withheld that may be on this host.
    pub fn deferred_images(&self) -> impl Iterator<Item = (&ServiceKey, &Why)> {
        self.all_candidates().filter_map(|(key, effective)| match effective {
            EffectiveVersion::KeepsImage(why) if !matches!(why, Why::Age | Why::Pull) => {
                Some((key, why))
            }
            _ => None,
        })
    }

    /// The compose services whose target or image has failed, alone or with another.
    pub fn failures(&self) -> impl Iterator<Item = (&ServiceKey, &Why)> {
        self.all_candidates().filter_map(|(key, effective)| {
            let why = effective.why().filter(|why| why.is_failure())?;
            let is_overruled =
                matches!(self.of(key), EffectiveVersion::GoesBack(first) if first != why);
            (!is_overruled).then_some((key, why))
        })
    }

    /// Returns true if the wait is about the whole service, and so about its inactive profiles too.
    pub fn holds_everything(&self) -> bool {
        self.service_wide_wait.is_some()
            || self.all_candidates().any(|(_, it)| it.why().is_some_and(Why::is_hold))
    }

    /// Returns true if a change or an image waits, other than for its age.
    pub fn defers(&self) -> bool {
        !self.deferred.is_empty() || self.deferred_images().next().is_some()
    }

    /// The waits for which compose services are planned from their release: the prevailing one of
    /// each, and that of the whole service.
    pub fn prevailing_waits(&self) -> WaitList {
        let mut waits = WaitList::default();
        if let Some(why) = self.service_wide_wait.as_ref().and_then(EffectiveVersion::wait) {
            waits.add(Waiter::All, why.clone());
        }
        for (key, candidates) in &self.candidates {
            if let Some(why) = candidates.first().and_then(EffectiveVersion::wait) {
                waits.add(Waiter::ComposeService(key.clone()), why.clone());
            }
        }
        waits
    }

    fn all_candidates(&self) -> impl Iterator<Item = (&ServiceKey, &EffectiveVersion)> {
        self.candidates.iter().flat_map(|(key, all)| all.iter().map(move |one| (key, one)))
    }

    fn add(&mut self, key: &ServiceKey, effective: EffectiveVersion) {
        self.candidates.entry(key.clone()).or_default().insert(effective);
    }

    fn add_remaining(&mut self, action: &Action, facts: &Facts<'_>) {
        let key = action.key();
        if let Some(why) = obstacle_to(action) {
            self.add(&key, EffectiveVersion::Blocked(why));
        } else if action.is_idle() {
            if self
                .candidates
                .get(&key)
                .is_some_and(|it| it.contains(&EffectiveVersion::KeepsImage(Why::Age)))
            {
                self.awaiting_age.insert(key);
            }
            return;
        } else if self.follows_git(&key) {
            return;
        }
        if let Some(detail) = self.deferral_of(action, facts) {
            self.deferred.insert(key.clone(), detail);
        }
        self.on_release.insert(key);
    }

    fn deferral_of(&self, action: &Action, facts: &Facts<'_>) -> Option<String> {
        let key = action.key();
        let is_stopped = facts.observed.suspended_by(&key).is_some()
            || facts.observed.stopped.contains_key(&key);
        if action.reason == Reason::Deferred || action.gist == Gist::AwaitsStart && is_stopped {
            return Some(action.detail.clone());
        }
        // The planner says the following whether or not git has a change.
        if !facts.outdated.contains(&key) {
            return None;
        }
        match self.of(&key) {
            EffectiveVersion::Stays(_) if action.reason == Reason::Refused => {
                Some(action.detail.clone())
            }
            EffectiveVersion::GoesBack(Why::Order(_)) => Some("until the next run".to_owned()),
            EffectiveVersion::Blocked(why @ Why::Frozen) => Some(format!("until {why}")),
            _ => None,
        }
    }
}

impl EffectiveVersion {
    pub fn why(&self) -> Option<&Why> {
        match self {
            EffectiveVersion::GoesBack(why)
            | EffectiveVersion::Stays(why)
            | EffectiveVersion::Blocked(why)
            | EffectiveVersion::KeepsImage(why) => Some(why),
            EffectiveVersion::Follows => None,
        }
    }

    /// The reason for planning from the release.
    fn wait(&self) -> Option<&Why> {
        match self {
            EffectiveVersion::GoesBack(why) | EffectiveVersion::Stays(why) => Some(why),
            EffectiveVersion::Blocked(_)
            | EffectiveVersion::KeepsImage(_)
            | EffectiveVersion::Follows => None,
        }
    }
}

/// What a reason has in effect for a compose service that it holds as a whole.
fn effect_of(why: &Why) -> EffectiveVersion {
    use Why::*;
    let effect = match why {
        Hold(_) | Quarantine(_) | Retry(_) | Companion(_) | Order(_) | Restore | FailedFile(_) => {
            EffectiveVersion::GoesBack
        }
        Rename(_) | SharedFile(_) | Unusable(_) | Build | Download | Rollback | Window(_)
        | Pause | Job(_) | LeaseSlot | Down | Approval(_) | Tool(..) | Stop(_) | NeededBy(_)
        | Dependency(_) | StartOutage(_) | EmptyHeir(_) | SharedImage(_) | Repaired
        | Upgrade(_) | HostFile | LostState(_) => EffectiveVersion::Stays,
        MissingImage(_) | Frozen | Obstacle => EffectiveVersion::Blocked,
        Age | Pull => EffectiveVersion::KeepsImage,
    };
    effect(why.clone())
}

/// What a remaining action shows to be in its way.
fn obstacle_to(action: &Action) -> Option<Why> {
    match action.reason {
        _ if action.step != Step::Nothing || action.gist == Gist::AwaitsStart => {
            Some(Why::Obstacle)
        }
        Reason::Held => Some(Why::Frozen),
        // The person who is to build an image needs the files that declare it.
        Reason::NeedsBuild => None,
        reason => reason.puts_off().then_some(Why::Obstacle),
    }
}
