//! Changes whose snapshot cannot be taken. They are blocked before anything stops.

use serde_json::json;

use super::store::{
    READER, assert_runs_on, configure, copies_on_disk, lives, names, published, push, running,
    stack, sync,
};
use crate::fixtures::shell;
use crate::support::{Sandbox, text};

/// Fails unless plan and sync, started by the shell script `how`, give this reason and touch nothing.
#[track_caller]
fn assert_blocked_by(sandbox: &Sandbox, how: &str, reason: &str, names: &str) {
    let before = lives(sandbox);
    for (command, code) in [("plan", 0), ("sync", 2)] {
        let output = sandbox.renew_by_shell(how, [command, "--json"]).expect(code);
        let error = &output.json()["services"][0]["error"];
        assert_eq!(error["reason"], reason, "{output}");
        assert!(text(error, "/message").contains(names), "no {names} in {output}");
        assert!(!text(error, "/resolution").is_empty(), "{output}");
    }
    assert_eq!((lives(sandbox), copies_on_disk(sandbox)), (before, 0));
    sandbox.expire_backoff();
}

#[track_caller]
fn assert_blocked(sandbox: &Sandbox, reason: &str, names: &str) {
    assert_blocked_by(sandbox, "exec \"$@\"", reason, names);
}

#[test]
fn size_disk_and_other_writers_block_the_change_until_they_are_out_of_the_way() {
    let Some(sandbox) = running(READER) else { return };
    shell(&sandbox, "head -c 3000000 /dev/urandom >SANDBOX/files/.large");
    push(&sandbox, "2", READER);
    configure(&sandbox, &json!({ "snapshot_max_bytes": "1MiB" }));
    assert_blocked(&sandbox, "snapshot_too_large", "snapshot_max_bytes");

    configure(&sandbox, &json!({ "per_service": { "reader": { "mode": "observe" } } }));
    assert_blocked(&sandbox, "snapshot_impossible", "reader");

    // With the image at hand, the floor is no matter of the pull.
    let image = sandbox.fill("IMAGES/db:2");
    sandbox.docker(["pull", "-q", &image]);
    configure(&sandbox, &json!({}));
    sandbox.amend_config(|config| config["disk_floor"] = "9000TiB".into());
    assert_blocked(&sandbox, "disk_low", "snapshot");

    configure(&sandbox, &json!({}));
    let (name, tree) = (sandbox.fill("SANDBOX-stranger"), sandbox.host.display());
    let stranger = |mount: &str| {
        sandbox.docker(["run", "-d", "--network=none", "--name", &name, "-v", mount, &image])
    };
    for source in [sandbox.fill("SANDBOX_dbdata"), format!("{tree}/files/part"), tree.to_string()] {
        stranger(&format!("{source}:/seen"));
        assert_blocked(&sandbox, "snapshot_impossible", &name);
        sandbox.docker(["rm", "-f", &name]);
    }
    let only_reads = stranger(&sandbox.fill("SANDBOX_dbdata:/seen:ro"));
    let before = lives(&sandbox);
    sync(&sandbox, 0, "changed");
    assert_eq!(lives(&sandbox)[&only_reads], before[&only_reads]);
}

#[test]
fn data_that_cannot_be_swapped_blocks_the_change() {
    let Some(sandbox) = published() else { return };
    let with_more_mounts = |tag| {
        let memory = "dbdata: {}\n  memory: { driver_opts: { type: tmpfs, device: tmpfs } }";
        let mounts = "./files:/files, memory:/memory, ./conf:/conf, ./files/part:/part";
        stack(tag, "").replace("dbdata: {}", memory).replace("./files:/files", mounts)
    };
    sandbox.commit(&[("compose.yaml", &with_more_mounts("1")), ("conf/a", "1")], "Version 1");
    sync(&sandbox, 0, "changed");
    sandbox.commit(&[("compose.yaml", &with_more_mounts("2"))], "Version 2");
    for (entry, names) in [("memory", "memory"), ("./conf", "conf"), ("dbdta", "dbdta")] {
        configure(&sandbox, &json!({ "snapshot": ["dbdata", entry] }));
        assert_blocked(&sandbox, "snapshot_impossible", names);
    }

    // A mount of the same file system, which ends with its namespace.
    configure(&sandbox, &json!({}));
    for folder in ["files", "files/part"] {
        let mount = sandbox.fill(&format!("mount --bind SANDBOX/{folder} SANDBOX/{folder}"));
        let how = format!("exec unshare -m sh -c '{mount} && exec \"$@\"' sh \"$@\"");
        assert_blocked_by(&sandbox, &how, "snapshot_impossible", "mount");
    }

    configure(&sandbox, &json!({ "snapshot": ["./files/part"] }));
    shell(&sandbox, "mkdir away; mv SANDBOX/files/part away; ln -s $PWD/away/part SANDBOX/files");
    assert_blocked(&sandbox, "snapshot_impossible", "link");
    assert!(!sandbox.root().join("away/.renew-data").exists());
}

