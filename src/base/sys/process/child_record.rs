//! Records the running child beside a run's lock, so that the next run can end it if this one is
//! killed. A process is identified by group, start time and boot, because ids are reused.

#![expect(clippy::disallowed_methods, reason = "reads /proc, and its own records")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpgid, kill_process_group, test_kill_process_group};
use serde::{Deserialize, Serialize};

use crate::sys::env::boot_id;
use crate::sys::time::clock::Clock;

/// A child process that was started with its own process group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildRecord {
    /// Process group id, the pid of its leader.
    pgid: i32,
    /// Start of the leader in clock ticks since boot: field 22 of proc(5) `/proc/PID/stat`.
    start_ticks: Option<u64>,
    /// `/proc/sys/kernel/random/boot_id`: nothing survives a reboot.
    boot: String,
}

/// The variable that holds the record's path in a child's environment. It identifies a child whose
/// parent died before writing the record.
pub const MARK: &str = "RENEW_CHILD";

/// The `USER_HZ` of Linux (times(2)).
const TICKS_PER_SECOND: u64 = 100;

impl ChildRecord {
    /// The record of a running child.
    pub fn of(pgid: Pid) -> ChildRecord {
        ChildRecord {
            pgid: pgid.as_raw_nonzero().get(),
            start_ticks: start_ticks(pgid.as_raw_nonzero().get()),
            boot: boot_id(),
        }
    }

    /// The record of this process. It stays the same across execve(2).
    pub fn own() -> ChildRecord {
        ChildRecord::of(rustix::process::getpid())
    }

    /// Returns true if the process still runs. A zombie does not.
    pub fn is_alive(&self) -> bool {
        self.is_same_process() && stat_field(self.pgid, 3).is_some_and(|state| state != "Z")
    }

    /// The time since its start, or since the boot if that came later. Setting the clock has no effect.
    pub fn age(&self) -> Duration {
        let ticks = self.start_ticks.filter(|_| self.boot == boot_id()).unwrap_or_default();
        let start = Duration::from_secs(ticks.div_ceil(TICKS_PER_SECOND));
        crate::sys::env::uptime().unwrap_or_default().saturating_sub(start)
    }

    /// Writes an empty record before a child starts. Records are not synced: they mostly have to
    /// outlive this process, not this boot.
    pub fn announce(path: &Path) {
        ChildRecord::note(path, b"");
    }

    /// Writes `text` for the run that follows a kill. A failure is only logged.
    pub fn note(path: &Path, text: &[u8]) {
        if let Err(cause) = fs::write(path, text) {
            log::warn!("cannot write {}: {cause}", path.display());
        }
    }

    /// Reads the record at `path`, if it is complete.
    pub fn read(path: &Path) -> Option<ChildRecord> {
        serde_json::from_slice(&fs::read(path).ok()?).ok()
    }

    /// Writes the record.
    pub fn write(&self, path: &Path) {
        ChildRecord::note(path, &serde_json::to_vec(self).unwrap_or_default());
    }

    /// Removes the record at `path`: its child has ended.
    pub fn clear(path: &Path) {
        let _ = fs::remove_file(path);
    }

    /// Returns the modification time of the record at `path` in seconds since 1970, if it exists.
    pub fn made_at(path: &Path) -> Option<i64> {
        fs::symlink_metadata(path).ok().map(|meta| meta.mtime())
    }

    /// Ends the child that a dead run recorded at `path`, with its whole group, and forgets it.
    /// Returns whether there was one to end.
    pub fn end_leftover(path: &Path, patience: Duration, clock: &dyn Clock) -> bool {
        let ended = ChildRecord::end(path, patience, clock);
        ChildRecord::clear(path);
        ended
    }

