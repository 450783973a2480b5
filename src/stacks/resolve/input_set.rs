//! Records which part of a commit a resolved stack depends on. That part is the stack's input set.
//!
//! Resolving a stack costs a run of `docker compose config`, so the result, the model, is cached.
//! If the cache were keyed by the commit, every push would resolve every stack again. A key of only
//! the files that compose has read would be wrong, because a commit can also change a model by
//! adding a file that was missing. So an input set has every path that was looked up for the stack,
//! whether it was found or not.
//!
//! Suppose that `shop/compose.yaml` mounts the folder `shop/conf`, and that there is no
//! `shop/.env`. A commit that edits `wiki/compose.yaml` or `shop/README.md` leaves the cached model
//! valid. A commit that adds `shop/.env`, or edits `shop/conf/nginx.conf`, outdates the model. The
//! folder `shop` is only on the way to these paths, so just its presence counts.
//!
//! There are two steps:
//!
//! 1. `take` runs at the very end of resolving, when all lookups are made. It collects the paths
//!    from the export (the private copy of the commit that compose reads), and hashes what the
//!    commit has at each path.
//! 2. For a later commit, `reuse` calls `hash` with the same paths and the new tree. An equal hash
//!    means that the commit does not touch the stack. This step needs neither compose nor an
//!    export.
//!
//! If renew cannot tell which files compose reads, the input set is the whole tree.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use super::export::Export;
use super::spec::StackSpec;
use renew_base::key_text::KeyText;
use renew_base::sys::sha256::sha256;
use renew_clients::git::Commit;
use renew_clients::git::{self, EntryKind, Git, Listing};
use renew_core::state::InputSet;
use renew_core::state::{Recipe, Resolved};

/// Returns the input set of the stack that was just resolved in the `export` of `tree`.
///
/// The paths that the stack's containers mount and that its builds use count with everything below
/// them.
pub fn take(
    git: &Git<'_>,
    export: &Export,
    tree: &str,
    spec: &StackSpec,
    mount_and_build_paths: &BTreeSet<String>,
) -> InputSet {
    let trail = export.trail();
    let input_set = InputSet {
        tree: tree.to_owned(),
        paths: trail.paths(),
        // The empty path stands for the whole tree.
        whole: if trail.depends_on_all_paths() {
            [String::new()].into()
        } else {
            mount_and_build_paths.clone()
        },
        is_filtered: export.is_filtered(),
        env_names: trail.depends_on_all_paths().then(|| env_names(git, spec)),
        sha256: String::new(),
    };
    InputSet { sha256: hash(git, &input_set, tree, export.listing()), ..input_set }
}

/// The id of the `commit`, if the compose files or the `other_texts` of a stack name its variable.
pub fn named_commit(
    commit: &Commit,
    compose_text: &str,
    other_texts: &[(PathBuf, String)],
) -> Option<String> {
    let mut texts = other_texts.iter().map(|(_, text)| text.as_str()).chain([compose_text]);
    texts.any(|text| text.contains(Resolved::COMMIT)).then(|| commit.id.clone())
}

/// The paths that count with everything below them: those that are mounted or built, and the root for
/// a stack that names its `commit`.
pub fn whole_paths(
    mounted: &BTreeSet<String>,
    recipes: &BTreeMap<String, Recipe>,
    commit: Option<&String>,
) -> BTreeSet<String> {
    let built = recipes.values().flat_map(|recipe| recipe.paths.values());
    mounted.iter().chain(built).cloned().chain(commit.map(|_| String::new())).collect()
}

/// Hashes what `tree` has at the paths of a `input_set`.
///
/// The hash is stored with the cached model, so the format of the hashed text must not change.
pub fn hash(git: &Git<'_>, input_set: &InputSet, tree: &str, tree_listing: &Listing) -> String {
    // Git may convert a file on checkout, and compose reads the converted file. The conversion also
    // depends on `.git/info/attributes` and on the filter programs in git's settings. No commit has
    // those files, so their stamps (size, times and inode) are part of the hash.
    let mut text = git::worktree::filtered::attributes_stamp(git).key_text();
    if input_set.is_filtered {
        text += &git::worktree::filtered::settings_stamps(git).key_text();
    }
    for path in input_set.paths.union(&input_set.whole) {
        let is_whole = input_set.whole.contains(path);
        let (kind, oid) = match tree_listing.entry(path).map(|entry| (entry.kind, entry.oid)) {
            None if is_whole && path.is_empty() => ("tree", tree),
            None => ("absent", ""),
            // The id of a folder changes with every file below it. It is left out for a folder that
            // is only on the way, or an edit to any neighbouring file would outdate the model.
            Some((EntryKind::Folder, oid)) => ("folder", if is_whole { oid } else { "" }),
            Some((EntryKind::File, oid)) => ("file", oid),
            Some((EntryKind::Program, oid)) => ("program", oid),
            Some((EntryKind::Link, oid)) => ("link", oid),
            Some((EntryKind::Submodule, oid)) => ("submodule", oid),
            Some((EntryKind::LeftOut, oid)) => ("left-out", oid),
        };
        let submodule = tree_listing.submodule_of(path).unwrap_or_default();
        text.extend(["\0", path, "\0", kind, oid, "\0", submodule]);
    }
    sha256(&text)
}

/// Lists the possible env files in the stack's folder of the working tree: all names that contain
/// "env", converted to lower case.
///
/// An input set has this list when the files that compose reads are unknown. An optional env file
/// may then appear on the host without any commit, and the changed list outdates the model.
pub fn env_names(git: &Git<'_>, spec: &StackSpec) -> BTreeSet<String> {
    let names = fs::read_dir(git.top().join(spec.folder())).into_iter().flatten().flatten();
    names
        .map(|entry| entry.file_name().to_string_lossy().to_lowercase())
        .filter(|name| name.contains("env"))
        .collect()
}
