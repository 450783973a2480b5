//! Reads the tags of a repository that this host has no clone of.

use std::path::Path;
use std::time::Duration;

use crate::git::handle::Git;
use crate::git::redact;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::trust;
use renew_base::sys::exec::Exec;

const LIST_TIMEOUT: Duration = Duration::from_secs(25);
const CLONE_TIMEOUT: Duration = Duration::from_mins(10);

/// Lists the names of the tags that begin with `v`.
///
/// # Errors
/// Fails if the repository cannot be asked.
pub fn list(url: &str, exec: &dyn Exec) -> Result<Vec<String>, Problem> {
    let text = run(exec, LIST_TIMEOUT, &["ls-remote", "--tags", "--refs", "--", url, "v*"])?;
    let tags = text.lines().filter_map(|line| line.split_once("\trefs/tags/"));
    Ok(tags.map(|(_, name)| name.to_owned()).collect())
}

/// Checks a tag out into the new folder `dir`. The clone is not shallow, so that cargo can fetch
/// from it.
///
/// # Errors
/// Fails if the repository cannot be asked or lacks the tag.
pub fn check_out(url: &str, tag: &str, dir: &Path, exec: &dyn Exec) -> Result<(), Problem> {
    let args =
        ["clone", "-q", "--single-branch", "--branch", tag, "--", url, &dir.to_string_lossy()];
    run(exec, CLONE_TIMEOUT, &args).map(drop)
}

/// Runs git outside of any working tree, whose settings could redirect it.
fn run(exec: &dyn Exec, deadline: Duration, args: &[&str]) -> Result<String, Problem> {
    let done =
        Git::new(exec, deadline, "/".into(), "/.git".into(), None, trust::home()).run(args)?;
    if done.ok() {
        return Ok(done.text());
    }
    let complaint = redact(done.complaint().lines().next().unwrap_or_default());
    Err(Problem::setup(Cause::GitFetch, complaint, "check the address and the network"))
}
