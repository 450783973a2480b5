//! Measures, copies and exchanges whole folders. Nothing here follows a link below a folder.

#![expect(clippy::disallowed_methods, reason = "works on folders that belong to containers")]

use std::collections::{BTreeSet, VecDeque};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;
use std::{fs, io};

use rustix::fs::{
    Access, CWD, IFlags, Mode, OFlags, RenameFlags, ioctl_ficlone, ioctl_getflags, ioctl_setflags,
    open, renameat_with,
};
use rustix::process::{getegid, geteuid};

use super::files::Files;
use super::temp::TempDir;
use super::{flush, mount_table};
use crate::sys::exec::Job;
use crate::sys::threads::mutex::locked;
use crate::sys::{container, env};

/// The unit of `st_blocks`.
pub(super) const BLOCK_BYTES: u64 = 512;

/// The most files that are flushed one by one. For more it is quicker to flush the whole file system,
/// although that may be busy with a download.
pub(super) const ONE_BY_ONE_MAX: usize = 500;

/// The files that keep git and backups out of a folder of copies. The second follows the Cache
/// Directory Tagging Specification.
const MARKS: [(&str, &str); 2] = [
    (".gitignore", "*\n"),
    ("CACHEDIR.TAG", "Signature: 8a477f597d28d172789f06886806bc55\n# Copies of data, by renew.\n"),
];

/// Taken while a folder of copies is made or removed, since the runs of several services share one.
static HOLDERS: Mutex<()> = Mutex::new(());

/// The largest file whose reflink is tried. The writers of a file wait meanwhile.
const PROBE_BYTES_MAX: u64 = 64 << 20;

/// The space that the files of a folder take: without holes, and each hard link once.
///
/// # Errors
/// Fails if a part cannot be read, or has an owner that this user could not give to a copy.
pub fn size(folder: &Path) -> io::Result<u64> {
    sum(folder, Limit::NONE, |_, _| true).map(Option::unwrap_or_default)
}

/// The point at which the measuring of a folder ends.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    pub bytes: u64,
    /// Files, folders and links.
    pub entries: usize,
}

impl Limit {
    pub(super) const NONE: Limit = Limit { bytes: u64::MAX, entries: usize::MAX };
}

/// The [`size`] of a folder; `None` as soon as it is seen to exceed a limit.
///
/// # Errors
/// As [`size`].
pub fn size_within(folder: &Path, limit: Limit) -> io::Result<Option<u64>> {
    sum(folder, limit, |_, _| true)
}

/// Returns true if a file, or all that is not a folder below it, `is_known`. Stops at the first other.
pub fn has_only(path: &Path, is_known: &impl Fn(&Path) -> bool) -> bool {
    if !path.symlink_metadata().is_ok_and(|meta| meta.is_dir()) {
        return is_known(path);
    }
    fs::read_dir(path).is_ok_and(|mut entries| {
        entries.all(|entry| entry.is_ok_and(|entry| has_only(&entry.path(), is_known)))
    })
}

/// The result of a [`search`].
pub struct Found {
    pub paths: Vec<PathBuf>,
    /// False if a part could not be read, or there were too many entries.
    pub is_complete: bool,
}

/// Finds the wanted paths among the first so many entries below a folder, level by level.
pub fn search(folder: &Path, entries_max: usize, is_wanted: impl Fn(&Path) -> bool) -> Found {
    let mut found = Found { paths: Vec::new(), is_complete: true };
    let mut unread = VecDeque::from([folder.to_path_buf()]);
    let mut n_entries = 0;
    while let Some(folder) = unread.pop_front() {
        let listing = if_there(fs::read_dir(folder));
        found.is_complete &= listing.is_ok();
        for entry in listing.into_iter().flatten().flatten() {
            n_entries += 1;
            if n_entries > entries_max {
                return Found { is_complete: false, ..found };
            }
            let Ok(entry) = entry else {
                found.is_complete = false;
                break;
            };
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                unread.push_back(entry.path());
            } else if is_wanted(&entry.path()) {
                found.paths.push(entry.path());
            }
        }
    }
    found
}

/// Returns true for a folder of the host that is seen to have nothing in it.
pub fn is_empty(folder: &Path) -> bool {
    folder.is_absolute()
        && container::sees(folder)
        && fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none())
}

