//! Stops, kills and updates of renew's own container.

use std::process::Command;

use rustix::process::Signal;
use serde_json::json;

use super::nas::{Nas, quoted};
use crate::support::{Running, Sandbox, wait_for};

/// Pushes a slow version, and returns once the daemon verifies it.
fn begin_change(nas: &Nas, tag: &str) {
    nas.push(tag);
    nas.types("docker restart $NAME").expect(0);
    wait_for("the new version", 600, || {
        nas.sandbox.root().join("tank/db").join(tag).exists().then_some(())
    });
}

fn await_log(nas: &Nas, words: &str, count: usize) {
    wait_for(words, 600, || {
        (nas.types("docker logs $NAME 2>&1").stdout.matches(words).count() >= count).then_some(())
    });
}

#[test]
fn a_stop_lets_a_change_finish_and_a_kill_loses_no_snapshot() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    begin_change(&nas, "slow");
    // Longer than docker waits by default.
    nas.types("docker stop $NAME & sleep 12; docker exec SANDBOX-db-1 sh -c ': >/go'; wait")
        .expect(0);
    assert_eq!(nas.own("{{.State.ExitCode}}"), "0");
    let last = nas.types("docker compose run --rm renew status --json").json();
    assert_eq!(last["services"][0]["state"], "ok", "{last}");
    nas.types("docker compose run --rm renew health").expect(1);

    nas.push("2");
    nas.up();
    begin_change(&nas, "slow-bad");
    nas.types("docker kill $NAME; docker exec SANDBOX-db-1 sh -c ': >/go' || :").expect(0);
    nas.up();
    nas.sandbox.comes_up_as("db", "db:2");
    // Nobody has watched the failed version meanwhile, so only a command restores its data.
    nas.await_idle();
    assert_eq!(nas.shop(), "2, 1 2 slow slow-bad, 1 2 slow slow-bad");
    nas.types(quoted(&nas.renew("why shop"), "--with-data")).expect(0);
    nas.await_idle();
    assert_eq!(nas.shop(), "2, 1 2 slow, 1 2 slow");
}

#[test]
fn a_rollback_outlives_renews_container_and_the_engine() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(2000);
    let Some(nas) = Nas::within(sandbox) else { return };
    nas.install();
    nas.push("bad");
    nas.sync().expect(2);
    let (before, engine) = (nas.sandbox.ids()["db"].clone(), nas.sandbox.own_engine());
    nas.types("docker compose down").expect(0);
    engine.end(Signal::TERM);
    engine.start();
    nas.sandbox.comes_up_as("db", "db:1");
    nas.up();
    assert_eq!((&nas.sandbox.ids()["db"], nas.shop().as_str()), (&before, "1, 1, 1"));

    // With live-restore the container stays, and has the socket of the engine before.
    engine.reconfigure(&json!({ "live-restore": true }));
    for _ in ["for the setting", "with it"] {
        engine.end(Signal::TERM);
        engine.start();
    }

    nas.types("docker rm --force SANDBOX-db-1").expect(0);
    nas.sandbox.comes_up_as("db", "db:1");
}

#[test]
fn a_stuck_daemon_exits_and_docker_starts_it_again() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let mut hold = Command::new("strace");
    hold.args(["-e", "inject=all:delay_enter=900s", "-p", &nas.own("{{.State.Pid}}")]);
    let held = Running::start(hold);
    await_log(&nas, "the daemon is stuck", 1);
    held.kill_alone();
    await_log(&nas, " runs: ", 2);
    nas.await_idle();
    nas.renew("health").expect(0);
    assert_eq!(nas.own("{{.RestartCount}}"), "1");
}

#[test]
fn its_own_stack_is_only_observed_and_status_says_how_to_update_it() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.renew("self-update").expect(1).shows(&["refused in a container"]);
    let own = nas.types("cat compose.yaml").stdout;
    let life = || nas.own("{{.Id}} {{.State.StartedAt}}");
    for round in ["taken over", "changed"] {
        let before = life();
        let changed = format!("{own}    pull_policy: never\n    labels: {{ round: {round} }}\n");
        nas.sandbox.commit(&[("stacks/renew/compose.yaml", &changed)], round);
        nas.sync().expect(0);
        nas.renew("compose renew -- down").expect(1);
        assert_eq!(life(), before);
        let status = nas.renew("status").shows(&["own_stack"]);
        let names_setting = status.stdout.contains("waits for `self_update.own_stack`");
        assert!(names_setting || round == "taken over", "{}", status.stdout);
        assert!(!nas.types("cat .renew/events.jsonl").expect(0).stdout.contains("deferred"));
        assert!(
            !status.stdout.contains("\"mode\"") && !status.stdout.contains("accept"),
            "{}",
            status.stdout
        );
        nas.types(quoted(&status, " up -d")).expect(0);
        assert_eq!(nas.own("{{.Config.Labels.round}}"), round);
        nas.sync().expect(0);
        assert!(!nas.renew("status").stdout.contains("Pending"));
    }
    // Its mounts keep no snapshot from being taken.
    nas.push("bad");
    nas.sync().expect(2);
    assert_eq!(nas.shop(), "1, 1, 1");

    let before = life();
    nas.types("rm -r ROOT/author/stacks/renew").expect(0);
    nas.push("2");
    nas.sync();
    assert_eq!((life(), nas.shop().as_str()), (before, "2, 1 2, 1 2"));
}

#[test]
fn compose_spares_its_own_stack_before_the_first_sync() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.types("mkdir remote/own; cp compose.yaml remote/own").expect(0);
    nas.amend(|config| {
        config["run_on_start"] = false.into();
        config["services"] = json!([{ "name": "own", "compose_files": ["own/compose.yaml"] }]);
    });
    nas.renew("compose own -- kill").expect(1).shows(&["would stop itself"]);
    nas.renew("compose own -- ps").expect(0).shows(&[&nas.name]);

    nas.types("echo 'broken: [' >>remote/own/compose.yaml").expect(0);
    nas.types("echo COMPOSE_PROJECT_NAME=$NAME >remote/own/.env").expect(0);
    nas.renew("compose own -- kill").expect(1).shows(&["would stop itself"]);
    nas.types("echo COMPOSE_PROJECT_NAME=$NAME-other >remote/own/.env").expect(0);
    nas.renew("compose own -- stop").expect(0);
}

#[test]
fn no_command_is_offered_that_would_run_its_own_stack_without_its_settings() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let own = format!(
        "name: SANDBOX-own\nservices:\n  app:\n    image: IMAGES/db:1\n    container_name: {}\n",
        nas.name
    );
    nas.sandbox.commit(&[("own/compose.yaml", &own)], "Take renew's name");
    for (field, value) in [("env_command", json!(["echo", "A=b"])), ("contained", json!({}))] {
        nas.amend(|config| {
            config["services"] = json!([{
                "name": "own", "compose_files": ["own/compose.yaml"],
                "compose_project_name": nas.fill("SANDBOX-own"), field: value,
            }]);
        });
        nas.renew("reload").expect(0);
        nas.sync();
        let status = nas.renew("status").shows(&["the tool that started it"]);
        assert!(!status.stdout.contains(" up -d"), "{field}: {status}");
    }
}
