//! Notes every path of the commit that is looked up while a stack is resolved, found or not. Code
//! that asks [`Export::entry`] or [`Export::provide`] needs to do nothing else for the cache.

use std::collections::BTreeSet;
use std::path::Path;

use super::Export;
use crate::git::{EntryKind, Listing, TreeEntry};
use crate::state::Footprint;
use crate::sys::path::follow_links;

impl Export {
    /// Forgets the paths of the stack before.
    pub fn forget_lookups(&self) {
        self.looked_up.take();
        self.needs_all.set(false);
    }

    /// The entry of the commit at `path`. The present stack depends on the answer from now on.
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        let mut looked_up = self.looked_up.borrow_mut();
        let ends = path.match_indices('/').map(|(slash, _)| slash).chain([path.len()]);
        for step in ends.map(|end| &path[..end]) {
            looked_up.insert(step.to_owned());
            // Nothing can appear further down while this step stays as it is.
            if self.listing.entry(step).is_none_or(|entry| entry.kind != EntryKind::Folder) {
                break;
            }
        }
        self.listing.entry(path)
    }

    /// Looks up every step of an absolute path, in the export or on the host, through the links of
    /// both. Returns the entries of the commit on the way.
    pub fn follow(&self, path: &Path) -> Vec<TreeEntry<'_>> {
        let mut met = Vec::new();
        follow_links(&self.surroundings.to_host_path(path), |step| {
            let inside = step.strip_prefix(&self.top).ok().and_then(Path::to_str);
            match inside.filter(|inside| !inside.is_empty()).and_then(|inside| self.entry(inside)) {
                Some(entry) => {
                    met.push(entry);
                    self.links.target_of(Path::new(entry.path)).cloned()
                }
                None => step.read_link().ok(),
            }
        });
        met
    }

    /// The files of the commit, for a look that the present stack does not depend on.
    pub fn listing(&self) -> &Listing {
        &self.listing
    }

    /// The footprint of the present stack, whose containers get the `mounted` paths. Lacks its hash.
    pub fn footprint(&self, mounted: &BTreeSet<String>) -> Footprint {
        let mut paths = self.looked_up.borrow().clone();
        let folders = paths.iter().filter_map(|path| Some(path.rsplit_once('/')?.0));
        let attributes: Vec<String> = folders.map(|it| format!("{it}/.gitattributes")).collect();
        paths.extend(attributes.into_iter().chain([".gitattributes".to_owned()]));
        let whole = if self.needs_all.get() { [String::new()].into() } else { mounted.clone() };
        let (tree, is_filtered) = (self.commit.tree.clone(), self.filters.are_in_use());
        Footprint { tree, paths, whole, is_filtered, ..Footprint::default() }
    }
}
