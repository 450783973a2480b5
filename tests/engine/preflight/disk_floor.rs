//! `disk_floor`: a pull that would leave too little space on docker's disk is blocked. Other actions
//! continue.

use std::path::Path;

use serde_json::{Value, json};

use super::obstacle::with_floor;
use crate::operator::findings::finds;
use crate::support::{Front, Output, Sandbox, Turn, needs, text};
use crate::{THREE, three_running};

/// The free space on the engine's disk, in bytes.
fn free(sandbox: &Sandbox) -> u64 {
    let root = sandbox.docker(["info", "--format", "{{.DockerRootDir}}"]);
    let stat = rustix::fs::statvfs(root.as_str()).expect("docker's folder on this host");
    stat.f_bavail * stat.f_frsize
}

#[test]
fn the_floor_counts_only_layers_that_must_be_downloaded() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let huge = 20 << 40;
    sandbox.publish_with_false_size("web:2", 0, huge);
    sandbox.publish_with_false_size("web:3", 1, huge);
    let free = free(&sandbox);
    // Leaves a margin for other writes on this machine, but far less than 20 TiB.
    with_floor(&sandbox, &(free - (free / 2).min(16 << 30)).to_string());
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:3"))], "A large web");
    sandbox.plan_then_sync(2).result("app", "failed");
    let refused = sandbox.renew(["sync", "--json"]).expect(2).json();
    let error = &refused["services"][0]["error"];
    let said = error["message"].as_str().unwrap_or_default();
    assert!(said.contains("the pull would bring 21.9 TB"), "{said}");
    sandbox.only_changed(&before, &[]);

    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "A web not so large");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

/// Runs renew after the commands of `mounts`, in a mount namespace of its own.
fn renew_after(sandbox: &Sandbox, mounts: &str, command: &str) -> Output {
    sandbox.write("mounts", &format!("{mounts}\nexec \"$@\""));
    sandbox.renew_by_shell("unshare --mount sh -e mounts \"$@\"", [command, "--json"])
}

/// Asserts that a pull is refused and doctor fails if the image store in `folder` is on a small
/// disk of its own, and that the pull goes ahead otherwise.
fn watches(sandbox: &Sandbox, host: &str, folder: &str) {
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Another web");
    with_floor(sandbox, "16MiB");
    let on_a_disk = |size: &str| {
        let mount = format!("mount -t tmpfs -o size={size} none {folder}");
        format!("{host}\n{mount}\nmkdir {folder}/io.containerd.content.v1.content")
    };
    let refused = renew_after(sandbox, &on_a_disk("8m"), "sync").expect(2).json();
    assert_eq!(text(&refused, "/services/0/error/reason"), "disk_low");
    assert!(text(&refused, "/services/0/error/message").contains(folder), "{refused}");
    sandbox.only_changed(&before, &[]);
    finds(&renew_after(sandbox, &on_a_disk("8m"), "doctor"), "fail disk disk_low");
    let no_store = format!("{host}\nmount -t tmpfs none {folder}");
    finds(&renew_after(sandbox, &no_store, "doctor"), "warn disk disk_unknown");

    renew_after(sandbox, &on_a_disk("1g"), "sync").expect(0);
    sandbox.only_changed(&before, &["web"]);
}

fn info(sandbox: &Sandbox) -> Value {
    serde_json::from_str(&sandbox.docker(["info", "--format", "{{json .}}"])).expect("JSON")
}

#[test]
fn the_floor_watches_the_containerd_that_the_engine_started() {
    let Some(sandbox) = three_running() else { return };
    let info = info(&sandbox);
    let folder = format!("{}/containerd/daemon", text(&info, "/DockerRootDir"));
    let has_store = info["DriverStatus"].to_string().contains("io.containerd.snapshotter");
    if !has_store || !Path::new(&folder).is_dir() {
        return needs::left_out("it needs the containerd image store of scripts/matrix");
    }
    watches(&sandbox, "", &folder);
}

/// Any engine will do, behind a socket that describes it as docker's own packages set it up.
#[test]
fn the_floor_watches_the_containerd_of_the_host() {
    let Some(sandbox) = three_running() else { return };
    let mut info = info(&sandbox);
    info["DriverStatus"] = json!([["driver-type", "io.containerd.snapshotter.v1"]]);
    info["Containerd"] = json!({ "Address": "/run/containerd/containerd.sock" });
    let info = info.to_string();
    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{info}", info.len());
    let (socket, engine) = (sandbox.root().join("front.sock"), sandbox.engine_socket());
    Front::unix(&socket, Path::new(&engine), move |line, _| match line.ends_with("/info") {
        true => Turn::Answer(answer.clone()),
        false => Turn::Pass,
    });
    let folder = sandbox.root().join("images").display().to_string();
    let host = format!(
        "export DOCKER_HOST=unix://$PWD/front.sock
        mkdir -p {folder} etc/containerd
        echo 'root = \"{folder}\"' >etc/containerd/config.toml
        mount -t overlay -o lowerdir=$PWD/etc:/etc none /etc"
    );
    watches(&sandbox, &host, &folder);
}
