//! A stack under a new name is no first deployment.

use serde_json::json;

use super::repository::{VOLUME, discovering, stack};
use crate::change::asking::closed_window;
use crate::support::Sandbox;

fn push_major(sandbox: &Sandbox, more: &str) {
    sandbox.publish("web:2");
    let major = stack("wiki", more).replace("web:1", "web:2");
    sandbox.commit(&[("apps/wiki/compose.yaml", &major)], "A major");
}

#[test]
fn a_renamed_folder_without_data_goes_on_waiting() {
    for (settings, remedy) in [
        (json!({ "approval": "major", "on_removed": "down" }), ["approve", "docs"]),
        (json!({ "approval": "major" }), ["approve", "docs"]),
        (json!({ "windows": closed_window(), "on_removed": "down" }), ["sync", "--now"]),
    ] {
        let Some(sandbox) = discovering(&settings) else { return };
        sandbox.push_stacks(&[("wiki", "")]);
        sandbox.renew(["sync"]).expect(0);
        let before = sandbox.ids();
        push_major(&sandbox, "");
        sandbox.renew(["sync"]).expect(0);
        sandbox.push_after("mv apps/wiki apps/docs");
        for _ in 0..2 {
            sandbox.renew(["sync", "--json"]).shows(&["deferred"]);
            sandbox.only_changed(&before, &[]);
        }
        sandbox.renew(remedy).expect(0);
        sandbox.renew(["sync"]).expect(0);
        let image = sandbox.docker([
            "inspect",
            "-f",
            "{{.Config.Image}}",
            &sandbox.fill("SANDBOX-docs-wiki-1"),
        ]);
        assert!(image.ends_with("web:2"));
    }
}

#[test]
fn a_folder_that_comes_back_is_compared_with_what_last_ran_on_its_data() {
    let Some(sandbox) = discovering(&json!({ "approval": "major", "on_removed": "down" })) else {
        return;
    };
    sandbox.push_stacks(&[("blog", ""), ("wiki", VOLUME)]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_after("rm -r apps/wiki");
    sandbox.renew(["sync"]).expect(0);
    push_major(&sandbox, VOLUME);
    sandbox.renew(["sync"]).expect(0).shows(&["renew approve wiki"]);
    assert!(sandbox.inspect("wiki").is_empty());
    sandbox.renew(["approve", "wiki"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("wiki").starts_with("web:2"));
}
