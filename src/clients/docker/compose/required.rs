//! Finds all the variables that a stack requires with `${NAME:?}` and lacks.
//!
//! Compose 2 stops at one of them, which it picks at random. Compose 5 stops after the first file that has
//! any. The owner would learn of them one by one, and the error would be new in each run. So compose is asked
//! again with a stand-in for each one that it has named, until it names no other.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use super::{Compose, Scope, TempFile, unresolved};
use renew_base::problem::Problem;
use renew_base::problem::foreign::compose::{lacks_required, required_variables};

/// Compose is asked no more often, since each time costs a process.
const TRIES_MAX: usize = 32;

/// The time limit of each try, enough for a slow host.
const DEADLINE: Duration = Duration::from_secs(60);

/// A value that passes for a name, a number and a port.
const STAND_IN: &str = "1";

/// Completes a `problem` of [`Compose::config`] that names such a variable. A stand-in may lead compose to
/// other files, so the search ends at arguments for which `is_safe` is false.
///
/// # Errors
/// Fails if compose cannot be run.
pub fn with_all_required(
    problem: Problem,
    compose: &Compose<'_>,
    scope: &Scope,
    temp: &Path,
    is_safe: &dyn Fn(&Scope) -> bool,
) -> Result<Problem, Problem> {
    if !lacks_required(&problem.message) {
        return Ok(problem);
    }
    let output = complaint(compose, scope)?;
    let names = search(compose, scope, &output, temp, is_safe)?;
    Ok(if names.is_empty() { problem } else { unresolved::of_required(scope, &output, &names) })
}

/// The problem of a `stack` that lacks such variables. Compose reads only a `copy` of its text, which leads to
/// no other file. Nothing but names is taken from its error.
///
/// # Errors
/// Fails if compose cannot be run.
pub fn required_in_copy(
    compose: &Compose<'_>,
    stack: &Scope,
    copy: &Scope,
    temp: &Path,
) -> Result<Option<Problem>, Problem> {
    let names = search(compose, copy, &complaint(compose, copy)?, temp, &|_| true)?;
    Ok((!names.is_empty()).then(|| unresolved::of_required(stack, "", &names)))
}

/// The variables in a first `output`, and those that compose names after them.
fn search(
    compose: &Compose<'_>,
    scope: &Scope,
    output: &str,
    temp: &Path,
    is_safe: &dyn Fn(&Scope) -> bool,
) -> Result<BTreeSet<String>, Problem> {
    let mut names = required_variables(output);
    if names.is_empty() {
        return Ok(names);
    }
    for _ in 0..TRIES_MAX {
        // They are in a file because the commit chooses their names, and last to replace a blank value.
        let lines = Vec::from_iter(names.iter().map(|name| format!("{name}={STAND_IN}")));
        let file = TempFile::write(temp, "required.env", lines.join("\n").as_bytes())?;
        let env_files = [scope.effective_env_files(), vec![file.path.clone()]].concat();
        let filled = Scope { env_files, ..scope.clone() };
        if !is_safe(&filled) {
            break;
        }
        let more = required_variables(&complaint(compose, &filled)?);
        if more.is_subset(&names) {
            break;
        }
        names.extend(more);
    }
    Ok(names)
}

fn complaint(compose: &Compose<'_>, scope: &Scope) -> Result<String, Problem> {
    Ok(compose.run(&compose.scoped(scope, DEADLINE).args(["config", "--quiet"]))?.complaint())
}
