//! Reading the index, and files out of the object store. Never touches the working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::{Commit, Entry, Git};
use crate::problem::Problem;

/// What a path is in a commit or in the index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    /// Mode, in git's six digits.
    pub mode: String,
    /// Object id of its content.
    pub oid: String,
}

/// What the index has.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// Its paths; one with a conflict stands for one of its sides.
    pub(super) paths: BTreeMap<OsString, Blob>,
    /// A path with a merge conflict, if there is one.
    pub(super) conflict: Option<OsString>,
}

// Modes, as git-fast-import(1) lists them.
pub(super) const FILE: &str = "100644";
pub(super) const LINK: &str = "120000";
pub(super) const SUBMODULE: &str = "160000";

/// The paths of the index, as git told them: in the order of their bytes.
#[derive(Debug)]
pub struct Tracked {
    text: Vec<u8>,
    starts: Vec<usize>,
}

impl Tracked {
    pub(super) fn read(text: Vec<u8>) -> Tracked {
        let ends = text.iter().enumerate().filter(|(_, byte)| **byte == 0).map(|(at, _)| at + 1);
        let starts = std::iter::once(0).chain(ends).filter(|start| *start < text.len()).collect();
        Tracked { text, starts }
    }

    fn path(&self, start: usize) -> &[u8] {
        self.text[start..].split(|byte| *byte == 0).next().unwrap_or_default()
    }

    /// Whether a path is tracked, or a folder with something that is.
    #[must_use]
    pub fn has(&self, path: &Path) -> bool {
        let path = path.as_os_str().as_bytes();
        let folder = [path, b"/"].concat();
        let from = |bound: &[u8]| {
            let place = self.starts.partition_point(|start| self.path(*start) < bound);
            self.starts.get(place).map(|start| self.path(*start))
        };
        from(path) == Some(path) || from(&folder).is_some_and(|next| next.starts_with(&folder))
    }
}

/// How much is asked of one `git cat-file`, in bytes: it is held in memory, whatever the repository has.
const BATCH_BYTES_MAX: u64 = 4 << 20;

impl Git<'_> {
    /// The paths of the index.
    ///
    /// # Errors
    /// When git cannot read the index.
    pub fn tracked(&self) -> Result<Tracked, Problem> {
        let mut text = self.check(&["ls-files", "-z"])?.stdout;
        let below = self.tracked_in_submodules()?;
        if !below.is_empty() {
            let own = text.split(|byte| *byte == 0).filter(|path| !path.is_empty());
            let below = below.iter().map(|path| path.as_os_str().as_bytes());
            let mut all: Vec<&[u8]> = own.chain(below).collect();
            all.sort();
            text = all.join(&0);
        }
        Ok(Tracked::read(text))
    }

    /// The `wanted` paths of the index, their names to the byte. All of them may be a hundred thousand.
    pub(super) fn index(&self, wanted: &dyn Fn(&OsStr) -> bool) -> Result<Index, Problem> {
        Ok(parse_index(&self.check(&["ls-files", "-s", "-z"])?.stdout, wanted))
    }

    /// Reads the contents of several entries, a few megabytes at a time, and hands each on in turn.
    ///
    /// # Errors
    /// When git cannot read one of them, or what `take` says.
    pub fn contents<'l, E: From<Problem>>(
        &self,
        mut wanted: &[Entry<'l>],
        mut take: impl FnMut(&Entry<'l>, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while !wanted.is_empty() {
            let mut bytes = 0_u64;
            let fits = |entry: &&Entry<'l>| {
                bytes = bytes.saturating_add(entry.size);
                bytes <= BATCH_BYTES_MAX
            };
            // One that is larger than a batch is a batch of its own.
            let count = wanted.iter().take_while(fits).count().max(1);
            let (batch, later) = wanted.split_at(count);
            let mut entries = batch.iter();
            let mut outcome = Ok(());
            self.read_objects(batch.iter().map(|entry| entry.oid), |_, content| {
                if let (Some(entry), Ok(())) = (entries.next(), &outcome) {
                    outcome = take(entry, content);
                }
            })?;
            outcome?;
            wanted = later;
        }
        Ok(())
    }

    /// The content of one entry.
    ///
    /// # Errors
    /// When git cannot read it.
    pub fn content(&self, entry: Entry<'_>) -> Result<Vec<u8>, Problem> {
        let mut whole = Vec::new();
        self.contents(&[entry], |_, content| {
            whole = content.to_vec();
            Ok::<(), Problem>(())
        })?;
        Ok(whole)
    }

    /// The content of one path of a commit, if it has that path.
    ///
    /// # Errors
    /// When git cannot be run.
    pub fn content_at(&self, commit: &str, path: &str) -> Result<Option<Vec<u8>>, Problem> {
        let done = self.run(&["cat-file", "blob", &format!("{commit}:{path}")])?;
        Ok(done.ok().then_some(done.stdout))
    }

    /// Who wrote a commit, and the first line of its message.
    ///
    /// # Errors
    /// When git cannot read it.
    pub fn about(&self, commit: &str) -> Result<(String, String), Problem> {
        let done =
            self.check(&["show", "-s", "--no-show-signature", "--format=%an%x00%s", commit])?;
        let text = String::from_utf8_lossy(&done.stdout);
        let (author, subject) = text.trim_end().split_once('\0').unwrap_or_default();
        Ok((author.to_owned(), subject.to_owned()))
    }

    /// The last commits up to this one that changed any of these paths, newest first.
    ///
    /// # Errors
    /// When git cannot read them.
    pub fn last_changes(
        &self,
        commit: &str,
        paths: &BTreeSet<String>,
        count: usize,
    ) -> Result<Vec<Commit>, Problem> {
        let count = format!("-{count}");
        let mut args = vec!["--literal-pathspecs", "log", &count, "--no-show-signature"];
        args.extend(["--format=%H %T", commit, "--"]);
        args.extend(paths.iter().map(String::as_str));
        let text = self.check(&args)?.text();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.map(|(id, tree)| Commit { id: id.to_owned(), tree: tree.to_owned() }).collect())
    }

    /// Whether two commits differ in any of these paths; a folder stands for all below it.
    ///
    /// # Errors
    /// When git cannot compare them.
    pub fn differ_in(
        &self,
        (one, other): (&str, &str),
        paths: &BTreeSet<String>,
    ) -> Result<bool, Problem> {
        let mut args = vec!["--literal-pathspecs", "diff-tree", "-r", "--name-only", one, other];
        args.push("--");
        // An empty path is the whole repository, and so is none.
        args.extend(paths.iter().map(String::as_str).filter(|_| !paths.contains("")));
        Ok(!self.check(&args)?.stdout.is_empty())
    }

    /// Reads objects in one process, and hands each on with its id, in the order of the ids.
    pub(super) fn read_objects<'o>(
        &self,
        oids: impl Iterator<Item = &'o str>,
        take: impl FnMut(&str, &[u8]),
    ) -> Result<(), Problem> {
        let mut feed = Vec::new();
        for oid in oids {
            feed.extend_from_slice(oid.as_bytes());
            feed.push(b'\n');
        }
        if feed.is_empty() {
            return Ok(());
        }
        let done = self.check_fed(&["cat-file", "--batch"], Some(feed))?;
        // It is asked for what a tree names: an object that is not there was lost.
        parse_batch(&done.stdout, take).ok_or_else(|| {
            self.damaged("cat-file", "it did not give every object it was asked for")
        })
    }
}

