//! Processor time (user and system) of processes, with all that they started and waited for.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::process::Pid;

/// Processor time of one run with all it started and waited for.
pub fn mean(runs: u32, work: &dyn Fn()) -> Duration {
    let before = children();
    (0..runs).for_each(|_| work());
    (children() - before) / runs
}

/// Processor time of all children that have ended.
pub fn children() -> Duration {
    sum("self", &[16, 17])
}

/// Processor time of a running process and of its children that have ended.
pub fn of(pid: Pid) -> Duration {
    sum(&pid.as_raw_nonzero().to_string(), &[14, 15, 16, 17])
}

/// The process of the engine. Under socket activation the socket names systemd instead.
pub fn engine(socket: &str) -> Pid {
    let stream = UnixStream::connect(socket).expect("the engine");
    let peer = rustix::net::sockopt::socket_peercred(stream).expect("its process").pid;
    let text = std::fs::read_to_string("/var/run/docker.pid").unwrap_or_default();
    let of_host = text.trim().parse().ok().and_then(Pid::from_raw);
    of_host.filter(|_| peer.is_init()).unwrap_or(peer)
}

/// Processor time of the engine, and of every containerd with its shims that have ended.
pub fn of_engine(socket: &str) -> Duration {
    let all = std::fs::read_dir("/proc").expect("the processes").flatten();
    let is_containerd = |it: &std::fs::DirEntry| {
        std::fs::read_to_string(it.path().join("comm")).is_ok_and(|name| name == "containerd\n")
    };
    let pids = all.filter(is_containerd).filter_map(|it| it.file_name().to_str()?.parse().ok());
    pids.filter_map(Pid::from_raw).chain([engine(socket)]).map(of).sum()
}

/// Adds up fields of proc_pid_stat(5), which count ticks of 10 ms.
fn sum(process: &str, wanted: &[usize]) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("the process");
    let (_, fields) = stat.rsplit_once(") ").expect("a command name");
    let ticks = |field: &usize| {
        let text = fields.split(' ').nth(field - 3).expect("a field");
        text.parse::<u64>().expect("a number")
    };
    Duration::from_millis(10 * wanted.iter().map(ticks).sum::<u64>())
}
