//! Connects to registries over https, with the certificates that docker would trust. Falls back to
//! unverified https or plain http only for this host and the engine's insecure registries.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use crate::docker::engine::InsecureRegistries;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::net::http::{
    Client, Head, Http, HttpError, Method, Request, Response, TlsTrust, Via,
};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_base::text::url::UrlParts;

/// No bundle of certificate authorities comes near this.
const CERTIFICATES_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// The distribution specification asks registries to take manifests up to this size.
const MANIFEST_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// The connection settings for registries.
#[derive(Debug, Clone)]
pub struct RegistryConfig {
    /// The engine's insecure registries, so that renew trusts the same ones.
    pub insecure: InsecureRegistries,
    /// A folder with one folder per registry, each with `*.crt` files; usually `CERTS_DIR`.
    pub certs_dir: PathBuf,
    /// A file of certificate authorities; usually `SYSTEM_ROOTS`. It need not exist.
    pub system_roots: PathBuf,
    /// The time limit of one request.
    pub timeout: Duration,
}

/// A host with its port, and how it may be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    /// As in a URL.
    pub authority: String,
    /// The only permitted scheme, if a URL named one.
    pub scheme: Option<Scheme>,
    /// What a `hosts.toml` says of its certificate.
    pub trust: SiteTrust,
}

/// The trust in a site beyond the engine's general settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SiteTrust {
    /// The authorities in these files count too.
    Also(Vec<PathBuf>),
    /// It needs no verified certificate.
    Blind,
}

/// The first part of a URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    Http,
    Https,
}

impl Site {
    pub(super) fn new(authority: &str) -> Site {
        Site { authority: authority.to_owned(), scheme: None, trust: SiteTrust::Also(Vec::new()) }
    }

    /// The host without its port, in lower case.
    pub fn host(&self) -> String {
        let end = match self.authority.rfind(']') {
            Some(bracket) => bracket + 1,
            None => self.authority.find(':').unwrap_or(self.authority.len()),
        };
        self.authority.get(..end).unwrap_or_default().to_ascii_lowercase()
    }
}

/// Splits a URL into its site and the rest, which begins with a slash. User names are refused.
pub fn split_url(url: &str) -> Option<(Site, String)> {
    let UrlParts { scheme, user, place: authority, tail } = UrlParts::split(url)?;
    let scheme = match scheme {
        "https" => Scheme::Https,
        "http" => Scheme::Http,
        _ => return None,
    };
    if user.is_some()
        || authority.is_empty()
        || !authority.bytes().all(|b: u8| b.is_ascii_alphanumeric() || b".-:[]_".contains(&b))
    {
        return None;
    }
    let path = tail.split('#').next().unwrap_or_default();
    let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
    Some((Site { scheme: Some(scheme), ..Site::new(authority) }, path))
}

/// Returns the site and the path to which the answer for a `path` of a `site` redirects.
pub fn redirect_target(head: &Head, site: &Site, path: &str) -> Option<(Site, String)> {
    let location = head.header("location").filter(|it| it.bytes().all(|b| b.is_ascii_graphic()))?;
    [301, 302, 303, 307, 308].contains(&head.status).then_some(())?;
    if let Some(rest) = location.strip_prefix("//") {
        let (other, path) = split_url(&format!("https://{rest}"))?;
        return Some((Site { scheme: site.scheme, ..other }, path));
    }
    let (reference, file) = (location.split('#').next()?, path.split('?').next()?);
    let base = match reference.chars().next()? {
        '/' => "",
        '?' => file,
        _ if reference.split(['/', '?']).next()?.contains(':') => return split_url(location),
        _ => &file[..=file.rfind('/')?],
    };
    Some((site.clone(), format!("{base}{reference}")))
}

/// The requirement on a site's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verification {
    Required,
    Waived,
}

/// A scheme and a client with which to reach a site.
#[derive(Debug, Clone)]
struct Route {
    scheme: Scheme,
    client: Client,
}

