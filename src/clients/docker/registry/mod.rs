//! Asks registries for the digest of a tag, the size of a pull and the tags of a repository. Reads no
//! layers, and uses a HEAD request where that is enough.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::docker::credentials::Credentials;
use crate::docker::digest::Digest;
use crate::docker::engine::Platform;
use crate::docker::reference::Named;
use renew_base::sys::net::http::{Method, Request, Response};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};

pub mod auth;
pub mod challenge;
pub mod endpoint;
pub mod error;
mod exchange;
pub mod hosts;
pub mod manifest;
pub mod patience;
pub mod route;
pub mod tags;

pub use error::RegistryError;
pub use manifest::ImageManifest;
pub use route::RegistryConfig;
pub use tags::{ImageFacts, Presence};

use endpoint::{Endpoint, endpoints};
use error::Outage;
use exchange::{Exchange, Logins, Resource};
use manifest::{ACCEPTED, Manifest};
use patience::{Errand, Patience};
use route::Routes;

/// The folder in which docker keeps the certificates of private registries.
pub const CERTS_DIR: &str = "/etc/docker/certs.d";
/// The time limit of a probe: enough for one TLS handshake across the world.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pauses before a request that met a rate limit is repeated. Some registries (ghcr.io) refuse
/// single requests out of a bucket that all their clients share.
pub const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// The longest `Retry-After` that is waited for on the spot.
const SHORT_WAIT_MAX: Duration = Duration::from_secs(2);

const OBSOLETE: &str = "its manifest has the obsolete schema 1";

/// A short-lived client for registries. It caches routes and tokens without expiry, and replaces a
/// token only when it is refused.
pub struct RegistryClient {
    pub routes: Routes,
    credentials: Arc<dyn Credentials>,
    logins: Mutex<Logins>,
    /// Takes the place of the two fields below if no deployment waits for this client.
    patience: Option<Arc<Patience>>,
    /// The registries that this client does not ask again, with the reason.
    skipped: Mutex<BTreeMap<String, SkipReason>>,
    /// The results of the requests since the last [`RegistryClient::take_contacts`].
    contacts: Mutex<Vec<RegistryContact>>,
    mirrors: Vec<String>,
    /// The folder with the `hosts.toml` files, if the engine obeys them.
    hosts_dir: Option<PathBuf>,
}

/// The part of the way of a pull that the engine's lookup of a digest takes too. It knows no
/// `hosts.toml`, and in older engines only the first mirror that is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EngineReach {
    /// There is only the registry itself.
    Whole,
    /// A mirror may have what the engine does not find.
    Partial,
    /// Pulls go elsewhere.
    Nothing,
}

/// The result of one request, as far as it matters for back-off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryContact {
    /// The registry, or the mirror.
    pub registry: String,
    /// The error, if the request timed out.
    pub silent: Option<String>,
    /// The delay that the registry asked for, if any.
    pub retry_after: Option<Duration>,
}

/// The reason why a registry is not asked.
#[derive(Clone)]
enum SkipReason {
    /// It answered with a rate limit, and perhaps a delay.
    RateLimited(Option<Duration>),
    /// It was unreachable, and each further request would wait as long.
    Silent(String),
    /// It timed out earlier, and has not answered a probe since.
    Unprobed(String),
}

impl RegistryClient {
    /// A client that looks credentials up only when a registry asks for some.
    pub fn new(config: RegistryConfig, credentials: Arc<dyn Credentials>) -> RegistryClient {
        RegistryClient {
            mirrors: Vec::new(),
            hosts_dir: None,
            routes: Routes::new(config),
            credentials,
            logins: Mutex::default(),
            patience: None,
            skipped: Mutex::default(),
            contacts: Mutex::default(),
        }
    }

    /// Sets the URLs of the engine's mirrors of docker.io (`registry-mirrors`), in their order.
    #[must_use]
    pub fn with_mirrors(mut self, urls: &[String]) -> RegistryClient {
        self.mirrors = urls.to_vec();
        self.routes.set_mirrors(urls);
        self
    }

    /// Obeys the `hosts.toml` files below `dir`, as an engine with the containerd store does.
    #[must_use]
    pub fn with_hosts_in(self, dir: Option<PathBuf>) -> RegistryClient {
        RegistryClient { hosts_dir: dir, ..self }
    }

    /// Lets threads send side by side, and waits for a registry that refuses them.
    #[must_use]
    pub fn with_patience(self, patience: Arc<Patience>) -> RegistryClient {
        RegistryClient { patience: Some(patience), ..self }
    }

    /// Returns how much of the way to an image the engine's lookup covers.
    pub fn engine_reach(&self, name: &Named) -> EngineReach {
        let is_registry = |endpoint: &Endpoint| endpoint.name == name.registry();
        match self.endpoints(name).as_slice() {
            [only] if is_registry(only) => EngineReach::Whole,
            all if all.iter().any(is_registry) => EngineReach::Partial,
            _ => EngineReach::Nothing,
        }
    }

