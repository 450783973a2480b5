//! Crash loops, lost exits and the habits of old versions, as tables.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::Ending::{self, Clean, Failed, Unseen};
use super::{ExitLog, Habit, Phase, SeenExit};

const SOAK: Duration = Duration::from_secs(10);

fn at(seconds: i64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds)
}

/// The log of a container with nine restarts, whose last `lives` took so many seconds.
fn log_of(lives: &[(i64, Ending)]) -> ExitLog {
    let mut log = ExitLog::since(at(0), 9);
    for &(seconds, ending) in lives {
        let end = log.until + TimeDelta::seconds(seconds);
        log.extend(0, &[SeenExit { began: Some(log.until), at: end, ending }], end);
        (log.began, log.until) = (end, end);
    }
    log
}

fn up(uptime: i64, delay: i64) -> Phase {
    Phase::Up { uptime: TimeDelta::seconds(uptime), delay: TimeDelta::seconds(delay) }
}

#[test]
fn a_loop_is_made_of_failures_or_of_exits_within_the_soak() {
    for (lives, phase, expected) in [
        (&[(1, Failed); 3][..], Phase::Down, true),
        (&[(1, Failed); 3], up(4, 0), false),
        (&[(50, Failed); 3], up(40, 0), true),
        (&[(86_400, Failed); 3], up(1, 0), false),
        (&[(86_400, Failed)], Phase::Down, false),
        (&[(12, Clean); 3], up(1, 0), false),
        (&[(12, Clean); 3], Phase::Down, false),
        (&[(8, Clean); 3], up(1, 0), true),
        (&[(8, Clean); 3], up(11, 0), false),
        (&[(12, Clean), (1, Failed), (1, Failed)], Phase::Down, false),
        (&[(12, Clean), (1, Failed), (1, Clean), (1, Failed)], Phase::Down, true),
        // The engine has lost its events.
        (&[], up(1, 0), false),
        (&[], up(1, 25), true),
        (&[(1, Failed)], Phase::Down, true),
    ] {
        let log = log_of(lives);
        assert_eq!(log.is_loop(phase, SOAK, log.until), expected, "{lives:?} {phase:?}");
    }
}

#[test]
fn a_run_that_has_passed_its_soak_is_no_loop_by_the_count_alone() {
    for (before_soak, expected) in [(9, false), (8, true)] {
        let log = ExitLog { before_soak, ..log_of(&[]) };
        assert_eq!(log.is_loop(up(9, 25), SOAK, log.until), expected, "{before_soak}");
    }
}

#[test]
fn lost_exits_have_failed_unless_the_last_seen_was_clean() {
    for (before, after, failures) in [
        (None, None, 4),
        (Some(Failed), None, 4),
        (Some(Clean), None, 0),
        (None, Some(Clean), 0),
        (Some(Failed), Some(Clean), 0),
        (Some(Clean), Some(Failed), 5),
    ] {
        let mut log = log_of(before.map(|ending| (20, ending)).as_slice());
        let seen = after.map(|ending| SeenExit { began: None, at: at(200), ending });
        log.extend(4, seen.as_slice(), at(200));
        assert_eq!(log.failures_after(at(20)), failures, "{before:?} {after:?}");
        assert!(log.exits.windows(2).all(|pair| pair[0].at == pair[1].began), "{log:?}");
        assert_eq!(log.exits.last().map(|exit| exit.at), Some(at(200)));
    }
}

#[test]
fn unseen_exits_are_planned_only_at_the_pace_of_the_old_version() {
    for (ending, lost, failures) in [(Clean, 3, 0), (Unseen, 3, 0), (Failed, 3, 3), (Clean, 9, 9)] {
        let mut log = log_of(&[]);
        log.extend(lost, &[], at(180));
        log.assume(Some(&Habit { restarts: 60, seconds: 3600, ending }));
        assert_eq!(log.failures_after(at(0)), failures, "{ending:?} {lost}");
        (log.began, log.until) = (at(180), at(180));
        log.extend(12, &[], at(360));
        assert_eq!(log.failures_after(at(180)), 12, "a guess is not handed down");
    }
}

#[test]
fn an_old_version_explains_as_many_failures_as_it_had() {
    for (restarts, seconds, ending, failures, expected) in [
        (4, 60, Failed, 4, true),
        (4, 60, Failed, 12, false),
        (720, 86_400, Unseen, 6, true),
        (30, 86_400, Failed, 3, false),
        (7200, 86_400, Clean, 3, false),
    ] {
        let habit = Habit { restarts, seconds, ending };
        let explains = habit.explains(failures, TimeDelta::seconds(30), TimeDelta::minutes(10));
        assert_eq!(explains, expected, "{habit:?} {failures}");
    }
    let slow_start = ExitLog { before_soak: 8, ..log_of(&[]) };
    assert_eq!(Habit::of(&slow_start, at(0)..at(60)), None);
    let rebooted = Habit::of(&log_of(&[(200, Failed); 9]), at(-2_000_000)..at(1800));
    assert_eq!(rebooted, Some(Habit { restarts: 9, seconds: 1800, ending: Failed }));
}

#[test]
fn lost_exits_keep_the_part_of_their_life_from_before_the_last_look() {
    let mut log = ExitLog { until: at(23), ..log_of(&[(12, Clean)]) };
    log.extend(3, &[], at(48));
    assert!(log.has_planned_exit(SOAK), "{log:?}");
    assert!(log.exits[1].at > at(23), "{log:?}");
}
