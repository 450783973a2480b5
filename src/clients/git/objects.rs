//! Reads commits and files from the object store. Never touches the working tree.

pub(super) mod attributes;
pub mod description;
pub mod ending;
pub mod listing;
pub mod names;
pub mod object_format;
pub(super) mod packs;
pub mod tracked;
pub mod tree;
pub mod write_out;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use chrono::{DateTime, Utc};

use super::handle::Git;
pub use description::Commit;
use listing::{EntryKind, Listing, TreeEntry};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::sys::disk::path::PATH_BYTES_MAX;

/// The mode and content of a path in a commit or in the index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob {
    /// Mode, in git's six digits.
    pub mode: String,
    /// Object id of its content.
    pub oid: String,
}

impl Blob {
    pub(super) fn new(mode: &str, oid: &str) -> Blob {
        Blob { mode: mode.to_owned(), oid: oid.to_owned() }
    }

    /// A regular file with this content.
    pub(super) fn file(oid: &str, is_program: bool) -> Blob {
        Blob::new(if is_program { PROGRAM } else { FILE }, oid)
    }

    /// Returns true for a regular file.
    pub(super) fn is_file(&self) -> bool {
        self.mode != LINK && self.mode != SUBMODULE
    }

    /// Returns true if it has no content.
    pub(super) fn is_empty(&self) -> bool {
        EMPTY_BLOBS.contains(&self.oid.as_str())
    }
}

// Modes, as git-fast-import(1) lists them.
pub(super) const FILE: &str = "100644";
const PROGRAM: &str = "100755";
pub(super) const LINK: &str = "120000";
pub(super) const SUBMODULE: &str = "160000";

/// The id of the empty tree in SHA-1 and SHA-256 (`git hash-object -t tree /dev/null`).
pub(super) const EMPTY_TREES: [&str; 2] = [
    "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
    "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
];

/// The same for the empty file.
const EMPTY_BLOBS: [&str; 2] = [
    "e69de29bb2d1d6434b8b29ae775ad8c2e48c5391",
    "473a0f4c3be8a93681a267e3b1e9a7dcda1185436fe141f7749120a303721813",
];

/// The most content to request from one `git cat-file`, whose output is kept in memory.
const BATCH_BYTES_MAX: u64 = 4 << 20;

