//! Picks the *winners* among the successors of a tag: the newest that exist for the platform, are released
//! and are not stale.
//! A stale tag, such as qBittorrent's `20.04.1`, has a great number and was built long ago.
//!
//! That takes manifests, and each of them counts as a pull on Docker Hub. So one check fetches only a few
//! there, and remembers them for the next. A winner that it could not look at is *unconfirmed*.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Datelike, TimeDelta, Utc};

use super::pins::Pin;
use renew_base::sys::threads::mutex::locked;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Engine, Platform};
use renew_clients::docker::reference::{HUB, Named, Reference};
use renew_clients::docker::registry::patience::{Patience, REST_MAX};
use renew_clients::docker::registry::{ImageFacts, Presence, RegistryClient};
use renew_core::decide::tag_order::Candidates;
use renew_core::decide::version::Claims;
use renew_core::state::StateDir;
use renew_core::state::outdated::{RegistryMemory, SeenImage, TagEntry, TagState};

/// No run waits for these requests, and a page can be large.
const TIMEOUT: Duration = Duration::from_secs(30);
const HUB_MANIFESTS_MAX: usize = 10;
/// A successor that was built this much before git's image is stale.
const STALE_AFTER: TimeDelta = TimeDelta::days(365);
/// An earlier date is made up, as 1970 and 1980 are in reproducible builds.
const FIRST_YEAR: i32 = 2010;
const REMEMBERED_FOR: TimeDelta = TimeDelta::days(180);
/// The image for a platform may be pushed later than its tag, and a release replaces its beta.
const ABSENCE_REMEMBERED_FOR: TimeDelta = TimeDelta::days(6);

/// The requests of one check, which several threads make.
pub struct Inquiry {
    pub registry: RegistryClient,
    patience: Arc<Patience>,
    engine: Option<Engine>,
    platform: Platform,
    began: DateTime<Utc>,
    stored: RegistryMemory,
    /// The answers that count for this check, or why there is none, by image and platform.
    seen: Mutex<BTreeMap<String, Result<SeenImage, String>>>,
    n_hub_manifests: AtomicUsize,
}

struct Winner<'p> {
    tag: &'p str,
    why_unconfirmed: Option<String>,
    releases: Option<String>,
}

impl Inquiry {
    pub fn begin(clients: &Clients<'_>, state: &StateDir) -> Inquiry {
        let (stored, began) = (RegistryMemory::of(state), clients.clock.now());
        let fresh = stored.images.iter().filter(|(_, it)| {
            began - it.at < if it.exists { REMEMBERED_FOR } else { ABSENCE_REMEMBERED_FOR }
        });
        let seen = Mutex::new(fresh.map(|(key, it)| (key.clone(), Ok(it.clone()))).collect());
        let rests = stored.resting_until.iter().filter_map(|(name, until)| {
            Some((name.clone(), (*until - began).to_std().ok().filter(|it| *it <= REST_MAX)?))
        });
        let patience = Arc::new(Patience::new(clients.cancel.clone(), rests));
        let registry = clients.registry_apart(TIMEOUT).with_patience(Arc::clone(&patience));
        let engine = clients.engine().ok().cloned();
        let architecture =
            engine.as_ref().and_then(|it| it.architecture().ok()).unwrap_or_default();
        let platform = clients.info().map(|info| info.platform.of_engine(&architecture));
        let platform =
            platform.unwrap_or_else(|| Platform::from_machine("linux", std::env::consts::ARCH));
        let n_hub_manifests = AtomicUsize::new(0);
        Inquiry { registry, patience, engine, platform, began, stored, seen, n_hub_manifests }
    }

    /// Stores what the next check need not ask, and whom it must not.
    pub fn remember(self, state: &StateDir, now: DateTime<Utc>) {
        let mut memory = RegistryMemory::default();
        let rests = self.patience.rests().into_iter();
        memory.resting_until.extend(rests.map(|(name, rest)| (name, now + rest)));
        let is_of_hub = |key: &str| {
            let image = Reference::parse(key.split(' ').next().unwrap_or_default());
            image.is_ok_and(|it| it.named().is_some_and(|it| it.registry() == HUB))
        };
        let seen = std::mem::take(&mut *locked(&self.seen)).into_iter();
        let of_hub = seen.filter(|(key, _)| is_of_hub(key));
        memory.images.extend(of_hub.filter_map(|(key, answer)| Some((key, answer.ok()?))));
        if memory != self.stored
            && let Err(problem) = memory.store(state)
        {
            log::warn!("the next check has to ask the registries again: {problem}");
        }
    }

