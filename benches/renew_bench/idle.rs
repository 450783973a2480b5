//! An idle daemon with a hundred services: the memory that is resident, and how often it wakes. It
//! needs no engine, since nothing is due.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::memory::binaries;
use crate::table::{Figure, Table};

const SERVICES: u32 = 100;
const RESIDENT_BUDGET: u64 = 10 << 20;
const ANONYMOUS_BUDGET: u64 = 2 << 20;
/// The measuring period. The budget allows one check of the configuration every two seconds, and
/// one more if the period starts with one.
const WATCHED: Duration = Duration::from_secs(20);
const WAKES_BUDGET: u64 = 11;

pub fn measure(table: &mut Table) {
    let dir = tempfile::tempdir().expect("a folder");
    let services: Vec<String> = (0..SERVICES)
        .map(|n| {
            let folder = dir.path().join(format!("repo/s{n}"));
            fs::create_dir_all(&folder).expect("a folder");
            fs::write(folder.join("compose.yaml"), "services: {}\n").expect("a file");
            format!(
                r#"{{"name": "s{n}", "compose_files": ["s{n}/compose.yaml"], "schedule": "@yearly"}}"#
            )
        })
        .collect();
    git(&dir.path().join("repo"));
    let services = services.join(",");
    let config =
        format!(r#"{{"repo": {{"dir": "repo"}}, "state_dir": "state", "services": [{services}]}}"#);
    fs::write(dir.path().join("renew.json"), config).expect("a file");
    for (name, binary) in binaries() {
        let daemon = Daemon::start(&binary, dir.path());
        let pid = Pid::from_child(&daemon.0);
        count_wakes(table, &format!("idle daemon, {name}"), pid);
        let memory = Memory::of(pid);
        let budget = |bytes| (name == "shipped").then_some(Figure::Bytes(bytes));
        let what = format!("idle daemon, {SERVICES} services: resident, {name}");
        table.figure(what, Figure::Bytes(memory.resident), budget(RESIDENT_BUDGET));
        let anonymous = Figure::Bytes(memory.anonymous);
        table.figure("  of that, not backed by a file", anonymous, budget(ANONYMOUS_BUDGET));
    }
}

/// Adds the wake-ups of a daemon that has just started and has nothing to do.
pub fn count_wakes(table: &mut Table, what: &str, daemon: Pid) {
    std::thread::sleep(Duration::from_secs(3));
    let before = wakes(daemon);
    std::thread::sleep(WATCHED);
    let count = Figure::Count(wakes(daemon).saturating_sub(before));
    let what = format!("{what}: wake-ups in {} s", WATCHED.as_secs());
    table.figure(what, count, Some(Figure::Count(WAKES_BUDGET)));
}

/// Voluntary context switches of all threads: the waits that ended.
pub fn wakes(pid: Pid) -> u64 {
    let tasks = fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero())).expect("threads");
    tasks.flatten().map(|task| field(&task.path(), "voluntary_ctxt_switches:")).sum()
}

/// The memory of a process, in bytes.
#[derive(Clone, Copy, Default)]
pub struct Memory {
    pub resident: u64,
    /// The rest is the program's own file, which the kernel can drop at any time.
    pub anonymous: u64,
}

impl Memory {
    pub fn of(pid: Pid) -> Memory {
        let dir = format!("/proc/{}", pid.as_raw_nonzero());
        let bytes = |name| field(Path::new(&dir), name) << 10;
        Memory { resident: bytes("VmRSS:"), anonymous: bytes("RssAnon:") }
    }
}

fn git(dir: &Path) {
    let status = Command::new("git").args(["init", "-q"]).current_dir(dir).status();
    assert!(status.expect("git").success());
}

struct Daemon(Child);

impl Daemon {
    fn start(binary: &Path, dir: &Path) -> Daemon {
        let mut renew = Command::new(binary);
        renew.args(["--config", "renew.json", "run"]).current_dir(dir);
        renew.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Daemon(renew.spawn().expect("renew"))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

/// A number of proc_pid_status(5).
pub fn field(dir: &Path, name: &str) -> u64 {
    let text = fs::read_to_string(dir.join("status")).expect("a status");
    let value = text.lines().find_map(|line| line.strip_prefix(name)).expect("the field");
    let number = value.split_whitespace().next().and_then(|number| number.parse().ok());
    number.expect("a number")
}
