//! Notes every path of the commit that is looked up while a stack is resolved, found or not.
//!
//! The noted paths become the input set of the cached model, which stays valid until a commit
//! changes one of them. A missing path counts too, since a commit that adds `shop/.env` changes the
//! model.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use renew_clients::git::{EntryKind, Listing};

/// The lookups for one stack.
#[derive(Default)]
pub struct Trail {
    paths: RefCell<BTreeSet<String>>,
    depends_on_all_paths: Cell<bool>,
}

impl Trail {
    /// Begins the trail of another stack.
    pub fn clear(&self) {
        self.paths.take();
        self.depends_on_all_paths.set(false);
    }

    /// Notes a path and the folders on its way.
    pub(super) fn note(&self, path: &str, listing: &Listing) {
        let ends = path.match_indices('/').map(|(slash, _)| slash).chain([path.len()]);
        for step in ends.map(|end| &path[..end]) {
            self.paths.borrow_mut().insert(step.to_owned());
            // Nothing can appear further down while this step stays as it is.
            if listing.entry(step).is_none_or(|entry| entry.kind != EntryKind::Folder) {
                break;
            }
        }
    }

    /// Notes that any path may have been looked up.
    pub fn note_all(&self) {
        self.depends_on_all_paths.set(true);
    }

    /// Returns true if any path may have been looked up.
    pub fn depends_on_all_paths(&self) -> bool {
        self.depends_on_all_paths.get()
    }

    /// The noted paths, and the `.gitattributes` beside each, which may make git convert a file.
    pub fn paths(&self) -> BTreeSet<String> {
        let noted = self.paths.borrow();
        let folders = noted.iter().map(|path| &path[..path.rfind('/').map_or(0, |at| at + 1)]);
        let attributes = folders.map(|folder| format!("{folder}.gitattributes"));
        attributes.chain(noted.iter().cloned()).collect()
    }
}
