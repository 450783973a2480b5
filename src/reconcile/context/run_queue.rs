//! In which order the services of a pass run: as the configuration has them, but for those that need
//! another one first. Changes nothing.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::config::Service;

/// What is known in one pass.
#[derive(Debug, Default)]
pub struct RunQueue {
    /// The services of this pass that have not run.
    to_come: RefCell<BTreeSet<String>>,
    /// Those that have.
    ran: RefCell<BTreeSet<String>>,
    /// Who was put off behind others, and who is not again: they wait for each other.
    postponed: RefCell<BTreeSet<String>>,
    impatient: RefCell<BTreeSet<String>>,
    /// Between whom something changes hands: each waits for a run of the other that is under way.
    partners: RefCell<BTreeSet<String>>,
    /// Who gets a turn as well, since something changes hands between it and one of the pass.
    called: RefCell<Vec<String>>,
}

/// What came of a turn.
enum Turn<T> {
    /// This.
    Done(T),
    /// Nothing yet: somebody else comes first.
    Later,
    /// Nothing, and nobody else has a turn any more.
    End,
}

/// Gives the first `count` a turn each, and whoever is called meanwhile; those who let others pass get
/// another one behind them. `run` gets who it is, and whether all that are left wait for each other, so
/// that this one has to go on without; it returns who is called, too. The results are in order.
fn in_turn<T>(count: usize, mut run: impl FnMut(usize, bool) -> (Turn<T>, Vec<usize>)) -> Vec<T> {
    let mut queue: VecDeque<usize> = (0..count).collect();
    let mut done = BTreeMap::new();
    let mut n_in_vain = 0;
    while let Some(index) = queue.pop_front() {
        let (turn, called) = run(index, n_in_vain > queue.len());
        let called: Vec<usize> =
            called.into_iter().filter(|one| *one != index && !done.contains_key(one)).collect();
        for one in called.into_iter().rev() {
            queue.retain(|waiting| *waiting != one);
            queue.push_front(one);
        }
        match turn {
            Turn::Done(result) => {
                n_in_vain = 0;
                done.insert(index, result);
            }
            Turn::Later => {
                n_in_vain += 1;
                queue.push_back(index);
            }
            Turn::End => break,
        }
    }
    done.into_values().collect()
}

impl RunQueue {
    /// Runs services in their order, each after those that it needs, and whoever of `others` is called.
    /// The results are in the order of the services, up to where `run` has none.
    pub fn run_all<T>(
        &self,
        services: &[&Service],
        others: &[&Service],
        mut run: impl FnMut(&Service) -> Option<T>,
    ) -> Vec<T> {
        self.set_pending(services);
        let all: Vec<&Service> = services.iter().chain(others).copied().collect();
        in_turn(services.len(), |index, waits_no_more| {
            let service = all[index];
            let name = service.name.as_str();
            if waits_no_more {
                self.impatient.borrow_mut().insert(name.to_owned());
            }
            let result = run(service);
            let called = self.called.take().into_iter();
            let called =
                called.filter_map(|name| all.iter().position(|one| one.name.as_str() == name));
            let turn = match result {
                None => Turn::End,
                Some(_) if self.postponed.borrow_mut().remove(name) => Turn::Later,
                Some(result) => {
                    self.to_come.borrow_mut().remove(name);
                    self.ran.borrow_mut().insert(name.to_owned());
                    Turn::Done(result)
                }
            };
            (turn, called.collect())
        })
    }

    /// Enters the services of a pass.
    pub fn set_pending(&self, services: &[&Service]) {
        self.to_come.replace(services.iter().map(|one| one.name.to_string()).collect());
    }

    /// Puts the run of a service off behind that of another.
    pub fn postpone(&self, name: &str) {
        self.postponed.borrow_mut().insert(name.to_owned());
    }

    /// Whether a run was put off: nothing came of it.
    #[must_use]
    pub fn is_postponed(&self, name: &str) -> bool {
        self.postponed.borrow().contains(name)
    }

    /// Lets the partner of a service have its turn next, unless it has had one.
    pub fn run_partner_next(&self, name: &str, partner: &str) {
        self.called.borrow_mut().push(partner.to_owned());
        self.partners.borrow_mut().extend([name.to_owned(), partner.to_owned()]);
    }

    /// Whether the run that is under way has let somebody else have the next turn.
    #[must_use]
    pub fn has_queued_partner(&self) -> bool {
        !self.called.borrow().is_empty()
    }

    /// Whether something changes hands between a service and another one in this pass.
    #[must_use]
    pub fn has_partner(&self, name: &str) -> bool {
        self.partners.borrow().contains(name)
    }

    /// Whether a service of this pass has its turn still before it.
    #[must_use]
    pub fn is_pending(&self, name: &str) -> bool {
        self.to_come.borrow().contains(name)
    }

    /// Whether a service has had its turn.
    #[must_use]
    pub fn has_run(&self, name: &str) -> bool {
        self.ran.borrow().contains(name)
    }

    /// Whether a service was put off and could not be again: whom it waits for waits for it.
    #[must_use]
    pub fn is_deadlocked(&self, name: &str) -> bool {
        self.impatient.borrow().contains(name)
    }
}

#[cfg(test)]
mod tests {
    use super::{Turn, in_turn};

    #[test]
    fn who_needs_another_comes_after_it() {
        // Whom each needs; in which order they run; with `!` those that ran without what they need. Those
        // behind the bar are only called.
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
            let words = needs.split_whitespace();
            let count = words.clone().take_while(|word| *word != "|").count();
            let needs: Vec<Option<usize>> =
                words.filter(|word| *word != "|").map(|text| text.parse().ok()).collect();
            let (mut ran, mut said) = (Vec::new(), Vec::new());
            let results = in_turn(count, |index, waits_no_more| {
                let lacks = needs[index].filter(|other| !ran.contains(other));
                if lacks.is_some() && !waits_no_more {
                    return (Turn::Later, lacks.into_iter().collect());
                }
                ran.push(index);
                said.push(format!("{index}{}", if lacks.is_some() { "!" } else { "" }));
                (Turn::Done(index), Vec::new())
            });
            assert_eq!(said.join(" "), expected, "{needs:?}");
            assert!(results.is_sorted(), "each has its result, in order");
        }
        let to = |end| {
            move |index, _| (if index == end { Turn::End } else { Turn::Done(index) }, vec![])
        };
        assert_eq!(in_turn(3, to(1)), [0]);
    }
}
