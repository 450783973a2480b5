//! Lists the host's processes from `/proc` (proc(5)). Sends no signal.

#![expect(clippy::disallowed_methods, reason = "reads /proc")]

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

/// A running process.
#[derive(Debug)]
pub struct HostProcess {
    /// Its program and arguments.
    pub args: Vec<OsString>,
    /// Its working directory, if this process may see it.
    pub dir: Option<PathBuf>,
}

/// Lists the visible processes whose name begins with `prefix`.
#[must_use]
pub fn named(prefix: &str) -> Vec<HostProcess> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let path = entry.path();
        if fs::read(path.join("comm")).is_ok_and(|name| name.starts_with(prefix.as_bytes()))
            && let Ok(line) = fs::read(path.join("cmdline"))
        {
            let args = line.split(|byte| *byte == 0).map(|arg| OsStr::from_bytes(arg).to_owned());
            let dir = fs::read_link(path.join("cwd")).ok();
            found.push(HostProcess { args: args.collect(), dir });
        }
    }
    found
}
