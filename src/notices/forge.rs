//! The statuses of commits on GitHub, Gitea and GitLab. One that is pending is remembered, and gets
//! a final state even if its commit is never deployed.

use serde_json::json;

use super::deliver::{Miss, Post, Worked};
use super::preset::Message;
use renew_core::answers::CommitState;
use renew_core::config::{Config, NotifyKind};
use renew_core::decide::outcome::Outcome;
use renew_core::state::StoredKey::Known;
use renew_core::state::events::receivers::PendingStatus;
use renew_core::state::repository::head::Head;
use renew_core::state::repository::pushed;
use renew_core::state::{History, StateDir};

/// A forge would reject a commit that came by `renew push`.
pub(super) fn is_unknown_to_forge(state: &StateDir, commit: &str) -> bool {
    matches!(pushed::load(state), Ok(Some(push)) if !push.in_branch && push.commit == commit)
}

/// The final state of a pending status that no verdict follows, once there is a later head or its service waits for nothing any more.
pub(super) fn outcome(status: &PendingStatus, config: &Config) -> Option<CommitState> {
    let state = StateDir::at(&config.state_dir);
    if config.service(&status.service).is_none() {
        return Some(CommitState::Overtaken);
    }
    let last = History::read_status(&state, &status.service).ok()?.last;
    let is_settled = last.is_some_and(|last| last.result == Known(Outcome::Ok));
    if is_settled && state.record(&status.service).ok()?.commit == status.commit {
        return Some(CommitState::Success);
    }
    let is_left = Head::load(&state, &config.path).is_some_and(|head| head.commit != status.commit);
    (is_settled || is_left).then_some(CommitState::Overtaken)
}

/// Sends the state of each status that has a final one. A status that the forge refuses is
/// forgotten.
pub(super) fn end(
    pending: &mut Vec<PendingStatus>,
    post: &Post<'_>,
    config: &Config,
    final_state_of: impl Fn(&PendingStatus) -> Option<CommitState>,
) -> Result<(), Miss> {
    for status in pending.clone() {
        let Some(state) = final_state_of(&status) else { continue };
        let text =
            if state == CommitState::Success { "deployed" } else { "overtaken by a later commit" };
        let page = config.page_of(config.service(&status.service).map(|it| it.name.as_str()));
        match post.send(&message(post.receiver.kind, &status, state, text, page.as_deref())) {
            Err(miss) if !is_hopeless(&miss, post) => return Err(miss),
            Ok(()) | Err(_) => pending.retain(|other| *other != status),
        }
    }
    Ok(())
}

/// Returns true if a status on an earlier commit is not worth another try.
pub(super) fn is_hopeless(miss: &Miss, post: &Post<'_>) -> bool {
    // A forge that has just taken another status has its route. It lacks this commit, as after a
    // forced push.
    miss.is_final() || miss.is_not_found() && post.worked.get() == Worked::JustNow
}

pub(super) fn message(
    kind: NotifyKind,
    status: &PendingStatus,
    state: CommitState,
    text: &str,
    page: Option<&str>,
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
    let mut document = json!({ "state": word, "context": status.context, "description": text });
    if let Some(page) = page {
        document["target_url"] = json!(page);
    }
    // To GitLab a status is a job, which cannot go from pending to pending.
    let known_as = (kind == NotifyKind::Gitlab && state == CommitState::Pending).then_some(400);
    Message { id: status.commit.clone(), known_as, ..Message::of(document) }
}
