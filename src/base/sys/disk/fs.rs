//! Files: atomic replacement, bounded reads and identity stamps.

#![expect(clippy::disallowed_methods, reason = "the replacement of these calls")]

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use chrono::TimeDelta;
use rustix::fs::{Mode, OFlags};

use crate::sys::disk::path::{PATH_BYTES_MAX, is_yaml};
use crate::sys::time::clock::{Clock, SystemClock};
use crate::text::decode::{utf8_text, yaml_text};

/// Precedes the process id in every temporary name. Service names, and so the names of permanent
/// files, cannot contain it.
pub(super) const PID_MARK: char = '~';

/// Replaces `path` with `content`, mode 0600: temporary file in the same directory, fsync, rename,
/// fsync of the directory. A crash at any instant leaves the old or the new content, never a mix.
///
/// # Errors
/// The first failure of any of these steps. Whole content is then still in place: the old one,
/// unless only the fsync of the directory failed.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let dir = path.parent().ok_or_else(|| io::Error::other("a file needs a parent directory"))?;
    let mut temp = path.as_os_str().to_owned();
    // Two threads may write the same file at once: the last one wins, and both are whole.
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    temp.push(format!("{PID_MARK}{}-{count}", std::process::id()));
    let temp = PathBuf::from(temp);
    // A leftover of a dead process with our pid is ours to take.
    let _ = fs::remove_file(&temp);
    let written = (|| {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&temp, path)?;
        File::open(dir)?.sync_all()
    })();
    if written.is_err() {
        let _ = fs::remove_file(&temp);
    }
    written
}

/// Reads a regular file of at most `limit` bytes.
///
/// # Errors
/// Anything that is not a regular file, is larger than `limit` bytes, or cannot be read.
pub fn read_bounded(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    read_handle(&handle_of(path)?, path, limit)
}

/// Like [`read_bounded`], as text. Returns an empty text on any error.
pub fn text_or_empty(path: &Path, limit: u64) -> String {
    text_of(path, &read_bounded(path, limit).unwrap_or_default())
}

/// Decodes the `content` of a file, which is YAML if its name says so.
pub fn text_of(path: &Path, content: &[u8]) -> String {
    if is_yaml(path) { yaml_text(content) } else { utf8_text(content) }.into_owned()
}

/// The entries of a `folder` below `root`, as paths from there. Those that are no text are left out.
pub fn paths_in(root: &Path, folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root.join(folder)).into_iter().flatten().flatten();
    let paths = entries.map(|entry| Path::new(folder).join(entry.file_name()));
    paths.filter_map(|path| path.to_str().map(str::to_owned)).collect()
}

/// Reads the last so many `bytes` of a regular file.
pub(super) fn read_end(path: &Path, bytes: u64) -> io::Result<Vec<u8>> {
    let mut file = open_regular(&handle_of(path)?, path)?;
    let start = file.metadata()?.len().saturating_sub(bytes);
    file.seek(SeekFrom::Start(start))?;
    let mut content = Vec::new();
    file.take(bytes).read_to_end(&mut content)?;
    Ok(content)
}

/// Checks that [`read_bounded`] would read a file, without opening it.
///
/// # Errors
/// [`io::ErrorKind::Other`] if the file is not regular or too large; otherwise the system's error.
pub fn check_regular(path: &Path, limit: u64) -> io::Result<()> {
    let handle = handle_of(path)?;
    check_kind(&handle)?;
    check_size(handle.metadata()?.len(), limit)
}

