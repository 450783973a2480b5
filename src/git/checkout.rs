//! Moving the working tree to the target, path by path. What would vanish is saved first; untracked
//! files are never touched: one in the way stops the move, by name.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::filtered::Storage;
use super::objects::{SUBMODULE, enter};
use super::stash::PutAside;
use super::{Commit, Git, Move, Standing};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};

/// Where a move goes from and to, and what it carries.
#[derive(Debug)]
pub struct Moves<'m> {
    /// Where the tree stands.
    pub from: &'m Standing,
    /// Where it goes.
    pub target: &'m Commit,
    /// The paths that move. One that cannot move without a held one, because a file becomes a
    /// folder or the other way round, stays with it.
    pub moving: Vec<&'m Move>,
    /// The paths that stay for now; only the index learns of their target.
    pub held: Vec<&'m Move>,
    /// The last part of the name under which local work is saved: a time.
    pub save_as: &'m str,
}

impl Git<'_> {
    /// Moves the tree. Returns what local work was put aside, if any would have vanished.
    ///
    /// # Errors
    /// When an untracked file is in the way (nothing was moved then), or git fails.
    pub fn follow(&self, moves: &Moves<'_>) -> Result<Option<PutAside>, Problem> {
        let (moving, mut stuck) = self.able(moves)?;
        self.refuse_obstacles(&moving, moves.target)?;
        let saved = self.save_local_work(moves, &moving)?;
        stuck.extend(self.bring_files(moves, &moving)?);
        let leaves = moving.iter().any(|change| change.to.is_none());
        let stays = !moves.held.is_empty() || !stuck.is_empty();
        if moves.from.head.id != moves.target.id || leaves || stays {
            self.mend_index(moves, &stuck)?;
        }
        if moves.from.head.id != moves.target.id {
            let [to, from] = [&moves.target.id, &moves.from.head.id];
            self.check(&["update-ref", "-m", "renew: follow", &moves.from.branch, to, from])?;
        }
        Ok(saved)
    }

    /// Takes single paths to an earlier commit; the branch stays where it is. Local edits in them are
    /// saved first; returns what they were. The index is mended by the next [`Git::follow`].
    ///
    /// # Errors
    /// When an untracked file is in the way (nothing was moved then), or git fails.
    pub fn go_back(&self, moves: &Moves<'_>) -> Result<Option<PutAside>, Problem> {
        Ok(self.take_paths(moves)?.0)
    }

    /// As [`Git::go_back`], and says whether every path came.
    pub(super) fn take_paths(
        &self,
        moves: &Moves<'_>,
    ) -> Result<(Option<PutAside>, bool), Problem> {
        let (moving, mut stuck) = self.able(moves)?;
        self.refuse_obstacles(&moving, moves.target)?;
        let saved = self.save_edits(moves, &moving)?;
        stuck.extend(self.bring_files(moves, &moving)?);
        Ok((saved, stuck.is_empty()))
    }

    /// The paths that can move, and those whose filter is known to fail: these stay as they are. Whoever needs
    /// one is refused, and nobody else.
    fn able<'m>(&self, moves: &Moves<'m>) -> Result<(Vec<&'m Move>, Vec<&'m Move>), Problem> {
        let moving = movable(moves);
        let stuck = self.stuck_at_once(moves.target, &moving)?;
        stuck.iter().for_each(|change| tell_stuck(change));
        Ok((moving.into_iter().filter(|change| !stuck.contains(change)).collect(), stuck))
    }

    /// Brings these paths to the target, submodules with all that they have. Returns those whose filter fails
    /// after all.
    fn bring_files<'m>(
        &self,
        moves: &Moves<'_>,
        moving: &[&'m Move],
    ) -> Result<Vec<&'m Move>, Problem> {
        self.clear_submodules(moving, moves.save_as)?;
        let (mut free, mut stuck) = (moving.to_vec(), Vec::new());
        if let Err(problem) = self.check_out(&free, moves.target) {
            let may_be_filter = problem.cause == Cause::GitTimeout
                || GitMessage::SmudgeFailed.is_in(&problem.message);
            if may_be_filter {
                stuck = self.stuck(moves.target, &free, Storage::Asked)?;
            }
            if stuck.is_empty() {
                return Err(problem);
            }
            stuck.iter().for_each(|change| tell_stuck(change));
            free.retain(|change| !stuck.contains(change));
            self.check_out(&free, moves.target)?;
        }
        self.move_submodules(&free, moves.target, moves.save_as)?;
        Ok(stuck)
    }

    /// Brings files and index to the target in these paths, and only in these.
    fn check_out(&self, moving: &[&Move], target: &Commit) -> Result<(), Problem> {
        if moving.is_empty() {
            return Ok(());
        }
        let coming: BTreeSet<&Path> = moving
            .iter()
            .filter(|change| change.to.is_some())
            .map(|change| Path::new(&change.name))
            .collect();
        let repositories: BTreeSet<OsString> = self.repositories_here().into_iter().collect();
        let (mut feed, mut linked) = (Vec::new(), Vec::new());
        for change in moving {
            // Git would look into it: only the index learns of its commit here.
            if repositories.contains(&change.name) {
                let (mode, oid) = match &change.to {
                    Some(to) if to.mode == SUBMODULE => (&*to.mode, to.oid.clone()),
                    Some(_) | None => ("0", "0".repeat(target.id.len())),
                };
                enter(&mut linked, (mode, &oid), &change.name);
                if change.to.as_ref().is_none_or(|to| to.mode == SUBMODULE) {
                    continue;
                }
            }
            // A folder that gives way to a file takes its files with it; git knows them no longer.
            let above = Path::new(&change.name).ancestors().skip(1);
            if change.to.is_none() && above.into_iter().any(|above| coming.contains(above)) {
                continue;
            }
            feed.extend_from_slice(change.name.as_bytes());
            feed.push(0);
        }
        let args = [
            "checkout",
            "--quiet",
            "--no-overlay",
            "--pathspec-from-file=-",
            "--pathspec-file-nul",
            &target.id,
        ];
        if !linked.is_empty() {
            self.check_fed(&["update-index", "-z", "--index-info"], Some(linked))?;
        }
        if !feed.is_empty() {
            self.checkout_begins(target);
            self.check_fed(&args, Some(feed))?;
            self.checkout_is_whole();
        }
        Ok(())
    }

    /// Teaches the index the target of changed files that stay, so that they look modified, and to
    /// forget what neither the target nor the disk has. It keeps what it has of paths that come or
    /// go later: what it forgot would never move again.
    fn mend_index(&self, moves: &Moves<'_>, stuck: &[&Move]) -> Result<(), Problem> {
        let mut feed = Vec::new();
        for change in moves.held.iter().chain(stuck) {
            let (Some(to), Some(indexed)) = (&change.to, &change.indexed) else { continue };
            if to != indexed {
                enter(&mut feed, (&to.mode, &to.oid), &change.name);
            }
        }
        let nothing = "0".repeat(moves.target.id.len());
        for line in self.raw_diff(&["--cached", &moves.target.id])? {
            if line.old.is_none() && self.top.join(&line.name).symlink_metadata().is_err() {
                enter(&mut feed, ("0", &nothing), &line.name);
            }
        }
        if feed.is_empty() {
            return Ok(());
        }
        self.check_fed(&["update-index", "-z", "--index-info"], Some(feed))?;
        Ok(())
    }
}

fn tell_stuck(change: &Move) {
    log::info!("{} stays as it is: its filter fails", change.path);
}

/// The moving paths without those that lie above or below one that stays, or would lie there.
pub(super) fn movable<'m>(moves: &Moves<'m>) -> Vec<&'m Move> {
    let mut moving = moves.moving.clone();
    let mut stays: Vec<&Move> = moves.held.clone();
    let mut staying: BTreeSet<&Path> = BTreeSet::new();
    let mut above_staying: BTreeSet<&Path> = BTreeSet::new();
    while !stays.is_empty() {
        for change in stays.drain(..) {
            let path = Path::new(&change.name);
            staying.insert(path);
            above_staying.extend(path.ancestors().skip(1));
        }
        let (stay, go): (Vec<&Move>, Vec<&Move>) = moving.into_iter().partition(|change| {
            let path = Path::new(&change.name);
            above_staying.contains(path) || path.ancestors().any(|above| staying.contains(above))
        });
        stays = stay;
        moving = go;
    }
    moving
}
