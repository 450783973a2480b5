//! The mounts that a process has (`proc_pid_mountinfo(5)`).

use std::path::PathBuf;

/// One line of the table.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MountEntry {
    /// The numbers of its file system, which are the same in every namespace.
    pub device: String,
    /// The file or folder of that file system which is mounted.
    pub root: String,
    /// The mount point.
    pub place: PathBuf,
}

/// The mounts of this process.
pub(crate) fn own() -> Vec<MountEntry> {
    read("/proc/self/mountinfo")
}

/// The mounts of the first process. That is the host's if this process shares its pid namespace.
pub(crate) fn of_first_process() -> Vec<MountEntry> {
    read("/proc/1/mountinfo")
}

#[expect(clippy::disallowed_methods, reason = "reads what the kernel tells")]
fn read(table: &str) -> Vec<MountEntry> {
    entries(&String::from_utf8_lossy(&std::fs::read(table).unwrap_or_default()))
}

pub(super) fn entries(table: &str) -> Vec<MountEntry> {
    let entry = |line: &str| {
        // A blank is written in octal.
        let mut fields = line.split(' ').skip(2).map(|field| field.replace("\\040", " "));
        Some(MountEntry {
            device: fields.next()?,
            root: fields.next()?,
            place: fields.next()?.into(),
        })
    };
    table.lines().filter_map(entry).collect()
}
