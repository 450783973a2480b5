//! The changes that stop first although they are meant to start first, and those that need not.

use serde_json::json;

use super::web::{assert_stops_first, configure, order_of_sync, push, running, stack};
use crate::support::{label, text};

#[test]
fn replicas_keep_their_names_and_numbers_whatever_their_count() {
    let more = |replicas: usize| {
        format!("    scale: {replicas}\n    depends_on: [db]\n  db:\n    image: IMAGES/web:1\n")
    };
    let Some(sandbox) = running(&more(2)) else { return };
    let db = sandbox.ids()["db"].clone();
    for (tag, replicas, order) in
        [("2", 3, "start start start die die"), ("1", 1, "start die die die")]
    {
        push(&sandbox, tag, &more(replicas));
        assert_eq!(order_of_sync(&sandbox, 0), order);
        for (web, number) in sandbox.inspect("web").iter().zip(1..) {
            assert_eq!(text(web, "/Name"), sandbox.fill(&format!("/SANDBOX-web-{number}")));
            assert_eq!(
                label(web, "com.docker.compose.container-number"),
                Some(&*number.to_string())
            );
        }
        assert_eq!((sandbox.inspect("web").len(), &sandbox.ids()["db"]), (replicas, &db));
        sandbox.assert_up_and_sync_change_nothing();
    }
}

#[test]
fn the_volume_of_an_image_always_stops_first_and_keeps_its_data() {
    let Some(sandbox) = running("") else { return };
    configure(&sandbox, json!({}), &json!({ "share_data": true }));
    for tag in ["3", "4"] {
        sandbox.publish_with_volume(&format!("web:{tag}"), "/data");
    }
    push(&sandbox, "3", "");
    assert_eq!(order_of_sync(&sandbox, 0), "die start", "although the plan could not know");
    let volume = sandbox.container("web")["Mounts"][0]["Name"].clone();
    push(&sandbox, "4", "");
    assert_stops_first(&sandbox, "it has an anonymous volume at /data");
    assert_eq!(sandbox.container("web")["Mounts"][0]["Name"], volume);
}

#[test]
fn a_changed_route_or_file_stops_first_for_that_change() {
    let more = |path: &str| {
        format!(
            "    volumes: [./conf:/conf:ro]\n    labels:\n      \
             - traefik.http.routers.web.rule=PathRegexp(`^/{path}$$`)\n"
        )
    };
    let Some(sandbox) = running("") else { return };
    sandbox.commit(&[("compose.yaml", &stack("1", &more("a"))), ("conf/a", "1")], "A route");
    assert_stops_first(&sandbox, "its Traefik label traefik.http.routers.web.rule changes");
    sandbox.commit(&[("conf/a", "2")], "A file");
    assert_stops_first(&sandbox, "its mounted file conf changes");
    push(&sandbox, "2", &more("a"));
    assert_eq!(order_of_sync(&sandbox, 0), "start die");
}

#[test]
fn a_missing_health_check_stops_first_and_the_order_of_a_swarm_is_only_noted() {
    let Some(sandbox) = running("") else { return };
    let unchecked = "services:\n  web:\n    image: IMAGES/web:2\n    restart: always\n    \
                     deploy: { update_config: { order: start-first } }\n";
    sandbox.commit(&[("compose.yaml", unchecked)], "No health check");
    sandbox.renew(["plan"]).shows(&["deploy.update_config.order"]);
    assert_stops_first(&sandbox, "it has no health check");
    let notices = std::fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert!(notices.contains("it has no health check"), "{notices}");
}
