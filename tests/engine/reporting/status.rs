//! The output of `status`, `why` and `history`, for a reader who knows nothing about the host.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use chrono::DateTime;
use serde_json::{Value, json};

use crate::fixtures::{web, web_running};
use crate::support::{Sandbox, text, wait_for};

const PLAIN: &[(&str, &str)] = &[("NO_COLOR", "1")];

fn status(sandbox: &Sandbox) -> Value {
    sandbox.renew(["status", "--json"]).expect(0).json()
}

/// Moves the marker file of the last run into the past. Its exact time tells it from those of other tests.
fn age_last_run(sandbox: &Sandbox, by: Duration) {
    let at = DateTime::parse_from_rfc3339(text(&status(sandbox), "/last_run/at")).expect("a time");
    let at = SystemTime::from(at);
    let folder = format!("/dev/shm/renew-{}", rustix::process::geteuid().as_raw());
    let mut marks = fs::read_dir(folder).expect("marks").flatten();
    let mark = marks.find(|mark| mark.metadata().and_then(|meta| meta.modified()).ok() == Some(at));
    File::open(mark.expect("its mark").path())
        .and_then(|file| file.set_modified(at - by))
        .expect("aged");
}

#[test]
fn the_last_run_is_known_without_a_write_to_disk() {
    let Some(sandbox) = web_running() else { return };
    age_last_run(&sandbox, Duration::from_secs(3 * 3600));
    let silent = sandbox.renew(["status", "--check"]).expect(2);
    assert!(!silent.stdout.contains("NEXT"), "{silent}");
    silent.shows(&["No run for 3 h, no daemon, no timer", "`renew run`"]);
    sandbox.renew(["plan"]).expect(0);
    assert_eq!(status(&sandbox)["needs_human"][0]["reason"], "not_running", "a plan is no run");

    sandbox.writes_nothing(|| sandbox.settled());
    sandbox.renew(["status", "--check"]).expect(0).shows(&["ago by a script, no daemon, no timer"]);
    sandbox.on_terminal((80, 24), "sync", &[]).expect(0);
    assert_eq!(status(&sandbox)["last_run"]["by"], "hand");
    sandbox.renew_by_shell("printf cron >/proc/$$/comm; \"$@\"; exit", ["sync"]).expect(0);
    sandbox.renew(["status"]).shows(&["ago by cron, no daemon, timer: a cron job"]);

    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s" }]),
    );
    let daemon = sandbox.start_renew(["run"]);
    sandbox.wait_for_runs(1);
    sandbox.renew(["status"]).shows(&["by the daemon.", "NEXT"]);
    assert!(text(&status(&sandbox), "/services/0/next").ends_with("+00:00"));
    daemon.terminate();
    daemon.finish().expect(0);
}

#[test]
fn a_rollback_is_explained_in_one_time_zone_with_complete_commands() {
    let Some(sandbox) = web_running() else { return };
    let first = text(&sandbox.container("web"), "/Image").to_owned();
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    let file = sandbox.state().join("history/app.json");
    let mut history: Value =
        serde_json::from_slice(&fs::read(&file).expect("a file")).expect("JSON");
    *history.pointer_mut("/released/2").expect("its time") = "2020-02-03T12:00:00Z".into();
    fs::write(&file, history.to_string()).expect("an older release");
    let bad = web("command: [sh, -c, 'echo no table; exit 3']");
    sandbox.commit(&[("compose.yaml", &bad)], "A bad web");
    sandbox.renew(["sync"]).expect(2);
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    let down = wait_for("an engine that answers status in time", 300, || {
        Some(sandbox.renew(["status"])).filter(|status| status.stdout.contains("web is down"))
    });
    assert!(!down.stdout.contains("Can wait"), "{down}");
    let blind = sandbox.renew_with(["status"], &[("DOCKER_HOST", "unix:///nowhere")]).expect(0);
    assert!(!blind.shows(&["engine_not_running"]).stdout.contains("Can wait"));
    // One run heals it, and the next finds only the quarantine.
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }

    let india = &[("TZ", "IST-5:30")];
    let version = format!(
        "web:latest {} built 2026-01-01",
        &text(&sandbox.container("web"), "/Image")[7..19]
    );
    let (retry, back) = ("`renew retry app`", "`renew rollback app --to 1`");
    for output in [
        sandbox.renew_with(["status", "--check"], india).expect(2).shows(&[
            &version,
            "app/web (quarantined): commit by Ada: A bad web",
            "the version of 2020-02-03 runs",
            retry,
        ]),
        sandbox.renew_with(["why", "app"], india).shows(&[
            "healed: web",
            "by Ada: A bad web",
            "| no table",
            back,
        ]),
        sandbox.renew_with(["history", "app"], india).shows(&[
            "the tag moved in the registry",
            &first[7..19],
            back,
        ]),
    ] {
        let shown = &output.stdout;
        assert!(
            shown.contains("+05:30") && !shown.contains("UTC") && !shown.contains('\u{1b}'),
            "{output}"
        );
    }
    let elsewhere =
        sandbox.renew_by_shell(r#"cd /; "$1" --config "$OLDPWD/renew.json" status"#, []);
    elsewhere
        .shows(&[&format!("`renew retry app --config {}/renew.json`", sandbox.root().display())]);
    let why = sandbox.renew(["why", "app", "--json"]).expect(0).json();
    assert_eq!(
        (&why["state"], &why["change"]["beside_git"]),
        (&json!("quarantined"), &json!(true))
    );
    assert_eq!(why["failed_change"]["evidence"][0]["output"], json!(["no table"]));
    assert_eq!(why["releases"][0]["other_images"][0]["image_id"], first);
    assert_eq!(
        sandbox.renew(["history", "--json"]).json()["services"][0]["releases"],
        why["releases"]
    );
    fits_the_terminal(&sandbox, retry);
}

