//! Signals a process, such as a container's first one, after checking its control group. The
//! process id alone may have been reused.

#![expect(clippy::disallowed_methods, reason = "reads /proc")]

use std::fs;
use std::io::{ErrorKind, Result};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

/// Sends a signal, named without `SIG`, to a process if one of its control groups has `cgroup` in
/// its path.
///
/// # Errors
/// Fails, without sending, if the process is gone, is in another group or may not be signalled.
pub fn send(pid: i32, cgroup: &str, signal: &str) -> Result<()> {
    let signal = named(signal).ok_or(ErrorKind::InvalidInput)?;
    // Open the process before the check, so that its id cannot be reused in between
    // (pidfd_open(2)). Linux before 5.3 lacks that call, and an older filter of seccomp denies it.
    let id = Pid::from_raw(pid).ok_or(ErrorKind::NotFound)?;
    let process = match pidfd_open(id, PidfdFlags::empty()) {
        Err(Errno::NOSYS | Errno::PERM) => None,
        opened => Some(opened?),
    };
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
    if cgroup.is_empty() || !groups.contains(cgroup) {
        return Err(ErrorKind::NotFound.into());
    }
    Ok(process.map_or_else(|| kill_process(id, signal), |it| pidfd_send_signal(it, signal))?)
}

pub fn named(signal: &str) -> Option<Signal> {
    Some(match signal {
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "QUIT" => Signal::QUIT,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        "WINCH" => Signal::WINCH,
        "CONT" => Signal::CONT,
        "URG" => Signal::URG,
        "IO" => Signal::IO,
        "PWR" => Signal::POWER,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::send;

    #[test]
    fn a_signal_reaches_only_its_target() {
        let pid = i32::try_from(std::process::id()).unwrap();
        for (pid, cgroup, signal, expected) in [
            (pid, "/no-such-group", "URG", ErrorKind::NotFound),
            (pid, "", "URG", ErrorKind::NotFound),
            (0, "/", "URG", ErrorKind::NotFound),
            (pid, "/", "KILL", ErrorKind::InvalidInput),
        ] {
            assert_eq!(send(pid, cgroup, signal).unwrap_err().kind(), expected, "{cgroup}");
        }
        // URG is ignored by who does not ask for it.
        send(pid, "/", "URG").unwrap();
    }
}