/// The part of [`size`] that a copy takes on a file system with reflinks. btrfs makes none between
/// files that differ in `chattr +C`, and ZFS none of blocks that were just written.
///
/// # Errors
/// As [`size`].
pub fn size_without_reflinks(folder: &Path) -> io::Result<u64> {
    let shares = |path: &Path, bytes: u64| -> rustix::io::Result<bool> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let (from, to) = (open(path, flags, Mode::empty())?, unnamed_in(folder)?);
        Ok(is_nocow(&from) == is_nocow(&to)
            && (bytes > PROBE_BYTES_MAX || ioctl_ficlone(to, from).is_ok()))
    };
    sum(folder, Limit::NONE, |path, meta| meta.is_file() && shares(path, meta.len()) != Ok(true))
        .map(Option::unwrap_or_default)
}

fn is_nocow(file: impl AsFd) -> bool {
    ioctl_getflags(file).is_ok_and(|flags| flags.contains(IFlags::NOCOW))
}

fn unnamed_in(folder: &Path) -> rustix::io::Result<OwnedFd> {
    open(folder, OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)
}

fn sum(
    folder: &Path,
    limit: Limit,
    counts: impl Fn(&Path, &fs::Metadata) -> bool,
) -> io::Result<Option<u64>> {
    let mut n_entries = 0;
    let (mut bytes, mut linked, mut open) = (0, BTreeSet::new(), vec![folder.to_path_buf()]);
    let own = (!geteuid().is_root()).then(|| (geteuid().as_raw(), getegid().as_raw()));
    while let Some(path) = open.pop() {
        // The writers still run, so files come and go.
        let Some(meta) = if_there(path.symlink_metadata())? else { continue };
        if own.is_some_and(|own| own != (meta.uid(), meta.gid())) {
            let why = format!("{} belongs to another user", path.display());
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        if meta.is_dir() {
            for entry in if_there(fs::read_dir(&path))?.into_iter().flatten() {
                open.extend(if_there(entry)?.map(|entry| entry.path()));
                n_entries += 1;
                if n_entries > limit.entries {
                    return Ok(None);
                }
            }
        } else if meta.nlink() > 1 && !linked.insert(meta.ino()) {
            continue;
        }
        if counts(&path, &meta) {
            bytes += meta.blocks() * BLOCK_BYTES;
        }
        if bytes > limit.bytes {
            return Ok(None);
        }
    }
    Ok(Some(bytes))
}

fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Returns true if nothing has this path. One that renew cannot look up may exist.
pub fn is_missing(folder: &Path) -> bool {
    matches!(if_there(folder.symlink_metadata()), Ok(None)) && container::sees(folder)
}

/// The inode of a folder; `None` for anything else, and for one that is reached through a link.
pub fn inode(folder: &Path) -> Option<u64> {
    let meta = folder.symlink_metadata().ok().filter(fs::Metadata::is_dir)?;
    (super::fs::real(folder) == folder).then(|| meta.ino())
}

/// Returns true for a folder of this user's, without a link on its way.
pub fn is_own(folder: &Path) -> bool {
    inode(folder).is_some() && folder.metadata().is_ok_and(|it| it.uid() == env::effective_uid())
}

/// Returns true if `folder` exists without a link on its way, on the file system of `other`.
pub fn is_beside(other: &Path, folder: &Path) -> bool {
    inode(folder).is_some() && device(folder) == device(other)
}

/// The file system of a path.
pub fn device(path: &Path) -> Option<u64> {
    path.metadata().map(|meta| meta.dev()).ok()
}

/// Finds a mount point or a subvolume at a folder, or a mount point below it.
pub fn mount_point_in(folder: &Path) -> Option<PathBuf> {
    if folder.parent().is_none_or(|parent| device(parent) != device(folder)) {
        return Some(folder.to_path_buf());
    }
    mount_table::own().into_iter().map(|it| it.place).find(|it| it.starts_with(folder))
}

/// Returns true if files in a folder can share their blocks. Asks with files that have no name.
///
/// # Errors
/// Fails if the folder cannot be written.
pub fn has_reflinks(folder: &Path) -> io::Result<bool> {
    match unnamed_in(folder).and_then(|from| Ok((from, unnamed_in(folder)?))) {
        Ok((from, to)) => Ok(ioctl_ficlone(to, from).is_ok()),
        Err(rustix::io::Errno::OPNOTSUPP) => Ok(false),
        Err(cause) => Err(cause.into()),
    }
}

/// Makes the empty folder `copy` and the one that holds it, which is closed to other users, git and
/// backups. Fails on a file system that could not exchange it later.
pub fn make_place_for(copy: &Path) -> io::Result<()> {
    let _alone = locked(&HOLDERS);
    make_holder(copy.parent().unwrap_or(copy))?;
    fs::create_dir(copy)?;
    Files::OWN.set_mode(copy, 0o700)?;
    exchange_in(copy)
}

fn make_holder(holder: &Path) -> io::Result<()> {
    Files::OWN.create_dirs(holder)?;
    if !is_own(holder) {
        return Err(io::Error::other(format!("{} is not a folder of renew's", holder.display())));
    }
    Files::OWN.set_mode(holder, 0o700)?;
    for (name, text) in MARKS {
        let (mark, text) = (holder.join(name), text.as_bytes());
        if !Files::OWN.read(&mark, text.len() as u64).is_ok_and(|content| content == text) {
            Files::OWN.write(&mark, text)?;
        }
    }
    // If a power cut emptied the marks, git would list the copies, and `git clean` would remove them.
    flush::paths(Files::OWN, holder, &MARKS.map(|(name, _)| Path::new(name)))
}

/// Renames a copy into another folder of copies, which is made if need be, and flushes that. Replaces
/// nothing, and leaves no folder of copies empty.
pub fn move_copy(from: &Path, to: &Path) -> io::Result<()> {
    let (Some(old), Some(new)) = (from.parent(), to.parent()) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    if inode(from).is_none() {
        return Err(io::Error::other("it is no folder, or lies behind a link"));
    }
    let _alone = locked(&HOLDERS);
    make_holder(new)?;
    if let Err(cause) = renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        remove_holder_if_empty(new)?;
        return Err(cause.into());
    }
    new.ancestors().take(2).chain([old]).try_for_each(|folder| Files::OWN.sync_dir(folder))?;
    remove_holder_if_empty(old)
}

