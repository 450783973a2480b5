//! Computes the object ids of files in the working tree. Writes nothing.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::git::handle::Git;
use crate::git::objects::object_format::ObjectFormat;
use crate::git::objects::{Blob, FILE, LINK};
use renew_base::problem::Problem;
use renew_base::problem::foreign::git::GitMessage;
use renew_base::sys::disk::files::Need;
use renew_base::sys::disk::fs::Stamp;

/// A larger file is left to git, which streams it.
const SMALL_BYTES: u64 = 1 << 20;

/// Hashing with or without the line-ending conversion and filters of git attributes.
#[derive(Debug, Clone, Copy)]
enum HashMode {
    Filtered,
    Raw,
}

/// The hash of a file or link in the working tree.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(in crate::git) struct DiskHash {
    /// Object id of its content.
    pub(in crate::git) oid: String,
    /// The file's stamp from before it was read; `None` if it had only just been written.
    #[serde(skip)]
    stamp: Option<Stamp>,
}

impl DiskHash {
    /// Returns true if the file has not been written since it was hashed.
    pub(super) fn is_current(&self, path: &Path) -> bool {
        self.stamp.as_ref().is_some_and(|stamp| Stamp::of(path) == *stamp)
    }
}

/// Returns true if each path in the working tree has the given object id. Reads the files, not the
/// index, which can be set to ignore an edit.
///
/// # Errors
/// When git cannot read them.
pub fn matches(git: &Git<'_>, expected: &BTreeMap<&str, &str>) -> Result<bool, Problem> {
    let mut blobs = Vec::new();
    for (path, oid) in expected {
        let mode = if git.top.join(path).is_symlink() { LINK } else { FILE };
        blobs.push(Blob::new(mode, oid));
    }
    let wanted: Vec<(&OsStr, &Blob)> = expected.keys().map(OsStr::new).zip(&blobs).collect();
    let found = hash_paths(git, &wanted)?;
    Ok(wanted.iter().all(|(name, blob)| found.get(name).is_some_and(|file| file.oid == blob.oid)))
}

/// Hashes readable files and links of the working tree, and skips the rest. A file whose bytes equal
/// its expected blob gets that blob's id, even if git would store it with other line endings.
pub(super) fn hash_paths<'p>(
    git: &Git<'_>,
    wanted: &[(&'p OsStr, &Blob)],
) -> Result<BTreeMap<&'p OsStr, DiskHash>, Problem> {
    let (mut files, mut links) = (Vec::new(), Vec::new());
    let names = wanted.iter().map(|(name, _)| *name).collect();
    let unreadable = git.files().denied(&git.top, names, Need::Read);
    for (name, expected) in wanted.iter().filter(|(name, _)| !unreadable.contains(name)) {
        let path = git.top.join(name);
        match path.symlink_metadata() {
            Ok(meta) if meta.is_file() => {
                files.push((*name, *expected, Stamp::unless_racy(&path)));
            }
            Ok(meta) if meta.is_symlink() => links.push((*name, *expected)),
            Ok(_) | Err(_) => {}
        }
    }
    let (mut found, mut others) = (BTreeMap::new(), Vec::new());
    for (name, expected, stamp) in files {
        match raw_id(git, name, expected) {
            Some(oid) if oid == expected.oid => _ = found.insert(name, DiskHash { oid, stamp }),
            raw => others.push(Unhashed { name, expected, stamp, is_raw_unequal: raw.is_some() }),
        }
    }
    found.extend(hash_regular_files(git, others)?);
    add_links(git, &links, &mut found)?;
    Ok(found)
}

/// The id that a small regular file has as it is, unconverted, in the object format of another blob. It
/// takes no process. Git refuses to fetch either half of a SHA-1 collision, so an equal id is proof.
pub(super) fn raw_id(git: &Git<'_>, name: &OsStr, like: &Blob) -> Option<String> {
    let path = git.top.join(name);
    path.symlink_metadata().ok().filter(fs::Metadata::is_file)?;
    let content = git.files().read(&path, SMALL_BYTES).ok()?;
    Some(ObjectFormat::of_id(&like.oid).blob_id(&content))
}

