//! The line that accepts a change outlasts renew's own container.

use serde_json::json;

use super::nas::Nas;
use crate::support::text;

#[test]
fn a_commit_accepts_an_edited_mount() {
    let Some(nas) = Nas::open() else { return };
    let push = |volume: &str, id: &str| {
        let file = format!(
            "name: SANDBOX-site\nx-renew: {{accepted: [{id}]}}\nvolumes: {{{volume}: {{}}}}\nservices:\n  \
             site: {{image: IMAGES/site:1, stop_grace_period: 0s, volumes: ['{volume}:/data']}}\n"
        );
        nas.sandbox.commit(&[("stacks/site/compose.yaml", &file)], "A volume");
    };
    nas.install();
    nas.amend(|config| config["defaults"]["approval_by_commit"] = json!(true));
    nas.sandbox.publish("site:1");
    push("old", "");
    nas.sync().expect(0);
    push("new", "");
    nas.sync().expect(3);
    push("new", text(&nas.types("./renew status site --json").json(), "/services/0/acceptance/id"));
    nas.types("docker compose down").expect(0);
    nas.up();
    nas.sync().expect(0);
    nas.renew("history site").shows(&["accepted by commit"]);
}