    /// As [`ChildRecord::end_leftover`]; the record stays. A compose that is killed cannot finish
    /// what it began, so it gets `patience` after TERM before KILL.
    pub fn end(path: &Path, patience: Duration, clock: &dyn Clock) -> bool {
        let Ok(text) = fs::read(path) else { return false };
        let groups = match serde_json::from_slice::<ChildRecord>(&text) {
            Ok(record) if record.is_same_process() => Vec::from_iter(Pid::from_raw(record.pgid)),
            Ok(_) => Vec::new(),
            Err(_) => marked(path),
        };
        for pgid in &groups {
            let _ = kill_process_group(*pgid, Signal::TERM);
            let start = clock.monotonic();
            while test_kill_process_group(*pgid).is_ok() && clock.monotonic() - start < patience {
                clock.sleep(Duration::from_millis(20));
            }
            let _ = kill_process_group(*pgid, Signal::KILL);
        }
        !groups.is_empty()
    }

    fn is_same_process(&self) -> bool {
        self.boot == boot_id()
            && self.start_ticks.is_some()
            && start_ticks(self.pgid) == self.start_ticks
    }
}

/// Finds the process groups whose [`MARK`] names this record, in `/proc/PID/environ` (proc(5)).
fn marked(path: &Path) -> Vec<Pid> {
    let mark = format!("{MARK}={}", path.display());
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut groups: Vec<Pid> = processes
        .filter_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok().and_then(Pid::from_raw)?;
            let environ = fs::read(entry.path().join("environ")).ok()?;
            let is_ours =
                environ.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes());
            is_ours.then(|| getpgid(Some(pid)).ok())?
        })
        .collect();
    groups.sort_unstable_by_key(|pid| pid.as_raw_nonzero());
    groups.dedup();
    groups
}

fn start_ticks(pid: i32) -> Option<u64> {
    stat_field(pid, 22)?.parse().ok()
}

/// A field of `/proc/PID/stat` after the second, the name, which may hold blanks and parentheses.
fn stat_field(pid: i32, number: usize) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let after_name = stat.rsplit_once(')')?.1;
    after_name.split_whitespace().nth(number - 3).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::{ChildRecord, MARK};
    use crate::sys::exec::{Exec, ExecError, Exit, Job, SystemExec};
    use crate::sys::time::clock::SystemClock;

    fn sh(script: &str, record: PathBuf) -> Job {
        let job = Job::new("/bin/sh", Duration::from_secs(20)).args(["-c", script]);
        Job { record: Some(record), ..job.env("PATH", "/usr/bin:/bin") }
    }

    fn end(record: &std::path::Path) -> bool {
        ChildRecord::end_leftover(record, Duration::from_secs(5), &SystemClock::default())
    }

    #[test]
    fn a_record_goes_with_a_child_that_ends_by_itself() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("child");
        let poll = format!("test \"${MARK}\" = '{}' && test -e \"${MARK}\"", record.display());
        let done = SystemExec::default().run(&sh(&poll, record.clone())).unwrap();
        assert_eq!(done.exit, Exit::Code(0), "it is written down, and marked");
        assert!(!record.exists());
        SystemExec::default().run(&sh("kill -9 $$", record.clone())).unwrap();
        assert!(record.exists(), "a killed one may have left something");
        assert!(!end(&record), "there is nobody to end");
        assert!(!record.exists());
        let lost = Job { program: "/no/such/program".into(), ..sh("", record.clone()) };
        assert!(matches!(SystemExec::default().run(&lost), Err(ExecError::NotFound(_))));
        assert!(!record.exists());
    }

    #[test]
    fn a_child_is_found_by_its_record_or_by_its_mark() {
        for written in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let (record, ready) = (dir.path().join("child"), dir.path().join("ready"));
            let (tell, told) = channel();
            std::thread::scope(|scope| {
                let script = format!("echo >'{}'; sleep 20 & wait", ready.display());
                let job = sh(&script, record.clone());
                scope.spawn(move || tell.send(SystemExec::default().run(&job).unwrap().exit));
                renew_test_kit::wait_for("the child", || ready.exists().then_some(()));
                if !written {
                    // As when its maker dies before it knows which process it made.
                    ChildRecord::announce(&record);
                }
                assert!(end(&record), "it was running");
                assert_eq!(told.recv().unwrap(), Exit::Signal(15));
            });
            assert!(!record.exists());
        }
    }
}
