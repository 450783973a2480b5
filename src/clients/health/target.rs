//! Health URLs, split for sending and for display. Never displays credentials or a query.

use std::fmt;

use renew_base::text::url::{UrlParts, basic_authorization};

/// A health URL that the caller has validated. An invalid one is never healthy.
#[derive(Clone, PartialEq, Eq)]
pub struct HealthUrl {
    url: String,
    host: String,
    port: Option<u16>,
    shown: String,
    authorization: Option<String>,
}

impl HealthUrl {
    /// Takes an address apart. `user:password@` in it is sent as Basic authorization (RFC 7617).
    pub fn new(url: &str) -> HealthUrl {
        let url = url.split('#').next().unwrap_or_default();
        let UrlParts { scheme, user, place, tail } =
            UrlParts::split(url).unwrap_or_else(|| UrlParts::after_scheme("http", url));
        let shown = match tail.split_once('?') {
            Some((path, _)) => format!("{scheme}://{place}{path}?…"),
            None => format!("{scheme}://{place}{tail}"),
        };
        HealthUrl {
            url: format!("{scheme}://{place}{tail}"),
            host: host_of(place).trim_end_matches('.').to_ascii_lowercase(),
            port: match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
                Some((_, port)) => port.parse().ok(),
                None if scheme.eq_ignore_ascii_case("https") => Some(443),
                None => Some(80),
            },
            shown,
            authorization: user.map(basic_authorization),
        }
    }

    /// The address for a request, without credentials.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The host, lower case, without brackets or a last dot.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port, unless it is no number.
    pub fn port(&self) -> Option<u16> {
        self.port
    }

    /// The value of the `Authorization` header, if there is one to send.
    pub fn authorization(&self) -> Option<&str> {
        self.authorization.as_deref()
    }
}

/// Leaves out credentials and the query.
impl fmt::Display for HealthUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

impl fmt::Debug for HealthUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

/// The host of `host:port` or `[v6]:port`.
fn host_of(place: &str) -> &str {
    match place.strip_prefix('[') {
        Some(v6) => v6.split(']').next().unwrap_or_default(),
        None => place.split(':').next().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::HealthUrl;

    #[test]
    fn a_health_url_is_split_into_its_parts() {
        for (text, url, host, shown) in [
            ("http://a:1/health", "http://a:1/health", "a", "http://a:1/health"),
            ("https://Web-1.Lan./x", "https://Web-1.Lan./x", "web-1.lan", "https://Web-1.Lan./x"),
            ("http://[::1]:8080", "http://[::1]:8080", "::1", "http://[::1]:8080"),
            ("http://127.0.0.2", "http://127.0.0.2", "127.0.0.2", "http://127.0.0.2"),
            ("http://u:p@a/h?t=1#f", "http://a/h?t=1", "a", "http://a/h?…"),
            ("http://a?x@y", "http://a?x@y", "a", "http://a?…"),
            ("http://u:p/@a", "http://u:p/@a", "u", "http://u:p/@a"),
            ("a:1/h", "http://a:1/h", "a", "http://a:1/h"),
            ("", "http://", "", "http://"),
        ] {
            let target = HealthUrl::new(text);
            assert_eq!((target.url(), target.host()), (url, host), "{text}");
            assert_eq!((target.to_string(), format!("{target:?}")), (shown.into(), shown.into()));
        }
    }

    #[test]
    fn credentials_are_sent_and_never_shown() {
        for (user, header) in [
            ("Aladdin:open%20sesame", "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="),
            ("a:100%", "Basic YToxMDAl"),
            ("a:%+1", "Basic YTolKzE="),
            ("a%40b:c@d", "Basic YUBiOmNAZA=="),
        ] {
            let target = HealthUrl::new(&format!("https://{user}@h/health"));
            assert_eq!(target.authorization(), Some(header), "{user}");
            assert_eq!(format!("{target} {target:?}"), "https://h/health https://h/health");
        }
        assert_eq!(HealthUrl::new("http://h/").authorization(), None);
    }
}
