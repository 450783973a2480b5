//! No false alarm, and advice that fits the cause.

use std::fs;

use serde_json::json;

use crate::change::asking::{events, push, running, web};
use crate::fixtures::shell;
use crate::support::{Front, Sandbox, Turn, text, wait_for};

const QUICK: &str = "    network_mode: none\n    stop_grace_period: 0s\n    restart: always\n";

fn quick(tag: &str, more: &str) -> String {
    web(tag, &format!("{QUICK}{more}"))
}

fn on_web(sandbox: &Sandbox, verb: &str) {
    sandbox.docker([verb, &sandbox.fill("SANDBOX-web-1")]);
}

/// The title, the message and the advice of the last event of a type.
fn last(sandbox: &Sandbox, name: &str) -> String {
    let event = events(sandbox, name).pop().expect("an event");
    ["title", "msg", "resolution"].map(|key| event[key].as_str().unwrap_or_default()).join(" | ")
}

#[track_caller]
fn has_all(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {text}");
}

#[test]
fn a_container_that_was_frozen_is_healthy_until_a_check_fails() {
    let check = "    healthcheck: {test: '[ ! -e /sick ]', interval: 15s, retries: 1}\n";
    let settings = json!({ "recreate_on": ["image", "config", "unhealthy"] });
    let Some(sandbox) = running(settings, &quick("1", check)) else { return };
    let before = sandbox.ids();
    // Each freeze puts the next check off by a whole interval.
    for command in [["wait", "--timeout=0s"], ["status", "--check"], ["sync", "--json"]] {
        on_web(&sandbox, "pause");
        on_web(&sandbox, "unpause");
        let output = sandbox.renew(command).expect(0);
        assert!(!output.stdout.contains("unhealthy"), "{output}");
    }
    assert_eq!(sandbox.ids(), before);

    sandbox.docker(["exec", &sandbox.fill("SANDBOX-web-1"), "sh", "-c", ": >/sick"]);
    wait_for("a failed check", 120, || {
        (sandbox.renew(["wait", "--timeout=0s"]).code == 2).then_some(())
    });
}

#[test]
fn a_sleeping_container_works_and_a_mounted_database_is_not_lost() {
    let more = "    labels: [sablier.enable=true]\n    volumes: ['../app.db:/app.db']\n";
    let Some(sandbox) = running(json!({}), &quick("1", "")) else { return };
    sandbox.write("app.db", "SQLite format 3\0 and rows");
    push(&sandbox, &quick("1", more));
    sandbox.renew(["sync"]).expect(0);
    let doctor = sandbox.renew(["doctor"]);
    assert!(!doctor.stdout.contains("outside every mount"), "{doctor}");

    sandbox.heal_all();
    on_web(&sandbox, "stop");
    sandbox.commit(&[("README.md", "news")], "Say more");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["wait", "--timeout", "0s"]).expect(0);
}

#[test]
fn a_job_of_compose_is_not_dropped_in_silence_and_is_no_orphan() {
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &quick("1", "")) else { return };
    let jobs = "jobs:\n  dump: {image: 'IMAGES/web:1', triggers: {manual: true}}\n";
    push(&sandbox, &(quick("1", "") + jobs));
    let synced = sandbox.renew(["sync", "--json"]).shows(&["jobs"]);
    if synced.code != 0 {
        // A compose before 5.6 rejects the key, which is not silent either.
        synced.shows(&["compose_config"]);
        return;
    }
    sandbox.renew(["status"]).shows(&["neither runs nor schedules", "dump"]);
    let labels =
        ["project=SANDBOX", "service=dump", "oneoff=False", "container-number=1", "config-hash=0"];
    let labels = labels.map(|it| format!("--label com.docker.compose.{it}")).join(" ");
    shell(&sandbox, &sandbox.fill(&format!("docker run -d --network none {labels} IMAGES/web:1")));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.ids(), before);
    assert!(before.contains_key("dump"));
}

