//! The paths of a commit's tree, and the checks that refuse a malformed or oversized tree before it
//! is used: anybody who can push controls it. Runs no git.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::names::{PathFlaw, flaw_of};
use renew_base::problem::{Cause, Problem};

/// The type of a tree entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// A regular file.
    File,
    /// A regular file that may be executed.
    Program,
    /// A symbolic link.
    Link,
    /// A commit of another repository.
    Submodule,
    /// A folder.
    Folder,
    /// Anything but a folder that a sparse checkout leaves out. Its content may not be on the host.
    LeftOut,
}

/// One path of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeEntry<'l> {
    /// The path, from the root of the repository.
    pub path: &'l str,
    /// Its type.
    pub kind: EntryKind,
    /// Object id of its content.
    pub oid: &'l str,
    /// Its size in bytes; 0 for a folder, a submodule, or what is left out.
    pub size: u64,
}

/// More paths than the largest repositories that people check out have (the Linux kernel: 90,000),
/// and few enough to be held in memory on a small host.
const PATHS_MAX: usize = 300_000;

/// The most disk space that a commit may take by repeating content under several names. Repeats
/// cost an attacker nothing: a pack of a few kilobytes can fill any disk.
const REPEATED_BYTES_MAX: u64 = 1 << 30;

/// The most names that one content may have. Empty files and licences reach a few thousand.
const NAMES_OF_ONE_MAX: u64 = 50_000;

/// The entries of a tree. They are kept as git printed them, since there may be a hundred thousand.
#[derive(Debug, Default)]
pub struct Listing {
    /// Records of `<mode> <type> <oid> <size>\t<path>\0`.
    text: String,
    /// The records, sorted by path.
    spans: Vec<Span>,
    /// The folders that are submodules whose files are listed.
    pub(in crate::git) submodules: Vec<String>,
    /// The submodules that are not available, with the reason.
    pub(in crate::git) unavailable: BTreeMap<String, Problem>,
}

/// The offsets of a record in the text, so that sorting and searching parse nothing.
#[derive(Debug, Clone, Copy)]
struct Span {
    start: u32,
    path: u32,
    end: u32,
}

impl Span {
    /// The span of a `record` at offset `at`, unless it is malformed. The limit on a child's output
    /// (`sys::process::pipes`) keeps offsets small enough.
    fn of(record: &str, at: usize) -> Option<Span> {
        let end = at + record.len();
        let path = end - read_record(record)?.path.len();
        let [start, path, end] = [at, path, end].map(|offset| u32::try_from(offset).ok());
        Some(Span { start: start?, path: path?, end: end? })
    }
}

