//! Predicts, reports and expires local work: edits and commits on the host that the remote lacks.
//!
//! If somebody edits `nginx.conf` on the host, a checkout saves the edit below `refs/renew/saved`
//! before it overwrites the file. This module announces that in a plan, logs it in a sync, lists it
//! for `renew status`, and deletes saved work that `retention` no longer keeps.

use chrono::{DateTime, TimeDelta, Utc};

use super::{Moving, UsedPaths, Worktree};
use crate::source::path_owners::covers;
use renew_base::sys::disk::lock::Lock;
use renew_clients::git::{self, LocalWork, Move, Moves, SavedWork};
use renew_core::config::{Retention, Service};
use renew_core::state::SavedWorkEntry;
use renew_core::state::repository::local_work;

/// The most edited files that a message names.
const FILES_NAMED: usize = 10;

impl Worktree<'_> {
    /// Describes the local work that a sync would save when it moves the paths no service uses, and
    /// the files that it would untrack.
    pub fn unowned_local_work_notes(&self) -> Vec<String> {
        let Ok(changes) = self.differences() else { return Vec::new() };
        if self.only_observes() {
            return Vec::new();
        }
        // Take the paths that no service uses. A file that a container has written is not checked
        // out, so nothing of it is saved.
        let free = changes.iter().filter(|change| self.ownership.borrow().is_free(change));
        let free = free.filter(|change| change.written.is_none());
        let mut notes = self.preview_saved_work(free.collect(), None);
        notes.extend(self.untracking_note());
        notes
    }

    /// Describes the local work that a sync would save when it moves the files of a service.
    pub fn local_work_notes(
        &self,
        service: &Service,
        used: &UsedPaths,
        moving: &Moving,
    ) -> Vec<String> {
        let Ok(changes) = self.differences_for(service.name.as_str()) else { return Vec::new() };
        let own: Vec<&Move> =
            changes.iter().filter(|change| self.moves_with(service, moving, change)).collect();
        match own.is_empty() {
            true => Vec::new(),
            false => self.preview_saved_work(own, Some(used)),
        }
    }

    /// Describes, in at most one note, what a checkout of `moving` would save. `service_paths` is
    /// `None` for files that no service uses.
    fn preview_saved_work(
        &self,
        moving: Vec<&Move>,
        service_paths: Option<&UsedPaths>,
    ) -> Vec<String> {
        let (from, target) = (&self.position(), &self.choice.target);
        let moves = Moves { from, target, moving, staying: Vec::new(), save_as: "" };
        let mut work = match git::worktree::stash::local_work(self.git, &moves) {
            Ok(work) => work,
            Err(problem) => return vec![problem.message.clone()],
        };
        if service_paths.is_some() {
            // Local commits are reported once, with the paths that no service uses.
            work.commits.clear();
        }
        let top = self.git.top().display();
        let mounted_by = mounting(service_paths, &work.edited);
        let Some(what) = describe(&work, &mounted_by) else { return Vec::new() };
        vec![format!("{what} in {top}: a sync puts that aside, as refs/renew/saved/…")]
    }

    /// Logs saved local work, and records it for `renew status`.
    pub(super) fn report_saved_work(
        &self,
        lock: &Lock,
        saved: Vec<SavedWork>,
        used: Option<&UsedPaths>,
    ) {
        if saved.is_empty() {
            return;
        }
        let mut all = local_work::load(self.state);
        for one in saved {
            let mounted_by = mounting(used, &one.work.edited);
            let what = describe(&one.work, &mounted_by).unwrap_or_default();
            let entry = SavedWorkEntry { mounted_by, ..entry_of(one, self.clients.clock.now()) };
            let is_repeat =
                entry.commits.is_empty() && all.iter().any(|old| old.edited == entry.edited);
            let (top, how) = (self.git.top().display(), entry.show_command());
            // A program that writes to a tracked file does so repeatedly: warn only once.
            let level = if is_repeat { log::Level::Info } else { log::Level::Warn };
            log::log!(
                level,
                "{what} in {top}; renew saved that and followed git: `{how}` shows it"
            );
            all.push(entry);
        }
        self.store_unexpired(lock, all);
    }

    /// Brings the stored list of saved work up to date. Adds the refs that it lacks, as after a
    /// kill or the loss of the state directory, and deletes what `retention` no longer keeps.
    /// Writes nothing if there is neither.
    pub(super) fn tidy_saved_work(&self, lock: &Lock) {
        let (mut all, now) = (local_work::load(self.state), self.clients.clock.now());
        let listed: Vec<&str> = all.iter().map(|entry| entry.reference.as_str()).collect();
        let unlisted = git::worktree::saved::unlisted(self.git, &listed);
        let has_unlisted = !unlisted.is_empty();
        for one in unlisted {
            all.push(SavedWorkEntry { relisted: true, ..entry_of(one, now) });
        }
        let has_stray_copies = all.iter().any(|it| it.closed_files.is_some() && !it.exists());
        if has_unlisted
            || has_stray_copies
            || !split_expired(all.clone(), &self.config.retention, now).1.is_empty()
        {
            self.store_unexpired(lock, all);
        }
    }

    /// Deletes the refs of the expired entries, and stores the other entries whose refs still
    /// exist.
    fn store_unexpired(&self, lock: &Lock, all: Vec<SavedWorkEntry>) {
        let (all, gone): (Vec<_>, Vec<_>) = all.into_iter().partition(SavedWorkEntry::exists);
        let (kept, expired) = split_expired(all, &self.config.retention, self.clients.clock.now());
        gone.iter().chain(&expired).for_each(|old| old.delete_copies(self.state));
        let deleted = expired.iter().try_for_each(|old| {
            git::worktree::saved::delete(self.git, &old.repository, &old.reference)
        });
        if let Err(problem) = deleted.and_then(|()| local_work::save(self.state, lock, kept)) {
            log::warn!("{problem}");
        }
    }
}

