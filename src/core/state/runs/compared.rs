//! How the last run has left each compose service of a service, compared with git. Without it the service
//! counts as not compared. A run reads that of another service only to know if a change is still to come there.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::decide::answers::WaitsFor;
use crate::decide::plan::ServiceKey;
use crate::state::record::Record;
use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use crate::state::storage::file::{FileFormat, StateFile};
use crate::state::storage::locks::ServiceLock;
use crate::state::storage::stored_key::StoredKey;
use renew_base::problem::{Owner, Problem};
use renew_base::secrets::hide;
use renew_base::sys::sha256::sha256;
use renew_base::text::sanitize::shell_word;

/// One comparison.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Compared {
    pub format: FileFormat<1>,
    /// The tree of the commit.
    pub tree: String,
    /// The part of that tree which the service depends on; `None` if that is not known.
    pub basis: Option<Basis>,
    /// The release that the run has left.
    pub release: u64,
    /// The [`declarations`] of that release.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub declarations: String,
    /// True if the service was only observed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_observed: bool,
    /// The project of renew's own stack, if the service has it and may only observe it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_own_project: Option<String>,
    /// The consents that its record had.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted: BTreeSet<String>,
    /// What holds for the service as a whole, such as a compose file that does not resolve.
    pub of_all: Option<Position>,
    pub positions: Vec<(ServiceKey, Position)>,
    /// The compose services that git has dropped, and whose containers are kept.
    pub orphans: BTreeSet<ServiceKey>,
    /// Those of them that have an anonymous volume.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub orphans_with_volume: BTreeSet<ServiceKey>,
    /// Those that wait for `renew accept`, since they are older than the upgrade.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub spared_orphans: BTreeSet<ServiceKey>,
    /// The networks that a rollback has left otherwise than git declares them, as in `network default`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left_networks: BTreeSet<String>,
    /// The compose services that may stay stopped: they have no replicas, or `heal` lets them rest.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub may_rest: BTreeSet<ServiceKey>,
    /// The image and compose hash of each container that the run has seen, and that is unlike the release.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub strangers: BTreeSet<String>,
    /// The compose files in use that only this host has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub overrides: BTreeSet<String>,
    /// The tracked files that have been written in a writable mount.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub written_files: BTreeSet<String>,
    /// The files that `git_wins` lists.
    #[serde(rename = "ceded_files", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub git_wins_files: BTreeSet<String>,
    /// A hash of what git declares for each compose service that is only observed and differs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub observed_targets: Vec<(ServiceKey, String)>,
    /// The cause of each refusal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<(ServiceKey, String)>,
    /// The commit that was the target when each of the [`Compared::obstacles`] was first found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub found_at: Vec<(Option<ServiceKey>, String)>,
    /// The compose services that fail or wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacking: Vec<Lacking>,
    /// The last commit for which a run has given containers other declarations.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub changed_by: String,
}

/// What one compose service lacks. It stays the same while a wait turns into a failure.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Lacking {
    pub key: ServiceKey,
    /// A hash of what git declares for it.
    pub declared: String,
    /// The commit at which a run has first found it lacking that.
    pub since: String,
}

/// What has to be the same in another commit, for a comparison to hold there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Basis {
    /// As the head has it for the service.
    pub layout: String,
    #[serde(rename = "footprints")]
    pub input_sets: BTreeSet<String>,
}

/// One compose service against git.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Position {
    Matches,
    /// It matches, but the new image of its tag does not run, for this reason.
    LacksUpdate(String),
    /// It matches, but the run found this wrong with it.
    Broken(String),
    Waits(StoredKey<WaitsFor>),
    Failed(String, Prospect),
}

/// What may end a failure.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Prospect {
    /// Only a fix, or `renew retry`.
    Final,
    /// Something is in the way, which a commit to another stack may remove too.
    Blocked,
    /// The cause may pass, and renew tries again.
    Retried,
}

impl Position {
    pub fn waits(what: WaitsFor) -> Position {
        Position::Waits(StoredKey::Known(what))
    }

