//! The verdict on a changed container, in verification, soak and probation alike. A change fails
//! only on evidence: where that is missing, the container is left as compose by hand would leave it.

pub mod activity;
pub mod excuse;
pub mod exits;
pub mod readiness;
pub mod symptom;
#[cfg(test)]
mod tests;

use std::time::Duration;

use excuse::Excuse;

/// The time that a container without a health check must stay up. A command that fails at once is
/// still `running` for an instant.
pub const STEADY: Duration = Duration::from_secs(1);

/// The number of restarts that make a crash loop.
pub const RESTARTS_MAX: u64 = 3;

/// The parts of the time after a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// The container has not been good yet.
    Verification,
    /// It has been good, and the run still watches it.
    Soak,
    /// The run has ended, and a later one looks again.
    Probation,
}

/// The state of a container at one poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    /// It is healthy, runs steadily without a health check, or is a one-shot that exited with 0.
    Well,
    /// It has only just started or ended, so the next poll shows more.
    Unsettled,
    /// Its health check has no result yet, or it is an awaited one-shot that still runs.
    Starting,
    /// Its health check fails, and has not passed since its start.
    NotYetHealthy,
    /// It does not listen on this port, as the old version did.
    NotListening(u16),
    /// Its health check has passed, and now fails.
    TurnedUnhealthy,
    /// It has crashed since the last poll, and its restart policy took over.
    Restarted {
        /// Its restarts in all.
        times: u64,
        /// Those that nothing has excused.
        unexcused: u64,
    },
    /// It waits for its next restart, which the engine delays by up to a minute.
    BackingOff,
    /// It ended by itself and stays down.
    Exited,
    /// Somebody stopped or froze it.
    Stopped,
}

/// The state of `verify.timeout` for a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Time {
    /// Some of it is left.
    Left,
    /// It has run out.
    Up,
}

/// The consequence of one poll of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ruling {
    /// It is good.
    Good,
    /// Look again; a soak begins anew.
    Wait,
    /// The same, and its restarts so far do not count.
    Forgive,
    /// Start it now: its dependency may have come up during the engine's delay.
    StartNow,
    /// There is no evidence either way, and waiting brings none. It stays as it is.
    Leave,
    /// It speaks against the change.
    Fail,
}

impl Sign {
    /// Returns true if an excuse can alter the ruling. Finding one takes requests to the engine.
    pub fn may_be_excused(self, time: Time) -> bool {
        match self {
            Sign::Well | Sign::Unsettled | Sign::Starting | Sign::Stopped => false,
            Sign::NotYetHealthy | Sign::NotListening(_) => time == Time::Up,
            Sign::BackingOff | Sign::TurnedUnhealthy | Sign::Restarted { .. } | Sign::Exited => {
                true
            }
        }
    }
}

/// Judges a container by its `sign`, and by the best `excuse` that its neighbours give it.
pub fn judge(period: Period, sign: Sign, excuse: Option<Excuse>, time: Time) -> Ruling {
    use Time::{Left, Up};
    match (sign, excuse, time) {
        (Sign::Well, ..) => Ruling::Good,
        (Sign::Unsettled, ..) => Ruling::Wait,
        (Sign::Stopped, _, Left) if period == Period::Verification => Ruling::Wait,
        (Sign::Stopped, ..) => Ruling::Leave,

        // Without a restart policy it would stay down after compose by hand too, so a dependency
        // that is merely late excuses nothing. In probation, healing starts it again.
        (Sign::Exited, Some(Excuse::Stopped | Excuse::NeededAndStopped), _) => Ruling::Leave,
        (Sign::Exited, Some(Excuse::Unready), _) if period == Period::Probation => Ruling::Leave,
        (Sign::Exited, ..) => Ruling::Fail,

        (Sign::Starting | Sign::NotYetHealthy | Sign::NotListening(_), _, Left) => Ruling::Wait,
        (Sign::TurnedUnhealthy | Sign::BackingOff, Some(_), Left) => Ruling::Wait,
        // These restarts count if it crashes again once the neighbour has proved ready.
        (Sign::Restarted { .. }, Some(Excuse::Doubtful), Left) => Ruling::Wait,
        (Sign::Restarted { .. }, Some(_), Left) => Ruling::Forgive,

        // A backup may take longer than any timeout, and the old version needs the database too.
        (_, Some(Excuse::NeededAndStopped), Up) | (Sign::Starting, _, Up) => Ruling::Leave,
        (Sign::BackingOff, ..) => Ruling::StartNow,
        (Sign::NotYetHealthy | Sign::NotListening(_) | Sign::TurnedUnhealthy, ..) => Ruling::Fail,
        (Sign::Restarted { unexcused: RESTARTS_MAX.., .. }, ..) => Ruling::Fail,
        (Sign::Restarted { times: 2.., .. }, _, Up) => Ruling::Fail,
        (Sign::Restarted { .. }, ..) => Ruling::Wait,
    }
}
