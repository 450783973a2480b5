//! Variables that nothing defines, out of compose's warnings. What an env file refers to is never
//! named: a `$` in a password makes a variable of the rest of it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::decide::plan::{Action, Desired, Memory, ServiceKey, is_change};
use crate::problem::foreign::compose::unset_variable;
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

/// The variables that compose set to a blank, or where they stand.
#[must_use]
pub fn unset_variables(complaint: &str, env_files: &[(PathBuf, String)]) -> Vec<String> {
    let named = complaint.lines().filter_map(unset_variable).map(|name| (name, None));
    let mut places: BTreeMap<&str, Option<String>> = named.collect();
    for (path, text) in env_files {
        for (number, line) in (1..).zip(text.lines()) {
            for name in references(line) {
                let place = || format!("a variable in line {number} of {}", path.display());
                places.get_mut(name).map(|known| known.get_or_insert_with(place));
            }
        }
    }
    let told = places.into_iter().map(|(name, place)| place.unwrap_or_else(|| name.to_owned()));
    told.collect::<BTreeSet<String>>().into_iter().collect()
}

/// The names behind `$` and `${`, quoted or not: rather one too many than a part of a password.
fn references(line: &str) -> impl Iterator<Item = &str> {
    line.split('$').skip(1).map(|after| {
        let after = after.strip_prefix('{').unwrap_or(after);
        let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        &after[..end.unwrap_or(after.len())]
    })
}

#[cfg(test)]
mod tests {
    use super::unset_variables;

    #[test]
    fn unset_variables_are_named_once() {
        let text = "time=\"2026-01-01T00:00:00Z\" level=warning msg=\"The \\\"TOKEN\\\" variable is \
                    not set. Defaulting to a blank string.\"\n\
                    time=\"x\" level=warning msg=\"The \\\"TOKEN\\\" variable is not set.\"\n\
                    level=warning msg=\"version is obsolete\"";
        assert_eq!(unset_variables(text, &[]), ["TOKEN"]);
        assert!(unset_variables("", &[]).is_empty());
    }

    #[test]
    fn the_rest_of_a_password_is_no_name() {
        let text = "msg=\"The \\\"horse\\\" variable is not set.\"\nmsg=\"The \\\"TAG\\\" variable is \
                    not set.\"";
        let env = [("/app.env".into(), "A=1\nPASSWORD=correct$horse\n".to_owned())];
        assert_eq!(unset_variables(text, &env), ["TAG", "a variable in line 2 of /app.env"]);
    }
}