impl Git<'_> {
    /// Reads the contents of entries, a few megabytes at a time, and passes each to `take`.
    ///
    /// # Errors
    /// When git cannot read an entry, or `take` fails.
    pub fn contents<'l, E: From<Problem>>(
        &self,
        mut wanted: &[TreeEntry<'l>],
        mut take: impl FnMut(&TreeEntry<'l>, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while !wanted.is_empty() {
            let mut bytes = 0_u64;
            let fits = |entry: &&TreeEntry<'l>| {
                bytes = bytes.saturating_add(entry.size);
                bytes <= BATCH_BYTES_MAX
            };
            // An entry that is larger than a batch is read alone.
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
    pub fn content(&self, entry: TreeEntry<'_>) -> Result<Vec<u8>, Problem> {
        self.content_of(entry.oid)
    }

    /// The content of the object with this id.
    pub fn content_of(&self, oid: &str) -> Result<Vec<u8>, Problem> {
        let mut whole = Vec::new();
        self.read_objects([oid].into_iter(), |_, content| whole = content.to_vec())?;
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

    /// Returns the author of a commit and the first line of its message.
    ///
    /// # Errors
    /// When git cannot read it.
    pub fn author_and_subject(&self, commit: &str) -> Result<(String, String), Problem> {
        if let Some(caption) = description::known_caption(commit) {
            return Ok((caption.author, caption.subject));
        }
        let args = ["log", "-1", "--no-show-signature", "--format=%an%x00%s", commit, "--"];
        let text = self.check(&args)?.text();
        let (author, subject) = text.trim_end().split_once('\0').unwrap_or_default();
        Ok((author.to_owned(), subject.to_owned()))
    }

    /// The last commits up to this one, or of a range, that changed any of these paths, newest first.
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
        args.extend(paths.iter().map(String::as_str).filter(|_| !paths.contains("")));
        let text = self.check(&args)?.text();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.map(|(id, tree)| Commit::new(id, tree)).collect())
    }

    /// The last commit on the branch up to this one that was made no later than a `time`.
    ///
    /// # Errors
    /// When git cannot read them.
    pub fn last_before(
        &self,
        commit: &str,
        time: DateTime<Utc>,
    ) -> Result<Option<String>, Problem> {
        let limit = format!("--min-age={}", time.timestamp());
        let found = self.check(&["rev-list", "-1", "--first-parent", &limit, commit, "--"])?;
        Ok(found.text().lines().next().map(str::to_owned))
    }

    /// The last commit up to this one that wrote a line with a `word` of letters and digits in some `files`.
    pub fn last_to_write(
        &self,
        commit: &str,
        word: &str,
        files: &[String],
    ) -> Result<Option<String>, Problem> {
        let mut args =
            vec!["--literal-pathspecs", "log", "-1", "--no-show-signature", "--no-textconv"];
        args.extend(["--format=%H", "--regexp-ignore-case", "-G", word, commit, "--"]);
        args.extend(files.iter().map(String::as_str));
        Ok(self.check(&args)?.text().lines().next().map(str::to_owned))
    }

    /// Returns true if two commits differ at or below any of `paths`.
    ///
    /// # Errors
    /// When git cannot compare them.
    pub fn differ_in(
        &self,
        first: &str,
        second: &str,
        paths: &BTreeSet<String>,
    ) -> Result<bool, Problem> {
        let mut args = vec!["--literal-pathspecs", "diff-tree", "-r", "--name-only", first, second];
        args.push("--");
        // The empty path means the whole repository, which git compares when given no path.
        args.extend(paths.iter().map(String::as_str).filter(|_| !paths.contains("")));
        Ok(!self.check(&args)?.stdout.is_empty())
    }

    /// Returns the new path of each file that git sees as moved between two commits or trees.
    ///
    /// # Errors
    /// Fails if git cannot compare them.
    pub fn renamed(
        &self,
        first: &str,
        second: &str,
    ) -> Result<BTreeMap<PathBuf, PathBuf>, Problem> {
        let args =
            ["diff-tree", "-r", "-z", "-M", "--diff-filter=R", "--name-status", first, second];
        let text = self.check(&args)?.text();
        let fields: Vec<&str> = text.split('\0').collect();
        Ok(fields.as_chunks().0.iter().map(|&[_, from, to]| (from.into(), to.into())).into_map())
    }

    /// Returns the symbolic links of a listing, each with its target.
    ///
    /// # Errors
    /// Fails if git cannot read them.
    pub fn links(&self, listing: &Listing) -> Result<BTreeMap<String, PathBuf>, Problem> {
        let links = listing.entries().filter(|entry| entry.kind == EntryKind::Link);
        // No file system takes a longer link.
        let links: Vec<_> = links.filter(|link| link.size <= PATH_BYTES_MAX as u64).collect();
        let mut found = BTreeMap::new();
        self.contents::<Problem>(&links, |link, target| {
            found.insert(link.path.to_owned(), OsStr::from_bytes(target).into());
            Ok(())
        })?;
        Ok(found)
    }

    /// Reads objects in one process, and passes each with its id to `take`, in the order of `oids`.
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
        let done = self.check_with_input(&["cat-file", "--batch"], Some(feed))?;
        // The ids come from a tree, so a missing object means damage.
        parse_batch(&done.stdout, take).ok_or_else(|| {
            self.damaged("cat-file", "it did not give every object it was asked for")
        })
    }

    /// The commit with this id, if the repository has it.
    ///
    /// # Errors
    /// When git cannot be run.
    pub fn commit(&self, id: &str) -> Result<Option<Commit>, Problem> {
        let [commit, tree] = [format!("{id}^{{commit}}"), format!("{id}^{{tree}}")];
        let done = self.run(&["rev-parse", &commit, &tree])?;
        let text = done.text();
        match text.lines().collect::<Vec<_>>()[..] {
            [id, tree] if done.ok() => Ok(Some(Commit::new(id, tree))),
            _ => Ok(None),
        }
    }
}

/// Records of `<oid> <type> <size>\n<content>\n`; a missing object is `<oid> missing\n`.
pub fn parse_batch(mut bytes: &[u8], mut take: impl FnMut(&str, &[u8])) -> Option<()> {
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

pub fn is_id(text: &str) -> bool {
    text.len() >= 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::parse_batch;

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
