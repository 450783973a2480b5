//! Makes single entries of a copy equal to their originals: content, holes, owner, mode, time, extended
//! attributes and links.
//!
//! A container can put a link in the place of any part of the data at any time, so the originals are
//! opened through `Beneath`. Nobody else can write to the copy.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{
    DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown, lchown, symlink,
};
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, SeekFrom, Timespec, Timestamps, UTIME_OMIT, XattrFlags,
    fgetxattr, flistxattr, fremovexattr, fsetxattr, ioctl_ficlone, mknodat, seek, utimensat,
};
use rustix::io::Errno;

use super::listing::{Listing, Stamp, go_on};
use crate::sys::disk::beneath::Beneath;
use crate::sys::threads::cancel::Cancel;

/// The most that is read at once. Two of these fit into the cache of a processor.
pub(super) const CHUNK_BYTES: usize = 256 << 10;
/// The least that is written where a file differs. A database changes a few pages all over its files.
const PAGE_BYTES: usize = 4 << 10;
/// The longest list and the longest value of extended attributes (xattr(7)).
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// The copying of one round.
pub(super) struct Transfer<'a> {
    data: Beneath,
    copy: &'a Path,
    /// The first name of each file that has several, by its inode.
    first_names: BTreeMap<u64, &'a Path>,
    buffers: [Vec<u8>; 2],
    cancel: &'a Cancel,
}

impl<'a> Transfer<'a> {
    pub fn new(
        data: &Path,
        copy: &'a Path,
        listing: &'a Listing,
        cancel: &'a Cancel,
    ) -> io::Result<Transfer<'a>> {
        let mut first_names = BTreeMap::new();
        for (path, stamp) in listing.stamps.iter().filter(|(_, it)| it.n_links > 1 && it.is_file())
        {
            first_names.entry(stamp.inode).or_insert(path.as_path());
        }
        let buffers = [vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]];
        Ok(Transfer { data: Beneath::at(data)?, copy, first_names, buffers, cancel })
    }

    /// Makes a folder, unless it is the copy itself.
    pub fn make_folder(&self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() {
            return Ok(());
        }
        fs::DirBuilder::new().mode(0o700).create(self.copy.join(path))
    }

    /// Returns true for a small file whose content is that of its copy. Most that are looked at again
    /// are, and this takes a third of the system calls of `entry`.
    pub fn is_still_equal(&mut self, path: &Path, stamp: &Stamp) -> bool {
        let len = usize::try_from(stamp.len).unwrap_or(usize::MAX);
        if !stamp.is_file() || stamp.n_links > 1 || len > CHUNK_BYTES || self.cancel.is_set() {
            return false;
        }
        let files = [self.data.open(path), File::open(self.copy.join(path))];
        let mut pairs = files.iter().zip(&mut self.buffers);
        pairs.all(|(file, to)| {
            file.as_ref().is_ok_and(|it| it.read_exact_at(&mut to[..len], 0).is_ok())
        }) && self.buffers[0][..len] == self.buffers[1][..len]
    }

    /// Brings an entry up to date. Returns true if that changed the content of a file.
    pub fn entry(&mut self, path: &Path, stamp: &Stamp) -> io::Result<bool> {
        go_on(self.cancel)?;
        let (target, mut has_differed) = (self.copy.join(path), false);
        if let Some(first) = self.first_names.get(&stamp.inode).filter(|first| **first != path) {
            return link(&self.copy.join(first), &target);
        }
        match stamp.kind() {
            FileType::RegularFile => {
                let (from, to) = (self.original(path, stamp)?, writable(&target, stamp)?);
                has_differed = self.content(&from, &to)?;
                self.attributes(&from, &to, stamp)?;
            }
            FileType::Directory => {
                let from = self.original(path, stamp)?;
                self.attributes(&from, &File::open(&target)?, stamp)?;
            }
            FileType::Symlink => {
                remove(&target)?;
                symlink(self.data.read_link(path)?, &target)?;
                lchown(&target, Some(stamp.owner.0), Some(stamp.owner.1))?;
            }
            node => {
                remove(&target)?;
                mknodat(CWD, &target, node, Mode::empty(), stamp.device)?;
                lchown(&target, Some(stamp.owner.0), Some(stamp.owner.1))?;
                fs::set_permissions(&target, Permissions::from_mode(stamp.mode))?;
            }
        }
        let (tv_sec, nanoseconds) = stamp.modified;
        let times = Timestamps {
            last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
            last_modification: Timespec { tv_sec, tv_nsec: nanoseconds as _ },
        };
        utimensat(CWD, &target, &times, AtFlags::SYMLINK_NOFOLLOW)?;
        Ok(has_differed)
    }

    /// Opens the file or folder that was listed with this `stamp`.
    fn original(&mut self, path: &Path, stamp: &Stamp) -> io::Result<File> {
        let file = self.data.open(path)?;
        let is_listed = Stamp::of(&file.metadata()?).is_same(stamp);
        if is_listed { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    /// Writes the pages that differ, and returns true if there were any.
    fn content(&mut self, from: &File, to: &File) -> io::Result<bool> {
        let (len, old_len) = (from.metadata()?.len(), to.metadata()?.len());
        if old_len == 0 && len > 0 && ioctl_ficlone(to, from).is_ok() {
            return Ok(true);
        }
        let (mut has_differed, mut at) = (len != old_len, 0);
        if has_differed {
            to.set_len(len)?;
        }
        while let Some(extent) = next_extent([from, to], at..len)? {
            for start in extent.clone().step_by(CHUNK_BYTES) {
                go_on(self.cancel)?;
                let size = usize::try_from(extent.end - start).unwrap_or(CHUNK_BYTES);
                let [new, old] = self.buffers.each_mut().map(|it| &mut it[..size.min(CHUNK_BYTES)]);
                from.read_exact_at(new, start)?;
                if start >= old_len {
                    to.write_all_at(new, start)?;
                    continue;
                }
                to.read_exact_at(old, start)?;
                if new != old {
                    has_differed = true;
                    write_pages(to, start, new, old)?;
                }
            }
            at = extent.end;
        }
        Ok(has_differed)
    }

    /// A new owner drops capabilities and the set-id bits, so it comes first.
    fn attributes(&mut self, from: &File, to: &File, stamp: &Stamp) -> io::Result<()> {
        fchown(to, Some(stamp.owner.0), Some(stamp.owner.1))?;
        let value = &mut self.buffers[0][..ATTRIBUTE_BYTES_MAX];
        let [wanted, present] = [attribute_names(from, value)?, attribute_names(to, value)?];
        // A new file inherits the access list of its folder. Its label for SELinux cannot be removed.
        for name in present.iter().filter(|it| !wanted.contains(it) && *it != b"security.selinux") {
            fremovexattr(to, name.as_slice())?;
        }
        for name in &wanted {
            let len = match fgetxattr(from, name.as_slice(), &mut *value) {
                Err(Errno::NODATA) => Err(Errno::NOENT),
                found => found,
            }?;
            fsetxattr(to, name.as_slice(), &value[..len], XattrFlags::empty())?;
        }
        to.set_permissions(Permissions::from_mode(stamp.mode))
    }
}

/// Removes whatever is at a path of the copy.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(meta) if meta.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(cause) => Err(cause),
    }
}