/// Finds routes to sites, and caches those that worked.
pub struct Routes {
    config: RegistryConfig,
    known: Mutex<BTreeMap<String, Route>>,
    mirrors: Vec<Site>,
}

impl Routes {
    pub(super) fn new(config: RegistryConfig) -> Routes {
        Routes { config, known: Mutex::default(), mirrors: Vec::new() }
    }

    /// Sets the URLs of the engine's mirrors. Those with `http://` may be reached over plain http.
    pub(super) fn set_mirrors(&mut self, urls: &[String]) {
        self.mirrors = urls.iter().filter_map(|url| Some(split_url(url)?.0)).collect();
    }

    /// Builds a request with the configured timeout and the size limit of a manifest.
    pub(super) fn request(&self, method: Method, url: &str) -> Request {
        Request::new(method, url, self.config.timeout).body_bytes_max(MANIFEST_BYTES_MAX)
    }

    /// Returns true if credentials may go to this site without a verified certificate.
    pub(super) fn is_insecure(&self, site: &Site) -> bool {
        site.trust == SiteTrust::Blind || self.config.insecure.contains(&site.authority)
    }

    /// Sends a request whose URL is only a path, over the cached route or the first permitted one
    /// that works.
    pub(super) fn send(&self, site: &Site, request: &Request) -> Result<Response, HttpError> {
        self.send_with(site, self.verification_for(site), request)
    }

    fn verification_for(&self, site: &Site) -> Verification {
        if self.is_insecure(site) { Verification::Waived } else { Verification::Required }
    }

    fn send_with(
        &self,
        site: &Site,
        verification: Verification,
        request: &Request,
    ) -> Result<Response, HttpError> {
        let insecure = verification == Verification::Waived;
        // An unverified route must not be reused where verification is required.
        let key = format!("{verification:?} {site:?}");
        let known = locked(&self.known).get(&key).cloned();
        if let Some(route) = known {
            return route.send(site, request);
        }
        let mut failure = HttpError::Tls("no connection to it is permitted".to_owned());
        let clock = SystemClock::default();
        let began = clock.monotonic();
        let mut attempts = self.attempts(site, verification)?.into_iter().peekable();
        while let Some((scheme, trust)) = attempts.next() {
            let route = Route { scheme, client: Client::tcp(&trust, Via::Environment)? };
            // All routes share the request's time. One that may hang leaves a third for the next.
            let left = request.timeout.saturating_sub(clock.monotonic().saturating_sub(began));
            let others = insecure && attempts.peek().is_some();
            let timeout = if others { left * 2 / 3 } else { left };
            match route.send(site, &Request { timeout, ..request.clone() }) {
                Ok(answer) => {
                    locked(&self.known).insert(key, route);
                    return Ok(answer);
                }
                // The error names the limit of the whole request, not this route's share.
                Err(HttpError::Timeout(_)) => failure = HttpError::Timeout(request.timeout),
                Err(cause) => failure = cause,
            }
            // A dead host is as dead the second time, unless the other way is another port.
            if !matches!(failure, HttpError::Tls(_)) && !insecure {
                break;
            }
        }
        Err(failure)
    }

    /// Sends a request to another site than the registry, which has redirected there. Over https that
    /// needs a verified certificate, also on this host or the insecure list. The caller decides
    /// whether plain http will do.
    pub(super) fn send_onward(
        &self,
        site: &Site,
        request: &Request,
    ) -> Result<Response, HttpError> {
        let is_plain = site.scheme == Some(Scheme::Http);
        let verification = if is_plain { Verification::Waived } else { Verification::Required };
        match self.send_with(site, verification, request) {
            Err(HttpError::Tls(why)) => {
                Err(HttpError::Tls(format!("redirected to {}: {why}", site.authority)))
            }
            other => other,
        }
    }

