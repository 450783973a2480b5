//! The newest commit that a pass has seen, and what it leaves unchanged. With this one file, a commit
//! rewrites nothing for the services that it does not touch. No plan depends on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::seen::SeenCommit;
use crate::state::runs::compared::Compared;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file::{FileFormat, StateFile};
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::lock::Lock;

/// Cannot collide with the files of a service, whose names have dots.
const NAME: &str = "cache/newest";

/// The head of the branch, or the push that takes its place.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Head {
    pub commit: String,
    pub tree: String,
    pub subject: String,
    pub author: String,
    /// The time of the commit.
    pub at: Option<DateTime<Utc>>,
    /// The address to which the id of a commit is appended to get its page at the forge.
    pub commit_pages: Option<String>,
    /// The reason why the pass has stayed on an older commit.
    pub refusal: Option<String>,
    /// Set if the commit has a renew.json that does not load.
    pub config_error: Option<String>,
    /// The folders that get no service.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unnamed: Vec<Unnamed>,
    /// The services of this host at this commit.
    pub services: BTreeMap<String, HeadService>,
    /// The input sets from other trees that are the same in this one.
    pub unchanged: BTreeSet<String>,
    /// The last heads, this one at the end. Empty if its changes are not known, or no forge asks for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<SeenCommit>,
}

/// A folder that cannot have its name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Unnamed {
    pub message: String,
    /// The first head that had it.
    pub since: String,
}

/// One service at the head.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HeadService {
    #[serde(rename = "duty")]
    pub mode: ServiceMode,
    /// A hash of what the commit decides about it outside the input sets of its stacks: which compose
    /// files it has, and its settings.
    pub layout: String,
}

/// What a commit asks renew to do with a service.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServiceMode {
    Deploy,
    Observe,
    TakeDown,
}

#[derive(Default, Serialize, Deserialize)]
pub struct File {
    format: FileFormat<1>,
    /// By configuration file: several may share a state directory.
    configs: BTreeMap<PathBuf, Head>,
}

impl StateFile for File {
    const IS_CACHED: bool = true;
}

impl Head {
    /// Loads the head for the configuration at `config`; `None` if it is not known.
    pub fn load(state: &StateDir, config: &Path) -> Option<Head> {
        File::load_or_default(&state.root().join(NAME)).configs.remove(&real(config))
    }

    /// Stores it.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced. The older head is then removed, or it would pass for the newest.
    pub fn save(&self, state: &StateDir, config: &Path, _repository: &Lock) -> Result<(), Problem> {
        let path = state.root().join(NAME);
        let mut file = File::load_or_default(&path);
        file.configs.retain(|other, _| other.is_file());
        file.configs.insert(real(config), self.clone());
        file.save(&path).inspect_err(|_| drop(crate::state::storage::file::remove(&path)))
    }

    /// The reason why this commit fails as a whole.
    pub fn failure(&self) -> Option<&String> {
        self.refusal.as_ref().or(self.config_error.as_ref())
    }

    /// Returns true if a `service` is only observed.
    pub fn observes(&self, service: &str) -> bool {
        self.services.get(service).is_some_and(|it| it.mode == ServiceMode::Observe)
    }

    /// Returns true if a `service` has the same mode and files here as when it was `compared`.
    pub fn upholds(&self, service: &str, compared: &Compared) -> bool {
        if compared.is_observed != self.observes(service) {
            return false;
        }
        let basis = compared.basis.as_ref().zip(self.services.get(service));
        compared.tree == self.tree
            || basis.is_some_and(|(basis, now)| {
                basis.layout == now.layout && basis.input_sets.is_subset(&self.unchanged)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::{File, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_format_is_pinned() {
        for text in [
            &include_bytes!("../../../../tests/golden/newest-v1.json")[..],
            include_bytes!("../../../../tests/golden/newest-v1-unnamed.json"),
            include_bytes!("../../../../tests/golden/newest-v1-seen.json"),
        ] {
            assert_eq!(render(&File::parse(text, "f".as_ref()).unwrap()), text);
        }
    }
}
