//! A change of an app with a site asks the engine for no list of the whole host.

use serde_json::{Value, json};

use super::host::{Host, app, with};
use crate::support::{Front, Turn};

#[test]
fn a_good_change_and_a_settled_probation_list_only_their_own_containers() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    assert_eq!(lists_of_host(&host, &app("shop", 200)), [0, 0]);
}

#[test]
fn a_live_snapshot_takes_no_list_and_a_later_run_one_for_new_parent_mounts() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let with_data = with(&app("shop", 200), "/volumes", json!(["data:/data", "/cache"]));
    host.keeps("shop", &with_data, &json!({}));
    host.sandbox.docker(["exec", &host.id("shop"), "sh", "-c", "echo row >/data/db"]);
    assert_eq!(lists_of_host(&host, &with_data), [0, 1]);
    let status = host.sandbox.renew(["status", "--json", "shop"]);
    status.shows(&["\"kind\": \"snapshot\""]);
}

/// Counts the lists of the whole host in a change, and in the run after it.
fn lists_of_host(host: &Host, app: &Value) -> [usize; 2] {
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
    let n_of_change = engine.asked().len();
    host.sandbox.renew(["sync", "shop"]).expect(0);
    let is_of_host = |line: &&String| {
        line.contains("/containers/json")
            && (!line.contains("filters") || line.contains("compose.project%22"))
    };
    let asked = engine.asked();
    let (change, later) = asked.split_at(n_of_change);
    [change, later].map(|requests| requests.iter().filter(is_of_host).count())
}
