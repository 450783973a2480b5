//! Reads the secret variables of a service from the `env_file` that renew.json names.
//!
//! Another program may rewrite that file at any time, and half a file would deploy containers with
//! missing passwords. So each run reads it once, and waits until nothing writes to it. Compose gets
//! that content in a private copy, and the state keeps a hash of it, by which a later run notices a
//! change. The output of `env_command` is treated like such a file.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::secrets::of_env_file;
use renew_base::problem::{Cause, Problem, foreign};
use renew_base::secrets;
use renew_base::sys::container::Access;
use renew_base::sys::disk::fs::{Stamp, read_bounded};
use renew_base::sys::exec::Cancel;
use renew_base::sys::sha256::sha256;
use renew_base::sys::time::clock::Clock;
use renew_base::text::decode::utf8_text;
use renew_base::text::dotenv::assignments;
use renew_clients::connections::Clients;
use renew_clients::docker::compose::TempFile;
use renew_clients::docker::engine::Platform;
use renew_clients::docker::own_container::require_sight;

/// The size limit of an env file.
pub const BYTES_MAX: u64 = 1 << 20;
/// A file that changed less than this ago may be half written.
const QUIET: Duration = Duration::from_secs(1);
/// The longest wait for a file that is being written.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// The time between two reads during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Stands for the path in messages about the output of a command. Real paths are absolute.
const OF_COMMAND: &str = "<output of env_command>";

/// The end of each resolution for variables that are not available.
pub(super) const MEANWHILE: &str =
    "until then running containers stay as they are, and stopped ones are still started";

/// The secret env file of a service, as one run sees it.
#[derive(Clone)]
pub enum Env {
    /// No env file is configured.
    None,
    /// The file was read.
    Read(EnvFile),
    /// The file is configured but cannot be read.
    Lost,
}

/// An env file that was read. It has no `Debug`, because its content must never be printed.
#[derive(Clone)]
pub struct EnvFile {
    path: PathBuf,
    content: Vec<u8>,
    sha256: String,
}

impl Env {
    /// Reads the configured file, if any. Waits briefly if the file is being written.
    ///
    /// # Errors
    /// The file is missing or unreadable, keeps changing, or sets a `COMPOSE_` variable; or renew
    /// is asked to stop. The message never quotes a value.
    pub fn read(path: Option<&Path>, clients: &Clients<'_>) -> Result<Env, Problem> {
        let Some(path) = path else { return Ok(Env::None) };
        // If renew runs in a container, the file may exist on the host and only lack a mount.
        if !path.exists() {
            require_sight(path, Access::Read)?;
        }
        let content = read_when_stable(path, || sample(path), clients.clock, &clients.cancel)?;
        Env::with_content(path, content)
    }

    /// Takes the output of `env_command` as the env file.
    pub(super) fn from_command(output: Vec<u8>) -> Result<Env, Problem> {
        Env::with_content(Path::new(OF_COMMAND), output)
    }

    fn with_content(path: &Path, content: Vec<u8>) -> Result<Env, Problem> {
        let text = utf8_text(&content);
        secrets::know(of_env_file(&text));
        refuse_compose_keys(path, &text)?;
        let sha256 = sha256(&content);
        Ok(Env::Read(EnvFile { path: path.to_path_buf(), content, sha256 }))
    }

    /// Returns true if a file is configured but cannot be read.
    pub fn is_lost(&self) -> bool {
        matches!(self, Env::Lost)
    }

    /// SHA-256 of the content.
    pub fn sha256(&self) -> Option<&str> {
        match self {
            Env::Read(file) => Some(&file.sha256),
            Env::None | Env::Lost => None,
        }
    }

    /// The content, which must never be printed.
    pub fn text(&self) -> Cow<'_, str> {
        match self {
            Env::Read(file) => utf8_text(&file.content),
            Env::None | Env::Lost => Cow::Borrowed(""),
        }
    }

    /// The value of `DOCKER_DEFAULT_PLATFORM` in this file, or else in the `.env` of the stack.
    /// Compose leaves it out of the model.
    pub(super) fn default_platform(
        &self,
        stack_folder: &Path,
        file_texts: &[(PathBuf, String)],
    ) -> Option<String> {
        let dot_env = file_texts.iter().find(|(path, _)| *path == stack_folder.join(".env"));
        let mut all = assignments(dot_env.map_or("", |(_, text)| text));
        all.extend(assignments(&self.text()));
        let last = all.into_iter().rfind(|it| it.key == "DOCKER_DEFAULT_PLATFORM")?;
        Platform::parse(&last.value).map(|_| last.value)
    }

    /// The path of the file, if it was read.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Env::Read(file) => Some(&file.path),
            Env::None | Env::Lost => None,
        }
    }

    /// Returns true if the file still has the content that was read, or none is configured. The
    /// output of a command is in no file that could be read again.
    pub fn is_unchanged(&self) -> bool {
        match self {
            Env::None => true,
            Env::Read(file) if file.path == Path::new(OF_COMMAND) => false,
            Env::Read(file) => {
                read_bounded(&file.path, BYTES_MAX).is_ok_and(|now| now == file.content)
            }
            Env::Lost => false,
        }
    }

    /// Writes a private copy, so that compose reads exactly the content that was hashed, even if
    /// the file changes meanwhile.
    ///
    /// # Errors
    /// The copy cannot be written below `temp`.
    pub fn copy_below(&self, temp: &Path) -> Result<Option<TempFile>, Problem> {
        let Env::Read(file) = self else { return Ok(None) };
        TempFile::write(temp, "env", &file.content).map(Some)
    }

    /// Turns an error of compose that names the copy into a syntax error of the original file.
    pub fn attribute_to_original(&self, copy: Option<&TempFile>, problem: Problem) -> Problem {
        let (Env::Read(file), Some(copy)) = (self, copy) else { return problem };
        let (copy, real) = (copy.path.to_string_lossy(), file.path.to_string_lossy());
        if !foreign::compose::blames_file(&problem.message, &copy) {
            return problem;
        }
        let message = problem.message.replace(copy.as_ref(), &real);
        Problem::setup(Cause::EnvFileSyntax, message, format!("fix {real}; {MEANWHILE}"))
    }
}

