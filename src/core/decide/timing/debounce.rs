//! Turns the engine's events into a few wake-ups. Reads no clock: all times are monotonic times
//! from the caller.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::backoff::{DISTURBANCE, HEAL};
use crate::decide::plan::ServiceKey;

/// The time without events in a project after which its faults are due. It covers the gap in a
/// `docker restart` and docker's first restart delay of 100 ms (moby `restartmanager`).
pub const QUIET: Duration = Duration::from_millis(400);

/// The same after `docker rm -f` of a running container. A tool that replaces one stops it first.
const QUIET_AFTER_FORCED_REMOVAL: Duration = Duration::from_millis(50);

/// The longest time for which further events put off a fault.
const BURST_MAX: Duration = Duration::from_secs(10);

/// The time after which a fault is left to the schedule, and a count of wake-ups starts again.
const FORGET_AFTER: Duration = Duration::from_mins(10);

/// The time that a run gets to see a fault and store its back-off.
const VERDICT_DELAY: Duration = Duration::from_secs(5);

/// The limit of each table. Events beyond it are left to the schedule.
const ENTRIES_MAX: usize = 4096;

/// The place of a container in its stack. A replacement takes the same place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaKey {
    /// The compose service.
    pub key: ServiceKey,
    /// Compose's container number.
    pub number: String,
}

/// A change in the life of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lifecycle {
    /// It started, which ends the fault of its place.
    Started,
    /// Somebody sent it a signal through the engine.
    Signalled,
    /// It exited.
    Died,
    /// It was removed.
    Removed,
    /// Its health check fails.
    Unhealthy,
    /// It left a network while running.
    Disconnected,
    /// Somebody sent it KILL through the engine.
    Killed,
}

/// The origin of a fault, which decides how often it may wake a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Crash,
    Health,
    Outside,
}

/// A container that may need healing.
#[derive(Debug)]
pub struct SuspectedFault<T> {
    /// Its place.
    pub replica: ReplicaKey,
    /// The caller's details of the latest event.
    pub details: T,
    origin: Origin,
    /// The first signal before it exited.
    signal: Option<Lifecycle>,
    since: Duration,
    /// The time from which it may join another fault of its project.
    ready: Duration,
    due: Duration,
}

#[derive(Debug, Default)]
struct Wakeups {
    count: u32,
    last: Duration,
}

/// The faults that are not due yet, and the recent wake-ups.
#[derive(Debug)]
pub struct Debounce<T> {
    faults: BTreeMap<ReplicaKey, SuspectedFault<T>>,
    /// The first signal to each container that has not exited, and the time of the last.
    signalled: BTreeMap<ReplicaKey, (Lifecycle, Duration)>,
    wakeups: BTreeMap<(ReplicaKey, Origin), Wakeups>,
}

impl<T> Default for Debounce<T> {
    fn default() -> Self {
        Debounce { faults: BTreeMap::new(), signalled: BTreeMap::new(), wakeups: BTreeMap::new() }
    }
}

impl<T> Debounce<T> {
    /// Takes in one event.
    pub fn note(&mut self, replica: ReplicaKey, change: Lifecycle, details: T, now: Duration) {
        self.signalled.retain(|_, (_, at)| now < *at + FORGET_AFTER);
        self.wakeups.retain(|_, wakeups| now < wakeups.last + FORGET_AFTER);
        for fault in self.faults.values_mut() {
            if fault.replica.key.project == replica.key.project {
                fault.due = fault.due.max((now + QUIET).min(fault.since + BURST_MAX));
            }
        }
        let signal = self.signalled.get(&replica).map(|(first, _)| *first);
        let origin = match change {
            Lifecycle::Started => {
                self.signalled.remove(&replica);
                self.faults.remove(&replica);
                return;
            }
            Lifecycle::Signalled | Lifecycle::Killed => {
                if self.signalled.len() < ENTRIES_MAX {
                    self.signalled.insert(replica, (signal.unwrap_or(change), now));
                }
                return;
            }
            Lifecycle::Died if self.signalled.remove(&replica).is_some() => Origin::Outside,
            Lifecycle::Died => Origin::Crash,
            Lifecycle::Unhealthy => Origin::Health,
            Lifecycle::Removed | Lifecycle::Disconnected => Origin::Outside,
        };
        let earlier = self.faults.remove(&replica);
        let (since, signal) = earlier.map_or((now, signal), |it| (it.since, signal.or(it.signal)));
        let is_alone = self.faults.keys().all(|other| other.key.project != replica.key.project);
        let quiet = match (signal, change) {
            (Some(Lifecycle::Killed), Lifecycle::Removed) if is_alone => QUIET_AFTER_FORCED_REMOVAL,
            _ => QUIET,
        };
        let due = (now + quiet).max(self.earliest(&replica, origin, now));
        if self.faults.len() < ENTRIES_MAX {
            let fault = SuspectedFault {
                replica: replica.clone(),
                details,
                origin,
                signal,
                since,
                ready: due,
                due,
            };
            self.faults.insert(replica, fault);
        }
    }