/// Names a file without opening it (open(2), `O_PATH`).
fn handle_of(path: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// As [`read_bounded`], of the file at `path` that an `O_PATH` handle names already.
pub(super) fn read_handle(handle: &File, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = open_regular(handle, path)?;
    // Most files fit, which spares the small reads of a growing buffer.
    let mut content = Vec::with_capacity(1024);
    file.take(limit + 1).read_to_end(&mut content)?;
    check_size(content.len() as u64, limit)?;
    Ok(content)
}

/// Reads a file that renew wrote into a folder of its own, whatever its size.
///
/// # Errors
/// Fails if it cannot be read, or is a link.
pub fn read_own(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    open_plain(OpenOptions::new().read(true), path)?.read_to_end(&mut content)?;
    Ok(content)
}

/// Opens a file without blocking, and without following a link at the end of its path.
pub(super) fn open_plain(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    options.custom_flags(flags(OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY)).open(path)
}

fn flags(flags: OFlags) -> i32 {
    flags.bits().cast_signed()
}

/// The magic numbers (statfs(2)) of the kernel's virtual file systems, where a read may block for
/// ever or have effects: proc, sysfs, debugfs, tracefs, securityfs, configfs, pstore, cgroup,
/// cgroup2.
const VIRTUAL_FILE_SYSTEMS: [u64; 9] = [
    0x9fa0,
    0x6265_6572,
    0x6462_6720,
    0x7472_6163,
    0x7363_6673,
    0x6265_6570,
    0x6165_676c,
    0x0027_e0eb,
    0x6367_7270,
];

/// Opens a file for reading only if it is regular. Opening alone can do harm: it arms
/// `/dev/watchdog`, disturbs a serial line, and blocks on a FIFO.
fn open_regular(named: &File, path: &Path) -> io::Result<File> {
    check_kind(named)?;
    let quietly = flags(OFlags::NONBLOCK | OFlags::NOCTTY);
    let open = |path: &Path| OpenOptions::new().read(true).custom_flags(quietly).open(path);
    let same = format!("/proc/self/fd/{}", named.as_raw_fd());
    match open(Path::new(&same)) {
        // Without /proc, open by name and check the file type again.
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => {
            let file = open(path)?;
            match file.metadata()?.is_file() {
                true => Ok(file),
                false => Err(io::Error::other("not a regular file")),
            }
        }
        outcome => outcome,
    }
}

fn check_kind(named: &File) -> io::Result<()> {
    if !named.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let kind = rustix::fs::fstatfs(named)?.f_type;
    if u64::try_from(kind).is_ok_and(|kind| VIRTUAL_FILE_SYSTEMS.contains(&kind)) {
        return Err(io::Error::other("not a file on a disk"));
    }
    Ok(())
}

fn check_size(bytes: u64, limit: u64) -> io::Result<()> {
    if bytes > limit { Err(io::Error::other(format!("larger than {limit} bytes"))) } else { Ok(()) }
}

/// A path without symbolic links, as far as it exists.
pub fn real(path: &Path) -> PathBuf {
    for (rest, there) in path.ancestors().enumerate() {
        if there.as_os_str().len() < PATH_BYTES_MAX
            && let Ok(mut found) = fs::canonicalize(there)
        {
            let missing: Vec<Component<'_>> = path.components().rev().take(rest).collect();
            found.extend(missing.into_iter().rev());
            return found;
        }
    }
    path.to_path_buf()
}

/// Returns true for a regular file with an execute bit.
pub fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.mode() & 0o111 != 0)
}

/// The metadata that distinguishes versions of a file without reading it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Stamp {
    /// There is no such file.
    Absent,
    /// A file: size in bytes, modification and change time in nanoseconds, inode.
    Present {
        /// Bytes.
        size: u64,
        /// Modification time, nanoseconds since 1970.
        modified_ns: i64,
        /// Change of the inode, nanoseconds since 1970.
        changed_ns: i64,
        /// Inode number: a rename over the file changes it.
        inode: u64,
    },
}

/// Times of files may be as coarse as this (FAT; ext4 with small inodes has one second).
const COARSEST: TimeDelta = TimeDelta::seconds(2);

impl crate::key_text::KeyText for Stamp {
    fn key_text(&self) -> String {
        match self {
            Stamp::Absent => "Absent".to_owned(),
            Stamp::Present { size, modified_ns, changed_ns, inode } => format!(
                "Present {{ size: {size}, modified_ns: {modified_ns}, changed_ns: {changed_ns}, \
                 inode: {inode} }}"
            ),
        }
    }
}

impl Stamp {
    /// Returns the stamp of a file, unless it is so recent that another write could leave it
    /// unchanged (git's Documentation/technical/racy-git.txt).
    pub fn unless_racy(path: &Path) -> Option<Stamp> {
        let before =
            SystemClock::default().now().checked_sub_signed(COARSEST)?.timestamp_nanos_opt()?;
        match Stamp::of(path) {
            Stamp::Present { modified_ns, changed_ns, .. }
                if modified_ns.max(changed_ns) >= before =>
            {
                None
            }
            stamp => Some(stamp),
        }
    }

