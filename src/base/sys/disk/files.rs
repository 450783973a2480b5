//! File operations with the rights of a chosen user: renew's own in folders that nobody else can
//! write, or those of a working tree's owner. That owner thus cannot mislead root with a link or a
//! swapped folder.

#![expect(clippy::disallowed_methods, reason = "the replacement of these calls")]

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

use super::beneath::Beneath;
use crate::sys::process::identity::Identity;

/// The files of this host as one user may read and change them. Every method fails with the error
/// of its system call, or because that user's identity cannot be taken on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Files(Option<Identity>);

/// The use of a file.
#[derive(Debug, Clone, Copy)]
pub enum Need {
    /// Reading it, if it exists.
    Read,
    /// Creating, replacing or removing it, which takes the right to write its folder.
    Replace,
}

impl Need {
    fn is_denied(self, path: &Path) -> bool {
        let outcome = match self {
            Need::Read => path.symlink_metadata().and_then(|meta| match meta.is_file() {
                true => super::fs::open_plain(OpenOptions::new().read(true), path).map(drop),
                false => Ok(()),
            }),
            Need::Replace => {
                let Some(folder) = path.ancestors().skip(1).find(|above| above.is_dir()) else {
                    return false;
                };
                accessat(CWD, folder, Access::WRITE_OK, AtFlags::EACCESS).map_err(io::Error::from)
            }
        };
        outcome.is_err_and(|cause| cause.raw_os_error() == Some(Errno::ACCESS.raw_os_error()))
    }
}

impl Files {
    /// With renew's own rights. Only for folders that passed `trust`, and temporary ones that renew
    /// made.
    pub const OWN: Files = Files(None);

    /// With the rights of `owner`, or renew's own if there is no other.
    pub fn of(owner: Option<Identity>) -> Files {
        Files(owner)
    }

    pub(in crate::sys) fn work<T: Send>(
        self,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        match self.0 {
            Some(identity) => identity.work(work),
            None => work(),
        }
    }

    /// Reads a regular file of at most `limit` bytes.
    pub fn read(self, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
        self.work(|| super::fs::read_bounded(path, limit))
    }

    /// Reads the last so many `bytes` of a regular file.
    pub fn read_end(self, path: &Path, bytes: u64) -> io::Result<Vec<u8>> {
        self.work(|| super::fs::read_end(path, bytes))
    }

