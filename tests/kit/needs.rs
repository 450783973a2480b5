//! The prerequisites of a test. One that lacks any says that it is left out, and with
//! `RENEW_ENGINE_TIER=required` it fails: it never passes in silence.

use std::io::Write;
use std::path::PathBuf;

/// Returns `is_there`, after reporting the test as left out if `what` is not.
#[must_use]
#[track_caller]
pub fn has(what: &str, is_there: bool) -> bool {
    if !is_there {
        let is_required = std::env::var("RENEW_ENGINE_TIER").is_ok_and(|tier| tier == "required");
        assert!(
            !is_required,
            "this test needs {what}: see docs/internals/testing.md and scripts/setup"
        );
        left_out(&format!("it needs {what}"));
    }
    is_there
}

/// Returns true if the test runs as root.
#[must_use]
#[track_caller]
pub fn root() -> bool {
    has("root", rustix::process::geteuid().is_root())
}

/// Returns true if all these programs are installed.
#[must_use]
#[track_caller]
pub fn programs(names: &[&str]) -> bool {
    let mut missing = names.to_vec();
    missing.retain(|name| find_program(name).is_none());
    has(&missing.join(", "), missing.is_empty())
}

/// Returns the path of an installed program.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    dirs.map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// Says that the rest of this test does not run. Called directly only for a trait of the host that
/// no set-up can change.
///
/// The harness will call the test `ok`, so `scripts/tally` corrects its count from the file that
/// `RENEW_LEFT_OUT` names. Only the test's own thread has its name: ask before starting others.
pub fn left_out(why: &str) {
    let thread = std::thread::current();
    let line = format!("{}: {why}\n", thread.name().unwrap_or("a part of a test"));
    // The harness captures the print macros, and drops their output if the test passes.
    let _ = std::io::stderr().write_all(format!("left out: {line}").as_bytes());
    if let Some(path) = std::env::var_os("RENEW_LEFT_OUT") {
        let mut list = std::fs::File::options().append(true).open(path).expect("the list");
        list.write_all(line.as_bytes()).expect("a line in the list");
    }
}
