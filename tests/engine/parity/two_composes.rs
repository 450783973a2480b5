//! renew with one version of compose, and a person with another, as beside renew's image.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use serde_json::json;

use super::all_keys::{EVERY_KEY, push_every_key};
use crate::change::asking::asked;
use crate::support::prerequisites::{installed_compose, newer_compose};
use crate::support::{Sandbox, needs, run, text};

/// Keys with a variable, each with the value of git and another. `compared_keys.rs` has all keys.
const VALUES: [(&str, &str, &str); 4] = [
    ("environment: {A: 'V'}", "a", "b"),
    ("user: 'V'", "", "0"),
    ("mem_limit: 'V'", "64m", "65m"),
    ("read_only: V", "false", "true"),
];

/// A sandbox, the older compose and the newer.
fn open() -> Option<(Sandbox, PathBuf, PathBuf)> {
    let (sandbox, newer) = (Sandbox::open()?, newer_compose()?);
    sandbox.publish("web:1");
    Some((sandbox, installed_compose()?, newer))
}

fn up_by_hand(sandbox: &Sandbox, plugin: &Path, env: &[(String, &str)]) {
    let mut compose = Command::new(plugin);
    compose.current_dir(&sandbox.host).args(["up", "-d"]).envs(env.iter().cloned());
    compose.env("DOCKER_HOST", format!("unix://{}", sandbox.engine_socket()));
    run(compose).expect(0);
}

#[test]
fn containers_that_another_version_made_from_the_same_files_stay() {
    let Some((sandbox, older, newer)) = open() else { return };
    // The two versions hash a bind differently.
    let bind = "  restart: unless-stopped\n  volumes: ['./site:/site:ro']\nservices:";
    let stack = EVERY_KEY.replace("  restart: unless-stopped\nservices:", bind);
    let stack =
        stack.replace("volumes: [{type: tmpfs", "volumes: ['./site:/site:ro', {type: tmpfs");
    // Compose 5 gives an address to a network, which engine 20.10 cannot.
    push_every_key(&sandbox, &stack.replace("    mac_address: 02:42:ac:11:65:43\n", ""));
    sandbox.host_pull();
    up_by_hand(&sandbox, &older, &[]);
    let before = sandbox.ids();
    sandbox.use_compose(&newer);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert!(!sandbox.renew(["status"]).stdout.contains("not as git declares"));

    for (of_renew, of_person) in [(&older, &newer), (&newer, &older)] {
        sandbox.use_compose(of_renew);
        let before = sandbox.ids();
        sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&before, &[]);
        // `down` leaves an anonymous volume that compose has moved to a new container.
        let files = sandbox.container("files");
        let mut mounts = files["Mounts"].as_array().expect("mounts").iter();
        let anonymous = mounts.find(|it| it["Destination"] == "/anonymous").expect("a volume");
        sandbox.compose_down();
        sandbox.docker(["volume", "rm", "--force", text(anonymous, "/Name")]);
        // Without the record of the first round, the second would know the hashes.
        std::fs::remove_dir_all(sandbox.state()).expect("a state");
        sandbox.renew(["sync"]).expect(0);
        let made_by_renew = sandbox.ids();
        up_by_hand(&sandbox, of_person, &[]);
        let by_hand = sandbox.ids();
        assert_ne!(by_hand["words"], made_by_renew["words"], "the versions hash alike");
        sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&by_hand, &[]);
    }
}

