//! What a run has seen running, and what a person has stopped since. With `heal` unwritten, the
//! next run tells a stop on purpose from all else by this.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::plan::ServiceKey;
use crate::state::storage::file::is_zero;

/// The last look at the containers of a service. It is stored only when it finds something new.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Look {
    /// The kernel's id of the boot. A look of another boot holds no stop.
    pub boot: String,
    /// An end of a container before this time has been judged: it counts only if it is listed here.
    pub at: DateTime<Utc>,
    #[serde(skip_serializing_if = "is_zero")]
    pub running: Vec<Running>,
    #[serde(skip_serializing_if = "is_zero")]
    pub stops: Vec<Stop>,
    /// The containers that a run was about to stop. Their stop is nobody else's, even after a kill.
    #[serde(skip_serializing_if = "is_zero")]
    pub claimed: BTreeSet<String>,
}

/// A container that ran, or had stopped only for a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Running {
    pub key: ServiceKey,
    pub container: String,
    /// True if it was unhealthy, or kept restarting.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub is_failing: bool,
}

/// A compose service whose containers a person has stopped or taken down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    pub key: ServiceKey,
    /// Their ids. They may be gone.
    pub containers: BTreeSet<String>,
    /// The time of the stop, or else of the look that found them gone.
    pub since: DateTime<Utc>,
    /// True if they did not work when they were stopped.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub was_failing: bool,
}

impl Look {
    pub fn stop_of(&self, key: &ServiceKey) -> Option<&Stop> {
        self.stops.iter().find(|stop| stop.key == *key)
    }

    /// The containers of a compose service whose end is of interest, however long ago it was.
    pub fn watched<'l>(&'l self, key: &'l ServiceKey) -> impl Iterator<Item = &'l String> {
        let running = self.running.iter().filter(move |it| it.key == *key);
        let stopped = self.stop_of(key).into_iter().flat_map(|stop| &stop.containers);
        running.map(|it| &it.container).chain(stopped)
    }

    /// Returns true if a container was failing at this look, or at the stop that it knows.
    pub fn saw_failing(&self, id: &str) -> bool {
        self.running.iter().any(|it| it.container == id && it.is_failing)
            || self.stops.iter().any(|it| it.containers.contains(id) && it.was_failing)
    }
}

impl Stop {
    /// The reason of its condition and its notice, once it is overdue.
    pub const OVERDUE: &str = "stop_overdue";

    /// A stop that lasts longer has probably been forgotten.
    const PATIENCE: TimeDelta = TimeDelta::hours(1);

    /// The time from which it needs a human.
    pub fn overdue_at(&self) -> DateTime<Utc> {
        self.since + Stop::PATIENCE
    }

    /// Says that these compose services have stayed stopped for too long.
    pub fn describe_overdue(names: &BTreeSet<String>) -> String {
        let (was, is) = if names.len() == 1 { ("was", "is") } else { ("were", "are") };
        let names = Vec::from_iter(names.iter().cloned()).join(", ");
        format!("{names} {was} stopped on purpose more than an hour ago, and {is} still down")
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::state::Record;

    #[test]
    fn the_last_look_is_part_of_the_first_format() {
        let golden = include_str!("../../../../tests/golden/service-record-v1-look.json");
        let record = Record::parse(golden.as_bytes(), Path::new("golden")).unwrap();
        assert!(record.stops()[0].was_failing);
        assert_eq!(String::from_utf8(record.render()).unwrap(), golden);
    }
}
