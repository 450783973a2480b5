//! Too little memory: a large file, and children that the kernel kills.

use std::fs;

use crate::fixtures::{THREE, shell, three_running};
use crate::support::{GitServer, Sandbox, text};

/// Has compose run `script` and die of KILL whenever its arguments have `word`.
fn kill_compose_at(sandbox: &Sandbox, word: &str, script: &str) {
    let wrapper = format!(
        "#!/bin/sh\ncase \" $* \" in *' {word} '*) {script}; kill -9 $$ ;; esac\nexec '{}' \"$@\"\n",
        sandbox.real_compose().display()
    );
    let plugin = sandbox.root().join("docker/cli-plugins/docker-compose");
    fs::write(plugin, sandbox.fill(&wrapper)).expect("a wrapper");
}

#[test]
fn a_killed_compose_is_called_so_and_the_old_container_runs_again() {
    let Some(sandbox) = three_running() else { return };
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "web 2");
    let before = sandbox.ids();
    for (word, script) in [("version", ":"), ("config", ":"), ("up", "docker stop SANDBOX-web-1")] {
        kill_compose_at(&sandbox, word, script);
        let report = sandbox.renew(["sync", "--json"]).expect(2).json();
        let error = &report["services"][0]["error"];
        assert_eq!(error["reason"], "killed", "{word}: {report:#}");
        assert!(text(error, "/message").contains("lack of memory"), "{report:#}");
        assert!(text(error, "/resolution").contains("workers"), "{report:#}");
        sandbox.runs(&["cache", "db", "web"]);
        sandbox.only_changed(&before, &[]);
        assert!(sandbox.record()["quarantine"].as_object().is_none_or(|all| all.is_empty()));
    }
    kill_compose_at(&sandbox, "nothing", ":");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

#[test]
fn after_a_killed_compose_the_old_container_starts_on_its_old_files() {
    let Some(sandbox) = three_running() else { return };
    let stack = format!("{THREE}    volumes: [./app.conf:/app.conf:ro]\n");
    sandbox.commit(&[("compose.yaml", &stack), ("app.conf", "old")], "Settings");
    sandbox.renew(["sync"]).expect(0);
    sandbox.publish("web:2");
    let stack = stack.replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &stack), ("app.conf", "new")], "web 2");
    let before = sandbox.ids();
    let mounted = || sandbox.docker(["exec", &sandbox.fill("SANDBOX-web-1"), "cat", "/app.conf"]);

    kill_compose_at(&sandbox, "up", "docker stop SANDBOX-web-1");
    let report = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(report["services"][0]["error"]["reason"], "killed", "{report:#}");
    sandbox.only_changed(&before, &[]);
    assert_eq!(mounted(), "old");
    // The change only rests, and is not taken for a bad one.
    let record = sandbox.record();
    assert!(record["quarantine"].to_string().contains("until"), "{record:#}");

    kill_compose_at(&sandbox, "nothing", ":");
    sandbox.renew(["retry", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(mounted(), "new");

    // Without a rollback to wait for, it starts on the files that are there.
    sandbox.amend_config(|config| config["services"][0]["on_failure"] = "keep".into());
    let stack = stack.replace("web:2", "web:1");
    sandbox.commit(&[("compose.yaml", &stack), ("app.conf", "newer")], "web 1");
    kill_compose_at(&sandbox, "up", "docker stop SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(2);
    sandbox.runs(&["cache", "db", "web"]);
}

#[test]
fn a_large_file_arrives_without_being_held_in_memory() {
    let Some(sandbox) = three_running() else { return };
    let _server = GitServer::start(&sandbox);
    shell(&sandbox, "head -c 150M /dev/zero >author/large");
    sandbox.commit(&[], "A large file");
    // The limit holds for renew and for each git. Unlike that of a cgroup, any user can set it.
    sandbox.renew_by_shell(r#"ulimit -d 131072; exec "$@""#, ["sync"]).expect(0);
    assert_eq!(sandbox.host.join("large").metadata().expect("the file").len(), 150 << 20);
}

#[test]
fn a_large_mounted_file_that_has_changed_is_not_read_for_a_later_commit() {
    let Some(sandbox) = three_running() else { return };
    let _server = GitServer::start(&sandbox);
    let stack = format!("{THREE}    volumes: [./large:/large:ro]\n");
    let checksum = "echo sops_mac=ENC[AES256_GCM,data:x,iv:y,tag:z,type:str]";
    // The server sends the second version as a difference.
    for script in ["yes line | head -c 100M", checksum] {
        shell(&sandbox, &format!("{script} >>author/large"));
        sandbox.commit(&[("compose.yaml", &stack)], "A large file");
        // The checksum at its end makes it a file of sops, which needs consent.
        sandbox.renew(["sync"]).expect(if script == checksum { 3 } else { 0 });
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
    }
    let limited = |command| sandbox.renew_by_shell(r#"ulimit -d 131072; exec "$@""#, [command]);
    for (tag, meanwhile) in [("web:2", ":"), ("web:3", "touch SANDBOX/large")] {
        shell(&sandbox, meanwhile);
        sandbox.publish(tag);
        sandbox.commit(&[("compose.yaml", &stack.replace("web:1", tag))], "A later commit");
        limited("plan").expect(0).shows(&["sealed_file"]);
        limited("sync").expect(0);
        assert!(sandbox.version("web").starts_with(tag));
    }
}