impl Listing {
    /// Iterates over the entries, sorted by path.
    pub fn entries(&self) -> impl Iterator<Item = TreeEntry<'_>> {
        self.records(&self.spans)
    }

    /// Returns the entry at `path`.
    pub fn entry(&self, path: &str) -> Option<TreeEntry<'_>> {
        let position = self.spans.binary_search_by(|span| self.path_at(span).cmp(path)).ok()?;
        self.record(&self.spans[position])
    }

    /// Iterates over the entries at and below `path`, at a cost that depends only on their number.
    pub fn within(&self, path: &Path) -> impl Iterator<Item = TreeEntry<'_>> + use<'_> {
        let path: PathBuf = path.components().collect();
        let path = path.to_string_lossy();
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let rest = &self.spans[self.spans.partition_point(|span| self.path_at(span) < &*prefix)..];
        let below = &rest[..rest.partition_point(|span| self.path_at(span).starts_with(&prefix))];
        self.entry(&path).into_iter().chain(self.records(below))
    }

    fn path_at(&self, span: &Span) -> &str {
        &self.text[span.path as usize..span.end as usize]
    }

    fn record(&self, span: &Span) -> Option<TreeEntry<'_>> {
        read_record(&self.text[span.start as usize..span.end as usize])
    }

    fn records<'l>(&'l self, spans: &'l [Span]) -> impl Iterator<Item = TreeEntry<'l>> {
        spans.iter().filter_map(|span| self.record(span))
    }

    /// Parses the output of `git ls-tree -r -t -z -l`.
    pub fn parse(bytes: Vec<u8>) -> Result<Listing, PathFlaw> {
        let text = String::from_utf8(bytes).map_err(|error| {
            let (valid, rest) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
            let before = valid.rsplit(|byte| matches!(byte, 0 | b'\t')).next().unwrap_or_default();
            let after = rest.split(|byte| *byte == 0).next().unwrap_or_default();
            PathFlaw::new(&[before, after].concat(), "is not UTF-8")
        })?;
        let mut spans = Vec::new();
        let mut at = 0;
        for record in text.split_terminator('\0') {
            let Some(span) = Span::of(record, at) else {
                return Err(PathFlaw::new(
                    record.as_bytes(),
                    "is of a kind that git does not know",
                ));
            };
            spans.push(span);
            at += record.len() + 1;
        }
        let mut listing = Listing { text, ..Listing::default() };
        spans.sort_by_key(|span| listing.path_at(span));
        let twice =
            spans.windows(2).find(|pair| listing.path_at(&pair[0]) == listing.path_at(&pair[1]));
        if let Some(pair) = twice {
            return Err(PathFlaw::new(listing.path_at(&pair[0]).as_bytes(), "is there twice"));
        }
        listing.spans = spans;
        listing.spans.shrink_to_fit();
        Ok(listing)
    }

    /// Returns the listing unless it is inconsistent or too large.
    pub(super) fn within_limits(self, tree: &str) -> Result<Listing, Problem> {
        if self.spans.len() > PATHS_MAX {
            return Err(too_large(tree, &format!("has more than {PATHS_MAX} paths")));
        }
        match (self.flaw(), self.bomb()) {
            (Some(flaw), _) => Err(malformed(tree, &flaw.to_string())),
            (None, Some(bomb)) => Err(too_large(tree, &bomb)),
            (None, None) => Ok(self),
        }
    }

    /// Finds a path whose parent is not a folder of the tree.
    pub fn flaw(&self) -> Option<PathFlaw> {
        let mut checked = None;
        let orphan = self.spans.iter().map(|span| self.path_at(span)).find(|path| {
            let Some((above, _)) = path.rsplit_once('/') else { return false };
            checked.replace(above) != Some(above)
                && self.entry(above).is_none_or(|entry| entry.kind != EntryKind::Folder)
        });
        orphan.map(|path| PathFlaw::new(path.as_bytes(), "lies in no folder of its tree"))
    }

    /// Describes content that is repeated beyond the limits, if there is any.
    pub fn bomb(&self) -> Option<String> {
        let oid = |span| self.record(span).map_or("", |entry| entry.oid);
        let mut by_oid: Vec<(&str, &Span)> = self.spans.iter().map(|it| (oid(it), it)).collect();
        by_oid.sort_by_key(|(oid, _)| *oid);
        let mut repeated_bytes = 0_u64;
        for same in by_oid.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1) {
            let Some(first) = self.record(same[0].1) else { continue };
            if first.kind == EntryKind::Folder {
                continue;
            }
            let names = same.len() as u64;
            repeated_bytes = repeated_bytes.saturating_add(first.size.saturating_mul(names - 1));
            let example = first.path;
            if names > NAMES_OF_ONE_MAX {
                return Some(format!(
                    "has the content of {example} under {names} names; {NAMES_OF_ONE_MAX} is the limit"
                ));
            }
            if repeated_bytes > REPEATED_BYTES_MAX {
                return Some(format!(
                    "would take more than {} MB on the disk by having the same content under many \
                     names, such as {example}",
                    REPEATED_BYTES_MAX >> 20
                ));
            }
        }
        None
    }

    /// Returns the submodule at or above `path`.
    pub fn submodule_of(&self, path: &str) -> Option<&str> {
        let enclosing = self.submodules.iter().filter(|folder| Path::new(path).starts_with(folder));
        // The commit itself names only the outermost submodule.
        enclosing.min_by_key(|path| path.len()).map(String::as_str)
    }

    /// Returns true if every followed submodule is available.
    pub fn is_whole(&self) -> bool {
        self.unavailable.is_empty()
    }

    /// Returns the reason why a submodule is not available, if it is known.
    pub fn lacks(&self, submodule: &str) -> Option<&Problem> {
        self.unavailable.get(submodule)
    }
}

