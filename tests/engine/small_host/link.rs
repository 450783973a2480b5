//! A link to the remote that is metered, slow or unreliable.

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use serde_json::json;

use crate::fixtures::{THREE, shell, three_running};
use crate::support::{Front, GitServer, Link, Quality, Sandbox, Turn, wait_for};

/// Git passes data on in pieces of 64 kB, so one arrives every second.
const SLOW: Quality = Quality::Slow(64_000);

/// A running stack that follows its remote through a link.
fn linked() -> Option<(Sandbox, GitServer, Arc<Link>)> {
    let sandbox = three_running()?;
    let server = GitServer::start(&sandbox);
    let link = server.link(&sandbox);
    Some((sandbox, server, link))
}

/// Pushes `web:2` with eight megabytes that no compression shrinks.
fn push_large(sandbox: &Sandbox) {
    sandbox.publish("web:2");
    shell(sandbox, "head -c 8000000 /dev/urandom >author/large");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "A large commit");
}

fn packs(sandbox: &Sandbox) -> String {
    shell(sandbox, "ls -A SANDBOX/.git/objects/pack").stdout
}

fn wait_for_download(sandbox: &Sandbox) {
    wait_for("the download", 120, || packs(sandbox).contains("tmp_pack").then_some(()));
}

#[test]
fn a_poll_does_not_pay_for_pull_requests_and_tags() {
    let Some((sandbox, _server, link)) = linked() else { return };
    sandbox.add_pull_requests_and_tags(3000);
    sandbox.settled();
    assert!((1..2000).contains(&link.take_bytes()));
    sandbox.commit(&[("README", "Other words.")], "Explain");
    sandbox.renew(["sync"]).expect(0);
    assert!(link.take_bytes() < 5000, "nor does a fetch");
}

#[test]
fn a_sync_heals_during_a_slow_download_and_then_deploys_it() {
    let Some((sandbox, _server, link)) = linked() else { return };
    sandbox.amend_config(|config| config["defaults"]["timeouts"] = json!({ "git": "8s" }));
    push_large(&sandbox);
    link.set(SLOW);
    shell(&sandbox, "docker rm -f SANDBOX-db-1");
    let (sync, began) = (sandbox.start_renew(["sync"]), Instant::now());
    sync.wait_for_log("waiting for the download");
    sandbox.runs(&["cache", "db", "web"]);

    // The next run of cron neither waits nor downloads.
    shell(&sandbox, "docker rm -f SANDBOX-cache-1");
    let next = sandbox.renew(["sync", "--json"]).expect(0).shows(&["downloading"]);
    assert_eq!(next.json()["services"][0]["result"], "changed");
    assert_eq!(packs(&sandbox).matches("tmp_pack").count(), 1);
    sandbox.renew(["status", "--check"]).expect(0).shows(&["(downloading)"]);

    wait_for("more than timeouts.git", 60, || (began.elapsed().as_secs() > 12).then_some(()));
    link.set(Quality::Good);
    sync.finish().expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
    sandbox.settled();
}

#[test]
fn a_daemon_heals_during_a_slow_download_and_needs_no_tick_to_deploy_it() {
    let Some((sandbox, _server, link)) = linked() else { return };
    sandbox.amend_config(|config| {
        config["defaults"]["timeouts"] = json!({ "git": "8s" });
        config["defaults"]["schedule"] = json!("@yearly");
        config["run_on_start"] = true.into();
    });
    push_large(&sandbox);
    link.set(SLOW);
    let first = sandbox.start_renew(["run"]);
    wait_for_download(&sandbox);
    first.kill_alone();

    let daemon = sandbox.start_renew(["run"]);
    daemon.wait_for_log("ended a git process");
    sandbox.wait_for_runs(1);
    shell(&sandbox, "docker rm -f SANDBOX-db-1");
    sandbox.come_up(&["cache", "db", "web"]);
    assert!(sandbox.version("web").starts_with("web:1 "));
    link.set(Quality::Good);
    sandbox.comes_up_as("web", "web:2");
    daemon.terminate();
    daemon.finish().expect(0);
    assert!(!packs(&sandbox).contains("tmp_"), "{}", packs(&sandbox));
}

