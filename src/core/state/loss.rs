//! Remembers that this state has begun in the place of a lost one, until a person has seen to each service.
//!
//! A tree that comes back from a backup has its `.renew` link, but not the state that the link led to. Git
//! may have a version that the lost state held back. Any command creates a new state there, so the link
//! shows the loss only until the first pass, which notes it in this file.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::storage::dir::StateDir;
use super::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;

/// The loss of an earlier state. A broken file lets all services wait.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StateLoss {
    format: FileFormat<1>,
    /// The services whose changes wait for `renew accept`. `None` stands for all, until a run has listed
    /// those of the host. One that is added later has lost nothing.
    waiting: Option<BTreeSet<String>>,
}

impl StateFile for StateLoss {}

impl StateLoss {
    /// Reads the note of a loss.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new.
    pub fn of(state: &StateDir) -> Result<Option<StateLoss>, Problem> {
        StateLoss::load(&path(state))
    }

    /// Notes a loss, unless it has been noted.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn note(state: &StateDir) -> Result<(), Problem> {
        if path(state).exists() { Ok(()) } else { StateLoss::default().save(&path(state)) }
    }

    /// Returns true if the changes of a service wait.
    pub fn holds_back(&self, service: &str) -> bool {
        self.waiting.as_ref().is_none_or(|waiting| waiting.contains(service))
    }

    /// Limits the wait to the `services` that the host has now, unless that has happened before.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn list_services(
        &mut self,
        state: &StateDir,
        services: BTreeSet<String>,
    ) -> Result<(), Problem> {
        if self.waiting.is_some() {
            return Ok(());
        }
        self.waiting = Some(services);
        self.save(&path(state))
    }

    /// Lets a renamed service go on waiting under its `new` name.
    pub(super) fn rename(state: &StateDir, old: &str, new: &str) -> Result<(), Problem> {
        let Some(mut loss) = StateLoss::of(state)? else { return Ok(()) };
        if let Some(waiting) = &mut loss.waiting
            && waiting.remove(old)
        {
            waiting.insert(new.to_owned());
            loss.save(&path(state))?;
        }
        Ok(())
    }

    /// Ends the wait of a listed service. Of two calls at the same time one may be lost, whose service then
    /// goes on waiting.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn accept(mut self, state: &StateDir, service: &str) -> Result<(), Problem> {
        if let Some(waiting) = &mut self.waiting {
            waiting.remove(service);
        }
        self.save(&path(state))
    }
}

fn path(state: &StateDir) -> PathBuf {
    state.root().join("lost.json")
}

#[cfg(test)]
mod tests {
    use super::{StateFile, StateLoss};
    use crate::state::storage::file::render;

    #[test]
    fn the_first_format_is_read_and_written() {
        let golden = include_bytes!("../../../tests/golden/lost-v1.json");
        let loss = StateLoss::parse(golden, "golden".as_ref()).unwrap();
        assert_eq!([loss.holds_back("shop"), loss.holds_back("wiki")], [true, false]);
        assert_eq!(render(&loss), golden);
    }

    #[test]
    fn a_broken_file_lets_every_service_wait() {
        assert!(StateLoss::parse(b"{", "broken".as_ref()).unwrap().holds_back("wiki"));
    }
}
