//! Finds the open problem in the report of a service, for its notices.

use super::{Outcome, ServiceReport};
use renew_base::problem::Cause;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Gist, RefusalKind};
use renew_core::events::{EventName, LastingProblem};
use renew_core::state::record::consent::ConsentRequest;

impl ServiceReport {
    /// The open problem that an operator should hear of: the error, the refused changes, or a tag
    /// that moves so often that its image never gets old enough to be deployed.
    pub fn lasting(&self) -> Option<LastingProblem> {
        let findings = self.condition.as_ref().map(|condition| condition.failures.clone());
        Some(LastingProblem { findings, ..self.most_urgent_problem()? })
    }

    /// An error comes first, then a change that was left unverified, then a refusal, then an image
    /// that is too new.
    fn most_urgent_problem(&self) -> Option<LastingProblem> {
        let result = self.result.unwrap_or(Outcome::Failed);
        if let Some(problem) = self.error.as_ref().filter(|_| !self.awaits_other_hosts()) {
            // The commit tells two rollbacks apart, so that both are announced.
            let undone = (result == Outcome::RolledBack).then(|| self.baseline.commit.clone());
            return Some(LastingProblem { undone, ..LastingProblem::of(problem, result) });
        }
        if !self.undecided.is_empty() {
            let message = self.undecided.values().cloned().collect::<Vec<_>>().join("; ");
            let reason = Outcome::Unverified.name();
            return Some(LastingProblem::new(
                EventName::Failed,
                reason,
                &message,
                "look at its logs; the next run looks again",
            ));
        }
        if self.awaits_other_hosts() {
            return None;
        }
        let mut waiting_changes = Vec::new();
        for action in self.actions.iter().filter(|action| action.reason.needs_operator()) {
            waiting_changes.push(format!("{}: {}", action.compose_service, action.detail));
        }
        let consent = self.wait_report.as_ref().and_then(|it| it.consent_request.as_ref());
        if waiting_changes.is_empty() && result == Outcome::Refused {
            waiting_changes =
                consent.map_or(vec!["a change is refused".to_owned()], |it| it.changes.clone());
        }
        if waiting_changes.is_empty() {
            let too_new = self.warnings.iter().find(|it| it.cause == Cause::ImageTooNew)?;
            return Some(LastingProblem {
                name: EventName::Stale,
                ..LastingProblem::of(too_new, result)
            });
        }
        let (message, advice) =
            consent.and_then(|it| self.moved_mounts_refusal(it)).unwrap_or_else(|| {
                let consent_advice =
                    String::from_iter(consent.map(|it| format!("; {}", it.advice(&self.name))));
                (
                    waiting_changes.join("; "),
                    format!("see `renew plan --service {}`{consent_advice}", self.name),
                )
            });
        let refusal = LastingProblem::new(EventName::Refused, "refused", &message, &advice);
        // A refusal with the same message is announced again if the line that a person has to
        // commit to accept it has changed.
        let request_id = consent.filter(|it| it.file.is_some()).map(|it| it.id.clone());
        Some(LastingProblem { request_id, ..refusal })
    }

    /// The message and the advice for the commonest refusal, in which every refused change gives a
    /// mount a new source.
    fn moved_mounts_refusal(&self, request: &ConsentRequest) -> Option<(String, String)> {
        let moves_mount = Gist::Obstacle(RefusalKind::MountMoved.name().to_owned());
        let waiting = Vec::from_iter(self.actions.iter().filter(|it| it.reason.needs_operator()));
        if waiting.is_empty() || waiting.iter().any(|action| action.gist != moves_mount) {
            return None;
        }
        let names = Vec::from_iter(waiting.iter().map(|it| it.compose_service.as_str())).join(", ");
        let changes = request.changes.join("; ");
        let message = format!(
            "{names} is left as it is, because the change would start it without its data: {changes}"
        );
        let accept = NextCommand::Accept.command(&self.name);
        let mut advice = format!(
            "revert the change; or copy the data to the new place if you need it, and then run {accept}"
        );
        advice.extend(request.file.is_some().then(|| format!("; {}", request.other_way())));
        Some((message, advice))
    }
}

#[cfg(test)]
mod tests {
    use crate::report::{Outcome, ServiceReport, WaitReport};
    use renew_core::state::record::consent::ConsentRequest;

    #[test]
    fn the_id_of_a_refusal_is_stored_as_its_target() {
        let (id, file) = ("4f1c".to_owned(), Some("compose.yaml".to_owned()));
        let consent_request = Some(ConsentRequest { id, changes: vec!["a volume".into()], file });
        let report = ServiceReport {
            result: Some(Outcome::Refused),
            wait_report: Some(WaitReport { consent_request, ..WaitReport::default() }),
            ..ServiceReport::default()
        };
        let lasting = report.lasting().unwrap();
        assert_eq!(
            (lasting.request_id.as_deref(), lasting.undone.as_deref()),
            (Some("4f1c"), None)
        );
        assert_eq!(lasting.reported(chrono::DateTime::UNIX_EPOCH).target.as_deref(), Some("4f1c"));
    }
}
