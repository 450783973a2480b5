//! Stores how a run has left its service against git. A run that finds the same as the last writes nothing.

use crate::problem::{Cause, Trouble};
use crate::reconcile::context::Context;
use crate::reconcile::report::ServiceReport;
use crate::state::ServiceLock;
use crate::state::compared::{Compared, Position};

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
    let known = Compared::of(&cx.state, &report.name).filter(holds);
    let Some(mut new) = found.or_else(|| of_early_end(cx, report, known.as_ref())) else {
        return false;
    };
    new.is_observed = cx.head.as_ref().is_some_and(|head| head.observes(&report.name));
    // A reader has to know if an obstacle was seen at the newest commit.
    let tree = known.as_ref().filter(|_| !new.is_blocked()).map(|known| &known.tree);
    new.tree.clone_from(tree.unwrap_or(&cx.target.tree));
    if known.as_ref() == Some(&new) {
        return false;
    }
    new.tree.clone_from(&cx.target.tree);
    new.store(&cx.state, lock).inspect_err(|problem| log::debug!("{problem}")).is_ok()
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
