//! Has the engine look a digest up where renew's own client fails. The engine has settings that
//! this client lacks, but needs more requests, and one of them counts as a pull on docker.io.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::registries::REGISTRY_TIMEOUT;
use super::{Clients, LookupFailure, LookupFailureKind as Kind};
use crate::docker::digest::Digest;
use crate::docker::engine::{DigestLookup, PullFailure};
use crate::docker::reference::{HUB, Named, Reference};
use crate::docker::registry::{EngineReach, RETRY_PAUSES, RegistryError};
use renew_base::problem::Problem;
use renew_core::state::StateDir;
use renew_core::state::images::rationed_digests;
use renew_core::state::images::rationed_digests::Answer;

/// The interval at which a wait looks for the answer, and for a reason to give up.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The time that the engine gets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Patience {
    /// A container waits to be healed.
    Short,
    /// Nothing is urgent.
    #[default]
    Long,
}

impl Patience {
    fn limit(self) -> Duration {
        Duration::from_secs(if self == Patience::Short { 2 } else { 30 })
    }
}

/// The settings and the memory of the engine's lookups in one pass.
#[derive(Default)]
pub struct Fallback {
    /// Set by whoever has seen the containers.
    pub patience: Cell<Patience>,
    /// The place of the rationed digests.
    pub state: Option<StateDir>,
    /// True in a sync. A plan only reads the rationed digests.
    pub may_write: Cell<bool>,
    /// The tags whose rationed digests will not do if they are from before a time.
    pub not_before: RefCell<BTreeMap<Named, DateTime<Utc>>>,
    /// The registries that the engine is not asked about again, unless with more patience.
    failed: RefCell<BTreeMap<String, (Patience, LookupFailure)>>,
}

impl Clients<'_> {
    /// Asks the engine for the digest of an image, if it may know better than renew's own client.
    pub(super) fn ask_engine(
        &self,
        image: &Named,
        own_error: RegistryError,
    ) -> Result<Digest, LookupFailure> {
        let reach = self.registry().engine_reach(image);
        let is_final = matches!(
            own_error,
            RegistryError::NotFound(_)
                | RegistryError::RateLimited { .. }
                | RegistryError::Credentials(_)
        );
        // podman does not have this request.
        if is_final || reach == EngineReach::Nothing || self.info().is_none_or(|it| it.is_podman) {
            return Err(own_error.into());
        }
        let answer =
            if image.registry() == HUB { ask_rationed(self, image) } else { ask(self, image) };
        answer.map_err(|engine| combine(own_error, engine, reach))
    }

    /// Stores or drops the rationed digest of an image.
    pub(super) fn keep_rationed(&self, image: &Named, answer: Option<Answer>) {
        let Fallback { state, may_write, .. } = &self.fallback;
        if let Some(state) = state.as_ref().filter(|_| may_write.get() && image.registry() == HUB) {
            rationed_digests::set(state, &image.listed(), answer, self.clock.now());
        }
    }

    /// Ends the engine's back-off for a registry, or lengthens it if the engine found it `silent`.
    pub(super) fn record_engine_request(&self, registry: &str, silent: Option<&str>) {
        self.record_request(&backoff_name(registry), silent);
    }
}

/// Describes the failure of both clients.
fn combine(own: RegistryError, engine: LookupFailure, reach: EngineReach) -> LookupFailure {
    let was_denied = matches!(own, RegistryError::Denied { .. });
    let own = LookupFailure::from(own);
    let why = format!("{}; the engine fails too: {}", own.why, engine.why);
    match (own.kind, engine.kind, reach) {
        (Kind::Denied, Kind::Denied, _) | (Kind::Denied, Kind::NotFound, EngineReach::Partial) => {
            own
        }
        (_, Kind::Denied, EngineReach::Whole) if was_denied => LookupFailure { why, ..engine },
        (_, Kind::RateLimited, _) | (_, Kind::Denied | Kind::NotFound, EngineReach::Whole) => {
            engine
        }
        _ => LookupFailure { why, kind: Kind::Unanswered, ..own },
    }
}

/// Like [`ask`], but uses an earlier answer while the local image is the same. `--now` asks anew.
fn ask_rationed(clients: &Clients<'_>, image: &Named) -> Result<Digest, LookupFailure> {
    let local = clients.observed_image(&Reference::Named(image.clone())).ok().flatten();
    let (here, asked) = (local.map(|local| local.id.0), clients.clock.now());
    let state = clients.fallback.state.as_ref().filter(|_| !clients.urgency.ignores_windows);
    let kept = state.and_then(|state| rationed_digests::find(state, &image.listed(), asked));
    let not_before = clients.fallback.not_before.borrow().get(image).copied();
    let kept = kept.filter(|kept| kept.here == here && Some(kept.asked) >= not_before);
    if let Some(digest) = kept.and_then(|kept| Digest::parse(&kept.digest)) {
        return Ok(digest);
    }
    let digest = ask(clients, image)?;
    clients.keep_rationed(image, Some(Answer { digest: digest.to_string(), here, asked }));
    if patience(clients) == Patience::Long {
        // One lost request of renew's client must not cost a pull for each image behind it.
        clients.registry().probe_again(image.registry());
    }
    Ok(digest)
}