impl TreeEntry<'_> {
    /// Formats the entry as a record of `git ls-tree`, under another path.
    pub(in crate::git) fn record(&self, path: &str) -> String {
        let mode = match self.kind {
            EntryKind::File => "100644 blob",
            EntryKind::Program => "100755 blob",
            EntryKind::Link => "120000 blob",
            EntryKind::Submodule => "160000 commit",
            EntryKind::Folder => "040000 tree",
            EntryKind::LeftOut => "100644 left-out",
        };
        format!("{mode} {} {}\t{path}\0", self.oid, self.size)
    }
}

/// `<mode> <type> <oid> <size>\t<path>`. The size may be missing, and the type `left-out` is renew's.
fn read_record(record: &str) -> Option<TreeEntry<'_>> {
    let (head, path) = record.split_once('\t')?;
    let mut fields = head.split_ascii_whitespace();
    let (mode, object_type, oid) = (fields.next()?, fields.next()?, fields.next()?);
    let size = fields.next().and_then(|size| size.parse().ok()).unwrap_or(0);
    // Git itself reads only the type and the owner's execute bit (`canon_mode` in its cache.h).
    let kind = match (mode.get(..3)?, u32::from_str_radix(mode.get(3..)?, 8).ok()? & 0o100) {
        _ if object_type == "left-out" => EntryKind::LeftOut,
        ("100", 0) => EntryKind::File,
        ("100", _) => EntryKind::Program,
        ("120", _) => EntryKind::Link,
        ("160", _) => EntryKind::Submodule,
        ("040", _) => EntryKind::Folder,
        _ => return None,
    };
    Some(TreeEntry { path, kind, oid, size })
}

/// Finds a forbidden name in a raw tree object, which has records of `<mode> <name>\0<binary oid>`.
pub fn flaw_in_tree(mut content: &[u8], oid_bytes: usize) -> Option<PathFlaw> {
    let mut names: BTreeSet<&[u8]> = BTreeSet::new();
    while !content.is_empty() {
        let Some(end) = content.iter().position(|byte| *byte == 0) else {
            return Some(PathFlaw::new(content, "has no end"));
        };
        let name = content[..end].splitn(2, |byte| *byte == b' ').nth(1).unwrap_or_default();
        if let Some(flaw) = flaw_of(name) {
            return Some(flaw);
        }
        if !names.insert(name) {
            return Some(PathFlaw::new(name, "is there twice"));
        }
        let Some(rest) = content.get(end + 1 + oid_bytes..) else {
            return Some(PathFlaw::new(name, "names no whole object"));
        };
        content = rest;
    }
    None
}

pub(super) fn malformed(tree: &str, what: &str) -> Problem {
    Problem::setup(
        Cause::GitTreeMalformed,
        format!("the target is refused, for its tree {tree} is not one that git makes: {what}"),
        "find out who pushed it, for an attack looks like this; deployment resumes with a commit \
         without that path, and until then the last good target stays in use",
    )
}

fn too_large(tree: &str, what: &str) -> Problem {
    Problem::setup(
        Cause::GitTreeTooLarge,
        format!("the target is refused: its tree {tree} {what}"),
        "keep in the repository what the stacks need; the last good target stays in use",
    )
}

#[cfg(test)]
mod tests {
    use super::{EntryKind, Listing, NAMES_OF_ONE_MAX, flaw_in_tree};

