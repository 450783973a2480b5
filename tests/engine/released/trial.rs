//! The last release updates itself to today's binary, on a host without settings.

use std::fs;

use serde_json::{Value, json};

use super::host::{self, lives};
use super::release::{Release, for_each};
use crate::lost::lost;
use crate::self_update::site::{Site, v};
use crate::support::{Output, needs};

/// With this the launcher starts no other version, and the log names each file that does not parse.
const BY_ITSELF: [(&str, &str); 2] = [("RENEW_SLOT", "none"), ("RUST_LOG", "debug")];

#[test]
fn the_last_release_reads_all_that_is_written_during_a_trial() {
    with_last_release(|release| {
        let site = on_trial(release);
        let assert_reads_all = || {
            assert!(slots(&site)["trial"].is_object(), "the trial goes on: {}", slots(&site));
            for view in ["status", "history"] {
                let former = run_by_itself(release, &site, &[view, "--json"]).json();
                let todays = site.0.renew_with([view, "--json"], &BY_ITSELF).json();
                assert_eq!(former["errors"], json!([]), "{former:#}");
                assert_eq!(lost(&stored_part(&todays), &stored_part(&former), view), [""; 0]);
            }
            run_by_itself(release, &site, &["plan"]);
        };
        sync(release, &site);
        assert_reads_all();
        give_the_defaults_work(&site);
        sync(release, &site);
        assert_reads_all();
        host::push(&site, "shop", "bad");
        site.publish("app:bad");
        sync(release, &site);
        assert_reads_all();

        // Only a run reads the rest. It must find the releases that it has not made itself.
        let before = site.ids();
        run_by_itself(release, &site, &["sync"]);
        for compose_service in ["shop", "blog", "web", "db"] {
            assert_eq!(site.ids()[compose_service], before[compose_service], "{compose_service}");
        }
        assert!(site.version("shop").starts_with("app:3 "));
    });
}

#[test]
fn what_the_defaults_find_fails_no_trial() {
    with_last_release(|release| {
        let site = on_trial(release);
        let before = lives(&site);
        sync(release, &site);
        assert_eq!(lives(&site), before, "the trial restarts nothing");
        give_the_defaults_work(&site);
        sync(release, &site);
        assert!(site.version("shop").starts_with("app:3 "));

        // No test waits for the minute between two syncs.
        let mut aged = slots(&site);
        aged.as_object_mut().expect("an object").remove("seal");
        aged["trial"]["spent_s"] = json!(60);
        fs::write(host::state(&site).join("self/slots.json"), aged.to_string()).expect("a file");
        let synced = sync(release, &site);
        let slots = slots(&site);
        assert!(
            slots["trial"].is_null() && slots["current"]["version"] == v(2),
            "{slots}\n{synced}"
        );

        // The launcher of the package still finds the kept version, wherever that has put the state.
        sync(release, &site);
        release.run(&site, &["--help"], &[]).expect(0).shows(&[&v(2)]);
        assert_eq!(site.starts(), "2 2 2 2");
    });
}

fn with_last_release(test: fn(Release)) {
    if needs::programs(&["minisign", "strip"]) {
        for_each(&[Release::last()], test);
    }
}

/// A host whose package is the `release`, and on which today's binary is about to go on trial.
fn on_trial(release: Release) -> Site {
    let site = Site::of(host::deployed_by(release, &json!({})));
    site.release(2, "");
    release.run(&site, &["self-update"], &[]).expect(0).shows(&[&v(2), "goes on trial"]);
    site
}

/// Brings a new image for data, one for a database in a layer, a stop and a `down`.
fn give_the_defaults_work(site: &Site) {
    host::push(site, "shop", "3");
    host::push(site, "notes", "notes:2");
    site.docker(["stop", &site.ids()["web"][0]]);
    site.compose(["-f", &site.fill("SANDBOX-wiki/compose.yaml"), "down"]);
}

/// Syncs as a timer does: through the launcher of the package.
fn sync(release: Release, site: &Site) -> Output {
    release.run(site, &["sync"], &[])
}

/// Runs the `release` itself. Fails if it meets a file that it cannot read.
#[track_caller]
fn run_by_itself(release: Release, site: &Site, args: &[&str]) -> Output {
    let output = release.run(site, args, &BY_ITSELF);
    let said = format!("{}{}", output.stdout, output.stderr);
    for complaint in ["is broken", "cannot read", "knows formats up to"] {
        assert!(!said.contains(complaint), "{complaint}\n{output}");
    }
    output
}

/// What a view takes from the state as it is, without judging it.
fn stored_part(view: &Value) -> Value {
    let mut all = Vec::new();
    for service in view["services"].as_array().expect("services") {
        let each = |list: &str, key: &str| {
            Value::from_iter(
                service[list].as_array().into_iter().flatten().map(|it| it[key].clone()),
            )
        };
        all.push(json!({
            "release": [service["release"], service["commit"]],
            "held": service["held"]["since"],
            "paused": service["paused"]["since"],
            "copies": each("data", "path"),
            "releases": each("releases", "commit"),
            "changes": each("entries", "at"),
        }));
    }
    all.into()
}

fn slots(site: &Site) -> Value {
    site.read_json(&site.fill("SANDBOX/.renew/self/slots.json"))
}
