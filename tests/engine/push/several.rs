//! Several hosts from one terminal, and from a CI job whose folder is out of date.

use serde_json::json;

use super::{shell, stack};
use crate::support::{Output, Running, Sandbox, free_address, run, text};

/// Starts and enrols a host without a repository.
fn enrol(sandbox: &Sandbox, name: &str) -> Running {
    let (address, file) = (free_address().to_string(), format!("{name}.json"));
    let config = json!({
        "repo": { "dir": format!("{}-{name}", sandbox.id) },
        "disk_floor": "0",
        "run_on_start": true,
        "push": { "listen": address },
        "services": [{
            "name": "app", "compose_files": ["compose.yaml"], "schedule": "@yearly",
            "verify": { "soak": "0s" },
        }],
    });
    sandbox.write(&file, &config.to_string());
    let daemon = sandbox.start_renew(["--config", &file, "run"]);
    daemon.wait_for_log("listening for pushes");
    let code = sandbox.invite(&["--config", &file], &[]);
    sandbox
        .as_operator(&format!("fleet add {name} --address {address} --invitation {code}"))
        .expect(0);
    daemon
}

fn fleet() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.as_operator("fleet init").expect(0);
    sandbox.draft("compose.yaml", &stack("a"));
    Some(sandbox)
}

/// Runs a job that starts from the stored folder.
fn job(sandbox: &Sandbox, line: &str) -> Output {
    shell(sandbox, "rm -rf ../ci; mkdir -p ../ci/renew; cp -a ../bundle ../ci/renew/fleet");
    run(sandbox.operator("ci", line, &[]))
}

#[test]
fn a_job_with_an_old_folder_skips_a_removed_host_and_hears_of_a_new_one() {
    let Some(sandbox) = fleet() else { return };
    let [first, _second] = ["h0", "h1"].map(|name| enrol(&sandbox, name));
    sandbox.as_operator("fleet operator add ci --out-dir ../bundle").expect(0);
    // The removed host is first in the order, and is down when the lists are handed out.
    first.terminate();
    first.finish().expect(0);
    sandbox.as_operator("fleet remove h0").expect(0);
    job(&sandbox, "push --all --plan --json")
        .expect(0)
        .hosts_are(&["unreachable unreachable", "planned"]);
    let first = sandbox.start_renew(["--config", "h0.json", "run"]);
    first.wait_for_log("listening for pushes");
    let _third = enrol(&sandbox, "h2");

    job(&sandbox, "push h0 --json").expect(3).hosts_are(&["refused certificate_revoked"]);
    let all = job(&sandbox, "push --all --json").expect(0);
    assert!(all.stderr.contains("does not know them: h2"), "{all}");
    assert_eq!(
        all.hosts_are(&["refused certificate_revoked", "changed"])["unlisted"],
        json!(["h2"])
    );
    assert!(!sandbox.root().join(format!("{}-h0/compose.yaml", sandbox.id)).exists());
}

#[test]
fn hosts_that_get_one_tree_in_turn_are_seen_in_step() {
    let Some(sandbox) = fleet() else { return };
    let [_first, _second, third] = ["h0", "retry", "z"].map(|name| enrol(&sandbox, name));
    sandbox.as_operator("fleet operator add ci --out-dir ../bundle").expect(0);
    shell(&sandbox, "rm ../renew.json");
    sandbox.as_operator("doctor").expect(0);
    for _ in 0..2 {
        let checks = sandbox.renew(["--config", "h0.json", "doctor"]);
        checks.expect(0).shows(&["waits for the first push"]);
        sandbox
            .renew(["--config", "h0.json", "sync", "--json"])
            .expect(1)
            .shows(&["waits for its first push"]);
        sandbox.as_operator("fleet status").expect(0).shows(&["h0 never run"]);
        sandbox.as_operator("push h0 --plan").expect(0);
    }

    let first = sandbox.as_operator("push retry --json").hosts_are(&["changed"]);
    third.terminate();
    third.finish().expect(0);
    let others =
        job(&sandbox, "push --all --except z --json").expect(0).hosts_are(&["changed", "ok"]);
    assert_eq!(others["commit"], first["commit"]);
    sandbox.as_operator("push retry retry app --json").hosts_are(&["ok"]);
    sandbox.as_operator("push --all --except y").fails_with("no host y");

    sandbox.draft("README", "no service reads this");
    let pushed = sandbox.as_operator("push h0 retry --json").hosts_are(&["ok", "ok"]);
    let commit = &text(&pushed, "/commit")[..12];
    let status = sandbox.as_operator("fleet status").expect(2);
    status.shows(&[&format!("h0 ok {commit}"), &format!("retry ok {commit}"), "z (unreachable)"]);
    for host in ["h0", "retry"] {
        sandbox.as_operator(&format!("push pause {host} app")).expect(0);
    }
    let grouped = sandbox.as_operator("fleet status h0 retry").expect(2);
    grouped.shows(&["app on h0, retry (paused)", "`renew push resume h0 app`"]);
}

#[test]
fn a_refused_self_update_keeps_the_application_from_no_host() {
    let Some(sandbox) = fleet() else { return };
    let _daemons = ["h0", "h1"].map(|name| enrol(&sandbox, name));
    let push = sandbox.as_operator("push --all --include-self --json").expect(3);
    let push = push.hosts_are(&["changed"; 2]);
    for update in ["/hosts/0/self/result", "/hosts/1/self/result"] {
        assert_eq!(text(&push, update), "refused", "{push}");
    }
}
