//! Addresses that renew itself asks over HTTP, and the loopback rule for plain http. A url may
//! hold credentials: neither messages nor `Debug` repeat it whole.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use crate::config::value::{ValueError, plain};
use renew_base::text::url::UrlParts;

/// A checked `http://` or `https://` address.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpUrl {
    text: String,
    host: String,
}

impl HttpUrl {
    /// Checks an address. The message never repeats it.
    ///
    /// # Errors
    /// Another scheme, no host, a bad port, blanks or control characters.
    pub fn parse(text: &str) -> Result<HttpUrl, ValueError> {
        let forms = "write http://host:port/path or https://host/path";
        plain(text)?;
        if text.chars().any(char::is_whitespace) {
            return Err(ValueError::new("holds a blank", forms));
        }
        let Some(UrlParts { scheme: "http" | "https", place, .. }) = UrlParts::split(text) else {
            return Err(ValueError::new("is not an http or https address", forms));
        };
        let (host, port, is_host) = match place.strip_prefix('[').and_then(|v6| v6.split_once(']'))
        {
            Some((host, after)) => {
                let is_whole = after.is_empty() || after.starts_with(':');
                (host, after.strip_prefix(':'), is_whole && host.parse::<Ipv6Addr>().is_ok())
            }
            None => {
                let (host, port) =
                    place.split_once(':').map_or((place, None), |(h, p)| (h, Some(p)));
                (host, port, host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)))
            }
        };
        if host.is_empty() {
            return Err(ValueError::new("names no host", forms));
        }
        if !is_host {
            return Err(ValueError::new("has a host with characters that no host name has", forms));
        }
        if port.is_some_and(|port| port.parse::<u16>().is_err()) {
            return Err(ValueError::new("has a port that is not a number below 65536", forms));
        }
        Ok(HttpUrl { text: text.to_owned(), host: host.to_ascii_lowercase() })
    }

    /// The same, but plain http only to this host itself.
    ///
    /// # Errors
    /// As [`HttpUrl::parse`], and plain http to another host.
    pub fn parse_confidential(text: &str) -> Result<HttpUrl, ValueError> {
        let url = HttpUrl::parse(text)?;
        if url.text.starts_with("http://") && !url.is_loopback() {
            return Err(ValueError::new("plain http is allowed only to this host", "use https://"));
        }
        Ok(url)
    }

    /// Checks the address of a health endpoint, in which `http://` may be left out.
    pub fn parse_endpoint(text: &str) -> Result<HttpUrl, ValueError> {
        if plain(text)?.split('?').next().is_some_and(|base| base.contains("//")) {
            return HttpUrl::parse(text);
        }
        let url = HttpUrl::parse(&format!("http://{text}"))?;
        if url.host.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(ValueError::new("names no host", "write it like localhost:8080/health"));
        }
        if url.parts().0.ends_with(":443") {
            return Err(ValueError::new("has the port of https", "begin with https:// or http://"));
        }
        Ok(url)
    }

    /// The same for a peer. A bare host is refused: it may stand for `local_url` on that host.
    pub fn parse_peer(text: &str) -> Result<HttpUrl, ValueError> {
        if text.contains([':', '/']) { HttpUrl::parse_endpoint(text) } else { HttpUrl::parse(text) }
    }

    /// The whole address, for the request itself.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The scheme with the authority, the path without a final slash, and the query with its `?`.
    pub fn parts(&self) -> (&str, &str, &str) {
        let text = self.text.split('#').next().unwrap_or_default();
        let (base, query) = text.split_at(text.find('?').unwrap_or(text.len()));
        let (origin, path) =
            base.split_at(base.match_indices('/').nth(2).map_or(base.len(), |(at, _)| at));
        (origin, path.trim_end_matches('/'), query)
    }

    /// The value of a query parameter as it is written, unless it is empty.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self.parts().2.split(['?', '&']);
        pairs
            .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
            .filter(|value| !value.is_empty())
    }

    /// The host, lower case, without brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns true if the host is `localhost`, in 127.0.0.0/8, or `::1`.
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// Scheme and host only: path, query and user may hold a token.
impl fmt::Debug for HttpUrl {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let scheme = self.text.split(':').next().unwrap_or_default();
        write!(f, "{scheme}://{}/…", self.host)
    }
}

#[cfg(test)]
mod tests {
    use super::HttpUrl;

    #[test]
    fn the_host_is_found() {
        for (text, host, loopback) in [
            ("http://localhost:8080/health", "localhost", true),
            ("https://Node-2.example.org", "node-2.example.org", false),
            ("http://127.0.0.2:1/", "127.0.0.2", true),
            ("http://[::1]:8080/x", "::1", true),
            ("https://u:p@h.example?q", "h.example", false),
        ] {
            let url = HttpUrl::parse(text).unwrap();
            assert_eq!((url.host(), url.is_loopback()), (host, loopback), "{text}");
        }
    }

    #[test]
    fn malformed_urls_are_refused() {
        for text in [
            "",
            "localhost:80",
            "ftp://h/",
            "http://",
            "http:///x",
            "http://h:99999/",
            "http://h:/",
            "http://a b/",
            "http://h/\n",
            "http://:80/",
            "http://[@]",
            "http://[::1",
            "http://[::1]a:80/",
            "http://a,b/",
        ] {
            assert!(HttpUrl::parse(text).is_err(), "{text:?}");
        }
        assert!(HttpUrl::parse_confidential("http://example.org/hook").is_err());
        assert!(HttpUrl::parse_confidential("http://127.0.0.1/hook").is_ok());
        assert!(HttpUrl::parse_confidential("https://example.org/hook").is_ok());
    }

    #[test]
    fn secrets_are_not_shown() {
        let url = HttpUrl::parse("https://user:hunter2@h.example/token?x=1").unwrap();
        assert_eq!(format!("{url:?}"), "https://h.example/…");
    }
}
