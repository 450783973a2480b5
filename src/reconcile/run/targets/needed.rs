//! Keeps a compose service that git removes, while an old version that stays in effect needs it.
//! Changes nothing.
//!
//! Suppose that a commit removes `cache` and gives `web` a version that does without it. If that
//! change of `web` waits or is refused, the old `web` runs on, so `cache` must stay too, and so
//! must any removed compose service that `cache` needs.

use std::collections::BTreeMap;

use super::difference::redeclared;
use crate::observe::Observation;
use crate::run::ties::release_needs;
use renew_core::decide::effective_version::{Decision, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Desired, Orphans, Reason, ServiceKey, plan};
use renew_stacks::stack::Stacks;

/// Finds the compose services whose removal has to wait, each with the one that still needs it.
pub fn removals(
    stacks: &Stacks,
    desired: &Desired,
    decision: &Decision,
    observation: &Observation,
) -> BTreeMap<ServiceKey, Why> {
    let record = &observation.record;
    let mut found = BTreeMap::new();
    // The candidates are the deployed compose services that git removes and that have no wait yet.
    // A job that has `completed` is needed by nobody.
    let present =
        record.services().filter(|(_, recorded)| recorded.replicas > 0 && !recorded.completed);
    let mut removed = Vec::from_iter(present.map(|(key, _)| key));
    removed.retain(|key| decision.follows_git(key) && is_removed(desired, key));
    // If the whole stack is being taken down (`leaving`), no user remains.
    if removed.is_empty() || desired.leaving.is_some() {
        return found;
    }
    // Find the compose services that keep their old version: they wait, or their change is refused.
    let mut staying: Keys = record.services().map(|(key, _)| key).collect();
    staying.retain(|key| !decision.follows_git(key));
    let actions = plan(desired, &stacks.memory(record), &observation.observed);
    staying.extend(actions.iter().filter(|it| it.reason == Reason::Refused).map(Action::key));
    // Of these, only the ones that git changes or removes count as users. Each removed compose
    // service that a user needs stays too, and so becomes a user itself.
    let mut users = Vec::from_iter(redeclared(stacks, desired, record, &staying));
    while let Some(user) = users.pop() {
        for key in removed.extract_if(.., |key| release_needs(observation, &user, key)) {
            found.insert(key.clone(), Why::NeededBy(user.service.clone()));
            users.push(key);
        }
    }
    found
}

/// Returns true if git takes a compose service away: it is scaled to zero, or no stack declares it
/// any more and the setting is to remove such orphans. Moving to a renamed project does not count.
fn is_removed(desired: &Desired, key: &ServiceKey) -> bool {
    if let Some(declared) = desired.service(key) {
        return declared.replicas == 0;
    }
    let known = desired.known_services.get(&key.project);
    matches!(desired.orphans, Orphans::Own | Orphans::Remove)
        && known.is_some_and(|names| !names.contains(&key.service))
        && !desired.renamed.iter().any(|renamed| renamed.leaves(key))
}
