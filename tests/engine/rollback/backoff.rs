//! Back-off: a start or a pull that failed more than once is retried less and less often, and renew reports
//! when the next try is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::rollback::quarantine::pulls;
use crate::support::{Front, Sandbox, Turn};

/// `web` starts only if a flag file exists on the host. `mail` depends on it; `db` is independent.
fn stack(words: &str) -> String {
    format!(
        "services:\n  \
           db:\n    image: IMAGES/db:1\n  \
           mail:\n    image: IMAGES/db:1\n    depends_on: [web]\n  \
           web:\n    image: IMAGES/db:1\n    environment: {{WORDS: {words}}}\n    \
             volumes: [\"ROOT/flag:/flag\"]\n    \
             command: [\"/bin/sh\", \"-c\", \"[ -e /flag/up ] || exit 3; sleep 1000\"]\n"
    )
}

/// A sandbox with an image and the folder for the flag file, which does not exist yet.
fn with_a_flag() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("db:1");
    std::fs::create_dir(sandbox.root().join("flag")).expect("a folder");
    Some(sandbox)
}

fn flagged(sandbox: &Sandbox, words: &str) -> String {
    stack(words).replace("ROOT", &sandbox.root().display().to_string())
}

/// When the one container of a compose service was started last.
fn started(sandbox: &Sandbox, service: &str) -> Value {
    sandbox.container(service)["State"]["StartedAt"].clone()
}

/// The back-off entry with this name in the record.
fn delay_of<'r>(record: &'r mut Value, name: &str) -> &'r mut Value {
    let mut list = record["delays"].as_array_mut().into_iter().flatten();
    match list.find(|one| one["name"] == name) {
        Some(delay) => delay,
        None => panic!("no back-off for {name}"),
    }
}

#[track_caller]
fn assert_reports_next_try(sandbox: &Sandbox) {
    sandbox.forget_reported();
    let said = [sandbox.renew(["plan"]), sandbox.renew(["sync"]), sandbox.renew(["why", "app"])];
    for output in said {
        let text = format!("{} {}", output.stdout, output.stderr);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in ["is tried again from", "on; `renew retry app", "` tries it now"] {
            assert!(text.contains(part), "{part} is not in\n{output}");
        }
    }
}

#[test]
fn a_container_that_keeps_failing_is_started_with_backoff() {
    let Some(sandbox) = with_a_flag() else { return };
    sandbox.write("flag/up", "");
    sandbox.commit(&[("compose.yaml", &flagged(&sandbox, "one"))], "A stack");
    sandbox.plan_then_sync(0);
    std::fs::remove_file(sandbox.root().join("flag/up")).expect("a file");
    sandbox.docker(["kill", &sandbox.ids()["web"][0]]);
    for _ in 0..2 {
        let before = started(&sandbox, "web");
        let run = sandbox.plan_then_sync(2);
        run.trouble().says("exited", &["web", "exited with code 3"], "look");
        assert_ne!(started(&sandbox, "web"), before, "it is tried");
    }
    let before = started(&sandbox, "web");
    sandbox.docker(["kill", &sandbox.ids()["db"][0]]);
    sandbox.docker(["kill", &sandbox.ids()["mail"][0]]);
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("exited", &["web", "exited with code 3"], "look");
    assert_reports_next_try(&sandbox);
    assert_eq!(started(&sandbox, "web"), before, "it is not tried");
    sandbox.runs(&["db"]);
    // The cause is fixed, and `retry` skips the back-off.
    sandbox.write("flag/up", "");
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["retry", "app"]).expect(0);
    sandbox.runs(&["db", "mail", "web"]);
    assert_eq!(sandbox.record().get("delays"), None);
    sandbox.settled();
}

#[test]
fn a_new_target_skips_the_backoff() {
    let Some(sandbox) = with_a_flag() else { return };
    sandbox.commit(&[("compose.yaml", &flagged(&sandbox, "one"))], "A stack that never was good");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }
    let (before, delays) = (started(&sandbox, "web"), sandbox.record()["delays"].clone());
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("exited", &["web"], "look");
    assert_reports_next_try(&sandbox);
    assert_eq!(started(&sandbox, "web"), before);
    assert_eq!(sandbox.record()["delays"], delays, "a run during the back-off is no failure");
    // The back-off expires.
    let mut state = sandbox.record();
    let delay = delay_of(&mut state, "web");
    assert_eq!(delay["failures"], 2);
    let until = chrono::Utc::now() - chrono::TimeDelta::seconds(1);
    delay["until"] = until.to_rfc3339().into();
    sandbox.store_record(&state);
    sandbox.renew(["sync"]).expect(2);
    assert_ne!(started(&sandbox, "web"), before);
    assert_eq!(delay_of(&mut sandbox.record(), "web")["failures"], 3);
    sandbox.write("flag/up", "");
    sandbox.commit(&[("compose.yaml", &flagged(&sandbox, "two"))], "Another");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("web", "WORDS=two"));
    sandbox.settled();
}