/// A regular file that git has to hash.
struct Unhashed<'p, 'b> {
    name: &'p OsStr,
    expected: &'b Blob,
    stamp: Option<Stamp>,
    is_raw_unequal: bool,
}

/// Lets git hash files, as it would store them.
fn hash_regular_files<'p>(
    git: &Git<'_>,
    files: Vec<Unhashed<'p, '_>>,
) -> Result<BTreeMap<&'p OsStr, DiskHash>, Problem> {
    let names: Vec<&OsStr> = files.iter().map(|file| file.name).collect();
    let filtered = match hash_files(git, &names, HashMode::Filtered) {
        // Hash the raw bytes: the file never went through the failing filter, or its id is
        // unknowable.
        Err(problem) if GitMessage::CleanFailed.is_in(&problem.message) => {
            hash_files(git, &names, HashMode::Raw)?
        }
        hashed => hashed?,
    };
    let (mut hashes, mut other) = (BTreeMap::new(), Vec::new());
    for (Unhashed { name, expected, stamp, is_raw_unequal }, oid) in files.into_iter().zip(filtered)
    {
        if oid != expected.oid && !is_raw_unequal {
            other.push((name, expected));
        }
        hashes.insert(name, DiskHash { oid, stamp });
    }
    let names: Vec<&OsStr> = other.iter().map(|(name, _)| *name).collect();
    let raw = hash_files(git, &names, HashMode::Raw)?;
    for ((name, expected), oid) in other.iter().zip(raw) {
        if let Some(found) = hashes.get_mut(name).filter(|_| oid == expected.oid) {
            found.oid = oid;
        }
    }
    Ok(hashes)
}

/// The object ids of files, in the order of their names.
fn hash_files(git: &Git<'_>, names: &[&OsStr], hashed: HashMode) -> Result<Vec<String>, Problem> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let args: &[&str] = match hashed {
        HashMode::Filtered => &["hash-object", "--stdin-paths"],
        HashMode::Raw => &["hash-object", "--stdin-paths", "--no-filters"],
    };
    let feed = names.iter().flat_map(|name| quoted_line(name.as_bytes())).collect();
    let text = git.check_with_input(args, Some(feed))?.text();
    Ok(text.lines().map(str::to_owned).collect())
}

/// Hashes links, whose blob is their target text. All links that match share one process.
fn add_links<'p>(
    git: &Git<'_>,
    links: &[(&'p OsStr, &Blob)],
    into: &mut BTreeMap<&'p OsStr, DiskHash>,
) -> Result<(), Problem> {
    let expected = links.iter().filter(|(_, blob)| blob.mode == LINK);
    let mut known: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    git.read_objects(expected.map(|(_, blob)| blob.oid.as_str()), |oid, text| {
        known.insert(oid.to_owned(), text.to_vec());
    })?;
    for (name, blob) in links {
        let Ok(leads_to) = fs::read_link(git.top.join(name)) else { continue };
        let text = leads_to.as_os_str().as_bytes();
        let oid = if blob.mode == LINK && known.get(&blob.oid).is_some_and(|k| k == text) {
            blob.oid.clone()
        } else {
            let done = git.check_with_input(&["hash-object", "--stdin"], Some(text.to_vec()))?;
            done.text().trim().to_owned()
        };
        into.insert(name, DiskHash { oid, stamp: None });
    }
    Ok(())
}

/// A name as `git hash-object --stdin-paths` reads it: in C quotes, so that every byte may occur.
fn quoted_line(name: &[u8]) -> Vec<u8> {
    let mut line = vec![b'"'];
    for byte in name {
        match byte {
            b'\n' => line.extend_from_slice(b"\\n"),
            b'"' | b'\\' => line.extend_from_slice(&[b'\\', *byte]),
            _ => line.push(*byte),
        }
    }
    line.extend_from_slice(b"\"\n");
    line
}

#[cfg(test)]
mod tests {
    use super::quoted_line;

    #[test]
    fn names_are_quoted_for_git() {
        let cases = [("a b", "\"a b\"\n"), ("a\"\\", "\"a\\\"\\\\\"\n"), ("a\nb", "\"a\\nb\"\n")];
        for (name, expected) in cases {
            assert_eq!(quoted_line(name.as_bytes()), expected.as_bytes());
        }
    }
}
