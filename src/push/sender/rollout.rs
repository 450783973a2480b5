//! The order in which hosts get a push: one first, then batches, and none after one that is not good.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::delivery::{DeliveryEnd, Errand, HostDelivery};
use super::fleet::Fleet;
use super::self_update::{self, UpdateEnd};
use super::upkeep::{FleetMember, RosterGap, for_each_host};
use renew_base::problem::Cause;
use renew_base::sys::threads::mutex::locked;
use renew_core::decide::plan::Reason;
use renew_reconcile::Outcome;

/// An errand for several hosts.
pub struct Rollout<'a> {
    /// The fleet.
    pub fleet: &'a Fleet,
    /// The request.
    pub errand: Errand<'a>,
    /// The id of the run, the same on all hosts.
    pub run: &'a str,
    /// The number of hosts at a time, after the first.
    pub batch: usize,
    /// Time for which a host that stopped answering is asked again.
    pub patience: Duration,
    /// True if a host updates renew itself after a good run.
    pub includes_self: bool,
    /// The origin of the list of hosts.
    pub choice: HostChoice<'a>,
    /// The id of the run of each host that has been asked, for the case of an interruption.
    pub asked: Arc<Mutex<BTreeMap<String, String>>>,
}

/// The ways to choose the hosts of a rollout.
#[derive(Debug, Clone, Copy)]
pub enum HostChoice<'a> {
    /// The operator has named each.
    Named,
    /// All of the fleet. One that takes no pushes, or was removed meanwhile, is passed over.
    All(&'a RosterGap),
}

impl HostChoice<'_> {
    /// Returns true if this result only shows that the host is not among the chosen ones.
    pub fn passes_over(self, result: &HostResult) -> bool {
        let (HostChoice::All(gap), Some(DeliveryEnd::Untouched(problem))) = (self, &result.end)
        else {
            return false;
        };
        let is_gone = matches!(problem.cause, Cause::CertificateRevoked | Cause::Unreachable);
        problem.cause == Cause::PushOff || is_gone && gap.removed.contains(&result.name)
    }
}

/// The part of one host in a rollout.
#[derive(Debug, Clone)]
pub struct HostResult {
    /// The host.
    pub name: String,
    /// The end of its errand; `None` if the rollout stopped before it.
    pub end: Option<DeliveryEnd>,
    /// The size of its pack, in bytes.
    pub pack_bytes: Option<u64>,
    /// The end of its self-update, if one was ordered.
    pub update: Option<UpdateEnd>,
}

/// The meaning of a host's result for the hosts after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Signal {
    /// The commit runs there and is good.
    Proven,
    /// The host has put the change off on purpose, so it shows nothing about the commit.
    Untried,
    /// The rollout has to stop.
    Bad,
}

impl Rollout<'_> {
    /// Takes the errand to the hosts. A plan changes nothing, so all of them are asked at once.
    pub fn carry_out(&self, names: &[String]) -> Vec<HostResult> {
        match self.errand {
            Errand::Deploy(_) => {
                let mut results =
                    in_batches(names, self.batch, self.choice, |batch| self.deploy_batch(batch));
                if self.includes_self {
                    self.update_in_turn(&mut results);
                }
                results
            }
            Errand::Plan(_)
            | Errand::Rollback(_)
            | Errand::Follow(_)
            | Errand::Remedy(_)
            | Errand::Recall => self.deliver_all(names, self.run),
        }
    }

    /// A batch may have more hosts than their lease has slots. Those that found none get another run,
    /// for as long as the others are good and their number falls.
    fn deploy_batch(&self, names: &[String]) -> Vec<HostResult> {
        let (mut results, mut n_asked) = (self.deliver_all(names, self.run), names.len());
        for round in 2..=names.len() {
            let bad: Vec<_> =
                results.iter_mut().filter(|one| signal(one, self.choice) == Signal::Bad).collect();
            if bad.len() == n_asked || !bad.iter().all(|result| lacked_slot(result)) {
                break;
            }
            let waiting: Vec<String> = bad.iter().map(|result| result.name.clone()).collect();
            let repeated = self.deliver_all(&waiting, &format!("{}-{round}", self.run));
            for (result, again) in bad.into_iter().zip(repeated) {
                // The first answer stands if this request is lost: that host has taken the commit.
                if !matches!(again.end, Some(DeliveryEnd::Untouched(_))) {
                    result.end = again.end;
                }
            }
            n_asked = waiting.len();
        }
        results
    }

    /// Updates renew on the hosts that had a good run, once all have the application. One at a time,
    /// as the lease of self-updates allows, and none after one that speaks against the version.
    fn update_in_turn(&self, results: &mut [HostResult]) {
        for result in
            results.iter_mut().filter(|result| signal(result, self.choice) == Signal::Proven)
        {
            let host = FleetMember { fleet: self.fleet, name: &result.name };
            let end = result.update.insert(self_update::carry_out(host, self.patience));
            if end.version().is_err_and(|problem| problem.cause != Cause::UpdateOff) {
                break;
            }
        }
    }

    fn deliver_all(&self, names: &[String], run: &str) -> Vec<HostResult> {
        for_each_host(self.fleet, names, |host| self.deliver(host, run))
    }

    fn deliver(&self, host: FleetMember<'_>, run: &str) -> HostResult {
        let Rollout { errand, patience, .. } = *self;
        let mut delivery = HostDelivery { host, errand, run, patience, pack_bytes: None };
        locked(&self.asked).insert(host.name.to_owned(), run.to_owned());
        let end = delivery.carry_out();
        HostResult {
            end: Some(end),
            pack_bytes: delivery.pack_bytes,
            ..HostResult::untried(host.name)
        }
    }
}

