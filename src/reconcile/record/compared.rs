//! Stores at the end of a run how the service stands against git, so that renew can say between
//! runs whether a commit is live.
//!
//! `run::finish::against_git` makes the comparison. This module adds at which commit each obstacle,
//! a failure or a wait for a person, was first found. If `web` has failed at one commit, a later
//! commit to the README is then not blamed for it. A run that finds the same as the last one writes
//! nothing.

use std::mem::discriminant;

use crate::context::Context;
use crate::report::ServiceReport;
use renew_base::problem::{Cause, Trouble};
use renew_core::decide::plan::{Action, ServiceKey};
use renew_core::state::ServiceLock;
use renew_core::state::runs::compared::{Compared, Lacking, Position};

/// Stores the comparison that a run has `found`, or else the error that ended the run before it
/// could compare. Returns true if something new was stored.
pub fn store(
    cx: &Context<'_>,
    lock: &ServiceLock,
    found: Option<Compared>,
    report: &ServiceReport,
) -> bool {
    // A stored comparison still applies if it was made for the target's git tree. If the summary of
    // the newest commit (`head`) is that of the target, it can also show that the commits since
    // have left this service alone.
    let still_applies = |stored: &Compared| match &cx.head {
        Some(head) if head.tree == cx.target.tree => head.upholds(&report.name, stored),
        Some(_) | None => stored.tree == cx.target.tree,
    };
    let before = Compared::of(&cx.state, &report.name);
    let still_valid = before.as_ref().filter(|it| still_applies(it));
    let Some(mut new) = found.or_else(|| of_early_end(cx, report, still_valid)) else {
        return false;
    };
    let (before, is_untouched) = (before.clone().unwrap_or_default(), still_valid.is_some());
    Trace { before, is_untouched, tried: &report.tried, commit: &cx.target.id }
        .continue_in(&mut new);
    // An observed service is only watched by renew, and never changed.
    new.is_observed = cx.head.as_ref().is_some_and(|head| head.observes(&report.name));
    // A new commit that leaves the service alone causes no write, unless the service is blocked. A
    // commit to another stack may remove such an obstacle, so a reader has to know whether it was
    // still seen at the newest commit.
    let tree = still_valid.filter(|_| !new.is_blocked()).map(|it| &it.tree);
    new.tree.clone_from(tree.unwrap_or(&cx.target.tree));
    if still_valid == Some(&new) {
        return false;
    }
    new.tree.clone_from(&cx.target.tree);
    new.store(&cx.state, lock).inspect_err(|problem| log::debug!("{problem}")).is_ok()
}

/// Distinguishes the obstacles that a commit has brought from those that were there before it.
struct Trace<'a> {
    /// The comparison that was stored last.
    before: Compared,
    /// True if the commit leaves the files of the service as they were.
    is_untouched: bool,
    /// The actions that this run has begun.
    tried: &'a [Action],
    /// The commit that this run was to deploy.
    commit: &'a String,
}

impl Trace<'_> {
    /// Enters into `new` the commit at which each obstacle was first found, and the last commit
    /// that has changed containers.
    fn continue_in(&self, new: &mut Compared) {
        let is_redeclared = |key: Option<&ServiceKey>| {
            let both =
                key.and_then(|it| self.before.observed_target(it).zip(new.observed_target(it)));
            both.is_some_and(|(before, now)| before != now)
        };
        let origins = new.obstacles().filter_map(|(key, position)| {
            let origin = match self.was_there(key, position) && !is_redeclared(key) {
                true => self.before.origin_of(key)?,
                false => self.commit,
            };
            Some((key.cloned(), origin.clone()))
        });
        new.found_at = origins.collect();
        new.lacking = self.lacking_in(new);
        // `declarations` sums up what the release declares, so a run that only heals leaves it
        // equal.
        let is_changed = !self.tried.is_empty() && new.declarations != self.before.declarations;
        new.changed_by.clone_from(if is_changed { self.commit } else { &self.before.changed_by });
    }

    /// The lacks of a `new` comparison. One that git has not changed keeps its first commit.
    fn lacking_in(&self, new: &Compared) -> Vec<Lacking> {
        // A failure of the whole service hides them for a while.
        if new.of_all.is_some() {
            return self.before.lacking.clone();
        }
        let mut all = new.lacking.clone();
        for lack in &mut all {
            let since = match self.before.lack_of(&lack.key) {
                Some(known) => (known.declared == lack.declared).then_some(&known.since),
                // An earlier renew has noted only where an obstacle was found.
                None => new.origin_of(Some(&lack.key)).filter(|_| self.is_untouched),
            };
            lack.since.clone_from(since.unwrap_or(self.commit));
        }
        all
    }

    /// Returns true if the earlier comparison had this obstacle too. One without a compose service
    /// concerns the whole service.
    fn was_there(&self, compose_service: Option<&ServiceKey>, obstacle: &Position) -> bool {
        let is_tried =
            compose_service.is_some_and(|key| self.tried.iter().any(|it| it.belongs_to(key)));
        let mut earlier = self.before.obstacles().filter(|(own, _)| *own == compose_service);
        earlier.any(|(_, earlier)| match self.is_untouched {
            // With the same files, an obstacle of the same kind is the same, whatever its message.
            true => discriminant(earlier) == discriminant(obstacle),
            // With other files it must be equal. If the run has tried them it is new all the same,
            // since another version may fail with the same message.
            false => earlier == obstacle && !is_tried,
        })
    }
}

/// Makes a comparison from the error of a run that ended early. An error that has changed nothing,
/// such as a silent engine, does not replace what is known of the same files.
fn of_early_end(
    cx: &Context<'_>,
    report: &ServiceReport,
    still_valid: Option<&Compared>,
) -> Option<Compared> {
    // If a newer renew has written the state, this one must not write to it.
    let error = report.error.as_ref().filter(|error| error.cause != Cause::StateNewer)?;
    // An interrupted run, or one that found a lock taken, says nothing about the service.
    let says_nothing = matches!(error.trouble, Trouble::Interrupted | Trouble::Busy);
    // A finding about the whole service, such as an earlier error, may be replaced.
    let is_known = still_valid.is_some_and(|it| it.of_all.is_none()) && report.tried.is_empty();
    if says_nothing || is_known {
        return None;
    }
    let release = cx.state.record(&report.name).ok()?.release;
    Some(Compared { release, of_all: Some(Position::failed(error)), ..Compared::default() })
}