    fn endpoints(&self, name: &Named) -> Vec<Endpoint> {
        let usual = endpoints(name.registry(), &self.mirrors);
        match &self.hosts_dir {
            Some(dir) => hosts::endpoints(dir, name, usual),
            None => usual,
        }
    }

    /// Gives a registry that was unreachable a probe before its next request.
    pub fn probe_again(&self, registry: &str) {
        if let Some(reason) = locked(&self.skipped).get_mut(registry)
            && let SkipReason::Silent(why) = reason
        {
            *reason = SkipReason::Unprobed(std::mem::take(why));
        }
    }

    /// Skips a registry that timed out earlier. Requests to it fail with `why`.
    pub fn skip_silent(&self, registry: &str, why: &str) {
        locked(&self.skipped).insert(registry.to_owned(), SkipReason::Silent(why.to_owned()));
    }

    /// Like [`RegistryClient::skip_silent`], unless the registry answers one short probe.
    pub fn probe_first(&self, registry: &str, why: &str) {
        locked(&self.skipped).insert(registry.to_owned(), SkipReason::Unprobed(why.to_owned()));
    }

    /// Skips a registry or mirror that asked another client to wait for `wanted`.
    pub fn skip_rate_limited(&self, registry: &str, wanted: Duration) {
        locked(&self.skipped).insert(registry.to_owned(), SkipReason::RateLimited(Some(wanted)));
    }

    /// Returns the results of the requests since the last call.
    pub fn take_contacts(&self) -> Vec<RegistryContact> {
        std::mem::take(&mut locked(&self.contacts))
    }

