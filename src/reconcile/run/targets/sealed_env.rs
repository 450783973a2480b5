//! Names the encrypted file that stands for a stack's `.env`, or that is probably meant to.

use crate::config::default_files::SEALED_ENV;
use crate::problem::{Cause, Problem};
use crate::reconcile::run::scope::RunScope;

/// Adds that file to the message of a problem that variables may cause.
pub fn explain(scope: RunScope<'_>, mut problem: Problem) -> Problem {
    let RunScope { cx, service, .. } = scope;
    if ![Cause::UnsetVariable, Cause::ComposeConfig].contains(&problem.cause) {
        return problem;
    }
    let (name, role) = match &service.encrypted_env {
        Some(name) => (name.as_str(), "stands for `.env`"),
        None if !service.env_command.is_empty() => return problem,
        None => (SEALED_ENV, "stands for `.env` only if encrypted_env names it"),
    };
    let mut files = service.stacks.iter().filter_map(|it| Some(it.first()?.with_file_name(name)));
    if let Some(file) = files.find(|file| cx.config.repo.dir.join(file).is_file()) {
        problem.message.push_str(&format!("; {} {role}", file.display()));
    }
    problem
}
