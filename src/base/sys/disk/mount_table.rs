//! The mounts that a process has (`proc_pid_mountinfo(5)`).

use std::path::{Path, PathBuf};

/// One line of the table.
#[derive(Debug, PartialEq, Eq)]
pub struct MountEntry {
    /// The numbers of its file system, which are the same in every namespace.
    pub device: String,
    /// The file or folder of that file system which is mounted.
    pub root: String,
    /// The mount point.
    pub place: PathBuf,
    /// True if nothing can be written through this mount.
    is_read_only: bool,
    /// The options of its file system, separated by commas.
    pub file_system_options: String,
}

impl MountEntry {
    /// The file system and the path in it that this mount would show at `path`.
    fn shows(&self, path: &Path) -> Option<(&str, PathBuf)> {
        Some((&self.device, Path::new(&self.root).join(path.strip_prefix(&self.place).ok()?)))
    }
}

/// The place of a disk that the host has mounted over `path`, while our mounts still show what lies
/// under it.
pub(in crate::sys) fn disk_over<'h>(
    path: &Path,
    own_mounts: &[MountEntry],
    host_mounts: &'h [MountEntry],
) -> Option<&'h Path> {
    let (own, disk) = (innermost(own_mounts, path)?, innermost(host_mounts, path)?);
    let is_within = disk.place.starts_with(&own.place);
    // A disk further up proves nothing by itself, because a link on it may lead to another.
    let is_hidden = host_mounts.iter().any(|it| it.shows(path) == own.shows(path));
    (disk.shows(path) != own.shows(path) && (is_within || is_hidden)).then_some(&disk.place)
}

/// Returns true if `path` is on a read-only disk. A unit of systemd may see a folder read-only on
/// purpose, which the first process then does not.
pub fn is_read_only(path: &Path) -> bool {
    let (path, ours) = (super::fs::real(path), own());
    let own = innermost(&ours, &path).filter(|own| own.is_read_only);
    own.is_some_and(|own| !is_writable_for(&of_first_process(), own, &path))
}

/// Returns true if two paths without links lie in one mount, as rename(2) requires.
pub fn is_same_mount(one: &Path, other: &Path) -> bool {
    let table = own();
    innermost(&table, one) == innermost(&table, other)
}

fn is_writable_for(host: &[MountEntry], own: &MountEntry, path: &Path) -> bool {
    innermost(host, path).is_some_and(|it| it.device == own.device && !it.is_read_only)
}

/// Of the mounts at one place the last one counts, as above an automount.
fn innermost<'t>(table: &'t [MountEntry], path: &Path) -> Option<&'t MountEntry> {
    let around = table.iter().filter(|it| path.starts_with(&it.place));
    around.max_by_key(|it| it.place.iter().count())
}

/// The mounts of this process.
pub fn own() -> Vec<MountEntry> {
    read("/proc/self/mountinfo")
}

/// The mounts of the first process. That is the host's if this process shares its pid namespace.
pub fn of_first_process() -> Vec<MountEntry> {
    read("/proc/1/mountinfo")
}

#[expect(clippy::disallowed_methods, reason = "reads what the kernel tells")]
fn read(table: &str) -> Vec<MountEntry> {
    entries(&String::from_utf8_lossy(&std::fs::read(table).unwrap_or_default()))
}

pub(in crate::sys) fn entries(table: &str) -> Vec<MountEntry> {
    let entry = |line: &str| {
        // A blank is written in octal.
        let mut fields = line.split(' ').skip(2).map(|field| field.replace("\\040", " "));
        let (device, root, place) = (fields.next()?, fields.next()?, fields.next()?.into());
        // The options of the mount come first, and those of its file system last.
        let mount_options = fields.next().unwrap_or_default();
        let file_system_options = fields.last().unwrap_or_default();
        // After an error, ext4 of newer kernels stays mounted `rw` and refuses every write.
        let mut options = mount_options.split(',').chain(file_system_options.split(','));
        let is_read_only = options.any(|option| ["ro", "emergency_ro"].contains(&option));
        Some(MountEntry { device, root, place, is_read_only, file_system_options })
    };
    table.lines().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_read_only_unless_only_this_process_sees_it_so() {
        let table = |options: &str, disk: &str| {
            entries(&format!("2 1 8:1 / /srv {options},noatime shared:1 - ext4 /dev/sda1 {disk}"))
        };
        for (ours, host, disk, expected) in [
            ("rw", "rw", "rw,errors=remount-ro", false),
            ("rw", "rw", "ro,errors=remount-ro", true),
            ("rw", "rw", "rw,emergency_ro", true),
            ("ro", "ro", "rw", true),
            ("ro", "rw", "rw", false),
        ] {
            let own = &table(ours, disk)[0];
            let found =
                own.is_read_only && !is_writable_for(&table(host, disk), own, "/srv/a".as_ref());
            assert_eq!(found, expected, "{ours} {host} {disk}");
        }
    }

    #[test]
    fn a_later_disk_is_found_below_at_and_above_a_mount() {
        for (ours, disks, place) in [
            ("8:1 /pool/apps", &[][..], None),
            ("8:1 /pool/apps", &["8:2 / /pool/apps/db"], Some("/pool/apps/db")),
            ("8:1 /pool/apps", &["8:2 / /pool/apps"], Some("/pool/apps")),
            ("8:1 /pool/apps", &["8:2 / /pool"], Some("/pool")),
            ("8:1 /pool/apps", &["8:1 /other /pool"], Some("/pool")),
            ("8:1 /pool/apps", &["8:2 / /pool/apps/web"], None),
            ("8:2 /apps", &["0:9 / /pool", "8:2 / /pool"], None),
            ("8:1 /linked", &["8:2 / /pool"], None),
        ] {
            let own = entries(&format!("1 0 0:1 / /\n2 1 {ours} /pool/apps"));
            let later: String = disks.iter().map(|it| format!("\n4 3 {it}")).collect();
            let host = entries(&format!("3 0 8:1 / /{later}"));
            let found = disk_over("/pool/apps/db".as_ref(), &own, &host);
            assert_eq!(found, place.map(Path::new), "{ours} with {disks:?}");
        }
    }
}
