//! Decides if a neighbouring container explains the failure of a changed one. It does so only while it is
//! down, stopped or not ready.
//!
//! - A neighbour is *down* if it has crashed or turned unhealthy since the change. If it is part of
//!   the same change, that may have broken both, so it then excuses only a container that depends
//!   on it.
//! - It is *stopped* if somebody has stopped or frozen it since the change.
//! - It is *not ready* if it has started recently, and `readiness` has no proof that it has come
//!   up. One that was already running when the old version started counts as ready, since that
//!   version came up beside it.
//!
//! Each of these excuses lasts for `verify.timeout` at most. Only a stopped neighbour that holds
//! data or is a declared dependency has no time limit, since a backup may take long.
//!
//! A neighbour that depends on the failing container never excuses it, because its trouble may be a
//! result of the failure. Nor does one that is in a crash loop or exits by design. A bystander
//! of another stack does only while somebody keeps it stopped.

use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

use super::readiness::Readiness;

/// The ways in which a neighbour explains a failure, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// It was most likely ready, but that is not known yet.
    Doubtful,
    /// It has crashed, is unhealthy or has just started.
    Unready,
    /// Somebody stopped it.
    Stopped,
    /// Somebody stopped it, and it is a declared dependency or holds data.
    NeededAndStopped,
}

/// A container in the same stack as the failing one, or on one of its networks.
#[derive(Debug, Clone, Copy)]
pub struct Neighbour {
    /// Its relation to the failing container.
    pub relation: Relation,
    /// Its state.
    pub state: NeighbourState,
    /// True if it has writable data, as a database does.
    pub holds_data: bool,
    /// The evidence that it has come up since its last start.
    pub readiness: Readiness,
}

/// The relation of a neighbour to the failing container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// The failing container needs it, according to `depends_on`.
    Dependency,
    /// It needs the failing container, and may have failed for that reason.
    Dependent,
    /// No dependency is declared, and both are part of the same change.
    ChangedToo,
    /// No dependency is declared. Many stacks omit them, so there may be one all the same.
    Other,
    /// It belongs to another stack, is no database, and the failing container does not name it.
    Bystander,
}

/// The state of a neighbour.
#[derive(Debug, Clone, Copy)]
pub enum NeighbourState {
    /// It runs.
    Running {
        /// The time of its last start.
        since: DateTime<Utc>,
        /// The time of its creation if this is its first start, else of that start.
        begun: DateTime<Utc>,
        /// The time since which its health check fails, if it does.
        sick_since: Option<DateTime<Utc>>,
    },
    /// It ended by itself at this time.
    Crashed(DateTime<Utc>),
    /// Somebody stopped or froze it at this time.
    Stopped(DateTime<Utc>),
    /// It is a one-shot that has done its work.
    Completed,
    /// It restarts over and over, so waiting for it is of no use.
    Looping,
}

/// The times against which a neighbour's are held.
#[derive(Debug, Clone, Copy)]
pub struct ChangeTimes {
    /// The time of the change.
    pub changed: DateTime<Utc>,
    /// The start of the version that ran well up to `changed`, if one did.
    pub well_since: Option<DateTime<Utc>>,
    /// `verify.timeout`.
    pub timeout: TimeDelta,
}

impl ChangeTimes {
    /// Returns true if the old version came up beside a neighbour that had `begun` by then, which shows
    /// that this one is ready.
    pub fn proves(&self, begun: DateTime<Utc>) -> bool {
        self.well_since.is_some_and(|well| begun <= well)
    }
}

/// Returns the excuse that a neighbour gives for a `run` of a container, from its start to its failure.
pub fn excuse(of: &Neighbour, times: &ChangeTimes, run: &Range<DateTime<Utc>>) -> Option<Excuse> {
    let at = run.end;
    match of.state {
        _ if of.relation == Relation::Dependent => None,
        NeighbourState::Completed | NeighbourState::Looping => None,
        NeighbourState::Running { .. } | NeighbourState::Crashed(_)
            if of.relation == Relation::Bystander =>
        {
            None
        }
        NeighbourState::Running { since, begun, .. }
            if !times.proves(begun)
                && at - since <= times.timeout
                && !of.readiness.is_by(run.start) =>
        {
            match of.readiness {
                Readiness::Probable(_) => Some(Excuse::Doubtful),
                Readiness::Unknown | Readiness::Proven(_) => Some(Excuse::Unready),
            }
        }
        NeighbourState::Running { sick_since: None, .. } => None,
        NeighbourState::Running { sick_since: Some(since), .. }
        | NeighbourState::Crashed(since) => {
            // Two that fail of the same change would excuse each other.
            let counts = of.relation != Relation::ChangedToo && is_recent(since, times, at);
            counts.then_some(Excuse::Unready)
        }
        NeighbourState::Stopped(since) if since < times.changed => {
            let is_needed = of.relation == Relation::Dependency && times.well_since.is_none();
            let passing = is_recent(since, times, at).then_some(Excuse::Unready);
            is_needed.then_some(Excuse::NeededAndStopped).or(passing)
        }
        NeighbourState::Stopped(_) if of.relation == Relation::Dependency || of.holds_data => {
            Some(Excuse::NeededAndStopped)
        }
        NeighbourState::Stopped(since) => is_recent(since, times, at).then_some(Excuse::Stopped),
    }
}

/// Returns true if an outage `since` that time still counts `at` the other. It never does if the
/// old version ran well in spite of it.
fn is_recent(since: DateTime<Utc>, times: &ChangeTimes, at: DateTime<Utc>) -> bool {
    (since >= times.changed || times.well_since.is_none())
        && at - since.max(times.changed) <= times.timeout
}
