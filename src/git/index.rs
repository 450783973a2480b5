//! Reads and writes entries of the index. Never touches the working tree.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::handle::Git;
use super::objects::Blob;
use crate::problem::Problem;

/// Entries read from the index.
#[derive(Debug, Default)]
pub(super) struct IndexEntries {
    /// The entries by path. A path with a conflict has one of its sides.
    pub(super) paths: BTreeMap<OsString, Blob>,
    /// A path with a merge conflict, if there is one.
    pub(super) conflict: Option<OsString>,
}

/// Reads the `wanted` entries of the index, which may have a hundred thousand in all.
pub(super) fn read(
    git: &Git<'_>,
    wanted: &dyn Fn(&OsStr) -> bool,
) -> Result<IndexEntries, Problem> {
    Ok(parse_index(&git.check(&["ls-files", "-s", "-z"])?.stdout, wanted))
}

/// Appends an entry to the input of [`update`]. Mode 0 removes the path from the index.
pub(super) fn push_entry(feed: &mut Vec<u8>, mode: &str, oid: &str, name: &OsStr) {
    feed.extend_from_slice(format!("{mode} {oid}\t").as_bytes());
    feed.extend_from_slice(name.as_bytes());
    feed.push(0);
}

/// Records of `<mode> <oid> <stage>\t<path>\0`; every stage but 0 is a side of a conflict.
pub(super) fn parse_index(bytes: &[u8], wanted: &dyn Fn(&OsStr) -> bool) -> IndexEntries {
    let mut index = IndexEntries::default();
    for record in bytes.split(|byte| *byte == 0) {
        let Some(tab) = record.iter().position(|byte| *byte == b'\t') else { continue };
        let head = String::from_utf8_lossy(&record[..tab]);
        let [mode, oid, stage] = head.split(' ').collect::<Vec<_>>()[..] else { continue };
        let name = OsStr::from_bytes(&record[tab + 1..]).to_owned();
        if stage != "0" {
            index.conflict.get_or_insert_with(|| name.clone());
        }
        if wanted(&name) {
            index.paths.insert(name, Blob::new(mode, oid));
        }
    }
    index
}

/// Writes the entries in `feed` to the index. Starts no process if there are none.
pub(super) fn update(git: &Git<'_>, feed: Vec<u8>) -> Result<(), Problem> {
    if !feed.is_empty() {
        git.check_with_input(&["update-index", "-z", "--index-info"], Some(feed))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::parse_index;

    #[test]
    fn the_index_is_read() {
        let index =
            parse_index(b"100644 aa 0\ta\tb\x00100644 bb 2\tc\x00100644 cc 3\tc\0", &|_| true);
        let names: Vec<_> = index.paths.keys().collect();
        assert_eq!(names, ["a\tb", "c"]);
        assert_eq!(index.paths["a\tb".as_ref() as &std::ffi::OsStr].oid, "aa");
        assert_eq!(index.conflict, Some("c".into()));
        assert_eq!(parse_index(b"", &|_| true).conflict, None);
    }
}
