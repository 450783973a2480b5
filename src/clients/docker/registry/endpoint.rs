//! The endpoints of a registry in the engine's order: its mirrors, then the registry itself (moby
//! `registry/service_v2.go`, `lookupV2Endpoints`).

use super::error::RegistryError;
use super::route::{Routes, Site, split_url};
use crate::docker::reference::HUB;
use renew_base::sys::net::http::{Request, Response};

/// The host behind the name docker.io.
pub(super) const HUB_HOST: &str = "registry-1.docker.io";

/// A registry or one of its mirrors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The host and scheme.
    pub site: Site,
    /// The part of its paths before the repository, which usually ends with `/v2`.
    pub api: String,
    /// The end of its paths, with the question mark; usually empty.
    pub query: String,
    /// The name for messages. Docker stores credentials under it.
    pub name: String,
}

impl Endpoint {
    /// Sends a request to `site`: this endpoint or its token server. Errors name the endpoint.
    pub(super) fn send(
        &self,
        routes: &Routes,
        site: &Site,
        request: &Request,
    ) -> Result<Response, RegistryError> {
        routes.send(site, request).map_err(|cause| RegistryError::unreachable(&self.name, &cause))
    }
}

/// Lists the endpoints of a registry in the order in which to try them. Only docker.io has mirrors.
pub fn endpoints(registry: &str, mirrors: &[String]) -> Vec<Endpoint> {
    let (host, mirrors) = if registry == HUB { (HUB_HOST, mirrors) } else { (registry, &[][..]) };
    let mut all: Vec<Endpoint> = mirrors.iter().filter_map(|url| mirror(url)).collect();
    let (site, name) = (Site::new(host), registry.to_owned());
    all.push(Endpoint { site, api: "/v2".to_owned(), query: String::new(), name });
    all
}

