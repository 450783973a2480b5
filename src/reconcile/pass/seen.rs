//! Notes which services a new head changes, and what it does to the changes of earlier heads that have not
//! run yet. The statuses in the forge rest on that, so a host without a forge skips it.
//!
//! The result is stored with the head, in one write. So it does not matter when a forge hears of a commit.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::Path;

use crate::context::Context;
use renew_base::problem::{Cause, Owner};
use renew_clients::git::fast_forward::is_ancestor;
use renew_core::answers::{Verdicts, is_forge};
use renew_core::state::repository::head::{Head, ServiceMode};
use renew_core::state::repository::seen::{Part, SeenCommit, Sequel};
use renew_stacks::resolve::tree_change::{Reach, TreeChange};
use renew_stacks::source::target::config_path;

/// The most commits that are remembered. Every pass reads the file that has them.
const COMMITS_MAX: usize = 100;

/// The step from the stored head to a new one.
struct Advance<'a> {
    cx: &'a Context<'a>,
    /// They are about the stored head.
    verdicts: Verdicts,
    head: &'a Head,
}

/// Returns [`Head::seen`] for a `head` that follows the `stored` one.
pub(super) fn after(cx: &Context<'_>, stored: Option<Head>, head: &Head) -> Vec<SeenCommit> {
    let Some(stored) = stored.filter(|_| cx.config.notify.iter().any(is_forge)) else {
        return Vec::new();
    };
    let verdicts = Verdicts::read(&cx.state, stored, cx.clients.clock.now());
    let advance = Advance { cx, verdicts, head };
    let mut all = match advance.verdicts.head.commit == head.commit {
        true => advance.with_same_commit(),
        false => advance.with_new_commit(),
    };
    // The files of a refused commit are not even listed, until the host accepts it or a later one.
    for index in 0..all.len() {
        if head.refusal.is_none() && all[index].parts.is_none() {
            advance.read(&mut all[..=index]);
        }
    }
    advance.note_faults(&mut all);
    // Only the oldest may go: a gap would let what a run found there pass for older than it is.
    all.drain(..all.len().saturating_sub(COMMITS_MAX));
    all
}

