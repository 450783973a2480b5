//! Recognises this host among the listed peers. Sends nothing.

use std::fmt;
use std::net::IpAddr;

use renew_base::sys::net::dns;
use renew_base::sys::net::interfaces::OwnAddresses;

use super::target::HealthUrl;

/// The names and addresses of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostIdentity {
    /// Its names besides `localhost`, lower case.
    pub names: Vec<String>,
    /// Its addresses, or why they could not be read. Then any address might be its own.
    pub addresses: Result<OwnAddresses, String>,
}

/// A listed peer that is this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Own {
    /// The listed URL, without secrets.
    pub url: String,
    /// The evidence that it is this host.
    pub by: OwnBy,
}

/// The evidence that a peer is this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnBy {
    /// The host name is one of ours.
    Name,
    /// The host name resolves to this address of ours.
    Address(IpAddr),
}

impl fmt::Display for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.by {
            OwnBy::Name => write!(f, "{}: this host, by its name", self.url),
            OwnBy::Address(address) => write!(f, "{}: this host, at {address}", self.url),
        }
    }
}

impl HostIdentity {
    /// Reads the current names and addresses, which can change at any time.
    pub fn read() -> HostIdentity {
        let addresses = OwnAddresses::read().map_err(|cause| cause.to_string());
        HostIdentity { names: dns::own_names(), addresses }
    }

    /// Recognises this host by the name in a URL.
    pub(super) fn by_name(&self, target: &HealthUrl) -> Option<Own> {
        let host = target.host();
        let own = host == "localhost" || self.names.iter().any(|name| name == host);
        own.then(|| Own { url: target.to_string(), by: OwnBy::Name })
    }

    /// Recognises this host by any of a peer's addresses. Fails if our own could not be read.
    pub(super) fn by_address(
        &self,
        url: &HealthUrl,
        found: &[IpAddr],
    ) -> Result<Option<Own>, String> {
        let known = self.addresses.as_ref()?;
        let own = found.iter().find(|address| known.contains(**address));
        Ok(own.map(|address| Own { url: url.to_string(), by: OwnBy::Address(*address) }))
    }
}
