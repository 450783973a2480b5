//! Asks a site, and judges the replies beside its last answer.
//!
//! A proxy may take requests at one address for the LAN and at another for the public. A site has
//! answered only if it does so at each address that it did before, as far as the proxy still has that.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::named::StackSite;
use super::proxies::{Proxies, ProxyEndpoint};
use renew_clients::health::ask_site;
use renew_core::decide::sites::{HTTPS_PORT, Lock, Locks, Pace, Precedent, Reply, Site};
use renew_core::state::sites::{Answer, Heard, KnownSite, LastReply, Place};

/// One question to a site.
pub struct Question<'a> {
    pub site: &'a Site,
    /// Its last answer.
    pub before: Option<&'a Answer>,
    /// What holds where it has given none.
    pub otherwise: Precedent,
    /// What changes have put in its way since.
    pub locks: &'a Locks,
    pub timeout: Duration,
}

/// What came of asking a site.
#[derive(Clone)]
pub struct Asked<'a> {
    pub reply: Reply,
    /// Where the reply came from.
    pub endpoint: Option<ProxyEndpoint<'a>>,
    /// The status of the reply, if that is an answer.
    pub status: Option<u16>,
    /// Its answers at the other addresses of that proxy.
    pub further: Vec<Place>,
    /// The address of a reply that is no answer, if the site answers at another.
    pub only_at: Option<IpAddr>,
}

/// Asks a site of which renew may have a memory, the `known` one.
pub fn ask_known<'p>(
    proxies: &'p Proxies,
    named: &StackSite,
    known: Option<&KnownSite>,
    timeout: Duration,
) -> Asked<'p> {
    let (before, touch) = known.map_or((None, None), |it| (it.answer.as_ref(), it.touch.as_ref()));
    let locks = &touch.map(|it| it.locks.clone()).unwrap_or_default();
    let question =
        Question { site: &named.site, before, otherwise: Precedent::Open, locks, timeout };
    question.ask(&proxies.endpoints_after(named, before))
}

impl Question<'_> {
    /// Asks at these `endpoints`.
    pub fn ask<'p>(&self, endpoints: &[ProxyEndpoint<'p>]) -> Asked<'p> {
        let mut first = self.ask_in_turn(endpoints.iter());
        let Some(hit) = first.endpoint.filter(|_| first.status.is_some()) else { return first };
        let of_proxy = endpoints.iter().filter(|it| it.proxy.id == hit.proxy.id);
        let others = of_proxy.clone().map(|it| it.address.ip());
        for address in BTreeSet::from_iter(others.filter(|it| *it != hit.address.ip())) {
            let asked = self.ask_in_turn(of_proxy.clone().filter(|it| it.address.ip() == address));
            let is_required =
                self.place_at(address).is_some() && !self.locks.contains(&Lock::Narrowed);
            if asked.status.is_none() && is_required {
                return Asked { only_at: Some(address), ..asked };
            }
            first.further.extend(asked.place());
        }
        first
    }

    /// Asks until the site answers, and returns the reply that says most.
    fn ask_in_turn<'e, 'p: 'e>(
        &self,
        endpoints: impl Iterator<Item = &'e ProxyEndpoint<'p>>,
    ) -> Asked<'p> {
        let asked = |reply, endpoint, status| Asked {
            reply,
            endpoint,
            status,
            further: Vec::new(),
            only_at: None,
        };
        let mut best = asked(Reply::NoProxy, None, None);
        for endpoint in endpoints {
            let reply = ask_site(self.site, endpoint.origin, endpoint.address, self.timeout);
            // If https has a route that fails, a redirect from port 80 leads only there.
            let fails_on_https = best.reply.is_failure() && best.port() == Some(HTTPS_PORT);
            let is_detour = fails_on_https && matches!(reply, Reply::Redirect(..));
            let is_detour = is_detour && endpoint.origin.port() != HTTPS_PORT;
            let status = self.judge(reply, endpoint).filter(|_| !is_detour);
            if status.is_some() || reply.is_rate_limited() {
                return asked(reply, Some(*endpoint), status);
            }
            if reply.weight() > best.reply.weight() {
                best = asked(reply, Some(*endpoint), None);
            }
        }
        best
    }

    /// Returns the status of a `reply` that is an answer.
    fn judge(&self, reply: Reply, endpoint: &ProxyEndpoint<'_>) -> Option<u16> {
        let here = self.place_at(endpoint.address.ip());
        let Some(Place { status, port, address }) = here.or(self.before.map(|it| it.first)) else {
            return reply.answer(endpoint.origin, self.otherwise);
        };
        // A lock may say what the proxy says anyway where it has no route.
        let had_route = port == endpoint.origin.port() && (here.is_some() || address.is_none());
        let by_lock = self.locks.iter().find_map(|lock| lock.answer(reply)).filter(|_| had_route);
        reply.answer(endpoint.origin, Precedent::Answered { status, port }).or(by_lock)
    }

    fn place_at(&self, address: IpAddr) -> Option<Place> {
        self.before?.places().find(|it| it.address == Some(address)).copied()
    }
}

impl Asked<'_> {
    pub fn port(&self) -> Option<u16> {
        self.endpoint.map(|endpoint| endpoint.origin.port())
    }

    fn place(&self) -> Option<Place> {
        let (status, endpoint) = self.status.zip(self.endpoint)?;
        Some(Place { status, port: endpoint.origin.port(), address: Some(endpoint.address.ip()) })
    }

    /// Sets the `pace` of the next request, at this monotonic time. A first 429 is never an answer. A
    /// second one has to pass for one, and then true is returned.
    pub fn mind(&mut self, pace: &mut Pace, now: Duration) -> bool {
        let is_unchecked = pace.hear(self.reply, now);
        if let Reply::Status(status) = self.reply
            && self.reply.is_rate_limited()
        {
            self.status = is_unchecked.then_some(status);
        }
        is_unchecked
    }

    /// Describes the reply.
    pub fn words(&self) -> String {
        self.reply.to_string() + &String::from_iter(self.only_at.map(|it| format!(" at {it}")))
    }

    /// The entry for this reply, which has come `at` this time.
    pub fn heard(&self, at: DateTime<Utc>) -> Heard {
        let (proxy, further) = (self.endpoint.map(|it| it.proxy.key()), self.further.clone());
        Heard {
            last: LastReply { at, words: self.words(), answered_on: self.status.and(self.port()) },
            answer: self.place().map(|first| Answer { at, proxy, first, further }),
            is_rate_limited: self.reply.is_rate_limited(),
        }
    }
}
