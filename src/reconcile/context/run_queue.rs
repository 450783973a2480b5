//! Orders the runs of a pass, in which each chosen service gets a run. Runs nothing itself.
//!
//! Runs begin in configuration order, but what a service needs shows only once it has a plan. If
//! `shop` finds that it lacks a network of `proxy`, its run is postponed: it ends without a result,
//! and is queued again. A run that waits, for a health check say, is parked, and unrelated runs go
//! ahead meanwhile. A partner is a service that has to run right after another, as when it takes
//! over a port. If all remaining runs keep postponing themselves, they are marked as deadlocked and
//! go ahead without waiting.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use renew_core::config::Service;
use renew_core::decide::plan::Resource;

/// The most runs for repairs that one service can give another in a pass. A repair is needed when a
/// run replaces a container whose namespaces the other service shares. Two services that share each
/// other's namespaces and keep failing would otherwise take turns for ever.
const REPAIRS_MAX: usize = 4;

/// The progress of a pass through its services.
#[derive(Debug, Default)]
pub struct RunQueue(RefCell<Lineup>);

/// The state of the queue, by service name.
#[derive(Debug, Default)]
struct Lineup {
    /// Services whose run has yet to begin.
    queued: VecDeque<String>,
    /// Services of this pass whose run has not finished.
    pending: BTreeSet<String>,
    /// Services whose run waits.
    parked: BTreeSet<String>,
    finished: BTreeSet<String>,
    /// Services whose present run ended early and is repeated.
    postponed: BTreeSet<String>,
    /// Parked services that get another run after the present one.
    to_run_again: BTreeSet<String>,
    /// The number of repairs that each service has asked of each other.
    n_repairs: BTreeMap<(String, String), usize>,
    /// The postponements since a run last finished.
    n_postponed: usize,
    /// Services that may not be postponed again, because all remaining ones wait for each other.
    deadlocked: BTreeSet<String>,
    /// Services in a handover. Their runs wait for a busy service lock.
    partners: BTreeSet<String>,
    /// The handover partners that follow each run, even if the pass did not include them.
    next_partners: BTreeMap<String, Vec<String>>,
    /// The shared resources of unfinished runs, the oldest first.
    registrations: Vec<(String, SharedResources)>,
    /// For each queued service, the runs that must end before its own begins. Those are parked or
    /// have registered their shared resources earlier, so the waiting is never circular.
    waits_for: BTreeMap<String, BTreeSet<String>>,
    /// Services that get one more run when all others have ended, to wait for their sites.
    to_run_last: BTreeSet<String>,
    /// True once those runs have been queued.
    is_closing: bool,
}

/// One thing through which a run can disturb another.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contested {
    Resource(Resource),
    Project(String),
    /// A lease group, by its name.
    Lease(String),
    /// All subnets of the host. A run that recreates a network owns them and every run uses them,
    /// so that the old subnet is still free if a rollback needs it back.
    Subnets,
    /// Owned by a run that needs the consent of `pre_script` or of its peers to stop a container. A
    /// consent is meant for one change at a time.
    Consent,
}

/// The things through which a run can disturb another.
#[derive(Debug, Default)]
pub struct SharedResources {
    /// The resources that the run may change.
    pub owns: BTreeSet<Contested>,
    /// The resources that it relies on.
    pub uses: BTreeSet<Contested>,
}

impl SharedResources {
    fn disturbs(&self, other: &SharedResources) -> bool {
        !self.owns.is_disjoint(&other.owns) || !self.owns.is_disjoint(&other.uses)
    }
}

impl RunQueue {
    /// Registers the services that the pass is going to run.
    pub fn set_pending(&self, services: &[&Service]) {
        self.fill(services.iter().map(|service| service.name.to_string()).collect());
    }

    fn fill(&self, queued: VecDeque<String>) {
        let pending = queued.iter().cloned().collect();
        self.0.replace(Lineup { queued, pending, ..Lineup::default() });
    }

