//! The title and the text of a notice, as a phone shows them.

use std::fs;

use serde_json::{Value, json};

use crate::change::asking::{asked, configure, events, push, running, web};
use crate::folders::repository::discovering;
use crate::support::{Sandbox, needs, text, wait_for};

/// More of a [`web`] that writes a row, and fails as version 3.
const APP: &str = "    restart: always\n    stop_grace_period: 0s\n    volumes: ['data:/data']\n    \
    command: [sh, -c, 'echo row >>/data/rows; case $$(cat /VERSION) in *web:3*) \
    echo KeyError: price; exit 1; esac; sleep 999']\n    healthcheck: {test: [NONE]}\n";
const VOLUMES: &str = "volumes: {data: {}}\n";

fn app(tag: &str, more: &str) -> String {
    web(tag, &format!("{APP}{more}{VOLUMES}"))
}

fn listen(sandbox: &Sandbox) {
    let receiver = json!({ "kind": "gotify", "command": ["tee", "-a", "notices"] });
    sandbox.amend_config(|config| config["notify"] = json!([receiver]));
}

/// Checks the titles since the last call, and returns the text of the first.
#[track_caller]
fn expect(sandbox: &Sandbox, titles: &[&str]) -> String {
    let all = wait_for(&format!("{titles:?}"), 60, || {
        let file = fs::read_to_string(sandbox.root().join("notices")).unwrap_or_default();
        let all = serde_json::Deserializer::from_str(&file).into_iter::<Value>().flatten();
        Some(Vec::from_iter(all)).filter(|all| all.len() >= titles.len())
    });
    sandbox.write("notices", "");
    let without_host = |it| text(it, "/title").split_once(": ").expect("a host").1;
    assert_eq!(Vec::from_iter(all.iter().map(without_host)), titles, "{all:#?}");
    text(&all[0], "/message").to_owned()
}

#[track_caller]
fn deploy(sandbox: &Sandbox, stack: &str, code: i32, titles: &[&str]) -> String {
    push(sandbox, stack);
    sandbox.renew(["sync"]).expect(code);
    expect(sandbox, titles)
}

#[test]
fn a_title_says_what_happened_and_the_error_comes_before_one_next_step() {
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &app("1", "")) else { return };
    listen(&sandbox);
    deploy(&sandbox, &app("1.1", ""), 0, &["app updated to 1.1"]);
    deploy(&sandbox, &app("1.1", "    environment: {A: b}\n"), 0, &["app reconfigured"]);

    let failed = deploy(
        &sandbox,
        &app("3", ""),
        2,
        &["app rolled back with its data, the old version serves"],
    );
    let (error, advice) = failed.split_once("What to do:").expect("advice");
    assert!(error.contains("KeyError: price") && !error.contains("`renew "), "{failed}");
    assert!(advice.lines().next().is_some_and(|it| it.matches("`renew ").count() <= 1), "{failed}");
    deploy(&sandbox, &app("2", ""), 0, &["app updated to 2", "app recovered"]);

    sandbox.remove_by_force("SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(0);
    expect(&sandbox, &["app healed web"]);

    deploy(&sandbox, &app("2", "    scale: 0\n"), 0, &["app removed web"]);
    let back = deploy(&sandbox, &app("2", ""), 0, &["app started web"]);
    assert!(back.contains("Commit: ") && !back.contains("healed"), "{back}");
    sandbox.renew(["history", "app"]).shows(&["web: had no container"]);
}

#[test]
fn a_rollback_with_data_names_one_copy_and_the_way_on() {
    if !needs::root() {
        return;
    }
    let Some(sandbox) = running(json!({ "snapshot": ["data"] }), &app("1", "")) else { return };
    listen(&sandbox);
    let failed = deploy(
        &sandbox,
        &app("3", ""),
        2,
        &["app rolled back with its data, the old version serves"],
    );
    let without_paths = failed.replace(&*sandbox.root().to_string_lossy(), "");
    assert!(without_paths.len() < 730 && !failed.contains(".renew-data"), "{failed}");
    deploy(&sandbox, &app("2", ""), 0, &["app updated to 2", "app recovered"]);

    let typed = sandbox.renew(["rollback", "app", "--with-data"]).expect(0).stdout;
    let about_data = typed.lines().find(|it| it.contains("set aside")).expect("a line");
    assert!(about_data.len() < 200 && !about_data.contains('`'), "{typed}");
    let held = expect(&sandbox, &["app rolled back by hand to 1, with its data"]);
    assert!(
        held.contains("push a fix, and then run `renew") && held.contains("follow app "),
        "{held}"
    );

    // The time in the name of the folder names the copy too.
    let why = sandbox.renew(["why", "app"]).stdout;
    let folder = why.split_whitespace().rfind(|it| it.contains("_data.2")).expect("a folder");
    let (_, stamp) = folder.rsplit_once("_data.").expect("a time");
    sandbox.renew(["discard", "app", "--copy", stamp]).expect(0);
    assert!(!fs::exists(folder).expect("an answer"));
}

