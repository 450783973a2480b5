//! Tags, files and commands by hand while a change waits. `crossings` has the combinations.

use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use super::asking::{
    CHOOSY, asked, closed_window, configure, events, has_waiting_image, push, running, tagged, web,
};
use crate::fixtures::shell;
use crate::support::{Sandbox, wait_for};

#[test]
fn a_moved_tag_waits_alone_and_can_be_declined() {
    let stack = |level: &str, more: &str| {
        let environment = format!("    environment: [LEVEL={level}]\n");
        let client =
            format!("  client:\n    image: IMAGES/web:1\n    depends_on: [web]\n{environment}");
        web("latest", &format!("{CHOOSY}{environment}{more}{client}"))
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "")) else { return };
    let old = tagged(&sandbox);
    sandbox.publish_version("web:latest", "2.0");
    asked(&sandbox);
    assert!(has_waiting_image(&sandbox));

    push(&sandbox, &stack("2", ""));
    sandbox.plan_then_sync(0).result("app", "deferred");
    assert!(sandbox.has_env("web", "LEVEL=2") && sandbox.has_env("client", "LEVEL=2"));
    push(&sandbox, &stack("bad", ""));
    sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    assert!(sandbox.has_env("web", "LEVEL=2"));
    push(&sandbox, &stack("2", "").replace("web:1\n", "web:1.1\n"));
    asked(&sandbox);
    assert!(sandbox.version("client").starts_with("web:1 "), "a tied image waits");

    push(&sandbox, &stack("2", "    pull_policy: missing\n").replace("web:1\n", "web:1.1\n"));
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!([sandbox.version("web"), tagged(&sandbox)], [&*old; 2]);
    assert!(!has_waiting_image(&sandbox));
    sandbox.settled();
}

#[test]
fn the_question_waits_for_the_pull_and_a_lost_image_comes_back_by_its_digest() {
    let Some(sandbox) = running(json!({}), &web("latest", "    volumes: [./data:/data]\n")) else {
        return;
    };
    configure(&sandbox, json!({"approval": "major", "windows": closed_window()}));
    sandbox.publish_version("web:latest", "1.5");
    let deferred = sandbox.renew(["sync", "--json"]).expect(0).shows(&["deferred"]);
    assert!(!deferred.stdout.contains("needs_approval"), "{deferred}");
    configure(&sandbox, json!({"approval": "major"}));
    sandbox.renew(["sync"]).expect(0).shows(&["changed"]);

    let old = sandbox.version("web");
    sandbox.publish_version("web:latest", "2.0");
    shell(
        &sandbox,
        "docker rm -f SANDBOX-web-1; docker rmi -f $(docker images -q IMAGES/web:latest)",
    );
    sandbox.renew(["sync"]).expect(0).shows(&["app: deferred"]);
    sandbox.renew(["status"]).shows(&["renew approve app"]);
    assert_eq!([sandbox.version("web"), tagged(&sandbox)], [&*old; 2]);
}

#[test]
fn a_hotfix_works_beside_a_major_that_a_neighbour_has_checked_out() {
    let stack = |db: &str, other: &str| {
        let db = format!("  db: {{image: 'IMAGES/web:{db}', environment: [MAJOR={db}]}}\n");
        let other = format!("  other: {{image: 'IMAGES/web:1', environment: [A={other}]}}\n");
        web("1", &format!("    environment: [LEVEL=info]\n    depends_on: [db]\n{db}{other}"))
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "1")) else { return };
    push(&sandbox, &stack("2", "1"));
    asked(&sandbox);
    assert!(!sandbox.status_warnings().contains("starts_by_hand"));
    push(&sandbox, &stack("2", "2"));
    asked(&sandbox);
    asked(&sandbox);
    assert!(sandbox.status_warnings().contains(&sandbox.fill("db as IMAGES/web:2")));
    assert_eq!(count_events(&sandbox, "deferred", "would start"), 1);

    let before = sandbox.ids();
    sandbox.renew(["pause", "app"]).expect(0);
    shell(&sandbox, "sed -i s/=info/=debug/ SANDBOX/compose.yaml");
    sandbox.renew(["compose", "app", "--", "up", "-d", "--pull", "always"]).expect(1);
    sandbox.renew(["compose", "app", "--", "up", "-d", "web"]).expect(0);
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "LEVEL=debug"));
    let before = sandbox.ids();
    push(&sandbox, &stack("2", "2").replace("=info", "=debug"));
    sandbox.renew(["resume", "app"]).expect(0);
    asked(&sandbox);
    sandbox.only_changed(&before, &[]);

    sandbox.renew(["compose", "--as-it-is", "app", "--", "up", "-d"]).expect(0);
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.only_changed(&before, &[]);
    assert_eq!(count_events(&sandbox, "changed", "db was started by hand"), 1);
    sandbox.settled();
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.has_env("db", "MAJOR=1"));
}

