//! The statuses of commits on GitHub, Gitea and GitLab. One that is pending is remembered, and gets
//! a final state even if its commit is never deployed.

use serde_json::json;

use super::deliver::{Miss, Post};
use super::preset::{Message, Notice};
use crate::config::{Config, NotifyKind};
use crate::decide::outcome::Outcome;
use crate::state::StoredKey::Known;
use crate::state::receivers::PendingStatus;
use crate::state::{History, StateDir, pushed};

/// The state of a commit on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CommitState {
    Success,
    Pending,
    Failure,
    /// A later commit has taken its place while it was pending.
    Overtaken,
}

/// The commit that an event is about, and its state; `None` if the forge is not to hear of it.
pub(super) fn status_of<'n>(
    notice: &'n Notice,
    state: &StateDir,
) -> Option<(&'n str, CommitState)> {
    use CommitState::{Failure, Pending, Success};
    let (Some(commit), Some(Known(result))) = (&notice.line.commit, &notice.line.result) else {
        return None;
    };
    if is_unknown_to_forge(state, commit) {
        return None;
    }
    let status = match result {
        Outcome::Ok | Outcome::Changed | Outcome::Unverified => {
            notice.by_level(Success, Pending, Failure)
        }
        Outcome::Refused | Outcome::Deferred | Outcome::Observed => Pending,
        Outcome::Failed | Outcome::RolledBack | Outcome::Quarantined | Outcome::Panicked => Failure,
        Outcome::Held | Outcome::Paused | Outcome::Skipped => return None,
    };
    Some((commit, status))
}

/// A forge would reject a commit that came by `renew push`.
pub(super) fn is_unknown_to_forge(state: &StateDir, commit: &str) -> bool {
    matches!(pushed::load(state), Ok(Some(push)) if !push.in_branch && push.commit == commit)
}

/// Sends the status of an event, and ends the `pending` ones that it overtakes.
pub(super) fn send(
    pending: &mut Vec<PendingStatus>,
    post: &Post<'_>,
    notice: &Notice,
    (commit, state): (&str, CommitState),
) -> Result<(), Miss> {
    let service = notice.line.service.clone().unwrap_or_default();
    let own = PendingStatus { context: notice.context.clone(), commit: commit.to_owned(), service };
    let result = post.send(&message(post.receiver.kind, &own, state, &notice.text()));
    if result.is_ok() || state == CommitState::Pending {
        pending.retain(|other| *other != own);
    }
    let is_overtaken = |other: &PendingStatus| other.context == own.context && *other != own;
    let ended = end(pending, post, |other| is_overtaken(other).then_some(CommitState::Overtaken));
    pending.extend((state == CommitState::Pending).then_some(own));
    result.and(ended)
}

/// The final state of a pending commit whose service waits for nothing any more, as after a revert.
pub(super) fn outcome(status: &PendingStatus, config: &Config) -> Option<CommitState> {
    let state = StateDir::at(&config.state_dir);
    if config.service(&status.service).is_none() {
        return Some(CommitState::Overtaken);
    }
    let last = History::read_status(&state, &status.service).ok()?.last?;
    let is_deployed = state.record(&status.service).ok()?.commit == status.commit;
    let end = if is_deployed { CommitState::Success } else { CommitState::Overtaken };
    (last.result == Known(Outcome::Ok)).then_some(end)
}

/// Sends each final state that `state_of` gives. A status that the forge refuses is forgotten.
pub(super) fn end(
    pending: &mut Vec<PendingStatus>,
    post: &Post<'_>,
    state_of: impl Fn(&PendingStatus) -> Option<CommitState>,
) -> Result<(), Miss> {
    for status in pending.clone() {
        let Some(state) = state_of(&status) else { continue };
        let text =
            if state == CommitState::Success { "deployed" } else { "overtaken by a later commit" };
        match post.send(&message(post.receiver.kind, &status, state, text)) {
            Err(miss) if !miss.is_final() => return Err(miss),
            Ok(()) | Err(_) => pending.retain(|other| *other != status),
        }
    }
    Ok(())
}

pub(super) fn message(
    kind: NotifyKind,
    status: &PendingStatus,
    state: CommitState,
    text: &str,
) -> Message {
    let word = match (state, kind) {
        (CommitState::Success, _) => "success",
        (CommitState::Pending, _) => "pending",
        (CommitState::Failure, NotifyKind::Gitlab) => "failed",
        (CommitState::Failure, _) => "failure",
        (CommitState::Overtaken, NotifyKind::Gitlab) => "canceled",
        // Gitea counts a warning as a success when it combines statuses, so that of the host cannot be one.
        (CommitState::Overtaken, NotifyKind::Gitea) if !status.service.is_empty() => "warning",
        // GitHub has no neutral state, and a success would claim a deployment.
        (CommitState::Overtaken, _) => "error",
    };
    // GitHub rejects four-byte characters in a description.
    let text = text.replace(|c: char| c.len_utf8() == 4, "?");
    let document = json!({ "state": word, "context": status.context, "description": text });
    // To GitLab a status is a job, which cannot go from pending to pending.
    let known_as = (kind == NotifyKind::Gitlab && state == CommitState::Pending).then_some(400);
    Message { id: status.commit.clone(), known_as, ..Message::of(document) }
}
