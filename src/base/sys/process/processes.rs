//! Lists the host's processes from `/proc` (proc(5)). Sends no signal.

#![expect(clippy::disallowed_methods, reason = "reads /proc")]

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

/// The place of the parent's id among the [`stat_fields`].
const PARENT_FIELD: usize = 1;
/// The places of the processor times: its own and those of its ended children, in ticks.
const TIME_FIELDS: Range<usize> = 11..15;
/// The places of its own alone.
const OWN_TIME_FIELDS: Range<usize> = 11..13;
/// The length of a tick (`USER_HZ` is 100).
const TICK_MS: u64 = 10;

/// A running process.
#[derive(Debug)]
pub struct HostProcess {
    /// Its id.
    pub id: u32,
    /// The name of its program, of at most 15 bytes.
    pub name: String,
    /// Its program and arguments.
    pub args: Vec<OsString>,
    /// Its working directory, if this process may see it.
    pub dir: Option<PathBuf>,
}

/// Lists the visible processes whose name begins with `prefix`.
pub fn named(prefix: &str) -> Vec<HostProcess> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let path = entry.path();
        if let Ok(id) = entry.file_name().to_string_lossy().parse()
            && let name = crate::sys::env::process_name(&path)
            && name.starts_with(prefix)
            && let Ok(line) = fs::read(path.join("cmdline"))
        {
            let args = line.split(|byte| *byte == 0).map(|arg| OsStr::from_bytes(arg).to_owned());
            let dir = fs::read_link(path.join("cwd")).ok();
            found.push(HostProcess { id, name, args: args.collect(), dir });
        }
    }
    found
}

/// Lists the visible processes but this one and those that have started it, such as sudo.
pub fn others() -> Vec<HostProcess> {
    let parent = |id: &u32| stat_fields(&id.to_string()).get(PARENT_FIELD)?.parse().ok();
    let own = Vec::from_iter(std::iter::successors(Some(std::process::id()), parent));
    named("").into_iter().filter(|process| !own.contains(&process.id)).collect()
}

/// Returns true if `pid` shows a process of that `container` here.
pub fn is_of_container(pid: i32, container: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|of| of.contains(container))
}

/// Returns true if no process has this id. Unlike `/proc`, that also holds for those of other users.
pub fn is_gone(pid: i32) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| test_kill_process(pid) == Err(Errno::SRCH))
}

/// Processor time, and disk traffic in bytes. Only root sees the disk traffic of other users.
pub type Usage = (Duration, u64);

/// What one process has used.
pub struct ProcessUsage {
    pub own: Usage,
    /// The same with its children that have ended.
    pub with_ended: Usage,
}

/// Returns the usage of a container's first process and all its descendants, by their ids. Health checks
/// are none of them. `None` if `pid` does not show a process of that `container` here.
pub fn tree_usage(pid: i32, container: &str) -> Option<BTreeMap<String, ProcessUsage>> {
    is_of_container(pid, container).then_some(())?;
    let mut by_parent: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").ok()?.flatten() {
        let pid = entry.file_name().to_string_lossy().into_owned();
        if let Some(parent) = stat_fields(&pid).into_iter().nth(PARENT_FIELD) {
            by_parent.entry(parent).or_default().push(pid);
        }
    }
    let (mut tree, mut open) = (BTreeMap::new(), vec![pid.to_string()]);
    while let Some(pid) = open.pop() {
        open.extend(by_parent.remove(&pid).unwrap_or_default());
        let usage = usage_of(&pid);
        tree.insert(pid, usage);
    }
    Some(tree)
}

fn usage_of(pid: &str) -> ProcessUsage {
    let fields = stat_fields(pid);
    let time = |places: Range<usize>| {
        let ticks =
            fields.get(places).into_iter().flatten().filter_map(|it| it.parse::<u64>().ok());
        Duration::from_millis(ticks.sum::<u64>() * TICK_MS)
    };
    // The figure of a process includes its ended children, and those of its threads do not.
    let folder = Path::new("/proc").join(pid);
    let threads = fs::read_dir(folder.join("task")).into_iter().flatten().flatten();
    let own_bytes = threads.map(|thread| disk_bytes(&thread.path())).fold(0, u64::saturating_add);
    ProcessUsage {
        own: (time(OWN_TIME_FIELDS), own_bytes),
        with_ended: (time(TIME_FIELDS), disk_bytes(&folder)),
    }
}

/// The bytes that a process or thread has read from disks and written to them.
fn disk_bytes(proc_folder: &Path) -> u64 {
    let mut sum = 0_u64;
    for line in fs::read_to_string(proc_folder.join("io")).unwrap_or_default().lines() {
        if let Some(("read_bytes" | "write_bytes", bytes)) = line.split_once(": ") {
            sum = sum.saturating_add(bytes.parse().unwrap_or(0));
        }
    }
    sum
}

/// The fields of a process's `stat` after its name, which may contain anything.
fn stat_fields(pid: &str) -> Vec<String> {
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    fields.split(' ').map(str::to_owned).collect()
}
