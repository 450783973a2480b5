//! Written files in takeovers, waits, consents and removals, and the files that are no data.

use std::fs;

use serde_json::json;

use super::written::{
    FILES, MOUNTS, assert_host_has, assert_rows, on_host, pushed, running, saved, stack,
    stack_with, write,
};
use crate::change::asking::{closed_window, configure, events, push, web};
use crate::fixtures::shell;
use crate::support::Sandbox;

const SIDE: &str =
    "name: SANDBOX-side\nservices: {side: {image: 'IMAGES/web:1', network_mode: none}}";

/// A sandbox in which the stack was started by hand, and has written the row `a`.
fn started_by_hand() -> Option<Sandbox> {
    let sandbox = pushed()?;
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    write(&sandbox, "a");
    Some(sandbox)
}

#[track_caller]
fn assert_waits(sandbox: &Sandbox, path: &str) {
    sandbox.forget_reported();
    sandbox.renew(["sync"]).expect(1).logs(&[path, "renew accept app"]);
}

#[test]
fn a_takeover_keeps_them_and_restarts_nothing() {
    let Some(sandbox) = started_by_hand() else { return };
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    write(&sandbox, "b");
    fs::remove_dir_all(sandbox.state()).expect("to lose the state");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    assert_rows(&sandbox, "a b");
    assert!(saved(&sandbox, "README").is_empty());
}

#[test]
fn a_takeover_asks_if_git_has_changed_one_meanwhile() {
    for is_down in [false, true] {
        let Some(sandbox) = started_by_hand() else { return };
        if is_down {
            sandbox.heal_all();
            sandbox.compose(["down"]);
        }
        sandbox.commit(&[("acme.json", "{}")], "Another placeholder");
        assert_waits(&sandbox, "acme.json");
        assert_waits(&sandbox, "acme.json");
        assert_host_has(&sandbox, "a");
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.shell_in("web", "cat /acme.json"), "{}");
        assert_eq!(saved(&sandbox, "acme.json"), ["a"]);
    }
}

#[test]
fn a_stack_that_is_down_at_its_takeover_keeps_files_outside_its_folder() {
    let Some(sandbox) = pushed() else { return };
    let apart = format!("name: SANDBOX\n{}", stack_with("1", &MOUNTS.replace("./", "../")));
    sandbox.commit(&[("app/compose.yaml", &apart)], "A folder of its own");
    sandbox.config(json!([{ "name": "app", "compose_files": ["app/compose.yaml"] }]));
    sandbox.host_pull();
    shell(&sandbox, "cd SANDBOX; echo a >>acme.json; echo a >>data/db");
    sandbox.plan_then_sync(0);
    assert_rows(&sandbox, "a");
}

#[test]
fn the_daemon_keeps_such_files_too_if_its_checkout_is_behind() {
    let Some(sandbox) = pushed() else { return };
    let apart = format!("name: SANDBOX\n{}", stack_with("1", &MOUNTS.replace("./", "../")));
    sandbox.commit(&[("app/compose.yaml", &apart), ("a/compose.yaml", SIDE)], "Two folders");
    let service = |name| json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")] });
    sandbox.config(json!([service("a"), service("app")]));
    sandbox.amend_config(|config| {
        (config["workers"], config["run_on_start"]) = (json!(1), json!(true))
    });
    sandbox.host_pull();
    shell(&sandbox, "cd SANDBOX; echo a >>acme.json; echo a >>data/db");
    let head = sandbox.commit(&[("README", "Newer")], "One more");
    let _daemon = sandbox.start_renew(["run"]);
    sandbox.renew(["wait", "--commit", &head]).expect(0);
    assert_rows(&sandbox, "a");
}

#[test]
fn a_file_that_is_written_while_its_change_waits_is_not_taken_for_the_new_one() {
    let Some(sandbox) = pushed() else { return };
    sandbox.renew(["sync"]).expect(0);
    configure(&sandbox, json!({ "windows": [closed_window()] }));
    sandbox.commit(&[("acme.json", "{}"), ("data/db", "new\n")], "Other placeholders");
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "a");
    sandbox.renew(["sync"]).expect(0);
    configure(&sandbox, json!({}));
    assert_waits(&sandbox, "acme.json");

    let before = sandbox.ids();
    sandbox.commit(&[("acme.json", ""), ("data/db", "seed\n")], "Revert that");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    sandbox.only_changed(&before, &[]);
    assert_rows(&sandbox, "a");
}