    /// Takes the first service whose run may begin now.
    pub fn pop(&self) -> Option<String> {
        let lineup = &mut *self.0.borrow_mut();
        if lineup.queued.is_empty() && lineup.parked.is_empty() && !lineup.to_run_last.is_empty() {
            lineup.is_closing = true;
            lineup.pending.extend(lineup.to_run_last.iter().cloned());
            lineup.queued.extend(std::mem::take(&mut lineup.to_run_last));
        }
        let at = lineup.queued.iter().position(|name| !lineup.waits_for.contains_key(name))?;
        let name = lineup.queued.remove(at)?;
        // Every remaining run has been postponed since one last finished, and none is parked: they
        // all wait for each other.
        if lineup.parked.is_empty() && lineup.n_postponed > lineup.queued.len() {
            lineup.deadlocked.insert(name.clone());
        }
        Some(name)
    }

    /// Returns true if every run has begun.
    pub fn is_empty(&self) -> bool {
        self.0.borrow().queued.is_empty()
    }

    /// Notes that the run of a service waits. Its partners wait with it.
    pub fn park(&self, name: &str) {
        let lineup = &mut *self.0.borrow_mut();
        lineup.parked.insert(name.to_owned());
        for partner in lineup.queue_partners(name) {
            lineup.waits_for.insert(partner, BTreeSet::from([name.to_owned()]));
        }
    }

    /// Notes that the run of a service has returned, and queues it again if it was postponed.
    /// Returns the partners that come next.
    pub fn end(&self, name: &str) -> Vec<String> {
        let lineup = &mut *self.0.borrow_mut();
        let is_postponed = lineup.postponed.remove(name);
        // The run was postponed to wait for certain other runs (see `defer_if_related`).
        if is_postponed && lineup.waits_for.contains_key(name) {
            // The run keeps its shared resources, so that the services that depend on it stay
            // behind it.
            lineup.queued.push_back(name.to_owned());
            return Vec::new();
        }
        lineup.release(name);
        let partners = lineup.queue_partners(name);
        lineup.next_partners.remove(name);
        // Another run has asked for a further run of this service while it was parked.
        if lineup.to_run_again.remove(name) && !is_postponed {
            lineup.queued.push_back(name.to_owned());
            return partners;
        }
        // The run has finished. That is progress, so the count towards a deadlock starts anew.
        if !is_postponed {
            lineup.n_postponed = 0;
            lineup.pending.remove(name);
            lineup.finished.insert(name.to_owned());
            return partners;
        }
        lineup.queued.push_back(name.to_owned());
        // The run was postponed. If another run is parked, that may be the one which it needs. It
        // then waits for the parked runs, and the postponement is no sign of a deadlock.
        match lineup.parked.is_empty() {
            true => lineup.n_postponed += 1,
            false => drop(lineup.waits_for.insert(name.to_owned(), lineup.parked.clone())),
        }
        partners
    }

    /// Registers the shared resources of a run until it ends.
    pub fn register_resources(&self, name: &str, resources: SharedResources) {
        let registrations = &mut self.0.borrow_mut().registrations;
        match registrations.iter_mut().find(|(owner, _)| owner == name) {
            Some((_, earlier)) => *earlier = resources,
            None => registrations.push((name.to_owned(), resources)),
        }
    }

    /// Returns true if an unfinished run has shared resources.
    pub fn has_registrations(&self) -> bool {
        !self.0.borrow().registrations.is_empty()
    }

    /// Lines a service up behind the older and the parked runs whose shared resources overlap with
    /// its own. Returns true if there are any; the caller then postpones its run.
    pub fn defer_if_related(&self, name: &str) -> bool {
        let Lineup { registrations, parked, waits_for, .. } = &mut *self.0.borrow_mut();
        let Some(at) = registrations.iter().position(|(owner, _)| owner == name) else {
            return false;
        };
        let own = &registrations[at].1;
        for (index, (other, theirs)) in registrations.iter().enumerate() {
            // A run that has registered later goes first only if it is parked, and so is under way
            // already.
            let goes_first = index < at || index > at && parked.contains(other);
            if goes_first && (own.disturbs(theirs) || theirs.disturbs(own)) {
                log::debug!("{name} comes after {other}: one could disturb the other");
                waits_for.entry(name.to_owned()).or_default().insert(other.clone());
            }
        }
        waits_for.contains_key(name)
    }

    /// Moves a service to the back of the queue once its present run returns.
    pub fn postpone(&self, name: &str) {
        self.0.borrow_mut().postponed.insert(name.to_owned());
    }

