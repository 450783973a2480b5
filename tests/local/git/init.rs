//! `renew init GIT-URL` against a real ssh server.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::git::fixture::{World, write};
use crate::git::ssh::{Server, key, known_hosts};

/// Runs renew with `dir` as working directory and home. Returns all of its output.
#[track_caller]
fn renew(dir: &Path, args: &[&str], code: i32) -> String {
    fs::create_dir_all(dir).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_renew"));
    let output = command.current_dir(dir).env("HOME", dir).args(args).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

fn config(dir: &Path) -> Value {
    serde_json::from_slice(&fs::read(dir.join("renew.json")).unwrap()).unwrap()
}

fn fingerprint(key: &Path) -> String {
    let output = Command::new("ssh-keygen").arg("-lf").arg(key).output().unwrap();
    String::from_utf8(output.stdout).unwrap().split(' ').nth(1).unwrap().to_owned()
}

#[test]
fn the_host_key_is_shown_and_pinned_and_a_wrong_one_refused() {
    if !crate::needs::programs(&["ssh", "sshd"]) {
        return;
    }
    let world = World::with(&[("compose.yaml", "services: {}\n")]);
    let [client, real, other] = ["client", "server", "other"].map(|name| key(&world, name));
    let server = Server::start(&world, "server");
    let (url, dir) = (server.url(&world).replace(' ', "%20"), world.root.path().join("first"));
    let init = ["init", &url, "--dir", "stacks", "--ssh-key", client.to_str().unwrap()];
    let with = |more: [&str; 2], dir: &Path, code| renew(dir, &[&init[..], &more].concat(), code);

    assert!(with(["--host-key", &fingerprint(&other)], &dir, 1).contains(&fingerprint(&real)));
    assert!(with(["--ssh-key", other.to_str().unwrap()], &dir, 1).contains("--ssh-key"));
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0, "a failure leaves nothing");
    assert!(renew(&dir, &init, 0).contains(&fingerprint(&real)));
    let pinned = fs::read_to_string(config(&dir)["repo"]["known_hosts_file"].as_str().unwrap());
    let public = fs::read_to_string(real.with_extension("pub")).unwrap();
    assert!(pinned.unwrap().contains(public.split(' ').nth(1).unwrap()));
    renew(&dir, &["validate"], 0);

    let dir = world.root.path().join("second");
    let known = fs::read_to_string(known_hosts(&world, server.port, "other")).unwrap();
    write(&dir.join(".ssh/known_hosts"), &known);
    assert!(renew(&dir, &init, 1).contains("attack"), "a known key is not replaced by a scan");
    with(["--host-key", &fingerprint(&real)], &dir, 0);
}

#[test]
fn the_default_branch_and_the_stacks_are_found() {
    let world = World::with(&[
        ("a/web/compose.yaml", "include: [../../common/compose.yaml]\n"),
        ("a/web/compose.override.yaml", ""),
        ("b/web/docker-compose.yml", ""),
        ("b/web/docker-compose.prod.yml", ""),
        ("common/compose.yaml", ""),
        (".devcontainer/compose.yaml", ""),
    ]);
    world.git(&world.remote, &["branch", "-m", "main", "live"]);
    let dir = world.root.path().join("new");
    let said = renew(&dir, &["init", world.remote.to_str().unwrap()], 0);
    assert!(said.contains("b/web/docker-compose.prod.yml"), "{said}");
    assert_eq!(config(&dir)["repo"]["branch"], "live");
    let expected = json!([
        { "name": "web", "compose_files": ["a/web/compose.yaml", "a/web/compose.override.yaml"] },
        { "name": "web-2", "compose_files": ["b/web/docker-compose.yml"], "compose_project_name": "web-2" },
    ]);
    assert_eq!(config(&dir)["services"], expected);
    let said = renew(&dir, &["init", "-c", "b.json", "https://a:hunter2x9@localhost/x"], 1);
    assert!(!said.contains("hunter2x9"), "{said}");
}
