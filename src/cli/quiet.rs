//! What a sync says where nobody watches. Cron mails whatever is printed, and mail that comes every few
//! minutes is read by nobody: trouble is told when it begins, changes or ends, and in between after pauses
//! that grow. Prints nothing itself.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, Utc};

use super::render::is_news;
use super::time::ago;
use super::untrusted_text::one_line;
use crate::decide::plan::{Action, Reason};
use crate::decide::repeat::{gist, goes_on, is_due};
use crate::problem::{Problem, Trouble};
use crate::reconcile::{Outcome, Report, ServiceReport};
use crate::secrets::hide;
use crate::state::StateDir;
use crate::state::reported::{AllSaid, Said};

/// Who gets to know of a sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// A person at a terminal, or a program that wants a document: they get the whole answer.
    Asks,
    /// Whoever reads what a timer left behind.
    IsTold,
}

/// What is worth saying of a sync.
#[derive(Debug, PartialEq, Eq)]
pub enum Worth {
    /// Nothing: all is as it was told.
    Nothing,
    /// Everything, and these lines about what is over.
    All(Vec<String>),
}

/// Weighs a report against what was told before, and takes down what will be now.
pub fn weigh(report: &Report, state: Option<&Path>, reader: Reader, now: DateTime<Utc>) -> Worth {
    let state =
        state.map(StateDir::at).filter(|state| state.root().exists() && state.check().is_ok());
    let before = state.as_ref().map(StateDir::said).unwrap_or_default();
    let (worth, after) = judge(report, &before, reader, now);
    if let Some(state) = state.filter(|_| after != before)
        && let Err(problem) = state.store_said(after)
    {
        log::debug!("{problem}");
    }
    worth
}

fn judge(
    report: &Report,
    before: &AllSaid,
    reader: Reader,
    now: DateTime<Utc>,
) -> (Worth, AllSaid) {
    let found = troubles(report, before, now);
    let is_gone = |key: &String| {
        let looked_at = key.starts_with('~') || report.services.iter().any(|one| one.name == *key);
        looked_at && !found.contains_key(key)
    };
    let mut after = before.clone();
    after.retain(|key, _| !is_gone(key));
    if reader == Reader::Asks {
        return (Worth::All(Vec::new()), after);
    }
    let over = before.iter().filter(|(key, said)| is_gone(key) && said.reason != BUSY);
    let over: Vec<String> = over.map(|(key, said)| well_again(key, said, now)).collect();
    let new = |(key, said): (&String, &Said)| {
        before
            .get(key)
            .is_none_or(|known| is_due(known.since, known.told, now) || known.since != said.since)
    };
    let stopped = |problem: &Problem| problem.trouble == Trouble::Interrupted;
    let speaks = !over.is_empty()
        || found.iter().any(new)
        || report.problems.iter().any(stopped)
        || report.services.iter().any(did_well);
    if !speaks {
        return (Worth::Nothing, after);
    }
    after.extend(found.into_iter().map(|(key, said)| (key, Said { told: now, ..said })));
    (Worth::All(over), after)
}

/// The key of a service that another run works on: no trouble, and no news when it is over.
const BUSY: &str = "busy";

/// All that is wrong, or left to somebody. What goes on keeps its beginning, and the words it began with.
fn troubles(report: &Report, before: &AllSaid, now: DateTime<Utc>) -> AllSaid {
    let mut found: BTreeMap<String, Said> = BTreeMap::new();
    for problem in report.problems.iter().filter(|one| one.trouble != Trouble::Interrupted) {
        let said = said(problem.cause.key(), &problem.message, None, now);
        found.insert(format!("~{}", problem.cause), said);
    }
    for service in &report.services {
        found.extend(trouble(service, now).map(|said| (service.name.clone(), said)));
    }
    for (key, said) in &mut found {
        let Some(known) = before.get(key) else { continue };
        let other_target = said.undone.is_some() && said.undone != known.undone;
        // Who else works on it says nothing about how it stands.
        if said.reason == BUSY || !other_target && goes_on(&known.gist, &said.gist) {
            *said = known.clone();
        }
    }
    found
}

fn trouble(service: &ServiceReport, now: DateTime<Utc>) -> Option<Said> {
    let undone =
        (service.result == Some(Outcome::RolledBack)).then(|| service.story.commit.clone());
    if let Some(problem) = &service.error {
        let busy = problem.trouble == Trouble::Busy;
        let reason = if busy { BUSY } else { problem.cause.key() };
        return Some(said(reason, &problem.message, undone, now));
    }
    let left = |action: &&Action| {
        matches!(action.reason, Reason::Refused | Reason::NeedsBuild | Reason::Blocked)
    };
    let left = service.actions.iter().filter(left);
    let left: Vec<String> =
        left.map(|action| format!("{}: {}", action.compose_service, action.detail)).collect();
    match service.result {
        Some(Outcome::Refused) if left.is_empty() => Some(said("refused", "refused", None, now)),
        _ if left.is_empty() => None,
        _ => Some(said("left", &left.join("; "), None, now)),
    }
}

