//! A state that lasts over runs, and the rule for recognising it again.
//!
//! The failure of a compose service is known by its cause and its target. Any other problem is known
//! by the gist of its message, which is only ever compared as a whole.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};

use super::findings::{Finding, Findings, Role};
use super::line::EventName;
use crate::decide::outcome::Outcome;
use crate::decide::repeat::gist;
use crate::state::events::reported::ReportedProblem;
use crate::state::record::faults::KnownFaults;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets::hide;

/// A problem or a pending change, as one run found it. Free of secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastingProblem {
    /// The event that announces it.
    pub name: EventName,
    /// Its stable key.
    pub reason: String,
    /// Its description.
    pub message: String,
    /// Advice for the operator; may be empty.
    pub resolution: String,
    /// The commit that this run rolled back. Another commit with the same words is news.
    pub undone: Option<String>,
    /// The ID that a person has to accept or approve. Another ID with the same words is news.
    pub request_id: Option<String>,
    /// The compose services that have it, if it is theirs.
    pub compose_services: BTreeSet<String>,
    /// The failures of all compose services; `None` unless a run has looked at them.
    pub findings: Option<Findings>,
}

/// A [`LastingProblem`] compared with what was reported before.
pub(super) struct Comparison<'a> {
    /// True if the error of the run is no news.
    pub is_error_known: bool,
    /// The new failures of which that error says nothing.
    pub beside: Vec<&'a Finding>,
    /// The faults that are known once this is reported.
    pub faults: KnownFaults,
}

impl Comparison<'_> {
    /// Returns true if there is nothing to report.
    pub fn is_known(&self) -> bool {
        self.is_error_known && self.beside.is_empty()
    }
}

impl LastingProblem {
    /// Describes a state that is no [`Problem`].
    pub fn new(name: EventName, reason: &str, message: &str, resolution: &str) -> LastingProblem {
        let (message, resolution) = (hide(message), hide(resolution));
        LastingProblem {
            name,
            reason: reason.to_owned(),
            message,
            resolution,
            undone: None,
            request_id: None,
            compose_services: BTreeSet::new(),
            findings: None,
        }
    }

    /// Describes the problem of a run or pass that had this result.
    pub fn of(problem: &Problem, result: Outcome) -> LastingProblem {
        let name = if result == Outcome::RolledBack {
            EventName::RolledBack
        } else if result == Outcome::Quarantined {
            EventName::Quarantined
        } else if matches!(problem.cause, Cause::DiskLow | Cause::DiskFull) {
            EventName::DiskLow
        } else if problem.trouble == Trouble::Refused {
            EventName::Refused
        } else {
            EventName::Failed
        };
        let cause = if problem.trouble == Trouble::Busy { &Cause::Busy } else { &problem.cause };
        LastingProblem::new(name, cause.key(), &problem.message, &problem.resolution)
    }

    /// The advice for the compose services of a service that stay unhealthy, whose `names` spaces separate.
    pub fn advice_on_health(service: &str, names: &str) -> String {
        let compose = format!("renew compose {service} --");
        format!("look at `{compose} logs {names}`; `{compose} restart {names}` may end a hang")
    }

    /// What is said of a hang that is over, until its recovery is announced.
    pub const WAS_UNHEALTHY: &str = "was unhealthy for minutes, and is not now";

    /// Returns true if the run was locked out or stopped, and so learned nothing.
    pub fn is_inconclusive(&self) -> bool {
        matches!(Cause::from_key(&self.reason), Cause::Busy | Cause::Interrupted)
    }

    /// Returns true if the engine is unusable, which all services share.
    pub fn is_of_engine(&self) -> bool {
        let cause = Cause::from_key(&self.reason);
        matches!(cause, Cause::EngineNotRunning | Cause::EngineDenied | Cause::EngineTooOld)
    }

    /// Describes the failures of which its message says nothing.
    pub fn beside(&self) -> impl Iterator<Item = String> {
        self.found().iter().filter(|it| it.role == Role::Beside).map(Finding::describe)
    }

    /// Returns true if this is still the state that was reported as `known`, as far as that can be
    /// told without the compose services.
    pub fn continues(&self, known: &ReportedProblem) -> bool {
        let had_failed_rollback = matches!(
            Cause::from_key(&known.reason),
            Cause::RollbackFailed | Cause::RollbackImpossible
        );
        let follows = self.is_aftermath() && !had_failed_rollback;
        !self.has_other_target(known) && (follows || gist(&self.message) == known.gist)
    }

