//! Refuses changes to a project whose compose files use a variable that nothing sets.

use std::collections::BTreeSet;

use crate::decide::plan::{Action, Desired, Memory, ServiceKey, is_change};
use crate::problem::{Cause, Problem};
use crate::reconcile::stack::Stacks;

/// What is not made because the compose files use a variable that nothing sets.
pub struct Unset {
    /// The variables, and the way out.
    pub problem: Problem,
    /// Whose change it is.
    pub refused: BTreeSet<ServiceKey>,
}

/// A variable that nothing defines is harmless in what runs already and comes back as it was, and a
/// mistake in a change.
#[must_use]
pub fn refuse(
    stacks: &Stacks,
    desired: &Desired,
    memory: &Memory,
    actions: &[Action],
) -> Option<Unset> {
    let unset = stacks.unset_variables();
    let brings = |action: &&Action| {
        let past = memory.service(&action.key());
        let declared = desired.service(&action.key());
        let other = past.zip(declared).is_some_and(|(past, now)| past.definition != now.definition);
        action.makes() && (other || is_change(action, desired, memory))
    };
    let of_project = |action: &&Action| unset.contains_key(action.project.as_str());
    let refused: Vec<&Action> = actions.iter().filter(of_project).filter(brings).collect();
    let names = unset.get(refused.first()?.project.as_str())?.join(", ");
    let problem = Problem::setup(
        Cause::UnsetVariable,
        format!("the compose files use {names}, which nothing sets"),
        "set it in `.env` or env_file, or give it a default (`${NAME:-value}`); a `$` that is \
         meant stands in single quotes in an env file",
    );
    Some(Unset { problem, refused: refused.into_iter().map(Action::key).collect() })
}
