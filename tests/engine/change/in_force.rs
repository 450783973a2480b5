//! Second changes and second stacks beside a version that does not run. The random histories combine them.

use serde_json::json;

use super::asking::{CHOOSY, asked, closed_window, configure, events, push, running, tagged, web};
use crate::fixtures::shell;
use crate::support::Sandbox;

/// A further compose service, with `more` keys.
fn beside(name: &str, tag: &str, more: &str) -> String {
    format!("  {name}: {{image: 'IMAGES/web:{tag}', stop_grace_period: 0s, {more}}}\n")
}

fn has_tag(sandbox: &Sandbox, compose_service: &str, tag: &str) -> bool {
    sandbox.version(compose_service).starts_with(&format!("web:{tag} "))
}

fn modified(sandbox: &Sandbox) -> String {
    sandbox.git(&sandbox.host, &["status", "--porcelain"])
}

#[test]
fn changes_go_on_beside_a_quarantined_tag() {
    let stack =
        |variables: &str| web("latest", &format!("{CHOOSY}    environment: [{variables}]\n"));
    let Some(sandbox) = running(json!({}), &stack("LEVEL=1")) else { return };
    let good = tagged(&sandbox);
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(2);
    for (variables, results, has) in [
        ("LEVEL=2", &["quarantined"][..], "LEVEL=2"),
        ("LEVEL=bad", &["rolled_back"], "LEVEL=2"),
        ("LEVEL=3, NEW=1", &["rolled_back", "quarantined"], "NEW=1"),
    ] {
        push(&sandbox, &stack(variables));
        for result in results {
            sandbox.plan_then_sync(2).result("app", result);
        }
        let before = sandbox.ids();
        sandbox.renew(["sync"]).expect(2);
        sandbox.only_changed(&before, &[]);
        assert!(sandbox.has_env("web", has), "{variables}");
        assert_eq!([sandbox.version("web"), tagged(&sandbox)], [&*good; 2]);
    }
    push(&sandbox, &stack("LEVEL=4, NEW=1"));
    let unattended = sandbox.renew(["sync"]).expect(2);
    assert!(unattended.stdout.contains("environment.LEVEL"), "{unattended}");
    sandbox.renew(["retry", "app"]).expect(2).shows(&["rolled_back"]);
    sandbox.publish("web:latest");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

#[test]
fn a_major_that_waits_keeps_its_cache() {
    let old = web("1", "    depends_on: [cache]\n")
        + &beside("cache", "3", "")
        + &beside("idle", "3", "");
    let Some(sandbox) = running(json!({"approval": "major", "remove_orphans": true}), &old) else {
        return;
    };
    push(&sandbox, &(web("2", "") + &beside("idle", "3", "")));
    asked(&sandbox);
    assert_eq!(modified(&sandbox), "M compose.yaml");
    push(&sandbox, &web("2", ""));
    let id = asked(&sandbox);
    sandbox.renew(["compose", "app", "--", "up", "-d", "--remove-orphans"]).expect(0);
    sandbox.runs(&["cache", "web"]);
    sandbox.remove_by_force("SANDBOX-cache-1 SANDBOX-web-1");
    sandbox.plan_then_sync(0).result("app", "deferred");
    sandbox.runs(&["cache", "web"]);
    sandbox.renew(["approve", "app", &id]).expect(0);
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.containers().len(), 1);
    sandbox.settled();
}

#[test]
fn a_missing_image_holds_the_tied_changes_of_its_commit() {
    let stack = |tag: &str, token: u32| {
        let client = format!("depends_on: [api], environment: [TOKEN={token}]");
        format!("services:\n  front: {{image: 'IMAGES/front:{tag}'}}\n")
            + &beside("api", tag, "")
            + &beside("client", "3", &client)
            + &beside("untied", "3", &format!("environment: [LEVEL={tag}]"))
    };
    let Some(sandbox) = running(json!({}), &web("3", "")) else { return };
    sandbox.publish("front:1");
    push(&sandbox, &stack("1", 1));
    sandbox.renew(["sync"]).expect(0);
    for (token, changed) in [(1, "untied"), (2, "client")] {
        let before = sandbox.ids();
        push(&sandbox, &stack("1.1", token));
        sandbox.renew(["sync", "--json"]).expect(2).shows(&["until the image of front"]);
        sandbox.only_changed(&before, &[changed]);
    }
    sandbox.remove_by_force("SANDBOX-api-1");
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["image_not_found"]);
    assert!(has_tag(&sandbox, "api", "1"));
    sandbox.publish("front:1.1");
    sandbox.renew(["sync"]).expect(0);
    assert!(has_tag(&sandbox, "api", "1.1"));
}

