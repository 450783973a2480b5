//! Which values in a record are secrets. Kept with it, since the env files where they came from may have others by
//! the time that somebody reads it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Record;
use crate::secrets::{self, Secrets};

/// Values in a record that must not be said. They are no part of what it says, so all are equal.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Unsaid(BTreeSet<String>);

impl PartialEq for Unsaid {
    fn eq(&self, _: &Unsaid) -> bool {
        true
    }
}

impl fmt::Debug for Unsaid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} values", self.0.len())
    }
}

impl Unsaid {
    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        self.0.iter().for_each(|value| secrets.add(value));
        secrets
    }
}

impl Record {
    /// Something that the record has, fit to be said.
    #[must_use]
    pub fn say(&self, text: &str) -> String {
        self.secrets.secrets().hide(text)
    }

    /// Has the secrets in it hidden in all that this run says.
    pub fn keep_secret(&self) {
        secrets::know(self.secrets.secrets());
    }

    /// The same with those of the secrets that are known now which are in it.
    pub(super) fn with_secrets(&self) -> Record {
        self.keep_secret();
        let record = Record { secrets: Unsaid::default(), ..self.clone() };
        let document = serde_json::to_value(&record).unwrap_or_default();
        Record { secrets: Unsaid(secrets::known_in(&document)), ..record }
    }
}

#[cfg(test)]
mod tests {
    use crate::secrets::{Scope, Secrets, know};
    use crate::state::{Record, StateDir};

    #[test]
    fn a_record_knows_what_of_it_must_not_be_said() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        state.prepare().unwrap();
        let lock = state.lock("shop").unwrap();
        let image = "registry.example/c4n4ry-image/web:1";
        let mut record = Record { commit: image.to_owned(), ..Record::default() };
        let store = |record: &Record, known: &[&str]| {
            let _run = Scope::open();
            let mut secrets = Secrets::default();
            known.iter().for_each(|value| secrets.add(value));
            know(secrets);
            state.store(&lock, record).unwrap();
            state.record("shop").unwrap()
        };
        let read = store(&record, &["c4n4ry-image", "c4n4ry-elsewhere"]);
        assert_eq!(read.say(image), "registry.example/***/web:1");
        assert_eq!(read.say("c4n4ry-elsewhere"), "c4n4ry-elsewhere", "it is not in there");
        assert_eq!(read, record, "what it says is the same");
        record = Record { release: 2, ..read };
        let read = store(&record, &[]);
        assert_eq!(read.say(image), "registry.example/***/web:1", "also when it is known no more");
        record = Record { commit: "another".to_owned(), ..read };
        assert!(store(&record, &[]).secrets.is_empty(), "what has gone from it is not kept");
    }
}
