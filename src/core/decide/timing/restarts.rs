//! Says when a container that keeps exiting is worth a run. Its restart policy leaves nothing to heal, so without
//! that run nobody would hear of a crash loop before the next tick. The run judges; this only counts. Reads no
//! clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::decide::plan::ServiceKey;

/// The exits in a row that wake a run. A failed change is rolled back before it has so many.
const EXITS: u32 = 5;
/// The time that such a rollback gets to remove the container.
const DELAY: Duration = Duration::from_secs(5);
/// The time without an exit that ends a row.
const GAP: Duration = Duration::from_mins(5);
/// The time before the second run. It doubles, so that a worker which exits by design costs few runs.
const PAUSE_MIN: Duration = Duration::from_secs(60);
/// Further containers are left to the schedule.
const ENTRIES_MAX: usize = 4096;

/// The rows of exits, by the ids of their containers.
#[derive(Default)]
pub struct Restarts(BTreeMap<String, Row>);

struct Row {
    key: ServiceKey,
    n_exits: u32,
    last: Duration,
    /// The time before which no further exit wakes a run.
    quiet_until: Duration,
    next_pause: Duration,
    wakes_at: Option<Duration>,
}

impl Restarts {
    pub fn note_exit(&mut self, id: &str, key: &ServiceKey, now: Duration) {
        self.0.retain(|_, row| row.n_exits >= EXITS || now < row.last + GAP);
        if self.0.len() >= ENTRIES_MAX {
            return;
        }
        let new = || Row {
            key: key.clone(),
            n_exits: 0,
            last: now,
            quiet_until: now,
            next_pause: PAUSE_MIN,
            wakes_at: None,
        };
        let row = self.0.entry(id.to_owned()).or_insert_with(new);
        (row.n_exits, row.last) = (row.n_exits.saturating_add(1), now);
        if row.n_exits >= EXITS && now >= row.quiet_until {
            row.wakes_at = Some(now + DELAY);
            row.quiet_until = now + row.next_pause;
            row.next_pause *= 2;
        }
    }

    /// Takes note of a container that was restarting before anybody counted, as after a start of the daemon.
    pub fn note_row(&mut self, id: &str, key: &ServiceKey, now: Duration) {
        (0..EXITS).for_each(|_| self.note_exit(id, key, now));
    }

    pub fn note_removal(&mut self, id: &str) {
        self.0.remove(id);
    }

    pub fn next_due(&self) -> Option<Duration> {
        self.0.values().filter_map(Row::due).min()
    }

    /// Returns the compose services that are due for a run. The end of a row gets one too, to tell of the recovery.
    pub fn take_due(&mut self, now: Duration) -> BTreeSet<ServiceKey> {
        let mut keys = BTreeSet::new();
        self.0.retain(|_, row| {
            let is_due = row.due().is_some_and(|due| due <= now);
            keys.extend(is_due.then(|| row.key.clone()));
            !is_due || row.wakes_at.take().is_some()
        });
        keys
    }
}

impl Row {
    fn due(&self) -> Option<Duration> {
        self.wakes_at.or((self.n_exits >= EXITS).then_some(self.last + GAP))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Restarts, ServiceKey};
    use renew_test_kit::random::Random;

    /// The seconds at which runs are woken, if a container exits so many times with this period.
    fn runs(n_exits: u64, period: u64, is_removed: bool) -> Vec<u64> {
        let (mut all, mut runs) = (Restarts::default(), Vec::new());
        for second in 0..n_exits * period + 1000 {
            let now = Duration::from_secs(second);
            if second % period == 0 && second / period < n_exits {
                all.note_exit("id", &ServiceKey::new("shop", "web"), now);
            } else if is_removed && second > n_exits * period {
                all.note_removal("id");
            }
            runs.extend(all.take_due(now).iter().map(|_| second));
        }
        assert_eq!(all.next_due(), None);
        runs
    }

    #[test]
    fn a_row_of_exits_wakes_ever_fewer_runs_and_one_at_its_end() {
        assert_eq!(runs(4, 1, false), [0; 0]);
        assert_eq!(runs(20, 400, false), [0; 0]);
        assert_eq!(runs(5, 1, true), [0; 0]);
        assert_eq!(runs(5, 1, false), [9, 304]);
        assert_eq!(runs(100, 10, false), [45, 105, 225, 465, 945, 1290]);
    }

    /// A container of a random history, and what the present daemon has seen of it.
    #[derive(Default)]
    struct Life {
        /// The seconds between its exits; 0 while it is well.
        period: u64,
        /// The exits of its present row.
        exits: Vec<u64>,
        n_runs: u32,
    }

    impl Life {
        fn is_over(&self, second: u64) -> bool {
            self.exits.last().is_some_and(|last| second == last + 300)
        }

        /// Checks if a run at this `second` is right, and ends a row that is over.
        fn is_served(&mut self, second: u64, has_run: bool) -> bool {
            let is_over = self.is_over(second);
            self.n_runs += u32::from(has_run);
            let is_right = match self.exits.get(4) {
                None => !has_run,
                Some(fifth) if second == fifth + 5 || is_over => has_run,
                Some(fifth) => self.n_runs <= ((second - fifth) / 60 + 1).ilog2() + 1,
            };
            if is_over {
                (self.exits, self.n_runs) = (Vec::new(), 0);
            }
            is_right
        }
    }

    #[test]
    fn in_random_histories_each_row_gets_a_run_for_its_start_and_its_end_and_few_between() {
        let keys = ["db", "web", "worker"].map(|name| ServiceKey::new("shop", name));
        for seed in 0..30 {
            let (mut random, mut all) = (Random::new(seed), Restarts::default());
            let mut lives = <[Life; 3]>::default();
            for second in 0..6000 {
                let (now, is_killed) = (Duration::from_secs(second), random.below(2000) == 0);
                if is_killed {
                    all = Restarts::default();
                }
                for (key, life) in keys.iter().zip(&mut lives) {
                    let is_removed = random.below(2000) == 0;
                    if is_removed {
                        all.note_removal(&key.service);
                    }
                    if is_removed || is_killed {
                        *life = Life { period: life.period, ..Life::default() };
                    }
                    if random.below(400) == 0 {
                        life.period = *random.pick(&[0, 0, 1, 7, 60, 290, 310]);
                    }
                    // An exit at the very end of a row may count for either row.
                    if life.period > 0 && second % life.period == 0 && !life.is_over(second) {
                        all.note_exit(&key.service, key, now);
                        life.exits.push(second);
                    }
                }
                let woken = all.take_due(now);
                for (key, life) in keys.iter().zip(&mut lives) {
                    let is_served = life.is_served(second, woken.contains(key));
                    assert!(is_served, "seed {seed}, second {second}, {key:?}: {:?}", life.exits);
                }
            }
        }
    }
}
