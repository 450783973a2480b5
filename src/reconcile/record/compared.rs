//! Stores how a run has left its service against git. A run that finds the same as the last writes nothing.

use std::mem::discriminant;

use crate::decide::plan::{Action, ServiceKey};
use crate::problem::{Cause, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::report::ServiceReport;
use crate::state::ServiceLock;
use crate::state::runs::compared::{Compared, Position};

/// Stores what a run has `found`, or else the error that has ended it before. Returns true if that is news.
pub(crate) fn store(
    cx: &Context<'_>,
    lock: &ServiceLock,
    found: Option<Compared>,
    report: &ServiceReport,
) -> bool {
    let holds = |known: &Compared| match &cx.head {
        Some(head) if head.tree == cx.target.tree => head.upholds(&report.name, known),
        Some(_) | None => known.tree == cx.target.tree,
    };
    let before = Compared::of(&cx.state, &report.name);
    let known = before.as_ref().filter(|it| holds(it));
    let Some(mut new) = found.or_else(|| of_early_end(cx, report, known)) else { return false };
    let (before, is_untouched) = (before.clone().unwrap_or_default(), known.is_some());
    Trace { before, is_untouched, tried: &report.tried, commit: &cx.target.id }
        .continue_in(&mut new);
    new.is_observed = cx.head.as_ref().is_some_and(|head| head.observes(&report.name));
    // A reader has to know if an obstacle was seen at the newest commit.
    let tree = known.filter(|_| !new.is_blocked()).map(|known| &known.tree);
    new.tree.clone_from(tree.unwrap_or(&cx.target.tree));
    if known == Some(&new) {
        return false;
    }
    new.tree.clone_from(&cx.target.tree);
    new.store(&cx.state, lock).inspect_err(|problem| log::debug!("{problem}")).is_ok()
}

/// Tells what a commit has brought from what was there before it.
struct Trace<'a> {
    before: Compared,
    /// True if the commit leaves the files of the service as they were.
    is_untouched: bool,
    tried: &'a [Action],
    commit: &'a String,
}

impl Trace<'_> {
    fn continue_in(&self, new: &mut Compared) {
        let origins = new.obstacles().filter_map(|(key, position)| {
            let origin = match self.was_there(key, position) {
                true => self.before.origin_of(key)?,
                false => self.commit,
            };
            Some((key.cloned(), origin.clone()))
        });
        new.found_at = origins.collect();
        let is_changed = !self.tried.is_empty() && new.declarations != self.before.declarations;
        new.changed_by.clone_from(if is_changed { self.commit } else { &self.before.changed_by });
    }

    /// Another version may fail with the same words, so what was tried for new files is a new obstacle.
    fn was_there(&self, key: Option<&ServiceKey>, position: &Position) -> bool {
        let is_tried = key.is_some_and(|key| self.tried.iter().any(|it| it.belongs_to(key)));
        let mut earlier = self.before.obstacles().filter(|(own, _)| *own == key);
        earlier.any(|(_, earlier)| match self.is_untouched {
            true => discriminant(earlier) == discriminant(position),
            false => earlier == position && !is_tried,
        })
    }
}

/// An error that has changed nothing, such as a silent engine, does not undo what is `known` of these files.
fn of_early_end(
    cx: &Context<'_>,
    report: &ServiceReport,
    known: Option<&Compared>,
) -> Option<Compared> {
    let error = report.error.as_ref().filter(|error| error.cause != Cause::StateNewer)?;
    let says_nothing = matches!(error.trouble, Trouble::Interrupted | Trouble::Busy);
    let is_known = known.is_some_and(|known| known.of_all.is_none()) && report.tried.is_empty();
    if says_nothing || is_known {
        return None;
    }
    let release = cx.state.record(&report.name).ok()?.release;
    Some(Compared { release, of_all: Some(Position::failed(error)), ..Compared::default() })
}
