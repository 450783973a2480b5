//! Authentication with registries. Credentials go only to the registry or its own token server,
//! whatever a realm says.

use std::fmt;
use std::net::IpAddr;

use serde::Deserialize;

use super::challenge::Challenge;
use super::endpoint::{Endpoint, HUB_HOST};
use super::error::{Outage, RegistryError, check};
use super::route::{Routes, Scheme, Site, split_url};
use crate::docker::credentials::{Credentials, CredentialsError, RegistryAuth};
use crate::docker::login::login_for;
use crate::docker::reference::Named;
use renew_base::sys::exec::ExecError;
use renew_base::sys::net::http::{Method, Request, escape};

/// Registries whose token server has another name, well known and https.
const TOKEN_SERVERS: &[(&str, &str)] =
    &[(HUB_HOST, "auth.docker.io"), ("docker.elastic.co", "docker-auth.elastic.co")];

/// The value of an `Authorization` header. Never shown.
#[derive(Clone)]
pub(super) struct Authorization {
    pub(super) header: String,
    /// True if the token was issued anonymously although credentials exist. The engine sends them.
    pub(super) anonymous: bool,
}

impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an authorization")
    }
}

/// The keychain for a server that must get no credentials.
pub(super) struct Anonymous;

impl Credentials for Anonymous {
    fn find(&self, _: &str) -> Result<Option<RegistryAuth>, CredentialsError> {
        Ok(None)
    }
}

/// The scope of a token for reading the repository of a `name`.
pub(super) fn pull_scope(name: &Named) -> String {
    format!("repository:{}:pull", name.repository())
}

/// Obtains the authorization that an endpoint demands with the `challenge` of its 401.
pub(super) fn authorize(
    routes: &Routes,
    keychain: &dyn Credentials,
    name: &Named,
    endpoint: &Endpoint,
    challenge: Option<Challenge>,
) -> Result<Authorization, RegistryError> {
    let (registry, site) = (&endpoint.name, &endpoint.site);
    let credentials = keychain.find(registry).map_err(|cause| match cause {
        // A hanging helper costs as much time as a silent registry, so it gets the same back-off.
        CredentialsError::Helper(_, ExecError::Deadline(..)) => {
            let (registry, why) = (registry.clone(), cause.to_string());
            RegistryError::Unreachable { registry, why, outage: Outage::Silent }
        }
        cause => RegistryError::Credentials(cause),
    })?;
    match challenge {
        None => Err(RegistryError::denied(name, "the registry names no supported way to log in")),
        Some(Challenge::Basic)
            if site.scheme == Some(Scheme::Http) && !routes.is_insecure(site) =>
        {
            let why = format!("{registry} wants a password, which is not sent without encryption");
            Err(RegistryError::denied(name, &why).uncertain())
        }
        Some(Challenge::Basic) => match credentials.as_ref().and_then(RegistryAuth::basic) {
            Some(header) => Ok(Authorization { header, anonymous: false }),
            None => Err(RegistryError::denied(
                name,
                &format!("it wants a password; `docker login {registry}`"),
            )),
        },
        Some(Challenge::Bearer { realm, service, scope }) => {
            let mut server = TokenServer::from_realm(routes, name, endpoint, &realm)?;
            server.belongs_to_registry = server.belongs_to_registry
                || server.has_same_credentials(keychain, credentials.as_ref());
            let scope = scope.unwrap_or_else(|| pull_scope(name));
            let request = server.request(routes, credentials.as_ref(), service.as_deref(), &scope);
            server.token(routes, name, &request, credentials.is_some())
        }
    }
}

/// A token server.
pub struct TokenServer {
    pub site: Site,
    path: String,
    /// The endpoint for which it issues tokens.
    endpoint: Endpoint,
    /// Only then may it receive credentials.
    belongs_to_registry: bool,
}

impl TokenServer {
    /// The token server a realm names. Plain http only beside an insecure registry on the same
    /// host; strangers only over https, and without credentials.
    pub fn from_realm(
        routes: &Routes,
        name: &Named,
        endpoint: &Endpoint,
        realm: &str,
    ) -> Result<TokenServer, RegistryError> {
        let registry = &endpoint.site;
        let refuse = |why: &str| {
            let why = format!("its token server {realm:?} {why}");
            Err(RegistryError::denied(name, &why).uncertain())
        };
        let Some((mut site, path)) = split_url(realm) else { return refuse("is not a URL") };
        let insecure = routes.is_insecure(registry);
        let same_host = site.host() == registry.host();
        if same_host {
            site.trust = registry.trust.clone();
        }
        match site.scheme {
            Some(Scheme::Https) => {}
            _ if insecure && same_host && routes.is_insecure(&site) => {}
            _ => return refuse("would be asked without encryption, which is not permitted"),
        }
        let belongs_to_registry = same_host || is_own(&registry.host(), &site.host());
        Ok(TokenServer { site, path, endpoint: endpoint.clone(), belongs_to_registry })
    }

