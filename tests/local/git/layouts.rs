//! `renew init` on repositories whose stacks are more than a folder with a default file.

use serde_json::json;

use super::init::{APP, SEALED, init, repository, try_init};

const OVERRIDE: &str = "services:\n  web:\n    restart: always\n";

#[test]
fn production_files_keep_the_pattern() {
    let world = repository(
        &["apps/a", "apps/b", "apps/c"],
        &[("apps/a/compose.prod.yaml", OVERRIDE), ("apps/b/compose.prod.yaml", OVERRIDE)],
    );
    let said = init(&world, &[]).said;
    assert!(said.contains("--file compose.prod.yaml") && !said.contains("--only"), "{said}");
    let drafted = init(&world, &["--file", "compose.prod.yaml"]);
    drafted.has(
        json!([{"discover": "apps/*", "files": ["compose.yaml", "compose.prod.yaml"]}]),
        &["a, b, c", "on_removed"],
    );
    assert_eq!(drafted.config["defaults"]["on_removed"], "down");
    assert!(drafted.valid.contains(r#"["apps/b/compose.yaml","apps/b/compose.prod.yaml"]"#));
}

#[test]
fn a_complete_production_file_is_offered_alone() {
    let world =
        repository(&["a", "b"], &[("a/compose.prod.yaml", APP), ("b/compose.prod.yaml", APP)]);
    assert!(init(&world, &[]).said.contains("--only compose.prod.yaml"));
    init(&world, &["--only", "compose.prod.yaml"])
        .has(json!([{"discover": "*", "files": ["compose.prod.yaml"]}]), &[]);
}

#[test]
fn a_file_for_each_stack_is_matched() {
    let files = [
        ("apps/wiki/wiki.yaml", APP),
        ("apps/irc/irc.yaml", APP),
        ("apps/irc/config.yaml", "services:\n  - name: a\n"),
    ];
    let drafted = init(&repository(&[], &files), &[]);
    drafted.has(json!([{"discover": "apps/*/*.yaml"}]), &["irc, wiki"]);
    assert!(!drafted.valid.contains("config.yaml"));
    let flat = repository(&[], &[("stacks/wiki.yml", APP), ("stacks/irc.yaml", APP)]);
    init(&flat, &[]).has(
        json!([{"discover": "stacks/*.y*ml", "compose_project_name": "{name}"}]),
        &["irc, wiki"],
    );
}

#[test]
fn variable_files_are_filled_in_unless_they_are_alternatives() {
    let stack = format!("{APP}    command: $KEY ${{LEVEL:-1}} ${{REGION}}\n");
    let files = [
        ("apps/a/compose.yaml", &*stack),
        ("secrets.env", SEALED),
        ("apps/a/settings.env", "LEVEL=2\n"),
        ("apps/a/dev.env", "LEVEL=3\n"),
        ("apps/ref.env", "KEY=op://vault/a\n"),
        ("eu.env", "REGION=eu\n"),
        ("us.env", "REGION=us\n"),
    ];
    let drafted = init(&repository(&["apps/b"], &files), &[]);
    drafted.has(json!([{"discover": "apps/*"}]), &["no stack reads eu.env, us.env"]);
    assert_eq!(
        drafted.config["defaults"]["variable_files"],
        json!(["secrets.env", "{folder}/settings.env"])
    );
}

#[test]
fn strays_libraries_agents_and_variants_do_not_widen_what_runs() {
    let proxy = format!("name: proxy\n{APP}");
    let files = [
        ("apps/edge/compose.yaml", "services:\n  agent:\n    image: portainer/agent:2\n"),
        ("proxy/attic/compose.yaml", &proxy),
        ("proxy/cellar/compose.yaml", &proxy),
    ];
    let world = repository(
        &["apps/a", "apps/b", "stray", "apps/a/vendor/acme/pdf", "web/node_modules/x"],
        &files,
    );
    let variant = |host: &str| json!({"name": host, "compose_files": [format!("proxy/{host}/compose.yaml")], "hosts": [host]});
    let stray = json!({"name": "stray", "compose_files": ["stray/compose.yaml"]});
    init(&world, &[]).has(json!([variant("attic"), variant("cellar"), stray, {"discover": "apps/*", "exclude": ["edge"]}]), &[]);
}

#[test]
fn profiles_are_named_and_orphans_go_as_before() {
    let stack = format!("{APP}    profiles: [proxy]\n");
    for (line, expected) in [
        ("remove_orphans: true # yes", json!(true)),
        ("", json!(true)),
        ("remove_orphans: false", json!(null)),
    ] {
        let world = repository(
            &[],
            &[("compose.yaml", &stack), (".doco-cd.yaml", &format!("name: shop\n{line}\n"))],
        );
        assert!(init(&world, &[]).said.contains("--profile proxy"));
        let defaults = init(&world, &["--profile", "proxy"]).config["defaults"].take();
        assert_eq!(
            (&defaults["profiles"], &defaults["remove_orphans"]),
            (&json!(["proxy"]), &expected)
        );
        assert!(try_init(&world, &["--profile", "proxi"], 1).contains("no stack has the profile"));
    }
}
