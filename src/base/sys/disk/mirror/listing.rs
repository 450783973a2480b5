//! Lists a folder with the stamps by which a change of its entries shows. Follows no link.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use rustix::fs::FileType;
use rustix::io::Errno;

use crate::sys::disk::folders::{BLOCK_BYTES, Limit};
use crate::sys::threads::cancel::Cancel;

/// All that is in a folder.
pub(super) struct Listing {
    /// The entries by their paths below it. The folder itself has the empty path.
    pub stamps: BTreeMap<PathBuf, Stamp>,
    /// The space that they take: without holes, and each hard link once.
    pub bytes: u64,
}

/// What stat(2) says of an entry, apart from what changes without a write.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Stamp {
    pub inode: u64,
    pub mode: u32,
    pub owner: (u32, u32),
    pub n_links: u64,
    pub len: u64,
    /// The number of a device node.
    pub device: u64,
    /// `st_mtime`, in seconds and nanoseconds.
    pub modified: (i64, i64),
    /// `st_ctime`, which no program can set.
    pub changed: SystemTime,
}

impl Stamp {
    pub fn of(meta: &fs::Metadata) -> Stamp {
        let seconds = Duration::from_secs(meta.ctime().try_into().unwrap_or_default());
        let nanoseconds = Duration::from_nanos(meta.ctime_nsec().try_into().unwrap_or_default());
        Stamp {
            inode: meta.ino(),
            mode: meta.mode(),
            owner: (meta.uid(), meta.gid()),
            n_links: meta.nlink(),
            len: meta.len(),
            device: meta.rdev(),
            modified: (meta.mtime(), meta.mtime_nsec()),
            changed: SystemTime::UNIX_EPOCH + seconds + nanoseconds,
        }
    }

    pub fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }

    pub fn is_file(&self) -> bool {
        self.kind() == FileType::RegularFile
    }

    pub fn is_folder(&self) -> bool {
        self.kind() == FileType::Directory
    }

    /// Returns true if both are of one file, at whatever times.
    pub fn is_same(&self, other: &Stamp) -> bool {
        self.inode == other.inode && self.kind() == other.kind()
    }
}

/// Lists a folder. The stamp of each folder is taken before its entries are read.
///
/// # Errors
/// Fails if it exceeds the `limit` or cannot be read, and on cancellation.
pub(super) fn list(top: &Path, limit: Limit, cancel: &Cancel) -> io::Result<Listing> {
    let stamps = [(PathBuf::new(), Stamp::of(&top.symlink_metadata()?))].into();
    let (mut listing, mut linked) = (Listing { stamps, bytes: 0 }, BTreeSet::new());
    let mut unread = vec![PathBuf::new()];
    while let Some(folder) = unread.pop() {
        go_on(cancel)?;
        for entry in unless_gone(fs::read_dir(top.join(&folder)))?.into_iter().flatten() {
            let found = entry.and_then(|entry| Ok((entry.file_name(), entry.metadata()?)));
            let Some((name, meta)) = unless_gone(found)? else { continue };
            let path = folder.join(name);
            unread.extend(meta.is_dir().then(|| path.clone()));
            if meta.nlink() == 1 || linked.insert(meta.ino()) {
                listing.bytes += meta.blocks() * BLOCK_BYTES;
            }
            listing.stamps.insert(path, Stamp::of(&meta));
            if listing.stamps.len() > limit.entries || listing.bytes > limit.bytes {
                return Err(io::Error::other(format!("{} has grown too much", top.display())));
            }
        }
    }
    Ok(listing)
}

/// Fails once the work is cancelled.
pub(super) fn go_on(cancel: &Cancel) -> io::Result<()> {
    if cancel.is_set() { Err(io::Error::other("the copy was given up")) } else { Ok(()) }
}

/// Returns true for the error of a file that was removed, replaced or cut short while it was read.
pub(super) fn is_gone(cause: &io::Error) -> bool {
    matches!(cause.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
        || matches!(Errno::from_io_error(cause), Some(Errno::NOTDIR | Errno::LOOP | Errno::NXIO))
}

fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(cause) if is_gone(&cause) => Ok(None),
        other => other.map(Some),
    }
}

/// Returns true for ext4, XFS, btrfs and F2FS (statfs(2)), where the first write to a mapped page after
/// a flush changes the times of its file. On tmpfs, for one, it never does.
pub(super) fn has_reliable_times(folder: &Path) -> bool {
    const MAGIC: [u32; 4] = [0xEF53, 0x5846_5342, 0x9123_683E, 0xF2F5_2010];
    // The field is signed, and its width depends on the processor.
    rustix::fs::statfs(folder).is_ok_and(|disk| MAGIC.contains(&(disk.f_type as u32)))
}
