//! The stacks of the histories, and the failures with which half of them begin.

use crate::data::shop::Intruder;

/// The parts that a stack may have beside `web`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The customer's way to `web`: by its own port, by the name of a proxy, by a tie, or without either.
    /// One is drawn.
    Direct,
    Proxy,
    FrontEnd,
    Tunnel,
    /// A client of the owner of the rows.
    Exporter,
    /// Half of the pushes add a line to an env file, which recreates every container.
    Variable,
    StartFirst,
    /// Without it `web` owns the rows. The following parts need it.
    Database,
    DatabasePort,
    Migration,
    /// It takes its jobs from a queue.
    Worker,
    /// `web` owns further listed data.
    Uploads,
}

/// A first failure in which somebody has written. Chance alone draws each about once in a hundred
/// histories, so the seeds go through them in turn.
#[derive(Debug, Clone, Copy)]
pub struct Opening {
    pub needs: &'static [Part],
    pub lacks: &'static [Part],
    pub failure: Failure,
}

#[derive(Debug, Clone, Copy)]
pub enum Failure {
    /// A push with these new tags.
    Of(&'static [(&'static str, &'static str)]),
    Beside(Intruder),
}

/// The parts that would be reason enough to leave the data as it is.
const OTHER_WRITERS: &[Part] = &[Part::DatabasePort, Part::Exporter, Part::Worker];

pub const OPENINGS: [Opening; 8] = [
    Opening {
        needs: &[Part::Direct],
        lacks: OTHER_WRITERS,
        failure: Failure::Of(&[("web", "2-brittle")]),
    },
    Opening {
        needs: &[Part::Direct, Part::Database, Part::Worker],
        lacks: OTHER_WRITERS,
        failure: Failure::Of(&[("web", "2-bad"), ("worker", "2")]),
    },
    Opening {
        needs: &[Part::Direct, Part::Database],
        lacks: OTHER_WRITERS,
        failure: Failure::Beside(Intruder::Exec),
    },
    Opening {
        needs: &[Part::Direct],
        lacks: &[Part::Database, Part::Exporter],
        failure: Failure::Beside(Intruder::Job),
    },
    Opening {
        needs: &[Part::FrontEnd, Part::Database, Part::Exporter],
        lacks: &[],
        failure: Failure::Of(&[("web", "2"), ("exporter", "2-bad")]),
    },
    Opening {
        needs: &[Part::Tunnel, Part::Exporter],
        lacks: &[],
        failure: Failure::Of(&[("exporter", "2-bad")]),
    },
    Opening {
        needs: &[Part::Variable, Part::Database, Part::Worker],
        lacks: &[],
        failure: Failure::Of(&[("web", "2-bad")]),
    },
    // It works on the same schema, and only fails its check.
    Opening { needs: &[], lacks: &[], failure: Failure::Of(&[("web", "1-sick")]) },
];
