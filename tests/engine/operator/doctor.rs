//! `renew doctor` on hosts that really have the fault that each check looks for.

use std::net::TcpListener;

use serde_json::json;

use super::findings::finds;
use crate::fixtures::{ONE, one_pulled, shell};
use crate::images::registries::answer;
use crate::support::{Endpoint, Front, Output, Sandbox, Turn};

/// Runs doctor after `damage`, in a mount namespace of its own.
fn doctor_after(sandbox: &Sandbox, damage: &str) -> Output {
    sandbox.write("damage", &sandbox.fill(&format!("{damage}\nexec \"$@\"")));
    sandbox.renew_by_shell("unshare --mount sh -e damage \"$@\"", ["doctor", "--json"])
}

#[test]
fn broken_tools_and_disks_are_reported() {
    let Some(sandbox) = one_pulled() else { return };
    shell(&sandbox, "mkdir -m 700 state");
    let says = |dir: &str, program: &str, version: &str| {
        format!(
            "mount -t tmpfs -o mode=755 none {dir}; printf '#!/bin/sh\\necho {version}' >{dir}/{program}; chmod +x {dir}/*"
        )
    };
    let plugins = "docker/cli-plugins";
    let old = "HTTP/1.1 200 OK\r\nApi-Version: 1.40\r\nContent-Length: 0\r\n\r\n";
    let socket = sandbox.root().join("old.sock");
    Front::unix(&socket, &socket, |_, _| Turn::Answer(old.to_owned()));
    let snap = json!({ "DockerRootDir": "/var/snap/docker/common/var-lib-docker" });
    let (socket, engine) = (sandbox.root().join("snap.sock"), sandbox.engine_socket());
    Front::unix(&socket, engine.as_ref(), move |line, _| match line.ends_with("/info") {
        true => answer("200 OK", "", &snap.to_string()),
        false => Turn::Pass,
    });
    for (damage, expected) in [
        ("PATH=/nowhere", "fail git git_missing, ok engine"),
        (&says("bin", "git", "git version 2.20.1"), "fail git git_too_old"),
        (&says(plugins, "docker-compose", "1.29.2"), "fail compose compose_too_old, ok remote"),
        (&says(plugins, "docker-compose", "2.3.3"), "fail compose compose_too_old"),
        ("export DOCKER_HOST=unix:///nowhere", "fail engine engine_not_running, ok stack"),
        ("export DOCKER_HOST=unix://$PWD/old.sock", "fail engine engine_too_old"),
        ("export DOCKER_HOST=unix://$PWD/snap.sock", "ok engine, warn platform engine_snap"),
        ("mount -o bind,ro SANDBOX SANDBOX", "fail tree tree_unwritable"),
        ("mount -t tmpfs -o mode=755 none SANDBOX", "fail tree not_a_repository, ok state"),
        ("mount -t tmpfs none remote.git", "fail remote git_fetch, ok stack"),
        ("mount -t tmpfs -o mode=755 none state", "fail state state_dir_open"),
        ("mount -o bind,ro state state", "fail state state_dir"),
        ("mount -t tmpfs -o mode=700,size=1m none state", "ok state, fail disk disk_low"),
        (
            "mount -t tmpfs -o size=1m none $(docker info -f '{{.DockerRootDir}}')",
            "fail disk disk_low",
        ),
        ("mount -t tmpfs none $(docker info -f '{{.DockerRootDir}}')/..", "warn disk disk_unknown"),
        ("export TZ=Nowhere/Town", "fail clock time_zone"),
        (&says("bin", "timedatectl", "NTPSynchronized=no"), "warn clock clock_unsynchronized"),
        ("chmod o+w SANDBOX/.git/config", "fail tree git_config_open"),
        ("echo { >renew.json", "fail config config, ok git, ok engine, ok compose"),
    ] {
        finds(&doctor_after(&sandbox, damage), expected);
    }
}

