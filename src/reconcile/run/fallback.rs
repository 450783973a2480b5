//! Who waits, and for what: a window, a release that a person holds on to, another target than the one
//! that failed. Changes nothing.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};

use super::{Purpose, Run};
use crate::decide::plan::{ImageFact, ServiceKey, Wait, Waits};
use crate::decide::quarantine::{self, AllFailed, QuarantinedTarget, ServiceTarget};
use crate::problem::{Cause, Problem};
use crate::reconcile::source::target::short;
use crate::state::Quarantine;

impl Run<'_> {
    /// Who waits now. Without `images` everybody who might.
    pub(super) fn waits(
        &self,
        images: Option<&BTreeMap<String, ImageFact>>,
        now: DateTime<Utc>,
    ) -> Waits {
        let mut waits = Waits { all: self.window.clone().map(Wait::Window), ..Waits::default() };
        if let Some(hold) = &self.record.hold {
            let since = hold.since.format("%Y-%m-%d %H:%M UTC");
            let name = self.service.name.as_str();
            let words = format!(
                "held on release {} since {since}; `renew retry {name}` lets it follow git again",
                hold.release
            );
            let recorded = self.record.projects.iter();
            let recorded = recorded
                .flat_map(|(p, past)| past.services.keys().map(|name| ServiceKey::new(p, name)));
            let stacks = self.desired.stacks.iter();
            let declared = stacks
                .flat_map(|s| s.services.keys().map(|name| ServiceKey::new(&s.project, name)));
            let all = recorded.chain(declared);
            waits.by_service = all.map(|key| (key, Wait::Hold(words.clone()))).collect();
        } else if !self.record.quarantine.is_empty() {
            let failed = self.failed();
            waits.by_service = quarantine::waits(&failed, &self.desired, images, now);
        }
        for renamed in self.stacks.renamed.iter().filter(|_| self.purpose == Purpose::Follow) {
            if !self.record.accepted.contains(&renamed.fingerprint()) {
                let wait = || Wait::Window(format!("project {} may take its place", renamed.to));
                for name in &renamed.services {
                    let key = ServiceKey::new(&renamed.from, name);
                    waits.by_service.entry(key).or_insert_with(wait);
                }
            }
        }
        for key in &self.unmade {
            let wait = || Wait::Window("it can be made".to_owned());
            waits.by_service.entry(key.clone()).or_insert_with(wait);
        }
        waits
    }

    /// The targets that failed, in terms of these stacks: where only compose changed, its new reading
    /// is taken as what was meant all along.
    fn failed(&self) -> AllFailed {
        let mut all = AllFailed::new();
        for (project, services) in &self.record.quarantine {
            for (name, list) in services {
                let key = ServiceKey::new(project, name);
                let one = |one: &Quarantine| QuarantinedTarget {
                    target: ServiceTarget {
                        definition: self.stacks.reading(&key, &one.target),
                        files: one.target.files.clone(),
                        env: one.target.env_sha256.clone(),
                        image_id: Some(one.target.image_id.clone()).filter(|id| !id.is_empty()),
                        digests: one.target.image_digests.clone(),
                        absent: one.absent,
                    },
                    with: one.with.clone(),
                    until: one.until.map(|until| match self.purpose {
                        Purpose::Follow if one.checked_locally => DateTime::<Utc>::UNIX_EPOCH,
                        Purpose::Follow | Purpose::Undo => until,
                    }),
                    description: words(one),
                };
                all.insert(key.clone(), list.iter().map(one).collect());
            }
        }
        all
    }

    /// What a run has to say as long as somebody waits for a target that failed.
    pub(super) fn waiting(&self) -> Option<Problem> {
        let waits = &self.in_force.as_ref()?.waits.by_service;
        let first = |wanted: fn(&Wait) -> bool| waits.iter().find(|(_, wait)| wanted(wait));
        let retry = format!("`renew retry {}` tries it again now", self.service.name.as_str());
        if let Some((ServiceKey { service: name, .. }, wait)) =
            first(|wait| matches!(wait, Wait::Quarantine(_)))
        {
            let message =
                format!("the target of {name} is not tried again: it {}", wait.description());
            let resolution = format!("push another one; {retry}");
            return Some(Problem::engine(Cause::Quarantined, message, resolution));
        }
        let (ServiceKey { service: name, .. }, wait) =
            first(|wait| matches!(wait, Wait::Retry(_)))?;
        let message = format!("{name} is {}", wait.description());
        Some(Problem::engine(Cause::RetriedLater, message, retry))
    }
}

/// What a person is told of a target that waits.
fn words(one: &Quarantine) -> String {
    let since = one.since.format("%Y-%m-%d %H:%M UTC");
    let commit = short(&one.commit);
    match (&one.with, one.until) {
        (Some(ServiceKey { service: other, .. }), _) => {
            format!("undone with {other} since {since} ({commit}); it comes back with it")
        }
        (None, Some(until)) => {
            let until = until.format("%Y-%m-%d %H:%M UTC");
            format!("tried again from {until} on ({commit}): {}", one.message)
        }
        (None, None) => format!("failed at {since} ({commit}): {}", one.message),
    }
}