/// Returns true if renew can write in `other`, and a rename from `one` would stay within one mount.
/// Writes nothing.
pub fn may_rename_between(one: &Path, other: &Path) -> bool {
    device(one) == device(other)
        && rustix::fs::access(other, Access::WRITE_OK).is_ok()
        && mount_table::is_same_mount(one, other)
}

/// Returns true for a folder such as `/tmp`, in which everybody may write and old files are cleared away.
pub fn is_public(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|meta| meta.mode() & 0o1002 == 0o1002)
}

/// Fails if the file system of a folder cannot exchange two folders. Leaves nothing in it.
pub fn try_exchange(folder: &Path) -> io::Result<()> {
    exchange_in(TempDir::create_in(folder)?.path())
}

/// Returns true if what lies in one folder can be exchanged with what lies in the other. Leaves nothing
/// in them.
pub fn can_exchange_between(one: &Path, other: &Path) -> bool {
    let probe = || exchange(TempDir::create_in(one)?.path(), TempDir::create_in(other)?.path());
    device(one) == device(other) && probe().is_ok()
}

/// Returns true if a folder lies on ext4 or XFS, which need no such probe (statfs(2)).
pub fn is_known_to_exchange(folder: &Path) -> bool {
    rustix::fs::statfs(folder).is_ok_and(|disk| matches!(disk.f_type, 0xEF53 | 0x5846_5342))
}

fn exchange_in(empty: &Path) -> io::Result<()> {
    let probe = ["one", "other"].map(|name| empty.join(name));
    probe.iter().try_for_each(fs::create_dir)?;
    exchange(&probe[0], &probe[1]).map_err(|cause| {
        let why = format!("its file system cannot exchange two folders: {cause}");
        io::Error::new(io::ErrorKind::Unsupported, why)
    })?;
    probe.iter().try_for_each(fs::remove_dir)
}

/// Gives the empty folder `copy` the `chattr +C` of `folder`, which `cp` does not carry over.
pub fn inherit_nocow(folder: &Path, copy: &Path) -> io::Result<()> {
    let (wanted, copy) = (is_nocow(fs::File::open(folder)?), fs::File::open(copy)?);
    if is_nocow(&copy) != wanted {
        ioctl_setflags(&copy, ioctl_getflags(&copy)? ^ IFlags::NOCOW)?;
    }
    Ok(())
}

/// The same jobs as for a copy, on a file in the empty folder `probe`.
pub fn probe_jobs(probe: &Path, deadline: Duration) -> io::Result<[Job; 2]> {
    let [from, to] = ["from", "to"].map(|name| probe.join(name));
    [&from, &to].into_iter().try_for_each(fs::create_dir)?;
    fs::write(from.join("file"), b"trial")?;
    // A real file system may take long to write.
    Ok([copy_job(&from, &to, deadline), flush_all_job("/proc".as_ref(), deadline)])
}