/// Opens or makes a file of the copy. Without root, a read-only one has to be made writable first.
fn writable(path: &Path, stamp: &Stamp) -> io::Result<File> {
    if stamp.mode & 0o200 == 0 && path.exists() {
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
    }
    File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(path)
}

/// Makes `path` another name of the file `first`. Returns true if it was none.
fn link(first: &Path, path: &Path) -> io::Result<bool> {
    let inode = first.symlink_metadata()?.ino();
    if path.symlink_metadata().is_ok_and(|meta| meta.ino() == inode) {
        return Ok(false);
    }
    remove(path).and_then(|()| fs::hard_link(first, path)).map(|()| true)
}

/// The first part of a range in which either file has data, and not a hole.
fn next_extent(files: [&File; 2], within: Range<u64>) -> io::Result<Option<Range<u64>>> {
    let find = |whence| {
        let found = files.map(|file| seek(file, whence));
        // `ENXIO` means that there is nothing from there on (lseek(2)).
        found.into_iter().filter(|it| *it != Err(Errno::NXIO)).collect::<Result<Vec<u64>, _>>()
    };
    let start = find(SeekFrom::Data(within.start))?.into_iter().min();
    let Some(start) = start.filter(|start| within.contains(start)) else { return Ok(None) };
    let end = find(SeekFrom::Hole(start))?.into_iter().max().unwrap_or_default();
    Ok(Some(start..end.clamp(start + 1, within.end)))
}

/// Writes the runs of pages in which the `new` content differs from the `old`, which lies at `offset`.
fn write_pages(to: &File, mut offset: u64, mut new: &[u8], old: &[u8]) -> io::Result<()> {
    let pages = new.chunks(PAGE_BYTES).zip(old.chunks(PAGE_BYTES));
    let differing = Vec::from_iter(pages.map(|(new, old)| new != old));
    for run in differing.chunk_by(PartialEq::eq) {
        let (pages, rest) = new.split_at(new.len().min(run.len() * PAGE_BYTES));
        if run[0] {
            to.write_all_at(pages, offset)?;
        }
        (offset, new) = (offset + pages.len() as u64, rest);
    }
    Ok(())
}

fn attribute_names(file: &File, space: &mut [u8]) -> io::Result<Vec<Vec<u8>>> {
    let len = match flistxattr(file, &mut *space) {
        Err(Errno::NOTSUP) => 0,
        listed => listed?,
    };
    let names = space[..len].split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(<[u8]>::to_vec).collect())
}
