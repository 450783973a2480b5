//! The commit and the branch that a working tree has checked out. Changes nothing.

use std::path::Path;

use chrono::{DateTime, Utc};

use crate::git::handle::Git;
use crate::git::objects::description;
use crate::git::objects::{Commit, is_id};
use crate::git::repair::is_empty_reference;
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Cause, Problem};

/// The commit and the branch that a working tree has checked out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreePosition {
    /// The commit that is checked out.
    pub head: Commit,
    /// The previous head, if renew has moved the branch from it.
    pub before: Option<Commit>,
    /// The commit of the remote branch at the last fetch, if there was one.
    pub upstream: Option<Commit>,
    /// The full name of the branch that is checked out, or `HEAD` when detached.
    pub branch: String,
}

/// Reads the position of the working tree, normally in one git process.
///
/// # Errors
/// When nothing is checked out yet, or git fails.
pub fn read(git: &Git<'_>, remote: &str, branch: &str) -> Result<TreePosition, Problem> {
    let upstream = format!("refs/remotes/{remote}/{branch}");
    let tree = format!("{upstream}^{{tree}}");
    let with_upstream =
        ["rev-parse", "HEAD", "HEAD^{tree}", &upstream, &tree, "--symbolic-full-name", "HEAD"];
    let mut done = git.run(&with_upstream)?;
    if !done.ok() {
        let args = ["rev-parse", "HEAD", "HEAD^{tree}", "--symbolic-full-name", "HEAD"];
        done = git.run(&args)?;
        if GitMessage::UnknownRevision.is_in(&done.complaint()) {
            // An id in the output means that HEAD names a commit whose object is missing.
            return Err(match done.text().lines().next() {
                Some(id) if is_id(id) => git.damaged("rev-parse", &done.complaint()),
                _ if is_empty_reference(git, &format!("refs/heads/{branch}")) => {
                    git.damaged("rev-parse", &format!("refs/heads/{branch} is empty"))
                }
                Some(_) | None => nothing_committed(git, remote, branch),
            });
        }
        if !done.ok() {
            return Err(git.failed(&args, &done));
        }
    }
    let text = done.text();
    let lines: Vec<&str> = text.lines().collect();
    let (id, tree, upstream, branch) = match lines[..] {
        [id, tree, branch] => (id, tree, None, branch),
        [id, tree, up, up_tree, branch] => (id, tree, Some(Commit::new(up, up_tree)), branch),
        _ => {
            return Err(Problem::setup(
                Cause::GitFailed,
                format!("git rev-parse in {} answered oddly: {text:?}", git.top.display()),
                "check the repository with `git status`",
            ));
        }
    };
    Ok(TreePosition {
        head: Commit::new(id, tree),
        before: None,
        upstream,
        branch: branch.to_owned(),
    })
}

/// Like [`read`], after a fetch. The one process also reads all else that is asked of a new commit.
pub fn read_fetched(git: &Git<'_>, remote: &str, branch: &str) -> Result<TreePosition, Problem> {
    described(git, remote, branch).map_or_else(|| read(git, remote, branch), Ok)
}

/// The position of a tree that is on `branch` and has nothing unusual or damaged.
fn described(git: &Git<'_>, remote: &str, branch: &str) -> Option<TreePosition> {
    let local = format!("refs/heads/{branch}");
    first_line(git, &git.git_dir.join("HEAD")).filter(|it| *it == format!("ref: {local}"))?;
    let (head, upstream) = (loose_id(git, &local)?, fetched_id(git, remote, branch)?);
    let [head_tree, upstream_tree] = [&head, &upstream].map(|id| format!("{id}^{{tree}}"));
    let found = description::read(git, &[&head, &head_tree, &upstream, &upstream_tree]).ok()?;
    let commit = |id: &str| found.iter().map(|it| &it.commit).find(|it| it.id == id).cloned();
    let upstream = Some(commit(&upstream)?);
    Some(TreePosition { head: commit(&head)?, before: None, upstream, branch: local })
}

/// The id that the last fetch has stored, if that can be told without a process.
pub fn fetched_id(git: &Git<'_>, remote: &str, branch: &str) -> Option<String> {
    loose_id(git, &format!("refs/remotes/{remote}/{branch}"))
}

/// The id in the file of a reference, which goes before one in `packed-refs` (gitrepository-layout(5)).
fn loose_id(git: &Git<'_>, reference: &str) -> Option<String> {
    first_line(git, &git.common_dir().join(reference)).filter(|line| is_id(line))
}

fn first_line(git: &Git<'_>, path: &Path) -> Option<String> {
    let text = String::from_utf8(git.files().read(path, 4096).ok()?).ok()?;
    text.lines().next().map(str::to_owned)
}

/// The time of the commit that is checked out, by its committer's clock.
pub fn committed_at(git: &Git<'_>) -> Option<DateTime<Utc>> {
    let done = git.check(&["show", "--no-patch", "--no-show-signature", "--format=%ct"]).ok()?;
    DateTime::from_timestamp(done.text().trim().parse().ok()?, 0)
}

/// Returns the remote and the name of the branch that is checked out. The remote is the one that
/// the branch tracks, else the only one, else `origin`.
///
/// # Errors
/// When no branch is checked out, or git fails.
pub fn followed(git: &Git<'_>) -> Result<(String, String), Problem> {
    let branch = git.check(&["branch", "--show-current"])?.text().trim().to_owned();
    if branch.is_empty() {
        let top = git.top.display();
        return Err(Problem::setup(
            Cause::OtherBranch,
            format!("{top} has no branch checked out, and renew follows a branch"),
            format!("run `git -C {top} switch BRANCH`"),
        ));
    }
    let tracked = git.run(&["config", "--get", &format!("branch.{branch}.remote")])?.text();
    let all = git.check(&["remote"])?.text();
    let only = all.lines().next().filter(|_| all.lines().count() == 1);
    let remote = all.lines().find(|remote| *remote == tracked.trim()).or(only);
    Ok((remote.unwrap_or("origin").to_owned(), branch))
}

fn nothing_committed(git: &Git<'_>, remote: &str, branch: &str) -> Problem {
    let top = git.top.display();
    Problem::setup(
        Cause::NothingCommitted,
        format!("{top} is a fresh repository: nothing is checked out there"),
        format!("run `git -C {top} pull {remote} {branch}`, or clone the repository there"),
    )
}