#[test]
fn a_hotfix_beside_a_waiting_major_is_dropped_with_its_edit() {
    let stack = |db: &str| {
        web("1", &format!("    environment: [LEVEL=info]\n  db: {{image: 'IMAGES/web:{db}'}}\n"))
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1")) else { return };
    push(&sandbox, &stack("2"));
    asked(&sandbox);
    hotfix(&sandbox, "debug");
    asked(&sandbox);
    assert!(sandbox.has_env("web", "LEVEL=info"));
    assert_edit_is_put_aside(&sandbox);
}

#[test]
fn a_hotfix_of_what_waits_stays_while_it_runs_and_is_rolled_back_if_it_crashes() {
    for restart in ["'no'", "always"] {
        let stack = |tag| {
            web(tag, &format!("{CHOOSY}    restart: {restart}\n    environment: [LEVEL=info]\n"))
        };
        let Some(sandbox) = running(json!({"approval": "major"}), &stack("1")) else { return };
        push(&sandbox, &stack("2"));
        asked(&sandbox);
        hotfix(&sandbox, "debug");
        asked(&sandbox);
        assert!(sandbox.has_env("web", "LEVEL=debug"));

        hotfix(&sandbox, "bad");
        // renew excuses a crash loop in the first two minutes of an engine.
        let synced = wait_for("a sync to see its crashes", 300, || {
            sleep(Duration::from_secs(2));
            // A run during which the loop first shows only reports it.
            Some(sandbox.renew(["sync"])).filter(|synced| synced.stdout.contains("rolled_back"))
        });
        synced.expect(2).shows(&["rolled_back", "started by hand"]);
        sandbox.runs(&["web"]);
        assert!(sandbox.has_env("web", "LEVEL=info"));
        assert_edit_is_put_aside(&sandbox);
        sandbox.renew(["retry", "app"]).expect(0);
        asked(&sandbox);
        assert!(sandbox.version("web").starts_with("web:1 "));
    }
}

#[test]
fn an_edit_that_was_started_with_a_waiting_image_does_not_pass_for_git() {
    let stack = web("latest", "    environment: [LEVEL=info]\n");
    let Some(sandbox) = running(json!({"approval": "major"}), &stack) else { return };
    sandbox.publish_version("web:latest", "2.0");
    asked(&sandbox);
    shell(&sandbox, "sed -i s/=info/=debug/ SANDBOX/compose.yaml");
    sandbox.compose(["up", "-d", "--pull", "always"]);
    let started = sandbox.version("web");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=info"));
    assert_eq!(sandbox.version("web"), started);
    sandbox.settled();
}

/// Gives `web` another `LEVEL` as the manual says, and resumes without a push.
fn hotfix(sandbox: &Sandbox, level: &str) {
    sandbox.renew(["pause", "app"]).expect(0);
    shell(sandbox, &format!("sed -i 's/LEVEL=[a-z]*/LEVEL={level}/' SANDBOX/compose.yaml"));
    sandbox.renew(["compose", "app", "--", "up", "-d", "web"]).expect(0);
    sandbox.renew(["resume", "app"]).expect(0);
}

/// Fails unless `status` lists the edit, and compose by hand keeps to the release.
#[track_caller]
fn assert_edit_is_put_aside(sandbox: &Sandbox) {
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["put_aside"][0]["edited"], json!(["compose.yaml"]), "{status}");
    let declared = sandbox.compose(["config"]);
    assert!(declared.contains("LEVEL: info") && !declared.contains("web:2"), "{declared}");
}

