//! Says whether a reply is an *answer*, which shows that the route to a site works.
//!
//! A proxy says 404 if it has no route, and 502 or above if it cannot reach the program. A login shows
//! a route that works, and so does a demand for a client certificate: locking a site must never be
//! undone. Other replies mean something only beside the site's last answer, its `Precedent`. A 400
//! after a 200 is a broken site, while a 400 after a 400 is an API that wants a parameter.

use std::fmt;
use std::time::Duration;

use super::origin::{HTTP_PORT, HTTPS_PORT, Origin};

/// The status under which a demand for a certificate is stored. nginx uses it so, and never sends it.
const CERTIFICATE_STATUS: u16 = 496;
const TOO_MANY_REQUESTS: u16 = 429;
/// The time between two requests to a site that has a rate limit.
const PAUSE: Duration = Duration::from_secs(60);

/// What came of asking a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    Status(u16),
    Redirect(u16, Destination),
    /// The proxy has turned the request away, since it came without a client certificate.
    WantsCertificate,
    Timeout,
    /// The connection was refused or broke, or it carried neither TLS nor HTTP.
    NoConnection,
    /// No container has the port, so no request was made.
    NoProxy,
}

/// The end of a redirect that the proxy may have made without the app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination {
    /// From port 80 to the same name and path by https. A proxy does that for any name.
    Https,
    /// From port 80 to another path of the same name by https.
    HttpsPath,
    OtherName,
}

/// What a site has done before the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precedent {
    /// Nothing is known against it, so this reply becomes the precedent.
    Open,
    /// It is new, or has not answered.
    Silent,
    Answered {
        status: u16,
        port: u16,
    },
}

/// What may answer in place of an app, and so hide that it is dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Screen {
    Login,
    AllowList,
    Certificate,
    RateLimit,
    /// The request itself is refused.
    Refusal,
}

impl Reply {
    /// The reply for which [`Reply::answer`] has returned this `status`.
    pub fn stored(status: u16) -> Reply {
        if status == CERTIFICATE_STATUS { Reply::WantsCertificate } else { Reply::Status(status) }
    }

    /// The status of the answer that these `words` have described.
    pub fn status_in(words: &str) -> u16 {
        words.split([' ', ',']).find_map(|word| word.parse().ok()).unwrap_or(CERTIFICATE_STATUS)
    }

    /// Returns the status if this reply from an `origin` is an answer.
    pub fn answer(self, origin: Origin, precedent: Precedent) -> Option<u16> {
        let was_on_https = matches!(precedent, Precedent::Answered { port: HTTPS_PORT, .. });
        match self {
            // Only a lock that hides the site makes a 404 its precedent.
            Reply::Status(404) => (precedent
                == Precedent::Answered { status: 404, port: origin.port() })
            .then_some(404),
            Reply::Status(500..) | Reply::Redirect(_, Destination::Https) => None,
            Reply::Status(status @ (400 | 421 | TOO_MANY_REQUESTS)) => match precedent {
                Precedent::Open => Some(status),
                Precedent::Silent => None,
                Precedent::Answered { status: before, .. } => (before == status).then_some(status),
            },
            Reply::Redirect(..) if was_on_https && origin == Origin::Http(HTTP_PORT) => None,
            Reply::Status(status) | Reply::Redirect(status, _) => Some(status),
            Reply::WantsCertificate => Some(CERTIFICATE_STATUS),
            Reply::Timeout | Reply::NoConnection | Reply::NoProxy => None,
        }
    }

    /// Returns true if both have a status with the same first digit, or both want a certificate.
    pub fn has_class_of(self, other: Reply) -> bool {
        let class = |reply| match reply {
            Reply::Status(status) | Reply::Redirect(status, _) => Some(status / 100),
            Reply::WantsCertificate | Reply::Timeout | Reply::NoConnection | Reply::NoProxy => None,
        };
        self == other || class(self).is_some() && class(self) == class(other)
    }

    /// What may have given this answer without asking the app.
    pub fn screen(self) -> Option<Screen> {
        match self {
            Reply::Status(401) | Reply::Redirect(_, Destination::OtherName) => Some(Screen::Login),
            Reply::Status(403 | 404) => Some(Screen::AllowList),
            Reply::Status(400 | 421) => Some(Screen::Refusal),
            Reply::Status(TOO_MANY_REQUESTS) => Some(Screen::RateLimit),
            Reply::WantsCertificate => Some(Screen::Certificate),
            _ => None,
        }
    }

    pub fn is_rate_limited(self) -> bool {
        self == Reply::Status(TOO_MANY_REQUESTS)
    }

    /// Returns true if the proxy seems to have a route, and not to reach its end.
    pub fn is_unreached(self) -> bool {
        matches!(self, Reply::Status(502..=504) | Reply::Timeout)
    }

