//! Reads and edits renew's stored state of the service `app`.

use std::fs;
use std::os::unix::net::UnixStream;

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

    /// Removes containers with `docker rm -f`, by names or ids between blanks, so that renew heals them.
    ///
    /// An engine that many tests share forgets its events within seconds, and a container that is gone
    /// without a trace counts as taken down. So they also leave renew's last look, unless a daemon may
    /// have heard of the removal.
    #[track_caller]
    pub fn remove_by_force(&self, containers: &str) {
        let containers = self.fill(containers);
        let ids = self.docker(
            ["container", "inspect", "-f", "{{.Id}}"].into_iter().chain(containers.split(' ')),
        );
        self.docker(["rm", "-f"].into_iter().chain(ids.lines()));
        if UnixStream::connect(self.state().join("renew.sock")).is_ok() {
            return;
        }
        for file in fs::read_dir(self.state().join("services")).into_iter().flatten().flatten() {
            let text = fs::read(file.path()).unwrap_or_default();
            let mut record: Value = serde_json::from_slice(&text).unwrap_or_default();
            let Some(Value::Array(running)) = record.pointer_mut("/look/running") else { continue };
            let n_before = running.len();
            running.retain(|it| ids.lines().all(|id| it["container"] != id));
            if running.len() < n_before {
                record.as_object_mut().expect("an object").remove("seal");
                fs::write(file.path(), record.to_string()).expect("a record");
            }
        }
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
