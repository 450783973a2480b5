//! The registries as a pass sees them: each distinct image is asked for once, and not at all where
//! another run of the same process was told not long ago.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::Clients;
use crate::decide::scheduler::Trigger;
use crate::docker::credentials::{Credentials, Keychain, RegistryAuth};
use crate::docker::digest::Digest;
use crate::docker::engine::{PullError, PullFailure};
use crate::docker::reference::{Named, Reference};
use crate::docker::registry::{CERTS_DIR, RegistryClient, RegistryConfig, RegistryError};
use crate::problem::Problem;
use crate::state::Silences;
use crate::sys::http::SYSTEM_ROOTS;

/// How long a registry has for an answer. A larger one would delay every service that is healed in the same
/// run; who is slower than that is left alone for a while.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(3);

/// Why it is not known what a tag means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookupFailure {
    /// What happened.
    pub why: String,
    /// What a person can do about it.
    pub resolution: &'static str,
}

impl From<RegistryError> for LookupFailure {
    fn from(error: RegistryError) -> LookupFailure {
        LookupFailure { why: error.to_string(), resolution: error.way_out() }
    }
}

/// So many images of one repository are looked at for layers that need not come again.
const NEIGHBOURS_MAX: usize = 4;

impl Clients<'_> {
    /// The digest behind a tag, asked for once a pass, and among runs that share what they learn once
    /// `every` so often, unless somebody asked for the run. `here` is the id of the image that has the
    /// tag on this host.
    ///
    /// # Errors
    /// Why it could not be learned, in words.
    pub fn registry_digest(
        &self,
        image: &Named,
        here: Option<&str>,
        every: Duration,
    ) -> Result<Digest, LookupFailure> {
        if let Some(known) = self.digests.borrow().get(image) {
            return known.clone();
        }
        let shared = self.shared.as_ref().filter(|_| self.trigger != Trigger::Wanted.name());
        let now = self.clock.monotonic();
        let known =
            shared.and_then(|(shared, _)| shared.answer(&image.to_string(), here, now, every));
        let answer = match known {
            Some(digest) => Ok(digest),
            None => self.ask_for_digest(image, here).map_err(LookupFailure::from),
        };
        if let Err(unknown) = &answer {
            log::debug!("cannot ask the registry for {image}: {}", unknown.why);
        }
        self.digests.borrow_mut().insert(image.clone(), answer.clone());
        answer
    }

    /// An image was pulled. What is known of its tag may be from long before that, where runs share
    /// what they learn.
    pub fn note_pull(&self, image: &str) {
        let named = Reference::parse(image).ok().and_then(|image| image.named().cloned());
        if let (Some(named), Some((shared, _))) = (named, &self.shared) {
            shared.forget_answer(&named.to_string());
            self.digests.borrow_mut().remove(&named);
        }
    }

    /// Asks a registry and its mirrors, but for those that want to be left alone.
    fn ask_for_digest(&self, image: &Named, here: Option<&str>) -> Result<Digest, RegistryError> {
        let now = self.clock.monotonic();
        let answer = self.registry().digest(image);
        self.take_down_heard(now);
        if let (Some((shared, _)), Ok(digest)) = (&self.shared, &answer) {
            shared.answered(image.to_string(), here, now, digest.clone());
        }
        answer
    }

    /// Why it is not known what an image means, if it was asked for in vain.
    #[must_use]
    pub fn lookup_failure(&self, image: &str) -> Option<LookupFailure> {
        let reference = Reference::parse(image).ok()?;
        self.digests.borrow().get(reference.named()?)?.clone().err()
    }

    /// Takes over which registries were silent in earlier passes.
    pub fn remember_silence(&self, silences: Silences) {
        self.silences.replace(silences);
    }

    /// Which registries are silent, for a later pass in another process. Runs that share what they learn
    /// need nothing written down.
    #[must_use]
    pub fn silence(&self) -> Option<Silences> {
        self.shared.is_none().then(|| self.silences.borrow().clone())
    }

    fn of_silences<T>(&self, look: impl FnOnce(&mut Silences) -> T) -> T {
        match &self.shared {
            Some((shared, _)) => shared.of_silences(look),
            None => look(&mut self.silences.borrow_mut()),
        }
    }

    /// Takes down who was silent and who wants to be left alone, from questions that began at `asked`.
    fn take_down_heard(&self, asked: Duration) {
        let now = self.clock.now();
        for heard in self.registry().heard() {
            self.of_silences(|all| all.heard(&heard.registry, heard.silent.as_deref(), now));
            if let (Some((shared, _)), Some(wanted)) = (&self.shared, heard.rest) {
                shared.rest(&heard.registry, asked, wanted);
            }
        }
    }

    /// Why the registry of an image would not give it, as a pull would find out. Where it does not say so,
    /// the pull has to be tried. Free of charge on docker.io.
    #[must_use]
    pub fn refusal(&self, image: &str) -> Option<Problem> {
        let reference = Reference::parse(image).ok()?;
        let named = reference.named()?;
        if let Err(problem) = self.pull_auth(named) {
            return Some(problem);
        }
        let asked = self.clock.monotonic();
        let answer = self.registry().digest(named);
        self.take_down_heard(asked);
        let failure = match answer {
            Err(RegistryError::NotFound(_)) => PullFailure::NotFound("404".to_owned()),
            Err(RegistryError::Denied { why, certain: true, .. }) => PullFailure::Denied(why),
            Ok(_) | Err(_) => return None,
        };
        Some(PullError { reference: named.to_string(), failure }.into())
    }

    /// That an image is not made for this host's processor, as far as its registry tells. Asks for its size,
    /// which counts as a pull on docker.io.
    #[must_use]
    pub fn other_platform(&self, image: &str) -> Option<Problem> {
        let None = self.pull_size(image) else { return None };
        let failure = PullFailure::OtherPlatform(self.unfit.borrow().get(image)?.clone());
        Some(PullError { reference: image.to_owned(), failure }.into())
    }

    /// The compressed size of an image, if the registry tells; asked for once a pass.
    #[must_use]
    pub fn pull_size(&self, image: &str) -> Option<u64> {
        if let Some(known) = self.sizes.borrow().get(image) {
            return *known;
        }
        let reference = Reference::parse(image).ok()?;
        let platform = &self.info()?.platform;
        let size = self.registry().pull_size(reference.named()?, platform);
        if let Err(error @ RegistryError::OtherPlatform { .. }) = &size {
            self.unfit.borrow_mut().insert(image.to_owned(), error.to_string());
        }
        let size = size.ok();
        self.sizes.borrow_mut().insert(image.to_owned(), size);
        size
    }

    /// The same without the layers that images of the same repository have here already.
    #[must_use]
    pub fn missing_size(&self, image: &str) -> Option<u64> {
        let reference = Reference::parse(image).ok()?;
        let platform = &self.info()?.platform;
        let mut here = self.engine().ok()?.digests_of(reference.named()?).ok()?;
        here.truncate(NEIGHBOURS_MAX);
        self.registry().pull_size_beside(reference.named()?, platform, &here).ok()
    }

    fn registry(&self) -> &RegistryClient {
        let client = self.registry.get_or_init(|| self.call_registries());
        if let Some((shared, _)) = &self.shared {
            // Another run may have been told so a moment ago.
            let resting = shared.resting(self.clock.monotonic()).into_iter();
            resting.for_each(|(registry, wanted)| client.let_rest(&registry, wanted));
        }
        client
    }

    fn call_registries(&self) -> RegistryClient {
        let info = self.info();
        let insecure = info.map(|info| info.insecure_registries.clone());
        let config = RegistryConfig {
            insecure: insecure.unwrap_or_default(),
            certs_dir: PathBuf::from(CERTS_DIR),
            system_roots: PathBuf::from(SYSTEM_ROOTS),
            timeout: REGISTRY_TIMEOUT,
        };
        let client = RegistryClient::new(config, Arc::new(self.keychain()));
        let client = client.with_mirrors(info.map_or(&[], |info| info.mirrors.as_slice()));
        // Somebody who asks for a run wants to know.
        if self.trigger != Trigger::Wanted.name() {
            let now = self.clock.now();
            self.of_silences(|all| {
                all.resting(now).for_each(|one| client.leave_alone(&one.registry, &one.why));
            });
        }
        client
    }

    fn keychain(&self) -> Keychain {
        Keychain {
            config_dir: self.place.config_dir.clone(),
            auth_config: self.place.auth_config.clone(),
            helper_env: self.place.helper_env.clone(),
            exec: Arc::clone(&self.exec),
        }
    }

    /// What the engine needs to pull from the registry of an image.
    ///
    /// # Errors
    /// When docker's own configuration or a credential helper fails.
    pub fn pull_auth(&self, image: &Named) -> Result<Option<RegistryAuth>, Problem> {
        Ok(self.keychain().find(image.registry())?)
    }
}

#[cfg(test)]
mod tests;