impl Advance<'_> {
    /// The host has other services than before, or has begun or ceased to refuse the head.
    fn with_same_commit(&self) -> Vec<SeenCommit> {
        let mut all = self.verdicts.head.seen.clone();
        if let Some(parts) = all.last_mut().and_then(|own| own.parts.as_mut()) {
            *parts = self.with_other_settings().into_iter().chain(parts.clone()).collect();
        }
        all
    }

    /// Adds the head, whose files are not read yet. It takes the place of those that have left the branch.
    fn with_new_commit(&self) -> Vec<SeenCommit> {
        let Head { commit, tree, .. } = self.head;
        let (commit, tree, base) = (commit.clone(), tree.clone(), self.verdicts.head.tree.clone());
        let mut new = SeenCommit { commit, tree, base: Some(base), ..SeenCommit::default() };
        let mut all = self.verdicts.remembered();
        let has_left = |it: &mut SeenCommit| {
            it.commit == self.head.commit
                || !is_ancestor(self.cx.git, &it.commit, &self.head.commit).unwrap_or(false)
        };
        while let Some(lost) = all.pop_if(has_left) {
            // The head may have the changes of a lost commit, so it is compared with the tree before them.
            new.base = lost.base;
            let ids = [lost.commit].into_iter().chain(lost.rewrites);
            new.rewrites.extend(ids.take(COMMITS_MAX.saturating_sub(new.rewrites.len())));
        }
        all.push(new);
        all
    }

    /// Finds the parts of the last of these `commits`, and brings those of the others up to date.
    fn read(&self, commits: &mut [SeenCommit]) {
        let Some((new, earlier)) = commits.split_last_mut() else { return };
        let (change, undoing) = (self.change_of(new), self.undone_by(new));
        let (mut parts, mut changed) = (BTreeMap::new(), BTreeMap::new());
        // A refused head has no settings to compare with, so only their file can tell.
        if self.verdicts.head.refusal.is_none() || self.changes_config(change.as_ref()) {
            parts = self.with_other_settings();
        }
        for service in self.cx.config.here() {
            let name = service.name.to_string();
            if change.is_none() {
                changed.insert(name.clone(), Reach::default());
            }
            for change in change.iter().chain(&undoing) {
                let reach = change.reach(self.cx.config, service);
                match change.part_in(&reach) {
                    Some(Part::Changes) => drop(changed.insert(name.clone(), reach)),
                    other => parts.extend(other.map(|part| (name.clone(), part))),
                }
            }
        }
        parts.extend(changed.keys().map(|name| (name.clone(), Part::Changes)));
        new.parts = Some(parts);
        new.failure = self.own_failure(new, change.as_ref());
        for seen in earlier {
            self.overtake(seen, &new.commit, change.as_ref(), &changed);
        }
    }

    /// The services that are new, or may differ in more than the files that they read.
    fn with_other_settings(&self) -> BTreeMap<String, Part> {
        let stored = &self.verdicts.head.services;
        let differing =
            self.head.services.iter().filter(|(name, it)| stored.get(*name) != Some(it));
        differing.map(|(name, _)| (name.clone(), Part::MayChange)).collect()
    }

    /// An unknown `change` may change anything.
    fn changes_config(&self, change: Option<&TreeChange<'_>>) -> bool {
        let path = config_path(self.cx.config, self.cx.git);
        path.is_some_and(|path| change.is_none_or(|it| it.changes(&path)))
    }

    fn change_of(&self, seen: &SeenCommit) -> Option<TreeChange<'_>> {
        TreeChange::between(self.cx.git, seen.base.as_ref()?, &seen.tree)
    }

    /// The change from the stored head, if a `new` commit has taken that off the branch.
    fn undone_by(&self, new: &SeenCommit) -> Option<TreeChange<'_>> {
        let stored = &self.verdicts.head;
        let is_undone = new.rewrites.contains(&stored.commit) && stored.refusal.is_none();
        is_undone.then(|| TreeChange::between(self.cx.git, &stored.tree, &new.tree))?
    }

    /// Updates the parts of a `seen` commit in the services that the commit `by` has `changed` or dropped.
    fn overtake(
        &self,
        seen: &mut SeenCommit,
        by: &str,
        change: Option<&TreeChange<'_>>,
        changed: &BTreeMap<String, Reach>,
    ) {
        let Some(mut parts) = seen.parts.take() else { return };
        let own_change = LazyCell::new(|| self.change_of(seen));
        parts.retain(|name, part| {
            let stored = self.verdicts.head.services.get(name);
            let is_dropped = !self.head.services.contains_key(name)
                && stored.is_some_and(|it| it.mode != ServiceMode::TakeDown);
            let sequel = match changed.get(name) {
                _ if part.is_decided() => return true,
                _ if is_dropped => Sequel::Replaces,
                None => return true,
                Some(reach) => match own_change.as_ref().zip(change) {
                    Some((own, later)) => own.sequel(later, reach),
                    None => Sequel::Replaces,
                },
            };
            let next = self.verdicts.after(&seen.commit, name, part, by, sequel);
            next.map(|next| *part = next).is_some()
        });
        drop(own_change);
        seen.parts = Some(parts);
    }

    /// The broken configuration or the refused folder of the head, if a `seen` commit has a part in it.
    fn own_failure(&self, seen: &SeenCommit, change: Option<&TreeChange<'_>>) -> Option<String> {
        let (config, git) = (self.cx.config, self.cx.git);
        let changes = |path: &Path| change.is_none_or(|it| it.changes(path));
        if self.head.config_error.is_some() && self.changes_config(change) {
            return self.head.config_error.clone();
        }
        let first = self.head.unnamed.first()?;
        if let Some(own) = self.head.unnamed.iter().find(|it| seen.stands_for(&it.since)) {
            return Some(own.message.clone());
        }
        let Some(catalogue) = config.stored_folders().load() else {
            return Some(first.message.clone());
        };
        let (members, written) = (config.matches(&catalogue).members, config.written_folders());
        let mut refused = catalogue.folders.keys().filter(|folder| {
            config.entry_of(folder).is_some()
                && !written.contains(Path::new(folder))
                && members.values().all(|member| member.folder != **folder)
        });
        let folder = refused.find(|folder| changes(&git.base().join(folder)))?.escape_debug();
        Some(format!("the stack in {folder} is not deployed: it cannot have its name"))
    }

    /// Gives the last of `all` commits the refusal of the head if it has earned it, and takes a failure
    /// from it that has ended.
    fn note_faults(&self, all: &mut [SeenCommit]) {
        let Some((own, earlier)) = all.split_last_mut() else { return };
        let refused = self.cx.worktree.choice.refused.as_ref();
        let Some((problem, message)) = refused.zip(self.head.refusal.as_ref()) else {
            own.failure.take_if(|_| self.head.failure().is_none() && self.head.unnamed.is_empty());
            return;
        };
        let is_of_signature = matches!(
            problem.cause,
            Cause::Unsigned
                | Cause::UnknownSigner
                | Cause::KeyExpired
                | Cause::KeyRevoked
                | Cause::BadSignature
        );
        let is_first = earlier.last().is_none_or(|it| it.parts.is_some());
        let is_own = is_of_signature || is_first && problem.cause.owner() != Owner::Host;
        if own.parts.is_none() {
            own.failure = is_own.then(|| message.clone());
        }
    }
}
