//! Takes the footprint of a resolved stack, and compares one with another tree.

use std::collections::BTreeSet;
use std::fs;

use super::export::Export;
use super::spec::StackSpec;
use crate::git::{self, EntryKind, Git, Listing};
use crate::key_text::KeyText;
use crate::state::Footprint;
use crate::sys::sha256::sha256;

/// The footprint of the stack that was just resolved in the `export` of `tree`. Its containers and
/// its builds get the `mounted` paths.
pub fn take(
    git: &Git<'_>,
    export: &Export,
    tree: &str,
    spec: &StackSpec,
    mounted: &BTreeSet<String>,
) -> Footprint {
    let trail = export.trail();
    let footprint = Footprint {
        tree: tree.to_owned(),
        paths: trail.paths(),
        whole: if trail.has_all() { [String::new()].into() } else { mounted.clone() },
        is_filtered: export.is_filtered(),
        env_names: trail.has_all().then(|| env_names(git, spec)),
        sha256: String::new(),
    };
    Footprint { sha256: hash(git, &footprint, tree, export.listing()), ..footprint }
}

/// Hashes what `tree`, with this `listing`, has at the paths of a footprint. The hash is stored, so
/// its text must not change.
pub fn hash(git: &Git<'_>, footprint: &Footprint, tree: &str, listing: &Listing) -> String {
    let mut text = git::worktree::filtered::attributes_stamp(git).key_text();
    if footprint.is_filtered {
        text += &git::worktree::filtered::settings_stamps(git).key_text();
    }
    for path in footprint.paths.union(&footprint.whole) {
        let is_whole = footprint.whole.contains(path);
        let (kind, oid) = match listing.entry(path).map(|entry| (entry.kind, entry.oid)) {
            None if is_whole && path.is_empty() => ("tree", tree),
            None => ("absent", ""),
            Some((EntryKind::Folder, oid)) => ("folder", if is_whole { oid } else { "" }),
            Some((EntryKind::File, oid)) => ("file", oid),
            Some((EntryKind::Program, oid)) => ("program", oid),
            Some((EntryKind::Link, oid)) => ("link", oid),
            Some((EntryKind::Submodule, oid)) => ("submodule", oid),
            Some((EntryKind::LeftOut, oid)) => ("left-out", oid),
        };
        let submodule = listing.submodule_of(path).unwrap_or_default();
        text.extend(["\0", path, "\0", kind, oid, "\0", submodule]);
    }
    sha256(&text)
}

/// The names of possible env files beside the compose file, in the working tree.
pub fn env_names(git: &Git<'_>, spec: &StackSpec) -> BTreeSet<String> {
    let names = fs::read_dir(git.top().join(spec.folder())).into_iter().flatten().flatten();
    names
        .map(|entry| entry.file_name().to_string_lossy().to_lowercase())
        .filter(|name| name.contains("env"))
        .collect()
}
