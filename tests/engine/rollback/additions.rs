//! A rollback by hand spares the additions that git alone does not account for.

use std::fs;

use serde_json::json;

use crate::change::asking::{push, running, web};
use crate::folders::repository::with_wiki;

const LASTING: &str = "image: 'IMAGES/web:1', restart: always, stop_grace_period: 0s";

#[test]
fn an_addition_stays_if_another_stack_has_joined_its_network() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    let vpn = format!("  vpn: {{{LASTING}, container_name: SANDBOX-vpn}}\n  side: {{{LASTING}}}\n");
    push(&sandbox, &(web("2", "") + &vpn));
    sandbox.renew(["sync"]).expect(0);
    let client = format!(
        "{{name: SANDBOX-other, services: {{client: {{{LASTING}, network_mode: 'container:SANDBOX-vpn'}}}}}}"
    );
    sandbox.write("other.yaml", &sandbox.fill(&client));
    sandbox.compose(["-f", "../other.yaml", "up", "-d"]);

    let before = sandbox.ids();
    sandbox.renew(["rollback", "app"]).expect(0).logs(&["vpn is no part", "another stack uses"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["side", "web"]);
    for name in ["client", "vpn", "web"] {
        assert_eq!(sandbox.container(name)["State"]["Running"], true, "{name}");
    }
}

#[test]
fn an_addition_stays_if_only_the_override_of_the_host_declares_it() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    sandbox.push_stacks(&[("wiki", &format!("  side: {{{LASTING}}}\n"))]);
    sandbox.renew(["sync"]).expect(0);
    let own = format!("services:\n  tunnel: {{{LASTING}}}\n  side: {{user: '1'}}\n");
    let file = sandbox.host.join("apps/wiki/compose.override.yaml");
    fs::write(file, sandbox.fill(&own)).expect("a file");
    sandbox.wiki_by_hand("up -d");
    sandbox.renew(["sync"]).expect(0);

    let back = sandbox.renew(["rollback", "wiki", "--to", "1"]).expect(0);
    back.logs(&["tunnel is no part", "only a file of this host"]);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["tunnel", "wiki"]);
}
