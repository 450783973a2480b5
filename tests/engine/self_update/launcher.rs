//! The launcher, and trials on a host that only runs `renew sync`.

use serde_json::json;

use super::site::{PACKAGE, Site, WEB, patched, v};
use crate::support::wait_for;

#[test]
fn three_crashes_before_loading_the_configuration_return_to_the_package_and_old_state() {
    let Some(site) = Site::open() else { return };
    let (ids, record) = (site.ids(), site.record());
    site.install(
        2,
        r#"echo $$ $(grep tries state/self/slots.json)
           echo '{"format": 9}' | tee state/services/app.json >state/pushed.json; exit 9"#,
    );
    for left in [2, 1, 0] {
        let start = site.start_renew(["run"]);
        let expected = format!("{} \"tries\": {left},", start.pid().as_raw_nonzero());
        start.finish().expect(9).shows(&[&expected]);
    }
    site.sh("cp renew.json good.json; echo broken >>renew.json");
    site.renew(["sync"]).expect(1);
    site.assert_marked_bad(2, "3 starts failed");
    assert_eq!(site.record(), record);
    site.sh("mv good.json renew.json; ! test -e state/self/state-before");
    site.renew(["sync"]).expect(0);
    assert_eq!((site.ids(), site.count_events("update_bad")), (ids, 1));
    site.renew(["status"]).shows(&[&format!("Bad version {}", v(2)), "retry --self"]);
    site.renew(["self-update"]).fails_with("marked bad");
    site.renew(["self-update", "--to", &v(2)]).fails_with("marked bad");
    site.renew(["retry", "--self"]).expect(0);
    site.renew(["self-update"]).expect(0);
}

#[test]
fn the_launcher_falls_back_in_the_same_start_if_a_slot_cannot_run() {
    let Some(site) = Site::open() else { return };
    site.release(2, "");
    for damage in ["truncate -s 20", "sed -i s/case/CASE/", "rm", "chmod 755", "chown 1", "fifo"] {
        site.renew(["self-update"]).expect(0);
        site.sh(&format!("fifo() {{ rm $1; mkfifo $1; }}; {damage} state/self/a/renew"));
        site.renew(["sync"]).expect(0);
        site.assert_marked_bad(2, "cannot be executed");
        site.renew(["retry", "--self"]).expect(0);
    }
    let noexec =
        r#"exec unshare -m sh -ec 'mount --bind -o noexec state state; exec "$@"' sh "$@""#;
    site.renew_by_shell(noexec, ["self-update"]).fails_with("mounted noexec");
    site.renew(["self-update"]).expect(0);
    site.renew_by_shell(noexec, ["sync"]).expect(0);
    site.assert_marked_bad(2, "Permission denied");

    // The kernel knows no such format, as with a binary for another machine.
    site.install(3, "");
    let hash = site.sh("sed -i '1s/#!/##/' state/self/a/renew; sha256sum state/self/a/renew");
    site.amend_slots(|slots| slots["trial"]["sha256"] = json!(hash[..64]));
    site.renew(["sync"]).expect(0);
    site.renew(["status"]).shows(&["Exec format error"]);
    assert_eq!(site.starts(), "");
}

#[test]
fn with_both_slots_bad_the_package_runs_and_updates_wait_for_retry() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.pass_trial();
    site.install(3, "exit 9");
    site.sh("truncate -s 20 state/self/a/renew");
    site.release(4, "");
    site.set("enabled", true);
    assert_eq!([(); 5].map(|()| site.renew(["sync"]).code), [9, 9, 9, 0, 0]);
    assert_eq!((site.starts().as_str(), site.count_events("update_halted")), ("2 2 3 3 3", 1));
    site.renew(["self-update"]).fails_with("both slots went bad");
    site.renew(["retry", "--self"]).expect(0);
    site.renew(["sync"]).expect(0);
    assert_eq!(site.slots()["trial"]["version"], v(4));
}

#[test]
fn a_package_that_is_older_than_the_state_only_heals() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.pass_trial();
    let (ids, mut record) = (site.ids(), site.record());
    record["format"] = json!(2);
    site.store_record(&record);
    let stored = site.sh("rm state/self/a/renew; cat state/services/app.json");
    site.commit(&[("compose.yaml", &WEB.replace("none,", "none, hostname: new,"))], "Change");
    site.docker(["kill", &ids["web"][0]]);
    site.renew(["sync"]).fails_with("has format 2");
    site.runs(&["web"]);
    assert_eq!((site.sh("cat state/services/app.json"), site.ids()), (stored, ids));
    assert_eq!(["state_newer", "update_bad"].map(|reason| site.count_events(reason)), [1, 1]);
}

#[test]
fn a_damaged_slots_file_counts_as_absent() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    for damage in ["sed -i 's/\"tries\": 3/\"tries\": 7/'", "truncate -s 99", "truncate -s 0"] {
        site.sh(&format!("{damage} state/self/slots.json"));
        site.renew(["sync"]).expect(0);
        site.renew(["status"]).shows(&["slots.json is damaged"]);
    }
    assert!(site.starts().is_empty() && site.state().join("self/a/renew").exists());
    site.renew(["self-update"]).expect(0);
    site.renew(["status"]).shows(&["slots.json.corrupt"]);
}

