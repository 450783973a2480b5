//! The section `verify` of a service.

use std::time::Duration;

use crate::config::read::Reader;

/// The verification of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Verify {
    /// Time in which the containers must become healthy.
    pub timeout: Duration,
    /// Time for which the run watches for restarts.
    pub soak: Duration,
    /// Time for which restarts still count against the change.
    pub probation: Duration,
    /// A new container must listen where the old one did.
    pub ports: Check,
    /// A site that has answered must go on answering.
    pub sites: Check,
    /// True if its sites are also asked between changes.
    pub watches_sites: bool,
}

/// The setting of a check that is on by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    /// It is made wherever it can be.
    Unwritten,
    /// A change is refused if it cannot be made.
    Demanded,
    /// It is not made.
    Off,
}

impl Check {
    pub fn or_written(self, flag: Option<bool>) -> Check {
        flag.map_or(self, |is_on| if is_on { Check::Demanded } else { Check::Off })
    }

    /// Returns false only if it is switched off.
    pub fn is_on(self) -> bool {
        self != Check::Off
    }
}

pub(super) fn read(reader: &mut Reader) -> Verify {
    Verify {
        timeout: reader.duration("verify.timeout"),
        soak: reader.duration("verify.soak"),
        probation: reader.duration("verify.probation"),
        ports: Check::Unwritten.or_written(reader.flag("verify.ports")),
        sites: Check::Unwritten.or_written(reader.flag("verify.sites")),
        watches_sites: reader.flag_or_default("verify.watch_sites"),
    }
}
