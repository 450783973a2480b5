//! Applies git's checkout filters to the export, the private copy of a commit that compose reads.
//!
//! Git may store a file encrypted (as with git-crypt) or re-encoded, and compose has to see it as a
//! checkout would write it. The export first gets the stored bytes, and then the files that compose
//! may read are converted. A file whose filter fails is removed and remembered, so that only the
//! stacks which need it are refused.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::selection::{FILE_BYTES_MAX, file_name, is_exportable, is_yaml_or_env};
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::sys::disk::path::is_yaml;
use renew_clients::git::{self, Git, Listing, TreeEntry};

/// The number of files in memory at a time, each of at most [`FILE_BYTES_MAX`].
const FILES_AT_ONCE: usize = 16;

/// The checkout filters of one exported tree.
pub(super) struct Filters {
    root: PathBuf,
    tree: String,
    listing: Arc<Listing>,
    /// True once attributes were found that may change files on checkout.
    in_use: Cell<bool>,
    /// The files that git has been asked to convert, whether they have a filter or not.
    done: RefCell<BTreeSet<String>>,
    failed: RefCell<BTreeSet<String>>,
}

impl Filters {
    /// Creates the filters of a git tree that is exported at `root`.
    pub(super) fn new(root: &Path, tree_id: &str, listing: Arc<Listing>) -> Filters {
        let (root, tree) = (root.to_path_buf(), tree_id.to_owned());
        let (done, failed) = (RefCell::default(), RefCell::default());
        Filters { root, tree, listing, in_use: Cell::new(false), done, failed }
    }

    /// Returns true if attributes were found that may change files on checkout.
    pub(super) fn are_in_use(&self) -> bool {
        self.in_use.get()
    }

    /// The files whose filter has failed so far.
    pub(super) fn failed(&self) -> Ref<'_, BTreeSet<String>> {
        self.failed.borrow()
    }

    /// Converts the freshly written `files` that compose probably reads: YAML files, env files, and
    /// files whose names occur in an exported YAML file.
    pub(super) fn apply(&self, git: &Git<'_>, files: &[TreeEntry<'_>]) -> Result<(), Problem> {
        let attributes = self.concatenate(|path| file_name(path) == ".gitattributes");
        if !git::worktree::filtered::may_filter(git, attributes.as_bytes()) {
            return Ok(());
        }
        self.in_use.set(true);
        let yaml = self.concatenate(|path| is_yaml(path));

        let mut inputs = files.to_vec();
        inputs.retain(|entry| is_yaml_or_env(entry.path) || yaml.contains(file_name(entry.path)));
        self.apply_to(git, &inputs).map(drop)
    }

    /// Converts files of the export, each only once, and removes a file whose filter fails. Returns
    /// true if any of the files had a filter.
    pub(super) fn apply_to(&self, git: &Git<'_>, files: &[TreeEntry<'_>]) -> Result<bool, Problem> {
        let mut inputs = BTreeMap::new();
        for entry in files.iter().filter(|entry| self.in_use.get() && is_exportable(entry)) {
            if !self.done.borrow().contains(entry.path) {
                inputs.insert(entry.path, *entry);
            }
        }
        if inputs.is_empty() {
            return Ok(false);
        }
        let contents = git::worktree::filtered::contents(git, &self.tree, &inputs)?;
        let has_filtered = !contents.is_empty();
        for (path, content) in contents {
            let place = self.root.join(&path);
            // A file has no content if its filter has failed.
            let written = match content {
                Some(content) => Files::OWN.write(&place, &content),
                None => {
                    self.failed.borrow_mut().insert(path);
                    Files::OWN.remove(&place)
                }
            };
            written.map_err(|cause| {
                let message = format!("cannot write {}: {cause}", place.display());
                Problem::setup(Cause::Export, message, "free space there, or make it writable")
            })?;
        }
        self.done.borrow_mut().extend(inputs.into_keys().map(str::to_owned));
        Ok(has_filtered)
    }

    /// Records the files below a mounted folder whose filter fails: a container would lack them.
    pub(super) fn probe(&self, git: &Git<'_>, folder: &Path) -> Result<(), Problem> {
        if !self.in_use.get() {
            return Ok(());
        }
        let below = self.listing.within(folder).filter(is_exportable);
        for files in below.collect::<Vec<_>>().chunks(FILES_AT_ONCE) {
            let files = files.iter().map(|entry| (entry.path, *entry)).into_map();
            for (path, content) in git::worktree::filtered::contents(git, &self.tree, &files)? {
                if content.is_none() {
                    self.failed.borrow_mut().insert(path);
                }
            }
        }
        Ok(())
    }

    /// Joins the contents of the exported files whose path `matches`.
    fn concatenate(&self, matches: fn(&str) -> bool) -> String {
        let mut all = String::new();
        for entry in self.listing.entries().filter(is_exportable) {
            if matches(entry.path) {
                all += &text_or_empty(&self.root.join(entry.path), FILE_BYTES_MAX);
            }
        }
        all
    }
}