    #[test]
    fn tree_listings_are_read() {
        let text = "100644 blob aa      12\ta b.yml\x00120000 blob bb       3\tlink\0\
                    160000 commit cc       -\tsub\x00040000 tree ee       -\tdir\0\
                    100755 blob dd 5\tdir/run\twith tab\x00100664 blob ff 1\tdir.x\0";
        let listing = Listing::parse(text.into()).unwrap();
        let all: Vec<_> = listing.entries().map(|e| (e.path, e.kind, e.oid, e.size)).collect();
        let expected = [
            ("a b.yml", EntryKind::File, "aa", 12),
            ("dir", EntryKind::Folder, "ee", 0),
            ("dir.x", EntryKind::File, "ff", 1),
            ("dir/run\twith tab", EntryKind::Program, "dd", 5),
            ("link", EntryKind::Link, "bb", 3),
            ("sub", EntryKind::Submodule, "cc", 0),
        ];
        assert_eq!(all, expected);
        assert!(expected.iter().all(|(path, ..)| listing.entry(path).unwrap().path == *path));
        assert_eq!((listing.entry("dir/"), listing.entry("")), (None, None));
        assert!(listing.flaw().is_none());
        let within = |path: &str| Vec::from_iter(listing.within(path.as_ref()).map(|e| e.path));
        assert_eq!(within("dir/"), ["dir", "dir/run\twith tab"]);
        assert_eq!((within("link"), within("di"), within("").len()), (vec!["link"], vec![], 6));
    }

    #[test]
    fn listings_that_no_git_makes_are_refused() {
        let cases: [(&[u8], &str); 4] = [
            (b"100644 blob aa 1\tx\x00040000 tree bb -\tx\0", "\"x\" is there twice"),
            (b"100644 blob aa 1\tgood\x00100644 blob aa 1\td/\xff.yml\0", "d/\\xff.yml"),
            (b"010644 blob aa 1\tfifo\0", "is of a kind"),
            (b"120000 blob aa 1\tx\x00100644 blob aa 1\tx/evil\0", "\"x/evil\" lies in no folder"),
        ];
        for (text, expected) in cases {
            let found = Listing::parse(text.to_vec()).map_or_else(Some, |listing| listing.flaw());
            let output = found.map(|flaw| flaw.to_string()).unwrap_or_default();
            assert!(output.contains(expected), "{output} lacks {expected}");
        }
    }

    #[test]
    fn content_without_number_is_found() {
        let of = |count: u64, size: u64| {
            let record = |n| format!("100644 blob aa {size}\tf{n}\0");
            Listing::parse((0..count).map(record).collect::<String>().into()).unwrap().bomb()
        };
        assert_eq!(
            (of(1, u64::MAX), of(NAMES_OF_ONE_MAX, 1), of(1000, 1 << 20)),
            (None, None, None)
        );
        assert!(of(NAMES_OF_ONE_MAX + 1, 0).unwrap().contains("50001 names; 50000 is the limit"));
        assert!(of(1100, 1 << 20).unwrap().contains("more than 1024 MB"));
    }

    #[test]
    fn names_are_judged_in_the_tree_object() {
        let tree = |names: &[&str]| -> Vec<u8> {
            let record = |name: &&str| [b"100644 ", name.as_bytes(), &[0; 21]].concat();
            names.iter().flat_map(record).collect()
        };
        let output = |names: &[&str]| flaw_in_tree(&tree(names), 20).map(|flaw| flaw.to_string());
        assert_eq!(output(&["a b", "b", "c"]), None);
        assert!(output(&["a", "x/evil"]).unwrap().contains("\"x/evil\" has a slash"));
        assert!(output(&["a", "b", "a"]).unwrap().contains("\"a\" is there twice"));
        assert_eq!(flaw_in_tree(b"", 20), None);
        let whole = tree(&["a", "b"]);
        for cut in [30, whole.len() - 1] {
            assert!(flaw_in_tree(&whole[..cut], 20).is_some(), "cut off after {cut} bytes");
        }
    }
}
