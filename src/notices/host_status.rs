//! The statuses of this host and of single services on the newest commit. They follow the state and not the
//! events, so whatever was lost on the way, the forge ends up with the truth.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};

use super::deliver::{Miss, Post};
use super::fit::cut;
use super::forge::{self, CommitState};
use super::markup::Markup;
use renew_base::sys::env::hostname;
use renew_base::text::sanitize::one_line;
use renew_core::answers::{CommitAnswer, Verified};
use renew_core::config::Config;
use renew_core::decide::answers::CommitResult;
use renew_core::state::StateDir;
use renew_core::state::StoredKey::Known;
use renew_core::state::events::receivers::{PendingStatus, ReceiverState, SentStatus};
use renew_core::state::repository::head::Head;

/// The time for which a refused status is no reason to call the forge again.
const REFUSAL_PAUSE: TimeDelta = TimeDelta::minutes(15);
/// The longest description that GitHub takes.
const TEXT_BYTES_MAX: usize = 140;
/// Stands in place of a service for the whole host. It comes first, or the success of one service would turn
/// the commit green.
const HOST: &str = "";

/// Statuses by their services.
pub(super) type Statuses = BTreeMap<String, SentStatus>;

/// The statuses that are true now; none without a head that the forge knows. A service that has one on this
/// commit keeps it.
pub(super) fn present(config: &Config, own: &ReceiverState, now: DateTime<Utc>) -> Statuses {
    let state = StateDir::at(&config.state_dir);
    let head = Head::load(&state, &config.path);
    let Some(head) =
        head.filter(|it| !forge::is_unknown_to_forge(&state, &it.commit)).map(Arc::new)
    else {
        return Statuses::new();
    };
    let Verified { host, services, mut concerned } = Verified::read(&state, &head, now);
    if head.services.len() == 1 {
        concerned.clear();
    }
    let prefix = format!("renew/{}", hostname());
    let places = own.services.iter().map(|(name, sent)| place_of(name, sent));
    let mut places = Vec::from_iter(places.chain(own.pending.iter().cloned()));
    places
        .retain(|it| it.commit == head.commit && it.context == format!("{prefix}/{}", it.service));
    concerned.extend(places.into_iter().map(|place| place.service));

    let status = |context, answer: &CommitAnswer| SentStatus {
        context,
        commit: head.commit.clone(),
        result: Known(answer.result),
        text: cut(&Markup::Plain.disarm(&one_line(&answer.message)), TEXT_BYTES_MAX),
        is_confirmed: false,
        refused_at: None,
    };
    // A slash would give the name of a service's status.
    let instance = config.instance.as_ref().map(|name| format!(":{name}")).unwrap_or_default();
    let mut all = Statuses::from([(HOST.to_owned(), status(format!("{prefix}{instance}"), &host))]);
    for name in concerned {
        // One that was taken down has no answer of its own any more.
        let answer = services.get(&name).unwrap_or(&host);
        all.insert(name.clone(), status(format!("{prefix}/{name}"), answer));
    }
    all
}

/// Returns true if the forge lacks one of the `present` statuses, and may take it.
pub(super) fn is_due(own: &ReceiverState, present: &Statuses, now: DateTime<Utc>) -> bool {
    let mut refusals = present.iter().filter_map(|(name, it)| sent(own, name, it)?.refused_at);
    let is_paused = refusals.any(|at| (at..at + REFUSAL_PAUSE).contains(&now));
    !is_paused && present.iter().any(|(name, status)| next(own, name, status).is_some())
}

/// What was last sent to the place of a `present` status.
fn sent<'s>(own: &'s ReceiverState, name: &str, present: &SentStatus) -> Option<&'s SentStatus> {
    let last = if name == HOST { own.host.as_ref() } else { own.services.get(name) };
    last.filter(|last| place_of(name, last) == place_of(name, present))
}

/// The next status that brings a forge to the `present` one.
fn next(own: &ReceiverState, name: &str, present: &SentStatus) -> Option<SentStatus> {
    let is_pending = present.result == Known(CommitResult::Pending);
    match sent(own, name, present) {
        None if !is_pending && name == HOST => {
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
    present: &Statuses,
    save: impl Fn(&ReceiverState),
) -> Result<(), Miss> {
    // A new receiver is not told of the services that were deployed before it came.
    if own.host.is_none() && own.pending.is_empty() {
        let done = present
            .iter()
            .filter(|(name, it)| *name != HOST && it.result == Known(CommitResult::Success));
        let known = |it: &SentStatus| SentStatus { is_confirmed: true, ..it.clone() };
        own.services.extend(done.map(|(name, status)| (name.clone(), known(status))));
    }
    if !present.is_empty() {
        retire(own, present);
    }
    for (name, present) in present {
        while let Some(status) = next(own, name, present) {
            own.pending.retain(|it| (&it.context, &it.commit) != (&status.context, &status.commit));
            note(own, name, status.clone());
            save(own);
            let state = match status.result {
                Known(CommitResult::Success) => CommitState::Success,
                Known(CommitResult::Failure) => CommitState::Failure,
                _ => CommitState::Pending,
            };
            let place = place_of(name, &status);
            let sent = post.send(&forge::message(post.receiver.kind, &place, state, &status.text));
            let refused_at = sent.as_ref().is_err_and(Miss::is_final).then(|| post.clock.now());
            note(own, name, SentStatus { is_confirmed: sent.is_ok(), refused_at, ..status });
            sent?;
        }
    }
    Ok(())
}

/// Forgets the statuses of other commits, but for those that the forge may still show as pending.
fn retire(own: &mut ReceiverState, present: &Statuses) {
    let mut all = std::mem::take(&mut own.services);
    all.extend(own.host.take().map(|status| (HOST.to_owned(), status)));
    for (name, status) in all {
        let place = place_of(&name, &status);
        if present.get(&name).is_some_and(|it| place_of(&name, it) == place) {
            note(own, &name, status);
        } else if !status.is_confirmed || status.result == Known(CommitResult::Pending) {
            own.pending.push(place);
        }
    }
}

fn note(own: &mut ReceiverState, name: &str, status: SentStatus) {
    match name {
        HOST => own.host = Some(status),
        service => drop(own.services.insert(service.to_owned(), status)),
    }
}

fn place_of(name: &str, SentStatus { context, commit, .. }: &SentStatus) -> PendingStatus {
    PendingStatus { context: context.clone(), commit: commit.clone(), service: name.to_owned() }
}
