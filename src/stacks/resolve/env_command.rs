//! Runs the commands that print a service's secrets: `env_command` and `decrypt_command`.
//!
//! They run before compose resolves a stack, and their working directory is in the export, a
//! private copy of the commit. So `./secrets.sh` is the commit's version of that script. No error
//! quotes their standard output or standard error: after a failure the secrets are unknown, so they
//! could not be hidden.

use std::path::{Path, PathBuf};

use super::env_file::{BYTES_MAX, Env, MEANWHILE};
use super::export::Export;
use super::{Resolver, kept_output};
use renew_base::problem::foreign::decrypt::{is_encrypted, lacks_key};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::container::Access;
use renew_base::sys::exec::{Done, ExecError, Exit, Job};
use renew_base::text::decode::utf8_text;
use renew_base::text::dotenv::assignments;
use renew_clients::connections::Clients;
use renew_clients::docker::own_container::require_sight;
use renew_clients::git::EntryKind;
use renew_core::config::Service;

/// The exit code of env(1) and of a shell that do not find a program.
const NOT_FOUND: i32 = 127;
/// The advice for a program that is not found.
const INSTALL: &str = "install it, or give its path";

/// The resolution for most other failures.
const BY_HAND: &str =
    "run it in repo.dir as renew's user to see its messages, which may hold secrets";

/// Returns the secret variables of a service, from its `env_file` or `env_command`. The command
/// runs once per resolver.
///
/// # Errors
/// As [`Env::read`]; or the command may not run, fails, or prints no variable.
pub fn env_of(
    service: &Service,
    resolver: &Resolver<'_>,
    clients: &Clients<'_>,
) -> Result<Env, Problem> {
    if service.env_command.is_empty() {
        return Env::read(service.env_file.as_deref(), clients);
    }
    let printer = SecretCommand { failure_cause: Cause::EnvCommand, argv: &service.env_command };
    let mut outputs = resolver.memory.command_outputs.borrow_mut();
    let output = outputs.entry(service.name.to_string()).or_insert_with(|| {
        kept_output::cached_or_run(service, resolver, clients, || {
            printer.variables(printer.output(clients.exec.run(&printer.job(service, resolver)?))?)
        })
    });
    Env::from_command(output.clone()?)
}

/// A command of the configuration that prints an env file.
pub(super) struct SecretCommand<'s> {
    /// The key of this cause is the name of the field in renew.json.
    pub failure_cause: Cause,
    pub argv: &'s [String],
}

