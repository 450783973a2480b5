//! The environment of this process and the identity of this host. Read here, handed down as values.

#![expect(clippy::disallowed_methods, reason = "reads what the kernel and /etc tell")]

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The variables for proxies and certificate authorities (curl(1), git-config(1)), which are passed
/// on to git unchanged.
pub const NETWORK: &[&str] = &[
    "http_proxy",
    "https_proxy",
    "HTTPS_PROXY",
    "all_proxy",
    "ALL_PROXY",
    "no_proxy",
    "NO_PROXY",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "GIT_SSL_CAINFO",
    "GIT_SSL_CAPATH",
];

/// The value of an environment variable; unset and empty are the same.
#[expect(clippy::disallowed_methods, reason = "the one place that reads the environment")]
pub fn var(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

/// Like [`var`], as text; a value that is not UTF-8 counts as unset.
pub fn text(name: &str) -> Option<String> {
    var(name).and_then(|value| value.into_string().ok())
}

/// The whole environment, for a child that works for the person who started renew.
pub fn all() -> Vec<(OsString, OsString)> {
    std::env::vars_os().collect()
}

/// The short name of this host, as `uname -n` gives it.
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The effective user id of this process.
pub fn effective_uid() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns true if the kernel has a QEMU emulator registered for `architecture`, which is named as
/// in image manifests.
pub fn emulates(architecture: &str) -> bool {
    let machine = match architecture {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        "386" => "i386",
        "loong64" => "loongarch64",
        other => other,
    };
    let registered = PathBuf::from("/proc/sys/fs/binfmt_misc").join(format!("qemu-{machine}"));
    std::fs::read_to_string(registered).is_ok_and(|text| text.starts_with("enabled"))
}

/// The directories in which commands are looked up: `PATH`, or the usual system ones.
pub fn search_path() -> OsString {
    var("PATH").unwrap_or_else(|| {
        OsString::from("/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
    })
}

/// Checks if `program` is in the `PATH` of this host's docker engine. Returns `None` if that cannot
/// be read; only root and the engine's user may read it.
pub fn engine_finds(program: &str) -> Option<bool> {
    let mut known = None;
    for process in fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path()) {
        if process_name(&process) != "dockerd" {
            continue;
        }
        let environment = fs::read(process.join("environ")).ok()?;
        let path = environment
            .split(|byte| *byte == 0)
            .find_map(|variable| variable.strip_prefix(b"PATH="))?;
        // The engine may have another root directory.
        let root = process.join("root");
        let mut folders = std::env::split_paths(OsStr::from_bytes(path));
        let found = known == Some(true)
            || folders
                .any(|dir| root.join(dir.strip_prefix("/").unwrap_or(&dir)).join(program).exists());
        known = Some(found);
    }
    known
}

/// Looks a command up in [`search_path`]. Only regular files count.
pub fn find_program(name: &str) -> Option<PathBuf> {
    std::env::split_paths(&search_path()).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// An account of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// Primary group id.
    pub gid: u32,
    /// Home directory.
    pub home: PathBuf,
}

/// The account of a user id in `/etc/passwd`; a static binary has no other name service.
pub fn account(uid: u32) -> Option<Account> {
    let text = std::fs::read_to_string("/etc/passwd").ok()?;
    text.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        let [_, _, id, gid, _, home, ..] = fields[..] else { return None };
        (id.parse() == Ok(uid))
            .then(|| Some(Account { gid: gid.parse().ok()?, home: PathBuf::from(home) }))?
    })
}

/// The current directory, or `/` if it was deleted.
pub fn current_dir() -> PathBuf {
    std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/"))
}

/// The user who started this process with sudo, as sudo(8) tells it.
pub fn sudo_user() -> Option<u32> {
    text("SUDO_UID")?.parse().ok()
}

/// The name of the process whose folder in `/proc` this is; empty once it has ended.
pub fn process_name(process: &Path) -> String {
    fs::read_to_string(process.join("comm")).unwrap_or_default().trim_end().to_owned()
}

/// The names of the parent of this process, of its parent, and so on.
pub fn ancestors() -> impl Iterator<Item = String> {
    let parents = std::iter::successors(parent_of(Path::new("/proc/self")), |last| parent_of(last));
    parents.map(|process| process_name(&process))
}

fn parent_of(process: &Path) -> Option<PathBuf> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    // The name may contain anything. The state and the parent follow it (`proc_pid_stat(5)`).
    Some(Path::new("/proc").join(stat.rsplit_once(") ")?.1.split(' ').nth(1)?))
}

/// The systemd service that this process belongs to, by its control group (cgroups(7)).
pub fn service_unit() -> Option<String> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    groups.rsplit(['/', '\n']).find(|name| name.ends_with(".service")).map(str::to_owned)
}

/// The id that the kernel has drawn for this boot (random(4)); empty if it cannot be read.
pub fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// Time since the boot of this host, in whole seconds.
pub fn uptime() -> Option<Duration> {
    let text = fs::read_to_string("/proc/uptime").ok()?;
    Some(Duration::from_secs(text.split('.').next()?.parse().ok()?))
}

/// The columns and rows of the terminal on standard output; each is 0 if nobody has set it.
pub fn terminal_size() -> Option<(usize, usize)> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some((size.ws_col.into(), size.ws_row.into()))
}
