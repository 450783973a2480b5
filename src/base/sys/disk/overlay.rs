//! Reads the upper directory of an overlay file system, which has all that was written to it. Whoever
//! writes there may be hostile, so no link is followed and only regular files are opened.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use rustix::fs::{AtFlags, Dir, FileType, statat};
use rustix::io::Errno;

use super::beneath::Beneath;
use super::mount_table::{self, MountEntry};

/// The folders of an overlay.
#[derive(Debug, PartialEq, Eq)]
pub struct Overlay {
    pub upper: PathBuf,
    /// The read-only layers, from the top down.
    pub lowers: Vec<PathBuf>,
}

/// An upper directory that is open for reading. All paths are relative to it.
pub struct UpperDirectory {
    folder: Beneath,
    lowers: Vec<PathBuf>,
}

impl Overlay {
    /// The overlay that this process has mounted on a folder with this `name`.
    pub fn mounted_on(name: &str) -> Option<Overlay> {
        let mounts = mount_table::own();
        let mount = mounts.iter().find(|mount| mount.place.ends_with(name))?;
        let overlay = Overlay::of(mount)?;
        // The options name paths of the namespace in which the mount was made, and ours may have other
        // folders there. The root of an overlay has the times of its upper directory.
        let change_time =
            |path: &Path| path.metadata().ok().map(|it| (it.ctime(), it.ctime_nsec()));
        (change_time(&mount.place)? == change_time(&overlay.upper)?).then_some(overlay)
    }

    /// Reads the options of a mount (`Documentation/filesystems/overlayfs.rst` of Linux).
    fn of(mount: &MountEntry) -> Option<Overlay> {
        let options = || mount.file_system_options.split(',').filter_map(|it| it.split_once('='));
        let upper = PathBuf::from(options().find(|(name, _)| *name == "upperdir")?.1);
        // containerd shortens a long list by naming the layers relative to the folder that has them all.
        let all_layers = upper.parent()?.parent()?;
        let mut lowers = Vec::new();
        for (name, list) in options() {
            if ["lowerdir", "lowerdir+"].contains(&name) {
                lowers.extend(list.split(':').map(|lower| all_layers.join(lower)));
            }
        }
        upper.is_absolute().then_some(Overlay { upper, lowers })
    }

    /// # Errors
    /// Fails if this process does not see the upper directory, or may not read it.
    pub fn open(self) -> io::Result<UpperDirectory> {
        Ok(UpperDirectory { folder: Beneath::at(&self.upper)?, lowers: self.lowers })
    }
}

impl UpperDirectory {
    /// Calls `visit` with the path and the size of each regular file, except in the folders that it `skips`.
    ///
    /// # Errors
    /// Fails if a folder cannot be read, or with the first error of `go_on`, which is asked before each entry.
    pub fn walk(
        &mut self,
        skips: impl Fn(&Path) -> bool,
        go_on: impl Fn() -> io::Result<()>,
        mut visit: impl FnMut(PathBuf, u64),
    ) -> io::Result<()> {
        let mut unread = vec![PathBuf::new()];
        while let Some(path) = unread.pop() {
            let Some(folder) = unless_gone(self.folder.open_folder(&path))? else { continue };
            for entry in Dir::read_from(&folder)? {
                go_on()?;
                let entry = entry?;
                let name = OsStr::from_bytes(entry.file_name().to_bytes());
                if name == "." || name == ".." {
                    continue;
                }
                let stat =
                    statat(&folder, name, AtFlags::SYMLINK_NOFOLLOW).map_err(io::Error::from);
                let Some(stat) = unless_gone(stat)? else { continue };
                let (path, kind) = (path.join(name), FileType::from_raw_mode(stat.st_mode));
                if kind == FileType::RegularFile {
                    visit(path, stat.st_size.try_into().unwrap_or_default());
                } else if kind == FileType::Directory && !skips(&path) {
                    unread.push(path);
                }
            }
        }
        Ok(())
    }

