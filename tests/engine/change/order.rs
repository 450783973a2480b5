//! The order of a change. For each of the three conditions of `depends_on`, a dependent is not stopped
//! before its dependency is ready, and not at all if it never is.

use crate::support::{Sandbox, text, wait_for};

/// db has a health check, which succeeds once /ok is there.
const HEALTHY: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: always
    command: [\"/bin/sh\", \"-c\", \"SLOW echo > /ok; sleep 1000 & wait\"]
    healthcheck: {test: [CMD, cat, /ok], interval: 1s, timeout: 20s, retries: 6}
    stop_grace_period: 1s
  web:
    image: IMAGES/web:1
    restart: always
    depends_on:
      db: {condition: service_healthy}
";

fn running(stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "db:2", "web:1", "web:2", "tool:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", &stack.replace("SLOW ", ""))], "Begin");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

/// Changes both images, and has db run the commands in `slow` before it becomes healthy.
fn changed(stack: &str, slow: &str) -> String {
    stack.replace("SLOW ", slow).replace("db:1", "db:2").replace("web:1", "web:2")
}

/// [`HEALTHY`] with a db that may be starting for minutes before it counts as unhealthy.
fn with_many_retries() -> String {
    HEALTHY.replace("retries: 6", "retries: 300")
}

fn health(container: &serde_json::Value) -> &str {
    text(container, "/State/Health/Status")
}

#[test]
fn a_service_stays_until_its_new_dependency_is_healthy() {
    let Some(sandbox) = running(HEALTHY) else { return };
    let before = sandbox.ids();
    let waits = changed(&with_many_retries(), "until [ -e /go ]; do sleep 0.1; done;");
    sandbox.commit(&[("compose.yaml", &waits)], "Both");
    let sync = sandbox.start_renew(["sync"]);
    wait_for("a new db that is not healthy yet", 300, || {
        let db = sandbox.inspect("db");
        let new = db.iter().any(|one| {
            text(one, "/Id") != before["db"][0]
                && text(one, "/State/Status") == "running"
                && one["State"]["Health"]["FailingStreak"].as_u64() >= Some(2)
        });
        new.then_some(())
    });
    assert_eq!(health(&sandbox.container("db")), "starting");
    let web = sandbox.container("web");
    assert_eq!((text(&web, "/Id"), text(&web, "/State/Status")), (&*before["web"][0], "running"));
    sandbox.docker(["exec", &sandbox.ids()["db"][0], "sh", "-c", "touch /go"]);
    sync.finish().expect(0);
    sandbox.only_changed(&before, &["db", "web"]);
    assert_eq!(health(&sandbox.container("db")), "healthy");
    sandbox.settled();
}

/// db is not part of the change: it was restarted by hand and is not ready yet.
#[test]
fn a_service_stays_while_its_old_dependency_is_starting() {
    let again = "while [ -e /wait ]; do sleep 0.1; done; [ ! -e /slow ] || sleep 4; echo ready;";
    let stack = with_many_retries().replace("SLOW ", again);
    let Some(sandbox) = running(&stack) else { return };
    let before = sandbox.ids();
    let needy = "    command: [\"/bin/sh\", \"-c\", \"sleep 1000 & wait\"]\n";
    sandbox.commit(&[("compose.yaml", &format!("{stack}{needy}"))], "web alone");
    sandbox.docker(["exec", &before["db"][0], "sh", "-c", "rm /ok; touch /wait /slow"]);
    sandbox.docker(["restart", "-t", "0", &before["db"][0]]);
    assert_eq!(health(&sandbox.container("db")), "starting");
    sandbox.docker(["exec", &before["db"][0], "sh", "-c", "rm /wait"]);
    sandbox.renew(["sync"]).expect(0);
    let [db, web] = ["db", "web"].map(|name| sandbox.container(name));
    assert_eq!(health(&db), "healthy");
    let said = sandbox.docker(["logs", "-t", &before["db"][0]]);
    let ready = said.lines().last().and_then(|line| line.split(' ').next()).expect("a time");
    assert!(text(&web, "/Created") > ready, "made before db was ready: {ready}, {web}");
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn a_dependency_that_never_gets_healthy_leaves_its_dependents_as_they_are() {
    let Some(sandbox) = running(HEALTHY) else { return };
    sandbox.config_without_rollback();
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &changed(HEALTHY, "sleep 1000;"))], "Never healthy");
    let started = text(&sandbox.container("web"), "/State/StartedAt").to_owned();
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&before, &["db"]);
        sandbox.runs(&["db", "web"]);
        assert_eq!(text(&sandbox.container("web"), "/State/StartedAt"), started);
    }
    sandbox.commit(&[("compose.yaml", &changed(HEALTHY, ""))], "Healthy");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db   recreate  config
        web  recreate  image
    ",
    );
    sandbox.settled();
}

#[test]
fn a_dependency_that_does_not_start_leaves_its_dependents_as_they_are() {
    let stack = HEALTHY.replace("service_healthy", "service_started");
    let Some(sandbox) = running(&stack) else { return };
    sandbox.config_without_rollback();
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &changed(&stack, "exit 3;"))], "It ends at once");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&before, &["db"]);
        sandbox.runs(&["web"]);
    }
}

/// A one-shot, `web` that waits for it, two kinds of dependents of `web`, and an unrelated service.
const MIGRATED: &str = "\
services:
  migrate:
    image: IMAGES/tool:1
    command: [\"true\"]
  web:
    image: IMAGES/web:1
    restart: always
    depends_on:
      migrate: {condition: service_completed_successfully}
  proxy:
    image: IMAGES/web:1
    restart: always
    depends_on:
      web: {condition: service_started, restart: true}
  side:
    image: IMAGES/db:1
    restart: always
    network_mode: service:web
  aside:
    image: IMAGES/db:1
    restart: always
";

#[test]
fn a_one_shot_that_fails_leaves_everything_that_waits_for_it_as_it_is() {
    let Some(sandbox) = running(MIGRATED) else { return };
    let before = sandbox.ids();
    let started = |service: &str| text(&sandbox.container(service), "/State/StartedAt").to_owned();
    let names = ["aside", "proxy", "side", "web"];
    let starts = names.map(started);
    let more = format!("{MIGRATED}    environment: {{MORE: \"1\"}}\n");
    let bad = more.replace("[\"true\"]", "[\"false\"]").replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &bad)], "A migration that fails");
    for result in ["failed", "quarantined"] {
        sandbox.plan_then_sync(2).result("app", result);
        sandbox.only_changed(&before, &["migrate"]);
        sandbox.runs(&names);
        assert_eq!(names.map(started), starts);
    }
    let good = bad.replace("[\"false\"]", "[\"true\", \"now\"]");
    sandbox.commit(&[("compose.yaml", &good)], "A migration that does not");
    sandbox.plan_then_sync(0).assert_actions(
        "
        aside    recreate  config
        migrate  recreate  config
        proxy    recreate  image
        side     recreate  dependent
        web      recreate  image
    ",
    );
    sandbox.runs(&names);
    sandbox.settled();
}
