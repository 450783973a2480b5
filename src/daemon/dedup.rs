//! Logs a lasting problem when it begins, changes or ends, and in between at growing intervals.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::decide::repeat::{gist, goes_on, is_due};
use crate::problem::Problem;

/// The log line that is due after a run.
#[derive(Debug, PartialEq, Eq)]
enum DueLine {
    /// None, because nothing has changed.
    Nothing,
    /// The problem, which occurred this many times in a row.
    Problem(u64),
    /// The recovery, after this many failed runs.
    Recovered(u64),
}

/// The current problem of each service.
#[derive(Debug, Default)]
pub struct ProblemLog {
    streaks: BTreeMap<String, Streak>,
}

/// A lasting problem.
#[derive(Debug)]
struct Streak {
    gist: String,
    times: u64,
    since: DateTime<Utc>,
    logged_at: DateTime<Utc>,
}

impl ProblemLog {
    /// Records the end of a run, and logs its problem or the recovery if a line is due.
    pub fn log(&mut self, service: &str, problem: Option<&Problem>, now: DateTime<Utc>) {
        match (self.record(service, problem, now), problem) {
            (DueLine::Problem(1), Some(problem)) => log::warn!("{service}: {problem}"),
            (DueLine::Problem(times), Some(problem)) => {
                log::warn!("{service}: {problem} ({times} times in a row)");
            }
            (DueLine::Recovered(times), _) => {
                log::info!("{service}: recovered after {times} failed runs")
            }
            (DueLine::Problem(_) | DueLine::Nothing, _) => {}
        }
    }

    fn record(&mut self, service: &str, problem: Option<&Problem>, now: DateTime<Utc>) -> DueLine {
        let Some(problem) = problem else {
            let ended = self.streaks.remove(service);
            return ended.map_or(DueLine::Nothing, |streak| DueLine::Recovered(streak.times));
        };
        let gist = gist(&problem.message);
        match self.streaks.get_mut(service) {
            Some(streak) if goes_on(&streak.gist, &gist) => {
                streak.times += 1;
                if !is_due(streak.since, streak.logged_at, now) {
                    return DueLine::Nothing;
                }
                streak.logged_at = now;
                DueLine::Problem(streak.times)
            }
            Some(_) | None => {
                let streak = Streak { gist, times: 1, since: now, logged_at: now };
                self.streaks.insert(service.to_owned(), streak);
                DueLine::Problem(1)
            }
        }
    }

    /// The services that have a problem now.
    pub fn failing(&self) -> impl Iterator<Item = &str> {
        self.streaks.keys().map(String::as_str)
    }

    /// Forgets the services for which `known` returns false.
    pub fn retain(&mut self, known: impl Fn(&str) -> bool) {
        self.streaks.retain(|service, _| known(service));
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{DueLine, ProblemLog};
    use crate::problem::{Cause, Problem};

    #[test]
    fn the_same_again_is_said_less_and_less_often() {
        let mut problems = ProblemLog::default();
        let at = |run: u64| {
            DateTime::UNIX_EPOCH + TimeDelta::minutes(3 * i64::try_from(run).unwrap_or_default())
        };
        let down = Problem::engine(Cause::Exited, "web exited", "look");
        let waits =
            Problem::engine(Cause::Quarantined, "not tried again: web exited", "push another");
        let other = Problem::engine(Cause::Exited, "db exited", "look");
        let mut logged = Vec::new();
        for run in 1..=100 {
            let problem = if run == 1 { &down } else { &waits };
            match problems.record("app", Some(problem), at(run)) {
                DueLine::Problem(count) => logged.push((run, count)),
                DueLine::Nothing => {}
                DueLine::Recovered(_) => panic!("it is not over"),
            }
        }
        assert_eq!(logged, [1, 21, 41, 81].map(|n| (n, n)), "after 1, 2 and 4 hours");
        assert_eq!(
            problems.record("app", Some(&other), at(101)),
            DueLine::Problem(1),
            "something else"
        );
        assert_eq!(problems.record("side", None, at(101)), DueLine::Nothing);
        assert_eq!(problems.record("app", None, at(102)), DueLine::Recovered(1));
        assert_eq!(problems.record("app", None, at(103)), DueLine::Nothing);
    }
}
