//! A stack that another tool runs from its own clone, under a project name of its own choice.

use serde_json::json;

use crate::fixtures::shell;
use crate::support::Sandbox;

const FLOWS: &str = "\
services:
  flows: {image: 'IMAGES/app:1', network_mode: none, stop_grace_period: 0s, volumes: ['state:/state']}
volumes: {state: {}}
";

/// A sandbox in which the stack in this `folder` of the repository runs as `SANDBOX-team`.
fn run_by_tool(folder: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("app:1");
    sandbox.commit(&[(&format!("{folder}compose.yaml"), FLOWS)], "A stack");
    let up = "docker compose -p SANDBOX-team up -d";
    shell(&sandbox, &format!("git clone -q remote.git tool; cd tool/{folder}; {up}"));
    sandbox.config(json!([{ "name": "app", "compose_files": [format!("{folder}compose.yaml")] }]));
    Some(sandbox)
}

#[test]
fn init_adopts_the_name_under_which_a_folder_runs() {
    for (folder, is_clone) in [("stacks/SANDBOX/", true), ("stacks/SANDBOX/", false), ("", true)] {
        let Some(sandbox) = run_by_tool(folder) else { return };
        if !is_clone {
            shell(&sandbox, "rm -rf tool/.git");
        }
        let before = sandbox.ids();
        shell(&sandbox, "rm renew.json");
        let told = sandbox.renew(["init", "remote.git", "--dir", "clone"]).expect(0);
        told.shows(&[&sandbox.fill("SANDBOX-team")]);
        sandbox.amend_config(|config| config["state_dir"] = json!("state"));
        sandbox.plan_then_sync(0).assert_actions("flows none adopted");
        sandbox.only_changed(&before, &[]);
    }
}

#[test]
fn a_first_start_beside_it_waits_for_a_consent() {
    for folder in ["stacks/SANDBOX/", ""] {
        let Some(sandbox) = run_by_tool(folder) else { return };
        let more = FLOWS
            .replace("  flows:", "  more: {image: 'IMAGES/app:1', network_mode: none}\n  flows:");
        sandbox.commit(&[(&format!("{folder}compose.yaml"), &more)], "One more");
        let run = sandbox.plan_then_sync(2);
        run.assert_actions("flows none blocked\n more none blocked");
        run.trouble().says("runs_already", &[&sandbox.fill("SANDBOX-team")], "renew accept app");
        assert_eq!(sandbox.containers().len(), 1);
        sandbox.renew(["accept", "app"]).expect(0).shows(&["a second copy"]);
        sandbox.plan_then_sync(0);
        assert_eq!(sandbox.containers().len(), 3);
        assert!(sandbox.record()["accepted"].is_null(), "the consent is used up");
    }
}

#[test]
fn a_project_that_the_configuration_declares_too_is_no_obstacle() {
    let Some(sandbox) = run_by_tool("stacks/SANDBOX/") else { return };
    let files = ["stacks/SANDBOX/compose.yaml"];
    sandbox.config(json!([
        { "name": "app", "compose_files": files },
        { "name": "team", "compose_files": files, "compose_project_name": "SANDBOX-team" },
    ]));
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.containers().len(), 2);
}

#[test]
fn a_folder_of_the_same_name_counts_only_with_the_same_program_also_if_its_tag_has_moved() {
    let Some(sandbox) = run_by_tool("stacks/SANDBOX/") else { return };
    shell(&sandbox, "rm -rf tool/.git");
    // The engine then lists the container with the id of its image.
    sandbox.publish("app:1");
    shell(&sandbox, "docker pull IMAGES/app:1");
    sandbox.plan_then_sync(2).assert_actions("flows none blocked");
    sandbox.publish("other:1");
    let other = FLOWS.replace("app:1", "other:1");
    sandbox.commit(&[("stacks/SANDBOX/compose.yaml", &other)], "Another program");
    sandbox.plan_then_sync(0).assert_actions("flows start missing");
}
