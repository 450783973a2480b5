//! Partial clones (git's Documentation/technical/partial-clone.txt), whose remote has promised to
//! supply file contents later. Fetches only what a checkout of one commit needs, in one request.

use std::collections::BTreeSet;

use super::fetch::FETCH;
use crate::git::handle::Git;
use crate::git::redact;
use renew_base::problem::{Cause, Problem, Trouble};

/// Fetches those of the `wanted` objects of `tree` that are missing. Git would fetch them by itself
/// when they are read, but with one connection for each.
pub(in crate::git) fn fetch_missing(
    git: &Git<'_>,
    tree: &str,
    wanted: &BTreeSet<&str>,
) -> Result<(), Problem> {
    if !git.is_partial() {
        return Ok(());
    }
    let listed = ["rev-list", "--objects", "--no-object-names", "--missing=print", tree];
    let listed = git.check(&listed)?.text();
    let mut feed = String::new();
    for oid in listed.lines().filter_map(|line| line.strip_prefix('?')) {
        if wanted.contains(oid) {
            feed.extend([oid, "\n"]);
        }
    }
    if feed.is_empty() {
        return Ok(());
    }
    let Some(remote) = promisor_remote(git)? else { return Ok(()) };
    // The options of git's own request (promisor-remote.c).
    let options = ["--filter=blob:none", "--refmap=", "--stdin", "--", &remote];
    let args = [&["-c", "fetch.negotiationAlgorithm=noop"], &FETCH[..], &options].concat();
    let fetched = git
        .check_remote_allowed()
        .and_then(|()| git.check_with_input(&args, Some(feed.into_bytes())));
    match fetched {
        Err(problem) if problem.trouble != Trouble::Interrupted => Err(Problem::setup(
            Cause::GitPartialClone,
            format!("this partial clone lacks files of the target: {}", redact(&problem.message)),
            format!("make remote {remote} reachable; until then the last good target stays in use"),
        )),
        fetched => fetched.map(drop),
    }
}

fn promisor_remote(git: &Git<'_>) -> Result<Option<String>, Problem> {
    let found = git.run(&["config", "--type=bool", "--get-regexp", r"^remote\..*\.promisor$"])?;
    let text = found.text();
    let mut names = text.lines().filter_map(|line| line.strip_suffix(".promisor true"));
    Ok(names.find_map(|name| name.strip_prefix("remote.")).map(str::to_owned))
}