impl SecretCommand<'_> {
    /// Prepares the command and the export in which it runs.
    pub fn job(&self, service: &Service, resolver: &Resolver<'_>) -> Result<Job, Problem> {
        if !service.runs_on(&[sys::env::hostname()]) {
            return Err(self.failure("is for another host", "see `hosts` in renew.json"));
        }
        // Any argument may be a script of the commit, as in `sh decrypt.sh`.
        if !service.may_run_scripts() {
            let field = self.failure_cause.key();
            return Err(Problem::setup(
                Cause::NotAllowed,
                format!(
                    "{field} would run on files of the commit, which `contained` does not allow"
                ),
                "add \"scripts\" to `contained.allow`, or use env_file",
            ));
        }
        // The command may read any file of the commit. It runs in `repo.dir`.
        let relative_repo_dir = resolver.git.base();
        let command = format!("{} {}", relative_repo_dir.display(), self.argv.join(" "));
        let export = resolver.whole_export(&command)?;
        let mut job = Job::new(self.locate(export, relative_repo_dir)?, service.timeouts.script)
            .args(self.argv.iter().skip(1))
            .env("PATH", sys::env::search_path())
            .env("HOME", sys::disk::trust::home())
            .env("LANG", "C.UTF-8")
            .env("RENEW_SERVICE", service.name.as_str())
            .env("RENEW_COMMIT", &resolver.revision.commit.id);
        job.cwd = Some(export.root().join(export.links().inside(relative_repo_dir)?));
        Ok(job)
    }

    fn program(&self) -> &str {
        self.argv.first().map_or("", String::as_str)
    }

    /// The program for messages: of `env NAME=VALUE PROGRAM`, the one that it starts.
    fn real_program(&self) -> &str {
        let started = self.argv.iter().skip(1).find(|word| !word.contains('='));
        let is_env = Path::new(self.program()).ends_with("env");
        started
            .filter(|word| is_env && !word.starts_with('-'))
            .map_or(self.program(), String::as_str)
    }

    /// Finds the program. A relative path means a file of the commit, never an untracked one.
    fn locate(&self, export: &Export, relative_repo_dir: &Path) -> Result<PathBuf, Problem> {
        let program = self.program();
        if program.starts_with('/') || !program.contains('/') {
            return Ok(program.into());
        }
        let path =
            export.links().inside(&sys::disk::path::normal(&relative_repo_dir.join(program)))?;
        match export.entry(&path.to_string_lossy()) {
            Some(entry) if entry.kind == EntryKind::Program => Ok(export.root().join(path)),
            Some(_) | None => Err(self.failure(
                "is not an executable file of the commit",
                &format!("run `git add --chmod=+x {}` and push that", path.display()),
            )),
        }
    }

    /// Passes the `output` of the command on if it can serve as an env file.
    pub fn variables(&self, output: Vec<u8>) -> Result<Vec<u8>, Problem> {
        let text = utf8_text(&output);
        let values: Vec<String> = assignments(&text).into_iter().map(|one| one.value).collect();
        // Output whose values are all empty is accepted only from `decrypt_command`, since an
        // encrypted file may hold only placeholders. From `env_command` it is an error, because a
        // script whose lookups fail prints the same.
        let are_placeholders =
            self.failure_cause == Cause::DecryptCommand && !values.is_empty() && text.contains('=');
        if values.iter().all(String::is_empty) && !are_placeholders {
            // Compose would take a lone word, such as the `null` of jq, for a name.
            return Err(self.failure("printed no variable as NAME=value", BY_HAND));
        }
        if values.iter().any(|value| is_encrypted(value)) {
            return Err(self.still_encrypted());
        }
        Ok(output)
    }

    /// The failure of a command that has printed ciphertext.
    pub fn still_encrypted(&self) -> Problem {
        self.failure("printed values that are still encrypted", BY_HAND)
    }

    /// Returns the output of the command if it has succeeded.
    pub fn output(&self, result: Result<Done, ExecError>) -> Result<Vec<u8>, Problem> {
        let done = result.map_err(|error| match error {
            ExecError::Cancelled => Problem::interrupted(),
            ExecError::NotFound(_) if self.real_program().contains(' ') => {
                self.failure("is no program", "there is no shell: give each word its own string")
            }
            ExecError::NotFound(_) => self.failure("is not installed", INSTALL),
            ExecError::Deadline(_, limit, _) => {
                let what = format!("did not finish within {} s (timeouts.script)", limit.as_secs());
                self.failure(&what, BY_HAND)
            }
            ExecError::Io(_, cause) => self.failure(&format!("cannot be run: {cause}"), BY_HAND),
            ExecError::TooMuchOutput(_) => self.failure("printed more than 1 MiB", BY_HAND),
        })?;
        // If renew runs in a container, the cause may be a file that is not mounted into it.
        // `lacks_key` recognises a complaint about a missing key on standard error.
        if (!done.ok() || lacks_key(&done.complaint()))
            && let Some(unseen) = self.unseen_file()
        {
            let resolution = format!("keep that file beside renew.json, or {}", unseen.resolution);
            return Err(self.failure(&format!("has failed: {}", unseen.message), &resolution));
        }
        let what = match done.exit {
            // A script may go on after one of several files has failed.
            _ if lacks_key(&done.complaint()) => {
                let resolution = format!(
                    "put the key on this host, or encrypt the file for this host's key; variables \
                     such as SOPS_AGE_KEY_FILE count only in {} itself, after `env`",
                    self.failure_cause.key()
                );
                return Err(self.failure("has no key that decrypts the file", &resolution));
            }
            Exit::Code(0) if done.stdout.len() as u64 > BYTES_MAX => {
                "printed more than 1 MiB".to_owned()
            }
            Exit::Code(0) => return Ok(done.stdout),
            Exit::Code(NOT_FOUND) => {
                let what =
                    format!("or a program that it starts is not installed (code {NOT_FOUND})");
                return Err(self.failure(&what, INSTALL));
            }
            exit => exit.to_string(),
        };
        Err(self.failure(&what, BY_HAND))
    }

    /// If renew runs in a container, finds a file that the command names, such as its key, and that
    /// is not mounted into that container. Returns the problem that says so.
    fn unseen_file(&self) -> Option<Problem> {
        let values =
            self.argv.iter().map(|word| word.split_once('=').map_or(&**word, |(_, it)| it));
        let mut missing = values.map(Path::new).filter(|it| it.is_absolute() && !it.exists());
        missing.find_map(|file| require_sight(file, Access::Read).err())
    }

    /// A failure of the command, with what it did.
    pub fn failure(&self, what: &str, resolution: &str) -> Problem {
        let message = format!("{} `{}` {what}", self.failure_cause.key(), self.real_program());
        Problem::setup(self.failure_cause.clone(), message, format!("{resolution}; {MEANWHILE}"))
    }
}
