//! The registry requests of a pass. Each image is requested once, or not at all if the process
//! cache has a recent answer.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::{Clients, LookupFailure, LookupFailureKind};
use crate::docker::credentials::{Credentials, Keychain, RegistryAuth};
use crate::docker::digest::Digest;
use crate::docker::engine::{Info, PullError, PullFailure};
use crate::docker::reference::{Named, Reference};
use crate::docker::registry::{CERTS_DIR, RegistryClient, RegistryConfig, RegistryError};
use renew_base::problem::Problem;
use renew_base::sys;
use renew_base::sys::net::http::SYSTEM_ROOTS;
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::state::{Silence, Silences};

/// The time limit of a registry request. A longer one would delay healing in the same run. A slower
/// registry is left to the engine for a while.
pub(super) const REGISTRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The number of local images of a repository that are searched for reusable layers.
pub const NEIGHBOURS_MAX: usize = 4;

/// The client that a registry has answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asker {
    Renew,
    Engine,
}

impl Clients<'_> {
    /// Returns the digest of a tag, requested once in a pass. An answer in the process cache is
    /// used if it is younger than `every`, unless an operator triggered the run; healing uses one
    /// of any age.
    ///
    /// # Errors
    /// Fails if the registry gives no digest.
    pub fn registry_digest(
        &self,
        image: &Named,
        local_id: Option<&str>,
        every: Duration,
    ) -> Result<Digest, LookupFailure> {
        if let Some(known) = self.digests.borrow().get(image) {
            return known.clone();
        }
        let shared = self.shared.as_ref().filter(|_| self.trigger != Trigger::Wanted.name());
        let now = self.clock.monotonic();
        let every = if self.is_healing() { Duration::MAX } else { every };
        let known =
            shared.and_then(|(shared, _)| shared.digest(&image.to_string(), local_id, now, every));
        let answer = match (known, self.round.engine_poll()) {
            (Some(digest), _) => Ok(digest),
            // A `renew sync` that heals before its splay has no cache, and must not ask either.
            (None, _) if self.is_healing() && self.shared.is_none() => Err(LookupFailure {
                why: "it is asked after the splay".to_owned(),
                resolution: "wait",
                kind: LookupFailureKind::Unanswered,
            }),
            (None, Some(poll)) => {
                poll.digest(image, local_id, || self.ask_for_digest(image, local_id))
            }
            (None, None) => self.ask_for_digest(image, local_id),
        };
        if let Err(unknown) = &answer {
            log::debug!("cannot ask the registry for {image}: {}", unknown.why);
        }
        self.digests.borrow_mut().insert(image.clone(), answer.clone());
        answer
    }

    /// Forgets the digest of a tag that was pulled. One from the process cache may be much older.
    pub fn note_pull(&self, image: &str) {
        let Ok(Reference::Named(named)) = Reference::parse(image) else { return };
        self.keep_rationed(&named, None);
        if !self.digests.borrow().contains_key(&named) {
            self.just_pulled.borrow_mut().push(named.clone());
        }
        if let Some((shared, _)) = &self.shared {
            shared.forget_digest(&named.to_string());
            self.digests.borrow_mut().remove(&named);
        }
    }

    /// Returns true once after the pull of a missing image. Asking the registry about it can wait
    /// until its containers run.
    pub fn take_just_pulled(&self, image: &Named) -> bool {
        self.just_pulled.borrow_mut().extract_if(.., |pulled| pulled == image).count() > 0
    }

    /// Asks a registry and its mirrors, and shares the answer.
    fn ask_for_digest(
        &self,
        image: &Named,
        local_id: Option<&str>,
    ) -> Result<Digest, LookupFailure> {
        let now = self.clock.monotonic();
        let answer = self.request_digest(image);
        if let (Some((shared, _)), Ok(digest)) = (&self.shared, &answer) {
            shared.store_digest(image.to_string(), local_id, now, digest.clone());
        }
        answer
    }

    /// Returns true if the registry answers for an image now.
    pub fn registry_lists(&self, image: &str) -> bool {
        let Ok(Reference::Named(named)) = Reference::parse(image) else { return false };
        self.pull_auth(&named).is_ok() && self.request_digest(&named).is_ok()
    }

    /// Finds out which client gets the digest of an image.
    pub fn asker_for(&self, image: &Named) -> Result<Asker, LookupFailure> {
        let Err(own) = self.own_request(image) else { return Ok(Asker::Renew) };
        self.ask_engine(image, own).map(|_| Asker::Engine)
    }

    /// Asks with renew's client, and then through the engine. Only the latter counts as a pull on
    /// docker.io, and is rationed.
    fn request_digest(&self, image: &Named) -> Result<Digest, LookupFailure> {
        self.own_request(image).or_else(|own| self.ask_engine(image, own))
    }

    fn own_request(&self, image: &Named) -> Result<Digest, RegistryError> {
        let asked = self.clock.monotonic();
        let answer = self.registry().digest(image);
        self.record_contacts(asked);
        if let Ok(_) | Err(RegistryError::NotFound(_)) = answer {
            self.record_engine_request(image.registry(), None);
        }
        answer
    }

    /// Returns the error of this pass's request for an image's digest, if it failed.
    pub fn lookup_failure(&self, image: &str) -> Option<LookupFailure> {
        let reference = Reference::parse(image).ok()?;
        self.digests.borrow().get(reference.named()?)?.clone().err()
    }

    /// Sets the registries that timed out in earlier passes.
    pub fn remember_silence(&self, silences: Silences) {
        self.silences.replace(silences);
    }

    /// Returns the registries that timed out, to be stored for a later process. Returns `None` if
    /// the process cache keeps them.
    pub fn silence(&self) -> Option<Silences> {
        self.shared.is_none().then(|| self.silences.borrow().clone())
    }

    fn with_silences<T>(&self, access: impl FnOnce(&mut Silences) -> T) -> T {
        match &self.shared {
            Some((shared, _)) => shared.with_silences(access),
            None => access(&mut self.silences.borrow_mut()),
        }
    }

    /// The back-offs that this pass respects. One that an operator triggered tries again.
    pub(super) fn backoffs(&self) -> Vec<Silence> {
        if self.trigger == Trigger::Wanted.name() || self.urgency.skips_backoff() {
            return Vec::new();
        }
        self.with_silences(|all| all.resting(self.clock.now()).cloned().collect())
    }

    /// Ends the back-off of a registry, or lengthens it after a timeout with this message.
    pub(super) fn record_request(&self, registry: &str, silent: Option<&str>) {
        let now = self.clock.now();
        self.with_silences(|all| {
            // A probe during the back-off is no try, so it can only end it.
            let was_probe = all.resting(now).any(|known| known.registry == registry);
            if !was_probe || silent.is_none() {
                all.record_request(registry, silent, now);
            }
        });
    }

    /// Records the timeouts and rate limits of requests that began at `asked`.
    fn record_contacts(&self, asked: Duration) {
        for contact in self.registry().take_contacts() {
            self.record_request(&contact.registry, contact.silent.as_deref());
            if let (Some((shared, _)), Some(_)) = (&self.shared, &contact.silent) {
                shared.note_timeout(&contact.registry, self.clock.monotonic());
            }
            if let (Some((shared, _)), Some(wanted)) = (&self.shared, contact.retry_after) {
                shared.note_rate_limit(&contact.registry, asked, wanted);
            }
        }
    }

    /// Returns the problem that a pull is certain to meet: a missing image or denied access. With
    /// `None` the pull may still fail.
    pub fn refusal(&self, image: &str) -> Option<Problem> {
        let reference = Reference::parse(image).ok()?;
        let named = reference.named()?;
        if let Err(problem) = self.pull_auth(named) {
            return Some(problem);
        }
        let own = self.own_request(named).err()?;
        let why = match &own {
            RegistryError::NotFound(_) => String::new(),
            RegistryError::Denied { why, certain: true, .. } => why.clone(),
            _ => return None,
        };
        let failure = match self.ask_engine(named, own).err()?.kind {
            LookupFailureKind::NotFound => PullFailure::NotFound("404".to_owned()),
            LookupFailureKind::Denied => PullFailure::Denied(why),
            LookupFailureKind::RateLimited | LookupFailureKind::Unanswered => return None,
        };
        Some(PullError { reference: named.to_string(), failure }.into())
    }

    /// Returns a problem if the registry has the image only for other processors. Requests its
    /// size, which counts as a pull on docker.io.
    pub fn other_platform(&self, image: &str) -> Option<Problem> {
        let None = self.pull_size(image) else { return None };
        let failure = match self.sizes.borrow().get(image)? {
            Err(error @ RegistryError::OtherPlatform { .. }) => {
                PullFailure::OtherPlatform(error.to_string())
            }
            Ok(_) | Err(_) => return None,
        };
        Some(PullError { reference: image.to_owned(), failure }.into())
    }

    /// Returns the compressed size of an image, if the registry reports it. Requested once in a
    /// pass.
    pub fn pull_size(&self, image: &str) -> Option<u64> {
        if let Some(known) = self.sizes.borrow().get(image) {
            return known.as_ref().ok().copied();
        }
        let reference = Reference::parse(image).ok()?;
        let platform = &self.info()?.platform;
        let size = self.registry().pull_size(reference.named()?, platform, &[]);
        let bytes = size.as_ref().ok().copied();
        self.sizes.borrow_mut().insert(image.to_owned(), size);
        bytes
    }

    pub fn registry(&self) -> &RegistryClient {
        let client = self.registry.get_or_init(|| self.new_registry_client());
        if let Some((shared, _)) = &self.shared {
            // Another run may have met a rate limit a moment ago.
            for (registry, wanted) in shared.rate_limited(self.clock.monotonic()) {
                client.skip_rate_limited(&registry, wanted);
            }
        }
        client
    }

    /// A client that knows of no back-off, and whose requests cause none for the others.
    pub fn registry_apart(&self, timeout: Duration) -> RegistryClient {
        let info = self.info();
        let insecure = info.map(|info| info.insecure_registries.clone());
        let hosts_dir = info.is_some_and(Info::containerd_store).then(|| certs_dir(info));
        let config = RegistryConfig {
            insecure: insecure.unwrap_or_default(),
            certs_dir: certs_dir(info),
            system_roots: PathBuf::from(SYSTEM_ROOTS),
            timeout,
        };
        let client =
            RegistryClient::new(config, Arc::new(self.keychain())).with_hosts_in(hosts_dir);
        client.with_mirrors(info.map_or(&[], |info| info.mirrors.as_slice()))
    }

    fn new_registry_client(&self) -> RegistryClient {
        let client = self.registry_apart(REGISTRY_TIMEOUT);
        for silent in self.backoffs() {
            if self.may_probe(&silent.registry) {
                client.probe_first(&silent.registry, &silent.why);
            } else {
                client.skip_silent(&silent.registry, &silent.why);
            }
        }
        client
    }

    /// Returns true unless a container waits to be healed, or another run has just waited for this
    /// registry in vain.
    fn may_probe(&self, registry: &str) -> bool {
        let Some((shared, _)) = &self.shared else { return true };
        !self.is_healing() && !shared.has_just_timed_out(registry, self.clock.monotonic())
    }

    fn keychain(&self) -> Keychain {
        Keychain {
            config_dir: self.place.config_dir.clone(),
            auth_config: self.place.auth_config.clone(),
            helper_env: self.place.helper_env.clone(),
            exec: Arc::clone(&self.exec),
        }
    }

    /// Returns the credentials with which the engine pulls an image.
    ///
    /// # Errors
    /// Fails if docker's own configuration or a credential helper fails.
    pub fn pull_auth(&self, image: &Named) -> Result<Option<RegistryAuth>, Problem> {
        Ok(self.keychain().find(image.registry())?)
    }
}

/// The engine's folder of settings for registries. A rootless one has it among those of its user,
/// who is also renew's (moby `registry.CertsDir`).
fn certs_dir(info: Option<&Info>) -> PathBuf {
    if !info.is_some_and(|info| info.is_rootless && !info.is_podman) {
        return PathBuf::from(CERTS_DIR);
    }
    let named = sys::env::var("XDG_CONFIG_HOME").filter(|dir| !dir.is_empty());
    named
        .map_or_else(|| sys::disk::trust::home().join(".config"), PathBuf::from)
        .join("docker/certs.d")
}

#[cfg(test)]
mod tests;