/// The engine has a back-off of its own: a registry may be too slow for renew's client only.
fn backoff_name(registry: &str) -> String {
    format!("{registry} through the engine")
}

/// Asks the engine, unless it has just failed at this registry or found it silent.
fn ask(clients: &Clients<'_>, image: &Named) -> Result<Digest, LookupFailure> {
    let (registry, failed) = (image.registry(), &clients.fallback.failed);
    if let Some((had, failure)) = failed.borrow().get(registry)
        && *had >= patience(clients)
    {
        return Err(failure.clone());
    }
    let name = backoff_name(registry);
    if let Some(silence) = clients.backoffs().into_iter().find(|it| it.registry == name) {
        return Err(unanswered(silence.why));
    }
    let pending = clients.shared.as_ref().map(|(shared, _)| shared.begin_lookup(registry));
    let most = if matches!(pending, Some(None)) { Patience::Short } else { Patience::Long };
    let (began, answer) = request_with_retries(clients, image, most);
    // The engine has time limits of its own, and reports them like any other error.
    let is_slow = clients.clock.monotonic().saturating_sub(began) >= REGISTRY_TIMEOUT;
    let failure = match answer {
        Ok(digest) => {
            pending.into_iter().flatten().for_each(|pending| pending.succeed());
            clients.record_engine_request(registry, None);
            return Ok(digest);
        }
        Err(failure) => failure,
    };
    let holds_for = match failure {
        PullFailure::Stalled(_) if !is_slow => Some(Patience::Short),
        PullFailure::Network(_) | PullFailure::RateLimited(_) => Some(Patience::Long),
        _ => None,
    };
    let failure = describe(failure, image);
    let is_silent = is_slow && failure.kind == Kind::Unanswered && !clients.cancel.is_set();
    if is_silent {
        clients.record_engine_request(registry, Some(&failure.why));
    }
    if let Some(patience) = if is_silent { Some(Patience::Long) } else { holds_for } {
        failed.borrow_mut().insert(registry.to_owned(), (patience, failure.clone()));
    }
    Err(failure)
}

/// Repeats a request that meets a rate limit, since the engine does not say how long that lasts.
/// Also returns the monotonic time at which the last request began.
fn request_with_retries(
    clients: &Clients<'_>,
    image: &Named,
    most: Patience,
) -> (Duration, Result<Digest, PullFailure>) {
    let mut pauses = RETRY_PAUSES.into_iter();
    loop {
        let began = clients.clock.monotonic();
        match (request(clients, image, most), pauses.next()) {
            (Err(PullFailure::RateLimited(_)), Some(pause)) => clients.clock.sleep(pause),
            (answer, _) => return (began, answer),
        }
    }
}

fn request(clients: &Clients<'_>, image: &Named, most: Patience) -> Result<Digest, PullFailure> {
    let other = |problem: Problem| PullFailure::Other(problem.message.clone());
    let auth = clients.pull_auth(image).map_err(other)?;
    let mut lookup = DigestLookup::start(clients.engine().map_err(other)?, image, auth.as_ref())?;
    let began = clients.clock.monotonic();
    loop {
        let limit = patience(clients).min(most).limit();
        match lookup.poll()? {
            Some(digest) => return Ok(digest),
            None if clients.cancel.is_set() => return Err(PullFailure::Cancelled),
            None if clients.clock.monotonic() >= began + limit => {
                return Err(PullFailure::Stalled(limit));
            }
            None => clients.clock.sleep(POLL_INTERVAL),
        }
    }
}

/// The patience of this moment: a container may fail during the wait.
fn patience(clients: &Clients<'_>) -> Patience {
    match clients.is_healing() || clients.fault.load(Ordering::SeqCst) {
        true => Patience::Short,
        false => clients.fallback.patience.get(),
    }
}

fn describe(failure: PullFailure, image: &Named) -> LookupFailure {
    let (registry, image) = (image.registry().to_owned(), image.to_string());
    match failure {
        PullFailure::NotFound(_) => RegistryError::NotFound(image).into(),
        PullFailure::Denied(why) => RegistryError::Denied { image, why, certain: true }.into(),
        PullFailure::RateLimited(_) => {
            RegistryError::RateLimited { registry, retry_after: None }.into()
        }
        PullFailure::Stalled(limit) => {
            unanswered(format!("no answer within {} s", limit.as_secs()))
        }
        PullFailure::Cancelled => unanswered("stopped on request".to_owned()),
        PullFailure::Engine(cause) => unanswered(cause.to_string()),
        PullFailure::Network(why)
        | PullFailure::OtherPlatform(why)
        | PullFailure::NoSpace(why)
        | PullFailure::Other(why) => unanswered(why),
    }
}

/// A failure of the engine for which the advice of renew's own error is given.
fn unanswered(why: String) -> LookupFailure {
    LookupFailure { why, resolution: "", kind: Kind::Unanswered }
}