#[test]
fn a_file_that_is_first_written_during_the_run_stays() {
    let Some(sandbox) = pushed() else { return };
    sandbox.renew(["sync"]).expect(0);
    configure(&sandbox, json!({ "pre_script": "pre.sh" }));
    sandbox.commit(&[("pre.sh", "#!/bin/sh\necho a >>data/db\n"), ("data/db", "new\n")], "Late");
    sandbox.renew(["sync"]);
    assert_eq!(on_host(&sandbox, "data/db"), "seed a");
    assert_waits(&sandbox, "data/db");
}

#[test]
fn a_commit_can_consent_once() {
    let Some(sandbox) = running() else { return };
    configure(&sandbox, json!({ "approval_by_commit": true }));
    sandbox.commit(&[("acme.json", "{}\n"), ("compose.yaml", &stack("bad"))], "A placeholder");
    assert_waits(&sandbox, "acme.json");
    let id = || {
        let status = sandbox.renew(["status", "--json"]).json();
        status["services"][0]["acceptance"]["id"].as_str().expect("an ID").to_owned()
    };
    let first = id();
    sandbox.renew(["status"]).shows(&[&format!("accepted: [{first}]")]);
    let told = Vec::from_iter(["failed", "refused"].iter().flat_map(|it| events(&sandbox, it)));
    assert!(told.iter().any(|event| event.to_string().contains(&first)), "{told:?}");
    let accepting = |id: &str, level| format!("x-renew: {{accepted: ['{id}']}}\n{}", stack(level));
    push(&sandbox, &accepting(&first, "bad"));
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert_eq!(saved(&sandbox, "acme.json"), ["a"]);

    write(&sandbox, "b");
    push(&sandbox, &accepting(&first, "2"));
    assert_waits(&sandbox, "acme.json");
    push(&sandbox, &accepting(&id(), "2"));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(saved(&sandbox, "acme.json"), ["a", "b"]);
    sandbox.settled();
}

#[test]
fn it_asks_also_if_files_restart_nothing() {
    let Some(sandbox) = running() else { return };
    configure(&sandbox, json!({ "files_action": "none" }));
    let before = sandbox.ids();
    sandbox.commit(&[("data/db", "new\n"), ("data/conf", "better\n")], "Another seed");
    assert_waits(&sandbox, "data/db");
    assert_waits(&sandbox, "data/db");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "b");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "data/db"), "new b");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_failed_version_does_not_keep_its_file_by_writing_to_it() {
    let Some(sandbox) = running() else { return };
    sandbox.commit(&[("data/conf", "bad\n")], "A bad setting");
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert_eq!(on_host(&sandbox, "data/conf"), "good");
    assert_eq!(saved(&sandbox, "data/conf"), ["bad more"]);
    assert_eq!(saved(&sandbox, "data/db"), ["seed"]);
    assert_rows(&sandbox, "a");
}

