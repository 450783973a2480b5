//! Reads and writes entries of the index. Only `remove_all_files` touches the working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use crate::git::handle::Git;
use crate::git::objects::{Blob, Commit, EMPTY_TREES};
use renew_base::problem::Problem;

/// The most paths in one command, because arguments have a limit.
pub(in crate::git) const PATHS_MAX: usize = 200;

/// Entries read from the index.
#[derive(Debug, Default)]
pub struct IndexEntries {
    /// The entries by path. A path with a conflict has one of its sides.
    pub(in crate::git) paths: BTreeMap<OsString, Blob>,
    /// A path with a merge conflict, if there is one.
    pub(super) conflict: Option<OsString>,
}

/// Reads the `wanted` entries of the index, which may have a hundred thousand in all.
pub(in crate::git) fn read(
    git: &Git<'_>,
    wanted: &dyn Fn(&OsStr) -> bool,
) -> Result<IndexEntries, Problem> {
    Ok(parse_index(&git.check(&["ls-files", "-s", "-z"])?.stdout, wanted))
}

/// Finds those of `names` for which git has written or seen the indexed version on disk, with the size that
/// it had. An entry that [`update`] has set has neither a size nor a time.
pub(super) fn checked_out<'n>(
    git: &Git<'_>,
    names: impl Iterator<Item = &'n OsStr>,
) -> Result<BTreeMap<OsString, u64>, Problem> {
    let mut sizes = BTreeMap::new();
    let names = BTreeSet::from_iter(names);
    if !names.is_empty() {
        // Git would compare each of many paths with each entry, so it lists all instead.
        let paths = names.iter().copied().filter(|_| names.len() <= PATHS_MAX);
        let args = ["ls-files", "--debug", "-z", "--"].map(OsStr::new).into_iter().chain(paths);
        sizes = parse_sizes(&git.check(&Vec::from_iter(args))?.stdout);
        sizes.retain(|name, _| names.contains(name.as_os_str()));
    }
    Ok(sizes)
}

/// Records of a path with a zero byte, and five lines: `ctime`, `mtime`, `dev`, `uid` and `size`. Git does not
/// promise that form, so a record with another counts as one without a time.
pub fn parse_sizes(bytes: &[u8]) -> BTreeMap<OsString, u64> {
    let mut sizes = BTreeMap::new();
    let mut parts = bytes.split(|byte| *byte == 0);
    let mut name = parts.next().unwrap_or_default();
    for part in parts {
        let lines = Vec::from_iter(part.splitn(6, |byte| *byte == b'\n'));
        let [_, time, _, _, size, next] = lines[..] else { break };
        let number = |line: &[u8], label: &str| -> Option<u64> {
            let rest = str::from_utf8(line).ok()?.trim_start().strip_prefix(label)?;
            rest.split([':', '\t']).next()?.parse().ok()
        };
        if let (Some(1..), Some(size)) = (number(time, "mtime: "), number(size, "size: ")) {
            sizes.insert(OsStr::from_bytes(name).to_owned(), size);
        }
        name = next;
    }
    sizes
}

/// Appends an entry to the input of [`update`]. Mode 0 removes the path from the index.
pub(super) fn push_entry(feed: &mut Vec<u8>, mode: &str, oid: &str, name: &OsStr) {
    feed.extend_from_slice(format!("{mode} {oid}\t").as_bytes());
    feed.extend_from_slice(name.as_bytes());
    feed.push(0);
}

/// The input of a command that takes names with `-z`.
pub(super) fn names_feed<'n>(names: impl Iterator<Item = &'n OsStr>) -> Vec<u8> {
    names.flat_map(|name| name.as_bytes().iter().copied().chain([0])).collect()
}

/// Empties the index, and deletes its files with the folders that become empty. The `commit` only tells the
/// object format.
pub(super) fn remove_all_files(git: &Git<'_>, commit: &Commit) -> Result<(), Problem> {
    let empty = EMPTY_TREES.iter().find(|tree| tree.len() == commit.id.len());
    git.check(&["read-tree", "--reset", "-u", empty.unwrap_or(&EMPTY_TREES[0])]).map(drop)
}

/// Records of `<mode> <oid> <stage>\t<path>\0`; every stage but 0 is a side of a conflict.
pub fn parse_index(bytes: &[u8], wanted: &dyn Fn(&OsStr) -> bool) -> IndexEntries {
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
    use super::{parse_index, parse_sizes};

    #[test]
    fn only_an_entry_with_a_time_has_a_size() {
        let entry = |name: &str, time: u32, size: u32| {
            let ids = "  dev: 1\tino: 2\n  uid: 0\tgid: 0";
            format!(
                "{name}\0  ctime: {time}:0\n  mtime: {time}:0\n{ids}\n  size: {size}\tflags: 0\n"
            )
        };
        let text = [entry("a\nb", 7, 12), entry("set", 0, 0), entry("empty", 7, 0)].concat();
        assert_eq!(parse_sizes(text.as_bytes()), [("a\nb".into(), 12), ("empty".into(), 0)].into());
        assert_eq!(parse_sizes(b"a\0b\0"), [].into());
    }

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
