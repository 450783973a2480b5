//! `renew init` on repositories whose stacks are more than a folder with a default file.

use serde_json::json;

use super::init::{APP, SEALED, init, renew, repository, try_init};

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
        &["a, b, c"],
    );
    assert_eq!(drafted.config["defaults"]["on_removed"], json!(null));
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
    let variant = |host: &str| json!({"name": host, "compose_files": [format!("proxy/{host}")], "hosts": [host]});
    let stray = json!({"name": "stray", "compose_files": ["stray"]});
    init(&world, &[]).has(json!([variant("attic"), variant("cellar"), stray, {"discover": "apps/*", "exclude": ["edge"]}]), &[]);
}

#[test]
fn profiles_are_named_and_only_kept_orphans_are_written() {
    let stack = format!("{APP}    profiles: [proxy]\n");
    for (line, expected) in [
        ("remove_orphans: true # yes", json!(null)),
        ("", json!(null)),
        ("remove_orphans: false", json!(false)),
    ] {
        let world = repository(
            &[],
            &[("compose.yaml", &stack), (".doco-cd.yaml", &format!("name: shop\n{line}\n"))],
        );
        assert!(init(&world, &[]).said.contains("--profile proxy"));
        let config = init(&world, &["--profile", "proxy"]).config;
        assert_eq!(
            (&config["defaults"]["profiles"], &config["services"][0]["remove_orphans"]),
            (&json!(["proxy"]), &expected)
        );
        assert!(try_init(&world, &["--profile", "proxi"], 1).contains("no stack has the profile"));
    }
}

#[test]
fn compose_file_is_read_with_its_separator_and_from_a_sample() {
    let listed = |files: &[&str]| json!([{ "name": "shop", "compose_files": [files] }]);
    let main = format!("name: shop\n{APP}");
    let sample = (".env.example", "COMPOSE_FILE=compose.yaml:vault/compose.yaml\n");
    let world = repository(&["vault"], &[("compose.yaml", &main), sample]);
    init(&world, &[])
        .has(listed(&["compose.yaml", "vault/compose.yaml"]), &["sample .env.example"]);

    let env = (
        ".env",
        "COMPOSE_PATH_SEPARATOR=;\r\nexport COMPOSE_FILE=\"compose.yaml;./docker/dev.yml\"\r\n",
    );
    let files =
        [("compose.yaml", &*main), env, ("docker/dev.yml", OVERRIDE), ("docker/prod.yml", APP)];
    let world = repository(&[], &files);
    let drafted = init(&world, &[]);
    drafted.has(
        json!([{ "name": "shop", "compose_files": ["."] }]),
        &["names docker/dev.yml", "--file docker/prod.yml"],
    );
    assert!(!drafted.valid.contains("override_unlisted"), "{}", drafted.valid);
    assert_eq!(
        drafted.follow(&world, "--file")["services"],
        listed(&["compose.yaml", "docker/prod.yml"])
    );
}

#[test]
fn a_pattern_stands_for_a_folder_with_compose_file() {
    let env = ("apps/a/.env", "STAGE=prod\nCOMPOSE_FILE=compose.yaml:${STAGE}.yaml\n");
    let world = repository(&["apps/a", "apps/b"], &[env, ("apps/a/prod.yaml", OVERRIDE)]);
    let drafted = init(&world, &[]);
    drafted.has(json!([{ "discover": "apps/*" }]), &[]);
    assert!(drafted.valid.contains("prod.yaml"), "{}", drafted.valid);
}

#[test]
fn a_sample_that_nobody_has_copied_is_named() {
    let stack = ("a/compose.yaml", "services: {web: {image: 'web:${TAG:-1}'}}");
    let sample = ("a/.env.example", "TAG=2\n");
    let is_named = |files: &[_]| init(&repository(&[], files), &[]).said.contains("only a sample");
    assert!(is_named(&[stack, sample]));
    assert!(!is_named(&[stack, sample, ("a/.env", "TAG=3\n")]));
}

#[test]
fn a_part_of_compose_file_that_another_service_lists_is_still_missing() {
    let world = repository(&["vault"], &[("compose.yaml", APP)]);
    init(&world, &[]);
    let dir = world.root.path().join("new");
    std::fs::write(dir.join("clone/.env"), "COMPOSE_FILE=compose.yaml:vault/compose.yaml").unwrap();
    assert!(renew(&dir, &["validate"], 0).contains("COMPOSE_FILE"));
}

#[test]
fn the_variables_of_doco_cd_are_named_from_any_folder() {
    let doco = "name: a\nexternal_secrets:\n  PORT: op://v/a/port\n---\nname: b\nenvironment: {LEVEL: debug}\n";
    let world = repository(&["nas/a", "nas/b"], &[("nas/.doco-cd.yaml", doco)]);
    init(&world, &[]).has(
        json!([{ "discover": "nas/*" }]),
        &["supplied LEVEL, PORT", "env_command", "Name the secrets in git"],
    );
}

