//! Files that git checks out otherwise than it keeps them: through filters (git-crypt, sops, transcrypt),
//! encodings and keywords that attributes ask for. Writes nothing.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use super::objects::SUBMODULE;
use super::{Blob, Commit, Entry, Git, Move};
use crate::problem::{Cause, Problem, Trouble};

/// The attributes that change a file on its way to the tree (gitattributes(5)). Line ends do not matter to
/// who reads it for us.
const ATTRIBUTES: &[&str] = &["filter", "working-tree-encoding", "ident"];

/// What says that there may be any of them.
const SIGNS: &[&str] = &["filter", "encoding", "ident"];

impl Git<'_> {
    /// Whether a text with attributes, or those of the repository itself, may change files.
    #[must_use]
    pub fn may_filter(&self, attributes: &[u8]) -> bool {
        let own = self.files().read(&self.git_dir.join("info/attributes"), ATTRIBUTES_BYTES_MAX);
        let own = own.unwrap_or_default();
        let texts = [attributes, &own].map(String::from_utf8_lossy);
        texts.iter().any(|text| SIGNS.iter().any(|sign| text.contains(sign)))
    }

    /// Those of some files of a tree that git checks out otherwise than it keeps them, as it does; nothing
    /// for one whose filter fails. Large file storage is not asked.
    ///
    /// # Errors
    /// When git cannot be run.
    pub fn checked_out(
        &self,
        tree: &str,
        files: &BTreeMap<&str, Entry<'_>>,
    ) -> Result<BTreeMap<String, Option<Vec<u8>>>, Problem> {
        let git = self.by_attributes_of(tree);
        let feed: Vec<u8> =
            files.keys().flat_map(|path| [path.as_bytes(), b"\0"].concat()).collect();
        let args = [&["check-attr", "-z", "--stdin"], ATTRIBUTES].concat();
        let found = git.check_fed(&args, Some(feed))?.text();
        let mut contents = BTreeMap::new();
        for path in changed(&found) {
            let Some(entry) = files.get(path) else { continue };
            let named = format!("--path={path}");
            let done = git.run(&["cat-file", "--filters", &named, entry.oid])?;
            contents.insert(path.to_owned(), done.ok().then_some(done.stdout));
        }
        Ok(contents)
    }
}

/// Whether the filter of large file storage is tried like any other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Storage {
    Asked,
    LeftAlone,
}

/// No file with attributes is larger.
const ATTRIBUTES_BYTES_MAX: u64 = 1 << 20;

impl Git<'_> {
    /// The same repository with the attributes of a tree, where git is new enough (2.43), else with those of the
    /// files on disk.
    fn by_attributes_of(&self, tree: &str) -> Self {
        let mut git = self.clone();
        git.env.push(("GIT_ATTR_SOURCE".to_owned(), PathBuf::from(tree)));
        git
    }

    /// As [`Git::stuck`], where the attributes at the root of the tree say that there may be filters. It costs
    /// nothing elsewhere.
    pub(super) fn stuck_at_once<'m>(
        &self,
        target: &Commit,
        moving: &[&'m Move],
    ) -> Result<Vec<&'m Move>, Problem> {
        let there = self.files().read(&self.top.join(".gitattributes"), ATTRIBUTES_BYTES_MAX);
        let comes = moving.iter().any(|change| change.path.ends_with(".gitattributes"));
        match comes || self.may_filter(&there.unwrap_or_default()) {
            true => self.stuck(target, moving, Storage::LeftAlone),
            false => Ok(Vec::new()),
        }
    }

    /// Those of some paths whose filter fails for what the target has.
    pub(super) fn stuck<'m>(
        &self,
        target: &Commit,
        moving: &[&'m Move],
        storage: Storage,
    ) -> Result<Vec<&'m Move>, Problem> {
        let coming = moving.iter().filter_map(|change| Some((*change, change.to.as_ref()?)));
        let coming: Vec<(&Move, &Blob)> = coming.filter(|(_, to)| to.mode != SUBMODULE).collect();
        if coming.is_empty() {
            return Ok(Vec::new());
        }
        let git = self.by_attributes_of(&target.tree);
        let mut feed = Vec::new();
        for (change, _) in &coming {
            feed.extend_from_slice(change.name.as_bytes());
            feed.push(0);
        }
        let found = git.check_fed(&["check-attr", "-z", "--stdin", "filter"], Some(feed))?.text();
        let values = found.split('\0').skip(2).step_by(3);
        let mut stuck = Vec::new();
        for ((change, to), filter) in coming.into_iter().zip(values) {
            let is_storage = filter == "lfs" && storage == Storage::LeftAlone;
            if is_storage || ["unspecified", "unset"].contains(&filter) {
                continue;
            }
            let mut named = OsString::from("--path=");
            named.push(&change.name);
            let args = [OsStr::new("cat-file"), "--filters".as_ref(), &named, to.oid.as_ref()];
            match git.run(&args) {
                Ok(done) if !done.ok() => stuck.push(change),
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                // It waits for something that does not come.
                Err(problem) if problem.cause == Cause::GitTimeout => stuck.push(change),
                // More than we can hold is what git itself writes to the disk.
                Ok(_) | Err(_) => {}
            }
        }
        Ok(stuck)
    }
}

/// The paths with an attribute that is set, of records `PATH\0ATTRIBUTE\0VALUE\0`.
pub(super) fn changed(found: &str) -> Vec<&str> {
    let words: Vec<&str> = found.split('\0').collect();
    let mut paths: Vec<&str> = Vec::new();
    for record in words.chunks_exact(3) {
        let [path, _, value] = record else { continue };
        let set = !matches!(*value, "unspecified" | "unset" | "lfs");
        if set && paths.last() != Some(path) {
            paths.push(path);
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::changed;

    #[test]
    fn files_with_a_filter_are_found() {
        let found = "a\0filter\0crypt\0a\0ident\0set\0b\0filter\0lfs\0b\0ident\0unspecified\0\
                     c d\0working-tree-encoding\0UTF-16\0e\0filter\0unset\0";
        assert_eq!(changed(found), ["a", "c d"]);
        assert!(changed("").is_empty());
    }
}