#[test]
fn a_pushed_hotfix_becomes_the_release_in_a_closed_window() {
    let stack = |tag| web(tag, &format!("    environment: [LEVEL={tag}]\n"));
    let Some(sandbox) = running(json!({}), &stack("1")) else { return };
    configure(&sandbox, json!({"windows": closed_window()}));
    std::fs::write(sandbox.host.join("compose.yaml"), sandbox.fill(&stack("1.1")))
        .expect("an edit");
    sandbox.renew(["compose", "app", "--", "up", "-d"]).expect(0);
    push(&sandbox, &stack("1.1"));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0).shows(&["started by hand"]);
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force("SANDBOX-web-1");
    sandbox.renew(["sync"]).expect(0);
    assert!(has_tag(&sandbox, "web", "1.1") && sandbox.has_env("web", "LEVEL=1.1"));
}

#[test]
fn a_job_gets_its_changes_but_not_the_image_that_waits() {
    let stack = |tag, other| {
        let job = "profiles: [tools], command: [cat, /VERSION]";
        web(tag, "") + &beside("cli", tag, job) + &beside("backup", other, job)
    };
    let Some(sandbox) = running(json!({"approval": "major"}), &stack("1", "1.1")) else { return };
    push(&sandbox, &(stack("2", "1.1") + "# A comment\nx-renew: {heal: all}\n"));
    asked(&sandbox);
    assert_eq!(modified(&sandbox), "M compose.yaml");
    sandbox.renew(["status"]).shows(&["at the release: compose.yaml", "commit them"]);

    push(&sandbox, &stack("2", "3"));
    asked(&sandbox);
    assert_eq!(modified(&sandbox), "");
    assert!(sandbox.status_warnings().contains("starts_by_hand"));
    for (job, image) in [("cli", "web:1 "), ("backup", "web:3 ")] {
        let run = sandbox.renew(["compose", "app", "--", "run", "--rm", "-T", job]).expect(0);
        assert!(run.stdout.contains(image), "{run}");
    }
}

#[test]
fn new_mounts_follow_their_compose_file() {
    // A change of this job makes the compose file follow git.
    let neighbour =
        |level| beside("job", "3", &format!("profiles: [tools], labels: [level={level}]"));
    let old = web("1", CHOOSY) + &neighbour("1");
    let Some(sandbox) = running(json!({"approval": "major"}), &old) else { return };
    for (tag, level) in [("2", "asks"), ("1.9", "missing"), ("1", "bad")] {
        let (file, in_folder) = (format!("{level}.conf"), format!("{level}/a.conf"));
        let mounts = format!("    volumes: ['./{file}:/conf:ro', './{level}:/conf.d:ro']\n");
        let stack = web(tag, &format!("{CHOOSY}{mounts}    environment: [LEVEL={level}]\n"));
        let stack = stack + &neighbour(level);
        sandbox.commit(&[("compose.yaml", &stack), (&file, "1"), (&in_folder, "1")], level);
        for _ in 0..2 {
            let synced = sandbox.renew(["sync"]);
            assert_eq!(modified(&sandbox), "", "{synced}");
            assert!(!sandbox.has_env("web", &format!("LEVEL={level}")));
        }
    }
}

