//! Files of the working tree that cannot be read or written hold up only their own service.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::support::{Sandbox, run};

const A: &str = "\
services:
  owner: {image: 'IMAGES/web:1', restart: always, volumes: ['./config:/config']}
  beside: {image: 'IMAGES/web:1', restart: always, volumes: ['./beside:/in:ro']}
";
const B: &str =
    "services:\n  other: {image: 'IMAGES/web:1', restart: always, volumes: ['./site:/in:ro']}\n";

/// Two services that run from one tree.
fn two_running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let files = [
        ("SANDBOX-a/compose.yaml", A),
        ("SANDBOX-a/config/app.ini", "1"),
        ("SANDBOX-a/beside/file", "1"),
        ("SANDBOX-b/compose.yaml", B),
        ("SANDBOX-b/site/file", "1"),
    ];
    sandbox.commit(&files, "Two stacks");
    sandbox.config(json!([
        { "name": "a", "compose_files": ["SANDBOX-a/compose.yaml"] },
        { "name": "b", "compose_files": ["SANDBOX-b/compose.yaml"] },
    ]));
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[track_caller]
fn shell(sandbox: &Sandbox, script: &str) {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-euc", &sandbox.fill(script)]).current_dir(sandbox.root());
    run(shell).expect(0);
}

fn read_in(sandbox: &Sandbox, name: &str, path: &str) -> String {
    sandbox.docker(["exec", &sandbox.ids()[name][0], "cat", path])
}

/// `taking` is a command that changes the owner of a mounted folder or file, as a container might.
fn holds_up_only_its_service(taking: &str, is_readable: bool) {
    let Some(sandbox) = two_running() else { return };
    let commit = |files: &[(&str, &str)]| {
        shell(&sandbox, "chown -R 0 remote.git");
        sandbox.commit(files, "A change");
        shell(&sandbox, "chown -R 65534 remote.git");
    };
    shell(&sandbox, "chmod 755 .; chown -R 65534:65534 SANDBOX remote.git");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    shell(&sandbox, &format!("cd SANDBOX/SANDBOX-a; {taking}"));

    // Local work of another service is still saved.
    shell(&sandbox, "echo edited >SANDBOX/SANDBOX-b/site/file");
    commit(&[("SANDBOX-b/site/file", "2"), ("SANDBOX-a/beside/file", "2")]);
    sandbox.docker(["kill", &before["owner"][0]]);
    let synced = sandbox.plan_then_sync(i32::from(!is_readable));
    synced
        .assert_actions("beside recreate files\nother recreate files\nowner start stopped")
        .result("b", "changed");
    assert_eq!(
        [read_in(&sandbox, "other", "/in/file"), read_in(&sandbox, "beside", "/in/file")],
        ["2", "2"]
    );
    let saved = sandbox.renew(["status", "--json"]).json()["put_aside"][0]["reference"].take();
    let saved = format!("{}:{}-b/site/file", saved.as_str().expect("saved work"), sandbox.id);
    assert_eq!(
        sandbox.git(&sandbox.host, &["-c", "safe.directory=*", "--git-dir=.git", "show", &saved]),
        "edited"
    );

    commit(&[("SANDBOX-a/config/app.ini", "2")]);
    for fault in [&["kill"][..], &["rm", "-f"], &["inspect"]] {
        sandbox.docker([fault, &[&sandbox.ids()["owner"][0]]].concat());
        let synced = sandbox.plan_then_sync(1);
        let named = ["config/app.ini", "user 911", "-a-owner-1"];
        let named = if fault[0] == "rm" { &named[..2] } else { &named };
        synced.result("b", "ok").trouble().says("file_denied", named, "chown -R 65534");
        assert_eq!(read_in(&sandbox, "owner", "/config/app.ini"), "1");
    }

    shell(&sandbox, "chown -R 65534 SANDBOX");
    sandbox
        .plan_then_sync(0)
        .assert_actions("beside none settled\nother none settled\nowner recreate files");
    assert_eq!(read_in(&sandbox, "owner", "/config/app.ini"), "2");
    sandbox.settled();
}

#[test]
fn a_closed_folder_holds_up_only_its_service() {
    holds_up_only_its_service("chown -R 911:911 config; chmod -R go= config", false);
}

#[test]
fn an_unreadable_file_holds_up_only_its_service() {
    holds_up_only_its_service("chown 911:911 config/app.ini; chmod go= config/app.ini", false);
}

#[test]
fn a_folder_of_another_user_holds_up_only_its_own_change() {
    holds_up_only_its_service("chown -R 911:911 config", true);
}

/// A small file system, mounted until it is dropped.
struct Disk<'s>(&'s Sandbox);

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0.host).status();
    }
}

#[test]
fn a_full_disk_blocks_the_healing_of_no_service() {
    let Some(sandbox) = two_running() else { return };
    shell(&sandbox, "cp -a SANDBOX copy; mount -t tmpfs -o size=4m,mode=755 tmpfs SANDBOX");
    let _disk = Disk(&sandbox);
    shell(&sandbox, "cp -a copy/. SANDBOX; mv state SANDBOX/.renew");
    let config = fs::read_to_string(sandbox.root().join("renew.json")).expect("a config");
    sandbox.write("renew.json", &config.replace("\"state\"", &sandbox.fill("\"SANDBOX/.renew\"")));
    sandbox.renew(["sync"]).expect(0);
    shell(&sandbox, "cat /dev/zero >SANDBOX/filler || :");
    sandbox.commit(&[("SANDBOX-a/config/app.ini", "2")], "A change");
    let before = sandbox.ids();
    for _ in 0..2 {
        sandbox.docker(["kill", &before["owner"][0], &before["other"][0]]);
        let output = sandbox.renew(["sync"]).expect(1);
        for name in ["owner", "other"] {
            assert_eq!(sandbox.container(name)["State"]["Status"], "running", "{name}\n{output}");
        }
    }
    sandbox.only_changed(&before, &[]);
    shell(&sandbox, "rm SANDBOX/filler");
    let output = sandbox.renew(["sync"]).expect(0);
    assert_eq!(read_in(&sandbox, "owner", "/config/app.ini"), "2", "{output}");
}
