//! Rules for the source that the compiler and clippy cannot check: layers, purity, file size and
//! comparisons of text. A failure names the file and the fix.

mod crates;
mod graph;
mod impls;
mod imports;
mod typed_model;

use std::fs;
use std::path::{Path, PathBuf};

/// The most lines of product code in a file. Past 350 a file deserves a second look, but a limit that
/// close makes people put code wherever it fits.
const LINES_MAX: usize = 500;

/// What only `sys` may name, and the replacement.
const ONLY_IN_SYS: &[(&str, &str)] = &[
    ("std::process::Command", "sys::exec"),
    ("Command::new(", "sys::exec"),
    ("Instant::now", "sys::time::clock"),
    ("SystemTime", "sys::time::clock"),
    ("Utc::now", "sys::time::clock"),
    ("Local::now", "sys::time::clock"),
    ("thread::sleep", "sys::time::clock"),
    ("env::var", "sys::env"),
];

/// What the pure deciders may not name.
const NOT_IN_DECIDE: &[&str] =
    &["std::fs", "std::net", "std::process", "std::thread", "std::env", "std::time::Instant"];

pub fn sources(below: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut open = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(below)];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).expect("a source folder").flatten() {
            let path = entry.path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|ext| ext == "rs") {
                let text = fs::read_to_string(&path).expect("a source file");
                found.push((path, text));
            }
        }
    }
    found.sort();
    assert!(!found.is_empty(), "no sources below {below}: the rule would pass on nothing");
    found
}

/// The layer of a source file.
fn module_of(path: &Path) -> String {
    let below =
        path.strip_prefix(Path::new(env!("CARGO_MANIFEST_DIR")).join("src")).expect("in src");
    imports::layer(below.to_str().expect("a plain name")).trim_end_matches(".rs").to_owned()
}

/// The part of a file that ships: everything before its inline test module.
fn product(text: &str) -> &str {
    text.split("#[cfg(test)]\nmod tests {").next().unwrap_or(text)
}

fn complain(problems: &[String]) {
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

#[test]
fn source_files_stay_within_the_line_limit() {
    let mut problems = Vec::new();
    for (path, text) in sources("src") {
        let lines = product(&text).lines().count();
        if lines > LINES_MAX {
            problems.push(format!("{}: {lines} lines, split it by what it does", path.display()));
        }
    }
    complain(&problems);
}

#[test]
fn only_sys_uses_processes_clock_and_environment_and_decide_is_pure() {
    let mut problems = Vec::new();
    for (path, text) in sources("src") {
        let module = module_of(&path);
        for (number, line) in product(&text).lines().enumerate() {
            let at = format!("{}:{}", path.display(), number + 1);
            // The replacement has the name of what it replaces.
            let line = line.replace("sys::env::var", "");
            for (banned, instead) in ONLY_IN_SYS {
                if module != "sys" && line.contains(banned) {
                    problems.push(format!("{at}: {banned} is for sys; use {instead}"));
                }
            }
            for banned in NOT_IN_DECIDE {
                if module == "decide" && line.contains(banned) {
                    problems.push(format!("{at}: decide is pure and must not name {banned}"));
                }
            }
        }
    }
    complain(&problems);
}

/// Why a line with an `ignore` attribute is not good enough, if it is one: a test that is not run
/// says why, and names the issue (`#12`, or an address) that it waits for.
fn badly_ignored(line: &str) -> bool {
    let Some(rest) = line.trim_start().strip_prefix("#[ignore") else { return false };
    let reason = rest.trim_start().strip_prefix('=').unwrap_or_default();
    let number = |part: &str| part.starts_with(|c: char| c.is_ascii_digit());
    !(reason.split('#').skip(1).any(number) || reason.contains("https://"))
}

#[test]
fn sources_have_no_todo_markers_or_unexplained_ignores() {
    // Put together here, so that the rule does not find itself.
    let words = [["TO", "DO"], ["FIX", "ME"], ["XX", "X"]].map(|parts| parts.concat());
    let mut problems = Vec::new();
    for below in ["src", "tests"] {
        for (path, text) in sources(below) {
            for (number, line) in text.lines().enumerate() {
                if words.iter().any(|word| line.contains(word.as_str())) || badly_ignored(line) {
                    problems.push(format!("{}:{}: {line}", path.display(), number + 1));
                }
            }
        }
    }
    complain(&problems);
    for (line, bad) in [
        ("#[ignore]", true),
        ("    #[ignore = \"slow\"]", true),
        ("#[ignore = \"needs a second engine, see #12\"]", false),
        ("#[ignore = \"https://git.example.org/renew/issues/12\"]", false),
        ("#[test]", false),
    ] {
        assert_eq!(badly_ignored(line), bad, "{line}");
    }
}

/// The crates that every reader of this code knows; any other says above its line what it is for.
const KNOWN_CRATES: &[&str] = &[
    "serde",
    "serde_json",
    "cron",
    "chrono",
    "ureq",
    "sha2",
    "log",
    "env_logger",
    "ctrlc",
    "lexopt",
];

/// The dependencies of a manifest: their name, their line number, and whether the line above it is
/// a comment.
fn dependencies(manifest: &str) -> Vec<(&str, usize, bool)> {
    let mut found = Vec::new();
    let mut inside = false;
    let mut above = "";
    for (number, line) in manifest.lines().enumerate() {
        if line.starts_with('[') {
            inside = line.ends_with("dependencies]");
        } else if let (true, Some((name, _))) = (inside, line.split_once('='))
            && !line.starts_with('#')
            && !line.starts_with("renew-")
            && !line.contains(".workspace")
        {
            found.push((name.trim(), number + 1, above.starts_with("# ")));
        }
        above = line;
    }
    found
}

#[test]
fn each_uncommon_dependency_has_a_comment() {
    let manifest = include_str!("../../Cargo.toml");
    let found = dependencies(manifest);
    for known in KNOWN_CRATES {
        assert!(found.iter().any(|(name, ..)| name == known), "{known} is known and not used");
    }
    let missing = found.iter().filter(|(name, _, said)| !said && !KNOWN_CRATES.contains(name));
    let problems: Vec<String> = missing
        .map(|(name, line, _)| format!("Cargo.toml:{line}: say above it what {name} is for"))
        .collect();
    complain(&problems);
}

/// Every text file of the project: what git ignores, and lock files, are not ours to write.
fn project_files() -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut open = vec![PathBuf::from(env!("CARGO_MANIFEST_DIR"))];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).expect("a folder").flatten() {
            let path = entry.path();
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if [".git", "target", "dist", ".renew", "Cargo.lock"].contains(&name.as_ref()) {
                continue;
            }
            if path.is_dir() {
                open.push(path);
            } else if let Ok(text) = fs::read_to_string(&path) {
                found.push((path, text));
            }
        }
    }
    found.sort();
    found
}

