//! Finds the changes that wait for a person because of the setting `approval`, and the changes that
//! have to wait with them. Changes nothing.
//!
//! With `approval: "major"`, a step from `postgres:16` to `postgres:17` gets a request with an ID,
//! and `db` stays on its release until somebody approves that ID on the host or in a commit. The
//! question is reviewed with each observation until the plan has passed the approval check. It may
//! be put off until after the pulls, since only the image behind a moved tag tells its version.

mod in_git;

use super::versions::{Change, Versions};
use super::{listed_ids, predecessors, tied};
use crate::run::scope::RunKind;
use renew_base::problem::Problem;
use renew_base::secrets::hide;
use renew_core::config::Mode;
use renew_core::config::value::choice::Approval;
use renew_core::decide::effective_version::{Decision, WaitList, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::Registry;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::plan::{Action, Step};
use renew_core::state::Record;
use renew_core::state::record::approvals::{ApprovalRequest, Approvals, Approved, ExactTarget};

/// What a run has found out about approvals.
#[derive(Default)]
pub struct Question {
    stage: Stage,
    /// The approvals to store in the record; `None` until the run has reviewed them.
    found: Option<Approvals>,
    /// The targets that the request is for.
    pub targets: Vec<ExactTarget>,
    /// The warning for a commit that lists their ID although it may not approve them.
    pub warning: Option<Problem>,
}

#[derive(Default, Clone, Copy, PartialEq)]
enum Stage {
    /// The run has neither put the question off nor finished its pulls.
    #[default]
    Open,
    /// The question waits for a pull, since only the image tells its version.
    AfterPull,
    /// The pulls are over.
    Due,
    /// The plan has passed the approval check, so the answer no longer changes.
    Closed,
}

impl Question {
    /// Finds the changes that lack approval, makes the request for them, and adds them to `waiting`
    /// together with the changes that are tied to them.
    pub(super) fn review(
        &mut self,
        at: &Versions<'_>,
        waiting: &mut WaitList,
    ) -> Result<(), Problem> {
        let recorded = &at.observation.record.approvals;
        // There is nothing to review if no setting asks for approval and none is on record, if the
        // answer is final, or if the commit does not resolve.
        let is_idle = !at.scope.service.asks_approval() && *recorded == Approvals::default();
        if is_idle || self.stage == Stage::Closed || at.stacks.resolve_error.is_some() {
            return Ok(());
        }
        // Start from the earlier approvals that still match what git declares.
        let approvals = self.found.insert(at.still_given(recorded));
        let actions = at.changes(&at.observation.observed);
        approvals.inherited = still_inherited(at, &recorded.inherited, &actions);
        let mut asking = unapproved(at, &actions, approvals);

        // Put the question off if this run is still going to pull an image that it is about.
        let may_pull =
            self.stage != Stage::Due && at.scope.kind == RunKind::Sync && !at.is_deferred();
        // A start that needs no pull may happen before the pulls of others, so the question about
        // it cannot be put off.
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
        // An upgrade of compose can change the ID. The ID that was announced before stays valid.
        let ids = at.ids_of(&self.targets);
        let announced_id = recorded.request.as_ref().map(|it| &it.id).filter(|id| ids.contains(id));
        // If git lists the ID, and a commit may approve these changes, they are approved.
        let may_commit = in_git::is_allowed(at, &asking);
        let listed = ids.iter().find(|id| at.is_approved_in_git(id));
        if let Some(id) = listed.filter(|_| may_commit) {
            let by = listed_ids::writer_of(at.scope, at.stacks, id);
            let grant =
                |target| Approved { target, id: id.clone(), by: by.clone(), is_in_git: true };
            approvals.grant(self.targets.drain(..).map(grant));
            return Ok(());
        }
        // Otherwise make a request, and let the changes wait.
        self.warning = listed.map(|id| in_git::not_allowed(id));
        let request = approvals.request.insert(ApprovalRequest {
            id: announced_id.unwrap_or(&ids[0]).clone(),
            changes: asking.iter().map(|change| hide(&at.describe(change))).collect(),
            file: in_git::file_for(at, &asking[0]).filter(|_| may_commit),
        });
        for waiter in tied::to_approval(at, &asking, &actions)? {
            waiting.add(waiter, Why::Approval(request.command(at.scope.name())));
        }
        Ok(())
    }

    /// Writes the approvals and the open request into a `record`.
    pub(super) fn enter(&self, decision: &Decision, record: &mut Record) {
        if let Some(found) = &self.found {
            record.approvals.clone_from(found);
            record.approvals.waiting = decision.awaiting_approval().cloned().collect();
        }
    }

    /// Notes that the pulls are over. Returns true if the question was put off for them, so that
    /// the run has to observe again.
    pub fn falls_due(&mut self) -> bool {
        std::mem::replace(&mut self.stage, Stage::Due) == Stage::AfterPull
    }

    /// Keeps the answer for the rest of the run.
    pub fn close(&mut self) {
        self.stage = Stage::Closed;
    }
}

/// Those of the `inherited` compose services that still have a change, or may have one.
fn still_inherited(at: &Versions<'_>, inherited: &Keys, changes: &[Action]) -> Keys {
    let is_unsure =
        |key| at.image(key).is_some_and(|(_, it)| matches!(it.registry, Registry::Unknown(_)));
    let is_unplanned = |key: &ServiceKey| {
        at.exempt.contains(key)
            || at.scope.service.for_compose_service(&key.service).mode != Mode::Apply
    };
    let kept = inherited.iter().filter(|key| {
        changes.iter().any(|it| it.belongs_to(key)) || is_unsure(key) || is_unplanned(key)
    });
    kept.cloned().collect()
}

/// The changes among `actions` that are inherited or to which `approval` applies, and that nobody has
/// approved.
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
        // Before the first release nothing needs approval, unless the compose service takes over
        // from another one, as after a rename.
        let is_first_deployment =
            !record.is_release() && (replaces.is_empty() || record.service(&key).is_some());
        let is_given = approvals.of(&key).is_some_and(|given| given.target.is(&at.exact(&key)));
        // `Never` is a placeholder, since the setting is looked up through the change itself.
        let mut change = Change { action, approval: Approval::Never, replaces };
        change.approval = change.setting_in(at.scope.service);
        let is_inherited = approvals.inherited.contains(&key);
        if (change.approval != Approval::Never && !is_first_deployment || is_inherited) && !is_given
        {
            changes.push(change);
        }
    }
    changes
}
