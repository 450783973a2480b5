//! Removes the states that root's renew has made in `/var/lib` for the trees of one test.

use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

/// The place of the state of a `repo.dir`, as root has it.
pub fn place_of(tree: &Path) -> PathBuf {
    let hash = Sha256::digest(tree.as_os_str().as_encoded_bytes());
    let digits: String = hash[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("/var/lib/renew-{digits}").into()
}

/// Removes the states that name a tree below `root`, and all that belongs to a folder in it.
pub fn remove_for(root: &Path) {
    let list = |dir: &Path| Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten());
    let Ok(root) = root.canonicalize() else { return };
    let trees = list(&root).into_iter().map(|entry| entry.path()).chain([root.clone()]);
    let places = Vec::from_iter(trees.map(|tree| place_of(&tree)));
    for state in list("/var/lib".as_ref()).iter().map(fs::DirEntry::path) {
        let is_named = || {
            fs::read_to_string(state.join("tree")).is_ok_and(|it| Path::new(&it).starts_with(&root))
        };
        if state.to_string_lossy().starts_with("/var/lib/renew-")
            && (places.contains(&state.with_extension("")) || is_named())
        {
            let _ = fs::remove_dir_all(state);
        }
    }
}
