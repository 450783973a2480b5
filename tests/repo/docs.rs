//! The documentation matches the program: its JSON and shell blocks parse, its links, commands and
//! cited files exist, and the example has every field.

#[path = "../support/markdown.rs"]
pub mod markdown;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use renew_core::config;
use renew_core::config::fields::FIELDS;

pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|cause| panic!("{name}: {cause}"))
}

/// The pages in `docs` and its folders.
fn manual() -> Vec<PathBuf> {
    let folders = ["docs", "docs/rules", "docs/internals", "docs/reference"];
    folders.into_iter().flat_map(pages_in).collect()
}

/// The manual, the pages at the top of the repository, and the map of the tests.
fn pages() -> Vec<PathBuf> {
    [manual(), pages_in(""), pages_in("tests")].concat()
}

fn pages_in(folder: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(root().join(folder)).expect("a folder");
    let mut pages: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    pages.retain(|page| page.extension().is_some_and(|ext| ext == "md"));
    pages.sort();
    pages
}

/// The code of all blocks in one language, each after its place.
fn blocks_in(language: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for page in pages() {
        for block in markdown::blocks(&fs::read_to_string(&page).expect("a page")) {
            if block.language == language {
                found.push((format!("{}#{}", page.display(), block.name), block.code));
            }
        }
    }
    assert!(!found.is_empty(), "no block is in {language}");
    found
}

#[test]
fn every_json_block_parses_and_whole_configurations_validate() {
    let mut whole = 0;
    for (at, block) in blocks_in("json") {
        let value: serde_json::Value =
            serde_json::from_str(&block).unwrap_or_else(|cause| panic!("{at}: {cause}"));
        if value.pointer("/services/0/compose_files").is_some() {
            whole += 1;
            if let Err(errors) = config::parse(block.as_bytes(), Path::new("/srv/renew.json")) {
                panic!("{at}: {errors:#?}");
            }
        }
    }
    assert!(whole >= 8, "only {whole} whole configurations were found");
}

#[test]
fn every_shell_block_parses() {
    let mut scripts = [blocks_in("sh"), blocks_in("cron")].concat();
    for (at, session) in blocks_in("console") {
        let commands = session.lines().filter_map(|line| line.strip_prefix("$ "));
        scripts.extend(commands.map(|command| (at.clone(), command.to_owned())));
    }
    for (at, script) in scripts {
        let parsed = Command::new("sh").args(["-n", "-c", &script]).output().expect("a shell");
        assert!(parsed.status.success(), "{at}: {parsed:?}");
    }
}

#[test]
fn every_shell_block_of_the_guides_is_in_a_walkthrough() {
    let files = fs::read_dir(root().join("tests/walkthroughs")).expect("the scripts").flatten();
    let scripts: String = files.map(|it| fs::read_to_string(it.path()).expect("text")).collect();
    for page in markdown::WALKED_PAGES {
        let blocks = markdown::blocks(&read(&format!("docs/{page}.md")));
        for block in blocks.iter().filter(|block| block.language == "sh") {
            let call = format!("step {page}/{}", block.name);
            assert!(scripts.contains(&call), "no script in tests/walkthroughs has `{call}`");
        }
    }
}

#[test]
fn the_index_and_the_book_list_every_page() {
    for list in ["docs/README.md", "docs/SUMMARY.md"] {
        let text = read(list);
        for page in manual().iter().filter(|page| !page.ends_with(list)) {
            let name = page.strip_prefix(root().join("docs")).expect("a page in docs").display();
            assert!(text.contains(&format!("]({name})")), "{list} lacks {name}");
        }
    }
}

/// Counts the words of a text, with those in its code. The bars of a table are no words.
fn words_in(text: &str) -> usize {
    text.split_whitespace().filter(|word| word.contains(char::is_alphanumeric)).count()
}

#[test]
fn the_way_to_a_first_rollback_is_short() {
    let way = ["README.md", "docs/install.md", "docs/quick-start.md"];
    let words = words_in(&way.map(read).concat());
    assert!(words <= 2_500, "{way:?} have {words} words");
}

#[test]
fn the_example_configuration_is_valid_and_shows_every_field() {
    let text = read("renew.example.json");
    if let Err(errors) = config::parse(text.as_bytes(), Path::new("/etc/renew/renew.json")) {
        panic!("{errors:#?}");
    }
    let example: serde_json::Value = serde_json::from_str(&text).expect("JSON");
    for field in FIELDS.iter() {
        let mut at = vec![&example];
        for part in field.path.split('.') {
            let (key, is_list) = part.strip_suffix("[]").map_or((part, false), |key| (key, true));
            at = match key {
                "*" => at.iter().filter_map(|v| v.as_object()).flat_map(|o| o.values()).collect(),
                _ => at.iter().filter_map(|value| value.get(key)).collect(),
            };
            if is_list {
                at = at.iter().filter_map(|value| value.as_array()).flatten().collect();
            }
        }
        assert!(!at.is_empty(), "renew.example.json does not show {}", field.path);
    }
}

