//! Imports run one way: down the layers, down the modules of `reconcile` and `stacks`, and never in a circle.

use std::collections::BTreeMap;
use std::path::Path;

use super::graph::{Graph, Import};
use super::{complain, sources};

/// The layers from the top down, each with the layers that it may import.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "cli",
        &[
            "daemon",
            "init",
            "doctor",
            "push",
            "control",
            "status",
            "reconcile",
            "stacks",
            "connections",
            "update",
            "notices",
            "answers",
            "events",
            "lease",
            "docker",
            "git",
            "health",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    (
        "daemon",
        &[
            "web",
            "push",
            "control",
            "status",
            "reconcile",
            "stacks",
            "connections",
            "update",
            "answers",
            "events",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    (
        "init",
        &[
            "doctor",
            "reconcile",
            "stacks",
            "connections",
            "docker",
            "git",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    (
        "doctor",
        &[
            "push",
            "control",
            "reconcile",
            "stacks",
            "connections",
            "update",
            "docker",
            "git",
            "health",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    (
        "push",
        &[
            "control",
            "reconcile",
            "stacks",
            "connections",
            "update",
            "status",
            "events",
            "git",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    ("web", &["control", "status", "reconcile", "events", "state", "config", "problem", "sys"]),
    ("control", &["status", "events", "state", "problem", "sys"]),
    ("status", &["answers", "events", "state", "config", "decide", "problem", "sys"]),
    (
        "reconcile",
        &[
            "stacks",
            "wait",
            "connections",
            "answers",
            "events",
            "lease",
            "docker",
            "git",
            "health",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    (
        "stacks",
        &[
            "wait",
            "connections",
            "events",
            "docker",
            "git",
            "state",
            "config",
            "decide",
            "problem",
            "sys",
        ],
    ),
    ("wait", &["connections", "decide", "problem", "sys"]),
    ("connections", &["lease", "docker", "git", "state", "config", "decide", "problem", "sys"]),
    ("update", &["events", "lease", "git", "state", "config", "decide", "problem", "sys"]),
    ("notices", &["answers", "events", "state", "config", "decide", "sys"]),
    ("answers", &["state", "config", "decide", "problem"]),
    ("events", &["state", "config", "decide", "problem", "sys"]),
    ("lease", &["health", "state", "config", "problem", "sys"]),
    ("docker", &["decide", "problem", "sys"]),
    ("git", &["problem", "sys"]),
    ("health", &["decide", "problem", "sys"]),
    ("state", &["decide", "problem", "sys"]),
    ("config", &["decide", "problem", "sys"]),
    ("problem", &[]),
    ("decide", &[]),
    ("sys", &[]),
    ("secrets", &[]),
    ("text", &[]),
    ("key_text", &[]),
    ("maps", &[]),
];

/// Modules that know nothing of renew. Every layer may import them.
const TOOLS: &[&str] = &["key_text", "maps", "secrets", "text"];

/// The modules of `reconcile` from the top down. A module imports only from later rows.
const RECONCILE_ROWS: &[&[&str]] = &[
    &["operator"],
    &["engine_events"],
    &["pass"],
    &["run", "watch"],
    &["helper"],
    &["moved_data"],
    &["handover", "takeover", "snapshots", "jobs", "scripts"],
    &["apply"],
    &["preflight"],
    &["images", "record"],
    &["verify", "sites"],
    &["observe"],
    &["context"],
    &["report"],
];

/// The same for `stacks`.
const STACKS_ROWS: &[&[&str]] = &[&["stack"], &["resolve"], &["source"], &["model"]];

/// The same for `reconcile::run`: a phase imports only from earlier phases, and from what all share.
const RUN_ROWS: &[&[&str]] = &[
    &["progress", "preview"],
    &["opening"],
    &["finish"],
    &["rollback"],
    &["verify"],
    &["change"],
    &["admit"],
    &["images", "snapshots", "sites"],
    &["backoff", "behind", "comparison"],
    &["plan", "applied"],
    &["ports"],
    &["targets"],
    &["check", "pause", "ties", "skipped_rollback"],
    &["scope"],
];

#[test]
fn imports_follow_the_order_of_layers() {
    let texts = modules();
    for name in texts
        .keys()
        .filter(|name| !["", "main", "base", "core", "clients"].contains(&name.as_str()))
    {
        assert!(LAYERS.iter().any(|row| row.0 == layer(name)), "{name} has no layer: add it");
    }
    let graph = Graph::new(&texts);
    assert!(graph.imports().len() > texts.len(), "the rule would pass on nothing");
    complain(&violations(&graph));
    assert!(!may_import("reconcile/run/admit/lease", "reconcile/run/change"));
    assert!(!may_import("stacks/source/fetch", "stacks/resolve/export"));
    assert!(!may_import("stacks/stack/policy", "reconcile/context"));
}

#[test]
fn no_files_import_each_other_in_a_circle() {
    complain(&Vec::from_iter(Graph::new(&modules()).circles()));
}

#[test]
fn an_import_from_observe_to_run_is_found_however_it_is_written() {
    for code in [
        "use crate::run::Run;",
        "use super::super::run::Run as Other;",
        "use crate::{run::{self, Run}, observe::{self, Observation,}};",
        "use crate::run; fn f() { run::Run::new(); }",
        "use crate::Run;",
        "use super::Exported;",
        "fn f<'a>() { g('\"', r#\"\"\"#, \"//\\\"\"); crate::run::Run::new(); }",
        "#[cfg(test)] mod tests; use crate::run::Run;",
    ] {
        let texts = example("pub use super::run::Run as Exported;", code);
        let expected = ["reconcile/observe/policy must not import Run from reconcile/run"];
        assert_eq!(violations(&Graph::new(&texts)), expected, "{code}");
    }
}

#[test]
fn only_product_code_counts_and_the_facade_is_for_other_layers() {
    for (code, count) in [
        ("// crate::run::Run", 0),
        ("const A: &str = \"crate::run::Run\";", 0),
        ("#[cfg(test)] mod tests { use crate::run::Run; }", 0),
        ("use super::Observation;", 0),
        ("use crate::Observation;", 1),
        ("use renew_core::{decide::Plan};", 0),
        ("use renew_core::{notices::Args};", 1),
    ] {
        assert_eq!(violations(&Graph::new(&example("", code))).len(), count, "{code}");
    }
}

#[test]
fn a_circle_is_reported_only_for_use_in_both_directions() {
    for (parent, child, count) in [
        ("fn f() { policy::g(); }", "use super::Observation;", 1),
        ("pub use policy::g; fn f() { g(); }", "use super::Observation;", 1),
        ("use policy::g;", "use super::Observation; impl Drop for Observation {}", 1),
        ("use policy::g;", "use super::Observation; impl<'a> Observation<'a> {}", 0),
        ("pub use policy::g;", "use super::Observation;", 0),
        ("", "use super::Observation;", 0),
    ] {
        assert_eq!(Graph::new(&example(parent, child)).circles().len(), count, "{parent} {child}");
    }
}

fn violations(graph: &Graph<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    for Import { from, to, item, through } in graph.imports() {
        if !may_import(&from, &to) {
            problems.push(format!("{from} must not import {item} from {to}"));
        } else if child("reconcile/", &from).is_some() && through == "reconcile" {
            problems.push(format!("{from} must import {item} from {to}, not from the facade"));
        }
    }
    problems
}

fn may_import(from: &str, to: &str) -> bool {
    let ordered =
        [("reconcile/run/", RUN_ROWS), ("reconcile/", RECONCILE_ROWS), ("stacks/", STACKS_ROWS)];
    for (folder, rows) in ordered {
        if let (Some(from), Some(to)) = (child(folder, from), child(folder, to)) {
            return from == to || row(rows, from) < row(rows, to);
        }
    }
    let (from, to) = (layer(from), layer(to));
    from == to
        || TOOLS.contains(&to)
        || LAYERS.iter().any(|(name, allowed)| *name == from && allowed.contains(&to))
}

/// The layer of a path below `src`. The crates `stacks` and `reconcile` are one layer each.
pub fn layer(path: &str) -> &str {
    let inner = ["base/", "core/", "clients/"].iter().find_map(|it| path.strip_prefix(it));
    inner.unwrap_or(path).split('/').next().unwrap_or(path)
}

fn child<'p>(folder: &str, path: &'p str) -> Option<&'p str> {
    path.strip_prefix(folder)?.split('/').next()
}

fn row(rows: &[&[&str]], module: &str) -> usize {
    let found = rows.iter().position(|row| row.contains(&module));
    found.unwrap_or_else(|| panic!("{module} has no row: add it"))
}

/// The texts below `src` by module path.
fn modules() -> BTreeMap<String, String> {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut texts = BTreeMap::new();
    for (path, text) in sources("src") {
        let file = path.strip_prefix(&src).expect("in src").to_string_lossy();
        let name = file.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib");
        texts.insert(if name == "lib" { "" } else { name }.to_owned(), text);
    }
    texts
}

/// Two small crates with the given code in `observe.rs` and `observe/policy.rs`.
fn example(observe: &str, policy: &str) -> BTreeMap<String, String> {
    let texts = [
        ("core", "mod decide; mod notices;"),
        ("reconcile", "mod run; mod observe; pub use run::Run; pub use observe::Observation;"),
        ("reconcile/observe", &format!("mod policy; {observe}")),
        ("reconcile/observe/policy", policy),
    ];
    texts.map(|(name, text)| (name.to_owned(), text.to_owned())).into()
}
