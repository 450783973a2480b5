//! Local work in the tree that gives way to git: told before, told when it happens, and kept for a while.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::{Moving, UsedPaths, Worktree};
use crate::config::{Retention, Service};
use crate::git::{self, Git, LocalWork, Move, Moves};
use crate::problem::Problem;
use crate::reconcile::source::path_owners::covers;
use crate::state::{SavedWorkEntry, local_work};
use crate::sys::lock::Lock;

impl Worktree<'_> {
    /// What a sync would put aside of that which no service uses.
    #[must_use]
    pub fn unowned_local_work_notes(&self) -> Vec<String> {
        let Ok(changes) = self.differences() else { return Vec::new() };
        if self.only_observes() {
            return Vec::new();
        }
        let free = |change: &&Move| self.ownership.borrow().is_free(change);
        self.foretell_aside(changes.iter().filter(free).collect(), None)
    }

    /// What a sync would put aside when it moves the files of a service.
    #[must_use]
    pub fn local_work_notes(
        &self,
        service: &Service,
        used: &UsedPaths,
        moving: &Moving,
    ) -> Vec<String> {
        let Ok(changes) = self.differences() else { return Vec::new() };
        let moves = |change: &&Move| self.moves_with(service, moving, change);
        let own: Vec<&Move> = changes.iter().filter(moves).collect();
        match own.is_empty() {
            true => Vec::new(),
            false => self.foretell_aside(own, Some(used)),
        }
    }

    fn foretell_aside(&self, moving: Vec<&Move>, used: Option<&UsedPaths>) -> Vec<String> {
        let position = self.position.borrow();
        let moves = Moves {
            from: &position,
            target: &self.choice.target,
            moving,
            staying: Vec::new(),
            save_as: "",
        };
        let mut work = match git::stash::local_work(self.git, &moves) {
            Ok(work) => work,
            Err(problem) => return vec![problem.message.clone()],
        };
        if used.is_some() {
            // Told with what no service uses.
            work.commits.clear();
        }
        let top = self.git.top().display();
        let mounted_by = used.map(|used| mounting(used, &work.edited));
        let said = said(&work, mounted_by.as_deref());
        let told = |what| format!("{what} in {top}: a sync puts that aside, as refs/renew/saved/…");
        said.map(told).into_iter().collect()
    }

    /// Tells what was put aside, takes it down for `renew status`, and lets go of what is kept long enough.
    pub(super) fn tell_aside(
        &self,
        lock: &Lock,
        git: &Git<'_>,
        put: Option<git::SavedWork>,
        used: Option<&UsedPaths>,
    ) {
        let Some(git::SavedWork { reference, work }) = put else { return };
        let mounted_by = used.map(|used| mounting(used, &work.edited));
        let what = said(&work, mounted_by.as_deref()).unwrap_or_default();
        let now = self.clients.clock.now();
        let one = SavedWorkEntry {
            reference,
            at: now,
            tree: git.top().to_path_buf(),
            repository: git.common_dir(),
            edited: work.edited,
            mounted_by: mounted_by.unwrap_or_default(),
            commits: work.commits,
        };
        let mut all = local_work::load(self.state);
        let is_again = one.commits.is_empty() && all.iter().any(|old| old.edited == one.edited);
        let (top, how) = (one.tree.display(), one.show_command());
        let message = format!("{what} in {top}, which gave way to git: `{how}` shows it");
        match is_again {
            // A program that writes what git brings does so again and again.
            true => log::info!("{message}"),
            false => log::warn!("{message}"),
        }
        all.push(one);
        all.retain(SavedWorkEntry::exists);
        let (kept, expired) = sort_out(all, &self.config.retention, now);
        let forgotten = forget(git, &expired);
        if let Err(problem) = forgotten.and_then(|()| local_work::save(self.state, lock, kept)) {
            log::warn!("{problem}");
        }
    }
}

/// The compose services that mount one of these paths.
fn mounting(used: &UsedPaths, paths: &[String]) -> Vec<String> {
    let mut names = Vec::new();
    for (name, mounted) in &used.mounted {
        if paths.iter().any(|path| covers(mounted, path)) {
            names.push(name.clone());
        }
    }
    names
}