/// Parses the URL of a mirror. The scheme defaults to https.
pub(super) fn mirror(url: &str) -> Option<Endpoint> {
    let whole = if url.contains("://") { url.to_owned() } else { format!("https://{url}") };
    let (site, path) = split_url(&whole)?;
    let api = format!("{}/v2", path.trim_end_matches('/'));
    Some(Endpoint { name: site.authority.clone(), site, api, query: String::new() })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::path::PathBuf;
    use std::sync::Arc;
    use std::time::Duration;

    use super::super::tests::{name, with_password};
    use super::super::{RegistryClient, RegistryConfig};
    use super::endpoints;
    use crate::docker::digest::Digest;
    use crate::docker::engine::InsecureRegistries;
    use renew_test_kit::fake_http;
    use renew_test_kit::fake_http::answer;

    #[test]
    fn mirrors_come_first_and_are_of_the_hub_alone() {
        let mirrors =
            ["http://10.0.0.1:5000/", "mirror.example", "https://a.example/hub/", "ftp://x"];
        let mirrors = mirrors.map(str::to_owned);
        let shown = |registry: &str| -> Vec<String> {
            let all = endpoints(registry, &mirrors).into_iter();
            all.map(|one| format!("{} {}{}", one.name, one.site.authority, one.api)).collect()
        };
        assert_eq!(
            shown("docker.io"),
            [
                "10.0.0.1:5000 10.0.0.1:5000/v2",
                "mirror.example mirror.example/v2",
                "a.example a.example/hub/v2",
                "docker.io registry-1.docker.io/v2",
            ]
        );
        assert_eq!(shown("ghcr.io"), ["ghcr.io ghcr.io/v2"]);
    }

    /// A client of an engine with these mirrors.
    fn client_with_mirrors(mirrors: &[String], timeout: Duration) -> RegistryClient {
        let config = RegistryConfig {
            insecure: InsecureRegistries::default(),
            certs_dir: PathBuf::from("/nonexistent"),
            system_roots: PathBuf::from("/nonexistent"),
            timeout,
        };
        RegistryClient::new(config, Arc::new(with_password())).with_mirrors(mirrors)
    }

    #[test]
    fn a_mirror_that_does_not_have_it_or_is_in_trouble_is_followed_by_the_next() {
        let known = Digest::of(b"x");
        let text = known.to_string();
        let (full, asked) = fake_http::tcp(move |_, out| {
            answer(out, 200, &[("Docker-Content-Digest", &text)], "");
        });
        // The kernel gives this port to no other test.
        let dead = 1;
        for status in [401, 403, 404, 418, 429, 500, 503] {
            let (before, log) = fake_http::tcp(move |_, out| answer(out, status, &[], ""));
            let mirrors = [dead, before, full].map(|port| format!("http://127.0.0.1:{port}/hub/"));
            let client = client_with_mirrors(&mirrors, Duration::from_secs(5));
            assert_eq!(client.digest(&name("nginx")).unwrap(), known, "{status}");
            assert_eq!(log.lines(), ["HEAD /hub/v2/library/nginx/manifests/latest"], "{status}");
        }
        assert!(asked.all().iter().all(|one| one.header("authorization").is_none()));
    }

    #[test]
    fn a_rate_limited_mirror_is_skipped_and_the_others_are_asked() {
        let known = Digest::of(b"x");
        let text = known.to_string();
        let limited = |_: &fake_http::Asked, out: &mut dyn std::io::Write| {
            answer(out, 429, &[("Retry-After", "300")], "");
        };
        let ((tired, log), (full, _)) = (
            fake_http::tcp(limited),
            fake_http::tcp(move |_, out| answer(out, 200, &[("Docker-Content-Digest", &text)], "")),
        );
        let mirrors = [tired, full].map(|port| format!("http://127.0.0.1:{port}"));
        let client = client_with_mirrors(&mirrors, Duration::from_secs(5));
        assert_eq!(client.digest(&name("nginx")).unwrap(), known);
        let heard = client.take_contacts();
        let rests: Vec<_> =
            heard.iter().map(|one| (one.registry.as_str(), one.retry_after)).collect();
        let (tired, full) = (format!("127.0.0.1:{tired}"), format!("127.0.0.1:{full}"));
        let wanted = Duration::from_secs(300);
        assert_eq!(rests, [(tired.as_str(), Some(wanted)), (full.as_str(), None)]);
        // Another conversation is told of it.
        let later = client_with_mirrors(&mirrors, Duration::from_secs(5));
        later.skip_rate_limited(&tired, wanted);
        later.skip_rate_limited("docker.io", wanted);
        assert_eq!(later.digest(&name("nginx")).unwrap(), known);
        assert_eq!(log.lines().len(), 1, "it is left alone");
        // Where the mirrors have nothing, it is the hub that is named.
        let alone = client_with_mirrors(&mirrors[..1], Duration::from_secs(60));
        alone.skip_rate_limited(&tired, wanted);
        alone.skip_rate_limited("docker.io", wanted);
        let said = alone.digest(&name("nginx")).unwrap_err().to_string();
        assert!(said.starts_with("docker.io limits how often"), "{said}");
    }

    #[test]
    fn a_silent_registry_is_recognised_and_skipped() {
        // Never accepted: the kernel takes the connection.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let silent = format!("127.0.0.1:{}", listener.local_addr().unwrap().port());
        let client = client_with_mirrors(&[], Duration::from_millis(150));
        let ask =
            |client: &RegistryClient| client.digest(&name(&format!("{silent}/a:t"))).unwrap_err();
        let said = ask(&client).to_string();
        assert!(said.contains("no answer within 0.1 s") || said.contains("within 0.2 s"), "{said}");
        let heard = client.take_contacts();
        assert_eq!((heard.len(), heard[0].registry.as_str()), (1, silent.as_str()));
        let why = heard[0].silent.clone().unwrap();
        // Another conversation is told of it, and says the same without a call.
        let later = client_with_mirrors(&[], Duration::from_secs(60));
        later.skip_silent(&silent, &why);
        assert_eq!(ask(&later).to_string(), said);
        assert_eq!(later.take_contacts(), []);
    }
}
