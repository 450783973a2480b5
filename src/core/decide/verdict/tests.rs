//! The verdict, the excuses and the measure of work, as tables.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};

use super::Period::{Probation, Soak, Verification};
use super::Ruling::{Fail, Forgive, Good, Leave, StartNow, Wait};
use super::Time::{Left, Up};
use super::activity::{WorkCounters, is_at_work};
use super::excuse::Excuse::{Doubtful, NeededAndStopped, Stopped, Unready};
use super::excuse::{ChangeTimes, Neighbour, NeighbourState, Relation, excuse};
use super::readiness::{Check, Origin, Ports, Proof, Readiness, Signs, Standing, proof};
use super::{Sign, judge};

fn restarted(times: u64, unexcused: u64) -> Sign {
    Sign::Restarted { times, unexcused }
}

#[test]
fn a_change_fails_only_on_evidence() {
    for (period, sign, excuse, time, expected) in [
        (Verification, Sign::Well, None, Up, Good),
        (Verification, Sign::Unsettled, None, Up, Wait),
        // A slow start gets all of the time, whatever docker calls it.
        (Verification, Sign::Starting, None, Left, Wait),
        (Verification, Sign::Starting, None, Up, Leave),
        (Verification, Sign::NotYetHealthy, None, Left, Wait),
        (Verification, Sign::NotYetHealthy, None, Up, Fail),
        (Verification, Sign::NotYetHealthy, Some(Unready), Up, Fail),
        (Verification, Sign::NotYetHealthy, Some(NeededAndStopped), Up, Leave),
        (Soak, Sign::TurnedUnhealthy, None, Left, Fail),
        (Soak, Sign::TurnedUnhealthy, Some(Stopped), Left, Wait),
        (Soak, Sign::TurnedUnhealthy, Some(Stopped), Up, Fail),
        // One restart is never a failure, and a lone crash loop is one at once.
        (Soak, restarted(1, 1), None, Left, Wait),
        (Soak, restarted(1, 1), None, Up, Wait),
        (Soak, restarted(2, 2), None, Left, Wait),
        (Verification, restarted(3, 3), None, Left, Fail),
        // A late dependency excuses restarts, but only for a while.
        (Verification, restarted(9, 9), Some(Unready), Left, Forgive),
        (Verification, restarted(9, 9), Some(Doubtful), Left, Wait),
        (Verification, restarted(9, 1), None, Left, Wait),
        (Verification, restarted(9, 1), Some(Unready), Up, Fail),
        (Verification, restarted(9, 1), Some(NeededAndStopped), Up, Leave),
        (Verification, Sign::BackingOff, Some(Doubtful), Left, Wait),
        (Verification, Sign::BackingOff, None, Left, StartNow),
        (Verification, Sign::BackingOff, Some(Unready), Up, StartNow),
        (Soak, Sign::BackingOff, Some(NeededAndStopped), Up, Leave),
        (Probation, restarted(5, 5), Some(Unready), Left, Forgive),
        (Probation, restarted(5, 3), None, Left, Fail),
        // An exit counts, unless it follows a stop or healing takes care of it.
        (Verification, Sign::Exited, None, Left, Fail),
        (Soak, Sign::Exited, Some(Unready), Left, Fail),
        (Soak, Sign::Exited, Some(Stopped), Left, Leave),
        (Probation, Sign::Exited, Some(Unready), Left, Leave),
        (Probation, Sign::Exited, None, Left, Fail),
        // A stop on purpose is no evidence.
        (Verification, Sign::Stopped, None, Left, Wait),
        (Verification, Sign::Stopped, None, Up, Leave),
        (Soak, Sign::Stopped, None, Left, Leave),
    ] {
        let case = format!("{period:?} {sign:?} {excuse:?} {time:?}");
        assert_eq!(judge(period, sign, excuse, time), expected, "{case}");
        if !sign.may_be_excused(time) {
            assert_eq!(judge(period, sign, Some(NeededAndStopped), time), expected, "{case}");
        }
    }
}

fn at(seconds: i64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds)
}

fn running(since: i64, begun: i64) -> NeighbourState {
    NeighbourState::Running { since: at(since), begun: at(begun), sick_since: None }
}

