//! Decides whether an unattended sync prints its report. Cron mails all output, and nobody reads
//! mail that comes every few minutes. A problem is therefore reported when it begins, changes or
//! ends, and in between at growing intervals. Prints nothing itself.

use std::path::Path;

use chrono::{DateTime, Utc};

use super::render::is_news;
use super::untrusted_text::one_line;
use crate::decide::plan::Reason;
use crate::decide::repeat::is_due;
use crate::events::{EventName, Lasting};
use crate::problem::{Cause, Trouble};
use crate::reconcile::{Outcome, Report, ServiceReport};
use crate::state::StateDir;
use crate::state::reported::{ReportedProblem, ReportedProblems, Said};
use crate::status::time::ago;

/// The reader of a sync's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// A person at a terminal or a program that asked for JSON. Always gets the full report.
    Attended,
    /// The reader of the mail or log that a timer leaves behind.
    Unattended,
}

/// The output that a sync should print.
#[derive(Debug, PartialEq, Eq)]
pub enum SyncOutput {
    /// Nothing, because nothing has changed since the last report.
    Nothing,
    /// The full report, followed by these lines about resolved problems and further failures.
    All(Vec<String>),
}

/// Compares a report with the problems reported before, and stores those that are reported now.
/// `names` are the services that the command line asked for.
pub fn choose_output(
    report: &Report,
    names: &[String],
    state: Option<&Path>,
    audience: Audience,
    now: DateTime<Utc>,
) -> SyncOutput {
    let state =
        state.map(StateDir::at).filter(|state| state.root().exists() && state.check().is_ok());
    let before = state.as_ref().map(Said::read).unwrap_or_default();
    let (output, after) = compare(report, names, &before, audience, now);
    if let Some(state) = state.filter(|_| after != before)
        && let Err(problem) = after.store(&state)
    {
        log::debug!("{problem}");
    }
    output
}

fn compare(
    report: &Report,
    names: &[String],
    before: &Said,
    audience: Audience,
    now: DateTime<Utc>,
) -> (SyncOutput, Said) {
    let has_begun = report.commit.is_some() || report.problems.is_empty();
    // A pass may not begin because of a wrong name. Only the same command line can resolve that.
    let asked = names.join(" ");
    let (found, further) =
        current_problems(report, if has_begun { "" } else { &asked }, before, now);
    let mut after = before.clone();
    let mut resolved = Vec::new();
    for (key, entry) in &before.problems {
        let is_own = key.split_once(' ').is_none_or(|(_, names)| names == asked);
        let checked = has_begun && key.starts_with('~') && is_own
            || report.services.iter().any(|service| service.name == *key);
        if checked && !found.problems.contains_key(key) {
            after.problems.remove(key);
            after.faults.remove(key);
            if Cause::from_key(&entry.reason) != Cause::Busy {
                resolved.push(resolved_line(key, entry, now));
            }
        }
    }
    // A problem that goes on may have lost a fault, whose return is news.
    for (key, faults) in &found.faults {
        if found.problems.get(key) == before.problems.get(key) {
            after.faults.insert(key.clone(), faults.clone());
        }
    }
    let remarks = new_remarks(report, &mut after.problems, now);
    if audience == Audience::Attended {
        return (SyncOutput::All(Vec::new()), after);
    }
    let any_due = found.problems.iter().any(|(key, entry)| match before.problems.get(key) {
        Some(known) => is_due(known.since, known.reported_at, now) || known.since != entry.since,
        None => true,
    });
    let prints = !resolved.is_empty()
        || any_due
        || !remarks.is_empty()
        || report.problems.iter().any(|problem| problem.trouble == Trouble::Interrupted)
        || report.services.iter().any(|it| made_progress(it) || it.has_wait_news());
    if !prints {
        return (SyncOutput::Nothing, after);
    }
    for (key, entry) in found.problems {
        after.problems.insert(key, ReportedProblem { reported_at: now, ..entry });
    }
    after.problems.extend(remarks);
    after.faults.extend(found.faults);
    (SyncOutput::All([resolved, further].concat()), after)
}

