//! The cache that the passes of one process share: the answer of the remote, recent digests, and
//! registries that must not be asked.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use super::download::DownloadSlot;
use super::model_slots::ModelSlots;
use super::remote::RemoteRequests;
use crate::docker::digest::Digest;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::threads::mutex::locked;
use renew_core::state::Silences;

/// The age at which a digest is dropped, because no stack seems to use its tag any more.
const ANSWER_AGE_MAX: Duration = Duration::from_hours(24);

/// The time for which one timeout of a registry also answers for the other runs of a round.
const TIMEOUT_SHARED_FOR: Duration = Duration::from_secs(2);

/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// The results of fetches and registry requests that outlive a pass.
#[derive(Debug, Default)]
pub struct ProcessCache {
    pub(super) remote: Arc<RemoteRequests>,
    pub download: Arc<DownloadSlot>,
    /// The last output of each service's `env_command`.
    pub command_outputs: Mutex<BTreeMap<String, EnvOutput>>,
    /// The writable mounts in the working tree of each service that has no record yet.
    pub tree_mounts: Mutex<BTreeMap<String, TreeMounts>>,
    pub models: ModelSlots,
    pub run_requests: RunRequests,
    rate_limits: Mutex<BTreeMap<String, RateLimit>>,
    answers: Mutex<BTreeMap<String, CachedDigest>>,
    silences: Mutex<Silences>,
    /// The monotonic time at which each registry last timed out.
    timeouts: Mutex<BTreeMap<String, Duration>>,
    /// The registries that have answered the engine's last lookup, or are being tried.
    through_engine: Mutex<BTreeMap<String, Reached>>,
}

/// The writable mounts of a service's stacks as they are checked out.
#[derive(Debug, Clone)]
pub struct TreeMounts {
    /// The monotonic time at which compose has read them.
    pub at: Duration,
    /// The service's stacks and profiles at that time.
    pub selection: (Vec<Vec<PathBuf>>, Vec<String>),
    /// The files that compose may have read.
    pub inputs: Vec<(PathBuf, Stamp)>,
    pub sources: Vec<PathBuf>,
}

/// The way in which a run asks the daemon's scheduler for the run of a service.
#[derive(Default)]
pub struct RunRequests(pub OnceLock<Box<AskForRun>>);

type AskForRun = dyn Fn(&str) + Send + Sync;

impl fmt::Debug for RunRequests {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("RunRequests")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reached {
    NotYet,
    Lately,
}

/// A lookup through the engine that may take long. It counts as failed unless it succeeds.
pub(super) struct PendingLookup<'c> {
    cache: &'c ProcessCache,
    registry: &'c str,
    result: Option<Reached>,
}

impl PendingLookup<'_> {
    /// Ends it with an answer of the registry.
    pub(super) fn succeed(mut self) {
        self.result = Some(Reached::Lately);
    }
}

impl Drop for PendingLookup<'_> {
    fn drop(&mut self) {
        let mut all = locked(&self.cache.through_engine);
        all.remove(self.registry);
        all.extend(self.result.map(|result| (self.registry.to_owned(), result)));
    }
}

#[derive(Debug)]
struct CachedDigest {
    digest: Digest,
    local_id: Option<String>,
    asked: Duration,
}

/// What an `env_command` has printed.
#[derive(Clone)]
pub struct EnvOutput {
    pub command: Vec<String>,
    /// The newest commit that it is known to hold for.
    pub commit: String,
    /// The hash of the output with which the stack had last been resolved, at the last use of this one.
    pub resolved_with: Option<String>,
    /// The monotonic time at which the command began.
    pub asked: Duration,
    pub text: Vec<u8>,
}

/// Leaves out the secrets.
impl fmt::Debug for EnvOutput {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("EnvOutput").finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct RateLimit {
    until: Duration,
    wanted: Duration,
}

impl ProcessCache {
    /// Returns the digest of a tag, if it was requested less than `every` ago. If the id of the
    /// local image has changed, somebody pulled, and the digest is stale.
    pub fn digest(
        &self,
        image: &str,
        local_id: Option<&str>,
        now: Duration,
        every: Duration,
    ) -> Option<Digest> {
        let answers = locked(&self.answers);
        let answer = answers.get(image).filter(|answer| answer.local_id.as_deref() == local_id)?;
        (now.saturating_sub(answer.asked) < every).then(|| answer.digest.clone())
    }

    /// Stores the digest of a tag, from a request that began at `now`.
    pub fn store_digest(
        &self,
        image: String,
        local_id: Option<&str>,
        now: Duration,
        digest: Digest,
    ) {
        let mut answers = locked(&self.answers);
        // A slow answer must not replace a newer one from another run.
        if answers.get(&image).is_some_and(|known| known.asked > now) {
            return;
        }
        answers.retain(|_, known| now.saturating_sub(known.asked) < ANSWER_AGE_MAX);
        answers.insert(
            image,
            CachedDigest { digest, local_id: local_id.map(str::to_owned), asked: now },
        );
    }

