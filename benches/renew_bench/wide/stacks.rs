//! The inputs that are renew's own subject: stacks, compose services, secrets and events.

use std::time::Duration;

use serde_json::json;

use super::{Needs, PULL_AND_UP, Trial, pages};
use crate::support::http::{ask, signature};
use crate::support::wait_for;

/// A compose service without containers, so that a small machine can hold hundreds.
const IDLE: &str = "{image: 'IMAGES/web:1', network_mode: none, scale: 0}";
const EACH_CONFIG: &str = "for it in SANDBOX-*; do (cd $it; docker compose config); done";

pub fn many_stacks(trial: &Trial) {
    let sandbox = &trial.sandbox;
    trial.sh(&format!(
        "cd author; for n in $(seq $N); do mkdir SANDBOX-$n
             echo \"services: {{web: {IDLE}}}\" >SANDBOX-$n/compose.yaml; done"
    ));
    trial.push("");
    sandbox.host_pull();
    trial.sh("cd SANDBOX; for it in SANDBOX-*; do seq 8 | sed \"s/.*/PASSWORD_&=secret-$it-&/\" >$it/.env; done");
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"] }, { "discover": "SANDBOX-*" }]),
    );
    let reading = trial.cost(&|| trial.type_in_clone(EACH_CONFIG));
    trial.add("the first sync", Needs::All, trial.cost(&|| trial.sync()), Some(reading));
    trial.settled("a settled sync", Needs::All);
    trial.change("a new tag for one", Needs::All, 3, PULL_AND_UP, &|| trial.push(""));
    for command in ["status", "status --json", "metrics"] {
        trial.view(command, Needs::All, Some("docker compose ls"));
    }
    for command in [
        "plan",
        "wait",
        "validate",
        "init --replace --config new.json",
        "doctor",
        "outdated",
        "why app",
        "history",
    ] {
        trial.view(command, Needs::All, None);
    }
    trial.view("history app", Needs::Nothing, Some("git log -10"));
    trial.view("compose app ps", Needs::Nothing, Some("docker compose ps"));
    let check = trial.cost(&|| drop(sandbox.renew(["validate", "--compose"]).expect(0)));
    trial.add("validate --compose", Needs::All, check, Some(reading));
    let rollback = trial.cost(&|| drop(sandbox.renew(["rollback", "app"]).expect(0)));
    trial.add("rollback app", Needs::Nothing, rollback, None);
    pages::measure(trial, Needs::All, Needs::Nothing);
    routes(trial);
}

fn routes(trial: &Trial) {
    let sandbox = &trial.sandbox;
    sandbox.amend_config(|config| {
        config["run_on_start"] = json!(false);
        config["outdated"] = json!({ "schedule": "@every 1h" });
    });
    // The check for newer tags is overdue, so the routes have its report.
    let report = json!({ "checked_at": "2020-01-01T00:00:00Z", "images": [] });
    sandbox.write(
        "state/outdated.json",
        &json!({ "format": 1, "report": report, "told": {} }).to_string(),
    );
    let (daemon, address) = sandbox.start_listening();
    trial.daemon.set(Some(daemon.pid()));
    wait_for("the check for newer tags", 300, || {
        let last = std::fs::read_to_string(sandbox.state().join("outdated.json")).ok()?;
        last.contains("compose_service").then_some(())
    });
    for route in ["GET /", "GET /summary", "GET /metrics", "GET /health"] {
        trial.add(route, Needs::All, trial.mean_cost(&|| drop(ask(address, route, "", ""))), None);
    }
    let before = sandbox.last_runs().expect("a status");
    let round = trial.cost(&|| {
        assert_eq!(ask(address, "POST /hook", &signature("1"), "1").status, 202);
        wait_for("the end of all runs", 300, || {
            std::thread::sleep(Duration::from_secs(2));
            sandbox.last_runs()?.iter().zip(&before).all(|(new, old)| new != old).then_some(())
        });
    });
    trial.add("POST /hook, and its settled round", Needs::All, round, None);
    trial.view("reload", Needs::All, None);
    let idle = trial.cost(&|| std::thread::sleep(Duration::from_secs(5)));
    trial.add("five idle seconds", Needs::Nothing, idle, None);
}

pub fn compose_services(trial: &Trial) {
    let others = String::from_iter((0..trial.size).map(|n| format!("  other{n}: {IDLE}\n")));
    trial.sandbox.commit(&[("compose.override.yaml", &format!("services:\n{others}"))], "Many");
    trial.sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml", "compose.override.yaml"] }]),
    );
    trial.bump("");
    trial.view("status", Needs::All, Some("docker compose ps"));
}

pub fn secrets(trial: &Trial) {
    trial.sh("seq $N | sed 's/.*/PASSWORD_&=a-long-secret-&/' >SANDBOX/.env");
    trial.push("env_file: .env");
    trial.sync();
    trial.change("a new tag", Needs::All, 3, PULL_AND_UP, &|| trial.push("env_file: .env"));
    trial.settled("a settled sync", Needs::Nothing);
    trial.view("plan", Needs::All, Some("docker compose config"));
    trial.view("doctor", Needs::All, None);
    trial.push(
        "env_file: .env, command: [sh, -c, 'busybox env; exec sleep 9999'], stop_grace_period: 0s",
    );
    trial.sync();
    pages::measure(trial, Needs::Nothing, Needs::All);
}

pub fn events(trial: &Trial) {
    trial.push("");
    trial.sync();
    trial.sh("cd state; yes \"$(tail -n 1 events.jsonl)\" | head -n $N >more; cat more >>events.jsonl; rm more");
    for command in ["why app", "status"] {
        trial.view(command, Needs::Nothing, None);
    }
    pages::measure(trial, Needs::Nothing, Needs::Nothing);
}
