//! Back-off for failed starts and pulls, with the problem to report in the meantime.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::decide::next_command::NextCommand;
use crate::decide::plan::ServiceKey;
use crate::decide::timing::backoff::HEAL;
use crate::state::history::StoredProblem;
use renew_base::problem::{Cause, Problem, Trouble};

/// The subject of a back-off.
#[derive(Debug, Clone, Copy)]
pub enum DelayKey<'a> {
    /// An unavailable image, by its reference.
    Image(&'a str),
    /// A compose service that failed to start.
    Service(&'a ServiceKey),
}

impl<'a> DelayKey<'a> {
    /// Returns the `project` and `name` under which the back-off is stored.
    fn stored(self) -> (&'a str, &'a str) {
        match self {
            DelayKey::Image(image) => ("", image),
            DelayKey::Service(key) => (&key.project, &key.service),
        }
    }
}

/// The back-off of one compose service or image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    /// The project of the compose service that failed to start; empty for an unavailable image.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    project: String,
    /// The compose service, or the reference of the image.
    name: String,
    /// Hash of the target that failed. Another target is tried at once; an empty (unknown) hash
    /// matches every target.
    #[serde(default, skip_serializing_if = "String::is_empty", rename = "of")]
    pub target: String,
    /// Number of consecutive failures.
    pub failures: u32,
    /// Earliest time of the next try.
    pub until: DateTime<Utc>,
    /// The last failure.
    #[serde(rename = "told")]
    pub failure: StoredProblem,
    /// True if that failure was [`Trouble::Setup`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub setup: bool,
    /// A change that ends the back-off early, and is cheap to look for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaits: Option<Awaited>,
}

/// The end of the cause for which a pull failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Awaited {
    /// The registry answers with the digest of the image.
    Registry,
    /// At least this many bytes are free on the disk of docker's images.
    FreeBytes(u64),
}

/// All back-offs of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delays(pub Vec<Delay>);

impl Delays {
    /// Returns true if there is no back-off.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Finds the back-off of a compose service or image.
    pub fn find(&self, key: DelayKey<'_>) -> Option<&Delay> {
        let (project, name) = key.stored();
        self.0.iter().find(|known| known.project == project && known.name == name)
    }

    /// The back-offs of images.
    pub fn of_images(&self) -> impl Iterator<Item = &Delay> {
        self.0.iter().filter(|known| known.project.is_empty())
    }

    /// Returns a note for each back-off that lasts at `now`.
    pub fn notes(&self, service: &str, now: DateTime<Utc>) -> Vec<String> {
        self.0.iter().filter(|known| known.lasts(now)).map(|known| known.note(service)).collect()
    }
}

impl Delay {
    /// Builds the back-off after a failure at `now`. It continues `known` if the target is equal.
    pub fn after(
        known: Option<&Delay>,
        key: DelayKey<'_>,
        target: &str,
        problem: &Problem,
        now: DateTime<Utc>,
    ) -> Delay {
        let (failure, setup) = (StoredProblem::from(problem), problem.trouble == Trouble::Setup);
        let (project, name) = key.stored();
        let (project, name) = (project.to_owned(), name.to_owned());
        let known = known.filter(|known| known.has_target(target));
        let failures = known.map_or(0, |known| known.failures).saturating_add(1);
        let until = now.checked_add_signed(HEAL.after(failures)).unwrap_or(now);
        Delay {
            project,
            name,
            target: target.to_owned(),
            failures,
            until,
            failure,
            setup,
            awaits: None,
        }
    }

    /// The compose service, or the reference of the image.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns true if the targets are equal, or either is unknown.
    pub fn has_target(&self, target: &str) -> bool {
        self.target == target || self.target.is_empty() || target.is_empty()
    }

    /// Returns true if the back-off lasts at `now`. A clock that stepped back does not extend it.
    fn lasts(&self, now: DateTime<Utc>) -> bool {
        (self.until - HEAL.after(self.failures)..self.until).contains(&now)
    }

    /// Returns the stored failure while the back-off for this target lasts.
    pub fn problem(&self, target: &str, now: DateTime<Utc>) -> Option<Problem> {
        (self.has_target(target) && self.lasts(now)).then(|| self.last_problem())
    }

    /// The stored failure, also after the back-off.
    pub fn last_problem(&self) -> Problem {
        let StoredProblem { reason, message, resolution } = self.failure.clone();
        let trouble = if self.setup { Trouble::Setup } else { Trouble::Engine };
        Problem::new(trouble, Cause::from_key(&reason), message, resolution)
    }

    /// Describes the time of the next try, and the command that tries now.
    pub fn note(&self, service: &str) -> String {
        let (what, until) = (&self.name, self.until.format("%Y-%m-%d %H:%M:%S UTC"));
        format!(
            "{what} is tried again from {until} on; {} tries it now",
            NextCommand::Retry.command(service)
        )
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use chrono::{DateTime, TimeDelta, Utc};

    use super::{Delay, DelayKey, ServiceKey};
    use crate::state::Record;
    use renew_base::problem::{Cause, Problem};

    const GOLDEN: &str = include_str!("../../../../tests/golden/service-record-v1-delays.json");

    #[test]
    fn delays_are_part_of_the_first_format() {
        let record = Record::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        let (image, db) = ("registry.example/web:2", ServiceKey::new("shop", "db"));
        assert_eq!(record.delays.find(DelayKey::Image(image)).unwrap().failures, 2);
        assert_eq!(record.delays.find(DelayKey::Service(&db)).unwrap().failure.reason, "exited");
        assert_eq!(String::from_utf8(record.render()).unwrap(), GOLDEN);
    }

    #[test]
    fn a_delay_applies_only_to_the_target_that_failed() {
        let start: DateTime<Utc> = "2026-03-01T12:00:00Z".parse().unwrap();
        let at = |seconds: i64| start + TimeDelta::seconds(seconds);
        let problem = Problem::engine(Cause::Exited, "web exited with 1", "look at its logs");
        let key = ServiceKey::new("shop", "web");
        let web = DelayKey::Service(&key);
        let once = Delay::after(None, web, "a", &problem, at(0));
        assert_eq!(once.problem("a", at(0)), None, "the next run tries it again");
        let twice = Delay::after(Some(&once), web, "a", &problem, at(10));
        assert_eq!(twice.problem("a", at(10)).as_ref(), Some(&problem), "word for word");
        assert_eq!(twice.problem("a", at(69)), Some(problem.clone()));
        assert_eq!(twice.problem("a", at(70)), None, "its time has come");
        assert_eq!(twice.problem("a", at(9)), None, "the clock was set back");
        assert_eq!(twice.problem("b", at(10)), None, "something else would run");
        let other = Delay::after(Some(&twice), web, "b", &problem, at(20));
        assert_eq!((other.failures, other.until), (1, at(20)));
        let again = Delay::after(Some(&twice), web, "a", &problem, at(80));
        assert_eq!((again.failures, again.until), (3, at(200)));
        assert_eq!(again.problem("", at(100)), Some(problem), "nobody knows what it would be");
    }
}
