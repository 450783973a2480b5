//! What is packaged beside the program: the man page and the completions know all that its help tells, and
//! every unit has the same narrow sandbox.

#![allow(clippy::disallowed_methods, reason = "a test is not the product: it lays out files")]
#![allow(clippy::expect_used, clippy::panic, reason = "a test says no by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

const RENEW: &str = env!("CARGO_BIN_EXE_renew");

fn packaging() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/packaging"))
}

/// What a program prints that has to succeed.
fn output(program: impl AsRef<std::ffi::OsStr>, args: &[&str]) -> String {
    let done = Command::new(program).args(args).output().expect("a program");
    assert!(done.status.success(), "{args:?}: {done:?}");
    String::from_utf8(done.stdout).expect("UTF-8")
}

/// The long options in a text, without values.
fn flags(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-'));
    let flags = words.filter(|word| word.strip_prefix("--").is_some_and(|name| !name.is_empty()));
    flags.map(str::to_owned).collect()
}

/// The part of a text between two marks.
#[track_caller]
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start:?} in:\n{text}"));
    rest.split(end).next().unwrap_or(rest)
}

#[test]
fn man_page_and_completions_know_every_command_and_flag() {
    let dir = tempfile::tempdir().expect("a folder");
    let made = dir.path().to_str().expect("UTF-8");
    output(packaging().join("texts"), &[RENEW, made]);
    let read = |name: &str| fs::read_to_string(dir.path().join(name)).expect("a file");
    let (man, bash) = (read("renew.1").replace("\\-", "-"), read("renew.bash"));
    let (zsh, fish) = (read("_renew"), read("renew.fish"));

    let overview = output(RENEW, &["--help"]);
    let general = flags(between(&overview, "\nOptions:\n", "\n\n"));
    assert!(general.contains("--config"), "{general:?}");
    let list = between(&overview, "\nCommands:\n", "\n\n").lines();
    let helps: BTreeMap<&str, String> = list
        .filter_map(|line| line.split_whitespace().next())
        .map(|name| (name, output(RENEW, &[name, "--help"])))
        .collect();
    assert!(helps.contains_key("sync"), "{overview}");

    let fish_flag = |flag: &str| format!(" -l {} ", flag.trim_start_matches('-'));
    for flag in &general {
        assert!(between(&man, ".SH OPTIONS", ".SH").contains(flag.as_str()), "man: {flag}");
        assert!(between(&bash, ":-*) words='", "'").contains(flag.as_str()), "bash: {flag}");
        assert!(between(&zsh, "everywhere=(", "\n    )").contains(flag.as_str()), "zsh: {flag}");
        let known = |line: &str| !line.contains(" -n ") && line.contains(&fish_flag(flag));
        assert!(fish.lines().any(known), "fish: {flag}");
    }
    for (name, help) in helps.into_iter().filter(|(name, _)| *name != "help") {
        let page = between(&man, &format!("\n.SS {name}\n"), "\n.S");
        assert!(between(&man, ".SH COMMANDS", ".SH").contains(&format!("\\fB{name}\\fR")));
        assert!(between(&bash, "help:*) words='", "'").split(' ').any(|word| word == name));
        assert!(between(&zsh, "commands=(", "\n    )").contains(&format!("'{name}:")));
        assert!(fish.contains(&format!("__fish_use_subcommand -a {name} ")));
        // An example may go on with another command.
        let own = help.split("\nExample").next().unwrap_or_default();
        for flag in flags(own).difference(&general) {
            let at = format!("{flag} of {name}");
            assert!(page.contains(flag.as_str()), "man: {at}");
            let words = between(&bash, &format!(" {name}:-*) words='"), "'");
            assert!(words.split(' ').any(|word| word == flag), "bash: {at}");
            let words = between(&zsh, &format!("\n        {name}) "), ";;");
            assert!(words.contains(&format!("{flag}[")), "zsh: {at}");
            let after = format!("'__fish_seen_subcommand_from {name}'");
            let known = |line: &str| line.contains(&after) && line.contains(&fish_flag(flag));
            assert!(fish.lines().any(known), "fish: {at}");
        }
    }

    // The one for bash is asked, as the shell does it.
    fs::write(
        dir.path().join("renew.json"),
        r#"{ "services": [{ "name": "shop", "compose_files": ["compose.yml"] }] }"#,
    )
    .expect("a file");
    let ask = "cd \"$1\" && . ./renew.bash && shift && COMP_WORDS=(\"$@\") COMP_CWORD=$(($# - 1)) \
               && _renew && echo \"${COMPREPLY[*]}\"";
    for (typed, offered) in [
        (&["his"][..], "history"),
        (&["sync", "--dr"], "--dry-run"),
        (&["sync", "--service", ""], "shop"),
        (&["--config", "renew.json", "pause", ""], "shop"),
        (&["pause", "--for", ""], ""),
    ] {
        let answer = output("bash", &[&["-c", ask, "ask", made, RENEW], typed].concat());
        assert_eq!(answer.trim(), offered, "{typed:?}");
    }
}

/// What a unit may do: the settings behind its comment on `renew.service`.
fn sandbox(unit: &str) -> Vec<String> {
    let text = fs::read_to_string(packaging().join(unit)).expect("a unit");
    let (_, rest) = text.split_once("\nCapabilityBoundingSet=").expect("a sandbox");
    let rest = rest.split("\n[Install]").next().unwrap_or(rest);
    let lines = rest.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

#[test]
fn every_unit_has_the_same_narrow_sandbox() {
    let own = sandbox("renew.service");
    assert!(own.len() > 15, "{own:?}");
    for unit in ["renew.service", "renew@.service", "renew-sync.service"] {
        assert_eq!(sandbox(unit), own, "{unit}");
        let path = packaging().join(unit);
        let path = path.to_str().expect("UTF-8");
        // It fails if the exposure is above 3.0.
        output(
            "systemd-analyze",
            &["security", "--offline=true", "--threshold=30", "--no-pager", path],
        );
    }
}
