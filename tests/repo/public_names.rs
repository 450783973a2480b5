//! The public words of a run, read from the sources that define them: each reason, action, result,
//! JSON key and error key is explained in the docs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use renew::problem::Cause;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|cause| panic!("{name}: {cause}"))
}

/// The public names of an enum that is declared with `named_enum!`.
fn names_of(source: &str, variant_of: &str) -> Vec<String> {
    let text = read(source);
    let (_, body) = text.split_once(&format!("pub enum {variant_of} {{")).expect("the enum");
    let names = body.lines().take_while(|line| line.trim() != "}").filter_map(|line| {
        let (_, name) = line.split_once(" = \"")?;
        Some(name.split('"').next().unwrap_or_default().to_owned())
    });
    names.collect()
}

#[test]
fn every_reason_action_and_result_has_its_row() {
    let page = read("docs/reference.md");
    let types = "src/decide/plan/action.rs";
    let report = "src/decide/outcome.rs";
    for (source, variant_of, at_least) in
        [(types, "Reason", 13), (types, "Step", 5), (report, "Outcome", 6)]
    {
        let names = names_of(source, variant_of);
        assert!(names.len() >= at_least, "only {names:?} of {variant_of} were found in {source}");
        for name in names {
            let row = format!("| `{name}` | ");
            let there = page.lines().any(|line| line.starts_with(&row));
            assert!(there, "docs/reference.md has no row for {name}, a {variant_of}");
        }
    }
    for gate in names_of(report, "Gate") {
        assert!(page.contains(&format!("`{gate}`")), "docs/reference.md lacks the gate {gate}");
    }
}

/// The fields of the structs in a source that are written out as JSON.
fn json_keys(source: &str) -> BTreeSet<String> {
    let text = read(source);
    let mut keys = BTreeSet::new();
    for part in text.split("#[derive(Serialize)]\nstruct ").skip(1) {
        let body = part.split('}').next().unwrap_or_default();
        let fields = body.lines().skip(1).filter(|line| !line.trim().starts_with(['#', '/']));
        let names = fields.filter_map(|line| line.split_once(':'));
        keys.extend(names.map(|(name, _)| name.trim().to_owned()));
    }
    keys
}

#[test]
fn every_key_of_the_json_document_is_explained() {
    let page = read("docs/reference.md");
    let keys = json_keys("src/cli/render.rs");
    assert!(keys.len() >= 18, "only {keys:?} were found");
    for key in keys {
        let row = format!("| `{key}` | ");
        let there = page.lines().any(|line| line.starts_with(&row));
        assert!(there, "docs/reference.md does not explain {key}");
        assert!(page.contains(&format!("\"{key}\":")), "no example shows {key}");
    }
}

/// The fields of every struct in a source that can be written out.
fn written_keys(source: &str) -> BTreeSet<String> {
    let text = read(source);
    let mut keys = BTreeSet::new();
    for part in text.split("#[derive(").skip(1) {
        let (derived, rest) = part.split_once(")]\n").unwrap_or_default();
        let Some((head, body)) = rest.split_once(" {\n") else { continue };
        if !derived.split(", ").any(|one| one == "Serialize") || !head.contains("struct ") {
            continue;
        }
        let fields = body.split("\n}").next().unwrap_or_default().lines().map(str::trim);
        let fields = fields.filter(|line| !line.starts_with("//") && !line.starts_with('#'));
        let names = fields.filter_map(|line| line.split_once(": "));
        keys.extend(names.map(|(name, _)| name.trim_start_matches("pub ").to_owned()));
    }
    keys
}

#[test]
fn every_key_of_what_commands_tell_is_explained() {
    let page = read("docs/commands.md");
    let first_cells: Vec<&str> =
        page.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next()).collect();
    let mut found = BTreeSet::new();
    for source in [
        "src/cli/history.rs",
        "src/cli/accept.rs",
        "src/cli/why/story.rs",
        "src/status/releases.rs",
        "src/status/needs_human.rs",
        "src/status/live.rs",
        "src/status/mod.rs",
        "src/status/service.rs",
        "src/state/history.rs",
    ] {
        let keys = written_keys(source);
        assert!(keys.len() >= 3, "only {keys:?} were found in {source}");
        found.extend(keys);
    }
    // Those of the file around what is printed, and one whose own fields stand in its place.
    for stored in ["exposures", "format", "last", "problem", "released", "seen", "unasked_once"] {
        assert!(found.remove(stored), "{stored}");
    }
    assert!(found.len() >= 40, "only {found:?} were found");
    for key in found {
        let named = first_cells.iter().any(|cell| cell.contains(&format!("`{key}`")));
        assert!(named, "docs/commands.md does not explain {key}");
        assert!(page.contains(&format!("\"{key}\":")), "no example shows {key}");
    }
}

#[test]
fn every_error_has_a_symptom_a_command_a_cause_and_a_fix() {
    let page = read("docs/errors.md");
    let mut listed = BTreeSet::new();
    for symptom in page.split("\n## ") {
        let Some((lead, table)) = symptom.split_once("| reason | cause | fix |") else { continue };
        assert!(lead.contains("Shown by `"), "no command shows: {lead}");
        for row in table.lines().filter(|line| line.starts_with("| `")) {
            let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
            assert!(cells.len() == 3 && !cells.contains(&""), "incomplete: {row}");
            listed.extend(cells[0].split('`').skip(1).step_by(2));
        }
    }
    let known: BTreeSet<&str> = Cause::ALL.iter().map(Cause::key).collect();
    let differing: Vec<_> = known.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "docs/errors.md and the causes differ in {differing:?}");
}