#[test]
fn the_warning_outlasts_a_revert_whose_files_a_window_keeps_back() {
    let stack = |db: &str, level: &str| {
        web("1", &format!("    environment: [LEVEL={level}]\n  db: {{image: 'IMAGES/web:{db}'}}\n"))
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "1")) else { return };
    push(&sandbox, &stack("2", "2"));
    asked(&sandbox);
    configure(&sandbox, json!({"approval": "major", "windows": closed_window()}));
    push(&sandbox, &stack("1", "2"));
    let before = sandbox.ids();
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(0);
        assert!(sandbox.status_warnings().contains(&sandbox.fill("db as IMAGES/web:2")));
    }
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    sandbox.only_changed(&before, &[]);
    configure(&sandbox, json!({"approval": "major"}));
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.status_warnings().contains("starts_by_hand"));
    sandbox.settled();
}

#[test]
fn a_failed_one_shot_does_not_pass_for_its_fix_while_that_waits() {
    let stack = |tag: &str| {
        let command = "[sh, -c, 'case $$(cat /VERSION) in web:2*) exit 1; esac']";
        let job = format!("  job: {{image: 'IMAGES/web:{tag}', command: {command}}}\n");
        web(
            "1",
            &format!(
                "    depends_on: {{job: {{condition: service_completed_successfully}}}}\n{job}"
            ),
        )
    };
    let Some(sandbox) = running(json!({}), &stack("1")) else { return };
    push(&sandbox, &stack("2"));
    sandbox.renew(["sync"]).expect(2);
    configure(&sandbox, json!({"approval": "images"}));
    push(&sandbox, &stack("3"));
    asked(&sandbox);
    asked(&sandbox);
    sandbox.renew(["approve", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("job").starts_with("web:3 "));
}

#[test]
fn renew_compose_reads_no_env_file_that_a_waiting_commit_adds() {
    let stack =
        |other: &str| web("${TAG:-1}", &format!("  other: {{image: 'IMAGES/web:{other}'}}\n"));
    let Some(sandbox) = running(json!({"approval": "images"}), &stack("latest")) else { return };
    sandbox.commit(&[(".env", "TAG=2\n")], "A major by a variable");
    // A moved tag makes renew give compose a model of its own.
    sandbox.publish_version("web:latest", "2.0");
    sandbox.docker(["pull", &sandbox.fill("IMAGES/web:latest")]);
    asked(&sandbox);
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
}

#[test]
fn renew_compose_pulls_no_image_for_a_new_build_that_waits() {
    let settings = json!({"build": true, "per_service": {"new": {"approval": "always"}}});
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    configure(&sandbox, settings);
    sandbox.commit(&[("new/Dockerfile", "FROM IMAGES/web:1\n")], "A recipe");
    push(&sandbox, &web("2", "  new: {build: new, image: 'IMAGES/new:1'}\n"));
    asked(&sandbox);
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    sandbox.runs(&["web"]);
}

#[test]
fn a_version_that_was_started_by_hand_and_fails_is_rolled_back() {
    for settings in [json!({"approval": "major"}), json!({"windows": closed_window()})] {
        let Some(sandbox) = running(settings, &web("latest", CHOOSY)) else { return };
        let old = sandbox.version("web");
        sandbox.publish_version("web:latest", "2.0");
        sandbox.renew(["sync", "--json"]).expect(0).shows(&["deferred"]);
        sandbox.compose(["up", "-d", "--pull", "always"]);
        sandbox.renew(["sync"]).expect(2).shows(&["rolled_back", "started by hand"]);
        sandbox.runs(&["web"]);
        assert_eq!(sandbox.version("web"), old);
        assert_ne!(tagged(&sandbox), old, "a tag that somebody else has moved stays");
        assert_eq!(count_events(&sandbox, "rolled_back", "would start"), 1);
    }
}

#[test]
fn a_new_compose_service_that_was_started_by_hand_is_verified() {
    let Some(sandbox) = running(json!({"approval": "always"}), &web("1", "")) else { return };
    for (level, code, result) in [("bad", 2, "rolled_back"), ("good", 0, "changed")] {
        let new = format!("  new:\n    image: IMAGES/web:1\n    environment: [LEVEL={level}]\n");
        push(&sandbox, &web("1", &(new + CHOOSY)));
        asked(&sandbox);
        sandbox.git(&sandbox.host, &["checkout", "HEAD", "compose.yaml"]);
        sandbox.compose(["up", "-d", "new"]);
        sandbox.renew(["sync"]).expect(code).shows(&[result, "new was started by hand"]);
    }
    sandbox.runs(&["new", "web"]);
    sandbox.settled();
}

#[test]
fn a_frozen_container_is_not_ok_while_its_change_waits() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    sandbox.compose(["pause"]);
    sandbox.plan_then_sync(0).result("app", "ok");
    push(&sandbox, &web("2", ""));
    sandbox.plan_then_sync(0).result("app", "deferred");
    sandbox.compose(["unpause"]);
    sandbox.plan_then_sync(0).result("app", "changed");
}