/// Local work in words, if there is any.
fn said(work: &LocalWork, mounted_by: Option<&[String]>) -> Option<String> {
    let edited = match &work.edited[..] {
        [] => None,
        [one] => Some(format!("{one} was edited")),
        [one, rest @ ..] => Some(format!("{one} and {} more files were edited", rest.len())),
    };
    let users = mounted_by.filter(|names| !names.is_empty()).map(|names| names.join(", "));
    let edited = match (edited, users) {
        (Some(edited), Some(users)) => Some(format!("{edited} (mounted by {users})")),
        (edited, _) => edited,
    };
    let commits = (!work.commits.is_empty()).then(|| {
        format!("commits that the branch does not have ({}) were made", work.commits.join("; "))
    });
    let parts: Vec<String> = edited.into_iter().chain(commits).collect();
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// What is kept, and what is kept long enough: by age, and of edits of the same files by number. A program that
/// writes one of them makes many, and must not drive out what a person did.
fn sort_out(
    all: Vec<SavedWorkEntry>,
    retention: &Retention,
    now: DateTime<Utc>,
) -> (Vec<SavedWorkEntry>, Vec<SavedWorkEntry>) {
    let age = TimeDelta::from_std(retention.age).unwrap_or(TimeDelta::MAX);
    let newer = |at: usize| {
        let same = |one: &&SavedWorkEntry| one.edited == all[at].edited && one.commits.is_empty();
        all[at + 1..].iter().filter(same).count()
    };
    let is_old = |at: usize| {
        let one = &all[at];
        let is_one_of_many = one.commits.is_empty() && newer(at) >= retention.count;
        is_one_of_many || now.signed_duration_since(one.at) > age
    };
    let old: Vec<bool> = (0..all.len()).map(is_old).collect();
    let (expired, kept): (Vec<_>, Vec<_>) = all.into_iter().zip(old).partition(|(_, old)| *old);
    let plain = |all: Vec<(SavedWorkEntry, bool)>| all.into_iter().map(|(one, _)| one).collect();
    (plain(kept), plain(expired))
}

fn forget(git: &Git<'_>, expired: &[SavedWorkEntry]) -> Result<(), Problem> {
    if expired.is_empty() {
        return Ok(());
    }
    let there: BTreeSet<String> = git::stash::references(git)?.into_iter().collect();
    let names = expired.iter().map(|one| one.reference.clone());
    git::stash::delete(git, &names.filter(|name| there.contains(name)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use super::sort_out;
    use crate::config::Retention;
    use crate::state::SavedWorkEntry;

    #[test]
    fn what_a_program_writes_does_not_drive_out_what_a_person_did() {
        let now = DateTime::UNIX_EPOCH + TimeDelta::days(20_000);
        let one = |days: i64, file: &str, commits: &[&str]| SavedWorkEntry {
            reference: format!("refs/renew/saved/{days}-{file}"),
            at: now - TimeDelta::days(days),
            tree: PathBuf::new(),
            repository: PathBuf::new(),
            edited: vec![file.to_owned()],
            mounted_by: Vec::new(),
            commits: commits.iter().map(|&text| text.to_owned()).collect(),
        };
        let all = vec![
            one(91, "person", &[]),
            one(89, "person", &[]),
            one(50, "app", &["abc A commit"]),
            one(4, "app", &[]),
            one(3, "app", &[]),
            one(2, "app", &[]),
        ];
        let retention = Retention { age: Duration::from_secs(90 * 86_400), count: 2, bytes: 0 };
        let (kept, expired) = sort_out(all, &retention, now);
        let names = |all: Vec<SavedWorkEntry>| -> Vec<String> {
            all.into_iter().map(|one| one.reference.replace("refs/renew/saved/", "")).collect()
        };
        assert_eq!(names(kept), ["89-person", "50-app", "3-app", "2-app"]);
        assert_eq!(names(expired), ["91-person", "4-app"]);
    }
}
