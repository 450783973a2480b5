//! `src/reconcile` reads compose's model only through the views of `src/stacks/model`. In raw JSON a
//! misspelt key reads as "there is none", and the guards for data rest on such reads.

use super::{complain, product, sources};

/// The JSON that is not compose's model: the file, the text by which a line reads it, and what it is.
const OTHER_JSON: &[(&str, &str, &str)] = &[
    ("observe/extra_networks.rs", "settings", "an endpoint as the engine shows it"),
    ("run/verify/own_daemon.rs", "plan[", "the plan that another renew prints"),
    ("run/verify/own_daemon.rs", "service[\"error\"]", "a service of that plan"),
    ("run/verify/own_daemon.rs", "it[\"reason\"]", "an error of that plan"),
];

#[test]
fn reconcile_reads_the_model_only_through_its_views() {
    let (mut problems, mut unused) = (Vec::new(), OTHER_JSON.to_vec());
    for (path, text) in sources("src/reconcile") {
        if path.ends_with("tests.rs") {
            continue;
        }
        for (number, line) in (1..).zip(product(&text).lines()).filter(|(_, it)| reads_json(it)) {
            let excuses =
                |(file, text, _): &(&str, &str, &str)| path.ends_with(file) && line.contains(text);
            unused.retain(|it| !excuses(it));
            if !OTHER_JSON.iter().any(excuses) {
                problems.push(format!(
                    "{}:{number}: use or add a method in src/stacks/model/views, or in model/edit.rs",
                    path.display()
                ));
            }
        }
    }
    for (file, _, what) in unused {
        problems.push(format!("{file} no longer reads {what}: take it out of OTHER_JSON"));
    }
    complain(&problems);
}

#[test]
fn a_read_of_json_is_told_from_a_list_of_texts() {
    for (line, reads) in [
        ("let mounts = &service[\"volumes\"];", true),
        ("model.top(section, key)[\"external\"] == true", true),
        ("all[0][\"target\"]", true),
        ("service.get(\"platform\")", true),
        ("model.get_mut(\"networks\")", true),
        ("definition.pointer(place)", true),
        ("declared[key].as_array()", true),
        ("for mode in [\"host\", \"none\"] {", false),
        ("vec![\"up\"]", false),
        ("run(&[\"up\"], [\"-d\"])", false),
        ("// As in `service[\"image\"]`.", false),
    ] {
        assert_eq!(reads_json(line), reads, "{line}");
    }
}

/// Returns true if a line looks something up by a written key, or walks through raw JSON. The latter
/// finds the keys that come from a variable.
fn reads_json(line: &str) -> bool {
    const CALLS: [&str; 8] = [
        ".get(\"",
        ".get_mut(\"",
        ".pointer(",
        ".pointer_mut(",
        ".as_array",
        ".as_object",
        ".is_object(",
        ".is_null(",
    ];
    let ends_value = |before: char| before.is_alphanumeric() || "_)]?".contains(before);
    let is_indexed = line.match_indices("[\"").any(|(at, _)| line[..at].ends_with(ends_value));
    !line.trim_start().starts_with("//") && (is_indexed || CALLS.iter().any(|it| line.contains(it)))
}
