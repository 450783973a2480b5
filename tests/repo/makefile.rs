//! `make help` lists every target, and plain `make` builds, with the jobs that the memory allows.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::docs::{read, root};

#[test]
fn help_lists_every_target_with_the_everyday_ones_first() {
    let help = make("help");
    let rows = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let listed: Vec<&str> = rows.filter(|name| !name.is_empty()).collect();
    assert!(listed.starts_with(&["build", "demo", "unit", "test", "lint"]), "{help}");

    let makefile = read("Makefile");
    let mut targets = BTreeSet::new();
    for line in makefile.lines().filter(|line| line.starts_with(char::is_lowercase)) {
        if let Some((names, _)) = line.split_once(':') {
            targets.extend(names.split_whitespace());
        }
    }
    assert_eq!(BTreeSet::from_iter(listed), targets, "each target has a `## ` line above it");
}

#[test]
fn make_without_a_target_builds() {
    let command = make("--dry-run");
    let (jobs, cargo) = command.trim().split_once(' ').expect("a variable and a command");
    assert!(jobs.starts_with("CARGO_BUILD_JOBS=") && cargo == "cargo build --release", "{command}");
}

#[test]
fn the_jobs_of_a_build_fit_the_lowest_limit_of_memory() {
    const LITTLE: &str = "1500000000";
    // `nproc` gives way to this variable.
    let eight_cores = ("OMP_NUM_THREADS", "8");
    for (available_kib, cgroup, limits, expected) in [
        ("64000000", "0::/", &[][..], "8"),
        ("4000000", "0::/", &[], "3"),
        ("400000", "0::/", &[], "1"),
        ("unknown", "0::/", &[], "1"),
        ("64000000", "0::/", &[("memory.max", LITTLE)], "1"),
        ("64000000", "0::/a/b c", &[("a/b c/memory.max", "max"), ("a/memory.max", LITTLE)], "1"),
        ("64000000", "0::/a", &[("a/memory.high", "2700000000"), ("b/memory.max", LITTLE)], "2"),
        ("64000000", "4:memory:/a\n0::/", &[("memory/a/memory.limit_in_bytes", LITTLE)], "1"),
    ] {
        let host = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: &str| {
            let path = host.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("folders");
            fs::write(path, format!("{text}\n")).expect("a file");
        };
        write("proc/meminfo", &format!("MemAvailable: {available_kib} kB"));
        write("proc/self/cgroup", cgroup);
        limits.iter().for_each(|(file, limit)| write(&format!("sys/fs/cgroup/{file}"), limit));
        let mut script = Command::new(root().join("scripts/build-jobs"));
        script.arg(host.path()).env_remove("CARGO_BUILD_JOBS").envs([eight_cores]);
        let printed = script.output().expect("a shell").stdout;
        assert_eq!(printed.trim_ascii(), expected.as_bytes(), "{available_kib} {limits:?}");
    }
}

fn make(argument: &str) -> String {
    let mut make = Command::new("make");
    // The make that runs this test would pass its options and variables on.
    make.env_clear().env("PATH", std::env::var("PATH").expect("a PATH"));
    let output = make.current_dir(root()).arg(argument).output().expect("make");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
