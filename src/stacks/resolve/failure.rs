//! Rewrites an error of `docker compose config` so that a user can act on it.
//!
//! Compose reads temporary copies of the commit (the export) and of the env file, so its errors
//! name paths that the user has never seen. They may also quote secret values.

use std::path::PathBuf;

use super::env_file::Env;
use super::export::{Export, Opened};
use super::{encrypted, secrets};
use renew_base::problem::Problem;
use renew_clients::docker::compose::TempFile;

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
    // If the error quotes ciphertext, as for an invalid port or path, the real fault is that the
    // value was not decrypted.
    let files = encrypted::origins(&problem.message, texts);
    if !files.is_empty() {
        return encrypted::encrypted_values("the stack", &files);
    }
    let message = export.surroundings().to_host(&problem.message);
    let resolution = export.surroundings().to_host(&problem.resolution);
    let problem =
        env.attribute_to_original(copy, problem.with_message(message).with_resolution(resolution));
    let hidden =
        secrets::hide_in_error(&problem.message, texts, &export.opened_texts(opened).concat());
    problem.with_message(hidden)
}