/// The old version started at 900, the change came at 1,000, and the timeout is 120 seconds.
#[test]
fn only_a_neighbour_that_the_old_version_needed_excuses_a_failure() {
    use NeighbourState::{Completed, Crashed, Looping};
    use Relation::{Bystander, ChangedToo, Dependency, Dependent, Other};
    let stopped = |seconds| NeighbourState::Stopped(at(seconds));
    let sick =
        |from| NeighbourState::Running { since: at(0), begun: at(0), sick_since: Some(at(from)) };
    let (well, unwell) = (Some(at(900)), None);
    for (relation, state, holds_data, well_since, failed, expected) in [
        (Other, running(1001, 1001), false, well, 1010, Some(Unready)),
        (Other, running(1001, 1001), false, well, 1122, None),
        (Other, running(990, 990), false, well, 1010, Some(Unready)),
        (Other, running(899, 899), false, well, 1010, None),
        // One `up` created both, and started the neighbour a moment later.
        (Other, running(901, 898), false, well, 1010, None),
        (Other, running(899, 899), false, unwell, 1010, Some(Unready)),
        (Bystander, running(1100, 1100), false, well, 1010, None),
        (Bystander, running(1000, 1000), true, well, 1010, None),
        (Dependent, running(1001, 1001), false, well, 1010, None),
        (Dependency, sick(1005), false, well, 1010, Some(Unready)),
        (Dependency, sick(1005), false, well, 1126, None),
        (Dependency, sick(500), false, well, 1010, None),
        (Other, Completed, false, unwell, 1010, None),
        (Dependency, Looping, true, unwell, 1010, None),
        (Other, Crashed(at(1005)), false, well, 1010, Some(Unready)),
        (Other, Crashed(at(1005)), false, well, 1126, None),
        (ChangedToo, Crashed(at(1005)), false, well, 1010, None),
        (Dependency, stopped(950), true, well, 1010, None),
        (Other, stopped(10), true, unwell, 1010, Some(Unready)),
        (Other, stopped(10), true, unwell, 1121, None),
        (Dependency, stopped(10), false, unwell, 5000, Some(NeededAndStopped)),
        (Other, stopped(1005), false, well, 1010, Some(Stopped)),
        (Other, stopped(1005), false, well, 1126, None),
        (Other, stopped(1005), true, well, 5000, Some(NeededAndStopped)),
        (Dependency, stopped(1005), false, well, 5000, Some(NeededAndStopped)),
    ] {
        let neighbour = Neighbour { relation, state, holds_data, readiness: Readiness::Unknown };
        let times = ChangeTimes { changed: at(1000), well_since, timeout: TimeDelta::seconds(120) };
        assert_eq!(
            excuse(&neighbour, &times, &(at(failed)..at(failed))),
            expected,
            "{neighbour:?} at {failed}"
        );
    }
}

/// The neighbour started at 1,001, and the container fails at 1,050.
#[test]
fn a_neighbour_excuses_only_starts_from_before_it_came_up() {
    use Readiness::{Probable, Proven, Unknown};
    use Relation::{Bystander, Dependency, Other};
    for (relation, readiness, started, expected) in [
        (Dependency, Proven(at(1005)), 1004, Some(Unready)),
        (Dependency, Proven(at(1005)), 1006, None),
        (Other, Proven(at(1005)), 1006, None),
        (Bystander, Unknown, 1049, None),
        (Other, Probable(at(1005)), 1004, Some(Doubtful)),
        (Other, Probable(at(1005)), 1006, None),
    ] {
        let neighbour =
            Neighbour { relation, state: running(1001, 1001), holds_data: false, readiness };
        let times =
            ChangeTimes { changed: at(1000), well_since: None, timeout: TimeDelta::seconds(120) };
        assert_eq!(
            excuse(&neighbour, &times, &(at(started)..at(1050))),
            expected,
            "{neighbour:?} {started}"
        );
    }
}

#[test]
fn a_stranger_is_ready_once_it_is_healthy_listens_without_data_or_is_idle() {
    use Origin::{Job, Other, Resumed};
    use Proof::{Health, Idleness, Missing, Port};
    use Standing::{Needed, Stranger};
    let (passed, data, none) = (Check::Passed(at(5)), true, false);
    for (standing, origin, check, ports, holds_data, expected) in [
        (Stranger, Other, passed, Ports::Unknown, data, Health(at(5))),
        (Stranger, Other, Check::None, Ports::Open, none, Port),
        (Stranger, Other, Check::Failing, Ports::Open, none, Port),
        (Stranger, Other, Check::None, Ports::Open, data, Idleness),
        (Stranger, Other, Check::Pending, Ports::Open, data, Idleness),
        (Stranger, Other, Check::Failing, Ports::Open, data, Missing),
        // A worker, which may have the check of the application from its image.
        (Stranger, Other, Check::None, Ports::None, data, Idleness),
        (Stranger, Other, Check::Pending, Ports::None, none, Idleness),
        (Stranger, Job, Check::None, Ports::None, none, Missing),
        (Stranger, Other, Check::None, Ports::Lacking, none, Missing),
        (Stranger, Other, passed, Ports::Lacking, data, Missing),
        (Stranger, Other, Check::None, Ports::Unknown, none, Missing),
        (Stranger, Resumed, Check::None, Ports::Unknown, none, Idleness),
        (Needed, Other, passed, Ports::Lacking, data, Health(at(5))),
        (Needed, Other, Check::None, Ports::Open, none, Missing),
        (Needed, Other, Check::None, Ports::None, data, Missing),
        (Needed, Resumed, Check::None, Ports::Open, data, Idleness),
        (Needed, Resumed, Check::Pending, Ports::Open, data, Missing),
        (Needed, Resumed, Check::None, Ports::None, data, Missing),
    ] {
        let signs = Signs { standing, origin, check, ports, holds_data };
        assert_eq!(proof(&signs), expected, "{signs:?}");
    }
}

#[test]
fn health_checks_and_heartbeats_are_no_work() {
    let millis = Duration::from_millis;
    let first = WorkCounters { processor: millis(7000), disk_bytes: 1 << 30 };
    for (processor, disk_bytes, probes, expected) in [
        (150, 0, 0, false),
        (900, 0, 0, true),
        (3000, 0, 3200, false),
        (9000, 0, 3200, true),
        (0, 40_960, 0, false),
        (0, 1 << 20, 0, true),
        (0, 1 << 40, 0, true),
    ] {
        let processor = first.processor + millis(processor);
        let last = WorkCounters { processor, disk_bytes: first.disk_bytes + disk_bytes };
        assert_eq!(
            is_at_work(last.less(first), millis(10_000), millis(probes)),
            expected,
            "{last:?}"
        );
    }
    assert!(!is_at_work(WorkCounters::default().less(first), millis(10_000), Duration::ZERO));
}
