//! Takes files out of git's index and leaves them on disk, so that no checkout deletes them.
//!
//! This happens when the branch moves to a commit that removes and ignores a file such as `.env`,
//! or removes a file that a container has written. Such a file is *formerly tracked*.

use std::collections::BTreeSet;

use super::Worktree;
use super::local_work::name_files;
use crate::source::tree_diff::written::RemovedData;
use crate::source::unmoved::Unmoved;
use renew_base::problem::Problem;
use renew_base::sys::disk::lock::Lock;
use renew_clients::git::worktree::untracking;
use renew_core::events::{self, Event};
use renew_core::state::repository::formerly_tracked_files;
use renew_core::state::repository::formerly_tracked_files::{
    FormerlyTrackedFile, FormerlyTrackedFiles,
};

impl Worktree<'_> {
    /// Takes two kinds of files out of the index: those that the target (the commit to deploy)
    /// removes and ignores, and the `written` ones, which it removes and a container has written.
    ///
    /// The list of formerly tracked files is stored first, so that after a kill the next pass
    /// finishes the work and does not announce it again.
    pub(super) fn untrack(&self, lock: &Lock, written: &RemovedData) -> Result<(), Problem> {
        let formerly_tracked = &self.choice.formerly_tracked;
        let (stored, leaving) =
            (formerly_tracked_files::load(self.state), self.leaving_with(written));
        let new_paths = newly_untracked(&leaving, &stored);
        // Drop the entries that no longer apply, then add the new ones.
        let mut files = stored.clone();
        files.retain(|path, _| formerly_tracked.paths.contains(path) || leaving.contains(path));
        for path in new_paths.iter().chain(written.keys()) {
            // No service has the empty name, so this lists all services that use the path.
            let services =
                self.ownership().others("", path).into_iter().map(str::to_owned).collect();
            // For a written file, this is the id of the version that git had checked out.
            let written_over = written.get(path).cloned();
            files.insert(
                path.clone(),
                FormerlyTrackedFile { services, saved_in: None, written_over },
            );
        }
        if files != stored {
            formerly_tracked_files::save(self.state, lock, files)?;
        }
        if let Some(message) = &describe(&new_paths, written) {
            // Log only outside the daemon (which alone has a doorbell): it logs every event by
            // itself.
            if self.repository.is_some_and(|repository| repository.doorbell.is_none()) {
                log::warn!("{message}");
            }
            let event = Event::Announcement { reason: "file_kept", message };
            events::publish(self.config, self.clients.clock.now(), None, event);
        }
        untracking::untrack(self.git, &self.choice.target, &leaving)
    }

    /// The notice that a sync would give about newly untracked files, for a plan to show.
    pub(super) fn untracking_note(&self) -> Option<String> {
        let written = self.diff().removed_data();
        describe(
            &newly_untracked(
                &self.leaving_with(&written),
                &formerly_tracked_files::load(self.state),
            ),
            &written,
        )
    }

    /// All paths that are to leave the index: the removed and ignored ones, and the `written` ones.
    fn leaving_with(&self, written: &RemovedData) -> BTreeSet<String> {
        self.choice.formerly_tracked.leaving.iter().chain(written.keys()).cloned().collect()
    }

    /// Lists the host's files for which the target has other content: formerly tracked files that
    /// the target tracks again, and written files that the service may not replace.
    pub fn contested(&self, service: &str) -> Unmoved {
        let changes = self.diff().moves_for(service);
        let contested = changes.iter().filter(|it| it.is_contested() || it.written.is_some());
        Unmoved(contested.map(|change| change.path.clone()).collect())
    }
}

/// The `leaving` paths that have to be announced: those that are not yet `stored`, and those that
/// git had taken back under an older renew (`saved_in`).
fn newly_untracked(leaving: &BTreeSet<String>, stored: &FormerlyTrackedFiles) -> Vec<String> {
    let is_new = |path: &&String| stored.get(*path).is_none_or(|file| file.saved_in.is_some());
    leaving.iter().filter(is_new).cloned().collect()
}

/// Words the notice that `paths` stay on the host. It does not call them ignored if there are
/// `written` files, which stay even if git does not ignore them.
fn describe(paths: &[String], written: &RemovedData) -> Option<String> {
    let fate = match paths {
        [] => return None,
        [_] => "it stays on this host as an untracked file",
        _ => "they stay on this host as untracked files",
    };
    let deed = if written.is_empty() { "removed and ignores" } else { "removed" };
    Some(format!("git has {deed} {}: {fate}", name_files(paths)))
}