    /// Reads the first bytes of a file and the time of its last write; `None` if there is no regular file.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn read_start(
        &mut self,
        path: &Path,
        n_bytes: u64,
    ) -> io::Result<Option<(Vec<u8>, DateTime<Utc>)>> {
        let Some(file) = unless_gone(self.folder.open_regular(path))? else { return Ok(None) };
        let mut start = Vec::new();
        (&file).take(n_bytes).read_to_end(&mut start)?;
        Ok(Some((start, modified(&file.metadata()?))))
    }

    /// Returns true if a lower layer is known to have a file at `path` that was last written at this `time`.
    pub fn has_below(&self, path: &Path, time: DateTime<Utc>) -> bool {
        self.lowers.iter().any(|lower| {
            let file = Beneath::at(lower).and_then(|mut layer| layer.open_regular(path));
            file.and_then(|file| file.metadata()).is_ok_and(|below| modified(&below) == time)
        })
    }
}

fn modified(file: &Metadata) -> DateTime<Utc> {
    let nanoseconds = file.mtime_nsec().try_into().unwrap_or_default();
    DateTime::from_timestamp(file.mtime(), nanoseconds).unwrap_or(DateTime::<Utc>::MAX_UTC)
}

/// Turns the error of an entry that was removed or replaced meanwhile into `None`.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    let is_gone = |cause: &io::Error| {
        cause.kind() == io::ErrorKind::NotFound
            || matches!(Errno::from_io_error(cause), Some(Errno::NOTDIR | Errno::LOOP))
    };
    match result {
        Err(cause) if is_gone(&cause) => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use rustix::fs::{CWD, Mode, mknodat};

    use super::*;

    #[test]
    fn the_options_of_a_mount_name_the_layers() {
        for (options, lowers) in [
            ("lowerdir=/s/2/fs:/s/1/fs,upperdir=/s/3/fs,workdir=/w", Some("/s/2/fs /s/1/fs")),
            ("lowerdir=2/fs:1/fs,upperdir=/s/3/fs", Some("/s/2/fs /s/1/fs")),
            ("lowerdir+=/s/2/fs,lowerdir+=/s/1/fs,upperdir=/s/3/fs", Some("/s/2/fs /s/1/fs")),
            ("lowerdir=/s/2/fs,upperdir=s/3/fs", None),
            ("lowerdir=/s/2/fs:/s/1/fs", None),
        ] {
            let line = format!("2 1 0:9 / /c1 rw shared:1 - overlay overlay rw,{options}");
            let expected = lowers.map(|lowers| Overlay {
                upper: "/s/3/fs".into(),
                lowers: lowers.split(' ').map(PathBuf::from).collect(),
            });
            assert_eq!(Overlay::of(&mount_table::entries(&line)[0]), expected, "{options}");
        }
    }

    #[test]
    fn only_regular_files_are_read_and_no_link_is_followed() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, outside) = (dir.path().join("upper"), dir.path().join("outside"));
        for folder in [&upper.join("app"), &upper.join("tmp"), &outside] {
            fs::create_dir_all(folder).unwrap();
            fs::write(folder.join("file"), "content").unwrap();
        }
        symlink(&outside, upper.join("folder-link")).unwrap();
        symlink(outside.join("file"), upper.join("link")).unwrap();
        mknodat(CWD, upper.join("pipe"), FileType::Fifo, Mode::RWXU, 0).unwrap();

        let mut open = Overlay { upper, lowers: Vec::new() }.open().unwrap();
        let mut files = Vec::new();
        let skips = |path: &Path| path == "tmp";
        open.walk(skips, || Ok(()), |path, size| files.push((path, size))).unwrap();
        assert_eq!(files, [("app/file".into(), 7)]);
        assert_eq!(open.read_start("app/file".as_ref(), 3).unwrap().unwrap().0, b"con");
        for path in ["link", "folder-link/file", "pipe", "app", "missing"] {
            assert_eq!(open.read_start(path.as_ref(), 3).unwrap(), None, "{path}");
        }
        let stopped = open.walk(skips, || Err(io::Error::other("stop")), |_, _| {});
        assert!(stopped.is_err(), "an unfinished walk is no success");
    }
}