fn entry_of(saved: SavedWork, at: DateTime<Utc>) -> SavedWorkEntry {
    let SavedWork {
        reference,
        tree,
        repository,
        work: LocalWork { edited, commits },
        closed_files,
    } = saved;
    let (mounted_by, relisted) = Default::default();
    SavedWorkEntry {
        reference,
        at,
        tree,
        repository,
        edited,
        mounted_by,
        commits,
        relisted,
        closed_files,
    }
}

/// The compose services that mount one of these paths.
fn mounting(used: Option<&UsedPaths>, paths: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for (name, mounted) in used.iter().flat_map(|used| &used.mounted) {
        if paths.iter().any(|path| covers(mounted, path)) {
            names.push(name.clone());
        }
    }
    names
}

/// Describes local work for a message. Returns `None` if there is none.
fn describe(work: &LocalWork, mounted_by: &[String]) -> Option<String> {
    let edited = match &work.edited[..] {
        [] => None,
        [file] => Some(format!("{file} was edited")),
        files => Some(format!("{} were edited", name_files(files))),
    };
    let edited = edited.map(|edited| match mounted_by {
        [] => edited,
        names => format!("{edited} (mounted by {})", names.join(", ")),
    });
    let commits = (!work.commits.is_empty()).then(|| {
        format!("commits that the branch does not have ({}) were made", work.commits.join("; "))
    });
    let parts: Vec<String> = edited.into_iter().chain(commits).collect();
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// Names the first files, and counts the others.
pub(super) fn name_files(files: &[String]) -> String {
    match files.split_at(files.len().min(FILES_NAMED)) {
        (named, []) => named.join(", "),
        (named, rest) => format!("{} and {} more files", named.join(", "), rest.len()),
    }
}

/// Splits entries, oldest first, into kept and expired ones.
///
/// An entry expires when it is older than `retention.age`, or when `retention.count` newer entries
/// have the same edited files. Counting by files keeps the many writes of a program from pushing
/// out the edit of a person.
fn split_expired(
    all: Vec<SavedWorkEntry>,
    retention: &Retention,
    now: DateTime<Utc>,
) -> (Vec<SavedWorkEntry>, Vec<SavedWorkEntry>) {
    let age = TimeDelta::from_std(retention.age).unwrap_or(TimeDelta::MAX);
    let (mut kept, mut expired) = (Vec::new(), Vec::new());
    let mut rest = all.into_iter();
    while let Some(entry) = rest.next() {
        let newer = rest.as_slice().iter();
        let repeats = newer.filter(|newer| newer.edited == entry.edited && is_counted(newer));
        let is_surplus = is_counted(&entry) && repeats.count() >= retention.count;
        if is_surplus || now.signed_duration_since(entry.at) > age {
            expired.push(entry);
        } else {
            kept.push(entry);
        }
    }
    (kept, expired)
}

/// Returns true if the limit on the number of entries applies to this one. It does not to an entry
/// with commits, nor to one that was rebuilt from its ref (`relisted`) and may not list its
/// commits.
fn is_counted(entry: &SavedWorkEntry) -> bool {
    entry.commits.is_empty() && !entry.relisted
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use super::split_expired;
    use renew_core::config::Retention;
    use renew_core::state::SavedWorkEntry;

    #[test]
    fn generated_changes_do_not_displace_saved_manual_work() {
        let now = DateTime::UNIX_EPOCH + TimeDelta::days(20_000);
        let entry = |days: i64, file: &str, commits: &[&str]| SavedWorkEntry {
            reference: format!("refs/renew/saved/{days}-{file}"),
            at: now - TimeDelta::days(days),
            tree: PathBuf::new(),
            repository: PathBuf::new(),
            edited: vec![file.to_owned()],
            mounted_by: Vec::new(),
            commits: commits.iter().map(|&text| text.to_owned()).collect(),
            relisted: days == 0,
            closed_files: None,
        };
        let all = vec![
            entry(91, "person", &[]),
            entry(89, "person", &[]),
            entry(50, "app", &["abc A commit"]),
            entry(4, "app", &[]),
            entry(3, "app", &[]),
            entry(2, "app", &[]),
            entry(0, "app", &[]),
        ];
        let retention = Retention { age: Duration::from_secs(90 * 86_400), count: 2, bytes: 0 };
        let (kept, expired) = split_expired(all, &retention, now);
        let names = |all: Vec<SavedWorkEntry>| -> Vec<String> {
            all.into_iter().map(|entry| entry.reference.replace("refs/renew/saved/", "")).collect()
        };
        assert_eq!(names(kept), ["89-person", "50-app", "3-app", "2-app", "0-app"]);
        assert_eq!(names(expired), ["91-person", "4-app"]);
    }
}
