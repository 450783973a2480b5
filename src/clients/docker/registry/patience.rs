//! Paces the requests of a client for which no deployment waits, and repeats those that a registry
//! refuses for the moment.
//!
//! Each registry has a *lane*. Its first request goes alone, and the others go side by side until one
//! gets a 429. From then on they go one at a time, and a refused one keeps its turn through its
//! pauses, so it gets the next request that the registry allows. If it is still refused after the
//! last pause, the patience is *spent*: the others are sent once each, until one succeeds.
//!
//! Registries ration images more strictly than lists, so the refusal of an image stops no list.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use super::error::{Outage, RegistryError};
use super::exchange::Resource;
use renew_base::sys::net::http::HttpError;
use renew_base::sys::threads::cancel::Cancel;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};

pub(super) const PAUSES: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(15)];
/// The most that `Retry-After` can make a lane wait without a success in between.
const WAIT_MAX: Duration = Duration::from_mins(1);
/// The longest `Retry-After` that is believed.
pub const REST_MAX: Duration = Duration::from_hours(24);
/// Follows the name of a registry whose rest is only for images.
const ONLY_IMAGES: &str = " images";

/// The lanes of one client.
pub struct Patience {
    cancel: Cancel,
    clock: SystemClock,
    lanes: Mutex<BTreeMap<String, Arc<Lane>>>,
}

#[derive(Default)]
struct Lane {
    turns: RwLock<()>,
    width: Mutex<Width>,
    lists: Mutex<Standing>,
    images: Mutex<Standing>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    #[default]
    Untried,
    Wide,
    Narrow,
}

/// How a registry has treated the requests of one kind since the last success.
#[derive(Clone, Default)]
struct Standing {
    /// The monotonic end of its `Retry-After`.
    rests_until: Duration,
    waited: Duration,
    is_spent: bool,
    /// The error of a request that timed out. Each further one would wait as long.
    silent: Option<String>,
}

/// The right to send, which was given at this width.
struct Turn<'l> {
    width: Width,
    _shared: Option<RwLockReadGuard<'l, ()>>,
    _alone: Option<RwLockWriteGuard<'l, ()>>,
}

/// One request.
pub(super) struct Errand<'a, T> {
    pub registry: &'a str,
    pub resource: Resource,
    pub pauses: &'a [Duration],
    pub send: &'a dyn Fn() -> Result<T, RegistryError>,
    pub answers_probe: &'a dyn Fn() -> bool,
}

impl Patience {
    /// Begins with the `rests` that an earlier client has left.
    pub fn new(cancel: Cancel, rests: impl IntoIterator<Item = (String, Duration)>) -> Patience {
        let clock = SystemClock::default();
        let patience = Patience { cancel, clock, lanes: Mutex::default() };
        for (name, rest) in rests {
            match name.strip_suffix(ONLY_IMAGES) {
                Some(registry) => patience.lane(registry).rest(Resource::Manifest, rest),
                None => patience.lane(&name).rest(Resource::List, rest),
            }
        }
        patience
    }

    /// The time for which registries still want to be left alone, under names for [`Patience::new`].
    pub fn rests(&self) -> Vec<(String, Duration)> {
        let (now, mut rests) = (self.clock.monotonic(), Vec::new());
        for (registry, lane) in locked(&self.lanes).iter() {
            let [lists, images] = [&lane.lists, &lane.images].map(|it| locked(it).rests_until);
            rests.extend((lists > now).then(|| (registry.clone(), lists - now)));
            let name = format!("{registry}{ONLY_IMAGES}");
            rests.extend((images > lists.max(now)).then(|| (name, images - now)));
        }
        rests
    }