    /// Selects those of `paths` for which the user lacks a permission.
    pub fn denied<'p>(self, top: &Path, paths: Vec<&'p OsStr>, need: Need) -> BTreeSet<&'p OsStr> {
        if paths.is_empty() {
            return BTreeSet::new();
        }
        let denied = paths.into_iter().filter(|path| need.is_denied(&top.join(path)));
        self.work(|| Ok(denied.collect())).unwrap_or_default()
    }

    /// Lists the paths in a folder.
    pub fn list(self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.work(|| fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect())
    }

    /// Writes a file in place. It follows no link at the end of the path, and waits for no FIFO.
    pub fn write(self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        self.work(|| super::fs::open_plain(&mut options, path)?.write_all(content))
    }

    /// Adds to the end of a file, as [`Files::write`] writes one.
    pub fn append(self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut options = OpenOptions::new();
        options.append(true).create(true);
        self.work(|| super::fs::open_plain(&mut options, path)?.write_all(content))
    }

    /// Copies a file that this user may read `to` a new one of renew's, of mode 0600, and flushes that.
    pub fn copy_to_own(self, from: &Path, to: &Path) -> io::Result<()> {
        let mut source =
            self.work(|| super::fs::open_plain(OpenOptions::new().read(true), from))?;
        let mut copy = OpenOptions::new().write(true).create_new(true).mode(0o600).open(to)?;
        io::copy(&mut source, &mut copy)?;
        copy.set_modified(source.metadata()?.modified()?)?;
        copy.sync_all()
    }

    /// Makes a link at `path`.
    pub fn link(self, target: &Path, path: &Path) -> io::Result<()> {
        self.work(|| std::os::unix::fs::symlink(target, path))
    }

    /// Makes a folder and those above it, each new one with mode 0755 less the umask.
    pub fn create_dirs(self, dir: &Path) -> io::Result<()> {
        self.work(|| fs::DirBuilder::new().recursive(true).mode(0o755).create(dir))
    }

    /// Makes a folder and those above it, each new one with mode 0700.
    pub fn create_private_dirs(self, dir: &Path) -> io::Result<()> {
        self.work(|| fs::DirBuilder::new().recursive(true).mode(0o700).create(dir))
    }

    /// Keeps a new folder from passing on the ACL that it has inherited. That would override the umask, and
    /// let others write all that is made in it (acl(5)). Most folders have none.
    pub fn drop_default_acl(self, dir: &Path) {
        let _ = self.work(|| Ok(rustix::fs::lremovexattr(dir, "system.posix_acl_default")?));
    }

    /// Sets the permission bits.
    pub fn set_mode(self, path: &Path, mode: u32) -> io::Result<()> {
        self.work(|| fs::set_permissions(path, Permissions::from_mode(mode)))
    }

    /// Gives `path` the group that `model` has.
    pub fn copy_group(self, model: &Path, path: &Path) -> io::Result<()> {
        self.work(|| std::os::unix::fs::lchown(path, None, Some(fs::metadata(model)?.gid())))
    }

    /// Sets the owner and the group.
    pub fn set_owner(self, path: &Path, user: u32, group: u32) -> io::Result<()> {
        self.work(|| std::os::unix::fs::lchown(path, Some(user), Some(group)))
    }

    /// Renames a file or folder.
    pub fn rename(self, from: &Path, to: &Path) -> io::Result<()> {
        self.work(|| fs::rename(from, to))
    }

    /// Waits until the names in a folder are on the disk.
    pub fn sync_dir(self, dir: &Path) -> io::Result<()> {
        // With the dot it can only be a folder: a FIFO in its place would block.
        self.work(|| File::open(dir.join("."))?.sync_all())
    }

    /// Removes a file or a link.
    pub fn remove(self, path: &Path) -> io::Result<()> {
        self.work(|| fs::remove_file(path))
    }

    /// Removes an empty folder.
    pub fn remove_dir(self, dir: &Path) -> io::Result<()> {
        self.work(|| fs::remove_dir(dir))
    }

    /// Removes a folder with all that is in it.
    pub fn remove_all(self, dir: &Path) -> io::Result<()> {
        self.work(|| fs::remove_dir_all(dir))
    }

    /// Works below a folder without following any link: for a working tree, in parts of which
    /// containers write.
    pub fn beneath(
        self,
        dir: &Path,
        work: impl FnOnce(&mut Beneath) -> io::Result<()> + Send,
    ) -> io::Result<()> {
        self.work(|| work(&mut Beneath::create(dir)?))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::ErrorKind;
    use std::os::unix::fs::{MetadataExt, lchown, symlink};

    use super::{Files, Identity};

    #[test]
    fn a_link_of_the_owner_leads_to_nothing_of_root() {
        if !renew_test_kit::needs::root() {
            return;
        }
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        fs::create_dir_all(at("roots/empty")).unwrap();
        fs::create_dir(at("theirs")).unwrap();
        fs::write(at("roots/file"), "of root").unwrap();
        // Root's group may do everything, and the owner is not to be in it.
        Files::OWN.set_mode(&at("roots"), 0o770).unwrap();
        Files::OWN.set_mode(root.path(), 0o755).unwrap();
        symlink(at("roots"), at("theirs/link")).unwrap();
        lchown(at("theirs"), Some(54_321), Some(0)).unwrap();
        let owner = Files::of(Some(Identity::of_owner(&at("theirs").metadata().unwrap())));
        let [file, empty, new] = ["file", "empty", "new"].map(|name| at("theirs/link").join(name));
        for (what, outcome) in [
            ("read", owner.read(&file, 100).map(drop)),
            ("list", owner.list(&empty).map(drop)),
            ("write", owner.write(&file, b"theirs")),
            ("link", owner.link(&file, &new)),
            ("create_dirs", owner.create_dirs(&new)),
            ("create_private_dirs", owner.create_private_dirs(&new)),
            ("set_mode", owner.set_mode(&file, 0o666)),
            ("copy_group", owner.copy_group(&at("theirs"), &file)),
            ("rename", owner.rename(&file, &new)),
            ("sync_dir", owner.sync_dir(&empty)),
            ("remove", owner.remove(&file)),
            ("remove_dir", owner.remove_dir(&empty)),
            ("remove_all", owner.remove_all(&empty)),
            ("beneath", owner.beneath(&empty, |_| Ok(()))),
        ] {
            assert_eq!(outcome.map_err(|e| e.kind()), Err(ErrorKind::PermissionDenied), "{what}");
        }
        owner.write(&at("theirs/own"), b"theirs").unwrap();
        assert_eq!(owner.read(&at("theirs/own"), 100).unwrap(), b"theirs");
        assert_eq!(at("theirs/own").metadata().unwrap().uid(), 54_321);
        assert_eq!(fs::read(at("roots/file")).unwrap(), b"of root", "the caller is still root");
    }
}