fn said(reason: &str, message: &str, undone: Option<String>, now: DateTime<Utc>) -> Said {
    let (reason, message) = (reason.to_owned(), hide(message));
    Said { reason, gist: gist(&message), message, undone, since: now, told: now }
}

/// Whether a run did something that nobody need worry about, and somebody wants to know.
fn did_well(service: &ServiceReport) -> bool {
    let adopted = |action: &Action| action.reason == Reason::Adopted;
    let changed = matches!(service.result, Some(Outcome::Changed | Outcome::Unverified));
    let done = service.error.is_none() && !service.story.tried.is_empty();
    changed || done || service.actions.iter().any(adopted)
}

fn well_again(key: &str, said: &Said, now: DateTime<Utc>) -> String {
    let who = if key.starts_with('~') { "renew" } else { key };
    let what = one_line(said.message.lines().next().unwrap_or_default());
    format!("{who}: over, it began {}: {what}", ago(said.since, now))
}

impl Report {
    /// Whether there is anything that a person who is not watching should be told.
    #[must_use]
    pub fn has_news(&self) -> bool {
        let news = |service: &ServiceReport| {
            // What waits or is only looked at stays so for long: mail every few minutes would be
            // mail that nobody reads.
            let quiet =
                [Outcome::Ok, Outcome::Deferred, Outcome::Observed, Outcome::Held, Outcome::Paused];
            !service.result.is_some_and(|result| quiet.contains(&result))
                || service.actions.iter().any(is_news)
        };
        !self.problems.is_empty() || self.services.iter().any(news)
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta, Utc};

    use super::{Reader, Worth, judge};
    use crate::problem::{Cause, Problem};
    use crate::reconcile::{Outcome, Report, ServiceReport};
    use crate::state::reported::AllSaid;

    fn at(minutes: i64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes)
    }

    fn of(result: Outcome, error: Option<Problem>, commit: &str) -> Report {
        let mut service = ServiceReport { error, ..ServiceReport::new("app") };
        service.result = Some(result);
        commit.clone_into(&mut service.story.commit);
        Report { services: vec![service], ..Report::default() }
    }

    #[test]
    fn trouble_is_told_when_it_begins_changes_and_ends() {
        let bad = |what: &str| Some(Problem::engine(Cause::Exited, what, "look"));
        let waits = |what: &str| {
            let message = format!("not tried again: it failed at 12:05 UTC: {what}");
            Some(Problem::engine(Cause::Quarantined, message, "push another"))
        };
        let busy =
            || Some(Problem::new(crate::problem::Trouble::Busy, Cause::Busy, "busy", "wait"));
        let mut said = AllSaid::new();
        for (minute, report, reader, speaks) in [
            (0, of(Outcome::Ok, None, "a"), Reader::IsTold, false),
            (3, of(Outcome::RolledBack, bad("web exited"), "b"), Reader::IsTold, true),
            (6, of(Outcome::Quarantined, waits("web exited"), "b"), Reader::IsTold, false),
            (7, of(Outcome::Quarantined, waits("web exited"), "b"), Reader::Asks, true),
            (9, of(Outcome::Skipped, busy(), "b"), Reader::IsTold, false),
            (12, of(Outcome::Quarantined, waits("web exited"), "c"), Reader::IsTold, false),
            (62, of(Outcome::Quarantined, waits("web exited"), "c"), Reader::IsTold, false),
            (63, of(Outcome::Quarantined, waits("web exited"), "c"), Reader::IsTold, true),
            (66, of(Outcome::Quarantined, waits("web exited"), "c"), Reader::IsTold, false),
            (69, of(Outcome::RolledBack, bad("web exited"), "d"), Reader::IsTold, true),
            (72, of(Outcome::Failed, bad("db exited"), "d"), Reader::IsTold, true),
            (75, of(Outcome::Ok, None, "e"), Reader::IsTold, true),
            (78, of(Outcome::Ok, None, "e"), Reader::IsTold, false),
            (81, of(Outcome::Skipped, busy(), "e"), Reader::IsTold, true),
            (84, of(Outcome::Ok, None, "e"), Reader::IsTold, false),
        ] {
            let (worth, after) = judge(&report, &said, reader, at(minute));
            assert_eq!(worth != Worth::Nothing, speaks, "minute {minute}: {said:?}");
            said = after;
        }
        assert!(said.is_empty());
    }

    #[test]
    fn what_a_person_saw_the_end_of_is_over_without_a_word() {
        let bad = of(Outcome::Failed, Some(Problem::engine(Cause::Exited, "web", "look")), "a");
        let (_, said) = judge(&bad, &AllSaid::new(), Reader::IsTold, at(0));
        let well = of(Outcome::Ok, None, "a");
        let (worth, _) = judge(&well, &said, Reader::IsTold, at(3));
        assert_eq!(worth, Worth::All(vec!["app: over, it began 3 min ago: web".to_owned()]));
        let (_, said) = judge(&well, &said, Reader::Asks, at(3));
        assert_eq!(judge(&well, &said, Reader::IsTold, at(6)).0, Worth::Nothing);
    }
}
