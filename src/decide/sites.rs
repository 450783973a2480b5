//! A *site* is a host name with a path, which this host's reverse proxy serves. This module reads
//! the address of one, and says which statuses count as an answer.

use std::fmt;

use crate::text::url::UrlParts;

/// The port on which a proxy serves https.
pub(crate) const HTTPS_PORT: u16 = 443;
/// The port on which it serves plain http.
pub(crate) const HTTP_PORT: u16 = 80;

/// The characters that stand in a request as they are, beside letters and digits (RFC 3986).
const PLAIN_IN_PATH: &[u8] = b"-._~!$&'()*+,;=:@/?%";

/// A host name with a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Site {
    /// In lower case.
    host: String,
    /// Begins with a slash, and may have a query.
    path: String,
    /// `None` if its author has named neither, as in a label.
    origin: Option<Origin>,
}

/// The protocol and the port with which a site is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Https(u16),
    Http(u16),
}

impl Origin {
    pub fn port(self) -> u16 {
        let (Origin::Https(port) | Origin::Http(port)) = self;
        port
    }

    /// Returns true for the ports 443 and 80, on which any container of the host may be asked.
    pub fn is_of_proxy(self) -> bool {
        [HTTPS_PORT, HTTP_PORT].contains(&self.port())
    }
}

impl Site {
    /// The site of a label. Returns `None` unless `host` is a plain name, without a wildcard.
    pub fn named(host: &str, path: &str) -> Option<Site> {
        let host = host.trim().trim_end_matches('.').to_ascii_lowercase();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let is_name = host.split('.').all(|part| !part.is_empty() && part.bytes().all(is_plain));
        is_name.then(|| Site { host, path: encoded(path), origin: None })
    }

    /// Reads an entry of `x-renew.sites`. Without a scheme and a port, it is asked as a label's is.
    ///
    /// # Errors
    /// Says what is wrong with the entry, and never repeats it.
    pub fn parse(text: &str) -> Result<Site, &'static str> {
        let text = text.trim().split('#').next().unwrap_or_default();
        if text.contains(char::is_whitespace) {
            return Err("holds a blank");
        }
        let UrlParts { scheme, user, place, tail } =
            UrlParts::split(text).unwrap_or_else(|| UrlParts::after_scheme("", text));
        if user.is_some() {
            return Err("has a login, and renew sends none to a site");
        }
        let (host, port) = place.split_once(':').map_or((place, None), |(h, p)| (h, Some(p)));
        if tail.starts_with("//") && scheme.is_empty() {
            return Err("lacks the colon of its scheme");
        }
        let site = Site::named(host, tail).ok_or("has no plain host name")?;
        let number = |port: &str| port.parse().ok().filter(|it| *it != 0).ok_or("has a wrong port");
        let origin = match (scheme.to_ascii_lowercase().as_str(), port.map(number).transpose()?) {
            ("", None) => None,
            ("https", port) | ("", port @ Some(HTTPS_PORT)) => {
                Some(Origin::Https(port.unwrap_or(HTTPS_PORT)))
            }
            ("http" | "", port) => Some(Origin::Http(port.unwrap_or(HTTP_PORT))),
            _ => return Err("is not an http or https address"),
        };
        Ok(Site { origin, ..site })
    }

    /// The ways to ask it, in the order in which they are tried.
    pub fn origins(&self) -> Vec<Origin> {
        match self.origin {
            Some(origin) => vec![origin],
            None => vec![Origin::Https(HTTPS_PORT), Origin::Http(HTTP_PORT)],
        }
    }

    /// The address for a visitor. Its query is left out, since that may hold a token. A site without a
    /// scheme gets https, unless it has last answered on port 80.
    pub fn link(&self, answered_on: Option<u16>) -> String {
        let origins = self.origins();
        let origin = origins.iter().find(|it| Some(it.port()) == answered_on).or(origins.first());
        let url = self.url(origin.copied().unwrap_or(Origin::Https(HTTPS_PORT)));
        url.split('?').next().unwrap_or_default().to_owned()
    }

    /// The address for a request.
    pub fn url(&self, origin: Origin) -> String {
        let Site { host, path, .. } = self;
        match origin {
            Origin::Https(HTTPS_PORT) => format!("https://{host}{path}"),
            Origin::Http(HTTP_PORT) => format!("http://{host}{path}"),
            Origin::Https(port) => format!("https://{host}:{port}{path}"),
            Origin::Http(port) => format!("http://{host}:{port}{path}"),
        }
    }
}