    /// The stamp of what `path` names, links followed. Unreadable counts as absent.
    pub fn of(path: &Path) -> Stamp {
        match fs::metadata(path) {
            Err(_) => Stamp::Absent,
            Ok(meta) => Stamp::Present {
                size: meta.size(),
                modified_ns: nanoseconds(meta.mtime(), meta.mtime_nsec()),
                changed_ns: nanoseconds(meta.ctime(), meta.ctime_nsec()),
                inode: meta.ino(),
            },
        }
    }
}

/// Bytes that an unprivileged process could still write on the file system that holds `path`.
///
/// # Errors
/// Any failure of statvfs(3).
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// The size of the file system that holds `path`; 0 if it is not known.
pub fn total_bytes(path: &Path) -> u64 {
    rustix::fs::statvfs(path).map_or(0, |stat| stat.f_blocks.saturating_mul(stat.f_frsize))
}

/// With less free space than this, a record or a few objects of git no longer fit.
const FULL_BELOW_BYTES: u64 = 256 * 1024;

/// Returns true if the file system of `path` has run out of blocks or of inodes. One that counts
/// neither reports a total of 0, and is never full.
pub fn is_full(path: &Path) -> bool {
    rustix::fs::statvfs(path).is_ok_and(|stat| {
        stat.f_blocks > 0 && stat.f_bavail.saturating_mul(stat.f_frsize) < FULL_BELOW_BYTES
            || stat.f_files > 0 && stat.f_favail == 0
    })
}

/// `path`, or the nearest folder above it that exists.
pub fn existing(path: &Path) -> &Path {
    path.ancestors().find(|dir| dir.exists()).unwrap_or(path)
}

/// Returns true if this process may create files in a folder.
pub fn is_writable(folder: &Path) -> bool {
    rustix::fs::access(folder, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Returns true if `path` lies on tmpfs or ramfs, which a reboot empties (statfs(2)).
pub fn is_in_memory(path: &Path) -> bool {
    // The field is signed, and on some machines too narrow for these numbers.
    rustix::fs::statfs(path).is_ok_and(|it| matches!(it.f_type as u32, 0x0102_1994 | 0x8584_58f6))
}

/// Returns true if the file system of `path` is mounted `noexec` (mount(8)).
pub fn is_noexec(path: &Path) -> bool {
    rustix::fs::statvfs(path)
        .is_ok_and(|stat| stat.f_flag.contains(rustix::fs::StatVfsMountFlags::NOEXEC))
}

fn nanoseconds(s: i64, ns: i64) -> i64 {
    s.saturating_mul(1_000_000_000).saturating_add(ns)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{is_noexec, read_bounded};

    #[test]
    fn only_files_on_a_disk_are_opened() {
        use std::os::unix::net::UnixListener;
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::write(at("file"), "text").unwrap();
        std::os::unix::fs::symlink(at("file"), at("link")).unwrap();
        std::os::unix::fs::symlink("/dev/zero", at("device")).unwrap();
        let _socket = UnixListener::bind(at("socket")).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, at("fifo"), rustix::fs::Mode::RWXU).unwrap();
        assert_eq!(read_bounded(&at("file"), 4).unwrap(), b"text");
        assert_eq!(read_bounded(&at("link"), 4).unwrap(), b"text");
        let refused = ["device", "socket", "fifo", ".", "none"].map(at);
        let kernel = ["/dev/null", "/dev/tty", "/proc/self/status", "/sys/kernel/notes"];
        for path in refused.iter().map(|path| path.as_path()).chain(kernel.map(Path::new)) {
            assert!(read_bounded(path, 1 << 20).is_err(), "{}", path.display());
        }
        assert!(read_bounded(&at("file"), 3).unwrap_err().to_string().contains("larger than 3"));
    }

    #[test]
    fn programs_are_run_from_some_file_systems_only() {
        let text = fs::read_to_string("/proc/self/mounts").unwrap();
        let mut mounts = std::collections::BTreeMap::new();
        for line in text.lines() {
            let fields: Vec<&str> = line.split(' ').collect();
            // A later mount covers an earlier one.
            mounts.insert(fields[1], fields[3].split(',').any(|option| option == "noexec"));
        }
        assert!(mounts.contains_key("/"));
        for (path, noexec) in mounts {
            if rustix::fs::statvfs(path).is_ok() {
                assert_eq!(is_noexec(path.as_ref()), noexec, "{path}");
            }
        }
    }
}