    /// The time at which the next fault is due.
    pub fn next_due(&self) -> Option<Duration> {
        self.faults.values().map(|fault| fault.due).min()
    }

    /// Removes and returns the faults that are due, with the others of their projects that were only
    /// put off: one run heals them all.
    pub fn take_due(&mut self, now: Duration) -> Vec<SuspectedFault<T>> {
        let due = self.faults.values().filter(|fault| fault.due <= now);
        let projects: BTreeSet<String> =
            due.map(|fault| fault.replica.key.project.clone()).collect();
        let all = std::mem::take(&mut self.faults).into_iter();
        let (due, later): (BTreeMap<_, _>, _) = all.partition(|(replica, fault)| {
            fault.ready <= now && projects.contains(&replica.key.project)
        });
        self.faults = later;
        due.into_values().collect()
    }

    /// Puts a fault back because somebody works on its project. The longer that takes, the less
    /// often it comes up.
    pub fn put_off(&mut self, mut fault: SuspectedFault<T>, now: Duration) {
        let waited = now.saturating_sub(fault.since);
        if waited < FORGET_AFTER {
            fault.due = now + QUIET.max(waited / 10);
            self.faults.insert(fault.replica.clone(), fault);
        }
    }

    /// Records that a fault woke a run.
    pub fn count_wakeup(&mut self, fault: SuspectedFault<T>, now: Duration) {
        if self.wakeups.len() >= ENTRIES_MAX {
            self.wakeups.pop_first();
        }
        let wakeups = self.wakeups.entry((fault.replica, fault.origin)).or_default();
        *wakeups = Wakeups { count: wakeups.count.saturating_add(1), last: now };
    }

