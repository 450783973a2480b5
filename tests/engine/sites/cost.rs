//! A change of an app with a site asks the engine for no list of the whole host.

use serde_json::{Value, json};

use super::host::{Host, app, with};
use crate::support::{Front, Turn};

#[test]
fn a_good_change_and_a_settled_probation_list_only_their_own_containers() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    assert_lists_no_host(&host, &app("shop", 200));
}

#[test]
fn so_do_a_live_snapshot_and_an_anonymous_volume() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let with_data = with(&app("shop", 200), "/volumes", json!(["data:/data", "/cache"]));
    host.keeps("shop", &with_data, &json!({}));
    host.sandbox.docker(["exec", &host.id("shop"), "sh", "-c", "echo row >/data/db"]);
    assert_lists_no_host(&host, &with_data);
    let status = host.sandbox.renew(["status", "--json", "shop"]);
    status.shows(&["\"kind\": \"snapshot\""]);
}

fn assert_lists_no_host(host: &Host, app: &Value) {
    host.sandbox.publish_program(crate::support::Program::Web, &["web:2"]);
    let socket = host.sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, host.sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    host.sandbox.amend_config(|it| {
        it["docker"] = json!({ "host": format!("unix://{}", socket.display()) })
    });
    host.keeps(
        "shop",
        &with(app, "/image", "IMAGES/web:2"),
        &json!({ "verify": { "ports": true, "soak": "6s" } }),
    );
    host.sandbox.renew(["sync", "shop"]).expect(0);
    let is_of_host = |line: &&String| {
        line.contains("/containers/json")
            && (!line.contains("filters") || line.contains("compose.project%22"))
    };
    let asked = engine.asked();
    assert_eq!(Vec::from_iter(asked.iter().filter(is_of_host)), [""; 0], "{asked:#?}");
}
