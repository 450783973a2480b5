//! Names a network, a volume or a container, as in `network proxy_default`.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

/// A network, a volume or a container. Its holder says whether the name is the key in a compose
/// file or the name in the engine. It is stored, printed and ordered as its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Resource {
    Container(String),
    Network(String),
    Volume(String),
    /// The whole stored text of a kind that only another version of renew knows.
    Unknown(String),
}

impl Resource {
    /// The word for its kind, as docker's command line has it. It is empty for an unknown kind.
    pub fn kind(&self) -> &'static str {
        self.prefix().trim_end()
    }

    pub fn name(&self) -> &str {
        match self {
            Resource::Container(name)
            | Resource::Network(name)
            | Resource::Volume(name)
            | Resource::Unknown(name) => name,
        }
    }

    pub fn is_network(&self) -> bool {
        matches!(self, Resource::Network(_))
    }

    pub fn is_volume(&self) -> bool {
        matches!(self, Resource::Volume(_))
    }

    fn prefix(&self) -> &'static str {
        match self {
            Resource::Container(_) => "container ",
            Resource::Network(_) => "network ",
            Resource::Volume(_) => "volume ",
            Resource::Unknown(_) => "",
        }
    }

    fn bytes(&self) -> impl Iterator<Item = u8> {
        self.prefix().bytes().chain(self.name().bytes())
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.prefix(), self.name())
    }
}

impl Ord for Resource {
    fn cmp(&self, other: &Resource) -> Ordering {
        self.bytes().cmp(other.bytes())
    }
}

impl PartialOrd for Resource {
    fn partial_cmp(&self, other: &Resource) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl From<String> for Resource {
    fn from(stored: String) -> Resource {
        match stored.split_once(' ') {
            Some(("container", name)) => Resource::Container(name.to_owned()),
            Some(("network", name)) => Resource::Network(name.to_owned()),
            Some(("volume", name)) => Resource::Volume(name.to_owned()),
            Some(_) | None => Resource::Unknown(stored),
        }
    }
}

impl From<Resource> for String {
    fn from(resource: Resource) -> String {
        resource.to_string()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::Resource;

    #[test]
    fn stored_keys_keep_their_text_and_their_order() {
        let stored = r#"{"container c":1,"model m":2,"network":3,"network a b":4,"volume v":5}"#;
        let read: BTreeMap<Resource, u8> = serde_json::from_str(stored).unwrap();
        assert_eq!(read[&Resource::Network("a b".to_owned())], 4);
        assert_eq!(read[&Resource::Volume("v".to_owned())], 5);
        assert_eq!(serde_json::to_string(&read).unwrap(), stored);
    }
}
