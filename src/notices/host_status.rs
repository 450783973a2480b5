//! The statuses of this host and of single services, on the newest commit and on those before it. They follow
//! the state and not the events, so whatever was lost on the way, the forge ends up with the truth.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};

use super::deliver::{Miss, Post};
use super::fit::cut;
use super::forge;
use super::markup::Markup;
use renew_base::sys::env::hostname;
use renew_base::text::sanitize::one_line;
use renew_core::answers::{CommitState, Verdict, Verdicts};
use renew_core::config::{Config, PublicUrl};
use renew_core::decide::answers::CommitResult;
use renew_core::state::StateDir;
use renew_core::state::StoredKey::Known;
use renew_core::state::events::receivers::{
    EarlierStatus, PendingStatus, ReceiverState, SentStatus,
};
use renew_core::state::repository::head::Head;

/// The time for which a refused status is no reason to call the forge again.
const REFUSAL_PAUSE: TimeDelta = TimeDelta::minutes(15);
/// The longest description that GitHub takes.
const TEXT_BYTES_MAX: usize = 140;
/// Stands in place of a service for the whole commit. It comes first, or the success of one service would turn
/// the commit green.
const HOST: &str = "";

/// What is true now.
#[derive(Default)]
pub(super) struct Present {
    /// `None` without a head.
    verdicts: Option<Verdicts>,
    /// The statuses of the head by their services; none if the forge does not know that commit.
    of_head: BTreeMap<String, Status>,
    /// The address of the pages with a login, if there are any.
    pages: Option<PublicUrl>,
}

/// A verdict, and its place in the forge.
struct Status {
    place: PendingStatus,
    verdict: Verdict,
}

/// The next step for a status on an earlier commit.
enum Step {
    Keep,
    Send(Status),
    /// No more is to come. If it is pending, its commit counts as overtaken.
    End,
}

impl Present {
    /// A service that has a status on the head keeps it.
    pub fn read(config: &Config, own: &ReceiverState, now: DateTime<Utc>) -> Present {
        let state = StateDir::at(&config.state_dir);
        let Some(head) = Head::load(&state, &config.path) else { return Present::default() };
        let verdicts = Verdicts::read(&state, head, now);
        let (head, mut of_head) = (&verdicts.head, BTreeMap::new());
        let pages = config.web.as_ref().map(|web| web.url.clone());
        if forge::is_unknown_to_forge(&state, &head.commit) {
            return Present { verdicts: Some(verdicts), of_head, pages };
        }
        let prefix = format!("renew/{}", hostname());
        // A slash would give the name of a service's status.
        let instance = config.instance.as_ref().map(|name| format!(":{name}")).unwrap_or_default();
        let place = |service: &str| PendingStatus {
            context: match service {
                HOST => format!("{prefix}{instance}"),
                _ => format!("{prefix}/{service}"),
            },
            commit: head.commit.clone(),
            service: service.to_owned(),
        };
        let mut services = verdicts.concerned();
        if head.services.len() == 1 {
            services.clear();
        }
        let known = own.services.iter().map(|(name, sent)| place_of(name, sent));
        let known = known.chain(own.earlier.iter().map(|it| place_of(&it.service, &it.sent)));
        let known = known.chain(own.pending.iter().cloned());
        services.extend(known.filter(|it| *it == place(&it.service)).map(|it| it.service));
        services.insert(HOST.to_owned());
        for name in services {
            of_head.extend(Status::at(place(&name), &verdicts).map(|status| (name, status)));
        }
        Present { verdicts: Some(verdicts), of_head, pages }
    }

    /// The page of the one service that a status is about, or else that of the host.
    fn page_of(&self, status: &Status) -> Option<String> {
        let (head, services) = (&self.verdicts.as_ref()?.head, &status.verdict.services);
        let only =
            services.first().filter(|it| services.len() == 1 && head.services.contains_key(*it));
        Some(self.pages.as_ref()?.page_of(only.map(String::as_str)))
    }