    pub(super) fn run<T>(&self, errand: &Errand<'_, T>) -> Result<T, RegistryError> {
        let lane = self.lane(errand.registry);
        let (standing, mut pauses) = (lane.standing(errand.resource), errand.pauses.iter());
        let (mut turn, mut next_try) = (None, Duration::ZERO);
        loop {
            lane.take(&mut turn);
            self.wait(errand, standing, next_try)?;
            let answer = (errand.send)();
            let now = self.clock.monotonic();
            let is_refused = matches!(answer, Err(RegistryError::RateLimited { .. }));
            lane.learn(if is_refused { Width::Narrow } else { Width::Wide });
            match &answer {
                Err(RegistryError::RateLimited { retry_after, .. }) => {
                    lane.rest(errand.resource, now + retry_after.unwrap_or_default().min(REST_MAX));
                }
                Err(RegistryError::Unreachable { outage: Outage::Faltering, .. }) => {}
                Err(RegistryError::Unreachable { outage: Outage::Silent, why, .. }) => {
                    locked(standing).silent = Some(why.clone());
                    return answer;
                }
                _ => {
                    let mut standing = locked(standing);
                    *standing =
                        Standing { rests_until: standing.rests_until, ..Standing::default() };
                    return answer;
                }
            }
            let mut standing = locked(standing);
            match pauses.next().filter(|_| !standing.is_spent) {
                Some(pause) => next_try = now + *pause,
                None => {
                    standing.is_spent = true;
                    return answer;
                }
            }
        }
    }

    /// Waits for the `next_try` and the end of a rest. Fails if the request is not to be sent.
    fn wait<T>(
        &self,
        errand: &Errand<'_, T>,
        standing: &Mutex<Standing>,
        next_try: Duration,
    ) -> Result<(), RegistryError> {
        let registry = errand.registry.to_owned();
        let Standing { rests_until, waited, silent, .. } = locked(standing).clone();
        let rest = rests_until.saturating_sub(self.clock.monotonic());
        if !rest.is_zero() && (waited + rest > WAIT_MAX || errand.pauses.is_empty()) {
            let retry_after = Some(Duration::from_secs(rest.as_secs() + 1));
            return Err(RegistryError::RateLimited { registry, retry_after });
        }
        locked(standing).waited += rest;
        while !self.cancel.is_set() {
            match rests_until.max(next_try).checked_sub(self.clock.monotonic()) {
                Some(left) if !left.is_zero() => self.cancel.park(left),
                _ => {
                    let Some(why) = silent.filter(|_| !(errand.answers_probe)()) else {
                        return Ok(());
                    };
                    return Err(RegistryError::Unreachable {
                        registry,
                        why,
                        outage: Outage::Silent,
                    });
                }
            }
        }
        Err(RegistryError::unreachable(&registry, &HttpError::Cancelled))
    }

    fn lane(&self, registry: &str) -> Arc<Lane> {
        Arc::clone(locked(&self.lanes).entry(registry.to_owned()).or_default())
    }
}

impl Lane {
    fn standing(&self, resource: Resource) -> &Mutex<Standing> {
        if resource == Resource::List { &self.lists } else { &self.images }
    }

    /// Notes a `Retry-After`. That for a list holds for images too.
    fn rest(&self, resource: Resource, until: Duration) {
        for standing in [self.standing(resource), &self.images] {
            let mut standing = locked(standing);
            standing.rests_until = standing.rests_until.max(until);
        }
    }

    /// A lane never widens again after a refusal.
    fn learn(&self, width: Width) {
        let mut known = locked(&self.width);
        *known = width.max(*known);
    }

    /// Waits for a turn, unless the one that is `held` suits the present width.
    fn take<'l>(&'l self, held: &mut Option<Turn<'l>>) {
        loop {
            let width = *locked(&self.width);
            if held.take_if(|turn| turn.width != width).is_none() && held.is_some() {
                return;
            }
            let is_wide = width == Width::Wide;
            *held = Some(Turn {
                width,
                _shared: is_wide.then(|| self.turns.read().unwrap_or_else(PoisonError::into_inner)),
                _alone: (!is_wide)
                    .then(|| self.turns.write().unwrap_or_else(PoisonError::into_inner)),
            });
        }
    }
}

#[cfg(test)]
mod tests;