    /// The end of the back-off after earlier wake-ups. Without one, a container that dies shortly
    /// after each start would be started as fast as the host can.
    fn earliest(&self, replica: &ReplicaKey, origin: Origin, now: Duration) -> Duration {
        let Some(wakeups) = self.wakeups.get(&(replica.clone(), origin)) else {
            return Duration::ZERO;
        };
        let backoff = match origin {
            Origin::Crash | Origin::Health => HEAL,
            Origin::Outside => DISTURBANCE,
        };
        let pause = backoff.after(wakeups.count).to_std().unwrap_or_default();
        if origin == Origin::Outside || now >= wakeups.last + pause {
            return wakeups.last + pause;
        }
        // The run that watches this container begins a back-off of its own when it sees the fault. An
        // earlier wake-up would meet that, and a dead container sends no further event.
        now + pause + VERDICT_DELAY
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Lifecycle::{self, Died, Killed, Removed, Signalled, Started};
    use super::{BURST_MAX, Debounce, FORGET_AFTER, QUIET, ReplicaKey, ServiceKey};

    fn note(all: &mut Debounce<()>, number: u64, changes: &[Lifecycle], now: Duration) {
        for change in changes {
            let key = ServiceKey::new("shop", "web");
            all.note(ReplicaKey { key, number: number.to_string() }, *change, (), now);
        }
    }

    /// The seconds from each of `count` faults to its wake-up, if each follows the last at once.
    fn delays(changes: &[Lifecycle], count: usize) -> Vec<u64> {
        let (mut all, mut now, mut delays) = (Debounce::default(), Duration::ZERO, Vec::new());
        for _ in 0..count {
            note(&mut all, 1, changes, now);
            let due = all.next_due().unwrap();
            delays.push((due - now).as_secs());
            now = due;
            let fault = all.take_due(now).remove(0);
            all.count_wakeup(fault, now);
        }
        delays
    }

    #[test]
    fn a_hundred_events_are_due_together() {
        let mut all = Debounce::default();
        for number in 0..100 {
            let now = Duration::from_millis(50 * number);
            assert!(all.take_due(now).is_empty());
            note(&mut all, number, &[Signalled, Died, Removed], now);
        }
        assert_eq!(all.take_due(Duration::from_millis(4950) + QUIET).len(), 100);
        assert_eq!(all.next_due(), None);
    }

    #[test]
    fn faults_that_were_put_off_for_different_times_are_due_together() {
        let (mut all, s) = (Debounce::default(), Duration::from_secs);
        note(&mut all, 1, &[Removed], s(0));
        note(&mut all, 2, &[Removed], s(50));
        for fault in all.take_due(s(60)) {
            all.put_off(fault, s(60));
        }
        assert_eq!(all.take_due(s(61)).len(), 2);
    }

    #[test]
    fn only_a_lone_forced_removal_is_due_at_once() {
        for (changes, count, expected_ms) in [
            (&[Killed, Died, Removed][..], 1, 50),
            (&[Killed, Died, Removed], 2, 400),
            (&[Signalled, Killed, Died, Removed], 1, 400),
            (&[Killed, Died], 1, 400),
            (&[Died, Removed], 1, 400),
        ] {
            let mut all = Debounce::default();
            (0..count).for_each(|number| note(&mut all, number, changes, Duration::ZERO));
            assert_eq!(all.next_due(), Some(Duration::from_millis(expected_ms)), "{changes:?}");
        }
    }

    #[test]
    fn a_restart_a_replacement_and_a_signal_wake_nobody() {
        for changes in [&[Died, Started][..], &[Signalled, Died, Removed, Started], &[Signalled]] {
            let mut all = Debounce::default();
            note(&mut all, 1, changes, Duration::ZERO);
            assert_eq!(all.next_due(), None, "{changes:?}");
        }
    }

    #[test]
    fn crashes_back_off_as_healing_does_and_removals_much_later() {
        assert_eq!(delays(&[Started, Died], 7), [0, 0, 65, 125, 245, 305, 305]);
        for changes in [&[Started, Signalled, Died][..], &[Started, Died, Removed]] {
            assert_eq!(delays(changes, 34)[30..], [0, 1, 2, 4]);
        }
    }

    #[test]
    fn a_flapping_health_check_does_not_delay_the_first_crash() {
        let mut all = Debounce::default();
        for now in [0, 10].map(Duration::from_secs) {
            note(&mut all, 1, &[Lifecycle::Unhealthy], now);
            let fault = all.take_due(now + QUIET).remove(0);
            all.count_wakeup(fault, now + QUIET);
        }
        let now = Duration::from_secs(20);
        note(&mut all, 1, &[Died], now);
        assert_eq!(all.next_due(), Some(now + QUIET));
    }

    #[test]
    fn neither_a_noisy_neighbour_nor_a_busy_project_holds_a_fault_for_ever() {
        let mut all = Debounce::default();
        note(&mut all, 1, &[Removed], Duration::ZERO);
        note(&mut all, 2, &[Died, Started], BURST_MAX);
        let fault = all.take_due(BURST_MAX).remove(0);
        all.put_off(fault, BURST_MAX);
        let fault = all.take_due(FORGET_AFTER).remove(0);
        all.put_off(fault, FORGET_AFTER);
        assert_eq!(all.next_due(), None);
    }
}