#[test]
fn a_download_that_stalls_ends_at_the_timeout() {
    let Some((sandbox, _server, link)) = linked() else { return };
    sandbox.amend_config(|config| config["defaults"]["timeouts"] = json!({ "git": "8s" }));
    push_large(&sandbox);
    link.set(SLOW);
    let sync = sandbox.start_renew(["sync", "--json"]);
    wait_for_download(&sandbox);
    link.set(Quality::Slow(1));
    sync.finish().expect(1).shows(&["git_timeout"]);
    assert!(!packs(&sandbox).contains("tmp_"), "{}", packs(&sandbox));
}

#[test]
fn a_download_that_keeps_breaking_leaves_nothing_and_backs_off() {
    let Some((sandbox, _server, link)) = linked() else { return };
    let before = packs(&sandbox);
    shell(&sandbox, "touch -d yesterday SANDBOX/.git/objects/pack/tmp_pack_earlier");
    push_large(&sandbox);
    link.set(Quality::BreaksAfter(500_000));
    let downloads = |args: &[&str]| {
        crate::support::run(sandbox.renew_command(args, &[])).expect(1);
        assert_eq!(packs(&sandbox), before);
        link.take_bytes() > 400_000
    };
    assert_eq!([(); 3].map(|()| downloads(&["sync"])), [true, true, false]);
    assert!(downloads(&["sync", "--now"]), "a person does not wait");
    assert!(!downloads(&["sync"]));
    link.set(Quality::Good);
    sandbox.commit(&[("README", "Other words.")], "Explain");
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.state().join("failed-download.json").exists());
}

#[test]
fn people_hear_of_the_second_missed_poll_and_programs_of_each() {
    let Some((sandbox, _server, link)) = linked() else { return };
    let ok = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let [people, program] =
        [(); 2].map(|()| Front::tcp("", move |_, _| Turn::Answer(ok.to_owned())));
    sandbox.amend_config(|config| {
        let receiver = |kind, front: &Front| {
            let url = format!("http://{}/topic", front.address);
            json!({ "kind": kind, "url": url, "on": ["failed", "recovered"] })
        };
        config["notify"] = json!([receiver("ntfy", &people), receiver("json", &program)]);
    });
    let poll = |quality, notices: [usize; 2]| {
        link.set(quality);
        sandbox.renew(["sync"]);
        let counts = || [&people, &program].map(|front| front.asked().len());
        wait_for(&format!("{notices:?} notices"), 60, || (counts() == notices).then_some(()));
    };
    let down = Quality::BreaksAfter(0);
    poll(down, [0, 1]);
    poll(Quality::Good, [0, 2]);
    poll(down, [0, 3]);
    poll(down, [1, 3]);
    poll(down, [1, 3]);
    poll(Quality::Good, [2, 4]);
    let events = fs::read_to_string(sandbox.state().join("events.jsonl")).expect("events");
    assert_eq!(events.matches(r#""event":"failed""#).count(), 2);
}

#[test]
fn many_packs_are_merged_and_no_object_is_lost() {
    let Some(sandbox) = three_running() else { return };
    // Each object has a pack of its own, and no reference.
    let script = "cd SANDBOX; for n in $(seq 55); do
        id=$(echo $n | git hash-object -w --stdin); echo $id | tee -a ../ids |
        git pack-objects -q .git/objects/pack/pack >/dev/null; done; git prune-packed";
    shell(&sandbox, script);
    sandbox.commit(&[("README", "Other words.")], "Explain");
    sandbox.renew(["sync"]).expect(0);
    assert!(packs(&sandbox).matches(".pack").count() < 5, "{}", packs(&sandbox));
    shell(&sandbox, "cd SANDBOX; xargs -n1 git cat-file -e <../ids; git fsck --no-dangling");
    sandbox.settled();
}