    /// Compares it with the `known` problem, and with the faults that were stored with that.
    pub(super) fn compare(
        &self,
        known: Option<&ReportedProblem>,
        known_faults: Option<&KnownFaults>,
    ) -> Comparison<'_> {
        let faults = self.faults_after(known_faults);
        let mut new = Vec::from_iter(self.found().iter().filter(|it| it.role != Role::Dormant));
        let is_error_known = match (known, known_faults) {
            (None, _) => false,
            (Some(known), _) if self.findings.is_none() => self.continues(known),
            // An earlier release has stored it, so it stands for all that fails now.
            (Some(known), None) => {
                new.clear();
                let has_same_cause = faults.include_error && self.reason == known.reason;
                self.continues(known) || has_same_cause && !self.has_other_target(known)
            }
            (Some(known), Some(before)) => {
                new.retain(|it| !before.all.contains(&it.fault));
                if !before.include_error {
                    // A back-off hands a problem of the whole run, such as a failed snapshot, to
                    // the compose services.
                    new.retain(|it| gist(&it.problem.message) != known.gist);
                }
                let is_same = if faults.include_error && before.include_error {
                    new.iter().all(|it| it.role != Role::Error)
                } else {
                    gist(&self.message) == known.gist
                };
                is_same && !self.has_other_target(known)
            }
        };
        new.retain(|it| it.role == Role::Beside);
        Comparison { is_error_known, beside: new, faults }
    }

    /// Adds the new failures beside the error to its words. They come first if the error is known.
    pub(super) fn with_news(&self, comparison: &Comparison<'_>) -> LastingProblem {
        let mut updated = self.clone();
        let Some(first) = comparison.beside.first() else { return updated };
        let news = Vec::from_iter(comparison.beside.iter().map(|it| it.describe())).join("; ");
        if comparison.is_error_known {
            updated.name = LastingProblem::of(&first.problem, Outcome::Failed).name;
            updated.message = format!("{news}; as before: {}", self.message);
            updated.resolution = hide(&first.problem.resolution);
        } else {
            updated.message = format!("{}; {news}", self.message);
        }
        updated
    }

    /// The faults of this run, and those from `before` that it has not seen end.
    fn faults_after(&self, before: Option<&KnownFaults>) -> KnownFaults {
        let mut all = before.map(|it| it.all.clone()).unwrap_or_default();
        if let Some(findings) = &self.findings {
            all.retain(|fault| findings.unjudged.contains(&fault.key));
        }
        all.extend(self.found().iter().map(|it| it.fault.clone()));
        let has_error = self.found().iter().any(|it| it.role == Role::Error);
        let include_error = has_error || self.findings.is_some() && self.is_aftermath();
        KnownFaults { all, include_error }
    }

    fn found(&self) -> &[Finding] {
        self.findings.as_ref().map_or(&[], |findings| &findings.all)
    }

    fn has_other_target(&self, known: &ReportedProblem) -> bool {
        self.target().is_some_and(|target| Some(target) != known.target.as_ref())
    }

    /// The target that was rolled back or is asked about.
    fn target(&self) -> Option<&String> {
        self.undone.as_ref().or(self.request_id.as_ref())
    }

    /// Returns true if it only says that a target which failed earlier is not tried now.
    fn is_aftermath(&self) -> bool {
        matches!(Cause::from_key(&self.reason), Cause::Quarantined | Cause::RetriedLater)
    }

    /// The record of its first report.
    pub fn reported(&self, now: DateTime<Utc>) -> ReportedProblem {
        ReportedProblem {
            reason: self.reason.clone(),
            gist: gist(&self.message),
            message: self.message.clone(),
            target: self.target().cloned(),
            since: now,
            reported_at: now,
        }
    }
}

/// Describes the first of the `errors` for which a configuration is not used.
pub(super) fn rejection(errors: &[Problem]) -> Option<LastingProblem> {
    let name = EventName::ConfigRejected;
    let advice = "the last good configuration stays in use; `renew validate` lists all errors";
    Some(LastingProblem::new(name, name.name(), &without_values(&errors.first()?.message), advice))
}

/// Removes the values that an error of the configuration quotes: one may be a misplaced token.
fn without_values(error: &str) -> String {
    match (error.split_once('"'), error.rsplit_once('"')) {
        (Some((before, _)), Some((_, after))) => format!("{before}\"…\"{after}"),
        _ => error.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::{EventName, Findings, KnownFaults, LastingProblem, Outcome};

    fn exited(names: &[&str]) -> LastingProblem {
        let findings = Findings::exited(names);
        let error = LastingProblem::of(&findings.all[0].problem, Outcome::Failed);
        LastingProblem { findings: Some(findings), ..error }
    }

    #[test]
    fn a_problem_of_an_earlier_release_stands_for_all_that_fails() {
        let known = exited(&["db"]).reported(DateTime::UNIX_EPOCH);
        let both = exited(&["db", "web"]);
        let upgraded = both.compare(Some(&known), None);
        assert!(upgraded.is_known());
        let more = exited(&["db", "web", "worker"]);
        assert_eq!(more.compare(Some(&known), Some(&upgraded.faults)).beside.len(), 1);
    }

    #[test]
    fn a_failure_stays_known_while_it_is_not_judged() {
        let both = exited(&["db", "web"]);
        let before = both.faults_after(None);
        let mut one = exited(&["db"]);
        assert_ne!(one.faults_after(Some(&before)), before);
        one.findings.as_mut().unwrap().unjudged.insert(both.found()[1].fault.key.clone());
        assert_eq!(one.faults_after(Some(&before)), before);
    }

    #[test]
    fn the_back_off_after_a_problem_of_the_whole_run_is_no_news() {
        let delayed = exited(&["db"]);
        let known = delayed.reported(DateTime::UNIX_EPOCH);
        assert!(delayed.compare(Some(&known), Some(&KnownFaults::default())).is_known());
    }

    #[test]
    fn a_failed_rollback_is_news_even_if_it_quotes_the_known_problem() {
        let lasting = |reason, message| LastingProblem::new(EventName::Failed, reason, message, "");
        let known = lasting("exited", "web exited").reported(DateTime::UNIX_EPOCH);
        let worse = lasting("rollback_failed", "db exited; the rollback failed too: web exited");
        assert!(!worse.continues(&known));
        assert!(worse.continues(&worse.reported(DateTime::UNIX_EPOCH)));
        assert!(lasting("quarantined", "it failed before: web exited").continues(&known));
    }
}
