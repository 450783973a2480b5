//! Runs a service's `decrypt_command`, such as `sops -d`, on one encrypted file of the commit.
//!
//! This happens while a stack is resolved, for an env file that compose reads (`plain_files`) or a
//! file that a container mounts (`encrypted_mounts`). The command runs in the export, the private
//! copy of the commit, since the working tree may still have an older version of the file.

use std::path::Path;

use super::Resolver;
use super::env_command::SecretCommand;
use super::env_file::BYTES_MAX;
use super::secrets::of_env_file;
use renew_base::key_text::KeyText;
use renew_base::problem::foreign::decrypt::{expects_other_format, extension_if_sops};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::sha256::sha256;
use renew_base::text::decode::utf8_text;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::TempFile;
use renew_core::config::Service;

/// SHA-256 of the settings that decide what is decrypted, and how. A cached model has this hash,
/// and is outdated when it changes. Empty if the service has no `decrypt_command`.
pub fn settings_hash(service: &Service) -> String {
    if service.decrypt_command.is_empty() {
        return String::new();
    }
    let (command, name) = (service.decrypt_command.key_text(), service.encrypted_env.key_text());
    let allowed = if service.may_run_scripts() { "allowed" } else { "refused" };
    let files = if service.decrypt_files { " files" } else { "" };
    sha256(&format!("{command} {name} {allowed}{files}"))
}

#[derive(Clone, Copy)]
pub enum ReadBy {
    Compose,
    Container,
}

/// Returns the plain text of a `file` of the commit, and registers its secrets. The command runs
/// once per resolver, service and file.
///
/// # Errors
/// The command may not run, fails, or prints no variable.
pub fn decrypt(
    service: &Service,
    file: &str,
    read_by: ReadBy,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
) -> Result<Vec<u8>, Problem> {
    let mut outputs = resolver.memory.command_outputs.borrow_mut();
    let output = outputs
        .entry(format!("{} {file}", service.name))
        .or_insert_with(|| run(service, file, resolver, clients));
    let command =
        SecretCommand { failure_cause: Cause::DecryptCommand, argv: &service.decrypt_command };
    let plain = output.clone().and_then(|plain| match read_by {
        ReadBy::Compose => command.variables(plain),
        ReadBy::Container if extension_if_sops(&utf8_text(&plain)).is_some() => {
            Err(command.still_encrypted())
        }
        ReadBy::Container => Ok(plain),
    });
    let plain = plain.map_err(|problem| {
        let message = format!("cannot decrypt {file}: {}", problem.message);
        problem.with_message(message)
    })?;
    secrets::know(of_env_file(&utf8_text(&plain)));
    Ok(plain)
}

/// Runs the command with the exported `file` as its last argument, and returns what it prints.
fn run(
    service: &Service,
    file: &str,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
) -> Result<Vec<u8>, Problem> {
    let command =
        SecretCommand { failure_cause: Cause::DecryptCommand, argv: &service.decrypt_command };
    let job = command.job(service, resolver)?;
    let run_on = |path: &Path| clients.exec.run(&job.clone().args([path]));
    let place = resolver.export()?.root().join(file);
    let mut result = run_on(&place);
    if result.as_ref().is_ok_and(|done| !done.ok() && expects_other_format(&done.complaint())) {
        let text = text_or_empty(&place, BYTES_MAX);
        match extension_if_sops(&text) {
            // sops takes the format from the ending of the name, and so misreads an `.env.sops`.
            Some(ending) if !file.ends_with(&format!(".{ending}")) => {
                let copy =
                    TempFile::write(resolver.temp(), &format!("sops.{ending}"), text.as_bytes())?;
                result = run_on(&copy.path);
            }
            Some(_) => {}
            None => {
                return Err(command.failure(
                    "finds that the file is not encrypted with sops",
                    "encrypt it, and replace the secrets that git has in plain text",
                ));
            }
        }
    }
    command.output(result)
}
