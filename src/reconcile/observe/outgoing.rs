//! Tells *outgoing* containers from current ones. Changes nothing.
//!
//! With `start_first`, the old `web` is renamed and keeps serving while its successor starts, and
//! is drained afterwards. The planner must not take it for a second replica. Its name shows the
//! stage, so even a run that follows an interrupted one can tell.

use renew_clients::docker::engine::{Container, Outgoing};
use renew_core::state::Record;

/// Returns true for a container that is on its way out. A container that has been renamed but has
/// no successor is still the current one.
pub fn is_outgoing(container: &Container, all: &[Container]) -> bool {
    match Outgoing::of(container) {
        None => false,
        Some(Outgoing::Draining) => true,
        Some(Outgoing::Serving) => has_successor(container, all),
    }
}

/// Returns true for an outgoing container that still serves, and whose successor is being rolled
/// back. The record then has no open change (attempt) for it, and has the failed version in
/// quarantine. That entry `holds` unless the failed version is deployed again because the old one
/// failed too.
pub(super) fn returns(container: &Container, record: &Record) -> bool {
    let key = container.key();
    Outgoing::of(container) == Some(Outgoing::Serving)
        && record.attempt(&key).is_none()
        && record.last_quarantine(&key).is_some_and(|entry| entry.holds())
}

/// Returns true if a newer container has taken the place of a renamed one. Replicas give up their
/// names newest first, and get them back oldest first. So an old replica that still has its name
/// never passes for a successor.
fn has_successor(container: &Container, all: &[Container]) -> bool {
    let key = container.key();
    let at = |stage| all.iter().filter(move |it| Outgoing::of(it) == stage);
    let old = || at(Some(Outgoing::Serving)).filter(|it| it.belongs_to(&key));
    // A container with its usual name is a successor if it has the replica number of a renamed one,
    // or is newer than all the renamed ones.
    at(None).filter(|it| it.belongs_to(&key)).any(|new| {
        old().any(|old| old.number == new.number) || old().all(|old| old.created < new.created)
    })
}
