//! Compares the compose services of inactive profiles between two commits. renew runs no container
//! for them, but `docker compose run` reads them from the working tree. So a change to such a job
//! is a reason not to keep the old compose file back while another change waits.

use std::collections::BTreeSet;

use renew_base::problem::{Problem, Trouble};
use renew_core::state::Resolved;
use renew_core::state::record::pending::InactiveChange;
use renew_stacks::model::Model;
use renew_stacks::stack::Stack;

/// The inactive compose services of a stack: those that its files define, and that are missing from
/// the model which compose prints for the active profiles.
pub fn names(resolved: &Resolved) -> impl Iterator<Item = &String> {
    resolved.services.iter().filter(|name| Model::new(&resolved.model).service(name).is_none())
}

/// Finds how the inactive compose services change from an `older` commit to the target. If the
/// stack does not resolve at both, a change is assumed.
pub fn changes(
    stack: &Stack,
    older: &Resolved,
    resolve_at_both_commits: impl Fn(&Stack) -> [Result<Option<Resolved>, Problem>; 2],
) -> Result<BTreeSet<InactiveChange>, Problem> {
    let inactive = BTreeSet::from_iter(names(older).chain(names(&stack.resolved)));
    if inactive.is_empty() {
        return Ok(BTreeSet::new());
    }
    // Activate all profiles, so that compose prints the inactive compose services too.
    let mut whole = stack.clone();
    whole.spec.profiles = vec!["*".to_owned()];
    match resolve_at_both_commits(&whole) {
        [Ok(Some(old)), Ok(Some(new))] => {
            let models = [Model::new(&old.model), Model::new(&new.model)];
            Ok(inactive.into_iter().filter_map(|name| change_of(name, models)).collect())
        }
        // renew is being stopped, which says nothing about the files.
        [Err(problem), _] | [_, Err(problem)] if problem.trouble == Trouble::Interrupted => {
            Err(problem)
        }
        _ => Ok([InactiveChange::Other].into()),
    }
}

/// How one compose service changes between two models: only in its image, in some `Other` way
/// (which includes being added or removed), or not at all.
fn change_of(name: &str, [old, new]: [Model<'_>; 2]) -> Option<InactiveChange> {
    let Some((before, after)) = old.service(name).zip(new.service(name)) else {
        return Some(InactiveChange::Other);
    };
    if old.definition(before) != new.definition(after) || !before.is_built_and_started_like(after) {
        return Some(InactiveChange::Other);
    }
    let image = new.image(name, after);
    (old.image(name, before) != image).then_some(InactiveChange::Image(image))
}
