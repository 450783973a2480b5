//! Keeps an upgrade of renew from restarting anything. Changes no container.
//!
//! Earlier versions built nothing unasked, followed no tag beside a `build:` section, and let a mount
//! of the root follow the branch. So a host may have run stale code for months, and nobody expects
//! that to change with renew's version. `upgrade_record` *spares* these compose services. Each that turns
//! out to be stale waits for `renew accept`, or until git declares something else for it.

use std::collections::BTreeSet;

use super::difference;
use super::versions::Versions;
use renew_core::decide::effective_version::{WaitList, Waiter, Why};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::Registry;
use renew_core::state::record::upgrade::Spared;
use renew_stacks::stack::declared;

/// Lets the spared compose services wait that are stale. Returns those that stay spared.
pub fn review(at: &Versions<'_>, waiting: &mut WaitList) -> Option<Vec<Spared>> {
    let (record, observed) = (&at.observation.record, &at.observation.observed);
    let mut spared = record.spared_by_upgrade.clone()?;
    if spared.is_empty() || at.stacks.resolve_error.is_some() {
        return Some(spared);
    }
    // What git has redeclared since the release is an ordinary change, and would have been made anyway.
    let mut released = BTreeSet::from_iter(spared.iter().map(|it| it.key.clone()));
    released.retain(|key| record.service(key).is_some());
    let redeclared = difference::redeclared(at.stacks, at.desired, record, &released);
    let changes = at.changes(observed);
    let command = NextCommand::Accept.command(at.scope.name());
    spared.retain(|Spared { key, sha256 }| {
        let Some(((stack, _), wanted)) =
            declared(&at.stacks.list, key).zip(at.desired.service(key))
        else {
            return false;
        };
        if stack.sha256_with_sources(&key.service, wanted) != *sha256 || redeclared.contains(key) {
            return false;
        }
        let is_stale = changes.iter().any(|it| it.belongs_to(key));
        if is_stale {
            waiting.add(Waiter::ComposeService(key.clone()), Why::Upgrade(command.clone()));
        }
        let image = observed.images.get(&wanted.image);
        is_stale
            || at.exempt.contains(key)
            || image.is_some_and(|it| matches!(it.registry, Registry::Unknown(_)))
    });
    Some(spared)
}