/// Leaves out the query, which may hold a token.
impl fmt::Display for Site {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = match self.origin {
            Some(origin) => self.url(origin),
            None if self.path == "/" => self.host.clone(),
            None => format!("{}{}", self.host, self.path),
        };
        match whole.split_once('?') {
            Some((shown, _)) => write!(out, "{shown}?…"),
            None => out.write_str(&whole),
        }
    }
}

/// Makes a path fit for the first line of a request.
fn encoded(path: &str) -> String {
    let mut text = String::from(if path.starts_with('/') { "" } else { "/" });
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || PLAIN_IN_PATH.contains(&byte) {
            text.push(char::from(byte));
        } else {
            text += &format!("%{byte:02X}");
        }
    }
    text
}

/// What came of asking a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reply {
    Status(u16),
    /// Port 80 has redirected to https with this status. A proxy does that for any name.
    ToHttps(u16),
    Timeout,
    /// The connection was refused or broke, or it carried neither TLS nor HTTP.
    NoConnection,
    /// No container has the port, so no request was made.
    NoProxy,
}

impl Reply {
    /// Returns the status if the site *answers*. A proxy says 404 if it has no route, and 502 or
    /// above if it cannot reach the program. A login or a redirect shows that the route works.
    pub fn answer(self) -> Option<u16> {
        match self {
            Reply::Status(404 | 500..) => None,
            Reply::Status(status) => Some(status),
            Reply::ToHttps(_) | Reply::Timeout | Reply::NoConnection | Reply::NoProxy => None,
        }
    }

    /// Returns true if the proxy seems to have a route, and not to reach its end.
    pub fn is_unreached(self) -> bool {
        matches!(self, Reply::Status(502..=504) | Reply::Timeout)
    }

    /// Ranks the replies that are no answer by how much they say about the site.
    pub fn weight(self) -> u8 {
        match self {
            Reply::Status(500..) => 5,
            Reply::Timeout => 4,
            Reply::Status(_) => 3,
            Reply::ToHttps(_) => 2,
            Reply::NoConnection => 1,
            Reply::NoProxy => 0,
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Status(status) => write!(out, "status {status}"),
            Reply::ToHttps(status) => write!(out, "status {status}, only a redirect to https"),
            Reply::Timeout => out.write_str("no reply in time"),
            Reply::NoConnection => out.write_str("the connection to the proxy fails"),
            Reply::NoProxy => out.write_str("no proxy: no running container has its port"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Reply, Site};

    #[test]
    fn an_entry_is_read_as_people_type_it() {
        for (typed, shown, urls) in [
            ("https://a.org/health", "https://a.org/health", "https://a.org/health"),
            (" HTTPS://A.Org. ", "https://a.org/", "https://a.org/"),
            ("a.org", "a.org", "https://a.org/ http://a.org/"),
            ("a.org/b#top", "a.org/b", "https://a.org/b http://a.org/b"),
            ("a.org:443", "https://a.org/", "https://a.org/"),
            ("localhost:8080/up", "http://localhost:8080/up", "http://localhost:8080/up"),
            ("http://a.org:80?t=1", "http://a.org/?…", "http://a.org/?t=1"),
            ("http://a/é\"", "http://a/%C3%A9%22", "http://a/%C3%A9%22"),
        ] {
            let site = Site::parse(typed).unwrap();
            let asked = Vec::from_iter(site.origins().into_iter().map(|it| site.url(it))).join(" ");
            assert_eq!((site.to_string().as_str(), asked.as_str()), (shown, urls), "{typed}");
        }
    }

    #[test]
    fn a_wrong_entry_is_refused_with_its_cause() {
        for (typed, cause) in [
            ("", "host name"),
            ("https://*.a.org", "host name"),
            ("https://bücher.de", "host name"),
            ("https://u:p@a.org", "login"),
            ("https//a.org", "colon"),
            ("ftp://a.org", "http or https"),
            ("https://a.org:0", "port"),
            ("https:/a.org", "port"),
            ("a.org, b.org", "blank"),
            ("a.org/\r\nHost:b", "blank"),
        ] {
            assert!(Site::parse(typed).unwrap_err().contains(cause), "{typed}");
        }
    }

    #[test]
    fn any_status_is_an_answer_but_those_of_a_missing_route_or_a_failure() {
        let answers = |status| Reply::Status(status).answer() == Some(status);
        assert!([200, 204, 302, 401, 403, 405, 429].into_iter().all(answers));
        assert!(![404, 500, 502, 503].into_iter().any(answers));
        assert_eq!(Reply::ToHttps(308).answer(), None);
    }
}
