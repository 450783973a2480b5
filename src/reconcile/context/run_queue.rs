//! Orders the runs of a pass: configuration order, except that a service runs after the services
//! that it needs. Changes no container and no file.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::config::Service;

/// The progress of a pass through its services, by service name.
#[derive(Debug, Default)]
pub struct RunQueue {
    /// Services of this pass that have not run yet.
    pending: RefCell<BTreeSet<String>>,
    finished: RefCell<BTreeSet<String>>,
    /// Services whose present run ended early and is repeated after the others.
    postponed: RefCell<BTreeSet<String>>,
    /// Services that may not be postponed again, because all remaining ones wait for each other.
    deadlocked: RefCell<BTreeSet<String>>,
    /// Services in a handover. Their runs wait for a busy service lock.
    partners: RefCell<BTreeSet<String>>,
    /// Handover partners that run next, even if the pass did not include them.
    next: RefCell<Vec<String>>,
}

/// The result of one turn in the queue.
enum Turn<T> {
    /// The run finished.
    Done(T),
    /// Another service has to run first.
    Postponed,
    /// The pass stops without further turns.
    End,
}

/// Calls `run` for the indices below `count`, and returns the results ordered by index.
///
/// A postponed index goes to the back of the queue. The second argument of `run` is true if all
/// remaining indices wait for each other, so that this one must proceed. `run` also returns
/// indices to put at the front of the queue.
fn take_turns<T>(
    count: usize,
    mut run: impl FnMut(usize, bool) -> (Turn<T>, Vec<usize>),
) -> Vec<T> {
    let mut queue: VecDeque<usize> = (0..count).collect();
    let mut done = BTreeMap::new();
    let mut n_postponed = 0;
    while let Some(index) = queue.pop_front() {
        let (turn, next) = run(index, n_postponed > queue.len());
        for partner in next.into_iter().rev() {
            if partner != index && !done.contains_key(&partner) {
                queue.retain(|waiting| *waiting != partner);
                queue.push_front(partner);
            }
        }
        match turn {
            Turn::Done(result) => {
                n_postponed = 0;
                done.insert(index, result);
            }
            Turn::Postponed => {
                n_postponed += 1;
                queue.push_back(index);
            }
            Turn::End => break,
        }
    }
    done.into_values().collect()
}

impl RunQueue {
    /// Runs `services`, and any of `others` that a run queues as its partner. Stops when `run`
    /// returns `None`. The results have the order of the arguments.
    pub fn run_all<T>(
        &self,
        services: &[&Service],
        others: &[&Service],
        mut run: impl FnMut(&Service) -> Option<T>,
    ) -> Vec<T> {
        self.set_pending(services);
        let all: Vec<&Service> = services.iter().chain(others).copied().collect();
        take_turns(services.len(), |index, is_deadlocked| {
            let service = all[index];
            let name = service.name.as_str();
            if is_deadlocked {
                self.deadlocked.borrow_mut().insert(name.to_owned());
            }
            let result = run(service);
            let mut next = Vec::new();
            for partner in self.next.take() {
                next.extend(all.iter().position(|service| service.name.as_str() == partner));
            }
            let turn = match result {
                None => Turn::End,
                Some(_) if self.postponed.borrow_mut().remove(name) => Turn::Postponed,
                Some(result) => {
                    self.pending.borrow_mut().remove(name);
                    self.finished.borrow_mut().insert(name.to_owned());
                    Turn::Done(result)
                }
            };
            (turn, next)
        })
    }

    /// Registers the services that the pass is going to run.
    pub fn set_pending(&self, services: &[&Service]) {
        self.pending.replace(services.iter().map(|service| service.name.to_string()).collect());
    }

    /// Moves a service to the back of the queue once its present run returns.
    pub fn postpone(&self, name: &str) {
        self.postponed.borrow_mut().insert(name.to_owned());
    }

    /// Returns true if the present run of a service was postponed and has no result.
    #[must_use]
    pub fn is_postponed(&self, name: &str) -> bool {
        self.postponed.borrow().contains(name)
    }

    /// Queues the handover partner of a service next, unless the partner has run already.
    pub fn run_partner_next(&self, name: &str, partner: &str) {
        self.next.borrow_mut().push(partner.to_owned());
        self.partners.borrow_mut().extend([name.to_owned(), partner.to_owned()]);
    }

    /// Returns true if the present run has queued a partner.
    #[must_use]
    pub fn has_queued_partner(&self) -> bool {
        !self.next.borrow().is_empty()
    }

    /// Returns true if a service takes part in a handover in this pass.
    #[must_use]
    pub fn has_partner(&self, name: &str) -> bool {
        self.partners.borrow().contains(name)
    }

    /// Returns true if a service belongs to this pass and has not run yet.
    #[must_use]
    pub fn is_pending(&self, name: &str) -> bool {
        self.pending.borrow().contains(name)
    }

    /// Returns true if a service has finished its run.
    #[must_use]
    pub fn has_run(&self, name: &str) -> bool {
        self.finished.borrow().contains(name)
    }

    /// Returns true if a service must not be postponed again, because the waiting is circular.
    #[must_use]
    pub fn is_deadlocked(&self, name: &str) -> bool {
        self.deadlocked.borrow().contains(name)
    }
}

#[cfg(test)]
mod tests {
    use super::{Turn, take_turns};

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
            let count = tokens.clone().take_while(|token| *token != "|").count();
            let needs: Vec<Option<usize>> =
                tokens.filter(|token| *token != "|").map(|text| text.parse().ok()).collect();
            let (mut ran, mut order) = (Vec::new(), Vec::new());
            let results = take_turns(count, |index, is_deadlocked| {
                let lacks = needs[index].filter(|other| !ran.contains(other));
                if lacks.is_some() && !is_deadlocked {
                    return (Turn::Postponed, lacks.into_iter().collect());
                }
                ran.push(index);
                order.push(format!("{index}{}", if lacks.is_some() { "!" } else { "" }));
                (Turn::Done(index), Vec::new())
            });
            assert_eq!(order.join(" "), expected, "{needs:?}");
            assert!(results.is_sorted(), "each has its result, in order");
        }
        let to = |end| {
            move |index, _| (if index == end { Turn::End } else { Turn::Done(index) }, vec![])
        };
        assert_eq!(take_turns(3, to(1)), [0]);
    }
}