    /// Drops the digest of a tag that was pulled, since it may belong to an older image.
    pub fn forget_digest(&self, image: &str) {
        locked(&self.answers).remove(image);
    }

    /// Gives access to the list of registries that timed out.
    pub fn with_silences<T>(&self, access: impl FnOnce(&mut Silences) -> T) -> T {
        access(&mut locked(&self.silences))
    }

    /// Permits a long wait for the engine, unless another run is just finding out whether the
    /// registry answers it at all: a silent one must not occupy every worker.
    pub(super) fn begin_lookup<'c>(&'c self, registry: &'c str) -> Option<PendingLookup<'c>> {
        let mut all = locked(&self.through_engine);
        if all.get(registry) == Some(&Reached::NotYet) {
            return None;
        }
        all.entry(registry.to_owned()).or_insert(Reached::NotYet);
        Some(PendingLookup { cache: self, registry, result: None })
    }

    /// Records that a registry timed out at the monotonic time `now`.
    pub fn note_timeout(&self, registry: &str, now: Duration) {
        locked(&self.timeouts).insert(registry.to_owned(), now);
    }

    /// Returns true if a registry timed out a moment before `now`.
    pub fn has_just_timed_out(&self, registry: &str, now: Duration) -> bool {
        locked(&self.timeouts).get(registry).is_some_and(|at| now < *at + TIMEOUT_SHARED_FOR)
    }

    /// Records that a registry or mirror asked for a delay from the monotonic time `now`
    /// (`Retry-After`, RFC 9110, section 10.2.3).
    pub fn note_rate_limit(&self, registry: &str, now: Duration, wanted: Duration) {
        let until = now + wanted.min(RETRY_AFTER_MAX);
        locked(&self.rate_limits).insert(registry.to_owned(), RateLimit { until, wanted });
    }

    /// Lists the registries and mirrors whose delay is not over, with the delay they asked for.
    pub fn rate_limited(&self, now: Duration) -> Vec<(String, Duration)> {
        let rate_limits = locked(&self.rate_limits);
        let lasting = rate_limits.iter().filter(|(_, rest)| now < rest.until);
        lasting.map(|(registry, rest)| (registry.clone(), rest.wanted)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::ProcessCache;
    use crate::docker::digest::Digest;

    #[test]
    fn an_answer_holds_for_its_time_and_for_the_image_that_was_here() {
        let s = Duration::from_secs;
        let shared = ProcessCache::default();
        let digest = Digest::parse(&format!("sha256:{}", "a".repeat(64))).unwrap();
        let ask = |local_id, now| shared.digest("r/web:1", local_id, s(now), s(600));
        assert_eq!(ask(Some("i1"), 0), None);
        shared.store_digest("r/web:1".to_owned(), Some("i1"), s(10), digest.clone());
        assert_eq!(ask(Some("i1"), 609), Some(digest.clone()));
        assert_eq!(ask(Some("i1"), 610), None, "its time is over");
        assert_eq!(ask(Some("i2"), 11), None, "somebody has pulled");
        assert_eq!(ask(None, 11), None);
        assert_eq!(shared.digest("r/web:1", Some("i1"), s(10), s(0)), None, "every time");
        shared.store_digest("r/web:1".to_owned(), Some("i2"), s(9), digest.clone());
        assert_eq!(ask(Some("i1"), 11), Some(digest.clone()), "that one was long on its way");
        shared.forget_digest("r/web:1");
        assert_eq!(ask(Some("i1"), 11), None);
        shared.store_digest("r/web:1".to_owned(), Some("i1"), s(10), digest.clone());
        shared.store_digest("r/db:1".to_owned(), None, s(10 + 24 * 3600), digest);
        assert_eq!(ask(Some("i1"), 11), None, "forgotten");
    }

    #[test]
    fn one_run_waits_for_a_registry_until_it_has_answered_the_engine() {
        let shared = ProcessCache::default();
        let first = shared.begin_lookup("r").unwrap();
        assert!(shared.begin_lookup("r").is_none() && shared.begin_lookup("other").is_some());
        drop(first);
        shared.begin_lookup("r").unwrap().succeed();
        let both = [shared.begin_lookup("r"), shared.begin_lookup("r")];
        assert!(both.iter().all(Option::is_some));
    }

    #[test]
    fn retry_after_is_honoured_for_at_most_an_hour() {
        let s = Duration::from_secs;
        let shared = ProcessCache::default();
        assert_eq!(shared.rate_limited(s(0)), []);
        shared.note_rate_limit("r", s(10), s(300));
        assert_eq!(shared.rate_limited(s(309)), [("r".to_owned(), s(300))]);
        assert_eq!(shared.rate_limited(s(310)), []);
        shared.note_rate_limit("r", s(400), s(1 << 40));
        assert_eq!(shared.rate_limited(s(400 + 3600)), []);
    }
}
