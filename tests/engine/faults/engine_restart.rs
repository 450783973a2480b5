//! The engine is stopped or killed during a change, and comes back. That quarantines no good target, and a
//! bad target is still detected.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Output, Sandbox, label, text, wait_for};

const LONE: &str = "\
services:
  db:
    image: IMAGES/db:1
    network_mode: none
    restart: unless-stopped
  web:
    image: IMAGES/web:1
    network_mode: none
    command: [\"sleep\", \"100000\"]
    stop_grace_period: 1s
";

const STAYS: &str = "    command: [\"sleep\", \"100000\"]\n";

/// Runs well, until the host has the file `flags/bad` when it starts.
const BAD: &str = "    command: [/bin/sh, -c, '[ ! -e /flags/bad ] || exit 3; \
    : >/flags/$$HOSTNAME; exec sleep 100000']\n    volumes: ['../flags:/flags']\n";

/// A database that comes up at once when it is created, but only at the fifth try after a restart.
const FLAKY: &str = "\
db:1
    command:
      - /bin/sh
      - -c
      - echo >>/starts; n=$$(wc -l </starts); [ $$n = 1 ] || [ $$n -gt 5 ] || exit 1; sleep 100000
    stop_grace_period: 1s
";

/// A sandbox with an engine of its own, on which a stack runs.
fn running_on_its_own_engine() -> Option<Sandbox> {
    let mut sandbox = Sandbox::open()?;
    sandbox.on_a_small_engine(64);
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"],
        "verify": { "timeout": "20s", "soak": "4s" },
    }]));
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    let path = sandbox.root().join("renew.json");
    let text = fs::read_to_string(path).expect("a config");
    sandbox.write("renew.json", &text.replacen('{', "{\"disk_floor\":\"0\",", 1));
    sandbox.commit(&[("compose.yaml", LONE)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// Waits until the `web` container of a release has been started, and returns it.
fn comes_up(sandbox: &Sandbox, release: &str) -> Value {
    wait_for(&format!("a web of release {release}"), 300, || {
        let is_it = |one: &Value| label(one, "release").is_some_and(|is| is == release);
        let found = sandbox.containers().into_iter().find(is_it)?;
        (!text(&found, "/State/StartedAt").starts_with("0001")).then_some(found)
    })
}

/// Stops the engine while a sync verifies a release. From then on the release fails at each start.
fn break_release_during_engine_restart(sandbox: &Sandbox, release: &str, signal: Signal) -> Output {
    let flags = sandbox.root().join("flags");
    let _ = fs::remove_dir_all(&flags);
    fs::create_dir(&flags).expect("a folder");
    let sync = sandbox.start_renew(["sync"]);
    let web = comes_up(sandbox, release);
    // renew is suspended, so that the soak cannot end however long the engine takes.
    sync.suspended(|| {
        wait_for("its start", 120, || flags.join(&text(&web, "/Id")[..12]).exists().then_some(()));
        sandbox.write("flags/bad", "");
        sandbox.own_engine().end(signal);
    });
    sandbox.own_engine().start();
    sync.finish()
}

fn release(stack: &str, number: &str) -> String {
    format!("{stack}    labels: {{release: \"{number}\"}}\n")
}

fn quarantine(sandbox: &Sandbox) -> Value {
    let record = fs::read(sandbox.state().join("services/app.json")).expect("a record");
    let record: Value = serde_json::from_slice(&record).expect("a record");
    record["quarantine"].clone()
}

#[test]
fn an_engine_restart_quarantines_no_good_target_and_hides_no_bad_one() {
    let Some(sandbox) = running_on_its_own_engine() else { return };
    // Three cases: an upgrade of docker, a shutdown of the host, and a killed engine.
    let ways = [(Signal::TERM, false), (Signal::TERM, true), (Signal::KILL, false)];
    for (at, (signal, told)) in ways.into_iter().enumerate() {
        let (number, image) = ((at + 2).to_string(), format!("web:{}", 2 - at % 2));
        let stack = release(&LONE.replace("web:1", &image), &number);
        sandbox.commit(&[("compose.yaml", &stack)], "A good release");
        let sync = sandbox.start_renew(["sync"]);
        comes_up(&sandbox, &number);
        if told {
            sync.terminate();
        }
        sandbox.own_engine().end(signal);
        sandbox.own_engine().start();
        let output = sync.finish();
        assert_eq!(quarantine(&sandbox), Value::Null, "{signal:?}\n{output}");
        sandbox.renew(["sync"]).expect(0);
        sandbox.runs(&["db", "web"]);
        assert!(sandbox.version("web").starts_with(&image), "{signal:?}\n{output}");
        assert_eq!(quarantine(&sandbox), Value::Null, "{signal:?}\n{output}");
        sandbox.settled();
    }

    // The host shuts down during the probation of a good release. Neither the exit code of `web` at the
    // shutdown nor the failed starts of `db` after the boot count against it.
    let down = "    command: [\"/bin/sh\", \"-c\", \"trap 'exit 1' TERM; sleep 100000 & wait\"]\n";
    let stack = release(&LONE.replace(STAYS, down).replace("db:1\n", FLAKY), "boot");
    sandbox.commit(&[("compose.yaml", &stack)], "A good release");
    sandbox.renew(["sync"]).expect(0);
    sandbox.own_engine().end(Signal::TERM);
    assert_eq!(quarantine(&sandbox), Value::Null);
    sandbox.own_engine().start();
    wait_for("the database to stay up", 300, || {
        let db = sandbox.container("db");
        let restarts = db["RestartCount"].as_u64().is_some_and(|count| count >= 4);
        (restarts && text(&db, "/State/Status") == "running").then_some(())
    });
    let output = sandbox.renew(["sync"]).expect(0);
    assert_eq!(quarantine(&sandbox), Value::Null, "{output}");
    assert_eq!(label(&sandbox.container("web"), "release"), Some("boot"), "{output}");
    sandbox.runs(&["db", "web"]);

    // A release that exits by itself is detected by the next run.
    let stack = release(&LONE.replace(STAYS, BAD), "bad");
    sandbox.commit(&[("compose.yaml", &stack)], "A bad release");
    let output = break_release_during_engine_restart(&sandbox, "bad", Signal::TERM);
    assert_eq!(quarantine(&sandbox), Value::Null, "{output}");
    let output = sandbox.renew(["sync"]).expect(2);
    assert_ne!(quarantine(&sandbox), Value::Null, "{output}");
    sandbox.runs(&["db", "web"]);
    assert_eq!(label(&sandbox.container("web"), "release"), Some("boot"));

    // A release that the engine restarts in a loop is quarantined only for a while, and gets another try.
    let again = format!("{}    restart: always\n", release(&LONE.replace(STAYS, BAD), "again"));
    sandbox.commit(&[("compose.yaml", &again)], "A bad release that is started again");
    break_release_during_engine_restart(&sandbox, "again", Signal::KILL);
    let output = sandbox.renew(["sync"]).expect(2);
    assert_eq!(label(&sandbox.container("web"), "release"), Some("boot"), "{output}");
    let failed = &quarantine(&sandbox)[&sandbox.id]["web"];
    let until = failed.as_array().and_then(|all| all.last()?["until"].as_str().map(str::to_owned));
    // A killed engine sometimes restarts nothing. renew then starts all in order, and that is final.
    let is_final = output.stderr.contains("app: start web");
    assert!(failed.is_array() && (until.is_some() || is_final), "{failed}\n{output}");
}
