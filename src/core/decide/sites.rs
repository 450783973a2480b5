//! A *site* is a host name with a path, which this host's reverse proxy serves. This module reads
//! the address of one, and `reply` says what counts as an answer.

mod lock;
mod origin;
mod reply;

use std::fmt;

pub use lock::{Lock, Locks};
pub use origin::{HTTP_PORT, HTTPS_PORT, Origin};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use renew_base::text::url::UrlParts;
pub use reply::{Destination, Pace, Precedent, Reply, Screen};

/// The characters that cannot stand in a request as they are (RFC 3986).
#[rustfmt::skip] // A table.
const ESCAPED_IN_PATH: &AsciiSet = &CONTROLS
    .add(b' ').add(b'"').add(b'#').add(b'<').add(b'>').add(b'[').add(b'\\').add(b']')
    .add(b'^').add(b'`').add(b'{').add(b'|').add(b'}');

/// A host name with a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Site {
    /// In lower case.
    host: String,
    /// Begins with a slash, and may have a query.
    path: String,
    /// `None` if its author has named neither, as in a label.
    origin: Option<Origin>,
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

    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// Classifies the `location` of a redirect that has come from this `origin`. Returns `None` for an
    /// ordinary one within the site.
    pub fn destination(&self, origin: Origin, location: &str) -> Option<Destination> {
        let (scheme, rest) = location.trim().split_once("//")?;
        let scheme = scheme.to_ascii_lowercase();
        ["", "http:", "https:"].contains(&scheme.as_str()).then_some(())?;
        let UrlParts { place, tail, .. } = UrlParts::after_scheme("", rest);
        let host = place.split(':').next().unwrap_or_default().trim_end_matches('.');
        if !host.eq_ignore_ascii_case(&self.host) {
            return Some(Destination::OtherName);
        }
        // Some proxies drop the query.
        let paths = [self.path.as_str(), self.path.split('?').next().unwrap_or_default()];
        let is_same = paths.iter().any(|path| path.eq_ignore_ascii_case(&encoded(tail)));
        let destination = if is_same { Destination::Https } else { Destination::HttpsPath };
        (scheme == "https:" && origin == Origin::Http(HTTP_PORT)).then_some(destination)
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
    let slash = if path.starts_with('/') { "" } else { "/" };
    format!("{slash}{}", utf8_percent_encode(path, ESCAPED_IN_PATH))
}

#[cfg(test)]
mod tests {
    use super::{Origin, Site};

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
    fn a_redirect_is_told_by_where_it_leads() {
        use super::Destination::{Https, HttpsPath, OtherName};
        let site = Site::parse("a.org/b?c=1").unwrap();
        for (location, from_80, from_443) in [
            ("https://a.org/b?c=1", Some(Https), None),
            ("HTTPS://A.org.:8443/b", Some(Https), None),
            ("https://a.org/b/login", Some(HttpsPath), None),
            ("https://a.org", Some(HttpsPath), None),
            ("https://auth.a.org/b?c=1", Some(OtherName), Some(OtherName)),
            ("//auth.a.org/", Some(OtherName), Some(OtherName)),
            ("http://a.org/login", None, None),
            ("/login?back=https://b.org/", None, None),
        ] {
            assert_eq!(site.destination(Origin::Http(80), location), from_80, "{location}");
            assert_eq!(site.destination(Origin::Https(443), location), from_443, "{location}");
        }
        let root = Site::parse("a.org").unwrap();
        assert_eq!(root.destination(Origin::Http(80), "https://a.org"), Some(Https));
    }
}