/// Returns the images that are not followed, the requests for approval and the warnings about compose by
/// hand that were not `reported` yet, keyed `SERVICE/…`, and forgets those that are over.
/// Nothing is broken by them, so they are said only once.
fn new_remarks(
    report: &Report,
    reported: &mut ReportedProblems,
    now: DateTime<Utc>,
) -> ReportedProblems {
    let mut found = ReportedProblems::new();
    for service in report.services.iter().filter(|service| service.remarks.is_some()) {
        let prefix = format!("{}/", service.name);
        for (image, failure) in service.unasked() {
            let lasting =
                Lasting::new(EventName::Stale, Cause::ImageUnknown.key(), &failure.why, "");
            found.insert(format!("{prefix}{image}"), lasting.reported(now));
        }
        if let Some(id) = service.remarks.as_ref().and_then(|it| it.approval_id.as_ref()) {
            let asked = Lasting::new(
                EventName::Deferred,
                Cause::NeedsApproval.key(),
                "a change needs approval",
                "",
            );
            found.insert(format!("{prefix}{id}"), asked.reported(now));
        }
        if let Some(warning) = service.starts_by_hand() {
            let lasting = Lasting::of(warning, Outcome::Deferred);
            found.insert(format!("{prefix}{}", warning.message), lasting.reported(now));
        }
        reported.retain(|key, _| !key.starts_with(&prefix) || found.contains_key(key));
    }
    found.retain(|key, _| !reported.contains_key(key));
    found
}

/// All current problems, keyed by service or, for problems of the pass, by `~`, the reason and
/// any `names`. A continuing problem keeps its start time and its first message. Also returns a line
/// for each new failure that the error of its run does not name.
fn current_problems(
    report: &Report,
    names: &str,
    before: &Said,
    now: DateTime<Utc>,
) -> (Said, Vec<String>) {
    let mut found = Vec::new();
    for problem in report.problems.iter().filter(|problem| problem.trouble != Trouble::Interrupted)
    {
        let key = format!("~{} {names}", problem.cause).trim_end().to_owned();
        found.push((key, Lasting::of(problem, Outcome::Failed)));
    }
    for service in &report.services {
        found.extend(service.lasting().map(|lasting| (service.name.clone(), lasting)));
    }
    let mut current = Said::default();
    let mut further = Vec::new();
    for (key, lasting) in found {
        let known = before.problems.get(&key);
        // A locked service was not examined, so its known problem remains.
        if let Some(known) = known.filter(|_| Cause::from_key(&lasting.reason) == Cause::Busy) {
            current.problems.insert(key, known.clone());
            continue;
        }
        let comparison = lasting.compare(known, before.faults.get(&key));
        for finding in &comparison.beside {
            further.push(format!("{key}: {}", one_line(&finding.describe())));
        }
        let continued = known.filter(|_| comparison.is_known()).cloned();
        if !key.starts_with('~') {
            current.faults.insert(key.clone(), comparison.faults);
        }
        current.problems.insert(key, continued.unwrap_or_else(|| lasting.reported(now)));
    }
    (current, further)
}

/// Returns true if a run changed or adopted something successfully.
fn made_progress(service: &ServiceReport) -> bool {
    let changed = matches!(service.result, Some(Outcome::Changed | Outcome::Unverified));
    // The error of a quarantine says nothing against what went ahead beside it.
    let went_well = service.error.is_none()
        || service.awaits_turn()
        || service.result == Some(Outcome::Quarantined);
    let done = went_well && !service.tried.is_empty();
    changed || done || service.actions.iter().any(|action| action.reason == Reason::Adopted)
}

fn resolved_line(key: &str, entry: &ReportedProblem, now: DateTime<Utc>) -> String {
    let name = if key.starts_with('~') { "renew" } else { key };
    let message = match entry.reason == EventName::Refused.name() {
        // Its message has advice, which is not to be followed any more.
        true => "a change was refused".to_owned(),
        false => one_line(entry.message.lines().next().unwrap_or_default()),
    };
    format!("{name}: resolved, it began {}: {message}", ago(entry.since, now))
}

