//! Checks the owner and mode of key, token and signer files. Reads no secret and changes nothing.

use std::fs::{self, Metadata};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use crate::git::handle::Git;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;

/// The protection that a file needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::git) enum Protection {
    /// Nobody but the user that git runs as may read it.
    Secret,
    /// Everybody may read it, and only its owner may write it.
    Public,
}

/// The user that reads a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::git) struct FileReader {
    pub(in crate::git) uid: u32,
    pub(in crate::git) gid: u32,
}

impl FileReader {
    /// This process, whose rights the kernel knows.
    pub(in crate::git) fn current_process() -> FileReader {
        FileReader { uid: sys::env::effective_uid(), gid: u32::MAX }
    }
}

/// The user that git runs as.
pub(in crate::git) fn git_user(git: &Git<'_>) -> FileReader {
    match &git.identity {
        Some(identity) => FileReader { uid: identity.uid, gid: identity.gid },
        None => FileReader::current_process(),
    }
}

/// Refuses a file that the wrong people can read or write, or that git could not read. A secret of
/// one user is never handed to another: the file has to belong to the user that git runs as.
pub(in crate::git) fn check(
    field: &str,
    path: &Path,
    protection: Protection,
    reader: FileReader,
) -> Result<(), Problem> {
    let shown = path.display();
    let cannot_open = |cause: String| {
        let message = format!("cannot open {field} {shown}: {cause}");
        refusal(message, format!("put the file there, or correct {field}"))
    };
    let real = fs::canonicalize(path).map_err(|cause| cannot_open(cause.to_string()))?;
    let meta = fs::metadata(&real).map_err(|cause| cannot_open(cause.to_string()))?;
    if !meta.is_file() {
        return Err(cannot_open("it is not a file".to_owned()));
    }
    match protection {
        Protection::Secret => check_secret(field, path, &meta, reader)?,
        Protection::Public => check_public(field, path, &meta, reader)?,
    }
    trust::check(path, Owners::RootAnd(reader.uid)).map_err(|distrust| {
        refusal(format!("{field} {shown} {}", distrust.why), distrust.way_out())
    })?;
    match real.ancestors().skip(1).find(|dir| !may_enter(dir, reader)) {
        Some(dir) => Err(refusal(
            format!(
                "git runs as user {}, who cannot reach {field} {shown}: {} is closed to others",
                reader.uid,
                dir.display()
            ),
            "keep the file in a folder that the owner of the tree can enter".to_owned(),
        )),
        None => Ok(()),
    }
}

fn check_secret(
    field: &str,
    path: &Path,
    meta: &Metadata,
    reader: FileReader,
) -> Result<(), Problem> {
    let (shown, mode) = (path.display(), meta.permissions().mode() & 0o7777);
    if mode & 0o077 != 0 {
        return Err(refusal(
            format!("{field} {shown} is open to others (mode {mode:04o})"),
            format!("run `chmod 600 {shown}`, and replace the secret if others could read it"),
        ));
    }
    if meta.uid() != reader.uid {
        return Err(refusal(
            format!(
                "{field} {shown} belongs to user {}, and git runs as user {}, the owner of the tree",
                meta.uid(),
                reader.uid
            ),
            format!(
                "run `chown {} {shown}`, or give the tree to the owner of that file",
                reader.uid
            ),
        ));
    }
    Ok(())
}

fn check_public(
    field: &str,
    path: &Path,
    meta: &Metadata,
    reader: FileReader,
) -> Result<(), Problem> {
    let (shown, mode) = (path.display(), meta.permissions().mode() & 0o7777);
    if mode & 0o022 != 0 {
        return Err(refusal(
            format!("others can change {field} {shown} (mode {mode:04o})"),
            format!("run `chmod go-w {shown}`"),
        ));
    }
    let ours = sys::env::effective_uid();
    if ![0, ours, reader.uid].contains(&meta.uid()) {
        return Err(refusal(
            format!("{field} {shown} belongs to user {}, who can change it", meta.uid()),
            format!("run `chown {ours} {shown}`"),
        ));
    }
    if !has_right(meta, reader, 0o4) {
        return Err(refusal(
            format!("git runs as user {}, who cannot read {field} {shown}", reader.uid),
            format!("run `chmod a+r {shown}`: there is no secret in it"),
        ));
    }
    Ok(())
}

fn may_enter(dir: &Path, reader: FileReader) -> bool {
    fs::metadata(dir).is_ok_and(|meta| has_right(&meta, reader, 0o1))
}

/// Returns true if the mode grants `reader` a right (4 read, 1 enter). Children get no
/// supplementary groups, so owner, group and others are the only cases. The kernel has already
/// checked this process's own rights.
fn has_right(meta: &Metadata, reader: FileReader, right: u32) -> bool {
    if reader.uid == sys::env::effective_uid() {
        return true;
    }
    let shift = match (meta.uid() == reader.uid, meta.gid() == reader.gid) {
        (true, _) => 6,
        (false, true) => 3,
        (false, false) => 0,
    };
    meta.permissions().mode() >> shift & right != 0
}

fn refusal(message: String, resolution: String) -> Problem {
    Problem::setup(Cause::GitCredentials, message, resolution)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::{FileReader, Protection, check};
    use renew_base::sys;

    #[test]
    fn modes_and_readers() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
        let path = dir.path().join("key");
        fs::write(&path, "x").unwrap();
        let uid = sys::env::effective_uid();
        let me = FileReader { uid, gid: u32::MAX };
        let other = FileReader { uid: uid + 77, gid: u32::MAX };
        let cases = [
            (0o600, Protection::Secret, me, ""),
            (0o400, Protection::Secret, me, ""),
            (0o640, Protection::Secret, me, "chmod 600"),
            (0o604, Protection::Secret, me, "chmod 600"),
            (0o600, Protection::Secret, other, "chown"),
            (0o644, Protection::Public, me, ""),
            (0o644, Protection::Public, other, ""),
            (0o600, Protection::Public, other, "chmod a+r"),
            (0o664, Protection::Public, me, "chmod go-w"),
            (0o646, Protection::Public, me, "chmod go-w"),
        ];
        for (mode, protection, reader, resolution) in cases {
            fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            let output =
                check("repo.x", &path, protection, reader).err().map(|p| p.into_parts().resolution);
            match resolution {
                "" => assert_eq!(output, None, "{mode:o} {protection:?}"),
                words => assert!(output.unwrap().contains(words), "{mode:o} {protection:?}"),
            }
        }
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o700)).unwrap();
        assert!(check("repo.x", &path, Protection::Public, other).is_err(), "a closed folder");
        assert!(check("repo.x", &dir.path().join("none"), Protection::Public, me).is_err());
        assert!(
            check("repo.x", dir.path(), Protection::Public, me).is_err(),
            "a folder is no file"
        );
    }
}
