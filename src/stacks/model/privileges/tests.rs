//! The requests of each compose key, in every syntax. Compose mostly prints the long syntax, but
//! its versions differ.

use serde_json::{Value, json};

use super::{HARMLESS, asks};
use crate::model::Model;
use renew_core::config::value::privilege::Ask;

/// Lists the requests of `service` in a model with the top-level keys `top`.
fn asked(service: &Value, top: &Value) -> Vec<String> {
    let mut model = json!({ "name": "p", "services": { "s": service } });
    for (key, value) in top.as_object().into_iter().flatten() {
        model[key] = value.clone();
    }
    let asked = asks(Model::new(&model), "s");
    for ask in &asked {
        assert_eq!(Ask::parse(&ask.to_string()).as_ref(), Ok(ask), "it can be allowed: {ask}");
    }
    asked.iter().map(Ask::to_string).collect()
}

#[track_caller]
fn check(cases: &[(Value, &[&str])]) {
    for (service, expected) in cases {
        assert_eq!(asked(service, &json!({})), *expected, "{service}");
    }
}

#[test]
fn keys_that_affect_only_the_container_need_no_privilege() {
    for key in HARMLESS {
        assert_eq!(asked(&json!({ (*key): { "any": ["thing"] } }), &json!({})), [""; 0], "{key}");
    }
    check(&[
        (
            json!({ "privileged": false, "devices": [], "sysctls": {}, "pid": "", "gpus": null }),
            &[],
        ),
        (json!({ "oom_score_adj": 0, "x-mine": { "privileged": true } }), &[]),
    ]);
}

#[test]
fn an_unknown_key_needs_a_privilege_of_its_name() {
    check(&[
        (json!({ "teleport": { "to": "host" } }), &["key:teleport"]),
        (json!({ "cgroup_parent": "/system.slice" }), &["key:cgroup_parent"]),
        (json!({ "oom_score_adj": -900 }), &["key:oom_score_adj"]),
        (json!({ "oom_kill_disable": true }), &["key:oom_kill_disable"]),
        (json!({ "credential_spec": { "file": "x.json" } }), &["key:credential_spec"]),
        (json!({ "provider": { "type": "run" } }), &["key:provider"]),
        (json!({ "models": { "llm": null, "big": {} } }), &["key:models"]),
        (json!({ "annotations": { "org.systemd.property.X": "1" } }), &["key:annotations"]),
        (json!({ "deploy": { "orbit": 1 } }), &["key:deploy.orbit"]),
        (json!({ "build": { "orbit": 1 } }), &["key:build.orbit"]),
        (json!({ "post_start": [{ "command": "x", "orbit": 1 }] }), &["key:post_start.orbit"]),
        (json!({ "volumes": [{ "type": "orbit", "source": "x" }] }), &["key:volumes.orbit"]),
    ]);
    assert_eq!(asked(&json!({}), &json!({ "jobs": { "j": {} }, "x-a": 1 })), ["key:jobs"]);
}