    /// A verdict does not turn back into a wait, as it would each time that a service is compared anew.
    fn step_for(&self, EarlierStatus { service, sent }: &EarlierStatus) -> Step {
        let Some(verdicts) = &self.verdicts else { return Step::Keep };
        let Some(status) = Status::at(place_of(service, sent), verdicts) else { return Step::End };
        let service = Some(service.as_str()).filter(|it| *it != HOST);
        match status.verdict.state {
            CommitState::Overtaken => Step::End,
            CommitState::Pending if !may_be_pending(sent) => Step::Keep,
            _ if status.is_news_after(sent) => Step::Send(status),
            _ if verdicts.is_decided(&sent.commit, service) => Step::End,
            CommitState::Pending | CommitState::Success | CommitState::Failure => Step::Keep,
        }
    }
}

impl Status {
    fn at(place: PendingStatus, verdicts: &Verdicts) -> Option<Status> {
        let verdict = match place.service.as_str() {
            HOST => verdicts.of_commit(&place.commit),
            service => verdicts.of_service(&place.commit, service),
        };
        Some(Status { place, verdict: verdict? })
    }

    /// Its stored form before the forge has answered.
    fn unconfirmed(&self) -> SentStatus {
        let result = match self.verdict.state {
            CommitState::Success => CommitResult::Success,
            CommitState::Failure => CommitResult::Failure,
            CommitState::Pending | CommitState::Overtaken => CommitResult::Pending,
        };
        SentStatus {
            context: self.place.context.clone(),
            commit: self.place.commit.clone(),
            result: Known(result),
            text: cut(&Markup::Plain.disarm(&one_line(&self.verdict.text())), TEXT_BYTES_MAX),
            is_confirmed: false,
            refused_at: None,
        }
    }

    fn is_news_after(&self, sent: &SentStatus) -> bool {
        let present = self.unconfirmed();
        !sent.is_confirmed
            || sent.result != present.result
            || self.verdict.state == CommitState::Pending && sent.text != present.text
    }

    /// Sends one of the statuses that bring the forge to this one.
    fn post(&self, post: &Post<'_>, present: &Present, next: &SentStatus) -> Result<(), Miss> {
        let state = match next.result {
            Known(CommitResult::Success) => CommitState::Success,
            Known(CommitResult::Failure) => CommitState::Failure,
            _ => CommitState::Pending,
        };
        let page = present.page_of(self);
        post.send(&forge::message(
            post.receiver.kind,
            &self.place,
            state,
            &next.text,
            page.as_deref(),
        ))
    }
}

/// Returns true if the forge lacks one of the `present` statuses, and may take it.
pub(super) fn is_due(own: &ReceiverState, present: &Present, now: DateTime<Utc>) -> bool {
    let mut refusals = present.of_head.values().filter_map(|it| sent(own, it)?.refused_at);
    let is_paused = refusals.any(|at| (at..at + REFUSAL_PAUSE).contains(&now));
    !is_paused
        && (present.of_head.values().any(|status| next(own, status).is_some())
            || own.earlier.iter().any(|it| !matches!(present.step_for(it), Step::Keep)))
}

/// What was last sent to the place of a `present` status of the head.
fn sent<'s>(own: &'s ReceiverState, present: &Status) -> Option<&'s SentStatus> {
    let name = &present.place.service;
    let last = if name == HOST { own.host.as_ref() } else { own.services.get(name) };
    last.filter(|last| place_of(name, last) == present.place)
}

/// The next status that brings a forge to the `present` one of the head.
fn next(own: &ReceiverState, present: &Status) -> Option<SentStatus> {
    match sent(own, present) {
        None if present.verdict.state != CommitState::Pending && present.place.service == HOST => {
            Some(fetched(&present.place))
        }
        Some(sent) => present.is_news_after(sent).then(|| present.unconfirmed()),
        None => Some(present.unconfirmed()),
    }
}

