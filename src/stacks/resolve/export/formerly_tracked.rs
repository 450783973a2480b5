//! Decides what an export shows for files that were taken out of git but stay on the host.
//!
//! An export is the private copy of a commit in which compose resolves a stack. It has the files of
//! that commit, and links to the untracked files of the working tree. A file that git's index has
//! and the commit lacks is normally left out, because moving to the commit would delete it.
//!
//! That is wrong for a formerly tracked file, which a commit has removed and ignores. Suppose that
//! you run `git rm --cached shop/.env`, add `.env` to `.gitignore` and push. renew keeps the host's
//! `shop/.env`, but the index may still have the file while the new commit is resolved, as it does
//! during `renew plan`. Without the file, compose would see its variables as unset. So this module
//! lists the files that the export treats as the host's own. They have two sources:
//!
//! - The files that the target, the commit to deploy, is taking out of the index.
//! - For an export of an older commit, the stored list of formerly tracked files. A later commit
//!   may have added such a file to git again. A rollback to a commit without the file would then
//!   give it back to the host.
//!
//! The second source is entered first, so that the first wins for a path in both: a file that is
//! leaving the index keeps its present content. The list is made just before the export, and
//! `lay_out` consults it only for paths that the exported commit lacks.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::selection::is_yaml_or_env;
use crate::source::formerly_tracked::FormerlyTracked;
use renew_base::problem::Problem;
use renew_clients::git::Git;
use renew_core::state::repository::formerly_tracked_files::FormerlyTrackedFiles;

/// Where the host's own version of a formerly tracked file is, while git's index has the path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostContent {
    /// The working tree has the host's version, so the export links to the file there. The file is
    /// about to leave the index, or would leave it in a rollback.
    InPlace,
    /// An earlier version of renew has replaced the file by git's version, and saved these bytes in
    /// a commit. A rollback would restore them, so the export gets a file with this content.
    Saved(Vec<u8>),
}

impl HostContent {
    /// Finds the host's version of each file that the export must treat as untracked, by its path
    /// in the repository.
    ///
    /// `stored_files` is empty in the export for the target itself. Of that list, only files that
    /// are named like YAML or env files count, since compose may read those.
    ///
    /// # Errors
    /// When git cannot be run.
    pub fn of(
        git: &Git<'_>,
        untracked_by_target: &FormerlyTracked,
        stored_files: &FormerlyTrackedFiles,
    ) -> Result<BTreeMap<PathBuf, HostContent>, Problem> {
        let mut contents = BTreeMap::new();
        for (path, file) in stored_files.iter().filter(|(path, _)| is_yaml_or_env(path)) {
            let saved = file.saved_in.as_ref().map(|commit| git.content_at(commit, path));
            // Saved work expires. If the saved version is gone, a rollback keeps the present file.
            let content = saved.transpose()?.flatten();
            contents.insert(path.into(), content.map_or(HostContent::InPlace, HostContent::Saved));
        }
        contents.extend(
            untracked_by_target.leaving.iter().map(|path| (path.into(), HostContent::InPlace)),
        );
        Ok(contents)
    }
}
