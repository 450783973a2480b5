//! Stores when the engine first started neither the new nor the old version of a compose service.
//!
//! It may be unable to start any container then, so updates by a moved tag are held back. If the file is
//! lost, they are not.

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;

const NAME: &str = "start-outage.json";

/// The hold has to end by itself: the cause may lie with one stack after all, and on a quiet host no other
/// start would show that the engine works.
const HOLD_MAX: TimeDelta = TimeDelta::days(1);

/// A time in which the engine may be unable to start containers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StartOutage {
    format: FileFormat<1>,
    pub since: DateTime<Utc>,
    /// The service and its compose service, as in `shop/web`.
    pub first: String,
}

impl StateFile for StartOutage {
    fn is_needed(&self) -> bool {
        !self.first.is_empty()
    }
}

impl StartOutage {
    pub fn new(first: String, since: DateTime<Utc>) -> StartOutage {
        StartOutage { first, since, ..StartOutage::default() }
    }

    /// Loads the last one that no run has seen end.
    pub fn of(state: &StateDir) -> Option<StartOutage> {
        Some(StartOutage::load_or_default(&state.root().join(NAME))).filter(StateFile::is_needed)
    }

    /// Returns true if it is recent enough to hold moved tags back.
    pub fn holds_at(&self, now: DateTime<Utc>) -> bool {
        (self.since..self.since + HOLD_MAX).contains(&now)
    }

    /// Stores it. The default value ends the stored one.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn store(&self, state: &StateDir) -> Result<(), Problem> {
        self.save(&state.root().join(NAME))
    }
}

#[cfg(test)]
mod tests {
    use super::{StartOutage, StateFile, TimeDelta};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_is_read_and_written() {
        let golden = include_bytes!("../../../../tests/golden/start-outage-v1.json");
        let outage = StartOutage::parse(golden, "golden".as_ref()).unwrap();
        assert_eq!(outage.first, "shop/web");
        assert_eq!(render(&outage), golden);
    }

    #[test]
    fn it_holds_for_a_day_and_not_once_the_clock_was_set_back() {
        let outage = StartOutage::new("shop/web".to_owned(), chrono::Utc::now());
        let holds = [-1, 0, 23, 24].map(|n| outage.holds_at(outage.since + TimeDelta::hours(n)));
        assert_eq!(holds, [false, true, true, false]);
    }
}
