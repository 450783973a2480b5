//! Decides when a crashed internal service of the daemon is restarted. Starts no thread and reads
//! no clock.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::backoff::{Backoff, RESTART};

/// The timing of a supervision.
#[derive(Debug, Clone, Copy)]
pub struct Pauses {
    /// The delay before a restart.
    pub backoff: Backoff,
    /// The uptime after which the count of crashes starts over.
    pub stable: Duration,
    /// The number of consecutive crashes between two alarms.
    pub alarm_every: u32,
}

impl Default for Pauses {
    fn default() -> Pauses {
        Pauses { backoff: RESTART, stable: Duration::from_secs(60), alarm_every: 5 }
    }
}

/// The state of a supervised service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SupervisedState {
    /// It runs.
    Running,
    /// It runs, but has not yet been stable since its last crash.
    Degraded,
    /// It failed, and is started again after this pause.
    Backoff(Duration),
    /// It ended because it was asked to.
    Stopped,
}

/// Writes the public name: `running`, `degraded`, `backoff:20s`, `stopped`.
impl fmt::Display for SupervisedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SupervisedState::Running => f.write_str("running"),
            SupervisedState::Degraded => f.write_str("degraded"),
            SupervisedState::Backoff(pause) => write!(f, "backoff:{}s", pause.as_secs()),
            SupervisedState::Stopped => f.write_str("stopped"),
        }
    }
}

impl FromStr for SupervisedState {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        let seconds = name.trim_matches(|c: char| !c.is_ascii_digit()).parse().unwrap_or(0);
        let backoff = Self::Backoff(Duration::from_secs(seconds));
        let states = [Self::Running, Self::Degraded, backoff, Self::Stopped];
        states.into_iter().find(|state| state.to_string() == name).ok_or(())
    }
}

/// The response to a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Crash {
    /// The delay before the restart.
    pub pause: Duration,
    /// The number of consecutive crashes.
    pub count: u32,
    /// True if the operator should be alerted.
    pub alarm: bool,
}

/// The crash history of one internal service. Times are monotonic.
#[derive(Debug, Clone)]
pub struct Supervision {
    pauses: Pauses,
    crashes: u32,
    phase: Phase,
}

#[derive(Debug, Clone, Copy)]
enum Phase {
    Up { since: Duration },
    Down { pause: Duration },
    Stopped,
}

impl Supervision {
    /// Begins supervision at the first start.
    pub fn begin(pauses: Pauses, now: Duration) -> Supervision {
        Supervision { pauses, crashes: 0, phase: Phase::Up { since: now } }
    }

    /// Records a restart.
    pub fn restarted(&mut self, now: Duration) {
        self.phase = Phase::Up { since: now };
    }

    /// Records a crash and returns the response to it.
    pub fn crashed(&mut self, now: Duration) -> Crash {
        if self.is_stable(now) {
            self.crashes = 0;
        }
        self.crashes = self.crashes.saturating_add(1);
        let Pauses { backoff, alarm_every, .. } = self.pauses;
        let pause = backoff.after(self.crashes).to_std().unwrap_or_default();
        self.phase = Phase::Down { pause };
        Crash { pause, count: self.crashes, alarm: self.crashes.is_multiple_of(alarm_every) }
    }

    /// Records a requested stop.
    pub fn stopped(&mut self) {
        self.phase = Phase::Stopped;
    }

    /// The state at `now`.
    pub fn state(&self, now: Duration) -> SupervisedState {
        match self.phase {
            Phase::Down { pause } => SupervisedState::Backoff(pause),
            Phase::Stopped => SupervisedState::Stopped,
            Phase::Up { .. } if self.crashes == 0 || self.is_stable(now) => {
                SupervisedState::Running
            }
            Phase::Up { .. } => SupervisedState::Degraded,
        }
    }

    fn is_stable(&self, now: Duration) -> bool {
        match self.phase {
            Phase::Up { since } => now.saturating_sub(since) >= self.pauses.stable,
            Phase::Down { .. } | Phase::Stopped => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Pauses, SupervisedState, Supervision};

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn pauses_double_up_to_five_minutes_and_every_fifth_crash_is_an_alarm() {
        let mut supervision = Supervision::begin(Pauses::default(), s(0));
        let mut seen = Vec::new();
        for crash in 1..=70 {
            let what = supervision.crashed(s(crash));
            assert_eq!(what.count, u32::try_from(crash).unwrap());
            assert_eq!(what.alarm, crash % 5 == 0, "{crash}");
            assert_eq!(supervision.state(s(crash)), SupervisedState::Backoff(what.pause));
            supervision.restarted(s(crash));
            assert_eq!(supervision.state(s(crash)), SupervisedState::Degraded);
            seen.push(what.pause.as_secs());
        }
        assert_eq!(seen[..8], [5, 10, 20, 40, 80, 160, 300, 300]);
        assert!(seen[8..].iter().all(|pause| *pause == 300), "{seen:?}");
    }

    #[test]
    fn a_minute_of_uptime_resets_the_crash_count() {
        let mut supervision = Supervision::begin(Pauses::default(), s(0));
        assert_eq!(supervision.state(s(1)), SupervisedState::Running);
        for at in [10, 20, 30] {
            supervision.crashed(s(at));
            supervision.restarted(s(at));
        }
        assert_eq!(supervision.state(s(89)), SupervisedState::Degraded);
        assert_eq!(supervision.state(s(90)), SupervisedState::Running);
        assert_eq!(supervision.crashed(s(90)).pause, s(5));
        supervision.restarted(s(100));
        assert_eq!(supervision.crashed(s(159)).pause, s(10), "not quite a minute");
        supervision.stopped();
        assert_eq!(supervision.state(s(1_000)).to_string(), "stopped");
        assert_eq!(SupervisedState::Backoff(s(20)).to_string(), "backoff:20s");
    }
}