#[test]
fn env_files_peers_commits_and_a_silent_remote_are_checked() {
    let Some(sandbox) = one_pulled() else { return };
    let peers = [Endpoint::at("127.0.0.2"), Endpoint::at("127.0.0.3")];
    let mut service = json!({
        "name": "app", "compose_files": ["compose.yaml"], "env_file": "app.env",
        "health": { "peer_urls": [peers[0].url(), peers[1].url()], "timeout": "20s" },
    });
    sandbox.config(json!([service]));
    finds(&doctor_after(&sandbox, ""), "fail env_file env_file_missing, ok peers");
    peers[0].says(503);
    sandbox
        .commit(&[("compose.yaml", &ONE.replace("none", "none, ports: ['${TOKEN}:1']"))], "Broken");
    let output = doctor_after(&sandbox, "echo TOKEN=hunter2x9 >app.env; chmod 644 app.env");
    finds(&output, "warn env_file env_file_open, warn peers peer_down");
    finds(&output, "warn clone clone_behind, fail stack compose_config");
    assert!(!output.to_string().contains("hunter2x9"), "{output}");

    peers[1].says(503);
    sandbox.commit(&[("compose.yaml", &ONE.replace("none", "none, user: '${WHO}'"))], "Unset");
    let future = "chmod 600 app.env; GIT_COMMITTER_DATE=2099-01-01T00:00:00Z \
                  git -C SANDBOX -c user.name=a -c user.email=a@b commit -q --allow-empty -m Later";
    let output = doctor_after(&sandbox, future);
    finds(
        &output,
        "ok env_file, fail peers peer_down, warn clock clock_behind, warn stack unset_variable",
    );

    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("git://{}/stacks", silent.local_addr().expect("an address"));
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
    service["timeouts"] = json!({ "git": "5s" });
    service["lease"] = json!({ "url": "etcd://127.0.0.1:1" });
    sandbox.config(json!([service]));
    finds(&doctor_after(&sandbox, ""), "fail remote git_timeout, fail lease lease_unreachable");
}

#[test]
fn an_updater_an_override_and_a_mounted_state_are_found() {
    let Some(sandbox) = one_pulled() else { return };
    sandbox.publish("watchtower:1");
    let extra = "services:\n  web: {volumes: ['..:/host:ro']}\n  \
                 helper: {image: 'IMAGES/watchtower:1', network_mode: none}\n";
    sandbox.write("extra.yaml", &sandbox.fill(extra));
    sandbox.compose(["-f", "compose.yaml", "-f", "../extra.yaml", "up", "-d"]);
    let output = doctor_after(&sandbox, "");
    finds(
        &output,
        "warn overrides override_unlisted, warn mounts state_mounted, warn rivals rival_updater",
    );
    assert!(output.stdout.contains(&sandbox.fill("docker rm -f SANDBOX-helper-1")), "{output}");
}

#[test]
fn units_timers_and_cron_are_checked_under_a_real_systemd() {
    let Some(mut sandbox) = one_pulled() else { return };
    sandbox.on_a_small_engine(64);
    sandbox.kill_engine();
    let config = json!({
        "repo": { "dir": "/srv/stacks" }, "state_dir": "/var/lib/renew",
        "services": [{ "name": "app", "compose_files": ["compose.yaml"], "schedule": "@yearly" }],
    });
    let machine =
        sandbox.boot(&config.to_string(), "[Service]\nPrivateTmp=no\nRestart=on-failure\n");
    let script = "mkdir -p /srv/stacks /etc/cron.d; \
                  printf '#!/bin/sh\\ncd /srv/stacks\\ndocker compose up -d\\n' >/srv/sync.sh";
    for (change, expected) in [
        (script, "warn unit unit_restart, ok timers"),
        (
            "sed -i /Restart/d /etc/systemd/system/renew.service.d/*; systemctl daemon-reload",
            "ok unit",
        ),
        (
            "systemd-run --unit old --on-calendar 2099-01-01 sh /srv/sync.sh",
            "warn timers old_timer",
        ),
        (
            "systemctl disable --now renew; systemctl stop old.timer",
            "warn unit unit_inactive, ok timers",
        ),
        ("echo '@yearly root cd /srv && ./sync.sh' >/etc/cron.d/job", "warn timers old_timer"),
        (
            "echo '@yearly root renew -c /other.json sync' >/etc/cron.d/job",
            "warn unit unit_inactive",
        ),
        ("echo '@yearly root renew sync' >/etc/cron.d/job", "ok unit, ok timers"),
    ] {
        machine.call(&["sh", "-ec", change]).expect(0);
        finds(&machine.call(&["/usr/local/bin/renew", "doctor", "--json"]), expected);
    }
}
