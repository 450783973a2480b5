//! Caches name look-ups for some seconds. ureq resolves before every request, even on an open
//! connection, and starts a thread each time, even for an address with a port.

use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use ureq::Error;
use ureq::config::Config;
use ureq::http::Uri;
use ureq::http::uri::{Authority, Scheme};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;

use crate::sys::time::clock::{Clock, SystemClock};

/// A host and port. The scheme supplies the default port.
type Place = (Option<Scheme>, Option<Authority>);

/// The lifetime of a cached result: about as long as ureq keeps an idle connection.
const GOOD_FOR: Duration = Duration::from_secs(10);

/// A resolver that looks nothing up, and has one address for every name.
#[derive(Debug)]
pub(super) struct FixedAddress(pub SocketAddr);

impl Resolver for FixedAddress {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let mut found = self.empty();
        found.push(self.0);
        Ok(found)
    }
}

/// A resolver that caches successful look-ups with their time.
#[derive(Debug, Default)]
pub(super) struct CachingResolver {
    clock: SystemClock,
    found: Mutex<Vec<(Place, Duration, ResolvedSocketAddrs)>>,
}

impl Resolver for CachingResolver {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, Error> {
        if let Some(address) = uri.authority().and_then(|text| text.as_str().parse().ok()) {
            let mut found = self.empty();
            found.push(address);
            return Ok(found);
        }
        let known = || self.found.lock().unwrap_or_else(PoisonError::into_inner);
        let place = (uri.scheme().cloned(), uri.authority().cloned());
        let now = self.clock.monotonic();
        known().retain(|(_, asked, _)| now.saturating_sub(*asked) < GOOD_FOR);
        if let Some((_, _, found)) = known().iter().find(|(known, _, _)| *known == place) {
            return Ok(found.clone());
        }
        let found = DefaultResolver::default().resolve(uri, config, timeout)?;
        known().push((place, now, found.clone()));
        Ok(found)
    }
}
