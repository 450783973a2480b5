//! Finds the encrypted file that stands for a stack's `.env`, or that is probably meant to.

use std::path::Path;

use crate::config::Service;
use crate::config::default_files::ENCRYPTED_ENV;

/// A sentence on that file, if the `folder` of a stack has it. The file is named from `base`.
pub fn encrypted_env_in(folder: &Path, base: &Path, service: &Service) -> Option<String> {
    let (name, role) = match &service.encrypted_env {
        Some(name) => (name.as_str(), "stands for `.env`"),
        None if !service.env_command.is_empty() => return None,
        None => (ENCRYPTED_ENV, "stands for `.env` only if encrypted_env names it"),
    };
    let file = Some(folder.join(name)).filter(|file| file.is_file())?;
    Some(format!("{} {role}", file.strip_prefix(base).unwrap_or(&file).display()))
}