/// Editors, `rsync --exclude` and global ignore files drop such folders.
#[test]
fn no_source_folder_is_named_like_the_output_of_a_build() {
    let mut problems = Vec::new();
    for (path, _) in ["src", "tests", "benches"].into_iter().flat_map(sources) {
        let path = path.strip_prefix(env!("CARGO_MANIFEST_DIR")).expect("in the project");
        if path.iter().any(|name| name == "target" || name == "build") {
            problems.push(format!("{}: give its folder another name", path.display()));
        }
    }
    complain(&problems);
}

#[test]
fn files_name_no_local_paths_or_package_mirrors() {
    // Hosts of package registries and mirrors, and places of whoever wrote it. In two parts each,
    // so that the rule does not find itself.
    let traces = [
        ["crates", ".io"],
        ["npmjs", ".org"],
        ["pypi", ".org"],
        ["proxy.golang", ".org"],
        ["rubygems", ".org"],
        ["artifact", "ory"],
        ["/wo", "rk/"],
        ["/ho", "me/"],
        ["/Us", "ers/"],
        ["/tmp/", "wt"],
        [".cargo/", "registry"],
    ]
    .map(|parts| parts.concat());
    let mut problems = Vec::new();
    let files = project_files();
    assert!(files.iter().any(|(path, _)| path.ends_with("README.md")), "no README.md was read");
    for (path, text) in files {
        for (number, line) in text.lines().enumerate() {
            for trace in traces.iter().filter(|trace| line.contains(trace.as_str())) {
                problems.push(format!("{}:{}: {trace}", path.display(), number + 1));
            }
        }
    }
    complain(&problems);
}

#[test]
fn the_changelog_has_a_heading_for_this_version() {
    let heading = format!("## [{}]", env!("CARGO_PKG_VERSION"));
    let changelog = include_str!("../../CHANGELOG.md");
    assert!(
        changelog.lines().any(|line| line.starts_with(&heading)),
        "CHANGELOG.md has no `{heading}`: say what this version brings its users"
    );
}

