//! Decides what shows that a neighbour has come up since its last start.
//!
//! A neighbour that the failing container needs is ready once it is healthy. The exception is a
//! database without a health check that renew has merely stopped and started, as for a snapshot: it
//! is ready once it listens and is idle.
//!
//! Any other neighbour, in whatever stack, must first have opened the ports on which it listened
//! before its last change. Then the first of these rules that fits decides:
//!
//! - It is ready if its health check has passed, or if it listens and holds no data.
//! - It is not ready while its health check fails.
//! - It is ready once it is idle, if it listens or renew has merely stopped and started it.
//! - A job of the same change, such as a migration, has to end.
//! - One that exposes a port has to listen, if renew does not know whether it listened before.
//! - Any other is ready once it is idle.

use chrono::{DateTime, Utc};

/// The evidence that a running neighbour has come up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// There is none.
    Unknown,
    /// It was seen to be ready at this time, and may well not have been before.
    Proven(DateTime<Utc>),
    /// The same, but it has most likely been ready all along. The time lies ahead while it is measured.
    Probable(DateTime<Utc>),
}

impl Readiness {
    /// Returns true if the neighbour had come up by this time.
    pub fn is_by(self, time: DateTime<Utc>) -> bool {
        matches!(self, Readiness::Proven(at) | Readiness::Probable(at) if at <= time)
    }
}

/// What one poll shows of a running neighbour.
#[derive(Debug, Clone, Copy)]
pub struct Signs {
    pub standing: Standing,
    pub origin: Origin,
    pub check: Check,
    pub ports: Ports,
    /// True if it has writable data, as a database does.
    pub holds_data: bool,
}

/// What the failing container has to do with a neighbour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// It needs or names it.
    Needed,
    /// Nothing shows a tie, but there may be one all the same.
    Stranger,
}

/// How a neighbour has come to its present run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// renew has only stopped and started it.
    Resumed,
    /// The same change has made it, it did not run before, and it is not restarted after it ends.
    Job,
    Other,
}

/// The health check of a neighbour since its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    None,
    /// It has no result yet.
    Pending,
    Failing,
    /// It had passed by this time.
    Passed(DateTime<Utc>),
}

/// The TCP ports of a neighbour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ports {
    Open,
    /// One that it is known to have had is not open.
    Lacking,
    /// None is open, and none is to be expected.
    None,
    /// None is seen to be open, but it exposes one, and renew does not know if it ever listened.
    Unknown,
}

/// What shows that a neighbour is ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// Nothing does at present.
    Missing,
    /// Its health check did at this time.
    Health(DateTime<Utc>),
    /// It listens, and has no data to load.
    Port,
    /// It has to be measured, since a database listens while it loads and a worker may migrate one.
    Idleness,
}

impl Proof {
    /// The evidence of a single poll at this time.
    pub fn at_once(self, now: DateTime<Utc>) -> Readiness {
        match self {
            Proof::Missing | Proof::Idleness => Readiness::Unknown,
            Proof::Health(at) => Readiness::Proven(at),
            Proof::Port => Readiness::Proven(now),
        }
    }
}

/// Finds the proof for a neighbour. One that is needed may wait for something itself, and so idleness
/// proves nothing for it, unless the same container has worked a moment ago.
pub fn proof(of: &Signs) -> Proof {
    match (of.standing, of.check, of.ports, of.origin) {
        (Standing::Stranger, _, Ports::Lacking, _) => Proof::Missing,
        (_, Check::Passed(at), ..) => Proof::Health(at),
        (Standing::Needed, Check::None, Ports::Open, Origin::Resumed) => Proof::Idleness,
        (Standing::Needed, ..) => Proof::Missing,
        (_, _, Ports::Open, _) if !of.holds_data => Proof::Port,
        (_, Check::Failing, ..) => Proof::Missing,
        (_, _, Ports::Open, _) | (.., Origin::Resumed) | (.., Ports::None, Origin::Other) => {
            Proof::Idleness
        }
        (.., Origin::Job | Origin::Other) => Proof::Missing,
    }
}