#[test]
fn a_newer_package_wins_in_the_middle_of_a_trial() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.pass_trial();
    site.install(3, "");
    site.renew(["sync"]).expect(0);
    let site = Site(site.0.with_binary(patched(4)));
    site.renew(["sync"]).expect(0);
    assert_eq!(site.starts(), "2 2 3");
    let status = &site.renew(["status", "--json"]).expect(0).json()["self_update"];
    assert_eq!(json!([status["trial"], status["current"], status["bad"]]), json!([null, null, []]));
}

#[test]
fn two_instances_install_once_and_only_the_one_that_switched_runs_the_trial() {
    let Some(site) = Site::open() else { return };
    site.release(2, "while [ -e hold ]; do sleep 0.2; done");
    let both = [(); 2].map(|()| site.start_renew(["self-update"]));
    assert_eq!(both.map(|one| one.finish().code).iter().sum::<i32>(), 1);
    site.sh("cp renew.json other.json");
    site.renew(["--config", "other.json", "sync"]).expect(0);
    assert_eq!(site.starts(), "");

    site.write("hold", "");
    let first = site.start_renew(["sync"]);
    wait_for("the first try", 300, || (site.sh("cat starts") == "2").then_some(()));
    for _ in 0..3 {
        site.renew(["sync"]).expect(0);
    }
    assert_eq!(site.slots()["trial"]["tries"], 2, "a start beside the trial costs nothing");
    site.sh("rm hold");
    first.finish().expect(0);
    site.spend(60);
    site.renew(["sync"]).expect(0);
    site.renew(["--config", "other.json", "sync"]).expect(0);
    assert_eq!(site.starts(), "2 2 2");
}

#[test]
fn a_version_that_alone_cannot_reach_git_or_writes_a_newer_format_is_not_kept() {
    let Some(site) = Site::open() else { return };
    site.write("git", &format!(
        "#!/bin/sh\ncase $(readlink /proc/$PPID/exe)$* in *renew-2*ls-remote* | *renew-2*' fetch '*)\n\
         echo 'fatal: unable to access' >&2; exit 128\nesac\nexec {} \"$@\"\n",
        site.sh("command -v git")
    ));
    site.sh("mkdir faulty; install git faulty");
    site.install(2, "PATH=$PWD/faulty:$PATH");
    assert_eq!([(); 4].map(|()| site.renew(["sync"]).code), [1, 1, 1, 0]);
    site.assert_marked_bad(2, "app fails in a new way: git_fetch");
    site.install(3, r#"echo '{"format": 2}' >state/push-runs.json"#);
    assert_eq!([(); 4].map(|()| site.renew(["sync"]).code), [0; 4]);
    site.assert_marked_bad(3, "cannot read push-runs.json");
    assert!(!site.state().join("push-runs.json").exists());
}

#[test]
fn an_error_from_before_the_update_does_not_fail_the_trial() {
    let Some(site) = Site::open() else { return };
    site.commit(&[("compose.yaml", "services: 5")], "Broken");
    site.renew(["sync"]).expect(1);
    site.install(2, "");
    site.renew(["sync"]).expect(1);
    site.spend(60);
    site.renew(["sync"]).expect(1);
    assert_eq!(site.slots()["current"]["version"], v(2));
}

#[test]
fn a_return_undoes_no_deployment_hold_or_pause() {
    let Some(site) = Site::open() else { return };
    for (major, is_held) in [(2, false), (3, true)] {
        site.install(major, "");
        let changed = WEB.replace("none,", &format!("none, environment: [N={major}],"));
        site.commit(&[("compose.yaml", &changed)], "Change");
        site.renew(["sync"]).expect(0);
        if is_held {
            site.renew(["rollback", "app"]).expect(0);
        }
        site.renew(["pause", "app"]).expect(0);
        let ids = site.ids();
        site.renew(["self-update", "--back"]).expect(0);
        assert_eq!(site.renew(["sync", "--json"]).json()["services"][0]["result"], "paused");
        site.renew(["resume", "app"]).expect(0);
        site.renew(["sync"]).expect(0);
        assert!(site.has_env("web", "N=2") && site.ids() == ids);
        assert_eq!(site.record()["hold"].is_object(), is_held);
    }
}

#[test]
fn slots_that_came_with_a_clone_are_not_executed() {
    let Some(site) = Site::bare() else { return };
    site.install(2, "");
    site.amend_slots(|slots| slots["current"] = slots["trial"].take());
    site.renew(["--help"]).shows(&[&v(2)]);
    site.sh("mv state source; git -C source add -f .; git -C source commit -qm Trap
             umask 077; git clone -q source clone; mv clone/state .");
    site.renew(["--help"]).shows(&[PACKAGE]);
}

#[test]
fn a_rollback_from_before_the_update_does_not_count_against_the_trial() {
    let Some(site) = Site::open() else { return };
    site.commit(
        &[("compose.yaml", &super::site::WEB.replace("none,", "none, command: [/bin/false],"))],
        "Bad",
    );
    site.renew(["sync"]).expect(2);
    site.install(2, "");
    site.renew(["sync"]).expect(2);
    site.spend(60);
    site.renew(["sync"]).expect(2);
    assert_eq!(site.slots()["current"]["version"], v(2));
}

#[test]
fn going_back_on_purpose_raises_no_alarm() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.renew(["sync"]).expect(0);
    site.renew(["self-update", "--back"]).expect(0);
    site.renew(["sync"]).expect(0);
    site.renew(["status", "--check"]).expect(0).shows(&["Bad version"]);
    site.renew(["self-update"]).fails_with("marked bad");
}
