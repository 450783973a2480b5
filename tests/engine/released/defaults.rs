//! Early releases leave stale code and orphans running. Today's binary shows them, and changes none
//! before somebody accepts that.

use serde_json::json;

use super::host::lives;
use super::release::{Release, for_each};
use crate::support::Sandbox;

/// The last release that built and removed nothing without a setting.
const LAST_WITH_OLD_DEFAULTS: Release = Release { commit: "1e453159" };
const STACK: &str = "services:
  built: {build: ./code, network_mode: none}
  gone: {image: 'IMAGES/base:1', network_mode: none}
  mounts: {image: 'IMAGES/base:1', network_mode: none, volumes: ['.:/app:ro']}
  pulled: {image: 'IMAGES/pulled:1', build: ./code, network_mode: none}
  tool: {image: 'IMAGES/base:1', network_mode: none}
";
const GONE: &str = "  gone: {image: 'IMAGES/base:1', network_mode: none}\n";

#[test]
fn what_is_stale_at_the_upgrade_waits_for_consent() {
    for_each(&[LAST_WITH_OLD_DEFAULTS], |release| {
        let sandbox = Sandbox::open().expect("an engine");
        sandbox.publish("base:1");
        sandbox.publish("pulled:1");
        let of_folders = json!({ "discover": "apps/*", "compose_project_name": "SANDBOX-{name}" });
        sandbox.config(json!([{ "name": "app", "compose_files": ["."] }, of_folders]));
        let folder = |name: &str| format!("services:\n{}", GONE.replace("gone", name));
        sandbox.commit(
            &[
                ("compose.yaml", STACK),
                ("code/Dockerfile", "FROM IMAGES/base:1\nCOPY version /\n"),
                ("code/version", "1"),
                ("apps/blog/compose.yaml", &folder("blog")),
                ("apps/wiki/compose.yaml", &folder("wiki")),
            ],
            "A stack",
        );
        sandbox.host_pull();
        sandbox.compose_with_plugins("up -d", &[]);
        release.run(&sandbox, &["sync"], &[]).expect(0);
        let stack = STACK.replace(GONE, "").replace("tool: {", "tool: {profiles: [off], ");
        sandbox.git(&sandbox.root().join("author"), &["rm", "-rq", "apps/wiki"]);
        let ignored =
            [(".env", "COMPOSE_FILE=compose.yaml:more.yaml"), ("more.yaml", &folder("more"))];
        sandbox.commit(&ignored, "A variable that this release ignores");
        release.run(&sandbox, &["sync"], &[]).expect(0);
        sandbox.commit(&[("compose.yaml", &stack), ("code/version", "2")], "Changes");
        release.run(&sandbox, &["sync"], &[]).expect(0);
        sandbox.commit(&[("main", "new code")], "A change of the mount");
        release.run(&sandbox, &["sync"], &[]).expect(0);
        sandbox.publish("pulled:1");

        let (containers, before) = (lives(&sandbox), sandbox.ids());
        for _ in 0..2 {
            let synced = sandbox.renew(["sync", "--json"]).expect(0);
            assert_eq!(lives(&sandbox), containers, "{synced}");
        }
        sandbox.renew(["status"]).shows(&[
            "does not run gone",
            "does not run tool",
            "`renew accept app`",
        ]);
        assert_ne!(sandbox.renew(["wait", "--timeout", "1s"]).code, 0);

        let lines = ["built", "gone", "mounts", "pulled", "tool"]
            .map(|it| format!("left_by_upgrade: {it}"));
        sandbox.renew(["accept", "app"]).expect(0).shows(&lines.each_ref().map(String::as_str));
        sandbox.renew(["sync"]).expect(0);
        sandbox.runs(&["blog", "built", "mounts", "pulled", "wiki"]);
        let after = sandbox.ids();
        assert!(["built", "mounts", "pulled"].iter().all(|it| after[*it] != before[*it]));
    });
}