    /// Returns true if docker stores identical credentials for the token server, by which an
    /// operator declares that it belongs to the registry. Different credentials are never sent: the
    /// registry chooses the scope and receives the token, and has no right to them.
    fn has_same_credentials(
        &self,
        keychain: &dyn Credentials,
        credentials: Option<&RegistryAuth>,
    ) -> bool {
        credentials.is_some()
            && keychain.find(&self.site.authority).ok().flatten().as_ref() == credentials
    }

    pub fn request(
        &self,
        routes: &Routes,
        credentials: Option<&RegistryAuth>,
        service: Option<&str>,
        scope: &str,
    ) -> Request {
        let shown = credentials.filter(|_| self.belongs_to_registry);
        let mut query = format!("scope={}", escape(scope));
        if let Some(service) = service {
            query.push_str(&format!("&service={}", escape(service)));
        }
        if let Some(RegistryAuth::IdentityToken(token)) = shown {
            let form = format!(
                "grant_type=refresh_token&client_id=renew&{query}&refresh_token={}",
                escape(token)
            );
            let request = routes.request(Method::Post, &self.path);
            return request.body("application/x-www-form-urlencoded", form);
        }
        let mark = if self.path.contains('?') { '&' } else { '?' };
        let request = routes.request(Method::Get, &format!("{}{mark}{query}", self.path));
        match shown.and_then(RegistryAuth::basic) {
            Some(basic) => request.header("Authorization", basic),
            None => request,
        }
    }

    fn token(
        &self,
        routes: &Routes,
        name: &Named,
        request: &Request,
        have_credentials: bool,
    ) -> Result<Authorization, RegistryError> {
        #[derive(Deserialize)]
        struct Granted {
            token: Option<String>,
            access_token: Option<String>,
        }
        let answer = self.endpoint.send(routes, &self.site, request)?;
        match answer.head.status {
            400 | 401 | 403 | 404 if have_credentials && !self.belongs_to_registry => {
                let why = format!(
                    "its token server {server} may belong to a third party, so the credentials \
                     for {} were not sent there; if it is yours, give {server} the same entry in \
                     docker's config.json",
                    self.endpoint.name,
                    server = self.site.authority
                );
                return Err(RegistryError::denied(name, &why).uncertain());
            }
            400 | 401 | 403 | 404 => {
                let login = login_for(&name.to_string());
                let why = format!("the registry's token server refuses us; {login} again");
                return Err(RegistryError::denied(name, &why));
            }
            _ => check(name, &self.endpoint.name, &answer.head)?,
        }
        // Never quoted: it holds the token.
        let granted: Option<Granted> = serde_json::from_slice(&answer.body).ok();
        let token = granted
            .and_then(|granted| granted.token.or(granted.access_token))
            .filter(|token| !token.is_empty() && token.bytes().all(|b| b.is_ascii_graphic()));
        match token {
            Some(token) => Ok(Authorization {
                header: format!("Bearer {token}"),
                anonymous: have_credentials && !self.belongs_to_registry,
            }),
            None => Err(RegistryError::unexpected(name, "its token server gave no token")),
        }
    }
}

/// Returns true if the names show that a token server belongs to a registry: a known pair, or a
/// parent domain (`gitlab.com` for `registry.gitlab.com`), whose owner could take the registry over
/// anyway. Siblings such as `a.example-host.net` and `b.example-host.net` may have different
/// owners.
fn is_own(registry: &str, server: &str) -> bool {
    if TOKEN_SERVERS.contains(&(registry, server)) {
        return true;
    }
    let above = registry.strip_suffix(server).is_some_and(|front| front.ends_with('.'));
    is_domain(registry) && is_domain(server) && above
}

fn is_domain(host: &str) -> bool {
    host.parse::<IpAddr>().is_err() && host.contains('.')
}

#[cfg(test)]
mod tests;