#[test]
fn the_schema_describes_every_field() {
    let schema: serde_json::Value = serde_json::from_str(&config::schema::text()).expect("JSON");
    for field in FIELDS.iter() {
        let mut at = &schema;
        for part in field.path.split('.') {
            let (key, is_list) = part.strip_suffix("[]").map_or((part, false), |key| (key, true));
            at = match key {
                "*" => &at["additionalProperties"],
                _ => &at["properties"][key],
            };
            if is_list {
                at = &at["items"];
            }
        }
        assert!(at.is_object(), "{} is not in the schema", field.path);
        assert!(at["description"].as_str().is_some_and(|said| said.starts_with(field.doc)));
    }
    let defaults = &schema["properties"]["defaults"]["properties"];
    assert!(defaults["schedule"].is_object() && defaults["name"].is_null());
}

#[test]
fn every_page_is_linked_and_every_link_resolves() {
    let mut linked = BTreeSet::new();
    for page in pages() {
        let text = fs::read_to_string(&page).expect("a page");
        for target in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if target.starts_with("https://") {
                continue;
            }
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let folder = page.parent().expect("a folder");
            let leads_to = if file.is_empty() { page.clone() } else { folder.join(file) };
            // A picture is no text.
            let bytes = fs::read(&leads_to)
                .unwrap_or_else(|_| panic!("{}: no file {target}", page.display()));
            let text = String::from_utf8_lossy(&bytes);
            let found = heading.is_empty() || headings(&text).contains(heading);
            assert!(found, "{}: no heading {target}", page.display());
            if leads_to != page {
                linked.insert(leads_to.canonicalize().expect("a path"));
            }
        }
    }
    let files = ["LICENSE", "renew.example.json", "renew.schema.json"].map(|f| root().join(f));
    for file in pages().into_iter().chain(files) {
        let known = linked.contains(&file.canonicalize().expect("a path"));
        let is_start = file == root().join("README.md");
        assert!(known || is_start, "{}: no page links to it", file.display());
    }
}

/// The anchors of a page's headings, as the usual renderers make them.
fn headings(text: &str) -> BTreeSet<String> {
    text.lines().filter(|line| line.starts_with('#')).map(markdown::anchor).collect()
}

/// The commands that a reader may type: spans of code, and the lines of blocks that a shell, cron or
/// systemd reads. In a `console` block only the lines behind a prompt.
fn typed(text: &str) -> Vec<(usize, String)> {
    let mut found: Vec<(usize, String)> = Vec::new();
    let mut block: Option<&str> = None;
    for (number, line) in text.lines().enumerate() {
        let mut add = |code: &str| match found.last_mut() {
            Some((_, begun)) if begun.ends_with(" \\") => {
                begun.pop();
                begun.push_str(code);
            }
            _ => found.push((number + 1, code.to_owned())),
        };
        match (block, line.trim().strip_prefix("```")) {
            (None, Some(language)) => block = Some(language),
            (Some(_), Some(_)) => block = None,
            // A row of a field that comes later may name a command that comes later.
            (None, None) if line.ends_with("*(later)* |") => {}
            (None, None) => line.split('`').skip(1).step_by(2).for_each(add),
            (Some("console"), None) => line.strip_prefix("$ ").into_iter().for_each(add),
            (Some("sh" | "cron" | "ini"), None) => add(line.split(" #").next().unwrap_or(line)),
            (Some(_), None) => {}
        }
    }
    assert!(block.is_none(), "a block is not closed");
    found
}

/// The arguments of each call of `program` in a line of shell. Quoted text becomes one word.
fn calls_of(program: &str, line: &str) -> Vec<Vec<String>> {
    let unquoted = line.split(['\'', '"']).step_by(2).collect::<Vec<_>>().join("TEXT");
    let mut calls = Vec::new();
    for command in unquoted.split(['|', '&', ';', '(', ')', '>', '<']) {
        // Variables, and the time and the user of a cron line.
        let mut words = command
            .split_whitespace()
            .take_while(|word| *word != "#")
            .skip_while(|word| word.contains(['=', '*']) || ["sudo", "root"].contains(word));
        if words.next().is_some_and(|word| word.rsplit('/').next() == Some(program)) {
            calls.push(words.map(str::to_owned).collect());
        }
    }
    calls
}

