//! The news of a run that is said once, and opens no problem.

use std::collections::BTreeSet;

use super::News;
use crate::events::condition::Lasting;
use crate::events::event::{RunDetails, WaitNews};
use crate::events::line::{EventLine, EventName};
use crate::problem::Cause;

impl News<'_> {
    /// Tells what is new beside the state of a service.
    pub(super) fn add_asides(&mut self, service: &str, details: &RunDetails<'_>) {
        // Each line about a wait or a problem names all of it, but for a request for approval.
        let names_all = |line: &EventLine| {
            line.since.is_some()
                && !line.is(EventName::Recovered)
                && !line.same_failure
                && Cause::from_key(&line.reason) != Cause::NeedsApproval
        };
        let WaitNews { joined, stray_ids } = &details.wait_news;
        let joined = joined.as_ref().filter(|_| !self.lines.iter().any(names_all));
        let warning = details.new_warning.as_ref();
        let warning = warning
            .map(|it| Lasting::new(EventName::Deferred, &it.reason, &it.message, &it.resolution));
        for aside in joined.into_iter().chain(stray_ids).chain(&warning) {
            self.warn(service, aside);
        }
    }

    /// Adds a warning to the line that tells of the wait or the failure, or else gives it its own.
    fn warn(&mut self, service: &str, Lasting { reason, message, resolution, .. }: &Lasting) {
        let mut lines = self.lines.iter_mut();
        if let Some(line) = lines.rfind(|line| !line.resolution.is_empty() && !line.same_failure) {
            line.msg += &format!("; {message}");
            line.resolution = with_advice(&line.resolution, resolution);
            return;
        }
        let line = self.add(EventName::Deferred, Some(service), message);
        line.reason.clone_from(reason);
        line.resolution.clone_from(resolution);
    }
}

/// Joins two pieces of advice, and says each part once.
fn with_advice(first: &str, second: &str) -> String {
    let mut seen = BTreeSet::new();
    let parts = first.split("; ").chain(second.split("; "));
    Vec::from_iter(parts.filter(|part| seen.insert(*part))).join("; ")
}
