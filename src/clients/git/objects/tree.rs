//! Lists the tree of a commit with its submodules, and refuses a malformed one. Never touches the
//! working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

use super::listing::{EntryKind, Listing, TreeEntry, flaw_in_tree, malformed};
use crate::git::handle::Git;
use crate::git::remote::promisor;
use crate::git::submodules::fetch::{ParentRepository, ensure_commit};
use crate::git::submodules::gitmodules;
use crate::git::worktree::sparse;
use renew_base::maps::IntoMap;
use renew_base::problem::foreign::git::GitMessage;
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::threads::mutex::locked;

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
    let own = match sparse::stamp(git).is_some() || git.is_partial() {
        true => list_in_part(git, tree)?,
        false => list_without_submodules(git, tree)?,
    };
    if git.submodules.is_none() || own.entries().all(|entry| entry.kind != EntryKind::Submodule) {
        return Ok(own);
    }
    let address = gitmodules::base_url(git)?;
    let above = ParentRepository { place: PathBuf::new(), address, path: String::new(), depth: 0 };
    let mut whole = ExpandedTree::default();
    add_repository(git, &own, &above, &mut whole)?;
    let mut listing = parse(whole.text.into_bytes(), tree)?.within_limits(tree)?;
    (listing.submodules, listing.unavailable) = (whole.submodules, whole.unavailable);
    Ok(listing)
}

/// As [`list`]. The runs that one commit causes share its listing, for as long as one of them holds it.
pub fn shared(git: &Git<'_>, tree: &str) -> Result<Arc<Listing>, Problem> {
    static LAST: Mutex<(String, Weak<Listing>)> = Mutex::new((String::new(), Weak::new()));
    let depends_on_clone =
        git.submodules.is_some() || sparse::stamp(git).is_some() || git.is_partial();
    if depends_on_clone {
        return list(git, tree).map(Arc::new);
    }
    let (last_tree, last) = locked(&LAST).clone();
    if let Some(listing) = last.upgrade().filter(|_| last_tree == tree) {
        return Ok(listing);
    }
    let listing = Arc::new(list_without_submodules(git, tree)?);
    *locked(&LAST) = (tree.to_owned(), Arc::downgrade(&listing));
    Ok(listing)
}

/// Lists and checks the paths of a tree, with submodules as single entries.
fn list_without_submodules(git: &Git<'_>, tree: &str) -> Result<Listing, Problem> {
    list_checked(git, tree, &["-l"])
}

/// The same for a sparse or a partial clone. Git would fetch every file to tell its size, so only
/// the files that get checked out are measured.
fn list_in_part(git: &Git<'_>, tree: &str) -> Result<Listing, Problem> {
    let names = list_checked(git, tree, &[])?;
    let mut entries: Vec<TreeEntry<'_>> = names.entries().collect();
    let leaves = entries.iter().filter(|entry| entry.kind != EntryKind::Folder);
    let left_out = sparse::left_out(git, leaves.map(|entry| entry.path.as_ref()))?;
    let mut wanted = BTreeSet::new();
    for entry in &mut entries {
        if left_out.contains(OsStr::new(entry.path)) {
            entry.kind = EntryKind::LeftOut;
        } else if ![EntryKind::Folder, EntryKind::Submodule].contains(&entry.kind) {
            wanted.insert(entry.oid);
        }
    }
    promisor::fetch_missing(git, tree, &wanted)?;
    let feed = wanted.iter().flat_map(|oid| [oid, "\n"]).collect::<String>().into_bytes();
    let args = ["cat-file", "--batch-check=%(objectname) %(objectsize)"];
    let answers = git.check_with_input(&args, Some(feed))?.text();
    let sizes: BTreeMap<&str, &str> = answers.lines().filter_map(|l| l.split_once(' ')).into_map();
    let mut text = String::new();
    for mut entry in entries {
        if entry.kind != EntryKind::LeftOut {
            entry.size = sizes.get(entry.oid).and_then(|size| size.parse().ok()).unwrap_or(0);
        }
        text.push_str(&entry.record(entry.path));
    }
    parse(text.into_bytes(), tree)?.within_limits(tree)
}

fn parse(records: Vec<u8>, tree: &str) -> Result<Listing, Problem> {
    Listing::parse(records).map_err(|flaw| malformed(tree, &flaw.to_string()))
}

/// Runs `git ls-tree` with more `options`, and checks the result.
fn list_checked(git: &Git<'_>, tree: &str, options: &[&str]) -> Result<Listing, Problem> {
    let args = [&["ls-tree", "-r", "-t", "-z", "--full-tree"], options, &[tree]].concat();
    let done = git.run(&args)?;
    if !done.ok() {
        let output = done.complaint();
        return Err(match GitMessage::MalformedTree.is_in(&output) {
            true => malformed(tree, &format!("cannot be read: {output}")),
            false => git.failed(&args, &done),
        });
    }
    let listing = parse(done.stdout, tree)?;
    check_names(git, tree, &listing)?;
    listing.within_limits(tree)
}

/// Checks the names in the raw tree objects: in a listing, a name with a slash looks like a file in
/// a folder.
fn check_names(git: &Git<'_>, tree: &str, listing: &Listing) -> Result<(), Problem> {
    let folders = listing.entries().filter(|entry| entry.kind == EntryKind::Folder);
    let mut above: BTreeMap<&str, &str> = folders.map(|entry| (entry.oid, entry.path)).into_map();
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