#[test]
fn every_renew_command_parses_and_every_make_target_exists() {
    let makefile = read("Makefile");
    let (mut calls, mut wrong) = (0, Vec::new());
    for page in pages() {
        for (line, code) in typed(&fs::read_to_string(&page).expect("a page")) {
            let at = format!("{}:{line}: `{code}`", page.display());
            for args in calls_of("renew", &code) {
                // With --help, renew parses the whole line and runs nothing.
                let mut renew = Command::new(env!("CARGO_BIN_EXE_renew"));
                let parsed = renew.arg("--help").args(args).output().expect("renew");
                if !parsed.status.success() {
                    wrong.push(format!("{at}: {}", String::from_utf8_lossy(&parsed.stderr)));
                }
                calls += 1;
            }
            for target in calls_of("make", &code).iter().filter_map(|args| args.first()) {
                if !makefile.contains(&format!("\n{target}:")) {
                    wrong.push(format!("{at}: no such target"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert!(calls >= 200, "only {calls} command lines were found");
}

/// The rest of a line that begins with a number and a full stop, with that number.
fn numbered(line: &str) -> Option<(usize, &str)> {
    let (number, rest) = line.split_once(". ")?;
    Some((number.parse().ok()?, rest))
}

#[test]
fn the_documented_steps_of_a_run_match_the_code() {
    let source = read("src/reconcile/run.rs");
    let (_, rest) = source.split_once("\nfn reconcile(").expect("the function");
    let (function, _) = rest.split_once("\n}\n").expect("its closing brace");
    let coded: Vec<(usize, &str)> =
        function.lines().filter_map(|line| numbered(line.trim().strip_prefix("// ")?)).collect();

    let page = read("docs/reconcile.md");
    let section = page.split("\n## ").find(|section| section.starts_with("The steps\n"));
    let mut documented = Vec::new();
    for (number, item) in section.expect("the section").lines().filter_map(numbered) {
        assert_eq!(number, documented.len() + 1, "the steps are numbered in order");
        let title = item.strip_prefix("**").and_then(|rest| rest.split_once(".**"));
        documented.push((number, title.expect("a bold title").0));
    }
    assert!(documented.len() >= 10, "only {documented:?} were found");
    assert_eq!(coded, documented, "src/reconcile/run.rs and docs/reconcile.md name the same steps");
}

#[test]
fn the_documented_checks_of_a_plan_match_the_code() {
    let between = |file, start, end| {
        let text = read(file).to_lowercase() + "\n";
        let (part, _) =
            text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).expect(start);
        part.replace([' ', '-'], "")
    };
    let coded = between("src/reconcile/run/check.rs", "all: &[check] = &[", "];");
    let table = between("docs/reconcile.md", "| not in |\n|---|---|---|\n", "\n\n");
    let documented = Vec::from_iter(table.lines().filter_map(|row| row.split('|').nth(1)));
    assert_eq!(Vec::from_iter(coded.split([',', '\n']).filter(|it| !it.is_empty())), documented);
}

#[test]
fn every_cited_source_or_test_file_exists() {
    let (mut cited, mut missing) = (0, Vec::new());
    for page in pages() {
        let is_test_map = page == root().join("tests/README.md");
        for (line, code) in typed(&fs::read_to_string(&page).expect("a page")) {
            let has_rs_ending = Path::new(&code).extension().is_some_and(|ext| ext == "rs");
            let path = if code.starts_with("src/") || code.starts_with("tests/") {
                root().join(&code)
            } else if is_test_map && (has_rs_ending || code.ends_with('/')) {
                root().join("tests").join(&code)
            } else {
                continue;
            };
            cited += 1;
            if !path.exists() {
                missing.push(format!("{}:{line}: {code}", page.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
    assert!(cited >= 100, "only {cited} files were found");
}

#[test]
fn the_installed_manual_has_every_file_that_it_links_to() {
    let to = tempfile::tempdir().expect("a folder");
    let mut place = Command::new(root().join("packaging/place"));
    place.args([env!("CARGO_BIN_EXE_renew"), "/usr"]).arg(to.path());
    let placed = place.output().expect("a shell");
    assert!(placed.status.success(), "{placed:?}");
    for page in pages() {
        let name = page.strip_prefix(root()).expect("a page of the repository");
        let page = to.path().join("usr/share/doc/renew").join(name);
        let Ok(text) = fs::read_to_string(&page) else { continue };
        for target in text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()) {
            let is_there = page.with_file_name(target).exists();
            assert!(is_there || target.starts_with("https://"), "{}: {target}", name.display());
        }
    }
}
