//! Runs a program for a person, on renew's own standard streams and without a deadline. No run of a
//! service uses this.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::Command;

use rustix::fs::{MemfdFlags, memfd_create};

use super::job::Job;

/// A file in memory that children inherit. Not even a kill leaves it on a disk.
pub struct MemoryFile(File);

impl MemoryFile {
    /// Creates the file.
    ///
    /// # Errors
    /// Any failure of memfd_create(2) or write(2).
    pub fn new(content: &[u8]) -> io::Result<MemoryFile> {
        let mut file = File::from(memfd_create("renew", MemfdFlags::empty())?);
        file.write_all(content)?;
        Ok(MemoryFile(file))
    }

    /// The path at which a child opens it.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Runs jobs in order until one fails, and returns its exit code as a shell would. The last job
/// replaces this process, so that it gets all signals itself.
///
/// # Errors
/// Fails if a program cannot be started.
pub fn run_all(jobs: &[Job]) -> io::Result<u8> {
    let Some((last, before)) = jobs.split_last() else { return Ok(0) };
    match wait_for_all(before)? {
        0 => Err(command(last).exec()),
        code => Ok(code),
    }
}

/// As [`run_all`], but returns after the last job too.
pub fn wait_for_all(jobs: &[Job]) -> io::Result<u8> {
    for job in jobs {
        let status = command(job).status()?;
        if !status.success() {
            let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
            return Ok(u8::try_from(code).unwrap_or(u8::MAX));
        }
    }
    Ok(0)
}

/// The working directory stays, so that a person's relative paths keep their meaning.
#[expect(clippy::disallowed_methods, reason = "a person attends this process")]
fn command(job: &Job) -> Command {
    let mut command = Command::new(&job.program);
    command.args(&job.args).env_clear().envs(job.env.iter().cloned());
    command
}