#[test]
fn a_dependent_shares_the_backoff_of_its_failing_dependency() {
    let Some(sandbox) = with_a_flag() else { return };
    sandbox.write("flag/up", "");
    let stack = |level: &str| {
        let one = |name: &str, more: &str| {
            format!(
                "  {name}:\n    image: IMAGES/db:1\n    volumes: [\"ROOT/flag:/flag\"]\n    \
                   command: [\"/bin/sh\", \"-c\", \"[ -e /flag/up ] || exit 3; sleep 1000\"]\n{more}"
            )
        };
        let db = one("db", &format!("    environment: {{LEVEL: {level}}}\n"));
        let text = format!("services:\n{db}{}", one("web", "    depends_on: [db]\n"));
        text.replace("ROOT", &sandbox.root().display().to_string())
    };
    sandbox.commit(&[("compose.yaml", &stack("one"))], "Two");
    sandbox.plan_then_sync(0);
    std::fs::remove_file(sandbox.root().join("flag/up")).expect("a file");
    for name in ["db", "web"] {
        sandbox.docker(["kill", &sandbox.ids()[name][0]]);
    }
    // A compose service that fails together with its dependency gets no back-off of its own.
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }
    let names: Vec<Value> = sandbox.record()["delays"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|one| one["name"].clone())
        .collect();
    assert_eq!(names, ["db"]);
    for _ in 0..3 {
        sandbox.renew(["sync"]).expect(2);
    }
    for name in ["db", "web"] {
        assert_eq!(delay_of(&mut sandbox.record(), name)["failures"], 2, "{name}");
    }
    sandbox.write("flag/up", "");
    sandbox.commit(&[("compose.yaml", &stack("two"))], "A db that works");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["db", "web"]);
    sandbox.settled();
}

#[test]
fn a_rollback_does_not_pull_the_missing_image_of_another_compose_service() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "api:1"] {
        sandbox.publish(image);
    }
    let stack = |api: &str, command: &str| {
        format!(
            "services:\n  api:\n    image: IMAGES/api:{api}\n  \
             web:\n    image: IMAGES/db:1\n    command: [\"/bin/sh\", \"-c\", \"{command}\"]\n"
        )
    };
    sandbox.commit(&[("compose.yaml", &stack("1", "sleep 1000"))], "Good");
    sandbox.plan_then_sync(0);
    let was = sandbox.restorable_state("web");
    sandbox
        .commit(&[("compose.yaml", &stack("9", "exit 3"))], "Bad, and an image that is not there");
    let said = sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.restorable_state("web"), was, "{said}");
    let asked = said.stderr.matches(&sandbox.fill("pulling IMAGES/api:9")).count();
    assert_eq!(asked, 1, "{said}");
}

#[test]
fn a_missing_image_is_pulled_with_backoff() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    sandbox.publish("db:1");
    let with = |tag: &str| {
        format!("services:\n  db:\n    image: IMAGES/db:1\n  web:\n    image: IMAGES/web:{tag}\n")
    };
    sandbox.commit(&[("compose.yaml", &with("1"))], "An image that is not there");
    for _ in 0..2 {
        let said = sandbox.renew(["sync"]).expect(2).stderr;
        assert!(said.contains("pulling") && !said.contains("tried again"), "{said}");
    }
    sandbox.runs(&["db"]);
    let since = sandbox.docker(["info", "-f", "{{.SystemTime}}"]);
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("image_not_found", &["web:1"], "");
    assert_reports_next_try(&sandbox);
    assert_eq!(pulls(&sandbox, &since), "", "no pull during the back-off");
    let mut state = sandbox.record();
    let delay = delay_of(&mut state, &sandbox.fill("IMAGES/web:1"));
    assert_eq!(delay["failures"], 2);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.runs(&["db", "web"]);
    sandbox.settled();
}

#[test]
fn the_first_run_after_an_outage_of_the_registry_deploys() {
    let Some(sandbox) = with_a_flag() else { return };
    sandbox.commit(&[("compose.yaml", "services: {db: {image: IMAGES/db:1}}")], "A stack");
    sandbox.registry_down();
    for _ in 0..3 {
        sandbox.renew(["sync"]).expect(2);
    }
    assert_eq!(
        sandbox.record()["delays"][0]["failures"],
        2,
        "a run during the back-off is no failure"
    );
    sandbox.registry_up();
    sandbox.plan_then_sync(0).assert_actions("db start missing");
}

#[test]
fn a_registry_that_lists_an_image_but_does_not_deliver_it_keeps_the_backoff() {
    let Some(sandbox) = with_a_flag() else { return };
    let mended = Arc::new(AtomicBool::new(false));
    let is_mended = Arc::clone(&mended);
    let front = Front::tcp(&sandbox.registry_address(), move |line, _| {
        if is_mended.load(Ordering::SeqCst) || !line.starts_with("GET /v2/") || line == "GET /v2/" {
            return Turn::Pass;
        }
        Turn::Answer("HTTP/1.1 404 Not Found\r\nConnection: close\r\n\r\n".to_owned())
    });
    let stack = format!("services: {{db: {{image: '{}/SANDBOX/db:1'}}}}", front.address);
    sandbox.commit(&[("compose.yaml", &stack)], "A stack");
    for _ in 0..4 {
        sandbox.renew(["sync"]).expect(2);
    }
    assert_eq!(sandbox.record()["delays"][0]["failures"], 2);
    mended.store(true, Ordering::SeqCst);
    sandbox.renew(["retry", "app"]).expect(0);
}
