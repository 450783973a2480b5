//! The packaged files: the man page and the completions cover everything in `--help`, and all
//! systemd units have the same hardening.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use renew_test_kit::needs;

const RENEW: &str = env!("CARGO_BIN_EXE_renew");

fn packaging() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/packaging"))
}

/// Runs a program that must succeed, and returns its output.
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

/// Each command with the options that its help lists.
fn commands() -> BTreeMap<String, BTreeSet<String>> {
    let overview = output(RENEW, &["--help"]);
    let lines = between(&overview, "\nEveryday commands:\n", "\nOptions:").lines();
    let list = lines.filter(|line| line.starts_with("  ") && !line.starts_with("   "));
    let mut commands = BTreeMap::new();
    for name in
        list.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help")
    {
        let help = output(RENEW, &[name, "--help"]);
        let rows = help.lines().filter(|line| line.starts_with("  --"));
        let listed = rows.filter_map(|row| row.split_whitespace().next()).map(str::to_owned);
        commands.insert(name.to_owned(), listed.collect::<BTreeSet<_>>());
    }
    assert!(commands["sync"].contains("--now"), "{commands:?}");
    commands
}

#[test]
fn man_shows_every_command_and_flag_without_a_warning() {
    if !needs::programs(&["man"]) {
        return;
    }
    let show = "\"$0\" man | LC_ALL=C.UTF-8 MANWIDTH=80 man --warnings=w -l -";
    let done = Command::new("sh").args(["-c", show, RENEW]).output().expect("a shell");
    assert!(done.status.success() && done.stderr.is_empty(), "{done:?}");
    let page = String::from_utf8(done.stdout).expect("UTF-8");
    assert!(between(&page, "\nOPTIONS\n", "\nEACH").contains("-c, --config PATH"), "{page}");
    for (name, listed) in commands() {
        let lines = between(&page, &format!("\n   {name}\n"), "\nENVIRONMENT").lines();
        let own: Vec<&str> =
            lines.take_while(|line| line.is_empty() || line.starts_with("    ")).collect();
        assert!(flags(&own.join("\n")).is_superset(&listed), "{name}: {own:#?}");
    }
}

/// For each shell, a script that prints the completions for each line of the file `typed`.
const SHELLS: [(&str, &str); 3] = [
    (
        "bash",
        r#"source <(renew completions bash)
        while IFS= read -r line; do
            read -ra COMP_WORDS <<<"${line//=/ = }"
            [[ $line == *' ' ]] && COMP_WORDS+=('')
            COMP_CWORD=$((${#COMP_WORDS[@]} - 1)) _renew
            echo "${COMPREPLY[*]}"
        done <typed"#,
    ),
    (
        "fish",
        r"renew completions fish | source
        for line in (cat typed); echo (complete -C $line | string split -f1 \t); end",
    ),
    // zsh completes only in its line editor, on a terminal.
    (
        "zsh",
        r#"renew completions zsh >_renew
        echo 'fpath=($PWD $fpath); autoload compinit; compinit -u -D
        zle-line-init() {
            for typed in ${(f)"$(<typed)"}; do
                BUFFER=$typed; zle end-of-line; zle complete-word
                [[ $BUFFER == $typed ]] && BUFFER=
                print -r -- ${${BUFFER%[ =]}##* } >>offers
            done
            BUFFER=exit; zle accept-line
        }
        unsetopt auto_menu auto_list; zle -N zle-line-init' >.zshrc
        zmodload zsh/zpty; zpty editor TERM=xterm timeout -s HUP --foreground 120 zsh -di
        zpty -r editor >/dev/null; cat offers"#,
    ),
];

#[test]
fn real_shells_complete_every_command_and_flag_and_the_services() {
    if !needs::programs(&["bash", "fish", "zsh"]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a folder");
    for (file, name) in [("renew.json", "shop"), ("other.json", "blog")] {
        let config =
            format!(r#"{{"services": [{{"name": "{name}", "compose_files": ["c.yml"]}}]}}"#);
        fs::write(dir.path().join(file), config).expect("a file");
    }
    let mut cases = [
        ("--conf", "--config"),
        ("--config oth", "other.json"),
        ("--config other.json his", "history"),
        ("--config other.json pause ", "blog"),
        ("--config=other.json why ", "blog"),
        ("why -c other.json ", "blog"),
        ("sync --service ", "shop"),
        ("sync other --now ", "shop"),
        ("pause --for ", ""),
        ("pause --reason sync --dr", ""),
        ("push we", "web1"),
        ("push rollback we", "web1"),
        ("push rel", "releases"),
        ("push an", ""),
        ("completions z", "zsh"),
        ("help rollb", "rollback"),
    ]
    .map(|(typed, offered)| (typed.to_owned(), offered.to_owned()))
    .to_vec();
    for (name, listed) in commands() {
        cases.extend(listed.into_iter().map(|flag| (format!("{name} {flag}"), flag)));
        cases.push((name.clone(), name));
    }
    let lines: Vec<String> = cases.iter().map(|(typed, _)| format!("renew {typed}\n")).collect();
    fs::write(dir.path().join("typed"), lines.concat()).expect("a file");
    let bin = Path::new(RENEW).parent().expect("a folder").display();
    let (path, home) = (format!("PATH={bin}:/usr/bin:/bin"), dir.path().to_str().expect("UTF-8"));
    let enrol = "renew fleet init ann && renew fleet add web1 --address web1 --out-dir bundle";
    output("env", &["-iC", home, &path, &format!("HOME={home}"), "sh", "-c", enrol]);
    for (shell, script) in SHELLS {
        let offers =
            output("env", &["-iC", home, &path, &format!("HOME={home}"), shell, "-c", script]);
        assert_eq!(offers.lines().count(), cases.len(), "{shell}: {offers}");
        for (offers, (typed, expected)) in offers.lines().zip(&cases) {
            // zsh adds nothing to a word that is also the beginning of a longer one.
            let is_prefix = cases.iter().any(|(other, _)| other.starts_with(&format!("{typed}-")));
            let found = offers.split(' ').any(|word| word == expected);
            assert!(found || is_prefix && shell == "zsh", "{shell}: `{typed}` gives `{offers}`");
        }
    }
}

/// Returns a unit's hardening: the settings after the comment that refers to `renew.service`.
fn sandbox(unit: &str) -> Vec<String> {
    let text = fs::read_to_string(packaging().join(unit)).expect("a unit");
    let (_, rest) = text.split_once("\nCapabilityBoundingSet=").expect("a sandbox");
    let rest = rest.split("\n[Install]").next().unwrap_or(rest);
    let lines = rest.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

#[test]
fn every_unit_has_the_same_narrow_sandbox() {
    if !needs::programs(&["systemd-analyze"]) {
        return;
    }
    // Where systemd has never run, the tool creates its folder.
    if !std::path::Path::new("/run/systemd").exists() && !needs::root() {
        return;
    }
    let own = sandbox("renew.service");
    assert!(own.len() > 15, "{own:?}");
    for unit in ["renew.service", "renew@.service", "renew-sync.service"] {
        assert_eq!(sandbox(unit), own, "{unit}");
        let path = packaging().join(unit);
        let path = path.to_str().expect("UTF-8");
        // It fails if the exposure is above 3.2.
        output(
            "systemd-analyze",
            &["security", "--offline=true", "--threshold=32", "--no-pager", path],
        );
    }
}