    /// The position of a version that a problem keeps from running.
    pub fn failed(problem: &Problem) -> Position {
        let prospect = match problem.cause.owner() {
            _ if problem.cause.speaks_against_target() => Prospect::Final,
            Owner::Registry | Owner::Engine => Prospect::Retried,
            _ => Prospect::Blocked,
        };
        Position::Failed(headline(&problem.message), prospect)
    }
}

/// The first line of a message, without secrets.
pub fn headline(message: &str) -> String {
    hide(message).lines().next().unwrap_or_default().to_owned()
}

/// The command that removes the containers of an orphan.
pub fn remove_orphan(ServiceKey { project, service }: &ServiceKey) -> String {
    format!("`docker compose -p {} rm -sf {}`", shell_word(project), shell_word(service))
}

/// A hash of what git has declared for the present release. The new image of a tag leaves it as it is.
pub fn declarations(record: &Record) -> String {
    let all = Vec::from_iter(record.services().map(|(key, past)| (key, past.declared())));
    format!("{:.16}", sha256(&serde_json::to_vec(&all).unwrap_or_default()))
}

impl StateFile for Compared {
    const IS_CACHED: bool = true;
}

impl Compared {
    /// Loads the comparison of a service; `None` if there is none that can be read.
    pub fn of(state: &StateDir, service: &str) -> Option<Compared> {
        Some(Compared::load_or_default(&state.compared_path(service)))
            .filter(|compared| !compared.tree.is_empty())
    }

    /// Stores it.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced. The older comparison is then removed.
    pub fn store(&self, state: &StateDir, lock: &ServiceLock) -> Result<(), Problem> {
        let path = state.compared_path(lock.service());
        self.save(&path).inspect_err(|_| drop(file::remove(&path)))
    }

    /// Returns false once a `record` has gone on or back to other declarations, as when a rollback begins.
    pub fn is_of(&self, record: &Record) -> bool {
        self.release == record.release || self.declarations == declarations(record)
    }

    /// Returns true if a part of it is [`Prospect::Blocked`].
    pub fn is_blocked(&self) -> bool {
        self.obstacles().any(|(_, it)| matches!(it, Position::Failed(_, Prospect::Blocked)))
    }

    /// The failures, and the waits for a person. One without a key holds for the whole service.
    pub fn obstacles(&self) -> impl Iterator<Item = (Option<&ServiceKey>, &Position)> {
        let own = self.positions.iter().map(|(key, position)| (Some(key), position));
        own.chain(self.of_all.iter().map(|it| (None, it))).filter(|(_, position)| match position {
            Position::Waits(StoredKey::Known(what)) => what.needs_person(),
            other => matches!(other, Position::Failed(..)),
        })
    }

    /// The hash in [`Compared::observed_targets`].
    pub fn observed_target(&self, key: &ServiceKey) -> Option<&String> {
        self.observed_targets.iter().find(|(own, _)| own == key).map(|(_, hash)| hash)
    }

    /// The entry in [`Compared::lacking`].
    pub fn lack_of(&self, key: &ServiceKey) -> Option<&Lacking> {
        self.lacking.iter().find(|it| it.key == *key)
    }

    /// The commit at which an obstacle was first found. An earlier renew has not noted it.
    pub fn origin_of(&self, key: Option<&ServiceKey>) -> Option<&String> {
        self.found_at.iter().find(|(own, _)| own.as_ref() == key).map(|(_, commit)| commit)
    }
}

#[cfg(test)]
mod tests {
    use super::{Compared, StateFile};
    use crate::state::storage::file::render;

    #[test]
    fn the_format_is_pinned() {
        for text in [
            &include_bytes!("../../../../tests/golden/compared-v1.json")[..],
            include_bytes!("../../../../tests/golden/compared-v1-traced.json"),
            include_bytes!("../../../../tests/golden/compared-v1-lacking.json"),
        ] {
            assert_eq!(render(&Compared::parse(text, "f".as_ref()).unwrap()), text);
        }
    }
}
