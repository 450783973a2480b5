//! The main path of a push: enrolment, a working tree, a bad version, and its rollback.

use serde_json::json;

use crate::support::{Sandbox, text};

const WEB: &str = "services:\n  web:\n    image: IMAGES/web:1\n    network_mode: none\n";

#[test]
fn a_working_tree_is_deployed_and_a_bad_one_is_rolled_back() {
    if !crate::support::needs::programs(&["curl"]) {
        return;
    }
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("2s"));
    sandbox.as_operator("push --all").fails_with("renew fleet init");
    let _daemon = sandbox.start_enrolled();

    sandbox.draft("staged", "1");
    sandbox.author("add staged");
    for (path, content) in
        [("README", "unstaged"), ("compose.yaml", WEB), (".gitignore", "ignored"), ("ignored", "1")]
    {
        sandbox.draft(path, content);
    }
    let before = sandbox.author("status --porcelain=v2 --branch");
    let good = sandbox.as_operator("push web1 --json").expect(0).hosts_are(&["changed"]);
    assert_eq!(sandbox.author("status --porcelain=v2 --branch"), before);
    assert_eq!(
        sandbox.git(&sandbox.host, &["ls-files"]),
        ".gitignore\nREADME\ncompose.yaml\nstaged"
    );
    assert_eq!(std::fs::read(sandbox.host.join("README")).expect("a file"), b"unstaged");
    let release = &good["hosts"][0]["answer"]["services"][0]["release"];
    assert_eq!(release["commit"], good["commit"]);
    let (status, none) = sandbox.curl_as_operator("/v1/rollback", &["-d", r#"{"service": "app"}"#]);
    assert_eq!((status, text(&none, "/errors/0/reason")), (404, "no_release"));

    let dies = "    command: [sh, -c, 'echo no database; exit 3']\n    healthcheck: {test: [CMD, 'false']}\n";
    sandbox.draft("compose.yaml", &format!("{WEB}{dies}"));
    let bad = sandbox.as_operator("push web1 --json").expect(2).hosts_are(&["rolled_back exited"]);
    let (status, run) = sandbox.curl_as_operator(&format!("/v1/runs/{}", text(&bad, "/run")), &[]);
    assert_eq!((status, &run), (409, &bad["hosts"][0]["answer"]));
    assert_eq!(text(&run, "/services/0/probes/failed/evidence/0/output/0"), "no database");
    assert!(text(&run, "/services/0/probes/restored/0/status").starts_with("Up"), "{run}");
    assert_eq!(run["services"][0]["release"]["id"], release["id"]);
    let table = sandbox.as_operator(&format!("push result web1 {}", text(&bad, "/run"))).expect(2);
    table.shows(&["HOST ADDRESS RESULT DETAIL", "rolled_back exited:", "no database"]);

    let (status, health) = sandbox.curl_as_operator("/v1/health", &[]);
    assert_eq!((status, text(&health, "/version")), (200, env!("CARGO_PKG_VERSION")));
    assert!(health["commit"] == good["commit"] && health["since"].is_string(), "{health}");
}

#[test]
fn the_fleet_is_not_all_clear_while_an_approval_waits() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    let _daemon = sandbox.start_enrolled();
    let stack = format!("x-renew: {{approval: major}}\n{WEB}");
    sandbox.draft("compose.yaml", &stack);
    sandbox.as_operator("push web1 --json").hosts_are(&["changed"]);
    sandbox.draft("compose.yaml", &stack.replace("web:1", "web:2"));
    sandbox.as_operator("push web1 --json").hosts_are(&["deferred"]);
    let status = sandbox.as_operator("fleet status").expect(0).shows(&["deferred"]);
    assert!(!status.stdout.contains("Nothing needs a human"), "{status}");
}

#[test]
fn a_failure_is_seen_and_mended_from_the_operators_machine() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let _daemon = sandbox.start_enrolled();
    let gate = sandbox.root().join("gate");
    std::fs::create_dir(&gate).expect("a folder");
    sandbox.draft("compose.yaml", WEB);
    let good = sandbox.as_operator("push web1 --json").hosts_are(&["changed"]);
    let sound = sandbox.as_operator("fleet status").expect(0);
    sound.shows(&[&format!("web1 ok {}", &text(&good, "/commit")[..12]), "Nothing needs a human"]);

    let command = "[sh, -c, 'test -e /gate/open && exec sleep 1000; echo shut; exit 3']";
    sandbox.draft(
        "compose.yaml",
        &format!("{WEB}    command: {command}\n    volumes: ['{}:/gate']\n", gate.display()),
    );
    let bad = sandbox.as_operator("push web1").expect(2);
    assert!(!bad.stdout.contains("`renew retry") && !bad.stdout.contains("`docker"), "{bad}");
    sandbox.as_operator("push web1 --plan").expect(0).shows(&["web stays (quarantined)"]);
    sandbox.as_operator("push web1 --plan --exit-code").expect(2);
    // The state is "rolled back" until the next run, which the engine's events wake sooner or later.
    sandbox.as_operator("push web1").expect(2).shows(&["quarantined"]);
    sandbox
        .as_operator("fleet status")
        .expect(2)
        .shows(&["web1 quarantined", "app on web1 (quarantined)"]);
    sandbox.as_operator("push why web1 app").expect(0).shows(&[
        "by ann",
        "shut",
        "`renew push retry web1 app`",
    ]);

    sandbox.write("gate/open", "");
    sandbox.as_operator("push retry web1 app --json").expect(0).hosts_are(&["changed"]);
    assert_eq!(
        sandbox.as_operator("fleet status --json").expect(0).json()["hosts"][0]["state"],
        "ok"
    );
}
