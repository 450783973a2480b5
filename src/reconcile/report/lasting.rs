//! Finds in the report of a service the open problem that its notices tell of.

use super::{Outcome, ServiceReport};
use crate::decide::next_command::NextCommand;
use crate::decide::plan::{DangerKind, Gist};
use crate::events::{EventName, Lasting};
use crate::problem::Cause;
use crate::state::record::consent::ConsentRequest;

impl ServiceReport {
    /// The open problem that an operator should hear of: the error, the refused changes, or a tag
    /// that moves so often that its image never gets old enough to be deployed.
    pub fn lasting(&self) -> Option<Lasting> {
        let findings = self.remarks.as_ref().map(|remarks| remarks.failures.clone());
        Some(Lasting { findings, ..self.first_problem()? })
    }

    /// The most urgent problem: an error, then a change that was left unverified, then a refusal,
    /// then an image that is too new.
    fn first_problem(&self) -> Option<Lasting> {
        let result = self.result.unwrap_or(Outcome::Failed);
        if let Some(problem) = self.error.as_ref().filter(|_| !self.awaits_turn()) {
            // `undone` tells the rollbacks of two commits apart, so that both are announced.
            let undone = (result == Outcome::RolledBack).then(|| self.baseline.commit.clone());
            return Some(Lasting { undone, ..Lasting::of(problem, result) });
        }
        if !self.undecided.is_empty() {
            let message = self.undecided.values().cloned().collect::<Vec<_>>().join("; ");
            let reason = Outcome::Unverified.name();
            return Some(Lasting::new(
                EventName::Failed,
                reason,
                &message,
                "look at its logs; the next run looks again",
            ));
        }
        if self.awaits_turn() {
            return None;
        }
        // List the changes that cannot go on without a person.
        let mut stuck = Vec::new();
        for action in self.actions.iter().filter(|action| action.reason.needs_operator()) {
            stuck.push(format!("{}: {}", action.compose_service, action.detail));
        }
        let consent = self.questions().and_then(|it| it.consent.as_ref());
        if stuck.is_empty() && result == Outcome::Refused {
            stuck = consent.map_or(vec!["a change is refused".to_owned()], |it| it.changes.clone());
        }
        if stuck.is_empty() {
            let restless = self.warnings.iter().find(|it| it.cause == Cause::ImageTooNew)?;
            return Some(Lasting { name: EventName::Stale, ..Lasting::of(restless, result) });
        }
        let (message, advice) =
            consent.and_then(|it| self.of_moved_mounts(it)).unwrap_or_else(|| {
                let ways =
                    String::from_iter(consent.map(|it| format!("; {}", it.advice(&self.name))));
                (stuck.join("; "), format!("see `renew plan --service {}`{ways}", self.name))
            });
        let refusal = Lasting::new(EventName::Refused, "refused", &message, &advice);
        // A refusal with the same message is announced again if the line that a person has to
        // commit to accept it has changed.
        let undone = consent.filter(|it| it.file.is_some()).map(|it| it.id.clone());
        Some(Lasting { undone, ..refusal })
    }

    /// The message and the advice of the commonest refusal: all that is refused are mounts with a new source.
    fn of_moved_mounts(&self, request: &ConsentRequest) -> Option<(String, String)> {
        let moves_mount = Gist::Obstacle(DangerKind::MountMoved.name().to_owned());
        let stuck = Vec::from_iter(self.actions.iter().filter(|it| it.reason.needs_operator()));
        if stuck.is_empty() || stuck.iter().any(|action| action.gist != moves_mount) {
            return None;
        }
        let names = Vec::from_iter(stuck.iter().map(|it| it.compose_service.as_str())).join(", ");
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
