//! Today's binary takes over from each release. It restarts nothing, and loses nothing.

use std::fs;

use serde_json::{Value, json};

use super::host::{self, SERVICES, lives};
use super::release::{Release, for_each};
use crate::lost::lost;
use crate::support::Sandbox;

#[test]
fn an_upgrade_restarts_nothing_and_loses_nothing() {
    for_each(&Release::selected(), upgrade);
}

#[test]
fn a_container_that_was_stopped_just_before_the_upgrade_stays_so() {
    for_each(&[Release::last()], |release| {
        let sandbox = host::deployed_by(release, &json!({}));
        sandbox.docker(["stop", &sandbox.ids()["notes"][0]]);
        let before = lives(&sandbox);
        sandbox.renew(["sync"]).expect(2);
        assert_eq!(lives(&sandbox), before);
    });
}

fn upgrade(release: Release) {
    let sandbox = host::deployed_by(release, &json!({}));
    let (containers, stored) = (lives(&sandbox), decisions(&sandbox));
    // The first run may move or complete the state, and the second works from the result.
    for _ in 0..2 {
        let synced = sandbox.renew(["sync", "--json"]).expect(2);
        assert_eq!(lives(&sandbox), containers, "{synced}");
        let document = synced.json();
        let results = document["services"].as_array().expect("services").iter();
        let results = Value::from_iter(results.map(|it| it["result"].clone()));
        assert_eq!(results, json!(["quarantined", "held", "paused", "ok", "ok"]), "{synced}");
    }
    assert_eq!(lost(&stored, &decisions(&sandbox), "state"), [""; 0]);
    host::assert_has_its_data(&sandbox);

    // What an old release did not record counts as a change from now on.
    let before = sandbox.ids();
    host::set_mode_of_script(&sandbox, 0o644);
    sandbox.commit(&[("SANDBOX-site/.env", "LEVEL=1\nPASSWORD=0ther\n")], "Another password");
    sandbox.renew(["sync", "site"]).expect(0);
    sandbox.only_changed(&before, &["db", "web"]);
    // Its releases still lead back.
    sandbox.renew(["rollback", "shop", "--to", "1"]).expect(0);
    assert!(sandbox.version("shop").starts_with("app:1 "));
    host::assert_has_its_data(&sandbox);
}

/// The releases, quarantines, holds, pauses and past changes in the state, which no run can find out again.
fn decisions(sandbox: &Sandbox) -> Value {
    let read = |folder: &str, service: &str| -> Value {
        let text = fs::read(host::state(sandbox).join(format!("{folder}/{service}.json")));
        text.map_or(Value::Null, |text| serde_json::from_slice(&text).expect("JSON"))
    };
    let mut all = json!({});
    for service in SERVICES {
        let record = read("services", service);
        all[service] = json!({
            "release": record["release"],
            "quarantine": record["quarantine"],
            "hold": record["hold"],
            "releases": read("releases", service),
            "pause": read("paused", service),
            "changes": read("history", service)["entries"],
        });
    }
    for part in ["/shop/quarantine", "/shop/releases", "/wiki/hold", "/blog/pause"] {
        assert!(all.pointer(part).is_some_and(Value::is_object), "no {part} in {all:#}");
    }
    all
}
