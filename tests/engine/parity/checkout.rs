//! Paths outside the repository resolve as they do for compose in a checkout of the commit, except that a
//! mount inside renew's state directory is refused.

use std::fs;

use crate::support::{Sandbox, text};

const ABOVE: &str = "\
include: [../outside/more/compose.yml]
services:
  web:
    image: IMAGES/web:1
    env_file: [../outside/app.env]
    volumes: ['../outside/data:/data', '../fresh/data:/fresh']
    secrets: [key]
    configs: [conf]
  worker:
    extends: {file: ../outside/common.yml, service: worker}
secrets: {key: {file: ../outside/key}}
configs: {conf: {file: ../outside/conf}}
";

/// The mounts of a container as (destination, source), sorted.
fn sources(sandbox: &Sandbox, service: &str) -> Vec<(String, String)> {
    let one = sandbox.container(service);
    let mounts = one["Mounts"].as_array().expect("mounts").iter();
    let mut found: Vec<(String, String)> = mounts
        .map(|mount| (text(mount, "/Destination").into(), text(mount, "/Source").into()))
        .collect();
    found.sort();
    found
}

#[test]
fn a_path_above_the_repository_resolves_on_the_host() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let outside = sandbox.root().join("outside");
    for folder in ["data", "more/data"] {
        fs::create_dir_all(outside.join(folder)).expect("a folder");
    }
    let more = "services: {more: {image: 'IMAGES/web:1', volumes: ['./data:/data']}}\n";
    let common = "services: {worker: {image: 'IMAGES/web:1', volumes: ['./data:/data']}}\n";
    for (name, content) in [
        ("app.env", "LEVEL=1\n"),
        ("key", "secret"),
        ("conf", "calm"),
        ("more/compose.yml", more),
        ("common.yml", common),
    ] {
        sandbox.write(&format!("outside/{name}"), &sandbox.fill(content));
    }
    sandbox.commit(&[("compose.yaml", ABOVE)], "Data beside the repository");
    sandbox.plan_then_sync(0);
    let at = |path: &str| sandbox.root().join(path).display().to_string();
    let expected = [
        ("/conf", at("outside/conf")),
        ("/data", at("outside/data")),
        ("/fresh", at("fresh/data")),
        ("/run/secrets/key", at("outside/key")),
    ];
    let expected = expected.map(|(target, source)| (target.to_owned(), source));
    assert_eq!(sources(&sandbox, "web"), expected);
    assert_eq!(sources(&sandbox, "worker"), [("/data".to_owned(), at("outside/data"))]);
    assert_eq!(sources(&sandbox, "more"), [("/data".to_owned(), at("outside/more/data"))]);
    assert!(sandbox.has_env("web", "LEVEL=1"));
    let web = text(&sandbox.container("web"), "/Id").to_owned();
    sandbox.docker(["exec", &web, "/bin/sh", "-c", "echo kept >/data/new; echo kept >/fresh/new"]);

    let before = sandbox.ids();
    sandbox.commit(&[("README", "More words.\n")], "Words");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    sandbox.write("outside/app.env", "LEVEL=2\n");
    sandbox.plan_then_sync(0).assert_actions(
        "
        more    none      settled
        web     recreate  config
        worker  none      settled
    ",
    );
    sandbox.settled();
    for path in ["outside/data/new", "fresh/data/new"] {
        assert_eq!(fs::read_to_string(at(path)).expect("what the container wrote"), "kept\n");
    }
}

#[test]
fn a_mount_inside_the_state_directory_is_refused() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services:\n  web:\n    image: IMAGES/web:1\n    volumes: ['../state/tmp/x:/x']\n";
    sandbox.commit(&[("compose.yaml", stack)], "Data where renew sweeps");
    let trouble = sandbox.sync_error(1, &[]);
    trouble.says("private_path", &["web", "/state/tmp/x"], "compose file");
    assert!(sandbox.ids().is_empty());
}
