//! Refuses changes to a project whose compose files use a variable that nothing sets.

use std::collections::BTreeSet;

use crate::decide::plan::{Action, Desired, Memory, ServiceKey, is_change};
use crate::problem::{Cause, Problem};
use crate::reconcile::stack::Stacks;

/// The changes that are refused because the compose files use an unset variable.
pub struct Unset {
    /// The problem, which names the variables.
    pub problem: Problem,
    /// The compose services whose change is refused.
    pub refused: BTreeSet<ServiceKey>,
}

/// Refuses the changes in projects with an unset variable. Healing is allowed, because the
/// container comes back as it was.
#[must_use]
pub fn refuse(
    stacks: &Stacks,
    desired: &Desired,
    memory: &Memory,
    actions: &[Action],
) -> Option<Unset> {
    let unset = stacks.unset_variables();
    let mut refused = Vec::new();
    for action in actions.iter().filter(|action| unset.contains_key(action.project.as_str())) {
        let past = memory.service(&action.key());
        let declared = desired.service(&action.key());
        let differs =
            past.zip(declared).is_some_and(|(past, now)| past.definition != now.definition);
        if action.makes() && (differs || is_change(action, desired, memory)) {
            refused.push(action);
        }
    }
    let names = unset.get(refused.first()?.project.as_str())?.join(", ");
    let problem = Problem::setup(
        Cause::UnsetVariable,
        format!("the compose files use {names}, which nothing sets"),
        "set it in `.env` or env_file, or give it a default (`${NAME:-value}`); for a literal `$`, \
         put the value in single quotes in an env file",
    );
    Some(Unset { problem, refused: refused.into_iter().map(Action::key).collect() })
}