#[test]
fn a_later_rollback_keeps_what_was_written_to_the_newer_file() {
    let Some(sandbox) = running() else { return };
    sandbox.commit(&[("data/conf", "better\n"), ("compose.yaml", &stack("2"))], "A setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "echo mine >>/data/conf");
    sandbox.renew(["rollback", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=1"));
    sandbox.renew(["follow", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=2"));
    assert_eq!(on_host(&sandbox, "data/conf"), "better mine");
}

#[test]
fn a_commit_that_removes_them_leaves_them_to_the_host() {
    for level in ["2", "bad"] {
        let Some(sandbox) = running() else { return };
        sandbox.author(&format!("rm -q {}", FILES.join(" ")));
        push(&sandbox, &stack(level));
        fs::write(sandbox.host.join("README"), "An edit").expect("a file");
        sandbox.renew(["plan"]).shows(&["they stay on this host"]);
        sandbox.renew(["sync"]).expect(if level == "bad" { 2 } else { 0 });
        sandbox.renew(["sync"]);
        assert_rows(&sandbox, "a");
        assert_eq!(sandbox.git(&sandbox.host, &["ls-files", "acme.json", "data/db"]), "");
        assert_eq!(FILES.map(|path| saved(&sandbox, path)), [[""], ["seed"]], "no data is saved");
        let all = events(&sandbox, "changed");
        assert_eq!(all.iter().filter(|event| event["reason"] == "file_kept").count(), 1);

        sandbox.author("revert --no-edit HEAD");
        sandbox.author("push -q origin HEAD:main");
        sandbox.plan_then_sync(0);
        write(&sandbox, "b");
        sandbox.settled();
        assert_rows(&sandbox, "a b");
    }
}

#[test]
fn a_stack_that_is_turned_off_and_on_finds_them_again() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.config(json!([{ "discover": "apps/*", "on_removed": "down" }]));
    let own = format!("name: SANDBOX\n{}", stack("1"));
    let files =
        [("apps/x/acme.json", ""), ("apps/x/data/db", "seed\n"), ("apps/x/compose.yaml", &own)];
    sandbox.commit(&[&files[..], &[("apps/y/compose.yaml", SIDE)]].concat(), "Two stacks");
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "a");
    sandbox.author("mv apps/x apps/_x");
    sandbox.commit(&[], "Turn it off");
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.ids().contains_key("web"));
    sandbox.author("mv apps/_x apps/x");
    sandbox.commit(&[], "Turn it on");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    assert_eq!(sandbox.shell_in("web", "echo $(cat /acme.json /data/db)"), "a seed a");
}

#[test]
fn a_file_that_is_written_back_to_an_older_version_stays() {
    let Some(sandbox) = running() else { return };
    sandbox.commit(&[("data/conf", "better\n")], "A setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "echo good >/data/conf");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "data/conf"), "good");
}

#[test]
fn a_file_that_the_old_container_overwrites_as_it_stops_is_named_at_once() {
    let Some(sandbox) = pushed() else { return };
    let saving = "    network_mode: none
    healthcheck: {test: [NONE]}
    command: [sh, -c, 'trap \"echo mine >/data/conf; exit\" TERM; touch /ready; sleep 999 & wait']
    volumes: [./data:/data]
";
    push(&sandbox, &web("1", saving));
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "until [ -e /ready ]; do sleep 0.1; done");
    sandbox.commit(&[("data/conf", "better\n")], "A setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["wait"]).shows(&["keeps data/conf"]);
}

#[test]
fn they_outlast_their_mounts_but_not_a_read_only_one() {
    let Some(sandbox) = running() else { return };
    push(&sandbox, &stack_with("1", "./data:/data"));
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.settled();
    push(&sandbox, &stack("1"));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_rows(&sandbox, "a");

    push(&sandbox, &stack_with("1", "./acme.json:/acme.json:ro, ./data:/data"));
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(FILES.map(|path| on_host(&sandbox, path)), ["", "seed a"]);
    assert_eq!(saved(&sandbox, "acme.json"), ["a"]);
}

#[test]
fn a_mount_that_would_leave_one_behind_is_refused() {
    let Some(sandbox) = running() else { return };
    sandbox.author("mv acme.json moved.json");
    push(&sandbox, &stack_with("1", "./moved.json:/acme.json, ./data:/data"));
    for _ in 0..2 {
        sandbox.renew(["sync", "--json"]).expect(3).shows(&["mount_moved", "acme.json"]);
    }
    shell(&sandbox, "cat SANDBOX/acme.json >SANDBOX/moved.json");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "b");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "moved.json"), "a b");
}

#[test]
fn git_by_hand_on_the_host_loses_none() {
    let Some(sandbox) = running() else { return };
    sandbox.git(&sandbox.host, &["add", "-u"]);
    sandbox.renew(["sync"]).expect(0);
    assert_rows(&sandbox, "a");
    sandbox.git(&sandbox.host, &["commit", "-q", "-m", "Everything"]);
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "b");
    sandbox.settled();
    assert_rows(&sandbox, "a b");
}

#[test]
fn the_content_of_another_file_or_a_saved_one_is_data_too() {
    let Some(sandbox) = running() else { return };
    sandbox.shell_in("web", "cat /data/conf >/acme.json");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "acme.json"), "good");

    sandbox.commit(&[("data/db", "new\n")], "Another seed");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "printf 'seed\\na\\n' >/data/db");
    sandbox.settled();
    assert_eq!(on_host(&sandbox, "data/db"), "seed a");
}

#[test]
fn the_daemon_keeps_them_too() {
    let Some(sandbox) = running() else { return };
    sandbox
        .commit(&[("side/compose.yaml", SIDE)], "A second service, so that runs share their looks");
    let service =
        |name, file| json!({ "name": name, "compose_files": [file], "schedule": "@every 1s" });
    sandbox.config(json!([service("app", "compose.yaml"), service("side", "side/compose.yaml")]));
    let daemon = sandbox.start_renew(["run"]);
    for (level, row, rows) in [("2", "b", "a b"), ("3", "c", "a b c")] {
        push(&sandbox, &stack(level));
        let head = sandbox.git(&sandbox.root().join("author"), &["rev-parse", "HEAD"]);
        sandbox.renew(["wait", "--commit", &head]).expect(0).shows(&["keeps acme.json, data/db"]);
        write(&sandbox, row);
        assert_rows(&sandbox, rows);
    }
    drop(daemon);
    assert!(saved(&sandbox, "README").is_empty());
}

