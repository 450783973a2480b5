//! The news of a run that is said once, and opens no problem.

use std::collections::BTreeSet;

use super::News;
use crate::events::condition::Lasting;
use crate::events::event::{Aside, RunDetails};
use crate::events::line::EventName;
use crate::problem::Cause;

impl News<'_> {
    /// Tells what is new beside the state of a service.
    pub(super) fn add_asides(&mut self, service: &str, details: &RunDetails<'_>) {
        // A request for approval names only the changes that need it.
        let is_told = |aside: &Aside| {
            let mut lines =
                self.lines.iter().filter(|line| aside.told_by.is_some_and(|it| line.is(it)));
            lines.any(|line| Cause::from_key(&line.reason) != Cause::NeedsApproval)
        };
        let untold =
            Vec::from_iter(details.asides.iter().filter(|it| !is_told(it)).map(|it| &it.news));
        let warning = details.new_warning.as_ref();
        let warning = warning
            .map(|it| Lasting::new(EventName::Deferred, &it.reason, &it.message, &it.resolution));
        for aside in untold.into_iter().chain(&warning) {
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
