//! Reads the files that a container mounts, so that callers can search them for host names.
//!
//! A `db:5432` in a mounted `site.conf` may be the only sign that `web` needs `db`. Verification
//! and snapshots both look for such undeclared dependencies.

use std::path::PathBuf;

use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::text_or_empty;
use renew_clients::docker::engine::ContainerMount;

/// The most paths that are visited, and the size limit for one file.
const FILES_MAX: usize = 200;
const BYTES_MAX: u64 = 1 << 18;

/// The lines of the first small files in these `mounts`, without comments. Reading a file of the
/// kernel can have an effect, so those are left out.
pub fn mounted_text<'m>(mounts: impl Iterator<Item = &'m ContainerMount>) -> String {
    let mut paths = Vec::from_iter(mounts.map(|it| PathBuf::from(&it.source)));
    let mut lines = Vec::new();
    for index in 0..FILES_MAX {
        let Some(path) = paths.get(index) else { break };
        if ["/proc", "/sys"].iter().any(|kernel| path.starts_with(kernel)) {
            continue;
        }
        let text = text_or_empty(path, BYTES_MAX);
        lines.extend(text.lines().filter_map(|line| line.split('#').next()).map(str::to_owned));
        paths.extend(Files::OWN.list(path).unwrap_or_default());
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::{ContainerMount, mounted_text};

    #[test]
    fn a_file_in_shared_memory_is_read_and_one_of_the_kernel_is_not() {
        let folder = tempfile::tempdir_in("/dev/shm").unwrap();
        std::fs::write(folder.path().join("site.conf"), "db:5432# not cache").unwrap();
        let mounts = [folder.path().to_str().unwrap(), "/proc/version"].map(|it| ContainerMount {
            kind: "bind".to_owned(),
            name: String::new(),
            source: it.to_owned(),
            destination: "/etc/site".to_owned(),
            writable: false,
        });
        assert_eq!(mounted_text(mounts.iter()), "db:5432");
    }
}