/// Checks width and colour for a failed service, whose advice is the command `retry`.
fn fits_the_terminal(sandbox: &Sandbox, retry: &str) {
    let widest = |shown: String| shown.lines().map(str::len).max().unwrap_or(0);
    assert!(widest(sandbox.renew(["status"]).stdout) > 120, "a pipe gets whole lines");
    for (columns, expected) in [(40, 60..=80), (120, 81..=120)] {
        let shown = sandbox.on_terminal((columns, 24), "status", PLAIN).stdout;
        assert!(!shown.contains('\u{1b}') && expected.contains(&widest(shown.clone())), "{shown}");
    }
    let synced = sandbox.on_terminal((80, 24), "sync", PLAIN).shows(&[retry]);
    assert!(widest(synced.stdout.clone()) <= 80, "{synced}");
    sandbox.on_terminal((80, 24), "status", &[]).shows(&["\u{1b}[33mCan wait:"]);
}

#[test]
fn status_reports_an_unreachable_or_silent_engine() {
    let Some(sandbox) = web_running() else { return };
    let socket = sandbox.root().join("engine.sock");
    let env = [("DOCKER_HOST", &*format!("unix://{}", socket.display()))];
    sandbox.renew_with(["status", "--check"], &env).expect(2).shows(&["engine_not_running"]);
    let _silent = std::os::unix::net::UnixListener::bind(&socket).expect("a socket");
    sandbox.renew_with(["status"], &env).shows(&["no answer"]);
}

#[test]
fn status_fits_the_screen_and_watch_redraws_it() {
    let Some(sandbox) = web_running() else { return };
    let low = sandbox.on_terminal((80, 9), "status", PLAIN).shows(&["1 of 1 services are ok"]);
    assert!(low.stdout.lines().count() < 9, "{low}");
    sandbox.on_terminal((80, 8), "status --all", PLAIN).shows(&["app/web"]);
    sandbox
        .on_terminal((80, 24), "", PLAIN)
        .expect(0)
        .shows(&["Everyday commands:", "`renew run`"]);
    let twice = "status --watch & until [ $(grep -c '^Last run' screen) -ge 2 ]; do sleep 0.2; done; kill $!; wait $!";
    sandbox.on_terminal((80, 24), twice, &[("SCREEN", "screen")]).expect(0).shows(&["\u{1b}[2J"]);
}

#[test]
fn each_cause_of_a_change_is_named_and_unrelated_commits_are_not() {
    let Some(sandbox) = web_running() else { return };
    let cause = sandbox.commit(&[("compose.yaml", &web("environment: [A=1, B]"))], "A setting");
    let tip = sandbox.commit(&[("README", "words")], "Only words");
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["why", "app"]).shows(&[
        "the tag moved in the registry",
        &format!("commit {} by Ada: A setting deployed with commit {}", &cause[..12], &tip[..12]),
    ]);
    let history = sandbox.renew(["history"]).shows(&["commit by Ada: A setting"]);
    assert!(!history.stdout.contains("Only words"), "{history}");

    fs::write(sandbox.host.join(".env"), "B=2\n").expect("a file");
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    let why = sandbox.renew(["why", "app"]).shows(&["the tag moved", ".env changed on this host"]);
    assert!(!why.stdout.contains("by Ada"), "{why}");
    sandbox.renew(["rollback", "app"]).expect(0);
    sandbox.renew(["why", "app"]).shows(&["by rollback: held"]);
}

#[test]
fn after_a_revert_why_no_longer_asks_for_a_fix() {
    let Some(sandbox) = web_running() else { return };
    for (more, code) in [("command: [sh, -c, exit 3]", 2), ("", 0)] {
        sandbox.commit(&[("compose.yaml", &web(more))], "Another web");
        sandbox.renew(["sync"]).expect(code);
        let why = sandbox.renew(["why", "app"]).shows(&["exited with code 3"]);
        assert_eq!(why.stdout.matches("`renew retry").count(), usize::from(code == 2), "{why}");
        assert!(!why.stdout.contains("`renew why"), "{why}");
    }
}
