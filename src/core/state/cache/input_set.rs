//! The part of a commit that a cached model depends on, and the list of those parts that the target
//! has unchanged. With that one list, a commit rewrites no cached model that it does not touch.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::state::storage::dir::StateDir;
use crate::state::storage::{checksum, file, read_cache};
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;

/// Cannot collide with a cached stack, whose name has dots.
const UNCHANGED: &str = "cache/unchanged";

/// What a stack read in a tree, or looked for and did not find.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputSet {
    /// The id of the tree that it was resolved in.
    pub tree: String,
    /// The paths that were looked up. Of a folder, only its presence counts.
    pub paths: BTreeSet<String>,
    /// The paths that count with everything below them. The empty path is the whole tree.
    pub whole: BTreeSet<String>,
    /// True if git may have converted files.
    #[serde(default, skip_serializing_if = "file::is_zero")]
    pub is_filtered: bool,
    /// If the files that compose reads are not known: the possible env files in the stack's folder
    /// of the working tree, since an optional one is read as soon as it appears.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_names: Option<BTreeSet<String>>,
    /// SHA-256 of these paths, and of what the tree has there.
    pub sha256: String,
}

/// The input sets from earlier trees that are the same in one tree.
#[derive(Debug, Serialize, Deserialize)]
pub struct Unchanged {
    /// The id of that tree.
    pub tree: String,
    /// The [`InputSet::sha256`] of each.
    #[serde(rename = "footprints")]
    pub input_sets: BTreeSet<String>,
}

/// Reads the input sets of all cached models, whichever configuration they belong to.
pub fn all(state: &StateDir) -> impl Iterator<Item = InputSet> {
    #[derive(Deserialize)]
    struct Cached {
        #[serde(rename = "footprint")]
        input_set: InputSet,
    }
    let files = Files::OWN.list(&state.root().join("cache")).unwrap_or_default().into_iter();
    let models = files.filter(|path| path.extension().is_some_and(|ending| ending == "json"));
    models.filter_map(|path| Some(file::read_checksummed::<Cached>(&path)?.input_set))
}

/// Loads the list, if it is intact and belongs to `tree`.
pub fn load_unchanged(state: &StateDir, tree: &str) -> Option<Unchanged> {
    let text = read_cache::read(&state.root().join(UNCHANGED)).ok()?;
    let unchanged: Unchanged = serde_json::from_slice(&text).ok()?;
    (unchanged.tree == tree && checksum::is_intact(&text)).then_some(unchanged)
}

/// Stores the list.
///
/// # Errors
/// Fails if the file cannot be replaced.
pub fn save_unchanged(
    state: &StateDir,
    _repository: &Lock,
    unchanged: &Unchanged,
) -> Result<(), Problem> {
    let text = checksum::with_checksum(serde_json::to_vec(unchanged).unwrap_or_default());
    file::write(&state.root().join(UNCHANGED), &text)
}
