//! Reads and edits renew's stored state of the service `app`.

use std::fs;

use serde_json::Value;

use super::Sandbox;

impl Sandbox {
    /// Returns the record of `app`, without its checksum.
    #[track_caller]
    pub fn record(&self) -> Value {
        let text = fs::read(self.state().join("services/app.json")).expect("a record");
        let mut record: Value = serde_json::from_slice(&text).expect("a record");
        record.as_object_mut().expect("an object").remove("seal");
        record
    }

    /// Replaces the record of `app`.
    #[track_caller]
    pub fn store_record(&self, record: &Value) {
        let text = serde_json::to_vec(record).expect("JSON");
        fs::write(self.state().join("services/app.json"), text).expect("a record");
    }

    /// Forgets which problems were reported, so that the next sync prints all of them.
    pub fn forget_reported(&self) {
        let _ = fs::remove_file(self.state().join("said.json"));
    }

    /// Ends the backoff, so that the next sync retries what failed.
    #[track_caller]
    pub fn expire_backoff(&self) {
        if !self.state().join("services/app.json").exists() {
            return;
        }
        let mut record = self.record();
        if record.as_object_mut().expect("an object").remove("delays").is_some() {
            self.store_record(&record);
        }
    }
}
