//! Picks the *winners* among the successors of a tag: the newest that exist for the platform and are not
//! stale. A stale tag, such as qBittorrent's `20.04.1`, has a great number and was built long ago.
//!
//! That takes manifests, and each of them counts as a pull on Docker Hub. So one check fetches only a few
//! there, and remembers them for the next. A winner that it could not look at is *unconfirmed*.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Datelike, TimeDelta, Utc};

use super::pins::Pin;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::Platform;
use renew_clients::docker::reference::{HUB, Named, Reference};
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
/// The image for a platform may be pushed later than its tag.
const ABSENCE_REMEMBERED_FOR: TimeDelta = TimeDelta::days(6);
/// The longest `Retry-After` that is believed.
const REST_MAX: Duration = Duration::from_hours(24);

/// The requests of one check.
pub struct Inquiry<'c> {
    clients: &'c Clients<'c>,
    pub registry: RegistryClient,
    stored: RegistryMemory,
    memory: RegistryMemory,
    /// The answers of this check, or why there is none, by image and platform.
    seen: BTreeMap<String, Result<SeenImage, String>>,
    n_hub_manifests: usize,
}

struct Winner<'p> {
    tag: &'p str,
    why_unconfirmed: Option<String>,
    releases: Option<String>,
}

impl<'c> Inquiry<'c> {
    pub fn begin(clients: &'c Clients<'c>, state: &StateDir) -> Inquiry<'c> {
        let (stored, now) = (RegistryMemory::of(state), clients.clock.now());
        let (mut memory, registry) = (stored.clone(), clients.registry_apart(TIMEOUT));
        memory.images.retain(|_, it| {
            now - it.at < if it.exists { REMEMBERED_FOR } else { ABSENCE_REMEMBERED_FOR }
        });
        memory.resting_until.retain(|name, until| {
            let rest = (*until - now).to_std().ok().filter(|it| *it <= REST_MAX);
            rest.inspect(|rest| registry.skip_rate_limited(name, *rest)).is_some()
        });
        Inquiry { clients, registry, stored, memory, seen: BTreeMap::new(), n_hub_manifests: 0 }
    }

    /// Stores what the next check need not ask, and whom it must not.
    pub fn remember(mut self, state: &StateDir) {
        let (now, contacts) = (self.clients.clock.now(), self.registry.take_contacts());
        for contact in contacts {
            let until = contact.retry_after.map(|rest| now + rest.min(REST_MAX));
            self.memory.resting_until.extend(until.map(|until| (contact.registry, until)));
        }
        if self.memory != self.stored
            && let Err(problem) = self.memory.store(state)
        {
            log::warn!("the next check has to ask the registries again: {problem}");
        }
    }

    /// Completes the `entry` of a `pin` that has seen the whole list of its repository.
    pub fn judge(&mut self, pin: &Pin, entry: &mut TagEntry) {
        let successors = &pin.successors;
        let [beyond, within] =
            [&successors.beyond_major, &successors.within_major].map(|it| self.winner(pin, it));
        let Some(newest) = beyond.as_ref().or(within.as_ref()) else {
            if successors.beyond_major.is_cut || successors.within_major.is_cut {
                entry.reason =
                    Some("its many newest tags are stale or for other platforms".to_owned());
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

    fn winner<'p>(&mut self, pin: &Pin, candidates: &'p Candidates) -> Option<Winner<'p>> {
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
    fn is_stale(&mut self, successor: &SeenImage, pin: &Pin) -> Result<bool, String> {
        let now = self.clients.clock.now();
        let Some(built) = successor.built.filter(|it| now - *it > STALE_AFTER) else {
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
        let found = self.clients.observed_image(&Reference::Named(image.clone())).ok()??;
        Some(self.seen_as(image, Some(ImageFacts { created: found.created, labels: found.labels })))
    }

    fn look_at(&mut self, image: &Named, pin: &Pin) -> Result<SeenImage, String> {
        let of_engine = || self.clients.info().map(|info| info.platform.clone());
        let platform = pin.platform.clone().or_else(of_engine);
        let platform =
            platform.unwrap_or_else(|| Platform::from_machine("linux", std::env::consts::ARCH));
        let key = format!("{image} {}/{}", platform.os, platform.architecture);
        if let Some(known) = self.memory.images.get(&key) {
            return Ok(known.clone());
        }
        if let Some(known) = self.seen.get(&key) {
            return known.clone();
        }
        let is_of_hub = image.registry() == HUB;
        let presence = self.registry.presence(image, &platform, &mut || {
            self.n_hub_manifests += usize::from(is_of_hub);
            !is_of_hub || self.n_hub_manifests <= HUB_MANIFESTS_MAX
        });
        let answer = match presence {
            Ok(Presence::Present(facts)) => Ok(self.seen_as(image, Some(facts))),
            Ok(Presence::Absent) => Ok(self.seen_as(image, None)),
            Ok(Presence::NotAsked) => Err(format!(
                "a check fetches only {HUB_MANIFESTS_MAX} manifests from Docker Hub; the next one goes on"
            )),
            Err(error) => Err(error.to_string()),
        };
        if let (true, Ok(seen)) = (is_of_hub, &answer) {
            self.memory.images.insert(key.clone(), seen.clone());
        }
        self.seen.insert(key, answer.clone());
        answer
    }

    fn seen_as(&self, image: &Named, facts: Option<ImageFacts>) -> SeenImage {
        let (at, exists) = (self.clients.clock.now(), facts.is_some());
        let ImageFacts { created, labels } = facts.unwrap_or_default();
        let claims = Claims::read(&image.to_string(), &labels, &[]);
        let is_real =
            |built: &DateTime<Utc>| built.year() >= FIRST_YEAR && *built <= at + TimeDelta::days(1);
        let releases = claims.after(Claims::default()).and_then(|it| it.releases);
        SeenImage { at, exists, built: created.filter(is_real), releases }
    }
}