    /// The schemes and certificates to try, the best first. As docker does: with certificates from its own folder
    /// and the system's, and for insecure registries without any, then over plain http.
    fn attempts(
        &self,
        site: &Site,
        verification: Verification,
    ) -> Result<Vec<(Scheme, TlsTrust)>, HttpError> {
        let mut attempts = Vec::new();
        if site.scheme == Some(Scheme::Http) && self.mirrors.contains(site) {
            // The engine is configured to use plain http for this mirror.
            attempts.push((Scheme::Http, TlsTrust::Public));
        } else if verification == Verification::Waived {
            attempts.push((Scheme::Https, TlsTrust::Anyone));
            attempts.push((Scheme::Http, TlsTrust::Public));
        } else {
            let system = renew_base::sys::net::http::authorities(&self.config.system_roots);
            let mut files = self.own_certificates(site)?;
            if files.is_empty() {
                attempts.push((Scheme::Https, TlsTrust::Public));
                attempts.extend(system.map(|file| (Scheme::Https, TlsTrust::Only(vec![file]))));
            } else {
                files.extend(system);
                attempts.push((Scheme::Https, TlsTrust::Only(files)));
                attempts.push((Scheme::Https, TlsTrust::Public));
            }
        }
        attempts.retain(|(offered, _)| site.scheme.is_none_or(|wanted| *offered == wanted));
        Ok(attempts)
    }

    /// The certificate authorities that docker keeps for this registry.
    fn own_certificates(&self, site: &Site) -> Result<Vec<Vec<u8>>, HttpError> {
        let mut paths = authorities_in(&self.config.certs_dir.join(&site.authority));
        if let SiteTrust::Also(more) = &site.trust {
            paths.extend_from_slice(more);
        }
        let read = |path: &PathBuf| {
            trust::read(path, Owners::Root, CERTIFICATES_BYTES_MAX)
                .map_err(|cause| unreadable(path, &cause.into()))
        };
        paths.iter().map(read).collect()
    }
}

/// Lists the `*.crt` files of a folder, which need not exist.
pub(super) fn authorities_in(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "crt")).collect()
}

fn unreadable(path: &Path, cause: &std::io::Error) -> HttpError {
    HttpError::Tls(format!("cannot read {}: {cause}", path.display()))
}

impl Route {
    fn send(&self, site: &Site, request: &Request) -> Result<Response, HttpError> {
        let url = match self.scheme {
            Scheme::Http => format!("http://{}{}", site.authority, request.url),
            Scheme::Https => format!("https://{}{}", site.authority, request.url),
        };
        self.client.send(&Request { url, ..request.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{Wallet, client};
    use super::{Scheme, Site};
    use renew_base::sys::net::http::TlsTrust;

    #[test]
    fn a_location_is_resolved_as_a_browser_does() {
        for (location, expected) in [
            ("/store/1?x=a:b#c", Some("r /store/1?x=a:b")),
            ("other", Some("r /v2/a/other")),
            ("?page=2", Some("r /v2/a/b?page=2")),
            ("//cdn/x", Some("cdn /x")),
            ("https://cdn:1", Some("cdn:1 /")),
            ("ftp://cdn/x", None),
            ("https://u:p@cdn/x", None),
            ("/a b", None),
            ("", None),
        ] {
            let headers = vec![("location".to_owned(), location.to_owned())];
            let head = renew_base::sys::net::http::Head { status: 303, headers };
            let found = super::redirect_target(&head, &Site::new("r"), "/v2/a/b?n=1/2");
            let found = found.map(|(site, path)| format!("{} {path}", site.authority));
            assert_eq!(found.as_deref(), expected, "{location}");
        }
    }

    #[test]
    fn a_name_that_is_not_loopback_by_its_letters_gets_verified_https_only() {
        let routes = client(Wallet(None)).routes;
        for name in
            ["localhost.example", "127.0.0.1.example:5000", "a.localhost", "127.1", "0.0.0.0"]
        {
            let site = Site::new(name);
            let attempts = routes.attempts(&site, routes.verification_for(&site)).unwrap();
            assert!(matches!(attempts.as_slice(), [(Scheme::Https, TlsTrust::Public)]), "{name}");
        }
    }
}
