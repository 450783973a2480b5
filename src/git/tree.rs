//! Lists the tree of a commit with its submodules, and refuses a malformed one. Never touches the
//! working tree.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::handle::Git;
use super::listing::{EntryKind, Listing, TreeEntry, flaw_in_tree, malformed};
use super::submodules::fetch::{ParentRepository, ensure_commit};
use super::submodules::gitmodules;
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Problem, Trouble};

/// The listing of a tree and its submodules, while it is being built.
#[derive(Debug, Default)]
struct ExpandedTree {
    /// Records in the format of `git ls-tree`.
    text: String,
    submodules: Vec<String>,
    unavailable: BTreeMap<String, Problem>,
}

/// Lists the paths of a tree, including those in submodules if the handle follows them. An
/// unavailable submodule stays a single entry, and the listing records the reason.
///
/// # Errors
/// `git_tree_malformed` when it has a path that no tree of git may have, `git_tree_too_large` when
/// it is made to fill disks; or git cannot read the tree.
pub fn list(git: &Git<'_>, tree: &str) -> Result<Listing, Problem> {
    let own = list_without_submodules(git, tree)?;
    if git.submodules.is_none() || own.entries().all(|entry| entry.kind != EntryKind::Submodule) {
        return Ok(own);
    }
    let address = gitmodules::base_url(git)?;
    let above = ParentRepository { place: PathBuf::new(), address, path: String::new(), depth: 0 };
    let mut whole = ExpandedTree::default();
    add_repository(git, &own, &above, &mut whole)?;
    let listing = Listing::parse(whole.text.into_bytes())
        .map_err(|flaw| malformed(tree, &flaw.to_string()))?;
    let mut listing = listing.within_limits(tree)?;
    (listing.submodules, listing.unavailable) = (whole.submodules, whole.unavailable);
    Ok(listing)
}

/// Lists and checks the paths of a tree, with submodules as single entries.
fn list_without_submodules(git: &Git<'_>, tree: &str) -> Result<Listing, Problem> {
    let args = ["ls-tree", "-r", "-t", "-z", "-l", "--full-tree", tree];
    let done = git.run(&args)?;
    if !done.ok() {
        let output = done.complaint();
        return Err(match GitMessage::MalformedTree.is_in(&output) {
            true => malformed(tree, &format!("cannot be read: {output}")),
            false => git.failed(&args, &done),
        });
    }
    let listing = Listing::parse(done.stdout).map_err(|flaw| malformed(tree, &flaw.to_string()))?;
    check_names(git, tree, &listing)?;
    listing.within_limits(tree)
}

/// Checks the names in the raw tree objects: in a listing, a name with a slash looks like a file in
/// a folder.
fn check_names(git: &Git<'_>, tree: &str, listing: &Listing) -> Result<(), Problem> {
    let folders = listing.entries().filter(|entry| entry.kind == EntryKind::Folder);
    let mut above: BTreeMap<&str, &str> = folders.map(|entry| (entry.oid, entry.path)).collect();
    above.insert(tree, "");
    let mut flaw = None;
    git.read_objects(above.keys().copied(), |oid, content| {
        if flaw.is_none() {
            flaw = flaw_in_tree(content, oid.len() / 2)
                .map(|found| found.below(above.get(oid).copied().unwrap_or_default()));
        }
    })?;
    flaw.map_or(Ok(()), |flaw| Err(malformed(tree, &flaw.to_string())))
}

/// Adds the entries of a repository and, recursively, of its submodules.
fn add_repository(
    git: &Git<'_>,
    own: &Listing,
    above: &ParentRepository,
    to: &mut ExpandedTree,
) -> Result<(), Problem> {
    let described = match own.entry(".gitmodules") {
        Some(file) if matches!(file.kind, EntryKind::File | EntryKind::Program) => {
            gitmodules::read(git, file.oid)?
        }
        Some(_) | None => BTreeMap::new(),
    };
    for entry in own.entries() {
        let path = format!("{}{}", above.path, entry.path);
        if entry.kind != EntryKind::Submodule {
            to.text.push_str(&entry.record(&path));
            continue;
        }
        match ensure_commit(git, entry.oid, &path, described.get(entry.path), above) {
            Ok((module, commit)) => {
                let folder = TreeEntry { kind: EntryKind::Folder, oid: &commit.tree, ..entry };
                to.text.push_str(&folder.record(&path));
                add_repository(git, &list_without_submodules(git, &commit.tree)?, &module, to)?;
                to.submodules.push(path);
            }
            Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
            Err(problem) => {
                log::info!("{problem}");
                to.text.push_str(&entry.record(&path));
                to.unavailable.insert(path, problem);
            }
        }
    }
    Ok(())
}