impl HostResult {
    fn untried(name: &str) -> HostResult {
        HostResult { name: name.to_owned(), end: None, pack_bytes: None, update: None }
    }
}

fn in_batches(
    mut waiting: &[String],
    batch: usize,
    choice: HostChoice<'_>,
    mut deliver: impl FnMut(&[String]) -> Vec<HostResult>,
) -> Vec<HostResult> {
    let mut results = Vec::new();
    while !waiting.is_empty() && results.iter().all(|result| signal(result, choice) != Signal::Bad)
    {
        let size = next_batch(results.iter().map(|result| signal(result, choice)), batch);
        let (next, rest) = waiting.split_at(size.min(waiting.len()));
        results.extend(deliver(next));
        waiting = rest;
    }
    results.extend(waiting.iter().map(|name| HostResult::untried(name)));
    results
}

/// The number of hosts that go next, after those with these `signals`.
fn next_batch(mut signals: impl Iterator<Item = Signal>, batch: usize) -> usize {
    if signals.any(|signal| signal == Signal::Proven) { batch.max(1) } else { 1 }
}

/// The number of hosts that a push with these `plans` has reached when the one at `index` has its turn.
pub fn n_reached(plans: &[HostResult], batch: usize, index: usize) -> usize {
    let mut reached = 0;
    while reached <= index {
        reached += next_batch(plans.iter().take(reached).map(foreseen_signal), batch);
    }
    reached.min(plans.len())
}

/// The signal of a host that does as it has planned. A plan is for all hosts, so none stops the others.
fn foreseen_signal(plan: &HostResult) -> Signal {
    let Some(DeliveryEnd::Answered(answer)) = &plan.end else { return Signal::Untried };
    let services = answer.document["services"].as_array().into_iter().flatten();
    let actions = services.filter_map(|service| service["actions"].as_array()).flatten();
    let mut reasons = actions.filter_map(|action| action["reason"].as_str()?.parse().ok());
    if reasons.any(Reason::stays) { Signal::Untried } else { Signal::Proven }
}

fn signal(result: &HostResult, choice: HostChoice<'_>) -> Signal {
    if choice.passes_over(result) {
        return Signal::Untried;
    }
    let Some(DeliveryEnd::Answered(answer)) = &result.end else { return Signal::Bad };
    match answer.document["result"].as_str().unwrap_or_default().parse() {
        _ if answer.status != 200 => Signal::Bad,
        Ok(Outcome::Ok | Outcome::Changed) => Signal::Proven,
        Ok(Outcome::Deferred | Outcome::Held | Outcome::Paused | Outcome::Observed) => {
            Signal::Untried
        }
        Ok(_) | Err(()) => Signal::Bad,
    }
}

fn lacked_slot(result: &HostResult) -> bool {
    let Some(DeliveryEnd::Answered(answer)) = &result.end else { return false };
    answer.document["result"] == Outcome::Refused.name()
        && answer.error().is_some_and(|problem| problem.cause == Cause::LeaseTaken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::push::sender::link::HostAnswer;

    /// Each host answers with its name as the result.
    fn answer(name: &str) -> HostResult {
        let answer = HostAnswer { status: 200, document: serde_json::json!({ "result": name }) };
        HostResult { end: Some(DeliveryEnd::Answered(answer)), ..HostResult::untried(name) }
    }

    #[test]
    fn a_plan_has_the_batches_of_the_push() {
        let plan = |name: &String| {
            let reason = if name == "changed" { "image" } else { name };
            let document =
                serde_json::json!({ "services": [{ "actions": [{ "reason": reason }] }] });
            let end = Some(DeliveryEnd::Answered(HostAnswer { status: 200, document }));
            HostResult { end, ..HostResult::untried(name) }
        };
        for first in ["changed", "deferred", "paused held", "observed changed deferred"] {
            let names = Vec::from_iter(first.split(' ').chain(["changed"; 4]).map(String::from));
            let mut reached = Vec::new();
            in_batches(&names, 3, HostChoice::Named, |batch| {
                reached.resize(reached.len() + batch.len(), reached.len() + batch.len());
                batch.iter().map(|name| answer(name)).collect()
            });
            let plans = Vec::from_iter(names.iter().map(plan));
            let foreseen = Vec::from_iter((0..names.len()).map(|at| n_reached(&plans, 3, at)));
            assert_eq!(foreseen, reached, "{first}");
        }
    }

    #[test]
    fn one_host_proves_the_commit_and_a_bad_one_stops_the_rest() {
        for (hosts, expected) in [
            ("changed ok ok ok", &[1, 2, 1][..]),
            ("failed ok ok", &[1]),
            ("unverified ok", &[1]),
            ("ok failed ok ok", &[1, 2]),
            ("deferred paused changed ok ok", &[1, 1, 1, 2]),
        ] {
            let names: Vec<String> = hosts.split(' ').map(String::from).collect();
            let mut sizes = Vec::new();
            let results = in_batches(&names, 2, HostChoice::Named, |batch| {
                sizes.push(batch.len());
                batch.iter().map(|name| answer(name)).collect()
            });
            assert_eq!((&sizes[..], results.len()), (expected, names.len()), "{hosts}");
        }
    }
}
