//! A change of an app with a site asks the engine for no list of the whole host.

use serde_json::json;

use super::host::{Host, app, with};
use crate::support::{Front, Turn};

#[test]
fn a_good_change_and_a_settled_probation_list_only_their_own_containers() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.publish_program(crate::support::Program::Web, &["web:2"]);
    let socket = host.sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, host.sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    host.sandbox.amend_config(|it| {
        it["docker"] = json!({ "host": format!("unix://{}", socket.display()) })
    });
    host.keeps(
        "shop",
        &with(&app("shop", 200), "/image", "IMAGES/web:2"),
        &json!({ "verify": { "ports": true } }),
    );
    host.sandbox.renew(["sync", "shop"]).expect(0);
    let is_of_host = |line: &&String| {
        line.contains("/containers/json")
            && (!line.contains("filters") || line.contains("compose.project%22"))
    };
    let asked = engine.asked();
    assert_eq!(Vec::from_iter(asked.iter().filter(is_of_host)), [""; 0], "{asked:#?}");
}
