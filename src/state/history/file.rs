//! The file that keeps the history of a service. Decides nothing of what is in it.

use std::io;
use std::path::PathBuf;

use super::History;
use crate::problem::{Cause, Problem};
use crate::state::{ServiceLock, StateDir, not_written};
use crate::sys;
use crate::sys::fs::read_own;

impl StateDir {
    fn history_path(&self, service: &str) -> PathBuf {
        self.file_of("history", service)
    }

    /// What is told of the runs of a service; nothing of one that never ran.
    ///
    /// # Errors
    /// When it was written by a newer renew, or cannot be read.
    pub fn history(&self, service: &str) -> Result<History, Problem> {
        let path = self.history_path(service);
        match read_own(&path) {
            Ok(text) => History::parse(&text, &path),
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(History::default()),
            Err(cause) => Err(Problem::setup(
                Cause::StateUnreadable,
                format!("cannot read {}: {cause}", path.display()),
                "check the state directory",
            )),
        }
    }

    /// Writes what is told of the runs of a service. The lock proves that nobody else does.
    ///
    /// # Errors
    /// When the file cannot be replaced; the old one is then still in place.
    pub fn store_history(&self, lock: &ServiceLock, history: &History) -> Result<(), Problem> {
        let path = self.history_path(lock.service());
        let mut text = serde_json::to_vec_pretty(history).unwrap_or_default();
        text.push(b'\n');
        sys::fs::replace(&path, &text).map_err(|cause| not_written(&path, &cause))
    }
}
