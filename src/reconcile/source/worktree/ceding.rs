//! Cedes files to the host, also in the rollback of a commit that has tracked one again.

use std::collections::{BTreeMap, BTreeSet};

use super::local_work::name_files;
use super::{MoveCheck, Worktree};
use crate::config::Service;
use crate::events::{self, Event};
use crate::git::{Move, ceding};
use crate::problem::Problem;
use crate::reconcile::source::unmoved::Unmoved;
use crate::state::ceded_files::{self, CededFile, CededFiles};
use crate::sys::lock::Lock;

impl Worktree<'_> {
    /// Takes the files that the target cedes out of the index. They are listed first, so that after a
    /// kill the next pass finishes the work and does not announce it again.
    pub(super) fn cede(&self, lock: &Lock) -> Result<(), Problem> {
        let ceded = &self.choice.ceded;
        let stored = ceded_files::load(self.state);
        let news = self.newly_ceded(&stored);
        let mut files = stored.clone();
        files.retain(|path, _| ceded.paths.contains(path));
        for path in &news {
            let services =
                self.ownership().others("", path).into_iter().map(str::to_owned).collect();
            files.insert(path.clone(), CededFile { services, saved_in: None });
        }
        if files != stored {
            ceded_files::save(self.state, lock, files)?;
        }
        if let Some(message) = &describe(&news) {
            // The daemon logs every event by itself.
            if self.repository.is_some_and(|repository| repository.doorbell.is_none()) {
                log::warn!("{message}");
            }
            let event = Event::Announcement { reason: "file_kept", message };
            events::publish(self.config, self.clients.clock.now(), None, event);
        }
        ceding::untrack(self.git, &self.choice.target, &ceded.leaving)
    }

    /// The notice that a sync would give of ceded files.
    pub(super) fn ceding_note(&self) -> Option<String> {
        describe(&self.newly_ceded(&ceded_files::load(self.state)))
    }

    fn newly_ceded(&self, stored: &CededFiles) -> Vec<String> {
        let mut paths = Vec::from_iter(self.choice.ceded.leaving.iter().cloned());
        paths.retain(|path| stored.get(path).is_none_or(|file| file.saved_in.is_some()));
        paths
    }

    /// The ceded files that the target tracks again, with other content than the host has.
    pub(crate) fn contested(&self) -> Unmoved {
        if self.choice.ceded.paths.is_empty() {
            return Unmoved::default();
        }
        // An error comes again when the differences are needed.
        let changes = self.differences().unwrap_or_default();
        Unmoved(changes.iter().filter(|it| it.is_contested()).map(|it| it.path.clone()).collect())
    }

    /// Gives files that git has tracked again back to the host. A rollback would delete them otherwise, since
    /// its commit lacks them. They keep their content, unless an earlier renew has replaced and saved that.
    pub(super) fn cede_again(
        &self,
        service: &Service,
        files: &[&Move],
        check: MoveCheck,
    ) -> Result<(), Problem> {
        let Some(repository) = self.repository.filter(|_| !files.is_empty()) else { return Ok(()) };
        let stored = ceded_files::load(self.state);
        let mut by_commit: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for Move { path, .. } in files {
            if let Some(commit) = stored.get(path).and_then(|file| file.saved_in.as_deref()) {
                by_commit.entry(commit).or_default().insert(path.clone());
            }
        }
        for (commit, paths) in by_commit {
            // Saved work expires. Then git's content is better than none.
            if self.git.commit(commit)?.is_some() {
                self.move_back(service, &paths, commit, check)?;
            }
        }
        let paths = files.iter().map(|change| change.path.clone()).collect();
        *self.differences.borrow_mut() = None;
        repository.with_repair(&repository.lock()?, |git| {
            ceding::untrack(git, &self.choice.target, &paths)
        })
    }
}

fn describe(paths: &[String]) -> Option<String> {
    let fate = match paths {
        [] => return None,
        [_] => "it stays on this host as an untracked file",
        _ => "they stay on this host as untracked files",
    };
    Some(format!("git has removed and ignores {}: {fate}", name_files(paths)))
}