/// Returns true if the report holds anything of interest to a person who is not watching.
pub fn has_news(report: &Report) -> bool {
    // These results last for a long time, and would cause a mail every few minutes.
    let quiet = [Outcome::Ok, Outcome::Deferred, Outcome::Observed, Outcome::Held, Outcome::Paused];
    !report.problems.is_empty()
        || report.services.iter().any(|service| {
            !service.result.is_some_and(|result| quiet.contains(&result))
                || service.actions.iter().any(is_news)
                || service.remarks.as_ref().is_some_and(|it| it.approval_id.is_some())
        })
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta, Utc};

    use super::Audience::{Attended, Unattended};
    use super::{SyncOutput, compare};
    use crate::events::Findings;
    use crate::problem::{Cause, Problem};
    use crate::reconcile::{Outcome, Report, ServiceReport};
    use crate::state::reported::Said;

    fn at(minutes: i64) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes)
    }

    fn report(result: Outcome, error: Option<Problem>, commit: &str) -> Report {
        let mut service = ServiceReport { error, ..ServiceReport::new("app") };
        service.result = Some(result);
        commit.clone_into(&mut service.baseline.commit);
        Report { services: vec![service], ..Report::default() }
    }

    #[test]
    fn a_problem_is_printed_when_it_begins_changes_and_ends() {
        let bad = |message: &str| Some(Problem::engine(Cause::Exited, message, "look"));
        let waits = |message: &str| {
            let message = format!("not tried again: it failed at 12:05 UTC: {message}");
            Some(Problem::engine(Cause::Quarantined, message, "push another"))
        };
        let busy =
            || Some(Problem::new(crate::problem::Trouble::Busy, Cause::Busy, "busy", "wait"));
        let mut reported = Said::default();
        for (minute, report, audience, prints) in [
            (0, report(Outcome::Ok, None, "a"), Unattended, false),
            (3, report(Outcome::RolledBack, bad("web exited"), "b"), Unattended, true),
            (6, report(Outcome::Quarantined, waits("web exited"), "b"), Unattended, false),
            (7, report(Outcome::Quarantined, waits("web exited"), "b"), Attended, true),
            (9, report(Outcome::Skipped, busy(), "b"), Unattended, false),
            (12, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
            (62, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
            (63, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, true),
            (66, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
            (69, report(Outcome::RolledBack, bad("web exited"), "d"), Unattended, true),
            (72, report(Outcome::Failed, bad("db exited"), "d"), Unattended, true),
            (75, report(Outcome::Ok, None, "e"), Unattended, true),
            (78, report(Outcome::Ok, None, "e"), Unattended, false),
            (81, report(Outcome::Skipped, busy(), "e"), Unattended, true),
            (84, report(Outcome::Ok, None, "e"), Unattended, false),
        ] {
            let (output, after) = compare(&report, &[], &reported, audience, at(minute));
            assert_eq!(output != SyncOutput::Nothing, prints, "minute {minute}: {reported:?}");
            reported = after;
        }
        assert_eq!(reported, Said::default());
    }

    #[test]
    fn a_second_failure_is_printed_once_each_time_it_begins() {
        let second = || SyncOutput::All(vec!["app: web fails too: web exited".to_owned()]);
        let mut reported = Said::default();
        for (minute, failing, audience, expected) in [
            (0, &["db"][..], Unattended, SyncOutput::All(Vec::new())),
            (1, &["db", "web"], Attended, SyncOutput::All(Vec::new())),
            (2, &["db", "web"], Unattended, second()),
            (3, &["db", "web"], Unattended, SyncOutput::Nothing),
            (4, &["db"], Unattended, SyncOutput::Nothing),
            (5, &["db", "web"], Unattended, second()),
            (6, &["web"], Unattended, SyncOutput::Nothing),
        ] {
            let failures = Findings::exited(failing);
            let mut report = report(Outcome::Failed, Some(failures.all[0].problem.clone()), "a");
            report.services[0].remarks.get_or_insert_default().failures = failures;
            let (output, after) = compare(&report, &[], &reported, audience, at(minute));
            assert_eq!(output, expected, "minute {minute}");
            reported = after;
        }
    }

    #[test]
    fn a_recovery_seen_in_an_attended_run_is_not_reported_again() {
        let bad = report(Outcome::Failed, Some(Problem::engine(Cause::Exited, "web", "look")), "a");
        let (_, reported) = compare(&bad, &[], &Said::default(), Unattended, at(0));
        let well = report(Outcome::Ok, None, "a");
        let (output, _) = compare(&well, &[], &reported, Unattended, at(3));
        assert_eq!(
            output,
            SyncOutput::All(vec!["app: resolved, it began 3 min ago: web".to_owned()])
        );
        let (_, reported) = compare(&well, &[], &reported, Attended, at(3));
        assert_eq!(compare(&well, &[], &reported, Unattended, at(6)).0, SyncOutput::Nothing);
    }

    #[test]
    fn a_mistyped_name_is_not_resolved_by_another_command_line() {
        let unknown = Problem::setup(Cause::Config, "there is no service `ap`", "");
        let (bad, names) = (Report { problems: vec![unknown], ..Report::default() }, ["ap".into()]);
        let (_, reported) = compare(&bad, &names, &Said::default(), Unattended, at(0));
        let well = report(Outcome::Ok, None, "a");
        for (report, names, prints) in
            [(&bad, &names[..], false), (&well, &[], false), (&well, &names, true)]
        {
            let (output, _) = compare(report, names, &reported, Unattended, at(3));
            assert_eq!(output != SyncOutput::Nothing, prints, "{names:?}");
        }
    }
}
