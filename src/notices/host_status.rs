//! The one status of this host on the newest commit. It follows the state and not the events, so whatever was
//! lost on the way, the forge ends up with the truth.

use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};

use super::deliver::{Miss, Post};
use super::fit::cut;
use super::forge::{self, CommitState};
use super::markup::Markup;
use super::preset::STATUS_BYTES_MAX;
use crate::answers::CommitAnswer;
use crate::config::Config;
use crate::decide::answers::CommitResult;
use crate::state::StateDir;
use crate::state::StoredKey::Known;
use crate::state::head::Head;
use crate::state::receivers::{PendingStatus, ReceiverState, SentStatus};
use crate::sys::env::hostname;
use crate::text::sanitize::one_line;

/// The time for which a refused status is no reason to call the forge again.
const REFUSAL_PAUSE: TimeDelta = TimeDelta::minutes(15);

/// The status that is true now; `None` without a head that the forge knows.
pub(super) fn present(config: &Config, now: DateTime<Utc>) -> Option<SentStatus> {
    let state = StateDir::at(&config.state_dir);
    let head = Arc::new(Head::load(&state, &config.path)?);
    if forge::is_unknown_to_forge(&state, &head.commit) {
        return None;
    }
    let answer = CommitAnswer::read(&state, &head, now);
    // A slash would give the name of a service's status.
    let instance = config.instance.as_ref().map(|name| format!(":{name}")).unwrap_or_default();
    Some(SentStatus {
        context: format!("renew/{}{instance}", hostname()),
        commit: head.commit.clone(),
        result: Known(answer.result),
        text: cut(&Markup::Plain.disarm(&one_line(&answer.message)), STATUS_BYTES_MAX),
        is_confirmed: false,
        refused_at: None,
    })
}

/// Returns true if the forge lacks the `present` status, and may take it.
pub(super) fn is_due(sent: Option<&SentStatus>, present: &SentStatus, now: DateTime<Utc>) -> bool {
    let refused_at = sent.filter(|sent| is_same_place(sent, present)).and_then(|it| it.refused_at);
    let is_paused = refused_at.is_some_and(|at| (at..at + REFUSAL_PAUSE).contains(&now));
    !is_paused && next(sent, present).is_some()
}

/// The next status that brings a forge from the one that was `sent` to the `present` one.
fn next(sent: Option<&SentStatus>, present: &SentStatus) -> Option<SentStatus> {
    let is_pending = present.result == Known(CommitResult::Pending);
    match sent.filter(|sent| is_same_place(sent, present)) {
        None if !is_pending => {
            let text = "this host has fetched it".to_owned();
            Some(SentStatus { result: Known(CommitResult::Pending), text, ..present.clone() })
        }
        Some(sent) if sent.is_confirmed && sent.result == present.result => {
            (is_pending && sent.text != present.text).then(|| present.clone())
        }
        Some(_) | None => Some(present.clone()),
    }
}

/// Sends what is due. Each status is saved before, since its answer may get lost.
pub(super) fn send(
    own: &mut ReceiverState,
    post: &Post<'_>,
    present: &SentStatus,
    save: impl Fn(&ReceiverState),
) -> Result<(), Miss> {
    while let Some(status) = next(own.host.as_ref(), present) {
        let earlier = own.host.replace(status.clone()).filter(|it| !is_same_place(it, present));
        let overtaken =
            earlier.filter(|it| !it.is_confirmed || it.result == Known(CommitResult::Pending));
        own.pending.retain(|it| (&it.context, &it.commit) != (&status.context, &status.commit));
        own.pending.extend(overtaken.as_ref().map(place_of));
        save(own);
        let state = match status.result {
            Known(CommitResult::Success) => CommitState::Success,
            Known(CommitResult::Failure) => CommitState::Failure,
            _ => CommitState::Pending,
        };
        let sent =
            post.send(&forge::message(post.receiver.kind, &place_of(&status), state, &status.text));
        let refused_at = sent.as_ref().is_err_and(Miss::is_final).then(|| post.clock.now());
        own.host = Some(SentStatus { is_confirmed: sent.is_ok(), refused_at, ..status });
        sent?;
    }
    Ok(())
}

fn is_same_place(one: &SentStatus, other: &SentStatus) -> bool {
    place_of(one) == place_of(other)
}

fn place_of(SentStatus { context, commit, .. }: &SentStatus) -> PendingStatus {
    PendingStatus { context: context.clone(), commit: commit.clone(), service: String::new() }
}
