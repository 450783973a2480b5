//! The one stream of events. Runs, passes and operators publish here; the history and the status,
//! `events.jsonl`, the counters, the daemon's log and the notices read it. Publishing never fails a
//! run.
//!
//! In reading order: `event` is the input and `line` the output; `condition` describes a lasting
//! problem; `history` keeps what each service did; `news` decides which events are worth a line;
//! `stream` stores and distributes them.

mod condition;
mod disks;
mod event;
mod findings;
mod history;
mod line;
mod stream;
mod title;
mod transitions;

pub use crate::state::events::event_summary::{Concern, OpenProblem, ServiceTotals};
pub use condition::LastingProblem;
pub use disks::disks;
pub use event::{Aside, JOB, PAUSE, Remedy};
pub use event::{Event, RunDetails, RunEvent};
pub use findings::{Finding, Findings, Role};
pub use line::{Audience, EventLevel, EventLine, EventName};
pub use stream::{
    has_pause, own_problems, publish_checks, publish_disks, publish_jobs, publish_sites,
    publish_stops,
};
pub use stream::{open_problems, publish, read_after, recent_of, subscribe, totals};
pub use title::{Deed, Serving};
pub use transitions::Novelty;
pub use transitions::watched::{Checks, SiteGroup};

#[cfg(test)]
mod tests;