#[test]
fn unit_tests_outside_sys_do_not_sleep() {
    // Clippy lets unit tests make the calls that it bans, for the sake of their files.
    for (path, text) in sources("src").iter().filter(|(path, _)| module_of(path) != "sys") {
        let is_test =
            path.ends_with("tests.rs") || path.parent().is_some_and(|dir| dir.ends_with("tests"));
        let tests =
            if is_test { text } else { text.split_once("mod tests {").unwrap_or_default().1 };
        for call in ["thread::sleep", "park_timeout", ".sleep(Duration"] {
            assert!(!tests.contains(call), "{}: use a fake clock, or `wait_for`", path.display());
        }
    }
}

/// Returns true if a line matches a reason, a message or a program's output against fixed text.
fn compares_text(line: &str) -> bool {
    const TEXTS: &[&str] = &[
        "reason",
        "cause.key()",
        "message",
        "resolution",
        "detail",
        "complaint",
        "stderr",
        ".status",
    ];
    const TESTS: &[&str] =
        &[" == ", " != ", ".contains(", ".starts_with(", ".ends_with(", ".strip_prefix("];
    let line = line.replace(".as_str()", "").replace("complaint()", "complaint");
    for text in TEXTS {
        for test in TESTS {
            if line.contains(&format!("{text}{test}\"")) {
                return true;
            }
        }
    }
    line.contains("cause.key()")
        && ["match ", "matches!", "==", "!=", "contains("].iter().any(|test| line.contains(test))
}

/// The files that may read renew's own sentences, each with the reason.
const READS_PROSE: &[(&str, &str)] = &[
    ("state/stored/history.rs", "reads the histories of earlier releases"),
    ("decide/repeat.rs", "makes the fingerprint of a message"),
    ("state/snapshots.rs", "shortens a line that the history has only as text"),
    ("cli/push/results.rs", "shortens a message for a table"),
    ("cli/why/text.rs", "leaves out the advice to run `renew why`"),
    ("notices/text.rs", "leaves out the advice to look at output that it quotes"),
    ("init/settle.rs", "leaves out a note, and notes have no cause"),
    ("stacks/stack/dry_run.rs", "sums up its own warnings in one line"),
    ("reconcile/pass/head.rs", "knows a folder without a service by its message"),
    ("events/transitions/wording.rs", "gives a command once"),
    ("status/conditions.rs", "gives a command once"),
    ("cli/wait.rs", "prints equal words once"),
    ("cli/printing/group.rs", "prints equal words once"),
    ("cli/printing/render.rs", "prints equal words once"),
    ("cli/printing/render/brief.rs", "prints equal words once"),
    ("cli/printing/diagnostics.rs", "prints equal words once"),
    ("config/diagnostic.rs", "prints equal words once"),
    ("reconcile/apply/batch.rs", "quotes a complaint of compose once"),
];

/// Returns true if a line compares a message or a detail with anything, or searches a sentence.
fn reads_prose(line: &str) -> bool {
    let has_any = |texts: &[&str], tests: &[&str]| {
        texts.iter().any(|text| tests.iter().any(|test| line.contains(&format!("{text}{test}"))))
    };
    let sentences = ["message", "detail", "description", "resolution", "note", ".msg"];
    let searches = [".contains(", ".starts_with(", ".ends_with(", ".strip_", ".split", ".rsplit"];
    // `Detail` is the verbosity of the output.
    has_any(&[".message", ".detail"], &[" ==", " !="]) && !line.contains("Detail::")
        || has_any(&sentences, &searches)
}

#[test]
fn no_decision_compares_the_text_of_a_reason_or_message() {
    let mut problems = Vec::new();
    for (path, text) in sources("src") {
        let is_test =
            path.ends_with("tests.rs") || path.parent().is_some_and(|dir| dir.ends_with("tests"));
        if is_test || module_of(&path) == "problem" || path.ends_with("text/normalize.rs") {
            continue;
        }
        let exception = READS_PROSE.iter().find(|(file, _)| path.ends_with(file));
        if let Some((file, why)) = exception
            && !product(&text).lines().any(reads_prose)
        {
            problems.push(format!("{file} no longer {why}: take it out of READS_PROSE"));
        }
        for (number, line) in (1..).zip(product(&text).lines()) {
            if compares_text(line) || exception.is_none() && reads_prose(line) {
                problems.push(format!(
                    "{}:{number}: match on a Cause, or translate the text in problem::foreign",
                    path.display()
                ));
            }
        }
    }
    complain(&problems);
    for (line, bad) in [
        ("error.reason == \"exited\"", true),
        ("LIST.contains(&problem.cause.key())", true),
        ("done.complaint().contains(\"denied\")", true),
        ("problem.cause == Cause::Exited", false),
    ] {
        assert_eq!(compares_text(line), bad, "{line}");
    }
    assert!(reads_prose("error.message == refusal.message"));
}
