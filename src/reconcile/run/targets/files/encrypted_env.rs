//! Explains a stack that does not resolve because its `.env` is encrypted. The error would only
//! speak of an unset variable or a bad configuration, so this module adds a hint that names the
//! file.

use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_stacks::stack::encrypted_env::{encrypted_env_in, vault_in};

/// Adds the file to the message of a problem that variables may cause.
pub fn explain(scope: RunScope<'_>, mut problem: Problem) -> Problem {
    if ![Cause::UnsetVariable, Cause::ComposeConfig].contains(&problem.cause) {
        return problem;
    }
    let dir = &scope.cx.config.repo.dir;
    let mut folders = scope.service.stacks.iter().filter_map(|it| it.first()?.parent());
    let hint_for =
        |it| encrypted_env_in(&dir.join(it), dir, scope.service).or(vault_in(&dir.join(it), dir));
    if let Some(hint) = folders.find_map(hint_for) {
        problem.message.push_str(&format!("; {hint}"));
    }
    problem
}
