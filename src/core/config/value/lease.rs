//! The address, group and holder id of a lease. No message repeats an address.

use crate::config::value::url::HttpUrl;
use crate::config::value::{ValueError, plain};

/// The client port of etcd (IANA `etcd-client`).
const ETCD_PORT: u16 = 2379;
/// FleetLock servers on Kubernetes store an id in a name of at most this many bytes.
const ID_BYTES_MAX: usize = 253;
const FORMS: &str = "write etcd://a:2379,b:2379,c:2379, etcds://… or https://host";

/// The checked address of a FleetLock server or an etcd cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseUrl {
    /// The base address of a FleetLock server.
    FleetLock(HttpUrl),
    /// An etcd cluster.
    Etcd {
        /// The address as it was written. It has no credentials.
        text: String,
        /// The base address of each member; never empty.
        members: Vec<HttpUrl>,
    },
}

impl LeaseUrl {
    /// Checks an address.
    ///
    /// # Errors
    /// Another scheme, a bad host or port, or an etcd address with more than hosts and ports.
    pub fn parse(text: &str) -> Result<LeaseUrl, ValueError> {
        let (scheme, list) = match plain(text)?.split_once("://") {
            Some(("http" | "https", _)) => return HttpUrl::parse(text).map(LeaseUrl::FleetLock),
            Some(("etcd", list)) => ("http", list),
            Some(("etcds", list)) => ("https", list),
            _ => {
                return Err(ValueError::new("is not an etcd, etcds, http or https address", FORMS));
            }
        };
        if list.contains('@') {
            let hint = "use etcds:// with lease.cert_file and lease.key_file";
            return Err(ValueError::new("has a user name, which is not supported for etcd", hint));
        }
        let mut members = Vec::new();
        for place in list.trim_end_matches('/').split(',') {
            if place.contains(['/', '?', '#']) {
                return Err(ValueError::new("has more than hosts and ports", FORMS));
            }
            let has_port = place.contains(':') && !place.ends_with(']');
            let port = if has_port { String::new() } else { format!(":{ETCD_PORT}") };
            let member = HttpUrl::parse(&format!("{scheme}://{place}{port}"));
            members.push(member.map_err(|error| ValueError::new(error.message, FORMS))?);
        }
        Ok(LeaseUrl::Etcd { text: text.to_owned(), members })
    }

    /// The whole address, with its credentials.
    pub fn as_str(&self) -> &str {
        match self {
            LeaseUrl::FleetLock(url) => url.as_str(),
            LeaseUrl::Etcd { text, .. } => text,
        }
    }

    /// Returns true if connections use TLS.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.as_str().split_once("://"), Some(("https" | "etcds", _)))
    }
}

/// Checks a group against `^[a-zA-Z0-9.-]+$`, the rule of the FleetLock protocol.
///
/// # Errors
/// Any other text.
pub fn group(text: &str) -> Result<String, ValueError> {
    if plain(text)?.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c)) {
        return Ok(text.to_owned());
    }
    Err(ValueError::new("is not the name of a group", "use letters, digits, `.` and `-`"))
}

/// Checks the id of a holder.
///
/// # Errors
/// Empty or overlong text, or a control character.
pub fn id(text: &str) -> Result<String, ValueError> {
    if plain(text)?.len() > ID_BYTES_MAX {
        return Err(format!("is longer than {ID_BYTES_MAX} bytes").into());
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{HttpUrl, LeaseUrl};

    #[test]
    fn members_get_a_scheme_and_a_port() {
        for (text, expected) in [
            ("etcd://a:1,b,[::1]", "http://a:1 http://b:2379 http://[::1]:2379"),
            ("etcds://[::1]:7/", "https://[::1]:7"),
        ] {
            let Ok(LeaseUrl::Etcd { members, .. }) = LeaseUrl::parse(text) else {
                panic!("{text}")
            };
            assert_eq!(members.iter().map(HttpUrl::as_str).collect::<Vec<_>>().join(" "), expected);
        }
        for text in ["etcd://", "etcd://a,", "etcd://a:x", "etcd://u:p@a", "etcd://a,etcd://b"] {
            assert!(LeaseUrl::parse(text).is_err(), "{text}");
        }
    }
}