#[test]
fn a_large_file_is_not_read_by_every_run() {
    let Some(sandbox) = pushed() else { return };
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("web", "yes | head -c 2000000 >>/acme.json");
    sandbox.renew(["sync"]).expect(0);
    let calls = sandbox.records_git_calls();
    sandbox.renew(["sync"]).expect(0);
    let calls = fs::read_to_string(calls).expect("the calls");
    assert!(calls.contains("diff-index"), "{calls}");
    assert!(!calls.contains("hash-object") && !calls.contains("--porcelain"), "{calls}");
    assert_eq!(sandbox.host.join("acme.json").metadata().expect("the file").len(), 2_000_000);
}

#[test]
fn what_is_missing_torn_or_pulled_by_hand_is_reset() {
    let Some(sandbox) = running() else { return };
    shell(&sandbox, "cd SANDBOX; rm data/conf; : >data/db");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(["data/conf", "data/db"].map(|path| on_host(&sandbox, path)), ["good", "seed"]);

    sandbox.commit(&[("data/conf", "withdrawn\n")], "A mistake");
    sandbox.host_pull();
    sandbox.author("reset -q --hard HEAD^");
    sandbox.author("push -q --force origin HEAD:main");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(["data/conf", "acme.json"].map(|path| on_host(&sandbox, path)), ["good", "a"]);
}

#[test]
fn what_compose_or_renew_reads_is_no_data() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let more = "    env_file: web.env\n";
    let own = format!("name: SANDBOX\n{}{more}", stack_with("1", ".:/app"));
    let inputs = [
        ("app/compose.yaml", &*own),
        ("app/.env", "A=1\n"),
        ("app/web.env", "B=1\n"),
        ("app/pre.sh", "#!/bin/sh\n"),
        ("app/.gitattributes", "# None\n"),
    ];
    sandbox.commit(&[&inputs[..], &[("app/db", "")]].concat(), "A stack that mounts its folder");
    let service =
        json!({ "name": "app", "compose_files": ["app/compose.yaml"], "pre_script": "app/pre.sh" });
    sandbox.config(json!([service]));
    sandbox.renew(["sync"]).expect(0);
    for has_cache in [true, false] {
        sandbox.shell_in("web", "cd /app; for f in * .env .gitattributes; do echo '#x' >>$f; done");
        if !has_cache {
            fs::remove_dir_all(sandbox.state().join("cache")).expect("to lose the cache");
        }
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.git(&sandbox.host, &["diff", "--name-only", "HEAD"]), "app/db");
    }
}

#[test]
fn a_mount_that_is_read_only_or_has_the_whole_tree_makes_no_data() {
    for mounts in ["./data:/data:ro", "./data:/data:ro, .:/tree", "./data:/data:ro, ..:/above"] {
        let Some(sandbox) = pushed() else { return };
        push(&sandbox, &stack_with("1", mounts));
        sandbox.renew(["accept", "app"]);
        sandbox.renew(["sync"]).expect(0);
        shell(&sandbox, "echo edit >>SANDBOX/data/db");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(on_host(&sandbox, "data/db"), "seed", "{mounts}");
        assert_eq!(saved(&sandbox, "data/db"), ["seed edit"]);
    }
}

#[test]
fn a_mount_that_a_hotfix_has_added_keeps_its_files() {
    for syncs_in_pause in [true, false] {
        let Some(sandbox) = pushed() else { return };
        sandbox.draft("motd", "hello\n");
        push(&sandbox, &stack_with("1", ""));
        sandbox.renew(["sync"]).expect(0);
        sandbox.renew(["pause", "app"]).expect(0);
        let hotfix = stack_with("1", &format!("{MOUNTS}, ./motd:/motd:ro"));
        fs::write(sandbox.host.join("compose.yaml"), sandbox.fill(&hotfix)).expect("a file");
        sandbox.compose(["up", "-d"]);
        if syncs_in_pause {
            sandbox.commit(&[("motd", "later\n")], "Another text");
            sandbox.renew(["sync"]).expect(0);
            assert_eq!(on_host(&sandbox, "motd"), "hello");
        }
        write(&sandbox, "a");
        if syncs_in_pause {
            sandbox.renew(["sync"]).expect(0);
            assert_rows(&sandbox, "a");
        }
        push(&sandbox, &hotfix);
        sandbox.renew(["resume", "app"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert_rows(&sandbox, "a");
    }
}
