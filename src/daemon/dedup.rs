//! What is said of trouble that stays: at once when it begins, changes or ends, and in between less and
//! less often.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use crate::decide::repeat::{gist, goes_on, is_due};
use crate::problem::Problem;

/// What is worth a line now.
#[derive(Debug, PartialEq, Eq)]
pub enum Say {
    /// Nothing: it is as it was.
    Nothing,
    /// This trouble, seen so many times in a row.
    Trouble(u64),
    /// What was wrong is no longer, after so many times.
    Over(u64),
}

/// The trouble of each service.
#[derive(Debug, Default)]
pub struct Repeats {
    seen: BTreeMap<String, Seen>,
}

/// Trouble that goes on.
#[derive(Debug)]
struct Seen {
    gist: String,
    times: u64,
    since: DateTime<Utc>,
    told: DateTime<Utc>,
}

impl Repeats {
    /// Takes in how a run ended. The same trouble is told again after pauses that grow.
    pub fn take(&mut self, service: &str, trouble: Option<&Problem>, now: DateTime<Utc>) -> Say {
        let Some(trouble) = trouble else {
            return self.seen.remove(service).map_or(Say::Nothing, |seen| Say::Over(seen.times));
        };
        let gist = gist(&trouble.message);
        match self.seen.get_mut(service) {
            Some(seen) if goes_on(&seen.gist, &gist) => {
                seen.times += 1;
                if !is_due(seen.since, seen.told, now) {
                    return Say::Nothing;
                }
                seen.told = now;
                Say::Trouble(seen.times)
            }
            Some(_) | None => {
                let seen = Seen { gist, times: 1, since: now, told: now };
                self.seen.insert(service.to_owned(), seen);
                Say::Trouble(1)
            }
        }
    }

    /// Whoever has trouble now.
    pub fn troubled(&self) -> impl Iterator<Item = &str> {
        self.seen.keys().map(String::as_str)
    }

    /// Forgets whoever is not known any more.
    pub fn retain(&mut self, known: impl Fn(&str) -> bool) {
        self.seen.retain(|service, _| known(service));
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{Repeats, Say};
    use crate::problem::{Cause, Problem};

    #[test]
    fn the_same_again_is_said_less_and_less_often() {
        let mut repeats = Repeats::default();
        let at = |run: u64| {
            DateTime::UNIX_EPOCH + TimeDelta::minutes(3 * i64::try_from(run).unwrap_or_default())
        };
        let down = Problem::engine(Cause::Exited, "web exited", "look");
        let waits =
            Problem::engine(Cause::Quarantined, "not tried again: web exited", "push another");
        let other = Problem::engine(Cause::Exited, "db exited", "look");
        let mut said = Vec::new();
        for run in 1..=100 {
            let trouble = if run == 1 { &down } else { &waits };
            match repeats.take("app", Some(trouble), at(run)) {
                Say::Trouble(count) => said.push((run, count)),
                Say::Nothing => {}
                Say::Over(_) => panic!("it is not over"),
            }
        }
        assert_eq!(said, [1, 21, 41, 81].map(|n| (n, n)), "after 1, 2 and 4 hours");
        assert_eq!(repeats.take("app", Some(&other), at(101)), Say::Trouble(1), "something else");
        assert_eq!(repeats.take("side", None, at(101)), Say::Nothing);
        assert_eq!(repeats.take("app", None, at(102)), Say::Over(1));
        assert_eq!(repeats.take("app", None, at(103)), Say::Nothing);
    }
}
