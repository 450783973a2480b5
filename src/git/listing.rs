//! What the tree of a commit has, by path. Whoever can push wrote it: a tree with a path that git itself
//! would never make is refused here, before anything of it is used. Writes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::Git;
use super::names::{Flaw, flaw_of};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};

/// What a tree entry is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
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
}

/// One path of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'l> {
    /// The path, from the root of the repository.
    pub path: &'l str,
    /// What it is.
    pub kind: Kind,
    /// Object id of its content.
    pub oid: &'l str,
    /// Its size in bytes; 0 for a folder or a submodule.
    pub size: u64,
}

/// More paths than the largest repositories that people check out have (the Linux kernel: 90,000), and
/// few enough to be held in memory on a small host.
const PATHS_MAX: usize = 300_000;

/// So many bytes may a commit take on the disk only by having the same content under several names. Such
/// bytes cost whoever pushes them nothing: a pack of a few kilobytes fills any disk.
const REPEATED_BYTES_MAX: u64 = 1 << 30;

/// So many names may one content have. Empty files and licences come near a few thousand.
const NAMES_OF_ONE_MAX: u64 = 50_000;

/// What a tree has. It is kept as git told it, since a repository may have a hundred thousand paths.
#[derive(Debug, Default)]
pub struct Listing {
    /// Records of `<mode> <type> <oid> <size>\t<path>\0`.
    text: String,
    /// Where records begin, in the order of their paths.
    starts: Vec<u32>,
    /// The folders that are submodules whose files are listed.
    pub(super) submodules: Vec<String>,
    /// The submodules that could not be had, and why.
    pub(super) lacking: BTreeMap<String, Problem>,
}

