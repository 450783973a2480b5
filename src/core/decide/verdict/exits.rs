//! Tells crashes from exits by design, for a container that its restart policy starts again.
//!
//! The engine counts restarts reliably, but it forgets an exit code at the next start, and its events
//! within minutes. So the count says how many exits there were, and the events say what they can of them.

#[cfg(test)]
mod tests;

use std::ops::Range;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::{RESTARTS_MAX, STEADY};

/// A container in a crash loop exits more than once in this time, because docker waits at most a
/// minute between restarts.
const LOOP_PERIOD: TimeDelta = TimeDelta::minutes(5);
/// The uptime after which a container has recovered, however long its runs were before.
const RECOVERED_AFTER: TimeDelta = TimeDelta::minutes(2);
/// The uptime after which the engine forgets its delay between restarts (moby `restartmanager`).
pub const DELAY_RESET: TimeDelta = TimeDelta::seconds(10);
/// A delay before a restart that the engine reaches only after several shorter runs in a row.
const LOOP_DELAY: TimeDelta = TimeDelta::seconds(6);
/// Crashes come by chance, so up to this many times those of the old version are as many.
const CHANCE: f64 = 1.5;
/// The number of exits that a log keeps.
const EXITS_MAX: usize = 64;

/// The way in which a run of a container has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Its program reported no error.
    Clean,
    Failed,
    /// No exit of the container has been seen. That counts as failed.
    Unseen,
    /// The same, but it came at the pace at which the old version exited by design.
    Usual,
}

impl Ending {
    pub fn is_clean(self) -> bool {
        matches!(self, Ending::Clean | Ending::Usual)
    }
}

/// One run of a container that has ended by itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    pub began: DateTime<Utc>,
    pub at: DateTime<Utc>,
    pub ending: Ending,
    /// True once a cause outside the container was found.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_excused: bool,
}

impl Exit {
    /// Returns true for a clean exit after the `soak`, as that of a worker at its time limit.
    pub fn is_planned(&self, soak: Duration) -> bool {
        self.ending.is_clean() && outlives(self.at - self.began, soak)
    }
}

/// The uptime after which a container has recovered from a crash that came after this `life`.
pub fn recovery(life: TimeDelta) -> TimeDelta {
    RECOVERED_AFTER.min(life * 2 + TimeDelta::seconds(1))
}

fn outlives(life: TimeDelta, soak: Duration) -> bool {
    life.to_std().is_ok_and(|life| life > soak.max(STEADY))
}

/// An exit of which the engine still knows, though perhaps not of its start.
#[derive(Debug, Clone, Copy)]
pub struct SeenExit {
    pub began: Option<DateTime<Utc>>,
    pub at: DateTime<Utc>,
    pub ending: Ending,
}

/// The present state of a container that has restarted.
#[derive(Debug, Clone, Copy)]
pub enum Phase {
    /// It has run for this `uptime`, after the engine's `delay`.
    Up { uptime: TimeDelta, delay: TimeDelta },
    /// It waits for its next start, or stays down.
    Down,
}

/// The last exits of one container, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExitLog {
    /// The engine's count of restarts, as far as the log goes.
    pub restarts: u64,
    /// The part of that count from before the end of its soak.
    pub before_soak: u64,
    /// The beginning of the run after these exits.
    pub began: DateTime<Utc>,
    /// A time at which that run had not ended.
    pub until: DateTime<Utc>,
    pub exits: Vec<Exit>,
}

impl ExitLog {
    /// Begins a log with the run that `began` after so many `restarts`.
    pub fn since(began: DateTime<Utc>, restarts: u64) -> ExitLog {
        ExitLog { restarts, began, until: began, ..ExitLog::default() }
    }

    /// Adds so many `lost` exits, and then the `seen` ones. The last of all was at the time `ended`.
    ///
    /// Lost exits are spread evenly over their time. They were clean if one of the seen was, and
    /// otherwise ended like the last that anybody saw.
    pub fn extend(&mut self, lost: u64, seen: &[SeenExit], ended: DateTime<Utc>) {
        let clean = seen.iter().find(|it| it.ending == Ending::Clean);
        let ending = match (clean.or(seen.last()), self.last_ending()) {
            (Some(exit), _) => exit.ending,
            (None, Ending::Usual) => Ending::Unseen,
            (None, last) => last,
        };
        for exit in self.exits.iter_mut().filter(|it| it.ending == Ending::Unseen) {
            exit.ending = ending;
        }
        let lost = i32::try_from(lost).unwrap_or(i32::MAX - 1);
        let (lives, end) = match seen.first() {
            None => (lost, ended),
            Some(SeenExit { began: Some(began), .. }) => (lost, *began),
            Some(SeenExit { began: None, at, .. }) => (lost + 1, *at),
        };
        let share = |from: DateTime<Utc>| (end - from).max(TimeDelta::zero()) / lives.max(1);
        let (life, step) = (share(self.began), share(self.until));
        for number in (0..lost).rev().take(EXITS_MAX).rev() {
            let at = end - step * (lives - number - 1);
            self.exits.push(Exit { began: at - life, at, ending, is_excused: false });
        }
        for &SeenExit { began, at, ending } in seen {
            let began = began.unwrap_or(at - life);
            self.exits.push(Exit { began, at, ending, is_excused: false });
        }
        self.keep_last(EXITS_MAX);
    }

    /// Forgets all but the last `count` exits.
    pub fn keep_last(&mut self, count: usize) {
        self.exits.drain(..self.exits.len().saturating_sub(count));
    }

    pub fn excuse_all(&mut self) {
        self.exits.iter_mut().for_each(|exit| exit.is_excused = true);
    }

