//! Tells the old containers of an overlap from the current ones. Changes nothing.

use crate::docker::engine::{Container, Outgoing};
use crate::state::Record;

/// Returns true for a container that is on its way out. One that has given up its name and has no
/// successor is still the current one.
pub fn is_outgoing(container: &Container, all: &[Container]) -> bool {
    match Outgoing::of(container) {
        None => false,
        Some(Outgoing::Draining) => true,
        Some(Outgoing::Serving) => has_successor(container, all),
    }
}

/// Returns true for an outgoing container that still serves, and whose successor is being rolled back.
pub(super) fn returns(container: &Container, record: &Record) -> bool {
    let key = container.key();
    Outgoing::of(container) == Some(Outgoing::Serving)
        && record.attempt(&key).is_none()
        && record.last_quarantine(&key).is_some_and(|entry| entry.holds())
}

/// Replicas give up their names newest first, and get them back oldest first. So none that still has
/// its name passes for a successor.
fn has_successor(container: &Container, all: &[Container]) -> bool {
    let key = container.key();
    let at = |stage| all.iter().filter(move |it| Outgoing::of(it) == stage);
    let old = || at(Some(Outgoing::Serving)).filter(|it| it.belongs_to(&key));
    at(None).filter(|it| it.belongs_to(&key)).any(|new| {
        old().any(|old| old.number == new.number) || old().all(|old| old.created < new.created)
    })
}
