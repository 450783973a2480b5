//! `make help` lists every target, and plain `make` builds, with the jobs that the memory allows.

use std::collections::BTreeSet;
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
    assert_eq!(make("--dry-run").trim(), "cargo build --release");
}

fn make(argument: &str) -> String {
    let mut make = Command::new("make");
    // The make that runs this test would pass its options and variables on.
    make.env_clear().env("PATH", std::env::var("PATH").expect("a PATH"));
    let output = make.current_dir(root()).arg(argument).output().expect("make");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