    /// Completes the `entry` of a `pin` that has seen the whole list of its repository.
    pub fn judge(&self, pin: &Pin, entry: &mut TagEntry) {
        let successors = &pin.successors;
        let [beyond, within] =
            [&successors.beyond_major, &successors.within_major].map(|it| self.winner(pin, it));
        // Another variant may be of an older version.
        let is_outdone = |it: &Winner<'_>| {
            within.as_ref().is_some_and(|within| successors.is_newer(within.tag, it.tag))
        };
        let beyond = beyond.filter(|it| !is_outdone(it));
        let Some(newest) = beyond.as_ref().or(within.as_ref()) else {
            if successors.beyond_major.is_cut || successors.within_major.is_cut {
                entry.reason = Some(
                    "its many newest tags are stale, unreleased or for other platforms".to_owned(),
                );
            } else if !successors.is_listed {
                entry.reason =
                    Some("the registry's list lacks this tag, and may lack others".to_owned());
            } else {
                entry.state = TagState::Current;
            }
            return;
        };
        entry.state = TagState::Outdated;
        entry.newest = Some(newest.tag.to_owned());
        entry.newest_same_major = within.as_ref().map(|it| it.tag.to_owned());
        entry.reason = beyond.iter().chain(&within).find_map(|it| it.why_unconfirmed.clone());
        entry.unconfirmed = entry.reason.is_some();
        entry.releases = newest.releases.clone().or_else(|| self.local(&pin.image)?.releases);
    }

    fn winner<'p>(&self, pin: &Pin, candidates: &'p Candidates) -> Option<Winner<'p>> {
        candidates.newest_first().find_map(|tag| {
            let seen = match self.look_at(&pin.image.with_tag(tag), pin) {
                Ok(seen) => Some(seen).filter(|it| it.exists)?,
                Err(why) => {
                    return Some(Winner { tag, why_unconfirmed: Some(why), releases: None });
                }
            };
            match self.is_stale(&seen, pin) {
                Ok(true) => None,
                result => {
                    Some(Winner { tag, why_unconfirmed: result.err(), releases: seen.releases })
                }
            }
        })
    }

    /// Git's image is looked at only for a `successor` that is old enough to be stale.
    fn is_stale(&self, successor: &SeenImage, pin: &Pin) -> Result<bool, String> {
        let Some(built) = successor.built.filter(|it| self.began - *it > STALE_AFTER) else {
            return Ok(false);
        };
        let own = match self.local(&pin.image) {
            Some(local) => local,
            None => self.look_at(&pin.image, pin)?,
        };
        Ok(own.built.is_some_and(|own| own - built > STALE_AFTER))
    }

    /// The same facts of an image that the engine has.
    fn local(&self, image: &Named) -> Option<SeenImage> {
        let found = self.engine.as_ref()?.image(&Reference::Named(image.clone())).ok()??;
        Some(self.seen_as(image, Some(ImageFacts { created: found.created, labels: found.labels })))
    }

    fn look_at(&self, image: &Named, pin: &Pin) -> Result<SeenImage, String> {
        let platform = pin.platform.as_ref().unwrap_or(&self.platform);
        let Platform { os, architecture, variant } = platform;
        let variant = variant.iter().filter(|_| architecture == "arm").map(|it| format!("/{it}"));
        let key = format!("{image} {os}/{architecture}{}", String::from_iter(variant));
        if let Some(known) = locked(&self.seen).get(&key) {
            return known.clone();
        }
        let presence = self.registry.presence(image, platform, &mut || {
            image.registry() != HUB
                || self.n_hub_manifests.fetch_add(1, Ordering::Relaxed) < HUB_MANIFESTS_MAX
        });
        let answer = match presence {
            Ok(Presence::Present(facts)) => Ok(self.seen_as(image, Some(facts))),
            Ok(Presence::Absent) => Ok(self.seen_as(image, None)),
            Ok(Presence::NotAsked) => Err(format!(
                "a check fetches only {HUB_MANIFESTS_MAX} manifests from Docker Hub; the next one goes on"
            )),
            Err(error) => Err(error.to_string()),
        };
        locked(&self.seen).insert(key, answer.clone());
        answer
    }

    fn seen_as(&self, image: &Named, facts: Option<ImageFacts>) -> SeenImage {
        let (at, is_present) = (self.began, facts.is_some());
        let ImageFacts { created, labels } = facts.unwrap_or_default();
        let claims = Claims::read(&image.to_string(), &labels, &[]);
        let exists = is_present && !claims.hides_pre_release(image.tag().unwrap_or_default());
        let is_real =
            |built: &DateTime<Utc>| built.year() >= FIRST_YEAR && *built <= at + TimeDelta::days(1);
        let releases = claims.after(Claims::default()).and_then(|it| it.releases);
        SeenImage { at, exists, built: created.filter(is_real), releases }
    }
}
