//! An enum that is stored or sent by its public name. An unknown name is never an error.

use std::fmt::{self, Display};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value of `T`, possibly written by another version of renew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredKey<T> {
    /// A value that this version knows.
    Known(T),
    /// Any other name. It is printed and stored again unchanged.
    Unknown(String),
}

impl<T: FromStr> From<&str> for StoredKey<T> {
    fn from(name: &str) -> Self {
        name.parse().map_or_else(|_| StoredKey::Unknown(name.to_owned()), StoredKey::Known)
    }
}

impl<T: Display> Display for StoredKey<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoredKey::Known(value) => value.fmt(f),
            StoredKey::Unknown(name) => name.fmt(f),
        }
    }
}

impl<T: Display> Serialize for StoredKey<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de, T: FromStr> Deserialize<'de> for StoredKey<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(String::deserialize(deserializer)?.as_str().into())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::StoredKey::{self, Known, Unknown};
    use crate::decide::outcome::Outcome;
    use crate::decide::timing::supervisor::SupervisedState;
    use crate::decide::timing::supervisor::SupervisedState::{Backoff, Running};

    #[test]
    fn known_and_unknown_names_are_written_as_they_were_read() {
        let text = r#"[["rolled_back","new"],["running","backoff:20s","backoff:2m"]]"#;
        let keys: (Vec<StoredKey<Outcome>>, Vec<StoredKey<SupervisedState>>) =
            serde_json::from_str(text).unwrap();
        assert_eq!(keys.0, [Known(Outcome::RolledBack), Unknown("new".into())]);
        let backoff = Backoff(Duration::from_secs(20));
        assert_eq!(keys.1, [Known(Running), Known(backoff), Unknown("backoff:2m".into())]);
        assert_eq!(serde_json::to_string(&keys).unwrap(), text);
    }
}
