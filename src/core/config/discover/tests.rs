//! Which services the entries make of a catalogue.

use std::path::Path;

use serde_json::{Value, json};

use super::{Catalogue, Departure, Moved, StackFolder};
use crate::config::{Config, parse};

fn config(document: &Value) -> Config {
    parse(document.to_string().as_bytes(), Path::new("/srv/renew.json")).unwrap().config
}

fn catalogue(folders: &str) -> Catalogue {
    let stack = StackFolder { files: vec!["compose.yaml".to_owned()], ..StackFolder::default() };
    Catalogue::of_folders(folders.split(',').map(|it| (it.to_owned(), stack.clone())).collect())
}

/// The names of the services, with `-` before one that leaves, and `!` for each clash.
fn names(config: &Config) -> String {
    let mark = |is_leaving| if is_leaving { "-" } else { "" };
    let names = config.services.iter().map(|it| format!("{}{}", mark(it.has_left_git()), it.name));
    let clashes = config.discovery.clashes.iter().map(|_| "!".to_owned());
    names.chain(clashes).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_selected_folder_is_a_service_unless_a_written_entry_has_it() {
    let all = json!({ "discover": "apps/*" });
    let written = |name, file| json!({ "name": name, "compose_files": [file] });
    for (services, folders, expected) in [
        (json!([all]), "apps/b,apps/a,other/c,apps/a/d,apps/_e", "a b"),
        (json!([all]), "apps/My App,apps/日本", "My-App !"),
        (json!([{ "discover": "apps/*", "exclude": ["b*"] }]), "apps/a,apps/bb", "a"),
        (json!([{ "discover": "apps/*", "hosts": ["no-such-host"] }]), "apps/a", ""),
        (json!([all, written("own", "apps/a/compose.yaml")]), "apps/a,apps/b", "own b"),
        (json!([all, written("a", "apps/a/compose.prod.yml")]), "apps/a", "a"),
        (json!([all, written("a", "a.yml")]), "apps/a,apps/b", "a b !"),
        (json!([{ "discover": "x/*" }, all]), "apps/a,apps/b,x/b,x/z", "z a b !"),
        (json!([all, { "discover": "*/a" }]), "apps/a", "a"),
    ] {
        let config = config(&json!({ "services": services })).with_folders(&catalogue(folders));
        assert_eq!(names(&config), expected, "{services} {folders}");
        assert!(config.has_services_of(&catalogue(folders)));
        let is_idle = expected.is_empty();
        assert_eq!(config.has_services_of(&catalogue("apps/new")), is_idle, "{services}");
    }
}

#[test]
fn a_name_stays_with_the_folder_that_had_it() {
    let config = config(&json!({ "services": [{ "discover": "*/*" }] }));
    let members = config.matches(&catalogue("z/db")).members;
    let config = config.with_folders(&Catalogue { members, ..catalogue("a/db,z/db") });
    assert_eq!(config.services[0].stacks, [[Path::new("z/db/compose.yaml")]]);
    assert!(config.discovery.clashes[0].message.contains("a/db"));
}

#[test]
fn only_a_departed_member_that_its_entry_still_selects_leaves() {
    let down = json!({ "discover": "apps/*", "on_removed": "down" });
    let mut members = config(&json!({ "services": [down] })).matches(&catalogue("apps/z")).members;
    let unmarked = Catalogue { members: members.clone(), ..catalogue("apps/a") };
    members.values_mut().for_each(|member| member.departure = Some(Departure::default()));
    let departed = Catalogue { members, ..catalogue("apps/a") };
    let mut continued = departed.clone();
    let moved = Moved {
        folder: "apps/z".into(),
        file: "compose.yaml".into(),
        had_data: true,
        recorded_as: None,
        before: [].into(),
    };
    continued.folders.get_mut("apps/a").unwrap().moved = Some(moved);
    for (entry, catalogue, expected) in [
        (&down, &departed, "-z a"),
        (&down, &unmarked, "a"),
        (&down, &continued, "a"),
        (&json!({ "discover": "apps/*" }), &departed, "-z a"),
        (&json!({ "discover": "apps/*", "on_removed": "keep" }), &departed, "a"),
        (&json!({ "discover": "apps/a*", "on_removed": "down" }), &departed, "a"),
        (&json!({ "discover": "apps/*", "exclude": ["z"], "on_removed": "down" }), &departed, "a"),
    ] {
        let config = config(&json!({ "services": [entry] })).with_folders(catalogue);
        assert_eq!(names(&config), expected, "{entry}");
    }
}

#[test]
fn the_name_is_filled_into_paths_and_the_project() {
    let config = config(&json!({
        "defaults": { "env_file": "/etc/{name}.env" },
        "services": [
            { "name": "own", "compose_files": ["a.yml"] },
            { "discover": "a/*", "pre_script": "a/{name}/pre", "compose_project_name": "x-{name}" },
            { "discover": "b/*", "contained": {}, "env_command": ["cat", "b/{name}/env"] },
        ],
    }));
    let services = config.with_folders(&catalogue("a/My.Wiki,b/db")).services;
    let [own, wiki, db] = services.as_slice() else { unreachable!() };
    assert_eq!(own.env_file.as_deref(), Some(Path::new("/etc/own.env")));
    assert_eq!(wiki.env_file.as_deref(), Some(Path::new("/etc/My.Wiki.env")));
    assert_eq!(wiki.pre_script.as_deref(), Some(Path::new("a/My.Wiki/pre")));
    assert_eq!(wiki.compose_project_name.as_deref(), Some("x-mywiki"));
    assert_eq!(db.compose_project_name.as_deref(), Some("db"));
    assert_eq!(db.env_command, ["cat", "b/db/env"]);
}

#[test]
fn the_first_format_of_the_catalogue_is_read_for_ever() {
    let catalogue = read_back(include_str!("../../../../tests/golden/folders-v1.json"));
    let config = config(&json!({ "services": [{ "discover": "apps/*", "on_removed": "down" }] }));
    assert_eq!(names(&config.with_folders(&catalogue)), "-wiki ballots");
}

#[test]
fn stored_choices_are_read_for_ever() {
    let catalogue = read_back(include_str!("../../../../tests/golden/folders-v1-choices.json"));
    assert!(!catalogue.predates_choices());
}

/// Reads a stored catalogue, which must be written in the same way.
fn read_back(golden: &str) -> Catalogue {
    let stored = &serde_json::from_str::<Value>(golden).unwrap()["configs"]["/srv/renew.json"];
    let catalogue: Catalogue = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(serde_json::to_value(&catalogue).unwrap(), *stored);
    catalogue
}

#[test]
fn the_pattern_for_a_new_stack_keeps_the_files_of_its_siblings() {
    let files = ["apps/a/compose.yaml", "apps/a/compose.prod.yaml"];
    let config = config(&json!({ "services": [{ "name": "a", "compose_files": [files] }] }));
    let (mut found, now) = (catalogue("apps/b"), chrono::DateTime::UNIX_EPOCH);
    found.folders.values_mut().for_each(|it| it.since = Some(now));
    let advice =
        super::unclaimed::unclaimed(&found, &config, now, &|_| false).unwrap().resolution.clone();
    assert!(advice.contains(r#""files": ["compose.yaml","compose.prod.yaml"]"#), "{advice}");
}
