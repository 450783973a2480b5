//! The parsers of what registries answer, for `tests/fuzz`. Asks none.

use std::sync::Arc;
use std::time::Duration;

use ureq::http::Uri;

use crate::{Parser, seen, text};
use renew_base::sys::net::http::Head;
use renew_clients::docker::credentials::{Credentials, CredentialsError, RegistryAuth};
use renew_clients::docker::engine::{InsecureRegistries, Platform};
use renew_clients::docker::reference::Reference;
use renew_clients::docker::registry::auth::TokenServer;
use renew_clients::docker::registry::challenge::Challenge;
use renew_clients::docker::registry::endpoint::endpoints;
use renew_clients::docker::registry::error::{RegistryError, check};
use renew_clients::docker::registry::manifest::Manifest;
use renew_clients::docker::registry::route::{redirect_target, split_url};
use renew_clients::docker::registry::tags::{ImageConfig, Page, next_link};
use renew_clients::docker::registry::{RegistryClient, RegistryConfig};

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "manifest",
        sources: &["clients/docker/registry/manifest.rs"],
        words: &["\"manifests\"", "\"layers\"", "\"config\"", "\"platform\"", "\"variant\""],
        pace_us: 2,
        read: manifest,
    },
    Parser {
        name: "tag-list",
        sources: &["clients/docker/registry/tags.rs"],
        words: &["\"tags\"", "\"created\"", "\"Labels\"", ">; rel=\"next\""],
        pace_us: 2,
        read: tag_list,
    },
    Parser {
        name: "hosts-toml",
        sources: &["clients/docker/registry/hosts.rs"],
        words: &["[host.\"", "server = ", "capabilities = [", "skip_verify = true"],
        pace_us: 5,
        read: |input| seen(&renew_clients::docker::registry::hosts::parse(&text(input))?),
    },
    Parser {
        name: "registry-head",
        sources: &[
            "clients/docker/registry/auth.rs",
            "clients/docker/registry/challenge.rs",
            "clients/docker/registry/endpoint.rs",
            "clients/docker/registry/error.rs",
            "clients/docker/registry/route.rs",
        ],
        words: &[
            "401\n",
            "429\n",
            "503\n",
            "307\n",
            "www-authenticate: Bearer realm=\"https://",
            "location: https://",
            "retry-after: ",
            "date: ",
            "registry.git.example.com",
            "git.example.com",
        ],
        pace_us: 5,
        read: registry_head,
    },
];

/// Reads the input as a page, as the configuration of an image, and as a `Link` header.
fn tag_list(input: &[u8]) -> Option<u64> {
    let is_page = serde_json::from_slice::<Page<'_>>(input).is_ok();
    let config = serde_json::from_slice::<ImageConfig>(input).ok();
    let presence = config.map(|it| it.presence(&Platform::from_machine("linux", "x86_64")));
    let head = Head { status: 200, headers: vec![("link".to_owned(), text(input).to_string())] };
    let link = next_link(&head);
    (is_page || presence.is_some() || link.is_some()).then_some(())?;
    seen(&(is_page, presence, link))
}

/// What is here already need not come, and an index has an image only for who can run one of it.
fn manifest(input: &[u8]) -> Option<u64> {
    match Manifest::parse(input).ok()? {
        Manifest::Image(image) => {
            let beside_itself = image.bytes_beside(std::slice::from_ref(&image));
            assert_eq!(beside_itself, 0, "all of it is here");
            seen(&(image.bytes_beside(&[]), image))
        }
        Manifest::Index(index) => {
            let chosen = ["x86_64", "aarch64", "armv7l"].map(|machine| {
                let platform = Platform::from_machine("linux", machine);
                let digest = index.digest_for(&platform);
                assert!(digest.is_err() || !index.suits_none(&platform), "{machine}");
                digest
            });
            seen(&chosen)
        }
        Manifest::Obsolete => None,
    }
}

/// Whom the registry `registry.git.example.com` may send our credentials to.
const OWN: [&str; 3] = ["registry.git.example.com", "git.example.com", "example.com"];

/// A status, and a header on each line: whatever they say, credentials go to the registry's own
/// alone, and a redirect leads to the host that renew takes it for.
fn registry_head(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let (status, lines) = text.split_once('\n')?;
    let headers = lines.lines().filter_map(|line| line.split_once(": "));
    let headers = headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let head = Head { status: status.trim().parse().ok()?, headers };
    let name = Reference::parse("registry.git.example.com/a:t").unwrap().named().unwrap().clone();
    let (own, path) = split_url("https://registry.git.example.com/v2/a/manifests/t").unwrap();
    let target = redirect_target(&head, &own, &path);
    if let Some((site, path)) = &target {
        let uri: Option<Uri> = format!("https://{}{path}", site.authority).parse().ok();
        let host = uri.as_ref().and_then(Uri::host).map(str::to_ascii_lowercase);
        assert!(host.is_none_or(|host| host == site.host()), "{target:?} is read in two ways");
    }
    let challenge = Challenge::in_head(&head);
    if let Some(Challenge::Bearer { realm, service, .. }) = &challenge {
        let config = RegistryConfig {
            insecure: InsecureRegistries::default(),
            certs_dir: "/nonexistent".into(),
            system_roots: "/nonexistent".into(),
            timeout: Duration::from_secs(60),
        };
        let client = RegistryClient::new(config, Arc::new(Password));
        let wallet = Password.find(name.registry()).unwrap();
        let endpoint = &endpoints(name.registry(), &[])[0];
        if let Ok(server) = TokenServer::from_realm(&client.routes, &name, endpoint, realm) {
            let request = server.request(&client.routes, wallet.as_ref(), service.as_deref(), "x");
            let address = format!("https://{}{}", server.site.authority, request.url);
            let uri: Option<Uri> = address.parse().ok();
            let host = uri.as_ref().and_then(Uri::host).unwrap_or_default().to_ascii_lowercase();
            let shown = request.headers.iter().any(|(name, _)| name == "Authorization");
            assert!(!shown || uri.is_none() || OWN.contains(&&*host), "{host} gets a password");
        }
    }
    let refused = check(&name, name.registry(), &head).err();
    let rest = match &refused {
        Some(RegistryError::RateLimited { retry_after, .. }) => *retry_after,
        _ => None,
    };
    seen(&(target, challenge, rest, refused.map(|error| error.to_string())))
}

/// Has a password for every registry.
struct Password;

impl Credentials for Password {
    fn find(&self, _: &str) -> Result<Option<RegistryAuth>, CredentialsError> {
        Ok(Some(RegistryAuth::Password { user: "u".to_owned(), password: "hunter2".to_owned() }))
    }
}
