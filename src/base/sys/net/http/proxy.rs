//! Chooses a proxy from the environment by docker's rules: the variable of the scheme, `NO_PROXY`,
//! and none for this host. ureq's own rules ignore the scheme and know no address blocks.

use std::net::IpAddr;

use ureq::{Proxy, ProxyProtocol};

use super::cidr::Cidr;
use super::error::HttpError;
use crate::text::url::UrlParts;

/// The proxy for a request to `url`, or none.
pub(super) fn proxy_for(url: &str, env_var: impl Fn(&str) -> Option<String>) -> Option<String> {
    let (scheme, host) = scheme_and_host(url)?;
    let names = match scheme {
        "https" => ["HTTPS_PROXY", "https_proxy"],
        _ => ["HTTP_PROXY", "http_proxy"],
    };
    if is_this_host(host) {
        return None;
    }
    let exempt = env_var("NO_PROXY").or_else(|| env_var("no_proxy")).unwrap_or_default();
    if exempt.split(',').any(|entry| covers(entry.trim(), host)) {
        return None;
    }
    names.iter().find_map(|name| env_var(name))
}

/// Reads the address of a proxy. It may hold a password, so no error repeats it.
pub(super) fn usable(address: &str) -> Result<Proxy, HttpError> {
    let why = match Proxy::new(address) {
        Ok(proxy) if matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https) => {
            return Ok(proxy);
        }
        // ureq is built without SOCKS, and would panic.
        Ok(_) => "is a SOCKS proxy, which renew cannot use",
        Err(_) => "is not a URL",
    };
    Err(HttpError::Protocol(format!(
        "the proxy named by the environment {why}; name an http proxy in HTTPS_PROXY and \
         HTTP_PROXY, or the server in NO_PROXY"
    )))
}

fn scheme_and_host(url: &str) -> Option<(&str, &str)> {
    let UrlParts { scheme, place, .. } = UrlParts::split(url)?;
    let host = match place.strip_prefix('[') {
        Some(v6) => v6.split(']').next()?,
        None => place.split(':').next()?,
    };
    Some((scheme, host))
}

fn is_this_host(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Matches `host` against one entry of `NO_PROXY`: `*`, an address, a block, or a domain.
fn covers(entry: &str, host: &str) -> bool {
    if entry.is_empty() {
        return false;
    }
    if entry == "*" {
        return true;
    }
    if let Ok(address) = host.parse::<IpAddr>() {
        return entry.parse::<Cidr>().is_ok_and(|block| block.contains(address));
    }
    let entry = entry.split(':').next().unwrap_or(entry).to_ascii_lowercase();
    let domain = entry.trim_start_matches('*').trim_start_matches('.');
    let host = host.to_ascii_lowercase();
    let below = host.strip_suffix(domain).is_some_and(|front| front.ends_with('.'));
    // `.example.com` covers what is below it, `example.com` also itself.
    below || (host == domain && !entry.starts_with(['.', '*']))
}

#[cfg(test)]
mod tests {
    use super::{proxy_for, usable};

    #[test]
    fn only_http_proxies_are_usable() {
        for address in ["proxy", "proxy:3128", "http://u:p%40w@proxy/", "HTTPS://[::1]:1"] {
            assert!(usable(address).is_ok(), "{address}");
        }
        for scheme in ["socks", "socks4", "socks4a", "socks5", "SOCKS5H", "ftp", "two words"] {
            let error = usable(&format!("{scheme}://u:hunter2@proxy:1")).unwrap_err().to_string();
            assert_eq!(error.contains("SOCKS"), scheme.starts_with(['s', 'S']), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn the_environment_decides() {
        let env = |name: &str| match name {
            "HTTPS_PROXY" => Some("http://secure:1".to_owned()),
            "http_proxy" => Some("http://plain:2".to_owned()),
            "NO_PROXY" => Some("lan, .below.example,10.0.0.0/8,exact.example:443".to_owned()),
            _ => None,
        };
        for (url, wanted) in [
            ("https://ghcr.io/v2/", Some("http://secure:1")),
            ("http://ghcr.io/v2/", Some("http://plain:2")),
            ("https://localhost:5000/", None),
            ("http://127.3.2.1:5000/", None),
            ("http://[::1]:5000/", None),
            ("https://lan/", None),
            ("https://registry.lan:5000/", None),
            ("https://wlan/", Some("http://secure:1")),
            ("https://a.below.example/", None),
            ("https://below.example/", Some("http://secure:1")),
            ("https://exact.example/", None),
            ("https://10.2.3.4/", None),
            ("https://11.2.3.4/", Some("http://secure:1")),
            ("no url", None),
        ] {
            assert_eq!(proxy_for(url, env).as_deref(), wanted, "{url}");
        }
        assert_eq!(proxy_for("https://ghcr.io/", |_| None), None);
        let all = |name: &str| (name != "no").then(|| "*".to_owned());
        assert_eq!(proxy_for("https://ghcr.io/", all), None);
    }
}
