//! The remedies from an operator's machine, and a host that follows git only.

use std::process::Command;

use rustix::process::{Signal, kill_process};
use serde_json::json;

use super::{events, restart, running, stack};
use crate::support::{Running, text};

#[test]
fn a_service_is_paused_resumed_and_accepted() {
    let Some((sandbox, _daemon)) = running() else { return };
    sandbox
        .as_operator("push pause web1 app --for 2h --reason moving")
        .expect(0)
        .shows(&["app: paused"]);
    assert_eq!(
        sandbox.renew(["status", "--json"]).json()["services"][0]["paused"]["reason"],
        "moving"
    );
    sandbox.draft("compose.yaml", &stack("b"));
    sandbox.as_operator("push web1 --json").hosts_are(&["paused"]);
    sandbox.as_operator("push retry web1 app").shows(&["`renew push resume web1 app`"]);
    sandbox.as_operator("push resume web1 app").expect(0).shows(&["changed", "app: resumed"]);
    assert!(sandbox.has_env("web", "RELEASE=b"));

    sandbox.draft("compose.yaml", &(stack("c") + "    volumes: ['.:/app']\n"));
    sandbox.as_operator("push web1 --plan --exit-code").expect(3);
    sandbox.as_operator("push web1").expect(3).shows(&["`renew push accept web1 app`"]);
    sandbox.as_operator("push accept web1 app").expect(0).shows(&["app: accepted:"]);
    assert!(sandbox.has_env("web", "RELEASE=c"));
    let said: Vec<String> =
        events(&sandbox, "operator").iter().map(|it| text(it, "/msg").into()).collect();
    for verb in ["pause", "resume", "accept"] {
        assert!(
            said.iter().any(|line| line.starts_with(&format!("{verb}, asked by ann"))),
            "{said:?}"
        );
    }

    for verb in ["why", "pause", "unlock"] {
        sandbox.as_operator(&format!("push {verb} web1 ap")).fails_with("no service `ap`");
    }
    sandbox.as_operator("push retry web1 ap --json").expect(3).hosts_are(&["refused not_found"]);
    sandbox.as_operator("push pause web1 app --for soon").expect(64);
    sandbox.as_operator("push retry web1 renew-self").expect(0).shows(&["marked bad any more"]);
    let unknown = ["-d", r#"{"service": "app", "to": 1}"#];
    assert_eq!(sandbox.curl_as_operator("/v1/retry", &unknown).0, 400);
}

#[test]
fn a_host_that_follows_its_branch_takes_remedies_and_no_push() {
    let Some((sandbox, daemon)) = running() else { return };
    sandbox.draft("compose.yaml", &stack("pushed"));
    sandbox.as_operator("push web1").expect(0);
    let _daemon = restart(&sandbox, daemon, |config| config["push"]["follow"] = json!("branch"));
    for line in ["push web1", "push web1 --plan", "push --all"] {
        sandbox.as_operator(&format!("{line} --json")).expect(3).hosts_are(&["refused push_off"]);
    }
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "RELEASE=a"), "the earlier push is no target any more");
    sandbox.commit(&[("compose.yaml", &stack("b"))], "Release b");
    sandbox.as_operator("push retry web1 app --json").expect(0).hosts_are(&["changed"]);
    assert!(sandbox.has_env("web", "RELEASE=b"));
    sandbox.as_operator("fleet status web1").expect(0);
}

#[test]
fn a_plan_fails_for_each_push_that_would() {
    let Some((sandbox, _daemon)) = running() else { return };
    let device = stack("b") + "    devices: [/dev/none-such]\n";
    for broken in ["services: [".to_owned(), stack("b").replace("web:1", "web:9"), device] {
        sandbox.draft("compose.yaml", &broken);
        let plan = sandbox.as_operator("push web1 --plan --exit-code");
        assert_ne!(plan.code, 0, "{plan}");
    }
    sandbox.draft("compose.yaml", &stack("b"));
    sandbox.as_operator("push web1 --plan --exit-code").expect(0);
}

#[test]
fn an_interrupted_push_names_the_command_for_its_result() {
    let Some((sandbox, daemon)) = running() else { return };
    let _daemon =
        restart(&sandbox, daemon, |config| config["defaults"]["verify"]["soak"] = json!("8s"));
    sandbox.draft("compose.yaml", &stack("b"));
    let push = Running::start(sandbox.operator("ann", "push web1", &[]));
    push.wait_for_log("(run ");
    push.terminate();
    let said = push.finish().expect(143).stderr;
    let command =
        said.split('`').nth(1).and_then(|it| it.strip_prefix("renew ")).expect("a command");
    sandbox.as_operator(&format!("{command} --json")).expect(0).hosts_are(&["changed"]);
}

#[test]
fn a_push_under_nohup_outlives_its_terminal() {
    let Some((sandbox, daemon)) = running() else { return };
    let _daemon =
        restart(&sandbox, daemon, |config| config["defaults"]["verify"]["soak"] = json!("8s"));
    sandbox.draft("compose.yaml", &stack("b"));
    let (renew, mut nohup) = (sandbox.operator("ann", "push web1", &[]), Command::new("nohup"));
    nohup.arg(renew.get_program()).args(renew.get_args()).env_clear();
    nohup.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
    nohup.current_dir(renew.get_current_dir().expect("a directory"));
    let push = Running::start(nohup);
    push.wait_for_log("(run ");
    kill_process(push.pid(), Signal::HUP).expect("to signal the process");
    push.finish().expect(0).shows(&["changed"]);
}