/// Adds a path to what `git update-index -z --index-info` reads. Mode 0 has it forgotten.
pub(super) fn enter(feed: &mut Vec<u8>, (mode, oid): (&str, &str), name: &OsStr) {
    feed.extend_from_slice(format!("{mode} {oid}\t").as_bytes());
    feed.extend_from_slice(name.as_bytes());
    feed.push(0);
}

/// Records of `<mode> <oid> <stage>\t<path>\0`; every stage but 0 is a side of a conflict.
pub(super) fn parse_index(bytes: &[u8], wanted: &dyn Fn(&OsStr) -> bool) -> Index {
    let mut index = Index::default();
    for record in bytes.split(|byte| *byte == 0) {
        let Some(tab) = record.iter().position(|byte| *byte == b'\t') else { continue };
        let head = String::from_utf8_lossy(&record[..tab]);
        let [mode, oid, stage] = head.split(' ').collect::<Vec<_>>()[..] else { continue };
        let name = OsStr::from_bytes(&record[tab + 1..]).to_owned();
        if stage != "0" {
            index.conflict.get_or_insert_with(|| name.clone());
        }
        if wanted(&name) {
            index.paths.insert(name, Blob { mode: mode.to_owned(), oid: oid.to_owned() });
        }
    }
    index
}

/// Records of `<oid> <type> <size>\n<content>\n`; a missing object is `<oid> missing\n`.
pub(super) fn parse_batch(mut bytes: &[u8], mut take: impl FnMut(&str, &[u8])) -> Option<()> {
    while !bytes.is_empty() {
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let head = std::str::from_utf8(&bytes[..end]).ok()?;
        let fields: Vec<&str> = head.split(' ').collect();
        let [oid, _, size] = fields[..] else { return None };
        let size: usize = size.parse().ok()?;
        let (content, rest) = bytes.get(end + 1..)?.split_at_checked(size)?;
        take(oid, content);
        bytes = rest.get(1..)?;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::{Tracked, parse_batch, parse_index};

    #[test]
    fn tracked_paths_and_their_folders_are_known() {
        let tracked = Tracked::read(b"a-b\0a/x/1\0a/y\0a0\0b\0".to_vec());
        for (path, expected) in [
            ("a", true),
            ("a/x", true),
            ("a/x/1", true),
            ("a/y", true),
            ("a-b", true),
            ("b", true),
            ("a/z", false),
            ("c", false),
            ("a-", false),
            ("a0/x", false),
        ] {
            assert_eq!(tracked.has(path.as_ref()), expected, "{path}");
        }
        assert!(!Tracked::read(Vec::new()).has("a".as_ref()));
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

    #[test]
    fn object_batches_are_read_to_the_byte() {
        let mut found = Vec::new();
        let text = b"aa blob 3\na\nb\nbb blob 0\n\n";
        let take = |oid: &str, content: &[u8]| found.push((oid.to_owned(), content.to_vec()));
        assert_eq!(parse_batch(text, take), Some(()));
        assert_eq!(found, [("aa".to_owned(), b"a\nb".to_vec()), ("bb".to_owned(), Vec::new())]);
        assert_eq!(parse_batch(b"cc missing\n", |_, _| ()), None);
        assert_eq!(parse_batch(b"aa blob 9\nshort", |_, _| ()), None);
    }
}