    /// Returns true if the proxy seems to have a route whose end does not work.
    pub fn is_failure(self) -> bool {
        matches!(self, Reply::Status(500..) | Reply::Timeout)
    }

    /// Ranks the replies that are no answer by how much they say about the site.
    pub fn weight(self) -> u8 {
        match self {
            Reply::Status(500..) => 5,
            Reply::Timeout => 4,
            Reply::Status(_) | Reply::WantsCertificate => 3,
            Reply::Redirect(..) => 2,
            Reply::NoConnection => 1,
            Reply::NoProxy => 0,
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Status(status) => write!(out, "status {status}"),
            Reply::Redirect(status, Destination::Https) => {
                write!(out, "status {status}, only a redirect to https")
            }
            Reply::Redirect(status, Destination::HttpsPath) => {
                write!(out, "status {status}, a redirect to https")
            }
            Reply::Redirect(status, Destination::OtherName) => {
                write!(out, "status {status}, a redirect to another name")
            }
            Reply::WantsCertificate => out.write_str("a demand for a client certificate"),
            Reply::Timeout => out.write_str("no reply in time"),
            Reply::NoConnection => out.write_str("the connection to the proxy fails"),
            Reply::NoProxy => out.write_str("no proxy: no running container has its port"),
        }
    }
}

/// Spaces out the requests to a site once it has said 429, since they may have used up its limit.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pace {
    /// The monotonic time of the next request, from the first 429 on.
    next: Option<Duration>,
}

impl Pace {
    /// Returns true if the site may be asked at this monotonic time.
    pub fn is_due(self, now: Duration) -> bool {
        self.next.is_none_or(|next| next <= now)
    }

    /// Takes note of a reply. Returns true if that is a second 429, so that pausing does not help.
    pub fn hear(&mut self, reply: Reply, now: Duration) -> bool {
        let has_paused = self.next.is_some();
        if has_paused || reply.is_rate_limited() {
            self.next = Some(now + PAUSE);
        }
        has_paused && reply.is_rate_limited()
    }
}

#[cfg(test)]
mod tests {
    use super::Destination::{Https, HttpsPath, OtherName};
    use super::Precedent::{Answered, Open, Silent};
    use super::Reply::{Redirect, Status, WantsCertificate};
    use super::{Duration, Origin, Pace, Reply};

    #[test]
    fn a_reply_is_judged_beside_the_last_answer() {
        let on = |port, status| Answered { status, port };
        for (reply, port, precedent, is_answer) in [
            (Status(204), 443, on(443, 200), true),
            (Status(401), 443, on(443, 200), true),
            (Status(403), 443, Silent, true),
            (Status(404), 443, Open, false),
            (Status(404), 443, on(443, 404), true),
            (Status(404), 80, on(443, 404), false),
            (Status(500), 443, on(443, 496), false),
            (Status(400), 443, on(443, 200), false),
            (Status(421), 443, on(443, 400), false),
            (Status(400), 443, Silent, false),
            (Status(400), 443, on(443, 400), true),
            (Status(421), 443, Open, true),
            (Status(429), 443, on(443, 200), false),
            (WantsCertificate, 443, on(443, 200), true),
            (Redirect(308, Https), 80, Open, false),
            (Redirect(308, Https), 80, on(80, 200), false),
            (Redirect(302, HttpsPath), 80, on(80, 200), true),
            (Redirect(302, OtherName), 80, on(80, 200), true),
            (Redirect(302, HttpsPath), 80, on(443, 200), false),
            (Redirect(302, OtherName), 80, on(443, 200), false),
            (Redirect(302, OtherName), 443, on(443, 200), true),
        ] {
            let origin = if port == 80 { Origin::Http(80) } else { Origin::Https(port) };
            let answer = reply.answer(origin, precedent);
            assert_eq!(answer.is_some(), is_answer, "{reply} on {port} after {precedent:?}");
            assert!(answer.is_none_or(|status| Reply::stored(status).has_class_of(reply)));
        }
        assert!(!Status(200).has_class_of(Redirect(302, OtherName)));
        assert!(!Status(401).has_class_of(WantsCertificate));
    }

    #[test]
    fn a_rate_limit_leaves_one_request_a_minute() {
        let (mut pace, at) = (Pace::default(), Duration::from_secs);
        assert!(!pace.hear(Status(502), at(0)) && pace.is_due(at(0)));
        assert!(!pace.hear(Status(429), at(5)) && !pace.is_due(at(64)) && pace.is_due(at(65)));
        assert!(!pace.hear(Status(502), at(65)) && !pace.is_due(at(124)));
        assert!(pace.hear(Status(429), at(125)));
    }
}