#[test]
fn containers_that_another_version_made_from_other_values_do_not() {
    let Some((sandbox, older, newer)) = open() else { return };
    let common = "image: 'IMAGES/web:1', network_mode: none, stop_grace_period: 0s, ports: []";
    let line =
        |name: &str, key: &str| format!("  {name}: {{{common}, volumes: ['./a:/a:ro'], {key}}}\n");
    let mut stack = format!("services:\n{}", line("same", "user: '0', working_dir: /app/"));
    let (mut env, mut differing) = (Vec::new(), Vec::new());
    for (index, (key, of_git, other)) in VALUES.iter().enumerate() {
        let name = format!("k{index:02}");
        let (lead, rest) = key.rsplit_once('V').expect("a variable");
        let quote = if lead.ends_with(' ') { "'" } else { "" };
        stack += &line(&name, &format!("{lead}{quote}${{{name}:-{of_git}}}{quote}{rest}"));
        env.push((name.clone(), *other));
        differing.push(name);
    }
    sandbox.commit(&[("compose.yaml", &stack), ("a", "a")], "Keys with variables");
    sandbox.use_compose(&newer);
    sandbox.renew(["sync"]).expect(0);
    let first = sandbox.ids();
    up_by_hand(&sandbox, &older, &env);
    let by_hand = sandbox.ids();
    assert_ne!(by_hand["same"], first["same"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&by_hand, &Vec::from_iter(differing.iter().map(String::as_str)));
}

#[test]
fn an_upgrade_of_compose_keeps_a_quarantine_an_approval_and_the_id_of_a_request() {
    let Some((sandbox, older, newer)) = open() else { return };
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "approval": "images" }]),
    );
    let push = |web: &str, job: &str| {
        let keys = "restart: always, volumes: ['./a:/a:ro'], configs: [{source: a, target: /b, mode: 0440}], \
                    networks: {default: {gw_priority: 1}}";
        let stack = format!(
            "configs: {{a: {{content: a}}}}\nservices:\n  web: {{{keys}, image: 'IMAGES/web:{web}'}}\n  \
             job: {{{keys}, image: 'IMAGES/web:1'{job}}}\n"
        );
        sandbox.commit(&[("compose.yaml", &stack), ("a", "a")], "A version");
    };
    let crash = ", command: ['false']";
    sandbox.use_compose(&older);
    for (job, code) in [("", 0), (crash, 2)] {
        push("1", job);
        sandbox.renew(["sync"]).expect(code);
    }
    for (tag, is_approved_before) in [("2", false), ("3", true)] {
        sandbox.publish(&format!("web:{tag}"));
        sandbox.use_compose(&older);
        push(tag, crash);
        sandbox.renew(["sync"]);
        let (before, status) = (sandbox.ids(), sandbox.renew(["status"]).stdout);
        let id = &status.split_once("renew approve app ").expect("a request").1[..10];
        if is_approved_before {
            sandbox.renew(["approve", "app", id]).expect(0);
        }
        sandbox.use_compose(&newer);
        if !is_approved_before {
            sandbox.renew(["sync"]);
            sandbox.only_changed(&before, &[]);
            sandbox.renew(["approve", "app", id]).expect(0);
        }
        sandbox.renew(["sync", "--json"]).expect(2).shows(&["quarantined"]);
        sandbox.only_changed(&before, &["web"]);
    }
    push("3", "");
    sandbox.publish("web:3");
    assert!(!asked(&sandbox).is_empty(), "another image asks anew");
}

#[test]
fn keys_that_compose_ignores_get_a_warning_and_no_container_loses_its_gpu() {
    let Some((mut sandbox, older, newer)) = open() else { return };
    sandbox.on_an_engine_with(64, &json!({}));
    let engine = sandbox.own_engine();
    engine.install("nvidia-container-runtime-hook", "#!/bin/sh\n");
    engine.end(Signal::TERM);
    engine.start();
    sandbox.amend_config(|config| config["disk_floor"] = "0".into());
    sandbox.publish("web:2");
    let push = |tag: &str, of_side: &str| {
        let common = format!("image: 'IMAGES/web:{tag}', network_mode: none, restart: always");
        let stack =
            format!("services:\n  gpu: {{{common}, gpus: all}}\n  side: {{{common}, {of_side}}}\n");
        sandbox.commit(&[("compose.yaml", &stack)], "A version");
    };
    let hook = "post_start: [{command: 'true'}]";
    push("1", hook);
    sandbox.host_pull();
    up_by_hand(&sandbox, &newer, &[]);
    let before = sandbox.ids();

    sandbox.use_compose(&older);
    if !sandbox.renew(["plan"]).stdout.contains("compose 2.26") {
        assert!(
            sandbox.real_compose() != older || !sandbox.compose_is_before((2, 27)),
            "no warning"
        );
        return needs::left_out("it needs Debian's compose 2.26, which accepts newer keys");
    }
    sandbox.renew(["sync"]).expect(0);
    for command in ["doctor", "status"] {
        sandbox.renew([command]).shows(&["key_ignored", "gpus", "post_start"]);
    }
    push("2", hook);
    sandbox
        .renew(["sync", "--json"])
        .expect(3)
        .shows(&["device_dropped", "gpu would lose a device"]);
    sandbox.only_changed(&before, &["side"]);

    sandbox.use_compose(&newer);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.container("gpu")["HostConfig"]["DeviceRequests"][0]["Count"], -1);
    assert!(!sandbox.renew(["status"]).stdout.contains("key_ignored"));
}
