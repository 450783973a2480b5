//! `repo.splay` delays scheduled fetches, and nothing else.

use serde_json::json;

use crate::support::{Running, Sandbox, wait_for};

fn stack(release: &str) -> String {
    format!(
        "services:\n  web: {{image: 'IMAGES/web:1', network_mode: none, environment: [RELEASE={release}]}}\n"
    )
}

/// A host that runs release `a` with a splay of centuries, while the branch has `b`.
fn behind() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &stack("a"))], "Release a");
    sandbox.amend_config(|config| {
        (config["repo"]["splay"], config["heal_on_events"]) = (json!("3000d"), json!(false));
        config["defaults"]["schedule"] = json!("@every 1s");
    });
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", &stack("b"))], "Release b");
    sandbox.remove_by_force("SANDBOX-web-1");
    Some(sandbox)
}

#[track_caller]
fn await_release(sandbox: &Sandbox, release: &str) {
    let variable = json!(format!("RELEASE={release}"));
    wait_for(release, 120, || {
        let web = sandbox.inspect("web").pop().filter(|web| web["State"]["Running"] == true)?;
        web["Config"]["Env"].as_array()?.contains(&variable).then_some(())
    });
}

#[test]
fn a_tick_heals_at_once_and_fetches_later() {
    let Some(sandbox) = behind() else { return };
    let _daemon = sandbox.start_renew(["run"]);
    await_release(&sandbox, "a");
    sandbox.wait_for_runs(3);
    assert!(sandbox.has_env("web", "RELEASE=a"));
    sandbox.control("POST /services/app/sync", "");
    await_release(&sandbox, "b");
    sandbox.commit(&[("compose.yaml", &stack("c"))], "Release c");
    sandbox.amend_config(|config| config["repo"]["splay"] = json!("4s"));
    await_release(&sandbox, "c");
}

#[test]
fn a_sync_from_cron_heals_before_it_waits() {
    let Some(sandbox) = behind() else { return };
    let cron = sandbox.root().join("cron");
    std::os::unix::fs::symlink("/bin/sh", &cron).expect("a link");
    let (renew, mut shell) =
        (sandbox.renew_command(&["sync"], &[]), std::process::Command::new(cron));
    shell.args(["-c", r#""$@" & trap 'kill $!' TERM; wait; wait"#, "cron"]);
    shell.arg(renew.get_program()).args(renew.get_args()).current_dir(sandbox.root()).env_clear();
    shell.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let job = Running::start(shell);
    await_release(&sandbox, "a");
    wait_for("the end of the healing", 120, || {
        (sandbox.renew(["history", "--json"]).json()["services"][0]["entries"].as_array()?.len()
            == 2)
            .then_some(())
    });
    job.terminate();
    job.finish();
    assert!(sandbox.has_env("web", "RELEASE=a"));
}
