//! Decides if a neighbouring container explains the failure of a changed one.

use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};

/// The time that a bystander without a health check or a port gets to come up.
pub(crate) const PORTLESS_START: TimeDelta = TimeDelta::seconds(10);

/// The time that docker gives a container to stop.
const USUAL_STOP: TimeDelta = TimeDelta::seconds(10);

/// The ways in which a neighbour explains a failure, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Excuse {
    /// It was most likely ready, but that is not known: renew has only stopped and started it, or has
    /// never seen it down.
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
pub(crate) struct Neighbour {
    /// Its relation to the failing container.
    pub relation: Relation,
    /// Its state.
    pub state: NeighbourState,
    /// True if it has writable data, as a database does.
    pub holds_data: bool,
    /// The evidence that it has come up since its last start.
    pub readiness: Readiness,
}

/// The evidence that a running neighbour has come up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// There is none.
    Unknown,
    /// Its health check had passed by this time.
    Healthy(DateTime<Utc>),
    /// It has no health check, and listened by this time.
    Listening(DateTime<Utc>),
    /// The same for a bystander without data, if this was the first look at it.
    NeverSeenDown(DateTime<Utc>),
    /// It has no health check, and renew has only stopped and started it. Unless it is found at work, it
    /// is ready at this time.
    Resumed(DateTime<Utc>),
    /// It has neither a health check nor a port.
    Portless,
}

/// The relation of a neighbour to the failing container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    /// The failing container needs it, according to `depends_on`.
    Dependency,
    /// It needs the failing container, and may have failed for that reason.
    Dependent,
    /// No dependency is declared, and both are part of the same change.
    ChangedToo,
    /// No dependency is declared. Many stacks omit them, so there may be one all the same.
    Other,
    /// The failing container neither needs nor names it. It belongs to another stack, or was only
    /// restarted.
    Bystander,
}

/// The state of a neighbour.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NeighbourState {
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
    /// It restarts over and over.
    Looping,
}

/// The times against which a neighbour's are held.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ChangeTimes {
    /// The time of the change.
    pub changed: DateTime<Utc>,
    /// The start of the version that ran well up to `changed`, if one did.
    pub well_since: Option<DateTime<Utc>>,
    /// `verify.timeout`.
    pub timeout: TimeDelta,
}

/// Returns the excuse that a neighbour gives for a `run` of a container, from its start to its failure.
pub(crate) fn excuse(
    of: &Neighbour,
    times: &ChangeTimes,
    run: &Range<DateTime<Utc>>,
) -> Option<Excuse> {
    let at = run.end;
    match of.state {
        _ if of.relation == Relation::Dependent => None,
        NeighbourState::Completed | NeighbourState::Looping => None,
        // The deployment of another stack does not explain the crashes before it. But a database may have
        // been down for long.
        NeighbourState::Running { begun, .. }
            if of.relation == Relation::Bystander && !of.holds_data && at < begun - USUAL_STOP =>
        {
            None
        }
        // A version that came up beside it has shown that it is ready.
        NeighbourState::Running { since, begun, .. }
            if times.well_since.is_none_or(|well| begun > well)
                && at - since <= times.timeout
                && ready_at(of, since).is_none_or(|ready| run.start < ready) =>
        {
            match of.readiness {
                Readiness::Resumed(_) | Readiness::NeverSeenDown(_) => Some(Excuse::Doubtful),
                _ => Some(Excuse::Unready),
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

/// The time by which a neighbour that `started` then had come up. An open port proves that only for a
/// bystander: a database may listen long before it answers.
fn ready_at(of: &Neighbour, started: DateTime<Utc>) -> Option<DateTime<Utc>> {
    match (of.readiness, of.relation) {
        (Readiness::Healthy(at) | Readiness::Resumed(at) | Readiness::NeverSeenDown(at), _)
        | (Readiness::Listening(at), Relation::Bystander) => Some(at),
        (Readiness::Portless, Relation::Bystander) => Some(started + PORTLESS_START),
        (Readiness::Unknown | Readiness::Listening(_) | Readiness::Portless, _) => None,
    }
}

/// Returns true if an outage `since` that time still counts `at` the other. It never does if the
/// old version ran well in spite of it.
fn is_recent(since: DateTime<Utc>, times: &ChangeTimes, at: DateTime<Utc>) -> bool {
    (since >= times.changed || times.well_since.is_none())
        && at - since.max(times.changed) <= times.timeout
}
