//! A private temporary folder for checking signatures, which the owner of the tree cannot enter.
//! Holds no secret, and is removed on drop.

use std::io;

use crate::git::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::exec::{Done, ExecError, Job};

/// A folder in which the signature tools run.
pub(in crate::git) struct SignatureDir<'g> {
    git: &'g Git<'g>,
    dir: TempDir,
}

impl<'g> SignatureDir<'g> {
    /// Creates an empty folder.
    pub(in crate::git) fn create(git: &'g Git<'g>) -> Result<SignatureDir<'g>, Problem> {
        let dir = TempDir::create_in(&sys::disk::trust::temp_dir())
            .map_err(|cause| cannot_write(&cause))?;
        Ok(SignatureDir { git, dir })
    }

    /// Writes a file into the folder.
    pub(in crate::git) fn write(&self, name: &str, content: &[u8]) -> Result<(), Problem> {
        Files::OWN.write(&self.dir.path().join(name), content).map_err(|cause| cannot_write(&cause))
    }

    /// Runs a tool as this process's user, with the folder as its working and home directory.
    pub(in crate::git) fn run(
        &self,
        program: &str,
        args: &[&str],
        feed: &[u8],
    ) -> Result<Done, Problem> {
        let mut job = Job::new(program, self.git.deadline)
            .env("PATH", sys::env::search_path())
            .env("HOME", self.dir.path())
            .env("GNUPGHOME", self.dir.path())
            .env("LANG", "C.UTF-8")
            .args(args);
        // Times in a list of signers are those of the local zone.
        if let Some(zone) = sys::env::var("TZ") {
            job = job.env("TZ", zone);
        }
        job.cwd = Some(self.dir.path().to_path_buf());
        job.stdin = Some(feed.to_vec());
        self.git.exec.run(&job).map_err(|error| match error {
            ExecError::NotFound(_) => tool_missing(program),
            ExecError::Cancelled => Problem::interrupted(),
            ExecError::Io(..) | ExecError::Deadline(..) | ExecError::TooMuchOutput(_) => {
                Problem::setup(
                    Cause::GitFailed,
                    error.to_string(),
                    "check memory and disk of the host",
                )
            }
        })
    }
}

fn cannot_write(cause: &io::Error) -> Problem {
    Problem::setup(
        Cause::TempDir,
        format!("cannot make temporary files: {cause}"),
        format!("make {} writable, with some room on it", sys::disk::trust::temp_dir().display()),
    )
}

/// The problem of a tool that is not there.
fn tool_missing(program: &str) -> Problem {
    let package = if program == "gpg" { "gpg" } else { "openssh-client" };
    Problem::setup(
        Cause::SignatureTool,
        format!("{program} is not installed: signatures cannot be checked"),
        format!("install it (`apt install {package}`)"),
    )
}
