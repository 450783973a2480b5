//! The news of a run that is said once, and opens no problem.

use super::News;
use crate::decide::outcome::Outcome;
use crate::events::event::{Aside, Remedy, RunDetails};
use crate::events::line::Audience;
use crate::events::line::{EventLine, EventName};
use crate::events::title::STARTS_BY_HAND;
use renew_base::problem::Cause;
use renew_base::secrets::hide;

impl News<'_> {
    /// Tells what is new beside the state of a service.
    pub(super) fn add_asides(&mut self, service: &str, details: &RunDetails<'_>) {
        // The first line is the one that has the change, whether that has stayed or not.
        if let Some(line) = self.lines.first_mut() {
            details.change_warnings.iter().for_each(|it| line.msg += &format!("; {}", hide(it)));
        }
        // A request for approval names only the changes that need it.
        let is_told = |aside: &Aside| {
            let mut lines =
                self.lines.iter().filter(|line| aside.told_by.is_some_and(|it| line.is(it)));
            lines.any(|line| Cause::from_key(&line.reason) != Cause::NeedsApproval)
        };
        let warning = details.new_warning.as_ref().map(|it| Aside {
            reason: it.reason.clone(),
            message: hide(&it.message),
            advice: vec![(Remedy::Compose, hide(&it.resolution))],
            told_by: None,
        });
        let untold =
            Vec::from_iter(details.asides.iter().filter(|it| !is_told(it)).chain(&warning));
        // They join the line that tells of the wait or the failure, or else get their own.
        let mut lines = self.lines.iter_mut();
        if let Some(line) = lines.rfind(|line| !line.resolution.is_empty() && !line.same_failure) {
            append(line, &untold);
        } else if let Some(first) = untold.first() {
            let line = self.add(EventName::Deferred, Some(service), "");
            line.reason.clone_from(&first.reason);
            line.title = match first.told_by {
                Some(_) => Some("has a new change that waits".to_owned()),
                None if Cause::from_key(&first.reason) == Cause::StartsByHand => {
                    Some(STARTS_BY_HAND.to_owned())
                }
                None => None,
            };
            // By itself it is worth no notice: whoever types a command gets it from `status`.
            if Cause::from_key(&first.reason) == Cause::StartsByHand {
                line.audience = Audience::Programs;
            }
            append(line, &untold);
        }
    }
}

fn append(line: &mut EventLine, asides: &[&Aside]) {
    let join = |text: &mut String, more: &str| {
        text.push_str(if text.is_empty() { "" } else { "; " });
        text.push_str(more);
    };
    let mut named = remedies_of(line);
    for aside in asides {
        join(&mut line.msg, &aside.message);
        for (remedy, words) in &aside.advice {
            if !named.contains(remedy) {
                named.push(*remedy);
                join(&mut line.resolution, words);
            }
        }
    }
}

/// The remedies that a line of this kind names by itself.
fn remedies_of(line: &EventLine) -> Vec<Remedy> {
    if line.resolution.is_empty() {
        Vec::new()
    } else if line.asks_approval() {
        vec![Remedy::Approve]
    } else if line.is(EventName::Deferred) {
        vec![Remedy::Plan]
    } else if line.is(EventName::Refused) && line.reason == Outcome::Refused.name() {
        vec![Remedy::Plan, Remedy::Accept]
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::{Aside, EventLine, Remedy, append};

    #[test]
    fn a_line_names_each_remedy_once() {
        let advice = vec![(Remedy::Approve, "approve".into()), (Remedy::Accept, "accept".into())];
        let aside = Aside { reason: String::new(), message: "news".into(), advice, told_by: None };
        for (event, reason, own, expected) in [
            ("deferred", "needs_approval", "own", "own; accept"),
            ("refused", "refused", "own", "own; approve"),
            ("failed", "exited", "own", "own; approve; accept"),
            ("deferred", "refused", "", "approve; accept"),
        ] {
            let line = serde_json::json!({
                "seq": 0, "ts": "2026-01-01T00:00:00Z", "level": "info", "host": "a", "msg": "",
                "event": event, "reason": reason, "resolution": own,
            });
            let mut line: EventLine = serde_json::from_value(line).unwrap();
            append(&mut line, &[&aside, &aside]);
            assert_eq!((&*line.msg, &*line.resolution), ("news; news", expected));
        }
    }
}
