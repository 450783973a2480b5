//! Tells whether two paths lead to the same file or folder.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};

/// A file or folder, by whatever link or bind mount it is reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// Looks a path up. If it can, it neither triggers an automount nor asks a file server.
    pub fn of(path: &Path) -> Option<FileId> {
        match statx(CWD, path, AtFlags::STATX_DONT_SYNC | AtFlags::NO_AUTOMOUNT, StatxFlags::INO) {
            Ok(found) => {
                let device = makedev(found.stx_dev_major, found.stx_dev_minor);
                Some(FileId { device, inode: found.stx_ino })
            }
            // Linux has statx(2) since 4.11.
            Err(rustix::io::Errno::NOSYS) => {
                path.metadata().ok().map(|meta| FileId { device: meta.dev(), inode: meta.ino() })
            }
            Err(_) => None,
        }
    }
}