impl Listing {
    /// All that it has, in the order of the paths.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.starts.iter().filter_map(|start| self.record(*start))
    }

    /// What a path is.
    #[must_use]
    pub fn entry(&self, path: &str) -> Option<Entry<'_>> {
        let path_at = |start: &u32| self.record(*start).map_or("", |entry| entry.path);
        let place = self.starts.binary_search_by(|start| path_at(start).cmp(path)).ok()?;
        self.record(self.starts[place])
    }

    fn record(&self, start: u32) -> Option<Entry<'_>> {
        read_record(self.text.get(start as usize..)?.split('\0').next()?)
    }

    /// Reads what `git ls-tree -r -t -z -l` says.
    pub(super) fn parse(bytes: Vec<u8>) -> Result<Listing, Flaw> {
        let text = String::from_utf8(bytes).map_err(|error| {
            let (valid, rest) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
            let before = valid.rsplit(|byte| matches!(byte, 0 | b'\t')).next().unwrap_or_default();
            let after = rest.split(|byte| *byte == 0).next().unwrap_or_default();
            Flaw::new(&[before, after].concat(), "is not UTF-8")
        })?;
        let mut starts = Vec::new();
        let mut at = 0;
        for record in text.split_terminator('\0') {
            let odd = || Flaw::new(record.as_bytes(), "is of a kind that git does not know");
            read_record(record).ok_or_else(odd)?;
            // A listing is never longer than what a child may say (`sys::pipes`).
            starts.push(u32::try_from(at).map_err(|_| odd())?);
            at += record.len() + 1;
        }
        let mut listing = Listing { text, ..Listing::default() };
        let path = |start: &u32| listing.record(*start).map_or("", |entry| entry.path);
        starts.sort_by(|a, b| path(a).cmp(path(b)));
        if let Some(pair) = starts.windows(2).find(|pair| path(&pair[0]) == path(&pair[1])) {
            return Err(Flaw::new(path(&pair[0]).as_bytes(), "is there twice"));
        }
        listing.starts = starts;
        listing.starts.shrink_to_fit();
        Ok(listing)
    }

    /// The same if it has no flaw as a whole, and not too much.
    pub(super) fn within_limits(self, tree: &str) -> Result<Listing, Problem> {
        if self.starts.len() > PATHS_MAX {
            return Err(too_large(tree, &format!("has more than {PATHS_MAX} paths")));
        }
        match (self.flaw(), self.bomb()) {
            (Some(flaw), _) => Err(malformed(tree, &flaw.to_string())),
            (None, Some(bomb)) => Err(too_large(tree, &bomb)),
            (None, None) => Ok(self),
        }
    }

    /// What is wrong with the paths as a whole: one that lies in no folder, or bytes without number.
    pub(super) fn flaw(&self) -> Option<Flaw> {
        let orphan = self.entries().find(|entry| {
            let above = entry.path.rsplit_once('/').map(|(above, _)| above);
            above.is_some_and(|above| self.entry(above).is_none_or(|e| e.kind != Kind::Folder))
        });
        orphan.map(|entry| Flaw::new(entry.path.as_bytes(), "lies in no folder of its tree"))
    }

    /// The content that has too many names, if one has.
    pub(super) fn bomb(&self) -> Option<String> {
        let oid = |start: &u32| self.record(*start).map_or("", |entry| entry.oid);
        let mut starts = self.starts.clone();
        starts.sort_by(|a, b| oid(a).cmp(oid(b)));
        let mut repeated_bytes = 0_u64;
        for same in starts.chunk_by(|a, b| oid(a) == oid(b)) {
            let Some(first) = self.record(same[0]) else { continue };
            if first.kind == Kind::Folder {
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
}

/// `<mode> <type> <oid> <size>\t<path>`.
fn read_record(record: &str) -> Option<Entry<'_>> {
    let (head, path) = record.split_once('\t')?;
    let mut fields = head.split_ascii_whitespace();
    let (mode, _type, oid) = (fields.next()?, fields.next()?, fields.next()?);
    let size = fields.next()?.parse().unwrap_or(0);
    // Git itself looks at the kind and at the bit of the owner only (`canon_mode` in its cache.h).
    let kind = match (mode.get(..3)?, u32::from_str_radix(mode.get(3..)?, 8).ok()? & 0o100) {
        ("100", 0) => Kind::File,
        ("100", _) => Kind::Program,
        ("120", _) => Kind::Link,
        ("160", _) => Kind::Submodule,
        ("040", _) => Kind::Folder,
        _ => return None,
    };
    Some(Entry { path, kind, oid, size })
}

impl Git<'_> {
    /// All paths of a tree, with those of its submodules if they are brought.
    ///
    /// # Errors
    /// `git_tree_malformed` when it has a path that no tree of git may have, `git_tree_too_large` when
    /// it is made to fill disks; or git cannot read the tree.
    pub fn list(&self, tree: &str) -> Result<Listing, Problem> {
        self.with_their_files(tree, self.list_own(tree)?)
    }

    /// All paths that a tree itself has.
    pub(super) fn list_own(&self, tree: &str) -> Result<Listing, Problem> {
        let args = ["ls-tree", "-r", "-t", "-z", "-l", "--full-tree", tree];
        let done = self.run(&args)?;
        if !done.ok() {
            let said = done.complaint();
            return Err(match GitMessage::MalformedTree.is_in(&said) {
                true => malformed(tree, &format!("cannot be read: {said}")),
                false => self.failed(&args, &done),
            });
        }
        let listing =
            Listing::parse(done.stdout).map_err(|flaw| malformed(tree, &flaw.to_string()))?;
        self.check_names(tree, &listing)?;
        listing.within_limits(tree)
    }

    /// Looks into the tree objects themselves: in a listing a name with a slash in it looks like a file
    /// in a folder.
    fn check_names(&self, tree: &str, listing: &Listing) -> Result<(), Problem> {
        let folders = listing.entries().filter(|entry| entry.kind == Kind::Folder);
        let mut above: BTreeMap<&str, &str> =
            folders.map(|entry| (entry.oid, entry.path)).collect();
        above.insert(tree, "");
        let mut flaw = None;
        self.read_objects(above.keys().copied(), |oid, content| {
            if flaw.is_none() {
                flaw = flaw_in_tree(content, oid.len() / 2)
                    .map(|found| found.below(above.get(oid).copied().unwrap_or_default()));
            }
        })?;
        flaw.map_or(Ok(()), |flaw| Err(malformed(tree, &flaw.to_string())))
    }
}

