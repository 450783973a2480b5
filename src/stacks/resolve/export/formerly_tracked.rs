//! The files of the index that an export shows as the host's, if its commit lacks them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::selection::is_yaml_or_env;
use crate::git::Git;
use crate::problem::Problem;
use crate::stacks::source::formerly_tracked::FormerlyTracked;
use crate::state::repository::formerly_tracked_files::FormerlyTrackedFiles;

/// The host's content of a formerly tracked file that the index has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostContent {
    /// It is in the working tree: the file is about to leave the index, or would in a rollback.
    InPlace,
    /// An earlier renew has replaced the file, and a rollback would give it this content again.
    Saved(Vec<u8>),
}

impl HostContent {
    /// Finds it for the files that the target untracks, and for the `earlier` ones that compose may read.
    ///
    /// # Errors
    /// When git cannot be run.
    pub(crate) fn of(
        git: &Git<'_>,
        formerly_tracked: &FormerlyTracked,
        earlier: &FormerlyTrackedFiles,
    ) -> Result<BTreeMap<PathBuf, HostContent>, Problem> {
        let mut contents = BTreeMap::new();
        for (path, file) in earlier.iter().filter(|(path, _)| is_yaml_or_env(path)) {
            let saved = file.saved_in.as_ref().map(|commit| git.content_at(commit, path));
            let content = saved.transpose()?.flatten();
            contents.insert(path.into(), content.map_or(HostContent::InPlace, HostContent::Saved));
        }
        contents.extend(
            formerly_tracked.leaving.iter().map(|path| (path.into(), HostContent::InPlace)),
        );
        Ok(contents)
    }
}
