//! Recognizes a settled working tree with a single git process, where reading its position and its
//! differences takes two. Never reports what differs, and changes nothing.

use crate::git::handle::Git;
use crate::git::objects::is_id;
use crate::git::submodules::gitmodules;

/// Compares content where times differ, ignores edits inside submodules, and reports only whether
/// the branch equals its upstream, without counting commits (git-status(1)).
const STATUS: [&str; 8] = [
    "status",
    "--porcelain=v2",
    "--branch",
    "-z",
    "--untracked-files=no",
    "--no-renames",
    "--no-ahead-behind",
    "--ignore-submodules=dirty",
];

/// Returns true if the tree is hardly settled at a `commit`, and [`settled_commit`] would read many files to
/// find that out.
pub fn is_far_from(git: &Git<'_>, commit: &str) -> bool {
    super::memo::exists_for(git, commit)
}

/// Returns the id of HEAD if `branch` is checked out and the index, the files and the
/// remote-tracking branch all match it. Returns `None` otherwise, and in any doubt.
pub fn settled_commit(git: &Git<'_>, remote: &str, branch: &str) -> Option<String> {
    if !gitmodules::followed_paths(git).is_empty() || !gitmodules::populated_paths(git).is_empty() {
        return None;
    }
    // Git only warns of a file in a folder that it may not enter.
    let done = git.run(&STATUS).ok().filter(|done| done.ok() && done.stderr.is_empty())?;
    settled(&done.text(), branch, &format!("{remote}/{branch}"))
}

pub fn settled(text: &str, branch: &str, upstream: &str) -> Option<String> {
    let (mut id, mut on_branch, mut follows, mut even) = (None, false, false, false);
    for record in text.split('\0').filter(|record| !record.is_empty()) {
        // Any record but a header is a path that differs.
        let header = record.strip_prefix("# ")?;
        match header.split_once(' ')? {
            ("branch.oid", oid) => id = is_id(oid).then(|| oid.to_owned()),
            ("branch.head", name) => on_branch = name == branch,
            ("branch.upstream", name) => follows = name == upstream,
            ("branch.ab", counts) => even = counts == "+0 -0",
            _ => {}
        }
    }
    id.filter(|_| on_branch && follows && even)
}

#[cfg(test)]
mod tests {
    use super::settled;

    #[test]
    fn only_a_settled_tree_is_settled() {
        let id = "a".repeat(40);
        let whole = format!(
            "# branch.oid {id}\0# branch.head main\0# branch.upstream origin/main\0# branch.ab +0 -0\0"
        );
        let parse = |text: &str| settled(text, "main", "origin/main");
        assert_eq!(parse(&whole), Some(id.clone()));
        assert_eq!(parse(&format!("{whole}# stash 2\0")), Some(id));
        for (from, to) in [
            ("branch.head main", "branch.head (detached)"),
            ("upstream origin/main", "upstream origin/other"),
            ("# branch.upstream origin/main\0", ""),
            ("+0 -0", "+? -?"),
            ("+0 -0", "+1 -0"),
            ("# branch.ab +0 -0\0", ""),
            ("oid aaaa", "oid (initial)"),
            ("+0 -0\0", "+0 -0\x001 .M N... 100644 100644 100644 aa bb f\0"),
            ("+0 -0\0", "+0 -0\0u UU N... 100644 100644 100644 100644 aa bb cc f\0"),
        ] {
            assert_eq!(parse(&whole.replace(from, to)), None, "{to}");
        }
    }
}
