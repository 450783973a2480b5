//! What a commit says of itself: its tree, its parents and its caption.
//!
//! A new commit is asked for each of these in turn, on the way to its first container. An id stands
//! for the same content for ever, so one git process reads them all, and the answer is kept.

use std::sync::Mutex;

use chrono::{DateTime, Utc};

use crate::git::handle::Git;
use renew_base::problem::Problem;
use renew_base::sys::threads::mutex::locked;

/// The commits that were read last.
static LAST: Mutex<Vec<Description>> = Mutex::new(Vec::new());

/// A commit and its tree, by object id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// Object id of the commit.
    pub id: String,
    /// Object id of its tree.
    pub tree: String,
}

impl Commit {
    pub(in crate::git) fn new(id: &str, tree: &str) -> Commit {
        Commit { id: id.to_owned(), tree: tree.to_owned() }
    }
}

#[derive(Debug, Clone)]
pub struct Description {
    pub commit: Commit,
    parents: Vec<String>,
    caption: Caption,
}

/// What people know a commit by.
#[derive(Debug, Clone, Default)]
pub struct Caption {
    pub author: String,
    pub subject: String,
    pub at: Option<DateTime<Utc>>,
}

/// The caption of a commit. It takes no process if the commit has just been read.
pub fn caption(git: &Git<'_>, commit: &str) -> Result<Caption, Problem> {
    match known_caption(commit) {
        Some(caption) => Ok(caption),
        None => Ok(read(git, &[commit])?.pop().map(|it| it.caption).unwrap_or_default()),
    }
}

pub(super) fn known_caption(commit: &str) -> Option<Caption> {
    known(commit).map(|it| it.caption)
}

/// Reads the commits that `revisions` name, each once. A tree among them only has to exist.
pub(in crate::git) fn read(git: &Git<'_>, revisions: &[&str]) -> Result<Vec<Description>, Problem> {
    // `git show` looks for renames, for which a partial clone downloads files.
    let format = "--format=%H %T %P%x00%ct%x00%an%x00%s";
    let log = ["log", "--no-walk", "--no-show-signature", format];
    let text = git.check(&[&log, revisions, &["--"]].concat())?.text();
    let found = Vec::from_iter(text.lines().filter_map(parse));
    locked(&LAST).clone_from(&found);
    Ok(found)
}

/// Returns true if `child` has just been read, and has this `parent`.
pub(in crate::git) fn is_known_parent(parent: &str, child: &str) -> bool {
    known(child).is_some_and(|child| child.parents.iter().any(|id| id == parent))
}

/// Returns true if `child` has just been read, and is the only commit since `parent`.
pub fn is_only_one_since(parent: &str, child: &str) -> bool {
    known(child).is_some_and(|child| child.parents == [parent])
}

fn known(id: &str) -> Option<Description> {
    locked(&LAST).iter().find(|it| it.commit.id == id).cloned()
}

pub fn parse(line: &str) -> Option<Description> {
    let mut fields = line.splitn(4, '\0');
    let mut ids = fields.next()?.split_whitespace();
    let commit = Commit::new(ids.next()?, ids.next()?);
    let at = fields.next()?.parse().ok().and_then(|seconds| DateTime::from_timestamp(seconds, 0));
    let (author, subject) = (fields.next()?.to_owned(), fields.next()?.trim_end().to_owned());
    let parents = ids.map(str::to_owned).collect();
    Some(Description { commit, parents, caption: Caption { author, subject, at } })
}
