//! Self-update trials of the daemon. Where there is a supervisor, the test acts as it.

use std::os::unix::net::UnixDatagram;
use std::time::Instant;

use serde_json::json;

use super::site::{PACKAGE, Site, WEB, patched, stop, v};
use crate::support::{Running, wait_for};

#[test]
fn the_daemon_restarts_after_the_change_in_progress_and_passes_its_trial_offline() {
    let Some(site) = Site::open() else { return };
    site.set("supervised", true);
    let old = site.daemon(PACKAGE);
    site.commit(
        &[(
            "compose.yaml",
            &WEB.replace("/bin/true", "sh, -c, 'test -e /ok'").replace("5s", "2s, retries: 999"),
        )],
        "Slow",
    );
    let before = site.ids();
    site.control("POST /services/app/sync", "");
    wait_for("the change", 300, || (site.ids() != before).then_some(()));
    site.release_file(2, &patched(2));
    site.renew(["self-update"]).expect(0);
    old.wait_for_log("takes over once nothing is being applied");
    // The main thread answers this after it has decided whether to stop.
    site.control("POST /reload", "");
    assert_eq!(site.count_events("update_restart"), 0, "a change is being verified");
    site.come_up(&["web"]);
    let ids = site.ids();
    site.docker(["exec", &ids["web"][0], "sh", "-c", ": >/ok"]);
    old.finish().expect(0);
    assert_eq!(site.record()["release"], 2);

    site.sh("rm -r out source");
    site.remote_down();
    site.registry_down();
    let began = Instant::now();
    let new = site.daemon(&v(2));
    assert_eq!(site.control("GET /health", "").json()["version"], v(2));
    site.renew(["status"]).shows(&["(slot a) is on trial, with 2 of 3 tries"]);
    site.docker(["kill", &ids["web"][0]]);
    site.come_up(&["web"]);
    site.await_event("update_kept");
    assert!(began.elapsed().as_secs() >= 60 && site.ids() == ids);
    site.renew(["self-update", "--back"]).expect(0);
    new.finish().expect(0);
    stop(site.daemon(PACKAGE));
}

#[test]
fn clean_stops_and_clock_jumps_cost_no_try_but_crashes_do() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    let library = site.sh("ls /usr/lib/*/faketime/libfaketimeMT.so.1");
    for offset in ["+0", "+400d", "-400d", "+0"] {
        let env = [
            ("LD_PRELOAD", library.as_str()),
            ("FAKETIME", offset),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        let daemon = Running::start(site.renew_command(&["run"], &env));
        daemon.wait_for_log(&format!("renew {} runs", v(2)));
        stop(daemon);
        let trial = &site.slots()["trial"];
        assert!(trial["tries"] == 3 && trial["spent_s"].as_u64() < Some(1800), "{trial}");
    }
    for _ in 0..3 {
        site.daemon(&v(2)).kill_alone();
    }
    let packaged = site.daemon(PACKAGE);
    site.assert_marked_bad(2, "3 starts failed");
    site.await_event("update_bad");
    stop(packaged);
}

#[test]
fn a_trial_with_new_failures_returns_at_the_deadline_even_without_a_supervisor() {
    let Some(site) = Site::open() else { return };
    let old = Running::start(site.renew_command(&["run"], &[("RUST_LOG", "debug")]));
    old.wait_for_log(&format!("renew {PACKAGE} runs"));
    site.install(2, "export DOCKER_HOST=unix:///nowhere");
    site.renew(["doctor"]).shows(&["nothing restarts the daemon"]);
    old.wait_for_log("does not restart for the trial");
    assert!(!stop(old).stderr.contains("another version"), "nobody would start it again");
    stop(site.daemon(&v(2)));
    site.spend(3600 - 70);
    let path = site.root().join("notify");
    let systemd = UnixDatagram::bind(&path).expect("a socket");
    let messages = std::thread::spawn(move || {
        let (mut text, mut buffer) = (String::new(), [0; 512]);
        while text.matches("READY=1").count() < 2 {
            let length = systemd.recv(&mut buffer).expect("a message");
            text += &String::from_utf8_lossy(&buffer[..length]);
        }
        text
    });
    let env = [("NOTIFY_SOCKET", path.to_str().expect("text"))];
    let daemon = Running::start(site.renew_command(&["run"], &env));
    daemon.wait_for_log(&format!("renew {PACKAGE} runs"));
    site.assert_marked_bad(
        2,
        "no proof within an hour (app fails in a new way: engine_not_running)",
    );
    assert!(!messages.join().expect("its messages").contains("STOPPING"), "systemd would kill it");
    stop(daemon);
}

#[test]
fn a_version_that_rejects_the_configuration_returns() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    stop(site.daemon(&v(2)));
    site.amend_config(|config| config["requires"] = json!("<2"));
    site.spend(3600 - 5);
    let daemon = site.daemon(&v(2));
    daemon.wait_for_log(&format!("renew {PACKAGE} runs"));
    site.assert_marked_bad(2, "it does not load the configuration");
    stop(daemon);

    // Now the last good copy of the configuration admits only the package, too.
    site.amend_config(|config| config["requires"] = json!("*"));
    site.install(3, "");
    site.amend_config(|config| config["requires"] = json!("<2"));
    site.renew(["run"]).expect(1);
    site.assert_marked_bad(3, "it rejects the configuration");
    stop(site.daemon(PACKAGE));
}

#[test]
fn a_try_that_cannot_be_counted_is_not_made_and_causes_no_restart_loop() {
    let Some(site) = Site::open() else { return };
    site.set("supervised", true);
    site.install(2, "");
    let script = r#"export RUST_LOG=debug
        exec unshare -m sh -ec 'mount -Br state/self state/self; exec "$@"' sh "$@""#;
    let daemon = site.start_by_shell(script, &["run"]);
    daemon.wait_for_log(&format!("renew {PACKAGE} runs"));
    daemon.wait_for_log("does not restart for the trial");
    let log = stop(daemon).stderr;
    assert!(log.contains("Read-only") && !log.contains("another version"), "{log}");
}

#[test]
fn syncs_beside_an_old_daemon_do_not_pass_the_trial() {
    let Some(site) = Site::open() else { return };
    let old = site.daemon(PACKAGE);
    site.install(2, "");
    site.renew(["sync"]).expect(0);
    site.spend(60);
    site.renew(["sync"]).expect(0);
    site.renew(["status"]).shows(&["the daemon has not run it"]);
    site.renew(["self-update", "--back"]).expect(0);
    site.await_slots("/restore", "null");
    stop(old);
}

#[test]
fn syncs_finish_the_trial_of_a_daemon_that_is_gone() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    stop(site.daemon(&v(2)));
    site.pass_trial();
    site.install(3, "");
    site.daemon(&v(3)).kill_alone();
    site.renew(["sync"]).expect(0);
    site.spend(3600);
    site.renew(["sync"]).expect(0);
    site.assert_marked_bad(3, "the daemon has not run it");
}

#[test]
fn mistakes_at_a_terminal_cost_no_try() {
    let Some(site) = Site::open() else { return };
    let old = site.daemon(PACKAGE);
    site.install(2, "");
    for line in ["sync --bogus", "sync typo", "run"] {
        assert_ne!(site.on_terminal((80, 24), line, &[]).code, 0);
        assert!(site.starts() == "2" && site.slots()["trial"]["tries"] == 3, "{line}");
    }
    site.renew(["sync", "--bogus"]).expect(64);
    assert_eq!(site.slots()["trial"]["tries"], 2, "without a terminal a usage error costs a try");
    stop(old);
}