#[test]
fn rights_and_namespaces() {
    check(&[
        (json!({ "privileged": true }), &["privileged"]),
        (json!({ "post_start": [{ "command": "x", "privileged": true }] }), &["privileged"]),
        (json!({ "pre_stop": [{ "command": ["x"], "privileged": true }] }), &["privileged"]),
        (json!({ "use_api_socket": true }), &["docker_socket"]),
        (json!({ "network_mode": "host" }), &["host_network"]),
        (json!({ "network_mode": "none" }), &[]),
        (json!({ "network_mode": "service:db" }), &[]),
        (json!({ "network_mode": "container:other" }), &["container:other"]),
        (json!({ "network_mode": "bridge" }), &["network:bridge"]),
        (json!({ "pid": "host", "ipc": "host" }), &["host_pid", "host_ipc"]),
        (json!({ "pid": "service:db", "ipc": "service:db" }), &[]),
        (json!({ "pid": "container:a", "ipc": "container:b" }), &["container:a", "container:b"]),
        (json!({ "ipc": "shareable", "cgroup": "private" }), &[]),
        (json!({ "uts": "host", "userns_mode": "host" }), &["host_uts", "host_userns"]),
        (json!({ "cgroup": "host" }), &["host_cgroup"]),
        (json!({ "cap_add": ["NET_ADMIN", "cap_sys_time"] }), &["cap:NET_ADMIN", "cap:SYS_TIME"]),
        (json!({ "cap_add": ["ALL"], "cap_drop": ["ALL"] }), &["cap:ALL"]),
        (
            json!({ "security_opt": ["seccomp:unconfined", "label=disable", "apparmor=mine"] }),
            &[
                "security_opt:apparmor=mine",
                "security_opt:label=disable",
                "security_opt:seccomp=unconfined",
            ],
        ),
        (json!({ "security_opt": ["no-new-privileges:true", "no-new-privileges"] }), &[]),
        (
            json!({ "security_opt": ["no-new-privileges:false"] }),
            &["security_opt:no-new-privileges=false"],
        ),
        (json!({ "sysctls": { "vm.swappiness": 10 } }), &["sysctl:vm.swappiness"]),
        (json!({ "sysctls": ["vm.swappiness=10"] }), &["sysctl:vm.swappiness"]),
        // Each container has its own of these, and has these rights anyway.
        (json!({ "sysctls": { "net.core.somaxconn": 1024, "kernel.shmmax": 1 } }), &[]),
        (json!({ "cap_add": ["CHOWN", "cap_setuid"], "cap_drop": ["ALL"] }), &[]),
        (json!({ "runtime": "runc" }), &[]),
        (json!({ "runtime": "kata" }), &["runtime:kata"]),
        (json!({ "volumes_from": ["db", "db:ro", "container:x:ro"] }), &["container:x"]),
        (
            json!({ "external_links": ["redis_1", "sql:db"] }),
            &["container:redis_1", "container:sql"],
        ),
    ]);
}

#[test]
fn devices() {
    let reserved = |one: Value| {
        json!({ "deploy": { "resources": {
            "limits": { "cpus": 1 }, "reservations": { "memory": "1", "devices": [one] },
        } } })
    };
    check(&[
        (json!({ "devices": ["/dev/ttyUSB0"] }), &["device:/dev/ttyUSB0"]),
        (json!({ "devices": ["/dev/dri:/dev/dri:rw"] }), &["device:/dev/dri"]),
        (json!({ "devices": [{ "source": "/dev/sda", "target": "/x" }] }), &["device:/dev/sda"]),
        (json!({ "devices": ["nvidia.com/gpu=all"] }), &["device:nvidia.com/gpu=all"]),
        (json!({ "device_cgroup_rules": ["c 13:* rmw"] }), &["device_rule:c 13:* rmw"]),
        (json!({ "gpus": "all" }), &["gpus"]),
        (json!({ "gpus": [{ "count": -1 }] }), &["gpus"]),
        (reserved(json!({ "capabilities": ["gpu"] })), &["gpus"]),
        (reserved(json!({ "driver": "cdi", "device_ids": ["a.com/b=0"] })), &["device:a.com/b=0"]),
    ]);
}

#[test]
fn files_of_the_host() {
    check(&[
        (json!({ "volumes": ["/etc:/x:ro"] }), &["path:/etc"]),
        (
            json!({ "volumes": [{ "type": "bind", "source": "/a$$b", "target": "/x" }] }),
            &["path:/a$b"],
        ),
        (json!({ "volumes": [{ "type": "tmpfs", "target": "/x" }, "/anonymous"] }), &[]),
        (json!({ "env_file": "/a.env" }), &["path:/a.env"]),
        (json!({ "env_file": ["/a.env", { "path": "/b.env" }] }), &["path:/a.env", "path:/b.env"]),
        (json!({ "label_file": ["/a.labels"] }), &["path:/a.labels"]),
        (json!({ "build": "/srv/x" }), &["path:/srv/x"]),
        (
            json!({ "build": { "context": "/srv/x", "dockerfile": "../Dockerfile" } }),
            &["path:/srv/Dockerfile", "path:/srv/x"],
        ),
        (json!({ "build": { "context": "https://x/y.git", "dockerfile": "d" } }), &[]),
        (
            json!({ "build": { "additional_contexts": { "a": "/a", "b": "docker-image://b" } } }),
            &["path:/a"],
        ),
        (json!({ "build": { "additional_contexts": ["a=/a"] } }), &["path:/a"]),
        (json!({ "build": { "cache_to": ["type=local,dest=/a"] } }), &["path:/a"]),
        (
            json!({ "build": { "network": "host", "privileged": true } }),
            &["privileged", "host_network"],
        ),
        (json!({ "build": { "entitlements": ["security.insecure"] } }), &["privileged"]),
        (json!({ "build": { "ssh": ["default"] } }), &["key:build.ssh"]),
        (json!({ "logging": { "driver": "json-file", "options": { "max-size": "1m" } } }), &[]),
        (json!({ "logging": { "driver": "fluentd" } }), &["driver:fluentd"]),
    ]);
    let top = json!({ "configs": { "c": { "file": "/c" }, "t": { "content": "x" } }, "secrets": { "s": { "file": "/s" } } });
    let used = json!({ "configs": [{ "source": "c" }, "t"], "secrets": ["s"] });
    assert_eq!(asked(&used, &top), ["path:/c", "path:/s"]);
    assert_eq!(asked(&json!({}), &top), [""; 0], "others may use them");
    assert_eq!(asked(&json!({ "build": { "secrets": ["s"] } }), &top), ["path:/s"]);
}

