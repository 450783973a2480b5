//! Which folders become services, and what is said about those that do not.

use serde_json::json;

use super::repository::{discovering, entry, stack};
use crate::support::Sandbox;
use crate::support::http::{ask, signature};

#[test]
fn a_clash_of_names_blocks_only_the_newcomer() {
    let Some(sandbox) = discovering(&json!({ "discover": "*/*" })) else { return };
    sandbox.commit(&[("old/db/compose.yaml", &stack("db", ""))], "A stack");
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_stacks(&[("db", "    init: true\n"), ("wiki", "")]);
    let run = sandbox.plan_then_sync(1);
    run.assert_actions("db none settled\n wiki start missing");
    run.trouble().says("folder_name", &["apps/db", "old/db"], "exclude");
    sandbox.renew(["validate"]).expect(0).shows(&["is not deployed"]);
}

#[test]
fn a_folder_for_each_host_may_hold_links_and_overrides() {
    let Some(sandbox) = discovering(&json!({ "discover": "hosts/{host}/*" })) else { return };
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let more = "services:\n  blog:\n    environment: [LEVEL=2]\n";
    let own = |file| format!("hosts/{host}/blog/{file}");
    sandbox.commit(
        &[
            (&own("docker-compose.yml"), &stack("blog", "")),
            (&own("docker-compose.override.yml"), more),
            ("hosts/elsewhere/db/compose.yaml", &stack("db", "")),
            ("apps/wiki/compose.yaml", &stack("wiki", "")),
        ],
        "Stacks",
    );
    let link = sandbox.root().join(format!("author/hosts/{host}/wiki"));
    std::os::unix::fs::symlink("../../apps/wiki", link).expect("a link");
    sandbox.commit(&[], "A link");
    sandbox.plan_then_sync(0).assert_actions("blog start missing\n wiki start missing");
    assert!(sandbox.has_env("blog", "LEVEL=2"));
    sandbox.renew(["validate"]).expect(0).shows(&["2 services"]);
    sandbox.settled();
}

#[test]
fn an_override_file_is_never_left_out_in_silence() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    sandbox.push_stacks(&[("blog", ""), ("wiki", "")]);
    sandbox.renew(["sync"]).expect(0);
    let push_override = |name: &str| {
        let more = format!("services:\n  {name}:\n    environment: [LEVEL=2]\n");
        sandbox.commit(&[(&format!("apps/{name}/compose.override.yaml"), &more)], "Override");
    };
    // The list of folders cannot be stored, where the file system has that attribute.
    let folders = sandbox.state().join("folders.json").display().to_string();
    if sandbox.renew_by_shell(&format!("chattr +i {folders}"), []).code == 0 {
        push_override("blog");
        let output = sandbox.renew(["sync"]);
        sandbox.renew_by_shell(&format!("chattr -i {folders}"), []).expect(0);
        output.expect(0);
        assert!(sandbox.has_env("blog", "LEVEL=2"));
    } else {
        crate::support::needs::left_out("a part of it needs a file system with `chattr +i`");
    }

    let patterns = ["sparse-checkout", "set", "--no-cone", "/*", "!/apps/wiki/*.override.yaml"];
    sandbox.git(&sandbox.host, &patterns);
    push_override("wiki");
    sandbox.renew(["sync", "--json"]).expect(1).shows(&["outside_sparse_checkout"]);
}

#[test]
fn a_refused_commit_neither_adds_nor_removes_a_stack() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return };
    sandbox.push_stacks(&[("a", ""), ("b", "")]);
    sandbox.renew(["sync"]).expect(0);
    let key = sandbox.root().join("key");
    let made =
        std::process::Command::new("ssh-keygen").args(["-q", "-N", "", "-f"]).arg(&key).status();
    assert!(made.expect("ssh-keygen").success());
    let public = std::fs::read_to_string(key.with_extension("pub")).expect("a key");
    sandbox.write("signers", &format!("* {public}"));
    sandbox.amend_config(|config| config["repo"]["allowed_signers"] = "signers".into());
    sandbox.push_after("rm -r apps/a");
    sandbox.push_stacks(&[("c", "")]);
    let run = sandbox.plan_then_sync(1);
    assert_eq!(run.trouble().reason, "unsigned");
    sandbox.runs(&["a", "b"]);
}

#[test]
fn a_webhook_deploys_the_first_folder_and_its_replacement() {
    let settings = json!({ "schedule": "@yearly", "on_removed": "down" });
    let Some(sandbox) = discovering(&settings) else { return };
    let (_daemon, address) = sandbox.start_listening();
    let hook = |body: &str| {
        assert_eq!(ask(address, "POST /hook", &signature(body), body).status, 202);
    };
    sandbox.push_stacks(&[("wiki", "")]);
    hook("1");
    sandbox.come_up(&["wiki"]);
    sandbox.wait_for_runs(1);
    sandbox.push_after("rm -r apps/wiki");
    sandbox.push_stacks(&[("blog", "    init: true\n    labels: [kind=quite-another-stack]\n")]);
    hook("2");
    sandbox.come_up(&["blog"]);
}

#[test]
fn without_discover_a_new_a_moved_and_a_deleted_stack_are_explained() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let written = |name| {
        let files = [format!("apps/{name}/compose.yaml")];
        let mut service = entry(&json!({ "name": name, "compose_files": files }));
        service.as_object_mut().expect("an object").remove("discover");
        service
    };
    sandbox.config(json!([written("polls"), written("wiki")]));
    sandbox.push_stacks(&[("idle", ""), ("polls", ""), ("wiki", "")]);
    sandbox.host_pull();
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_stacks(&[("recipes", "    init: true\n")]);
    sandbox.renew(["plan"]).expect(0).shows(&["new stack in apps/recipes", "discover"]);
    sandbox.renew(["sync"]).expect(0);
    let warnings = sandbox.status_warnings();
    assert!(warnings.contains("apps/recipes") && !warnings.contains("idle"), "{warnings}");

    sandbox.config(json!([written("polls"), written("wiki"), written("recipes")]));
    sandbox.renew(["sync"]).expect(0);
    sandbox.config(json!([written("polls"), written("wiki")]));
    sandbox.renew(["sync"]).expect(0);
    let warnings = sandbox.status_warnings();
    assert!(warnings.contains("service_removed") && !warnings.contains("new_stack"), "{warnings}");

    sandbox.push_after("mv apps/polls apps/ballots");
    sandbox.push_after("rm -r apps/wiki apps/recipes");
    let retire = sandbox.fill("docker compose -p SANDBOX-wiki down");
    sandbox
        .renew(["sync", "--json"])
        .expect(1)
        .shows(&["moved to apps/ballots/compose.yaml", &retire]);
}
