//! Reads schedules: that of a service, and that of the check for newer tags.

use crate::config::read::Reader;
use crate::config::value::ValueError;
use crate::decide::timing::schedule::Schedule;
use renew_base::problem::Cause;

/// Reads the `schedule` of a service, which has a default.
pub(super) fn read_schedule(reader: &mut Reader) -> Option<Schedule> {
    match reader.find("schedule") {
        Some(_) => read_schedule_at(reader, "schedule"),
        None => parse_schedule(reader.default_value("schedule")).ok(),
    }
}

/// Reads the schedule under a `key`, if there is one.
pub(in crate::config) fn read_schedule_at(reader: &mut Reader, key: &str) -> Option<Schedule> {
    let (found, schedule) = (reader.find(key)?, reader.optional(key, parse_schedule)?);
    for warning in schedule.warnings() {
        let (offset, path) = (found.node.offset, found.path.clone());
        reader.sink.warning_of(&Cause::AmbiguousSchedule, offset, path, warning.into());
    }
    Some(schedule)
}

fn parse_schedule(text: &str) -> Result<Schedule, ValueError> {
    Schedule::parse(text).map_err(|error| ValueError {
        message: error.message,
        hint: error.hint,
        within: Some(error.offset),
    })
}