#[test]
fn volumes_and_what_they_are_made_of() {
    for (volume, expected) in [
        (json!(null), &["volume:p_v"][..]),
        (json!({ "name": "data", "external": true }), &["volume:data"]),
        (
            json!({ "driver": "local", "driver_opts": { "type": "tmpfs", "device": "tmpfs" } }),
            &["volume:p_v"],
        ),
        (
            json!({ "driver": "rclone", "driver_opts": { "remote": "x" } }),
            &["volume:p_v", "driver:rclone"],
        ),
        (
            json!({ "driver_opts": { "type": "none", "o": "rw,bind", "device": "/srv/x" } }),
            &["path:/srv/x", "volume:p_v"],
        ),
        (
            json!({ "driver_opts": { "type": "ext4", "o": "bind", "device": "/x" } }),
            &["path:/x", "volume:p_v"],
        ),
        (
            json!({ "driver_opts": { "type": "nfs", "o": "addr=10.0.0.1,rw", "device": ":/x" } }),
            &["volume:p_v", "mount:nfs"],
        ),
        (
            json!({ "driver_opts": { "type": "ext4", "device": "/dev/sda1" } }),
            &["device:/dev/sda1", "volume:p_v", "mount:ext4"],
        ),
        (
            json!({ "driver_opts": { "type": "overlay", "o": "lowerdir=/a:/b,upperdir=/c", "device": "overlay" } }),
            &["path:/a", "path:/b", "path:/c", "volume:p_v", "mount:overlay"],
        ),
    ] {
        for used in [json!(["v:/x"]), json!([{ "type": "volume", "source": "v", "target": "/x" }])]
        {
            let top = json!({ "volumes": { "v": volume } });
            assert_eq!(asked(&json!({ "volumes": used }), &top), expected, "{volume}");
        }
    }
}

#[test]
fn networks_and_what_they_are_made_of() {
    for (network, expected) in [
        (
            json!({ "name": "p_n", "ipam": { "config": [{ "subnet": "10.1.0.0/24" }] } }),
            &["network:p_n"][..],
        ),
        (json!({ "name": "proxy", "external": true }), &["network:proxy"]),
        (
            json!({ "driver": "macvlan", "driver_opts": { "parent": "eth0" } }),
            &["network:p_n", "driver:macvlan", "option:parent"],
        ),
        (
            json!({ "driver": "bridge", "driver_opts": { "com.docker.network.driver.mtu": "1400" } }),
            &["network:p_n"],
        ),
        (
            json!({ "driver_opts": { "com.docker.network.bridge.name": "docker0" } }),
            &["network:p_n", "option:com.docker.network.bridge.name"],
        ),
        (json!({ "ipam": { "driver": "mine" } }), &["network:p_n", "driver:mine"]),
    ] {
        for used in [json!({ "n": null }), json!(["n"])] {
            let top = json!({ "networks": { "n": network } });
            assert_eq!(asked(&json!({ "networks": used }), &top), expected, "{network}");
        }
    }
    let options = json!({ "networks": { "n": { "driver_opts": { "a.b": "1" } } } });
    assert_eq!(asked(&options, &json!({})), ["network:p_n", "option:a.b"]);
}