    /// Adds the last `run` of a container that stays down, and excuses it. Its cause may be gone by the time
    /// that the container can start again.
    pub fn excuse_end(&mut self, run: Range<DateTime<Utc>>) {
        if self.exits.last().is_none_or(|exit| exit.at < run.end) {
            let (began, at) = (run.start, run.end);
            self.exits.push(Exit { began, at, ending: Ending::Failed, is_excused: true });
            (self.began, self.until) = (at, at);
        }
    }

    /// Returns true if the exit at this time is the last one, and is excused.
    pub fn excuses(&self, ended: DateTime<Utc>) -> bool {
        self.exits.last().is_some_and(|exit| exit.is_excused && exit.at >= ended)
    }

    pub fn last_ending(&self) -> Ending {
        self.exits.last().map_or(Ending::Unseen, |exit| exit.ending)
    }

    /// Returns true if the last exit was planned.
    pub fn has_planned_exit(&self, soak: Duration) -> bool {
        self.exits.last().is_some_and(|exit| exit.is_planned(soak))
    }

    /// Takes the exits that nobody saw as planned, if they are no more than the old version had by design.
    pub fn assume(&mut self, habit: Option<&Habit>) {
        let Some(habit) = habit else { return };
        for exit in self.exits.iter_mut().filter(|it| it.ending == Ending::Unseen) {
            let expected = habit.restarts_in(exit.at - exit.began);
            if habit.ending != Ending::Failed && expected * CHANCE >= 1.0 {
                exit.ending = Ending::Usual;
            }
        }
    }

    /// Returns true if the container is in a crash loop `now`. One that has outlived its previous run by
    /// far has recovered.
    pub fn is_loop(&self, phase: Phase, soak: Duration, now: DateTime<Utc>) -> bool {
        if self.restarts < RESTARTS_MAX || self.has_planned_exit(soak) {
            return false;
        }
        let Some(last) = self.exits.last() else {
            // The count alone is also high for a container that restarts every night, and for one that
            // waited for its database and has passed its soak since.
            return self.restarts > self.before_soak
                && matches!(phase, Phase::Up { uptime, delay } if uptime < DELAY_RESET && delay > LOOP_DELAY);
        };
        let life = last.at - last.began;
        let recent = self.streak(soak).filter(|exit| now - exit.at < LOOP_PERIOD).count();
        let exits_cleanly = self.exits.iter().any(|exit| exit.ending.is_clean());
        let is_frequent = recent >= if exits_cleanly { 3 } else { 2 };
        match phase {
            Phase::Down => is_frequent || self.exits.len() == recent && life < DELAY_RESET,
            Phase::Up { uptime, .. } if last.ending.is_clean() && outlives(uptime, soak) => false,
            Phase::Up { uptime, .. } => is_frequent && uptime <= recovery(life),
        }
    }

    /// The exits after the last planned one, the newest first.
    pub fn streak(&self, soak: Duration) -> impl Iterator<Item = &Exit> {
        self.exits.iter().rev().take_while(move |exit| !exit.is_planned(soak))
    }

    /// Counts the failed exits after a time that have no excuse.
    pub fn failures_after(&self, time: DateTime<Utc>) -> u64 {
        let failed = self.exits.iter().filter(|exit| !exit.ending.is_clean());
        failed.filter(|exit| exit.at > time && !exit.is_excused).count() as u64
    }
}

/// How often a version that worked has restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Habit {
    pub restarts: u32,
    /// The time in which it did.
    pub seconds: u32,
    /// That of its last exit.
    pub ending: Ending,
}

impl Habit {
    /// The habit of a container in its `life`, if it has restarted more than by accident. A reboot resets
    /// the engine's count, so the exits of the log decide if they are more frequent.
    pub fn of(log: &ExitLog, life: Range<DateTime<Utc>>) -> Option<Habit> {
        let since = |time: DateTime<Utc>, restarts: u64| {
            (restarts >= RESTARTS_MAX).then_some(Habit {
                restarts: restarts.try_into().ok()?,
                seconds: (life.end - time).num_seconds().max(1).try_into().ok()?,
                ending: log.last_ending(),
            })
        };
        let counted = log.restarts.saturating_sub(log.before_soak);
        let oldest = log.exits.iter().rev().zip(1..=counted).last();
        let recent = oldest.and_then(|(exit, restarts)| since(exit.began, restarts));
        let pace = |habit: &Habit| habit.restarts_in(LOOP_PERIOD);
        recent
            .into_iter()
            .chain(since(life.start, counted))
            .max_by(|a, b| pace(a).total_cmp(&pace(b)))
    }

    /// Returns true if a container of this `age` is too young to show that it has no such habit.
    pub fn may_last(&self, age: TimeDelta) -> bool {
        self.restarts_in(age) < 3.0 * CHANCE
    }

    /// Returns true if so many `failures` in the `elapsed` part of a `probation` are no worse than this.
    /// Crashes come in bursts, so those of a whole probation are allowed at once, as far as the old
    /// version has shown them.
    pub fn explains(&self, failures: u64, elapsed: TimeDelta, probation: TimeDelta) -> bool {
        let shown = probation.min(TimeDelta::seconds(self.seconds.into()));
        let allowed = self.restarts_in(elapsed.max(shown)) * CHANCE;
        let failures = f64::from(u32::try_from(failures).unwrap_or(u32::MAX));
        !self.ending.is_clean() && failures <= allowed
    }

    fn restarts_in(&self, time: TimeDelta) -> f64 {
        f64::from(self.restarts) * time.as_seconds_f64() / f64::from(self.seconds)
    }
}