    /// Returns true if the present run of a service was postponed and has no result.
    pub fn is_postponed(&self, name: &str) -> bool {
        self.0.borrow().postponed.contains(name)
    }

    /// Queues the handover partner of a service next, unless the partner has run already.
    pub fn run_partner_next(&self, name: &str, partner: &str) {
        let mut lineup = self.0.borrow_mut();
        lineup.next_partners.entry(name.to_owned()).or_default().push(partner.to_owned());
        lineup.partners.extend([name.to_owned(), partner.to_owned()]);
    }

    /// Gives `other` a run after that of `name`, even if it has had one or is having one.
    pub fn run_again(&self, name: &str, other: &str) {
        self.run_partner_next(name, other);
        let lineup = &mut *self.0.borrow_mut();
        lineup.finished.remove(other);
        if lineup.parked.contains(other) {
            lineup.to_run_again.insert(other.to_owned());
        }
    }

    /// Like [`RunQueue::run_again`], for a `dependent` whose containers the run of `name` has
    /// damaged.
    pub fn repair_next(&self, name: &str, dependent: &str) {
        let pair = (name.to_owned(), dependent.to_owned());
        let count = *self.0.borrow_mut().n_repairs.entry(pair).and_modify(|n| *n += 1).or_insert(1);
        if count <= REPAIRS_MAX {
            self.run_again(name, dependent);
        }
    }

    /// Gives a service of this pass one more run, when all others have ended. A run that only waits
    /// for a site is then in nobody's way.
    pub fn run_last(&self, name: &str) {
        let lineup = &mut *self.0.borrow_mut();
        // A service whose run has yet to begin needs no further one.
        let has_begun = !lineup.queued.iter().any(|queued| queued == name)
            && (lineup.pending.contains(name) || lineup.finished.contains(name));
        if has_begun && !lineup.is_closing {
            lineup.to_run_last.insert(name.to_owned());
        }
    }

    /// Returns true if the run of another service would come before a last run of `name`.
    pub fn has_earlier_runs(&self, name: &str) -> bool {
        let Lineup { queued, parked, next_partners, is_closing, .. } = &*self.0.borrow();
        let partners = next_partners.get(name).into_iter().flatten();
        !is_closing && queued.iter().chain(parked).chain(partners).any(|other| other != name)
    }

    /// Returns true once the runs of [`RunQueue::run_last`] have been queued.
    pub fn is_closing(&self) -> bool {
        self.0.borrow().is_closing
    }

    /// Returns true if a service takes part in a handover in this pass.
    pub fn has_partner(&self, name: &str) -> bool {
        self.0.borrow().partners.contains(name)
    }

    /// Returns true if a service belongs to this pass and its run has not finished.
    pub fn is_pending(&self, name: &str) -> bool {
        self.0.borrow().pending.contains(name)
    }

    /// Returns true if the run of `other` is yet to come in this pass, and that of `name` may be
    /// postponed for it.
    pub fn may_yield_to(&self, name: &str, other: &str) -> bool {
        self.is_pending(other) && !self.is_deadlocked(name)
    }

    /// Returns true if a service has finished its run.
    pub fn has_run(&self, name: &str) -> bool {
        self.0.borrow().finished.contains(name)
    }

    /// Returns true if a service must not be postponed again, because the waiting is circular.
    pub fn is_deadlocked(&self, name: &str) -> bool {
        self.0.borrow().deadlocked.contains(name)
    }
}

impl Lineup {
    /// Puts the partners of a run that have not begun at the front of the queue, and returns them.
    fn queue_partners(&mut self, name: &str) -> Vec<String> {
        let mut partners = self.next_partners.get(name).cloned().unwrap_or_default();
        partners.retain(|other| {
            other != name && !self.finished.contains(other) && !self.parked.contains(other)
        });
        for partner in partners.iter().rev() {
            self.queued.retain(|other| other != partner);
            self.queued.push_front(partner.clone());
        }
        partners
    }