/// Sends what is due. Each status is saved before, since its answer may get lost.
pub(super) fn send(
    own: &mut ReceiverState,
    post: &Post<'_>,
    present: &Present,
    save: impl Fn(&ReceiverState),
) -> Result<(), Miss> {
    // A new receiver is not told of the services that were deployed before it came.
    if own.host.is_none() && own.pending.is_empty() {
        let done = present.of_head.iter();
        let done =
            done.filter(|(name, it)| *name != HOST && it.verdict.state == CommitState::Success);
        let known = |it: &Status| SentStatus { is_confirmed: true, ..it.unconfirmed() };
        own.services.extend(done.map(|(name, status)| (name.clone(), known(status))));
    }
    if !present.of_head.is_empty() {
        retire(own, present);
    }
    for (name, goal) in &present.of_head {
        while let Some(status) = next(own, goal) {
            own.pending.retain(|it| (&it.context, &it.commit) != (&status.context, &status.commit));
            note(own, name, status.clone());
            save(own);
            let sent = goal.post(post, present, &status);
            let refused_at = sent.as_ref().is_err_and(Miss::is_final).then(|| post.clock.now());
            note(own, name, SentStatus { is_confirmed: sent.is_ok(), refused_at, ..status });
            sent?;
        }
    }
    send_earlier(own, post, present, save)
}

fn send_earlier(
    own: &mut ReceiverState,
    post: &Post<'_>,
    present: &Present,
    save: impl Fn(&ReceiverState),
) -> Result<(), Miss> {
    let mut index = 0;
    while let Some(earlier) = own.earlier.get(index) {
        match present.step_for(earlier) {
            Step::Keep => index += 1,
            Step::End => {
                let EarlierStatus { service, sent } = own.earlier.remove(index);
                own.pending.extend(may_be_pending(&sent).then(|| place_of(&service, &sent)));
            }
            Step::Send(status) => {
                own.earlier[index].sent = status.unconfirmed();
                save(own);
                match status.post(post, present, &own.earlier[index].sent) {
                    Ok(()) => own.earlier[index].sent.is_confirmed = true,
                    Err(miss) if forge::is_hopeless(&miss, post) => drop(own.earlier.remove(index)),
                    Err(miss) => return Err(miss),
                }
            }
        }
    }
    Ok(())
}

/// Moves the statuses of other commits among the earlier ones, and adds the heads that have passed unheard.
fn retire(own: &mut ReceiverState, present: &Present) {
    let Some(head) = present.verdicts.as_ref().map(|it| &it.head) else { return };
    let mut unheard = Vec::new();
    if let Some(last) = &own.host {
        let since = head.seen.iter().skip_while(|it| !it.stands_for(&last.commit));
        for seen in since.filter(|it| it.commit != last.commit && it.commit != head.commit) {
            let place = PendingStatus { commit: seen.commit.clone(), ..place_of(HOST, last) };
            unheard.push((HOST.to_owned(), fetched(&place)));
        }
    }
    // A forced push may have made an earlier commit the head again.
    own.earlier.retain(|it| it.sent.commit != head.commit);
    let mut all = std::mem::take(&mut own.services);
    all.extend(own.host.take().map(|status| (HOST.to_owned(), status)));
    for (service, sent) in all.into_iter().chain(unheard) {
        let place = place_of(&service, &sent);
        if present.of_head.get(&service).is_some_and(|it| it.place == place) {
            note(own, &service, sent);
        } else if sent.commit != head.commit {
            own.earlier.push(EarlierStatus { service, sent });
        } else if may_be_pending(&sent) {
            own.pending.push(place);
        }
    }
}

/// The first status of each commit.
fn fetched(PendingStatus { context, commit, .. }: &PendingStatus) -> SentStatus {
    SentStatus {
        context: context.clone(),
        commit: commit.clone(),
        result: Known(CommitResult::Pending),
        text: "this host has fetched it".to_owned(),
        is_confirmed: false,
        refused_at: None,
    }
}

fn may_be_pending(sent: &SentStatus) -> bool {
    !sent.is_confirmed || sent.result == Known(CommitResult::Pending)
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