/// What is wrong with the names in a raw tree object: records of `<mode> <name>\0<oid in bytes>`.
pub(super) fn flaw_in_tree(mut content: &[u8], oid_bytes: usize) -> Option<Flaw> {
    let mut names: BTreeSet<&[u8]> = BTreeSet::new();
    while !content.is_empty() {
        let Some(end) = content.iter().position(|byte| *byte == 0) else {
            return Some(Flaw::new(content, "has no end"));
        };
        let name = content[..end].splitn(2, |byte| *byte == b' ').nth(1).unwrap_or_default();
        if let Some(flaw) = flaw_of(name) {
            return Some(flaw);
        }
        if !names.insert(name) {
            return Some(Flaw::new(name, "is there twice"));
        }
        let Some(rest) = content.get(end + 1 + oid_bytes..) else {
            return Some(Flaw::new(name, "names no whole object"));
        };
        content = rest;
    }
    None
}

pub(super) fn malformed(tree: &str, what: &str) -> Problem {
    Problem::setup(
        Cause::GitTreeMalformed,
        format!("the target is refused, for its tree {tree} is not one that git makes: {what}"),
        "find out who pushed it, for an attack looks like this; a commit without that path is \
         deployed again, and until then the last good target stays in force",
    )
}

fn too_large(tree: &str, what: &str) -> Problem {
    Problem::setup(
        Cause::GitTreeTooLarge,
        format!("the target is refused: its tree {tree} {what}"),
        "keep in the repository what the stacks need; the last good target stays in force",
    )
}

#[cfg(test)]
mod tests {
    use super::{Kind, Listing, NAMES_OF_ONE_MAX, flaw_in_tree};

    #[test]
    fn tree_listings_are_read() {
        let text = "100644 blob aa      12\ta b.yml\x00120000 blob bb       3\tlink\0\
                    160000 commit cc       -\tsub\x00040000 tree ee       -\tdir\0\
                    100755 blob dd 5\tdir/run\twith tab\x00100664 blob ff 1\tdir.x\0";
        let listing = Listing::parse(text.into()).unwrap();
        let all: Vec<_> = listing.entries().map(|e| (e.path, e.kind, e.oid, e.size)).collect();
        let expected = [
            ("a b.yml", Kind::File, "aa", 12),
            ("dir", Kind::Folder, "ee", 0),
            ("dir.x", Kind::File, "ff", 1),
            ("dir/run\twith tab", Kind::Program, "dd", 5),
            ("link", Kind::Link, "bb", 3),
            ("sub", Kind::Submodule, "cc", 0),
        ];
        assert_eq!(all, expected);
        assert!(expected.iter().all(|(path, ..)| listing.entry(path).unwrap().path == *path));
        assert_eq!((listing.entry("dir/"), listing.entry("")), (None, None));
        assert!(listing.flaw().is_none());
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
            let said = found.map(|flaw| flaw.to_string()).unwrap_or_default();
            assert!(said.contains(expected), "{said} lacks {expected}");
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
        let said = |names: &[&str]| flaw_in_tree(&tree(names), 20).map(|flaw| flaw.to_string());
        assert_eq!(said(&["a b", "b", "c"]), None);
        assert!(said(&["a", "x/evil"]).unwrap().contains("\"x/evil\" has a slash"));
        assert!(said(&["a", "b", "a"]).unwrap().contains("\"a\" is there twice"));
        assert_eq!(flaw_in_tree(b"", 20), None);
        let whole = tree(&["a", "b"]);
        for cut in [30, whole.len() - 1] {
            assert!(flaw_in_tree(&whole[..cut], 20).is_some(), "cut off after {cut} bytes");
        }
    }
}