#[test]
fn unreadable_state_lets_nothing_through() {
    let Some(sandbox) = running(json!({"approval": "major"}), &web("1", "")) else { return };
    shell(&sandbox, "mkdir state/departed; echo '{' >state/departed/gone.json");
    push(&sandbox, &web("1", "  db: {image: 'IMAGES/web:2', volumes: ['./data:/data']}\n"));
    asked(&sandbox);
    sandbox.runs(&["web"]);
    shell(&sandbox, "rm state/services/app.json; mkdir state/services/app.json");
    let refused = sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(1);
    assert!(refused.stderr.contains("--as-it-is"), "{refused}");
    sandbox
        .renew(["compose", "app", "--", "exec", "-T", "web", "busybox", "echo", "run"])
        .expect(0);
}

#[test]
fn the_newer_image_wins_a_tag_that_two_services_share() {
    let Some(sandbox) = running(json!({}), &web("latest", "")) else { return };
    let bold = "name: SANDBOX-bold\nservices:\n  bold: {image: 'IMAGES/web:latest'}\n";
    sandbox.commit(&[("bold.yaml", bold)], "Another user of the tag");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "windows": closed_window() },
        { "name": "bold", "compose_files": ["bold.yaml"] },
    ]));
    sandbox.renew(["sync"]).expect(0);
    let old = tagged(&sandbox);
    sandbox.publish_version("web:latest", "2.0");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.status_warnings().contains("web with the new image"));
    sandbox.remove_by_force("SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!([sandbox.version("web"), tagged(&sandbox)], [old.clone(), sandbox.version("bold")]);
    sandbox.renew(["rollback", "bold"]).expect(0);
    assert_eq!(tagged(&sandbox), old);
}

#[test]
fn a_typo_turns_no_guard_off() {
    let guarding = |tag: &str, name: &str| {
        let tool = "  tool: {image: 'IMAGES/web:1', profiles: [rare]}\n";
        let guards = format!("{name}: {{approval: images}}, tool: {{approval: always}}");
        web(tag, &format!("{tool}x-renew:\n  per_service: {{{guards}}}\n"))
    };
    let Some(sandbox) = running(json!({}), &guarding("1", "web")) else { return };
    sandbox.renew(["validate"]).expect(0);
    let before = sandbox.ids();
    push(&sandbox, &guarding("1", "web").replace("x-renew", "x-renw"));
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, &guarding("2", "web").replace("x-renew", "x-renw"));
    asked(&sandbox);
    assert!(sandbox.status_warnings().contains("still hold"));
    push(&sandbox, &guarding("1", "Web"));
    sandbox.renew(["sync", "--json"]).expect(1).shows(&["compose.yaml:6", "did you mean"]);
    sandbox.git(&sandbox.host, &["checkout", "compose.yaml"]);
    sandbox.renew(["validate"]).expect(1);

    // As an earlier renew has released it.
    let mut record = sandbox.record();
    record["settings"]["released"][0]["settings"]["per_service"]["Web"] = json!({});
    sandbox.store_record(&record);
    for command in ["sync", "sync", "validate"] {
        sandbox.renew([command]).expect(0);
    }
    assert!(sandbox.status_warnings().contains("per_service.Web"));
    sandbox.only_changed(&before, &[]);
}

fn count_events(sandbox: &Sandbox, name: &str, words: &str) -> usize {
    events(sandbox, name).iter().filter(|event| event.to_string().contains(words)).count()
}
