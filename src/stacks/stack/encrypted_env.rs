//! Explains unset variables by an encrypted env file beside the stack. The setting `encrypted_env`
//! names a file that stands for `.env`. If variables are missing, the message points to that file,
//! or to a file with the usual name that the setting does not name.

use std::path::Path;

use crate::config::Service;
use crate::config::default_files::ENCRYPTED_ENV;

/// Returns the sentence for that message, if the `folder` of a stack has such a file. The path in
/// it is relative to `base`.
pub fn encrypted_env_in(folder: &Path, base: &Path, service: &Service) -> Option<String> {
    let (name, role) = match &service.encrypted_env {
        Some(name) => (name.as_str(), "stands for `.env`"),
        // The variables come from `env_command`, so a hint at `encrypted_env` would mislead.
        None if !service.env_command.is_empty() => return None,
        None => (ENCRYPTED_ENV, "stands for `.env` only if encrypted_env names it"),
    };
    let file = Some(folder.join(name)).filter(|file| file.is_file())?;
    Some(format!("{} {role}", file.strip_prefix(base).unwrap_or(&file).display()))
}