/// The result of reading a file once.
struct Sample {
    content: Vec<u8>,
    /// Time of the last change, in nanoseconds since 1970. `None` if it changed during the read.
    changed_ns: Option<i64>,
}

fn sample(path: &Path) -> io::Result<Sample> {
    let before = Stamp::of(path);
    let content = read_bounded(path, BYTES_MAX)?;
    let changed_ns = match Stamp::of(path) {
        after @ Stamp::Present { changed_ns, .. } if after == before => Some(changed_ns),
        Stamp::Present { .. } | Stamp::Absent => None,
    };
    Ok(Sample { content, changed_ns })
}

/// Returns the content once the file's last change is [`QUIET`] ago, or the content has been the
/// same for that long.
fn read_when_stable(
    path: &Path,
    sample: impl Fn() -> io::Result<Sample>,
    clock: &dyn Clock,
    cancel: &Cancel,
) -> Result<Vec<u8>, Problem> {
    let begin = clock.monotonic();
    let (mut last_content, mut unchanged_since) = (None, begin);
    loop {
        let found = sample();
        let now = clock.monotonic();
        match found {
            // The file existed a moment ago, so a writer is replacing it.
            Err(cause) if cause.kind() == io::ErrorKind::NotFound && last_content.is_some() => {
                unchanged_since = now
            }
            Err(cause) => return Err(unreadable(path, &cause)),
            Ok(Sample { content, changed_ns }) => {
                let is_old = changed_ns.is_some_and(|changed| !is_just_now(changed, clock));
                let same = last_content.as_ref() == Some(&content);
                if is_old || same && now.saturating_sub(unchanged_since) >= QUIET {
                    return Ok(content);
                }
                if !same {
                    (last_content, unchanged_since) = (Some(content), now);
                }
            }
        }
        if now.saturating_sub(begin) >= WAIT_MAX {
            return Err(Problem::setup(
                Cause::EnvFileChanging,
                format!("the env file {} keeps changing", path.display()),
                format!("write a new file and rename it over the old one; {MEANWHILE}"),
            ));
        }
        if cancel.is_set() {
            return Err(Problem::interrupted());
        }
        clock.sleep(POLL_INTERVAL);
    }
}

/// Returns true if the file changed less than `QUIET` from now. A time far in the future means that
/// the clock was set back, not that a writer is active.
fn is_just_now(changed_ns: i64, clock: &dyn Clock) -> bool {
    let now_ns = clock.now().timestamp_nanos_opt().unwrap_or_default();
    Duration::from_nanos(now_ns.abs_diff(changed_ns)) < QUIET
}

fn unreadable(path: &Path, cause: &io::Error) -> Problem {
    let shown = path.display();
    if cause.kind() != io::ErrorKind::NotFound {
        return Problem::setup(
            Cause::EnvFileUnreadable,
            format!("cannot read the env file {shown}: {cause}"),
            format!("make it a file of at most 1 MiB that renew may read; {MEANWHILE}"),
        );
    }
    let message = match fs::read_link(path) {
        Ok(to) => format!("the env file {shown} is a link to {}: nothing is there", to.display()),
        Err(_) => format!("the env file {shown} is not there"),
    };
    let resolution = format!("restore it, or take env_file out of renew.json; {MEANWHILE}");
    Problem::setup(Cause::EnvFileMissing, message, resolution)
}

/// Refuses variables such as `COMPOSE_FILE`, which would change what compose does.
fn refuse_compose_keys(path: &Path, text: &str) -> Result<(), Problem> {
    let mut named = Vec::new();
    for assignment in assignments(text) {
        if assignment.key.starts_with("COMPOSE_") {
            named.push(format!("{} (line {})", assignment.key, assignment.line));
        }
    }
    if named.is_empty() {
        return Ok(());
    }
    Err(Problem::setup(
        Cause::EnvFileCompose,
        format!("the env file {} sets {}", path.display(), named.join(", ")),
        format!(
            "take it out: renew.json has compose_files, profiles and compose_project_name; \
             {MEANWHILE}"
        ),
    ))
}

#[cfg(test)]
mod tests;
