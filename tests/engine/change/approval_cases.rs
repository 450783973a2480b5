//! `approval` together with other features.

use serde_json::json;

use super::asking::{CHOOSY, asked, closed_window, configure, push, running, tagged, web};
use crate::chaos::Traps;
use crate::faults::killed_in_remedy::at_each_point;

#[test]
fn it_is_given_outside_a_window_survives_a_kill_and_outlasts_the_commit_that_drops_it() {
    let Some(sandbox) = running(json!({}), &web("1", "x-renew: {approval: images}\n")) else {
        return;
    };
    configure(&sandbox, json!({"windows": closed_window()}));
    let before = sandbox.ids();
    push(&sandbox, &web("1.1", ""));
    let id = asked(&sandbox);
    sandbox.renew(["approve", "app", &id]).expect(0);
    sandbox.plan_then_sync(0).result("app", "deferred");
    sandbox.only_changed(&before, &[]);
    sandbox.kill_before_up(["sync", "--now"]);
    sandbox.renew(["sync", "--now"]).expect(0);
    assert!(sandbox.version("web").contains("web:1.1"));
    push(&sandbox, &web("2", ""));
    sandbox.renew(["sync", "--now"]).expect(0);
    assert!(sandbox.version("web").contains("web:2"));
}

#[test]
fn it_lifts_no_data_guard_and_rollbacks_do_not_ask() {
    let stack = |folder: &str| {
        web("1", &format!("    volumes: ['./{folder}:/data']\nx-renew: {{approval: never}}\n"))
    };
    let Some(sandbox) = running(json!({"approval": "always"}), &stack("one")) else { return };
    sandbox.shell_in("web", "echo 1 >/data/row");
    let before = sandbox.ids();
    push(&sandbox, &stack("two"));
    sandbox.renew(["approve", "app"]).expect(0).shows(&["approved"]);
    sandbox.renew(["sync"]).expect(3);
    sandbox.only_changed(&before, &[]);

    push(
        &sandbox,
        &stack("one")
            .replace("    volumes", "    command: 'false'\n    restart: always\n    volumes"),
    );
    asked(&sandbox);
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    push(&sandbox, &stack("one").replace("web:1", "web:2"));
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.version("web").contains("web:1"));
}

#[test]
fn the_rollback_of_another_change_and_lost_state_leave_it_waiting() {
    let other = |command: &str| {
        format!("  other:\n    image: IMAGES/web:1\n    restart: always\n{command}")
    };
    let Some(sandbox) = running(
        json!({"per_service": {"web": {"approval": "images"}}}),
        &web("latest", &other("")),
    ) else {
        return;
    };
    let before = sandbox.ids();
    sandbox.publish_version("web:latest", "1.5");
    push(&sandbox, &web("latest", &other("    command: 'false'\n")));
    sandbox.renew(["sync"]).expect(2);
    push(&sandbox, &web("latest", &other("")));
    asked(&sandbox);
    std::fs::remove_dir_all(sandbox.state()).expect("a state");
    asked(&sandbox);
    sandbox.only_changed(&before, &["other"]);
    sandbox.publish_version("web:latest", "1.6");
    sandbox.renew(["approve", "app"]).expect(1);
}

#[test]
fn a_dashboard_sees_it_and_an_operator_of_the_fleet_gives_it() {
    let Some(sandbox) = running(json!({"approval": "major"}), &web("1", "")) else { return };
    push(&sandbox, &web("2", ""));
    let id = asked(&sandbox);
    let (daemon, address) = sandbox.start_listening();
    let get = |line| crate::support::http::ask(address, line, "", "");
    let summary = json!({
        "state": "waiting", "total": 1, "ok": 0, "waiting": 1, "needs_human": 0,
        "commit": sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]), "result": "pending", "running": 0,
        "services": [{
            "name": "app", "state": "deferred", "version": "1", "versions": "web 1",
            "git": "waiting", "health": "running",
        }],
    });
    assert_eq!(get("GET /summary").json(), summary);
    assert!(get("GET /").body.contains(&format!("renew approve app {id}")));
    daemon.terminate();
    daemon.finish();
    let _daemon = sandbox.start_enrolled();
    sandbox.as_operator("push follow web1 app").shows(&["`renew push approve web1 app "]);
    sandbox.as_operator(&format!("push approve web1 app {id}")).expect(0);
    assert!(sandbox.version("web").contains("web:2"));
}

/// The run pulls by digest, moves the tag, and gives it back. `make chaos` runs every point.
#[test]
fn a_tag_comes_back_after_any_kill() {
    at_each_point(&|point| {
        let Some(sandbox) = running(json!({}), &web("latest", CHOOSY)) else { return false };
        let traps = Traps::install(&sandbox, None);
        sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        let old = tagged(&sandbox);
        sandbox.publish("web:latest");
        let killed = traps.sync_with_fault(&sandbox, point);
        let [first, second] = [(); 2].map(|()| sandbox.renew(["sync", "--json"]));
        let log = format!("{point}\n{}\n{first}\n{second}", killed.output);
        assert_eq!(second.json()["services"][0]["result"], "quarantined", "{log}");
        assert_eq!([sandbox.version("web"), tagged(&sandbox)], [&*old; 2], "{log}");
        killed.reached
    });
}

#[test]
fn a_change_beside_a_failed_tag_arrives_after_any_kill() {
    at_each_point(&|point| {
        let stack = |level| web("latest", &format!("{CHOOSY}    environment: [LEVEL={level}]\n"));
        let Some(sandbox) = running(json!({}), &stack(1)) else { return false };
        let traps = Traps::install(&sandbox, None);
        sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        let old = tagged(&sandbox);
        sandbox.publish("web:latest");
        sandbox.renew(["sync"]).expect(2);
        push(&sandbox, &stack(2));
        let killed = traps.sync_with_fault(&sandbox, point);
        for run in [(); 2].map(|()| sandbox.renew(["sync", "--json"])) {
            assert_eq!(run.json()["services"][0]["result"], "quarantined", "{point}\n{run}");
        }
        assert!(sandbox.has_env("web", "LEVEL=2") && sandbox.version("web") == old, "{point}");
        killed.reached
    });
}
