//! Finds the changes that wait for approval, and those that have a tie to them. Changes nothing.

mod in_git;

use super::versions::{Change, Versions};
use super::{listed_ids, predecessors, tied};
use crate::config::value::choice::Approval;
use crate::decide::effective_version::{Decision, WaitList, Why};
use crate::decide::plan::{Action, Step};
use crate::problem::Problem;
use crate::reconcile::run::scope::RunKind;
use crate::secrets::hide;
use crate::state::Record;
use crate::state::record::approvals::{ApprovalRequest, Approvals, Approved, ExactTarget};

/// What a run has found out about approvals.
#[derive(Default)]
pub struct Question {
    stage: Stage,
    /// The state for the record, once the run has looked.
    found: Option<Approvals>,
    /// The targets that the request is for.
    pub(crate) targets: Vec<ExactTarget>,
    /// The problem of a commit that approves them in vain.
    pub(crate) warning: Option<Problem>,
}

#[derive(Default, Clone, Copy, PartialEq)]
enum Stage {
    #[default]
    Open,
    /// The question waits for a pull, since only the image tells its version.
    AfterPull,
    /// The pulls are over.
    Due,
    /// The plan is admitted.
    Closed,
}

impl Question {
    /// Looks at an observation, and adds what has to wait to the list.
    pub(super) fn review(
        &mut self,
        at: &Versions<'_>,
        waiting: &mut WaitList,
    ) -> Result<(), Problem> {
        let recorded = &at.observation.record.approvals;
        let is_idle = !at.scope.service.asks_approval() && *recorded == Approvals::default();
        if is_idle || self.stage == Stage::Closed || at.stacks.fallen_back.is_some() {
            return Ok(());
        }
        let found = self.found.insert(at.still_given(recorded));
        let actions = at.changes(&at.observation.observed);
        let mut asking = unapproved(at, &actions, found);

        let may_pull =
            self.stage != Stage::Due && at.scope.kind == RunKind::Sync && !at.is_deferred();
        // A start does not wait for the pulls of others, so it cannot be asked about later.
        let is_urgent = asking.iter().any(|change| {
            change.action.step == Step::Start && !change.action.pulls() && at.needs_approval(change)
        });
        if may_pull && !is_urgent && asking.iter().any(|change| change.action.pulls()) {
            self.stage = Stage::AfterPull;
            return Ok(());
        }

        asking.retain(|change| at.needs_approval(change));
        self.targets = asking.iter().map(|change| at.exact(&change.action.key())).collect();
        if asking.is_empty() {
            return Ok(());
        }
        // The notice with the ID may be older than an upgrade of compose.
        let ids = at.ids_of(&self.targets);
        let asked = recorded.request.as_ref().map(|it| &it.id).filter(|id| ids.contains(id));
        let may_commit = in_git::is_allowed(at, &asking);
        let listed = ids.iter().find(|id| at.is_approved_in_git(id));
        if let Some(id) = listed.filter(|_| may_commit) {
            let by = listed_ids::writer_of(at.scope, at.stacks, id);
            let grant =
                |target| Approved { target, id: id.clone(), by: by.clone(), is_in_git: true };
            found.grant(self.targets.drain(..).map(grant));
            return Ok(());
        }
        self.warning = listed.map(|id| in_git::not_allowed(id));
        let request = found.request.insert(ApprovalRequest {
            id: asked.unwrap_or(&ids[0]).clone(),
            changes: asking.iter().map(|change| hide(&at.describe(change))).collect(),
            file: in_git::file_for(at, &asking[0]).filter(|_| may_commit),
        });
        for waiter in tied::to_approval(at, &asking, &actions)? {
            waiting.add(waiter, Why::Approval(request.command(at.scope.name())));
        }
        Ok(())
    }

    /// Gives a record the findings.
    pub(super) fn enter(&self, decision: &Decision, record: &mut Record) {
        if let Some(found) = &self.found {
            record.approvals.clone_from(found);
            record.approvals.waiting = decision.awaiting_approval().cloned().collect();
        }
    }

    /// Returns true if the question was put off for a pull, and is due with the next observation.
    pub fn falls_due(&mut self) -> bool {
        std::mem::replace(&mut self.stage, Stage::Due) == Stage::AfterPull
    }

    /// Keeps the answer for the rest of the run.
    pub fn close(&mut self) {
        self.stage = Stage::Closed;
    }
}

/// The changes among `actions` to which `approval` applies, and that nobody has approved.
fn unapproved<'a>(
    at: &Versions<'_>,
    actions: &'a [Action],
    approvals: &Approvals,
) -> Vec<Change<'a>> {
    let record = &at.observation.record;
    let mut changes = Vec::new();
    for action in actions {
        let key = action.key();
        let replaces = predecessors::find(at.scope, at.stacks, record, &key);
        let is_first_deployment =
            !record.is_release() && (replaces.is_empty() || record.service(&key).is_some());
        let is_given = approvals.of(&key).is_some_and(|given| given.target.is(&at.exact(&key)));
        let mut change = Change { action, approval: Approval::Never, replaces };
        change.approval = change.setting_in(at.scope.service);
        if change.approval != Approval::Never && !is_first_deployment && !is_given {
            changes.push(change);
        }
    }
    changes
}
