//! Explains unset variables by an encrypted env file beside the stack. The setting `encrypted_env`
//! names a file that stands for `.env`. If variables are missing, the message points to that file,
//! or to a file with the usual name that the setting does not name. It also finds the encrypted env
//! files whose values reach no container.

use std::path::{Path, PathBuf};

use crate::resolve::env_file::BYTES_MAX;
use renew_base::problem::foreign::decrypt::{SopsFormat, is_metadata, is_vault, sops_format};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::text::dotenv::assignments;
use renew_core::config::Service;
use renew_core::config::default_files::{ENCRYPTED_ENV, ENV};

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

/// The files in a `folder` that have `env` in their names, each with its text.
fn env_files(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut files = Files::OWN.list(folder).unwrap_or_default();
    files.retain(|file| name_of(file).contains("env"));
    files.sort();
    files.into_iter().map(|file| (file.clone(), text_or_empty(&file, BYTES_MAX))).collect()
}

fn name_of(file: &Path) -> &str {
    file.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Says that an env file in the `folder` of a stack is a file of ansible-vault, if one is.
pub fn vault_in(folder: &Path, base: &Path) -> Option<String> {
    let (file, _) = env_files(folder).into_iter().find(|(_, text)| is_vault(text))?;
    let shown = file.strip_prefix(base).unwrap_or(&file).display();
    Some(format!("{shown} is encrypted with ansible-vault, which compose cannot read"))
}

/// Warns of the stacks of a service whose env file of sops is of no use. The compose files, which lie
/// below `base`, are only searched for names, since a model does not show where a value has come from.
pub fn unread(service: &Service, base: &Path) -> Vec<Problem> {
    let mut found = Vec::new();
    for files in &service.stacks {
        let Some(folder) = files.first().and_then(|it| base.join(it).parent().map(Path::to_owned))
        else {
            continue;
        };
        let texts = files.iter().map(|file| text_or_empty(&base.join(file), BYTES_MAX));
        let Some(file) =
            find_unread(service, &env_files(&folder), &Vec::from_iter(texts).join("\n"))
        else {
            continue;
        };
        found.push(Problem::setup(
            Cause::NoEffect,
            format!("nothing reads the values of {}", file.strip_prefix(base).unwrap_or(&file).display()),
            format!(
                "name that file in its compose file, as in `env_file: [{}]`, in place of a decrypted copy",
                name_of(&file)
            ),
        ));
    }
    found
}

/// Returns an env file of sops among the `files` of a stack's folder, unless its `compose` files may read
/// one of them.
fn find_unread(service: &Service, files: &[(PathBuf, String)], compose: &str) -> Option<PathBuf> {
    let (encrypted, plain): (Vec<_>, Vec<_>) =
        files.iter().partition(|(_, text)| sops_format(text) == Some(SopsFormat::Dotenv));
    let lines = Vec::from_iter(compose.lines().map(str::trim).filter(|it| !it.starts_with('#')));
    let has = |wanted: &str, more: &str| {
        let is_border = |it: char| !it.is_alphanumeric() && !more.contains(it);
        lines.iter().flat_map(|line| line.split(is_border)).any(|word| word == wanted)
    };
    // A variable is used by compose itself, in a compose file, or in another env file.
    let is_used = |name: &str| {
        let references = [format!("${name}"), format!("${{{name}")];
        name.starts_with("COMPOSE_")
            || has(name, "_")
            || plain.iter().any(|(_, text)| references.iter().any(|it| text.contains(it)))
    };
    let is_read = |(file, text): &&(PathBuf, String)| {
        let name = name_of(file);
        let is_dotenv = name == ENV || service.encrypted_env.as_deref() == Some(name);
        let has_variables =
            is_dotenv || service.variable_files.iter().any(|it| name_of(it) == name);
        let mut variables = assignments(text).into_iter().filter(|it| !is_metadata(&it.key));
        has(name, "_-.")
            || is_dotenv && has(ENV, "_-.")
            || has_variables && variables.any(|it| is_used(&it.key))
    };
    let may_read_elsewhere =
        has("include", "_-.") || has("extends", "_-.") || !service.env_command.is_empty();
    let is_of_use = may_read_elsewhere || encrypted.iter().any(is_read);
    encrypted.first().filter(|_| !is_of_use).map(|(file, _)| file.clone())
}
