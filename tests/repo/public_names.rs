//! The documentation explains every public name: reasons, actions, results, JSON keys and errors.
//! The types behind the JSON are private, so their keys are read from the source.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs;
use std::path::Path;

use renew::decide::outcome::{Gate, Outcome};
use renew::decide::plan::{Reason, Step};
use renew::problem::Cause;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).unwrap_or_else(|cause| panic!("{name}: {cause}"))
}

/// The section of docs/reference.md below a second-level heading.
fn reference(heading: &str) -> String {
    let page = read("docs/reference.md");
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading));
    section.unwrap_or_else(|| panic!("docs/reference.md has no section {heading}")).to_owned()
}

#[track_caller]
fn assert_has_rows(heading: &str, names: impl IntoIterator<Item = impl Display>) {
    let section = reference(heading);
    for name in names {
        let row = format!("\n| `{name}` | ");
        assert!(section.contains(&row), "{heading} in docs/reference.md has no row for {name}");
    }
}

#[test]
fn the_reference_lists_every_reason_action_result_and_gate() {
    assert_has_rows("Reasons", Reason::ALL);
    assert_has_rows("Actions", Step::ALL);
    assert_has_rows("Results and exit codes", Outcome::ALL);
    let section = reference("The JSON document");
    for gate in Gate::ALL {
        assert!(section.contains(&format!("`{gate}`")), "docs/reference.md lacks the gate {gate}");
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
fn the_reference_explains_every_json_key_of_a_sync() {
    let keys = json_keys("src/cli/render.rs");
    assert!(keys.len() >= 18, "only {keys:?} were found");
    assert_has_rows("The JSON document", &keys);
    let section = reference("The JSON document");
    for key in keys {
        assert!(section.contains(&format!("\"{key}\":")), "no example shows {key}");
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
fn the_reference_explains_every_json_key_of_the_other_commands() {
    let page = reference("The other JSON documents");
    let first_cells: Vec<&str> =
        page.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next()).collect();
    let mut found = BTreeSet::new();
    for source in [
        "src/cli/history.rs",
        "src/cli/accept.rs",
        "src/cli/why/explanation.rs",
        "src/status/releases.rs",
        "src/status/needs_human.rs",
        "src/status/data.rs",
        "src/status/live.rs",
        "src/status/mod.rs",
        "src/status/service.rs",
        "src/state/history.rs",
    ] {
        let keys = written_keys(source);
        assert!(keys.len() >= 3, "only {keys:?} were found in {source}");
        found.extend(keys);
    }
    // These keys are only stored, or are flattened into their parent.
    for stored in ["exposures", "format", "last", "problem", "released", "seen", "unasked_once"] {
        assert!(found.remove(stored), "{stored}");
    }
    assert!(found.len() >= 40, "only {found:?} were found");
    for key in found {
        let named = first_cells.iter().any(|cell| cell.contains(&format!("`{key}`")));
        assert!(named, "docs/reference.md does not explain {key}");
        assert!(page.contains(&format!("\"{key}\":")), "no example shows {key}");
    }
}

#[test]
fn the_errors_page_lists_exactly_the_causes_each_with_a_fix() {
    let page = read("docs/errors.md");
    let mut listed = BTreeSet::new();
    for symptom in page.split("\n## ") {
        let Some((_, table)) = symptom.split_once("| reason | cause | fix |") else { continue };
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
