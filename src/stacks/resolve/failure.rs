//! Words an error of compose for people, who know neither the export nor the copy of the env file.

use std::path::PathBuf;

use super::env_file::Env;
use super::export::{Export, Opened};
use super::{encrypted, secrets};
use crate::docker::compose::TempFile;
use crate::problem::Problem;

/// Rewrites an error of compose to name the real files, and hides the values of the env `texts`.
pub(super) fn explain(
    problem: Problem,
    export: &Export,
    env: &Env,
    copy: Option<&TempFile>,
    opened: &Opened,
    texts: &[(PathBuf, String)],
) -> Problem {
    if let Some(unsupported) = export.unsupported_in(&problem.message) {
        return export.explain(&unsupported);
    }
    // Ciphertext is no port and no path.
    let files = encrypted::origins(&problem.message, texts);
    if !files.is_empty() {
        return encrypted::encrypted_values("the stack", &files);
    }
    let message = export.surroundings().to_host(&problem.message);
    let resolution = export.surroundings().to_host(&problem.resolution);
    let problem =
        env.attribute_to_original(copy, problem.with_message(message).with_resolution(resolution));
    let hidden = secrets::hide_in_error(&problem.message, texts, &export.compose_text(opened));
    problem.with_message(hidden)
}
