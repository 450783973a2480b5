//! Self-update on several hosts: splay, windows, the lease in a real etcd, and `renew push --include-self`.

use chrono::{TimeDelta, Utc};
use serde_json::json;

use super::site::{Site, WEB, stop, v};
use crate::support::{EtcdCluster, HOSTS, wait_for};

#[test]
fn an_update_waits_for_splay_window_and_probation() {
    let Some(site) = Site::open() else { return };
    site.release(2, "");
    site.set("enabled", true);
    let waits_for = |part: &str| {
        wait_for(part, 300, || {
            site.renew(["sync"]).expect(0);
            assert!(site.slots()["trial"].is_null());
            site.slots()["search"]["waiting"].as_str()?.contains(part).then_some(())
        });
    };
    site.set("splay", "9000d");
    waits_for("the splay of this host");
    site.amend_slots(|slots| slots["search"]["available_since"] = json!("1990-01-01T00:00:00Z"));
    let later = (Utc::now() + TimeDelta::days(3)).format("%a 01:00-02:00");
    site.set("windows", json!([later.to_string()]));
    waits_for("no window");
    site.set("windows", json!(["daily 00:00-24:00"]));
    site.amend_config(|config| config["defaults"]["verify"]["probation"] = json!("1h"));
    site.commit(&[("compose.yaml", &WEB.replace("none,", "none, environment: [N=1],"))], "Change");
    waits_for("app is on probation");
    site.renew(["self-update"]).expect(0).shows(&["goes on trial"]);
}

#[test]
fn a_bad_version_is_tried_on_only_one_of_three_hosts() {
    let Some(site) = Site::open() else { return };
    let mut etcd = EtcdCluster::start(site.root(), 1);
    site.set("enabled", true);
    for host in HOSTS {
        site.sh(&format!("git clone -q remote.git {host}/{}", site.id));
        let mut config = site.read_json("renew.json");
        config["defaults"]["mode"] = json!("observe");
        config["services"][0]["compose_project_name"] = json!(format!("{}-{host}", site.id));
        config["defaults"]["lease"] = json!({ "url": etcd.url(), "id": host, "timeout": "60s" });
        site.write(&format!("{host}/renew.json"), &config.to_string());
    }
    let sync_all = || {
        let files = HOSTS.map(|host| format!("{host}/renew.json"));
        for sync in files.map(|file| site.start_renew(["--config", &file, "sync"])) {
            sync.finish();
        }
        std::thread::sleep(std::time::Duration::from_secs(1));
        HOSTS.map(|host| site.read_json(&format!("{host}/state/self/slots.json")))
    };
    site.release(2, "exit 9");
    let informed = wait_for("the others to hear of the failure", 600, || {
        let informed =
            sync_all().map(|slots| slots["search"].to_string().contains("3 starts failed"));
        (informed.iter().filter(|informed| **informed).count() == 2).then_some(informed)
    });
    let first = HOSTS[informed.iter().position(|informed| !informed).expect("one host")];
    assert_eq!(site.starts(), "2 2 2");
    assert_eq!(etcd.holders("renew-self"), [first]);

    site.release(3, "");
    wait_for("the fix on all hosts", 900, || {
        let all = sync_all();
        assert!(all.iter().filter(|slots| slots["trial"].is_object()).count() <= 1);
        site.sh(r#"sed -i '1s/.*/{/; s/"spent_s": 0/"spent_s": 60/' ?/state/self/slots.json"#);
        all.iter().all(|slots| slots["current"]["version"] == v(3)).then_some(())
    });
    assert!(etcd.holders("renew-self").is_empty() && !site.starts().contains('2'));

    site.release(4, "");
    site.renew(["--config", "a/renew.json", "self-update"]).expect(0);
    site.renew(["--config", "b/renew.json", "self-update"]).fails_with("renew-self --holder a");
    site.renew(["--config", "b/renew.json", "unlock", "renew-self", "--holder", "a"]).expect(0);
    site.renew(["--config", "b/renew.json", "self-update"]).expect(0);

    // The lease server goes away during the trial of b, and before the switch of c.
    etcd.kill(0);
    site.renew(["--config", "c/renew.json", "self-update"]).fails_with("cannot ask");
    wait_for("the trial to end", 300, || {
        site.sh(r#"sed -i '1s/.*/{/; s/"spent_s": 0/"spent_s": 60/' b/state/self/slots.json"#);
        (sync_all()[1]["current"]["version"] == v(4)).then_some(())
    });
    etcd.heal();
    site.renew(["--config", "b/renew.json", "sync"]);
    assert!(etcd.holders("renew-self").is_empty());
}

#[test]
fn a_push_reports_updated_returned_or_silent() {
    let Some(site) = Site::open() else { return };
    let order = |body| site.curl_as_operator("/v1/update-self", &["-d", body]).0;
    let daemon = site.start_enrolled();
    assert_eq!(["{}", r#"{"confirm":false}"#, r#"{"confirm":true}"#].map(order), [400, 400, 403]);
    site.as_operator("push web1 --include-self").expect(3).shows(&["ok refused", "from_push"]);
    stop(daemon);
    site.set("from_push", true);
    site.set("supervised", true);
    let supervisor = site.start_by_shell(r#"while sleep 1; do "$@"; done"#, &["run"]);
    supervisor.wait_for_log("listening for pushes");
    site.as_operator("push web1 --include-self").expect(0).shows(&["ok current"]);

    site.release(2, "");
    site.draft("compose.yaml", "services: 5");
    site.as_operator("push web1 --include-self").expect(1).shows(&["failed -"]);
    assert_eq!(order(r#"{"confirm":true}"#), 409);
    site.draft("compose.yaml", WEB);
    site.as_operator("push web1 --include-self").expect(0).shows(&["ok updated", &v(2)]);
    site.release(3, "exit 9");
    site.as_operator("push web1 --include-self")
        .expect(2)
        .shows(&["ok returned", "3 starts failed"]);
    site.as_operator("push web1 --include-self").expect(3).shows(&["ok refused", "marked bad"]);
    assert_eq!(site.starts(), "2 3 3 3 2");
    site.release(4, "exec sleep 1000");
    let silent = site.as_operator("push web1 --include-self --timeout 10s --json").expect(2).json();
    assert_eq!(silent["hosts"][0]["self"]["result"], "silent");
}