    /// Frees the services that waited for a run.
    fn release(&mut self, name: &str) {
        self.parked.remove(name);
        self.registrations.retain(|(owner, _)| owner != name);
        self.waits_for.retain(|_, earlier| {
            earlier.remove(name);
            !earlier.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::{RunQueue, SharedResources};

    fn queue(count: usize) -> RunQueue {
        let queue = RunQueue::default();
        queue.fill((0..count).map(|index| index.to_string()).collect());
        queue
    }

    #[test]
    fn a_last_run_comes_once_and_after_the_parked_ones() {
        let queue = queue(2);
        assert_eq!(queue.pop().as_deref(), Some("0"));
        assert!(queue.has_earlier_runs("0"));
        // The run of 1 has yet to begin, and 7 is no part of the pass.
        ["0", "1", "7"].into_iter().for_each(|name| queue.run_last(name));
        queue.end("0");
        assert_eq!(queue.pop().as_deref(), Some("1"));
        queue.park("1");
        assert_eq!(queue.pop(), None);
        queue.end("1");
        assert_eq!(queue.pop().as_deref(), Some("0"));
        queue.run_last("0");
        queue.end("0");
        assert_eq!(queue.pop(), None);
    }

    #[test]
    fn a_service_runs_after_the_one_it_needs() {
        // The index that each service needs, and the order of the runs. `!` marks a run without
        // its dependency. Services after the bar run only as partners.
        for (needs, expected) in [
            ("- - -", "0 1 2"),
            ("1 - -", "1 2 0"),
            ("2 0 -", "2 0 1"),
            ("1 2 3 -", "3 2 1 0"),
            ("1 0 -", "1! 2 0"),
            ("0", "0!"),
            ("1 2 0 0", "1! 0 2 3"),
            ("", ""),
            ("- | -", "0"),
            ("1 | -", "1 0"),
            ("2 - | -", "2 1 0"),
            ("2 - | 1", "1 2 0"),
            ("1 | 0", "0! 1"),
        ] {
            let tokens = needs.split_whitespace();
            let queue = queue(tokens.clone().take_while(|token| *token != "|").count());
            let needs: Vec<&str> = tokens.filter(|token| *token != "|").collect();
            let mut lineup = Vec::new();
            while let Some(name) = queue.pop() {
                let needed = needs[name.parse::<usize>().unwrap()];
                let lacks = needed != "-" && !queue.has_run(needed);
                if lacks && !queue.is_deadlocked(&name) {
                    queue.run_partner_next(&name, needed);
                    queue.postpone(&name);
                } else {
                    lineup.push(format!("{name}{}", if lacks { "!" } else { "" }));
                }
                queue.end(&name);
            }
            assert_eq!(lineup.join(" "), expected, "{needs:?}");
        }
    }

    #[test]
    fn only_unrelated_runs_overlap() {
        // Each service as `owns/uses/partner/provider`, and the groups of runs that wait together.
        for (services, expected) in [
            ("a/// b/// c///", "012"),
            ("a/x// b/x//", "01"),
            ("a/// a/// c///", "02 1"),
            ("a/// b/a// c/a//", "0 12"),
            ("a/b// b///", "0 1"),
            ("a/// b/a// c/b// d///", "03 1 2"),
            ("a//1/ b/// c///", "02 1"),
            ("a///1 b///", "1 0"),
            ("a///2 b/// c/b//", "1 2 0"),
        ] {
            let services: Vec<Vec<&str>> =
                services.split(' ').map(|one| one.split('/').collect()).collect();
            let queue = queue(services.len());
            let mut groups = Vec::new();
            while !queue.is_empty() {
                let mut parked = Vec::new();
                while let Some(name) = queue.pop() {
                    let service = &services[name.parse::<usize>().unwrap()];
                    let [owns, uses] =
                        [0, 1].map(|at| [super::Contested::Project(service[at].to_owned())].into());
                    queue.register_resources(&name, SharedResources { owns, uses });
                    assert!(!queue.is_deadlocked(&name), "{name} of {services:?}");
                    if queue.defer_if_related(&name) || queue.is_pending(service[3]) {
                        queue.postpone(&name);
                        queue.end(&name);
                        continue;
                    }
                    if !service[2].is_empty() {
                        queue.run_partner_next(&name, service[2]);
                    }
                    queue.park(&name);
                    parked.push(name);
                }
                assert!(!parked.is_empty(), "{services:?} wait for each other");
                parked.iter().for_each(|name| drop(queue.end(name)));
                groups.push(parked.concat());
            }
            assert_eq!(groups.join(" "), expected, "{services:?}");
        }
    }
}