#[test]
fn only_what_works_again_has_recovered() {
    let Some(sandbox) = running(json!({}), &app("1", "")) else { return };
    listen(&sandbox);
    deploy(&sandbox, &app("3", ""), 2, &["app rolled back with its data, the old version serves"]);
    configure(&sandbox, json!({ "approval": "major" }));
    listen(&sandbox);
    push(&sandbox, &app("2", ""));
    asked(&sandbox);
    let ended = expect(&sandbox, &["app has a change that waits", "app needs approval"]);
    assert!(!ended.contains("recovered"), "{ended}");

    sandbox.amend_config(|config| config["services"][0]["approval"] = json!("never"));
    let stopped = app("1", "    scale: 0\n");
    deploy(&sandbox, &stopped, 0, &["app removed web"]);
    deploy(&sandbox, &app("3", "    environment: {A: b}\n"), 2, &["app rolled back, and is down"]);
    deploy(&sandbox, &stopped, 0, &["app no longer runs what failed"]);
}

#[test]
fn a_compose_service_that_is_given_up_has_not_recovered() {
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &app("1", "")) else { return };
    listen(&sandbox);
    let with_job = |keys: &str| app("1", &format!("  job: {{restart: always, {keys}}}\n"));
    let sync = |stack: &str| {
        push(&sandbox, stack);
        sandbox.renew(["sync"]);
        events(&sandbox, "recovered").pop().map(|last| text(&last, "/msg").to_owned())
    };
    // The message of a failed pull begins with the image, and no container has failed.
    let unknown = "image: 'IMAGES/web:404'";
    let crashing = "image: 'IMAGES/web:1', command: ['false']";
    for (failing, next, ending) in [
        (unknown, with_job("image: 'IMAGES/web:1', scale: 0"), "no longer runs what failed"),
        (crashing, with_job("image: 'IMAGES/web:1'"), "recovered"),
        (unknown, app("1", ""), "no longer runs what failed"),
    ] {
        sync(&with_job(failing));
        let said = sync(&next).expect("an end");
        assert!(said.starts_with(ending), "{failing}, then {next}: {said}");
    }
}

#[test]
fn a_new_stack_is_started_by_its_commit_and_removed_with_it() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return };
    sandbox.push_stacks(&[("blog", "")]);
    sandbox.renew(["sync"]).expect(0);
    listen(&sandbox);
    let links = web("1", "    environment: {TOKEN: '${TOKEN}'}\n");
    let files = [("apps/links/compose.yaml", &*links), ("apps/links/.env.sops", "TOKEN=ENC[]\n")];
    sandbox.commit(&files, "Add links");
    sandbox.renew(["sync"]).expect(3);
    let hint = "apps/links/.env.sops stands for `.env` only if encrypted_env names it";
    let refused = expect(&sandbox, &["links refused"]);
    assert!(refused.contains(hint) && !refused.contains("is down"), "{refused}");
    let status = sandbox.renew(["status"]).stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(status.contains(hint), "{status}");

    sandbox.renew(["accept", "links"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let started = expect(&sandbox, &["links started", "links no longer refused"]);
    assert!(started.contains("Add links") && !started.contains("Cause:"), "{started}");
    let ended = events(&sandbox, "recovered").remove(0);
    assert!(!text(&ended, "/msg").contains(hint), "{ended}");

    sandbox.push_after("rm -r apps/links");
    sandbox.renew(["sync"]).expect(0);
    let removed = expect(&sandbox, &["links removed"]);
    assert!(removed.contains("its volumes and data stay"), "{removed}");
}

#[test]
fn a_notice_names_the_new_compose_service_that_the_old_version_lacks() {
    let Some(sandbox) = running(json!({}), &app("1", "")) else { return };
    listen(&sandbox);
    push(
        &sandbox,
        &app("1", "  db: {image: 'IMAGES/web:1', command: /no-such, restart: always}\n"),
    );
    sandbox.renew(["sync"]).expect(2);
    let told = ["failed", "rolled_back"].map(|name| events(&sandbox, name)).concat();
    assert_eq!(told[0]["runs_now"], "The old version serves, without db.");
}

#[test]
fn a_failed_tag_is_waited_for_and_an_image_that_stays_is_no_change() {
    let stack = |level: &str, db: &str| {
        let command = "cp -n /VERSION /data/; cmp /VERSION /data/VERSION && sleep 999";
        let more = format!(
            "    restart: always\n    stop_grace_period: 0s\n    volumes: ['data:/data']\n    \
             command: [sh, -c, '{command}']\n    environment: {{LEVEL: {level}}}\n  \
             db:\n    image: IMAGES/web:{db}\n{VOLUMES}"
        );
        web("latest", &more)
    };
    let Some(sandbox) = running(json!({ "verify": { "soak": "2s" } }), &stack("a", "1")) else {
        return;
    };
    listen(&sandbox);
    deploy(&sandbox, &stack("a", "1.1"), 0, &["app updated db to 1.1"]);

    sandbox.publish_version("web:latest", "1.5");
    sandbox.renew(["sync"]).expect(2);
    let failed = expect(&sandbox, &["app rolled back, the old version serves"]);
    assert!(failed.contains("wait for the next image") && !failed.contains("push a"), "{failed}");

    let rotated = deploy(&sandbox, &stack("b", "1.1"), 2, &["app reconfigured"]);
    assert!(rotated.contains("with other settings") && !rotated.contains("1.5"), "{rotated}");
    sandbox.renew(["status"]).shows(&["or pin a good version"]);
}