#[test]
fn an_entry_that_nothing_mounts_is_named_with_the_nearest_one_before_any_change() {
    let Some(sandbox) = running("") else { return };
    let warnings =
        || sandbox.renew(["validate", "--json"]).expect(0).json()["warnings"].to_string();
    assert!(!warnings().contains("snapshot"), "{}", warnings());
    for (entry, advice) in [("dbdta", "dbdata"), ("./fiels", "./files"), ("x", "by its key")] {
        configure(&sandbox, &json!({ "snapshot": ["dbdata", entry] }));
        for said in [warnings(), sandbox.renew(["plan", "--json"]).expect(0).json().to_string()] {
            assert!(said.contains(&format!("mounts {entry}")) && said.contains(advice), "{said}");
        }
    }
}

#[test]
fn a_source_with_a_variable_is_found_also_if_the_change_moves_its_target() {
    let Some(sandbox) = published() else { return };
    configure(&sandbox, &json!({ "snapshot": ["${STORE}/more"] }));
    let with_target = |tag, target| {
        stack(tag, "").replace("./files:", &format!("'${{STORE}}/more:{target}', ./files:"))
    };
    sandbox
        .commit(&[("compose.yaml", &with_target("1", "/old")), (".env", "STORE=.")], "Version 1");
    sync(&sandbox, 0, "changed");
    let validated = sandbox.renew(["validate", "--json"]).expect(0).json();
    assert!(!validated["warnings"].to_string().contains("snapshot"), "{validated}");

    sandbox.commit(&[("compose.yaml", &with_target("2", "/new"))], "Version 2");
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["mount_moved"]);
    sandbox.renew(["accept", "app"]).expect(0);
    sync(&sandbox, 0, "changed");
    let copies = names(&sandbox.host.join(".renew-data"));
    assert!(copies.starts_with(".gitignore CACHEDIR.TAG more."), "{copies}");
}

#[test]
fn peers_are_a_warning() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, &json!({ "health": { "peer_urls": ["http://127.0.0.2:1/"] } }));
    sandbox.renew(["validate", "--json"]).expect(0).shows(&["snapshot_with_peers"]);
}

#[test]
fn a_contained_service_gets_snapshots_only_of_what_it_may_mount() {
    let Some(sandbox) = running("") else { return };
    shell(&sandbox, "mkdir -p away/data");
    let outside = sandbox.root().join("away/data").display().to_string();
    configure(&sandbox, &json!({ "contained": {}, "snapshot": [outside] }));
    push(&sandbox, "2", "");
    assert_blocked(&sandbox, "snapshot_impossible", &outside);

    let before = lives(&sandbox);
    let mounts_it = stack("2", "").replace("./files:", &format!("{outside}:/away, ./files:"));
    sandbox.commit(&[("compose.yaml", &mounts_it)], "Mount a folder of the host");
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["not_allowed"]);
    assert_eq!(lives(&sandbox), before);
    assert!(!sandbox.root().join("away/.renew-data").exists());

    configure(&sandbox, &json!({ "contained": {} }));
    push(&sandbox, "bad", "");
    sync(&sandbox, 2, "rolled_back");
    assert_runs_on(&sandbox, "1", "1");
}
