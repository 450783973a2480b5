//! Local work that a move would make vanish goes under `refs/renew/saved/` first. Never decides
//! what moves, and never takes an old committed version for work.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::worktree_hash::OnDisk;
use super::{Blob, Git, Move, Moves};
use crate::problem::{Cause, Problem};

/// How many objects one look through the history searches for: arguments have a limit.
const SOUGHT_MAX: usize = 1000;

/// How many commits are looked at before all are: what a push usually brings, and more.
const NEWEST: &str = "--max-count=32";

/// Where the references are.
const SAVED: &str = "refs/renew/saved";

/// So many commits are named to a person.
const COMMITS_NAMED: &str = "--max-count=5";

/// How many saves may bear the same time.
const NAMES_MAX: usize = 1000;

/// Work in a tree that nobody else has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalWork {
    /// The files whose content, staged or not, no commit has.
    pub edited: Vec<String>,
    /// The newest commits that the target does not contain: short ids and subjects.
    pub commits: Vec<String>,
}

/// Local work that had to give way, and the reference that keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutAside {
    /// Its whole name.
    pub reference: String,
    /// What it keeps.
    pub work: LocalWork,
}

impl LocalWork {
    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.edited.is_empty() && self.commits.is_empty()
    }
}

impl Git<'_> {
    /// The local edits and commits that a move would make vanish. Changes nothing.
    ///
    /// # Errors
    /// When git fails.
    pub fn local_work(&self, moves: &Moves<'_>) -> Result<LocalWork, Problem> {
        let moving = super::checkout::movable(moves);
        let mut edited = self.edited(moves, &moving)?;
        edited.extend(self.edited_in_submodules(&moving, moves.target)?);
        Ok(LocalWork { edited, commits: self.left_behind(moves)? })
    }

    /// The commits that are checked out and that the target does not contain.
    fn left_behind(&self, moves: &Moves<'_>) -> Result<Vec<String>, Problem> {
        let [head, target] = [&moves.from.head.id, &moves.target.id];
        if head == target || self.run(&["merge-base", "--is-ancestor", head, target])?.ok() {
            return Ok(Vec::new());
        }
        let range = format!("{target}..{head}");
        let listed = self.check(&["log", COMMITS_NAMED, "--format=%h %s", &range, "--"])?;
        Ok(listed.text().lines().map(str::to_owned).collect())
    }

    /// Saves local edits and local commits, if the move would lose any.
    pub(super) fn save_local_work(
        &self,
        moves: &Moves<'_>,
        moving: &[&Move],
    ) -> Result<Option<PutAside>, Problem> {
        let work =
            LocalWork { edited: self.edited(moves, moving)?, commits: self.left_behind(moves)? };
        let edits = match work.edited.is_empty() {
            true => None,
            false => self.record_edits(moving)?,
        };
        // The record of edits has the local commits below it.
        let head = || (!work.commits.is_empty()).then(|| moves.from.head.id.clone());
        let Some(commit) = edits.or_else(head) else { return Ok(None) };
        Ok(Some(PutAside { reference: self.save(&commit, moves.save_as)?, work }))
    }

    /// Saves local edits alone: no commit is left behind.
    pub(super) fn save_edits(
        &self,
        moves: &Moves<'_>,
        moving: &[&Move],
    ) -> Result<Option<PutAside>, Problem> {
        let work = LocalWork { edited: self.edited(moves, moving)?, commits: Vec::new() };
        if work.is_empty() {
            return Ok(None);
        }
        let Some(commit) = self.record_edits(moving)? else { return Ok(None) };
        Ok(Some(PutAside { reference: self.save(&commit, moves.save_as)?, work }))
    }

    /// The references that keep local work, the oldest first.
    ///
    /// # Errors
    /// When git fails.
    pub fn saved(&self) -> Result<Vec<String>, Problem> {
        let listed = self.check(&["for-each-ref", "--format=%(refname)", SAVED])?;
        Ok(listed.text().lines().map(str::to_owned).collect())
    }

    /// Lets go of references that keep local work. Git removes what only they led to in its own time.
    ///
    /// # Errors
    /// When git fails.
    pub fn forget_saved(&self, references: &[String]) -> Result<(), Problem> {
        if references.is_empty() {
            return Ok(());
        }
        let feed: String = references.iter().map(|name| format!("delete {name}\n")).collect();
        self.check_fed(&["update-ref", "--stdin"], Some(feed.into_bytes()))?;
        Ok(())
    }

    /// Gives a commit the first free name.
    pub(super) fn save(&self, commit: &str, save_as: &str) -> Result<String, Problem> {
        for count in 1..=NAMES_MAX {
            let name = match count {
                1 => format!("{SAVED}/{save_as}"),
                _ => format!("{SAVED}/{save_as}-{count}"),
            };
            if self.run(&["rev-parse", "--quiet", "--verify", &name])?.ok() {
                continue;
            }
            self.check(&["update-ref", &name, commit, ""])?;
            return Ok(name);
        }
        Err(Problem::setup(
            Cause::GitFailed,
            format!("local work cannot be saved: {NAMES_MAX} names for {save_as} are taken"),
            "delete old ones: `git for-each-ref refs/renew/saved`, `git update-ref -d NAME`",
        ))
    }

    /// A commit of all edits in the tree, as `git stash` makes it; nothing if git sees none.
    fn record_edits(&self, moving: &[&Move]) -> Result<Option<String>, Problem> {
        // Files that git was told not to look at would be missing from the record.
        let mut names = Vec::new();
        for change in moving.iter().filter(|change| change.indexed.is_some()) {
            names.extend_from_slice(change.name.as_bytes());
            names.push(0);
        }
        for look_again in ["--no-assume-unchanged", "--no-skip-worktree"] {
            self.check_fed(&["update-index", look_again, "-z", "--stdin"], Some(names.clone()))?;
        }
        let made = self.check(&["stash", "create", "local work that renew moved aside"])?;
        let commit = made.text().trim().to_owned();
        Ok((!commit.is_empty()).then_some(commit))
    }

    /// The moving paths that carry content, staged or not, that no commit has.
    fn edited(&self, moves: &Moves<'_>, moving: &[&Move]) -> Result<Vec<String>, Problem> {
        let tracked: Vec<(&Move, &Blob)> =
            moving.iter().filter_map(|change| Some((*change, change.indexed.as_ref()?))).collect();
        if tracked.is_empty() {
            return Ok(Vec::new());
        }
        // What the index has of the commit that is checked out is nobody's work.
        let taught = |(change, indexed): &(&Move, &Blob)| change.to.as_ref() == Some(indexed);
        let staged = match moves.from.head.id == moves.target.id && tracked.iter().all(taught) {
            true => Vec::new(),
            false => self.raw_diff(&["--cached", &moves.from.head.id])?,
        };
        let staged: BTreeSet<&OsStr> = staged.iter().map(|line| line.name.as_os_str()).collect();
        let unread: Vec<(&OsStr, &Blob)> = tracked
            .iter()
            .filter(|(change, indexed)| self.known(change, indexed).is_none())
            .map(|(change, indexed)| (change.name.as_os_str(), *indexed))
            .collect();
        let disk = self.disk_oids(&unread)?;
        let mut sought = Vec::new();
        for (change, indexed) in tracked {
            let name = change.name.as_os_str();
            let in_index = staged.contains(name).then_some(&indexed.oid);
            let on_disk = self.known(change, indexed).or_else(|| disk.get(name));
            let on_disk = on_disk.map(|file| &file.oid).filter(|oid| **oid != indexed.oid);
            let target = change.to.as_ref().map(|to| &to.oid);
            let work = in_index.into_iter().chain(on_disk).filter(|oid| Some(*oid) != target);
            sought.extend(work.map(|oid| (oid, name)));
        }
        let edited = self.uncommitted(moves, &sought)?;
        Ok(edited.into_iter().map(|name| name.to_string_lossy().into_owned()).collect())
    }

    /// What a file was found to be when it was expected to be as in the target, as long as that is
    /// what it would be found to be now that it is expected to be as in the index.
    fn known<'m>(&self, change: &'m Move, indexed: &Blob) -> Option<&'m OnDisk> {
        let as_expected = change.to.as_ref() == Some(indexed);
        let found = change.on_disk.as_deref()?;
        let known = as_expected || found.oid == indexed.oid;
        (known && found.is_still(&self.top.join(&change.name))).then_some(found)
    }

    /// The paths of those contents that are in no commit.
    fn uncommitted<'n>(
        &self,
        moves: &Moves<'_>,
        sought: &[(&String, &'n OsStr)],
    ) -> Result<BTreeSet<&'n OsStr>, Problem> {
        if sought.is_empty() {
            return Ok(BTreeSet::new());
        }
        // Mostly it is what was checked out before the branch moved.
        let before = &moves.from.before.as_ref().unwrap_or(&moves.from.head).id;
        let mut feed = Vec::new();
        for (oid, name) in sought {
            feed.extend_from_slice(format!("{oid}\n{before}:").as_bytes());
            feed.extend(name.as_bytes().iter().filter(|byte| **byte != b'\n'));
            feed.push(b'\n');
        }
        let done = self.check_fed(&["cat-file", "--batch-check"], Some(feed))?;
        let text = done.text();
        let answers: Vec<&str> = text.lines().collect();
        if answers.len() != 2 * sought.len() {
            return Ok(sought.iter().map(|(_, name)| *name).collect());
        }
        let mut edited = BTreeSet::new();
        let mut elsewhere: Vec<(&String, &OsStr)> = Vec::new();
        for ((oid, name), answer) in sought.iter().zip(answers.chunks(2)) {
            let was_checked_out = answer[1].split(' ').next() == Some(oid);
            if answer[0].ends_with(" missing") {
                edited.insert(*name);
            } else if !was_checked_out {
                elsewhere.push((oid, name));
            }
        }
        let unknown = self.never_committed(&moves.target.id, elsewhere.iter().map(|(o, _)| *o))?;
        edited.extend(elsewhere.iter().filter(|(o, _)| unknown.contains(o)).map(|(_, name)| name));
        Ok(edited)
    }

    /// Those that neither came nor went with a commit that a reference leads to. Mostly that is one of the
    /// newest before the target, which replaces it; only for files that stayed behind earlier moves the
    /// whole history is looked through.
    fn never_committed<'o>(
        &self,
        target: &str,
        oids: impl Iterator<Item = &'o String>,
    ) -> Result<BTreeSet<&'o String>, Problem> {
        let mut unknown: BTreeSet<&String> = oids.collect();
        for list in [&["rev-list", NEWEST, target][..], &["rev-list", "--all"]] {
            if !unknown.is_empty() {
                let found = self.came_or_went(list, &unknown)?;
                unknown.retain(|oid| !found.contains(*oid));
            }
        }
        Ok(unknown)
    }

    /// Which of these objects came or went with the commits that git lists.
    fn came_or_went(
        &self,
        list: &[&str],
        oids: &BTreeSet<&String>,
    ) -> Result<BTreeSet<String>, Problem> {
        let commits = self.check(list)?.stdout;
        let fixed = "diff-tree --stdin -r -m --root --raw --no-abbrev --no-renames --no-commit-id";
        let sought: Vec<&&String> = oids.iter().collect();
        let mut found = BTreeSet::new();
        for chunk in sought.chunks(SOUGHT_MAX) {
            let mut args: Vec<String> = fixed.split(' ').map(str::to_owned).collect();
            args.extend(chunk.iter().map(|oid| format!("--find-object={oid}")));
            let done = self.check_fed(&args, Some(commits.clone()))?;
            found.extend(done.text().split_whitespace().map(str::to_owned));
        }
        Ok(found)
    }
}
