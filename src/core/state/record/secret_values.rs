//! The secret values in a record. They are stored with it, because the env files that they came
//! from may have changed by the time the record is read.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use renew_base::secrets::Secrets;

/// Values that must not appear in output. All sets compare equal, so they never change a record.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RecordSecrets(pub(in crate::state) BTreeSet<String>);

impl PartialEq for RecordSecrets {
    fn eq(&self, _: &RecordSecrets) -> bool {
        true
    }
}

impl fmt::Debug for RecordSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} values", self.0.len())
    }
}

impl RecordSecrets {
    /// Returns true if there are no secrets.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::state) fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        self.0.iter().for_each(|value| secrets.add(value));
        secrets
    }
}

#[cfg(test)]
mod tests {
    use crate::state::{Record, StateDir};
    use renew_base::secrets::{SecretScope, Secrets, know};

    #[test]
    fn a_record_lists_its_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let state = StateDir::at(dir.path());
        state.prepare().unwrap();
        let lock = state.lock("shop").unwrap();
        let image = "registry.example/c4n4ry-image/web:1";
        let mut record = Record { commit: image.to_owned(), ..Record::default() };
        let store = |record: &Record, known: &[&str]| {
            let _run = SecretScope::open();
            let mut secrets = Secrets::default();
            known.iter().for_each(|value| secrets.add(value));
            know(secrets);
            state.store(&lock, record).unwrap();
            state.record("shop").unwrap()
        };
        let read = store(&record, &["c4n4ry-image", "c4n4ry-elsewhere"]);
        assert_eq!(read.hide_secrets(image), "registry.example/***/web:1");
        assert_eq!(read.hide_secrets("c4n4ry-elsewhere"), "c4n4ry-elsewhere", "it is not in there");
        assert_eq!(read, record, "what it says is the same");
        record = Record { release: 2, ..read };
        let read = store(&record, &[]);
        assert_eq!(
            read.hide_secrets(image),
            "registry.example/***/web:1",
            "also when it is known no more"
        );
        record = Record { commit: "another".to_owned(), ..read };
        assert!(store(&record, &[]).secrets.is_empty(), "what has gone from it is not kept");
    }
}
