//! Tells a path that the host lacks from one that renew cannot see.

use std::path::Path;
use std::{fs, io};

use super::fs::real;
use super::mount_table::{self, MountEntry};
use crate::sys::container;

/// Returns true unless looking on the host fails to find a path.
pub fn may_exist(path: &Path) -> bool {
    path.exists() || !container::sees(path)
}

/// Returns true if the host is known to lack a path, or cannot reach it, as on a stale share. The
/// lack of permission tells nothing, and neither does a folder that systemd has replaced for this
/// process (`PrivateTmp=`), or one that renew's container does not mount.
pub fn is_gone(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| error.kind() != io::ErrorKind::PermissionDenied)
        && !is_private(&real(path), &mount_table::own())
        && container::sees(path)
}

/// Returns true if systemd has mounted a folder of its own around a path.
fn is_private(path: &Path, mounts: &[MountEntry]) -> bool {
    mounts.iter().any(|it| it.root.contains("/systemd-private-") && path.starts_with(&it.place))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_tmp_says_nothing_of_the_host() {
        let mounts = mount_table::entries(
            "1 0 8:1 / / rw\n2 1 8:1 /tmp/systemd-private-1-renew.service-x/tmp /tmp rw\n",
        );
        assert!(is_private("/tmp/cache".as_ref(), &mounts));
        assert!(!is_private("/mnt/nas".as_ref(), &mounts));
    }
}
