//! One request to one endpoint, with the logins and the redirects that it takes.
//!
//! A registry may redirect any request, as `docker pull` allows. Its credentials and tokens follow
//! only to the registry itself. Any other server is a *stranger*, which gets at most an anonymous
//! token that it has asked for itself.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::auth::{self, Anonymous, Authorization, pull_scope};
use super::challenge::Challenge;
use super::endpoint::Endpoint;
use super::error::{self, RegistryError};
use super::route::{Routes, Scheme, Site, redirect_target};
use crate::docker::credentials::Credentials;
use crate::docker::reference::Named;
use renew_base::sys::net::http::{Request, Response};
use renew_base::sys::threads::mutex::locked;

/// A registry may redirect to another, and that to its store.
const REDIRECTS_MAX: usize = 5;
const UNAUTHORIZED: u16 = 401;

/// What a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Resource {
    List,
    Manifest,
    /// The caller checks it against its digest.
    Blob,
}

/// What a client has learnt of logins. A token is replaced only when it is refused.
#[derive(Default)]
pub(super) struct Logins {
    /// By server and repository.
    tokens: BTreeMap<(String, String), Authorization>,
    /// The challenge of each registry that would be the same for any repository.
    challenges: BTreeMap<String, Challenge>,
}

pub(super) struct Exchange<'a> {
    pub routes: &'a Routes,
    pub credentials: &'a dyn Credentials,
    pub logins: &'a Mutex<Logins>,
    pub name: &'a Named,
    pub endpoint: &'a Endpoint,
    pub resource: Resource,
}

impl Exchange<'_> {
    /// Sends a request, and authenticates if the registry answers 401.
    pub fn send(&self, request: &Request) -> Result<Response, RegistryError> {
        let mut authorization = self.foreseen_authorization()?;
        let mut answer = self.follow(request, authorization.as_ref())?;
        if answer.head.status == UNAUTHORIZED {
            let challenge = Challenge::in_head(&answer.head);
            let granted = self.authorize(self.credentials, self.endpoint, challenge.clone())?;
            self.remember_challenge(challenge);
            answer = self.follow(request, Some(&granted))?;
            authorization = Some(granted);
        }
        let result = error::check(self.name, &self.endpoint.name, &answer.head);
        let Some(authorization) = authorization else { return result.map(|()| answer) };
        let is_anonymous = authorization.anonymous;
        if !matches!(result, Err(RegistryError::Denied { .. })) {
            locked(self.logins).tokens.insert(self.key(), authorization);
        }
        result.map(|()| answer).map_err(|it| if is_anonymous { it.uncertain() } else { it })
    }

    /// The token of this repository. A registry that has demanded one for another repository is asked
    /// for it at once, which saves its 401.
    fn foreseen_authorization(&self) -> Result<Option<Authorization>, RegistryError> {
        let challenge = locked(self.logins).challenges.get(&self.endpoint.name).cloned();
        let known = locked(self.logins).tokens.get(&self.key()).cloned();
        match known {
            None if challenge.is_some() => {
                match self.authorize(self.credentials, self.endpoint, challenge) {
                    Err(error) if error.is_temporary() => Err(error),
                    // This repository may need no token.
                    granted => Ok(granted.ok()),
                }
            }
            known => Ok(known),
        }
    }

    fn remember_challenge(&self, challenge: Option<Challenge>) {
        if let Some(Challenge::Bearer { realm, service, scope }) = challenge
            && scope.is_none_or(|it| it == pull_scope(self.name))
        {
            let general = Challenge::Bearer { realm, service, scope: None };
            locked(self.logins).challenges.insert(self.endpoint.name.clone(), general);
        }
    }

    /// Sends one request and follows its redirects.
    fn follow(
        &self,
        request: &Request,
        authorization: Option<&Authorization>,
    ) -> Result<Response, RegistryError> {
        let (own, mut request) = (&self.endpoint.site, request.clone());
        let mut site = own.clone();
        let mut answer = self.endpoint.send(self.routes, own, &signed(&request, authorization))?;
        for _ in 0..REDIRECTS_MAX {
            let Some(target) = redirect_target(&answer.head, &site, &request.url) else { break };
            (site, request.url) = target;
            let is_downgrade = site.scheme == Some(Scheme::Http)
                && own.scheme != site.scheme
                && !self.routes.is_insecure(own);
            answer = if site.authority.eq_ignore_ascii_case(&own.authority) && !is_downgrade {
                site.trust = own.trust.clone();
                self.endpoint.send(self.routes, &site, &signed(&request, authorization))?
            } else if self.may_ask(&site) {
                self.ask_stranger(&site, &request)?
            } else {
                let why = format!("it redirects to {} without encryption", site.authority);
                return Err(RegistryError::unexpected(self.name, &why));
            };
        }
        Ok(answer)
    }

    /// Anybody on the way can forge an answer over plain http. That does not matter for a blob, nor
    /// between servers that the engine trusts without a certificate.
    fn may_ask(&self, stranger: &Site) -> bool {
        stranger.scheme != Some(Scheme::Http)
            || self.resource == Resource::Blob
            || self.routes.is_insecure(&self.endpoint.site) && self.routes.is_insecure(stranger)
    }

    fn ask_stranger(&self, site: &Site, request: &Request) -> Result<Response, RegistryError> {
        let stranger =
            Endpoint { site: site.clone(), name: site.authority.clone(), ..self.endpoint.clone() };
        let ask = |token: Option<&Authorization>| {
            let answer = self.routes.send_onward(site, &signed(request, token));
            answer.map_err(|cause| RegistryError::unreachable(&self.endpoint.name, &cause))
        };
        let refusal = || {
            let why = format!("it redirects to {}, which gets no credentials", site.authority);
            RegistryError::denied(self.name, &why).uncertain()
        };
        // The registry's own name over plain http must not find the registry's token.
        let key = (format!("via {}", stranger.name), self.name.repository().to_owned());
        let known = locked(self.logins).tokens.get(&key).cloned();
        let first = ask(known.as_ref())?;
        if first.head.status != UNAUTHORIZED {
            return Ok(first);
        }
        let token = self.authorize(&Anonymous, &stranger, Challenge::in_head(&first.head));
        let token = token.map_err(|error| if error.is_temporary() { error } else { refusal() })?;
        let second = ask(Some(&token))?;
        locked(self.logins).tokens.insert(key, token);
        if second.head.status == UNAUTHORIZED { Err(refusal()) } else { Ok(second) }
    }

    fn authorize(
        &self,
        keychain: &dyn Credentials,
        server: &Endpoint,
        challenge: Option<Challenge>,
    ) -> Result<Authorization, RegistryError> {
        auth::authorize(self.routes, keychain, self.name, server, challenge)
    }

    /// The key of the registry's token for this repository.
    fn key(&self) -> (String, String) {
        (self.endpoint.name.clone(), self.name.repository().to_owned())
    }
}

fn signed(request: &Request, authorization: Option<&Authorization>) -> Request {
    match authorization {
        Some(authorization) => request.clone().header("Authorization", &authorization.header),
        None => request.clone(),
    }
}