#[test]
fn a_rollback_by_hand_removes_what_was_added_since() {
    let database = |name, spare| {
        beside(name, "3", &format!("restart: always, volumes: ['../rows:/data', {spare}]"))
    };
    let named = "container_name: SANDBOX-entrance";
    let old = web("1", &format!("    {named}\n")) + &database("db", "");
    let Some(sandbox) = running(json!({"remove_orphans": true}), &old) else { return };
    let new = [
        web("1", ""),
        database("renamed", "/spare"),
        beside("proxy", "3", named),
        beside("worker", "3", ""),
        beside("queue", "3", "volumes: [/data], depends_on: [relay]"),
        beside("relay", "3", ""),
    ];
    // The sandbox cannot find the anonymous volume of a container that renew has removed.
    let spare_of = |name: &str| {
        let container = sandbox.fill(&format!("SANDBOX-{name}-1"));
        let names = "{{range .Mounts}}{{if eq .Type \"volume\"}}{{.Name}}{{end}}{{end}}";
        sandbox.docker(["inspect", "-f", names, &container])
    };
    let mut spares = Vec::new();
    push(&sandbox, &new.concat());
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("queue", "echo mail >/data/jobs");
    spares.push(spare_of("renamed"));

    let back = sandbox.renew(["rollback", "app"]).expect(0);
    assert!(back.stderr.contains("queue is no part of release 1, but stays"), "{back}");
    back.shows(&[&format!("its /spare stays behind in volume {}", spares[0])]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["db", "queue", "relay", "web"]);
    sandbox.renew(["follow", "app"]).expect(0);
    assert_eq!(
        Vec::from_iter(sandbox.ids().into_keys()),
        ["proxy", "queue", "relay", "renamed", "web", "worker"]
    );
    assert_eq!(sandbox.shell_in("queue", "cat /data/jobs"), "mail");
    for volume in spares {
        sandbox.docker(["volume", "rm", &volume]);
    }
    sandbox.settled();
}

#[test]
fn a_failed_commit_that_renames_the_compose_file_leaves_one_name() {
    let Some(sandbox) = Sandbox::open() else { return };
    let stack =
        |level| format!("name: SANDBOX\n{}    environment: [LEVEL={level}]\n", web("1", CHOOSY));
    sandbox.publish("web:1");
    sandbox.config(json!([{ "discover": "apps/*" }]));
    sandbox.commit(&[("apps/shop/docker-compose.yml", &stack("1"))], "A stack");
    sandbox.renew(["sync"]).expect(0);
    shell(&sandbox, "rm author/apps/shop/docker-compose.yml");
    sandbox.commit(&[("apps/shop/compose.yaml", &stack("bad"))], "Rename and break it");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        assert_eq!(modified(&sandbox), "");
        assert!(sandbox.status_warnings().contains("starts_by_hand"));
    }
}

#[test]
fn a_shared_tag_or_variable_does_not_pass_a_paused_stack_unnoticed() {
    let Some(sandbox) = Sandbox::open() else { return };
    let push = |variable: &str| {
        let [shop, blog] = ["shop", "blog"].map(|name| {
            let environment = format!("environment: ['TOKEN=${{{variable}}}']");
            format!("name: SANDBOX-{name}\nservices:\n{}", beside(name, "latest", &environment))
        });
        let variables = format!("{variable}=1\n");
        sandbox
            .commit(&[("shop.yaml", &shop), ("blog.yaml", &blog), (".env", &variables)], variable);
    };
    sandbox.config(json!([
        { "name": "shop", "compose_files": ["shop.yaml"], "approval": "major" },
        { "name": "blog", "compose_files": ["blog.yaml"] },
    ]));
    sandbox.publish_version("web:latest", "1.0");
    push("OLD");
    sandbox.renew(["sync"]).expect(0);
    let old = sandbox.version("shop");
    sandbox.renew(["pause", "shop"]).expect(0);
    sandbox.publish_version("web:latest", "2.0");
    push("NEW");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.status_warnings().contains("shop with the new image"));
    assert_eq!(events(&sandbox, "deferred")[0]["service"], "shop");
    sandbox.renew(["compose", "shop", "--", "up", "-d"]).expect(0);
    assert!(sandbox.version("shop") == old && sandbox.has_env("shop", "TOKEN=1"));

    shell(&sandbox, "git -C SANDBOX checkout shop.yaml");
    sandbox.compose(["-f", "shop.yaml", "up", "-d"]);
    let started = sandbox.version("shop");
    sandbox.publish_version("web:latest", "3.0");
    sandbox.compose(["-f", "shop.yaml", "pull"]);
    sandbox.renew(["compose", "shop", "--", "up", "-d"]).expect(0);
    assert_eq!(sandbox.version("shop"), started, "its data may be migrated");
    sandbox.compose(["-f", "shop.yaml", "up", "-d"]);
    sandbox.renew(["resume", "shop"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let notice = json!(events(&sandbox, "changed")).to_string();
    assert!(notice.contains("before renew could ask for approval"), "{notice}");
    assert!(!sandbox.status_warnings().contains("starts_by_hand"));
}
