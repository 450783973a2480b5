//! The second half of verifying: what became good must stay so for a while, and the service's own
//! address must answer. Looks only.

use std::collections::BTreeSet;

use super::{Deeds, Run};
use crate::decide::plan::{Action, Lifetime, ServiceKey};
use crate::docker::engine::Container;
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::condition::looping;
use crate::reconcile::preflight::quorum_gate::OwnUrl;
use crate::reconcile::verify::{Subject, Verdict, restarting, soak};

impl Run<'_> {
    /// Looks on for `verify.soak` whether what was made or started stays good, and whether `health.local_url`
    /// answers. An address that never answered before proves nothing by its silence.
    ///
    /// # Errors
    /// When we are asked to stop, or the engine does not answer.
    pub(super) fn soak(&self, deeds: &mut Deeds) -> Result<(), Problem> {
        let (good, started) = Self::made_and_started(deeds);
        let watched: Vec<ServiceKey> = good.iter().cloned().chain(started).collect();
        if watched.is_empty() {
            return Ok(());
        }
        let verify = self.service.verify;
        if !verify.soak.is_zero() {
            let subjects: Vec<Subject> =
                watched.iter().map(|key| self.lasting(key, deeds)).collect();
            let verdicts = soak(self.host, &subjects, verify.soak)?;
            deeds.verdicts.extend(watched.into_iter().zip(verdicts));
        }
        let still_good = good.iter().all(|key| deeds.verdicts.get(key) == Some(&Verdict::Good));
        if !good.is_empty()
            && still_good
            && let OwnUrl::Silent(message) = self.gate.own_url(verify.timeout)?
        {
            let resolution = "look at the logs of the service";
            let bad = Verdict::Bad(Problem::engine(Cause::LocalUrl, message, resolution));
            deeds.verdicts.extend(good.into_iter().map(|key| (key, bad.clone())));
        }
        Ok(())
    }

    /// Finds who restarts over and over though this run did nothing to it: that is never well, whoever made
    /// it. What nobody has recorded yet is told, and recorded all the same: it is what runs. Where
    /// something that it depends on was started a moment ago, it still counts as starting.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub(super) fn find_loops(&self, deeds: &mut Deeds) -> Result<Option<Problem>, Problem> {
        let mut first_seen = None;
        for container in looping(self.host, &deeds.sight.containers)? {
            let key = container.key();
            if deeds.verdicts.contains_key(&key) || self.effective().1.service(&key).is_none() {
                continue;
            }
            let is_new = |other: &ServiceKey| deeds.sight.of(other).any(Container::is_young);
            let has_new_company = self.below(&key).iter().any(is_new);
            // Its code is known between two lives alone, and the same trouble has the same words.
            let problem = restarting(&key.service, &container.name, 0);
            match self.record.service(&key) {
                Some(_) if has_new_company => drop(deeds.verdicts.insert(key, Verdict::Starting)),
                Some(_) => drop(deeds.verdicts.insert(key, Verdict::Bad(problem))),
                None => first_seen = first_seen.or(Some(problem)),
            }
        }
        Ok(first_seen)
    }

    /// What is up and meant to last: of what this run made, or an earlier one that did not see it to be good;
    /// and of what had ended and was started again, which may end again as soon.
    fn made_and_started(deeds: &Deeds) -> (Vec<ServiceKey>, Vec<ServiceKey>) {
        let is_up = |key: &ServiceKey| {
            deeds.verdicts.get(key) == Some(&Verdict::Good) && !deeds.sight.is_completed(key)
        };
        let made = deeds.tried.iter().filter(|action| action.makes()).map(Action::key);
        let made: BTreeSet<ServiceKey> = made.chain(deeds.sight.unproven.iter().cloned()).collect();
        let started =
            deeds.tried.iter().filter(|action| action.starts_again() && !action.restarts());
        let started = started.map(Action::key).filter(|key| !made.contains(key));
        let started = started.filter(is_up).collect();
        (made.into_iter().filter(is_up).collect(), started)
    }

    fn lasting(&self, key: &ServiceKey, deeds: &Deeds) -> Subject {
        let declared = self.effective().1.service(key);
        Subject {
            name: key.service.clone(),
            lifetime: declared.map_or(Lifetime::Lasting, |declared| declared.lifetime),
            is_none: declared.is_some_and(|declared| declared.replicas == 0),
            must_end: false,
            containers: deeds.sight.of(key).map(|container| container.id.clone()).collect(),
            ran_before: deeds.ran_before.clone(),
        }
    }
}