/// The job that fills the empty folder `copy`.
pub fn copy_job(folder: &Path, copy: &Path, deadline: Duration) -> Job {
    // With `--archive` alone, a lost attribute would be no error.
    let options =
        ["--archive", "--preserve=xattr", "--reflink=auto", "--no-target-directory", "--"];
    tool("cp", deadline).args(options).args([folder, copy])
}

/// The job that writes a finished `copy` to the disk.
pub fn flush_job(copy: &Path, deadline: Duration) -> Job {
    let Ok(Some(paths)) = flush::below(copy, ONE_BY_ONE_MAX) else {
        return flush_all_job(copy, deadline);
    };
    // The copy lies in a folder of renew's, which may be new as well.
    tool("sync", deadline).arg("--").args(paths).args(copy.ancestors().skip(1).take(2))
}

fn flush_all_job(place: &Path, deadline: Duration) -> Job {
    tool("sync", deadline).arg("--file-system").arg(place)
}

fn tool(program: &str, deadline: Duration) -> Job {
    Job::new(program, deadline).env("PATH", env::search_path()).env("LC_ALL", "C")
}

/// Copies a small folder of renew's with its modes and owners, and flushes the copy. Sockets are left out.
pub fn copy_durably(from: &Path, to: &Path) -> io::Result<()> {
    let (files, meta) = (Files::OWN, from.symlink_metadata()?);
    if meta.is_symlink() {
        return files.link(&from.read_link()?, to);
    } else if meta.is_file() {
        files.copy_to_own(from, to)?;
    } else if meta.is_dir() {
        files.create_private_dirs(to)?;
        files.drop_default_acl(to);
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy_durably(&from.join(&name), &to.join(&name))?;
        }
    } else {
        return Ok(());
    }
    let copy = fs::File::open(to)?;
    if geteuid().is_root() {
        files.set_owner(to, meta.uid(), meta.gid())?;
    }
    copy.set_permissions(meta.permissions())?;
    copy.sync_all()
}

/// Gives each of two folders the place of the other, in one step.
pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

/// Removes a copy if it is there, and the folder that holds it if that has no other.
pub fn remove_copy(copy: &Path) -> io::Result<()> {
    let holder = copy.parent().unwrap_or(copy);
    if inode(holder).is_none() {
        return Ok(());
    }
    if_there(Files::OWN.remove_all(copy))?;
    let _alone = locked(&HOLDERS);
    remove_holder_if_empty(holder)
}

fn remove_holder_if_empty(holder: &Path) -> io::Result<()> {
    let marks = MARKS.map(|(name, _)| holder.join(name));
    if if_there(Files::OWN.list(holder))?.is_some_and(|all| all.iter().all(|it| marks.contains(it)))
    {
        marks.iter().try_for_each(|mark| if_there(Files::OWN.remove(mark)).map(drop))?;
        Files::OWN.remove_dir(holder)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::{Limit, inode, make_place_for, mount_point_in, remove_copy, size, size_within};

    #[test]
    fn holes_links_and_what_they_lead_to_take_no_space() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        fs::create_dir(&data).unwrap();
        for file in [data.join("file"), dir.path().join("outside")] {
            fs::write(file, vec![1; 1 << 20]).unwrap();
        }
        fs::hard_link(data.join("file"), data.join("twin")).unwrap();
        symlink(dir.path(), data.join("link")).unwrap();
        fs::File::create(data.join("hole")).unwrap().set_len(1 << 30).unwrap();
        assert_eq!(size(&data).unwrap() >> 20, 1);
        let fits = |bytes, entries| size_within(&data, Limit { bytes, entries }).unwrap().is_some();
        assert_eq!([fits(2 << 20, 4), fits(2 << 20, 3), fits(1 << 19, 4)], [true, false, false]);
        assert_eq!((mount_point_in(&data), inode(&data.join("link/data"))), (None, None));
        assert!(mount_point_in("/proc".as_ref()).is_some());
    }

    #[test]
    fn a_link_in_place_of_the_holder_is_neither_filled_nor_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        fs::create_dir_all(root.join("victim/old")).unwrap();
        symlink(root.join("victim"), root.join("holder")).unwrap();
        assert!(make_place_for(&root.join("holder/new")).is_err());
        remove_copy(&root.join("holder/old")).unwrap();
        assert_eq!(fs::read_dir(root.join("victim")).unwrap().count(), 1);

        make_place_for(&root.join("own/copy")).unwrap();
        remove_copy(&root.join("own/copy")).unwrap();
        assert!(!root.join("own").exists());
    }
}