#[test]
fn a_fix_is_one_notice_for_a_person_and_two_for_a_program() {
    let Some(sandbox) = running(json!({}), &quick("1", "")) else { return };
    let ok = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let fronts = [(); 4].map(|()| Front::tcp("", move |_, _| Turn::Answer(ok.to_owned())));
    let [phone, program, template, alarms] =
        fronts.each_ref().map(|it| format!("http://{}/t", it.address));
    sandbox.amend_config(|config| {
        config["notify"] = json!([
            { "kind": "ntfy", "url": phone },
            { "kind": "json", "url": program },
            { "kind": "ntfy", "url": template, "template": "{event}" },
            { "kind": "ntfy", "url": alarms, "on": ["failed", "recovered"] },
        ]);
    });
    push(&sandbox, &quick("2", "    command: [sh, -c, 'exit 1']\n"));
    sandbox.renew(["sync"]).expect(2);
    push(&sandbox, &quick("3", ""));
    sandbox.renew(["sync"]).expect(0);
    has_all(&last(&sandbox, "changed"), &["that ends the problem of web"]);
    // A later notice shows that all before it have arrived.
    push(&sandbox, &quick("2", "    command: [sh, -c, 'exit 2']\n"));
    sandbox.renew(["sync"]).expect(2);
    let counts = || fronts.each_ref().map(|front| front.asked().len());
    wait_for("all notices", 60, || (counts()[1..] == [4, 4, 3] && counts()[0] >= 3).then_some(()));
    assert_eq!(counts()[0], 3);
}

#[test]
fn a_missing_program_and_a_lack_of_memory_are_called_so() {
    let settings = json!({ "verify": { "timeout": "5s" } });
    let Some(sandbox) = running(settings, &quick("1", "")) else { return };
    for test in ["[CMD, curl]", "'curl || exit 1'"] {
        push(
            &sandbox,
            &quick("2", &format!("    healthcheck: {{test: {test}, interval: 1s, retries: 1}}\n")),
        );
        sandbox.renew(["sync"]).expect(2);
        let told = last(&sandbox, "rolled_back");
        assert!(
            told.contains("a program that the image lacks") && !told.contains("raise"),
            "{told}"
        );
    }
    let hog = "    mem_limit: 8m\n    memswap_limit: 8m\n    command: [sh, -c, 'a=a; while :; do a=$$a$$a; done']\n";
    push(&sandbox, &quick("3", hog));
    sandbox.renew(["sync"]).expect(2);
    has_all(&last(&sandbox, "rolled_back"), &["ran out of memory"]);
    sandbox.renew(["why", "app"]).shows(&["memory"]);
}

#[test]
fn a_leftover_build_is_pulled_and_a_written_build_gives_the_advice_to_remove_it() {
    let Some(sandbox) = running(json!({}), &quick("latest", "")) else { return };
    push(&sandbox, &quick("latest", "    build: .\n"));
    let old = sandbox.version("web");
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    assert_ne!(sandbox.version("web"), old);

    sandbox.amend_config(|config| config["services"][0]["build"] = true.into());
    push(&sandbox, &quick("2", "    build: .\n"));
    sandbox.renew(["sync", "--json"]).shows(&["remove `build:`; else commit the sources"]);
}

#[test]
fn a_change_by_hand_that_is_undone_is_called_so() {
    let Some(sandbox) = running(json!({}), &quick("1", "")) else { return };
    for hotfix in [quick("1", "    environment: {A: b}\n"), quick("2", "")] {
        fs::write(sandbox.host.join("compose.yaml"), sandbox.fill(&hotfix)).expect("a file");
        let (folder, compose) = (sandbox.host.display(), sandbox.real_compose());
        shell(
            &sandbox,
            &sandbox.fill(&format!("cd {folder}; {} -p SANDBOX up -d", compose.display())),
        );
        sandbox.renew(["sync"]).expect(0);
        let told = last(&sandbox, "changed");
        has_all(
            &told,
            &["undone a change by hand to web", "`renew pause app`", "refs/renew/saved"],
        );
    }
}

#[test]
fn a_new_a_scaled_and_a_refused_compose_service_are_called_so() {
    let stack = |volume: &str, more: &str| {
        quick("1", &format!("    volumes: ['{volume}:/data']\n{more}volumes: {{{volume}: {{}}}}\n"))
    };
    let Some(sandbox) = running(json!({}), &stack("old", "")) else { return };
    has_all(&last(&sandbox, "changed"), &["web is new, and was started"]);
    for (replicas, words) in [(2, "started"), (1, "web was scaled down")] {
        push(&sandbox, &stack("old", &format!("    scale: {replicas}\n")));
        sandbox.renew(["sync"]).expect(0);
        has_all(&last(&sandbox, "changed"), &[words]);
    }
    push(&sandbox, &stack("new", ""));
    sandbox.renew(["sync"]).expect(3);
    let told = last(&sandbox, "refused");
    has_all(&told, &["would start it without its data", "`renew accept app`"]);
    assert!(!told.contains("wanted"), "{told}");

    // A run that is killed has used the consent, which is not asked for again.
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.kill_before_up(["sync"]);
    let status = sandbox.renew(["status"]);
    assert!(!status.stdout.contains("renew accept"), "{status}");
    assert_eq!(text(&sandbox.renew(["sync", "--json"]).json(), "/services/0/result"), "changed");
}