#[test]
fn an_offer_reuses_the_clone_and_keeps_the_earlier_file() {
    let extra = "services: {extra: {image: x, profiles: [extra]}}";
    let world = repository(&["a"], &[("b/compose.yaml", extra)]);
    let drafted = init(&world, &[]);
    assert_eq!(drafted.follow(&world, "--profile")["defaults"]["profiles"], json!(["extra"]));
    let dir = world.root.path().join("new");
    assert!(dir.join("renew.json.old").is_file());

    std::fs::write(dir.join("clone/a/compose.yaml"), "edited").unwrap();
    let again = ["init", world.remote.to_str().unwrap(), "--dir", "clone", "--replace"];
    assert!(renew(&dir, &again, 1).contains("is not empty"));
    assert!(dir.join("renew.json").is_file() && !dir.join("renew.json.old2").exists());
}

#[test]
fn two_folders_for_one_project_never_both_run_here() {
    let named = |service: &str| format!("name: proxy\nservices: {{{service}: {{image: x}}}}\n");
    let doco =
        "name: proxy\nworking_dir: proxy/attic\n---\nname: proxy\nworking_dir: proxy/cellar\n";
    let sample = "COMPOSE_PROJECT_NAME=proxy\n";
    let included = "name: proxy\ninclude: [../base.yaml]\n";
    let by_default = named("caddy").replace("proxy", "${PROJECT:-proxy}");
    for (attic, cellar, more) in [
        (&*named("caddy"), &*named("traefik"), &[][..]),
        (&by_default, &by_default, &[]),
        (included, included, &[("proxy/base.yaml", APP)]),
        (APP, APP, &[(".doco-cd.yaml", doco)]),
        (APP, APP, &[("proxy/attic/.env.example", sample), ("proxy/cellar/.env.example", sample)]),
    ] {
        let files = [("proxy/attic/compose.yaml", attic), ("proxy/cellar/compose.yaml", cellar)];
        let drafted = init(&repository(&[], &[&files, more].concat()), &[]);
        let hosts = [0, 1].map(|index| drafted.config["services"][index]["hosts"].clone());
        assert_eq!(hosts, [json!(["attic"]), json!(["cellar"])], "{attic}");
    }
    let parts = [("proxy/a/compose.yaml", &*named("a")), ("proxy/b/compose.yaml", &named("b"))];
    init(&repository(&[], &parts), &[]).has(json!([{ "discover": "proxy/*" }]), &[]);
}

#[test]
fn a_part_whose_mounts_are_written_from_the_top_is_left_out() {
    let top = json!({ "name": "remote", "compose_files": ["."] });
    for mount in [
        "    volumes:\r\n      - \"./apps/wiki/config/:/config:ro\" # its settings\r\n",
        "    volumes: [{type: bind, source: apps/wiki/config, target: /config}]\n",
        "    volumes: ['${PWD}/apps/wiki/config/a.ini:/a.ini']\n",
        "configs:\n  a: {file: ./apps/wiki/config/a.ini}\n",
    ] {
        let part = format!("{APP}{mount}");
        let files = [
            ("compose.yaml", APP),
            ("apps/wiki/compose.yaml", &part),
            ("apps/wiki/config/a.ini", ""),
        ];
        let world = repository(&["apps/a", "apps/b"], &files);
        init(&world, &[]).has(
            json!([top, { "discover": "apps/*", "exclude": ["wiki"] }]),
            &["left out apps/wiki: it mounts ./apps/wiki/config"],
        );
        let wiki = json!([{ "name": "wiki", "compose_files": ["apps/wiki"] }]);
        init(&world, &["--only", "apps/wiki"]).has(wiki, &["starts on an empty folder"]);
    }
}

#[test]
fn a_mount_that_only_has_a_namesake_at_the_top_makes_no_part() {
    let mounts = "./wiki:/a, ./redis:/b, ./conf:/c, shared:/d, ../shared:/e, .:/f, ./data:/g";
    let wiki = format!("{APP}    volumes: [{mounts}]\n");
    let files = [
        ("wiki/compose.yaml", &*wiki),
        ("wiki/conf/a", ""),
        ("conf/a", ""),
        ("shared/a", ""),
        ("redis/README.md", ""),
    ];
    init(&repository(&["redis"], &files), &[]).has(json!([{ "discover": "*" }]), &["redis, wiki"]);
}

#[test]
fn only_takes_a_stack_without_starting_the_updater_in_it() {
    let stack = format!("include: [../common/all.yaml]\n{APP}");
    let files = [
        ("ntfy/compose.yaml", &*stack),
        ("common/all.yaml", "include: [../tower/compose.yaml]"),
        ("tower/compose.yaml", "services: {tower: {image: containrrr/watchtower}}"),
    ];
    let world = repository(&[], &files);
    for only in ["ntfy", "ntfy/compose.yaml"] {
        let config = init(&world, &["--only", only]).config;
        assert_eq!(config["services"][0]["per_service"], json!({ "tower": { "mode": "observe" } }));
    }
    let itself = json!([{ "name": "tower", "compose_files": ["tower"] }]);
    init(&world, &["--only", "tower"]).has(itself, &[]);
}