    /// The digest behind a name: of the index if there is one, else of the manifest. This is what
    /// the engine lists in `RepoDigests` after a pull. Free of charge on docker.io.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub fn digest(&self, name: &Named) -> Result<Digest, RegistryError> {
        let answer = self.manifest(Method::Head, name)?;
        match answer.head.header("docker-content-digest") {
            Some(text) => Digest::parse(text.trim()).ok_or_else(|| {
                RegistryError::unexpected(name, "its Docker-Content-Digest is not a sha256 digest")
            }),
            // Old registries omit the header, so hash the content.
            None => Ok(Digest::of(&self.manifest(Method::Get, name)?.body)),
        }
    }

    /// Returns the bytes that a pull would download: the configuration and the compressed layers,
    /// without those of the local images `here`. A local image that the registry no longer knows is
    /// ignored. Counts as a pull on docker.io.
    ///
    /// # Errors
    /// See [`RegistryError`]; also an image that is not made for this platform.
    pub fn pull_size(
        &self,
        name: &Named,
        platform: &Platform,
        here: &[Named],
    ) -> Result<u64, RegistryError> {
        let wanted = self.image(name, platform)?;
        let here: Vec<_> =
            here.iter().filter_map(|local| self.image(local, platform).ok()).collect();
        Ok(wanted.bytes_beside(&here))
    }

    /// The manifest of the image for a platform.
    pub fn image(&self, name: &Named, platform: &Platform) -> Result<ImageManifest, RegistryError> {
        let digest = match self.parsed(name)? {
            Manifest::Image(image) => return Ok(image),
            Manifest::Obsolete => return Err(RegistryError::unexpected(name, OBSOLETE)),
            Manifest::Index(index) if index.suits_none(platform) => {
                let platform = format!("{}/{}", platform.os, platform.architecture);
                return Err(RegistryError::OtherPlatform { image: name.to_string(), platform });
            }
            Manifest::Index(index) => {
                index.digest_for(platform).map_err(|why| RegistryError::unexpected(name, &why))?
            }
        };
        match self.parsed(&name.at(&digest))? {
            Manifest::Image(image) => Ok(image),
            Manifest::Obsolete => Err(RegistryError::unexpected(name, OBSOLETE)),
            Manifest::Index(_) => Err(RegistryError::unexpected(name, "an index inside an index")),
        }
    }

    fn parsed(&self, name: &Named) -> Result<Manifest, RegistryError> {
        let answer = self.manifest(Method::Get, name)?;
        if let Some(wanted) = name.digest()
            && Digest::of(&answer.body) != *wanted
        {
            return Err(RegistryError::unexpected(name, "the content does not match the digest"));
        }
        Manifest::parse(&answer.body).map_err(|why| RegistryError::unexpected(name, &why))
    }

    fn manifest(&self, method: Method, name: &Named) -> Result<Response, RegistryError> {
        self.at_any_endpoint(name, Resource::Manifest, |endpoint| {
            let request = self.routes.request(method, &manifest_path(name, endpoint));
            ACCEPTED
                .into_iter()
                .fold(request, |request, media_type| request.header("Accept", media_type))
        })
    }

    /// Sends the `request` for each endpoint in turn until one delivers, as the engine does (moby
    /// `distribution/pull_v2.go`, `continueOnError`).
    fn at_any_endpoint(
        &self,
        name: &Named,
        resource: Resource,
        request: impl Fn(&Endpoint) -> Request,
    ) -> Result<Response, RegistryError> {
        let (endpoints, mut failed) = (self.endpoints(name), Vec::new());
        for endpoint in &endpoints {
            let pauses = self.pauses_at(endpoint, &endpoints);
            match self.send(&request(endpoint), &self.exchange(name, endpoint, resource), pauses) {
                Ok(answer) => return Ok(answer),
                Err(error) => failed.push(error),
            }
        }
        Err(RegistryError::combine(name, failed))
    }

    /// The pauses before a refused request is repeated. No mirror is waited for, since another of
    /// `all` endpoints can answer at once.
    fn pauses_at(&self, endpoint: &Endpoint, all: &[Endpoint]) -> &[Duration] {
        match &self.patience {
            _ if all.last() != Some(endpoint) => &[],
            Some(_) => &patience::PAUSES,
            None => &RETRY_PAUSES,
        }
    }

    fn exchange<'a>(
        &'a self,
        name: &'a Named,
        endpoint: &'a Endpoint,
        resource: Resource,
    ) -> Exchange<'a> {
        let (routes, credentials, logins) = (&self.routes, &*self.credentials, &self.logins);
        Exchange { routes, credentials, logins, name, endpoint, resource }
    }

    fn send(
        &self,
        request: &Request,
        exchange: &Exchange<'_>,
        pauses: &[Duration],
    ) -> Result<Response, RegistryError> {
        let Some(patience) = &self.patience else {
            return self.send_unless_skipped(request, exchange, pauses);
        };
        patience.run(&Errand {
            registry: &exchange.endpoint.name,
            resource: exchange.resource,
            pauses,
            send: &|| exchange.send(request),
            answers_probe: &|| self.answers_probe(exchange),
        })
    }

    /// Sends the request of a deployment. A short rate limit is waited out once for each of the
    /// `pauses`. After any other the endpoint is skipped, and so is one that is unreachable.
    fn send_unless_skipped(
        &self,
        request: &Request,
        exchange: &Exchange<'_>,
        pauses: &[Duration],
    ) -> Result<Response, RegistryError> {
        let registry = exchange.endpoint.name.clone();
        // Locked during the request, so that other threads wait for its result.
        let mut skipped = locked(&self.skipped);
        let answer = match skipped.get(&registry).cloned() {
            Some(SkipReason::RateLimited(retry_after)) => {
                return Err(RegistryError::RateLimited { registry, retry_after });
            }
            Some(SkipReason::Silent(why)) => {
                return Err(RegistryError::Unreachable { registry, why, outage: Outage::Down });
            }
            Some(SkipReason::Unprobed(why)) if !self.answers_probe(exchange) => {
                Err(RegistryError::Unreachable {
                    registry: registry.clone(),
                    why,
                    outage: Outage::Silent,
                })
            }
            Some(SkipReason::Unprobed(_)) | None => {
                skipped.remove(&registry);
                let mut answer = exchange.send(request);
                for pause in pauses {
                    let Err(RegistryError::RateLimited { retry_after, .. }) = answer else { break };
                    let wanted = retry_after.unwrap_or_default();
                    if wanted > SHORT_WAIT_MAX {
                        break;
                    }
                    SystemClock::default().sleep(wanted.max(*pause));
                    answer = exchange.send(request);
                }
                answer
            }
        };
        let mut contact =
            RegistryContact { registry: registry.clone(), silent: None, retry_after: None };
        match &answer {
            Err(RegistryError::RateLimited { retry_after, .. }) => {
                contact.retry_after = *retry_after;
                skipped.insert(registry, SkipReason::RateLimited(*retry_after));
            }
            Err(RegistryError::Unreachable { why, outage, .. }) => {
                contact.silent = (*outage == Outage::Silent).then(|| why.clone());
                skipped.insert(registry, SkipReason::Silent(why.clone()));
            }
            Ok(_) | Err(_) => {}
        }
        locked(&self.contacts).push(contact);
        answer
    }

    /// Returns true if an endpoint gives any answer at all to a request without credentials.
    fn answers_probe(&self, Exchange { name, endpoint, .. }: &Exchange<'_>) -> bool {
        let probe = Request::new(Method::Head, manifest_path(name, endpoint), PROBE_TIMEOUT);
        endpoint.send(&self.routes, &endpoint.site, &probe).is_ok()
    }
}

fn manifest_path(name: &Named, endpoint: &Endpoint) -> String {
    let Endpoint { api, query, .. } = endpoint;
    format!("{api}/{}/manifests/{}{query}", name.repository(), name.target())
}

#[cfg(test)]
#[cfg(feature = "tls")]
mod redirects;
#[cfg(test)]
mod tests;
