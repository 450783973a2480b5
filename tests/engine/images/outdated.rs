//! `renew outdated` and its notice, with a real registry.

use serde_json::{Value, json};

use crate::change::asking::events;
use crate::support::http::ask;
use crate::support::{Form, Sandbox, wait_for};

const STACK: &str = "x-renew: {outdated: {exclude: [old]}}
services:
  web: {image: 'IMAGES/web:1.2', network_mode: none}
  db: {image: 'IMAGES/db:17-alpine', network_mode: none}
  old: {image: 'IMAGES/web:1.2', network_mode: none}
  moving: {image: 'IMAGES/web:latest', network_mode: none}
";

fn pushed() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in
        ["web:1.1", "web:1.2", "web:1.10", "web:3.0-rc1", "web:latest", "db:17-alpine", "db:18"]
    {
        sandbox.publish(image);
    }
    sandbox.publish_version("web:2.0", "2.0");
    sandbox.commit(&[("compose.yaml", STACK)], "Pinned images");
    Some(sandbox)
}

#[test]
fn it_lists_the_successors_of_gits_tags_and_changes_nothing() {
    let Some(sandbox) = pushed() else { return };
    sandbox.publish_for_other_platform("web:3.0", Form::Index);
    let more = "  built: {image: 'IMAGES/web:1.1', build: .}\n  gone: {image: 'IMAGES/gone:1'}\n";
    sandbox.commit(&[("compose.yaml", &format!("{STACK}{more}"))], "Two more");
    let head = sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]);

    let said = sandbox.renew(["outdated"]).expect(0).shows(&["app/gone is unknown"]).stdout;
    let row = Vec::from_iter(said.lines().nth(1).expect("a row").split_whitespace());
    assert_eq!(row, ["app/web", "1.2", "1.10", "2.0", "compose.yaml"], "{said}");
    assert!(said.contains("https://github.com/example/web/releases"), "{said}");
    assert!(said.ends_with("1 current, 1 outdated, 1 not comparable, 1 unknown\n"), "{said}");

    let report = sandbox.renew(["outdated", "app", "--json"]).expect(0).json();
    let web = &report["images"][3];
    assert_eq!([&web["newest_same_major"], &web["newest"]], ["1.10", "2.0"], "{report}");
    assert_eq!(web["unconfirmed"], false);
    sandbox.renew(["outdated", "ap"]).expect(1).logs(&["app"]);
    sandbox.on_terminal((100, 30), "outdated", &[("TERM", "xterm")]).shows(&["3 of 3: "]);
    assert_eq!(sandbox.git(&sandbox.host, &["rev-parse", "HEAD"]), head);
    assert!(sandbox.containers().is_empty() && !sandbox.state().exists());
}

#[test]
fn the_daemon_tells_once_of_each_new_tag_and_shows_its_last_result() {
    let Some(sandbox) = pushed() else { return };
    sandbox.amend_config(|all| all["outdated"] = json!({ "schedule": "@every 2s" }));
    let last = || sandbox.renew(["status", "--json"]).json()["outdated"].take();
    let await_two_checks = || {
        for _ in 0..2 {
            let before = last()["checked_at"].take();
            wait_for("a check", 300, || (last()["checked_at"] != before).then_some(()));
        }
    };
    let notices = || {
        let all = events(&sandbox, "changed").into_iter().filter(|it| it["reason"] == "newer_tags");
        Value::from_iter(all.map(|mut it| it["msg"].take()))
    };
    let (daemon, address) = sandbox.start_listening();
    await_two_checks();
    let first = "app/web 1.2 -> 1.10 or 2.0. `renew outdated` lists all";
    assert_eq!(notices(), json!([first]));
    assert_eq!(
        last()["counts"],
        json!({ "current": 1, "outdated": 1, "not_comparable": 1, "unknown": 0 })
    );
    assert_eq!(sandbox.metric("renew_outdated_images{state=\"outdated\"}"), 1.0);
    let page = ask(address, "GET /", "", "").body;
    assert!(page.contains("<b>app/web</b> 1.2 -&gt; 1.10 or 2.0"), "{page}");

    sandbox.registry_down();
    await_two_checks();
    assert_eq!(last()["counts"]["unknown"], 2);
    sandbox.registry_up();
    sandbox.publish("db:18-alpine");
    await_two_checks();
    let second = "app/db 17-alpine -> 18-alpine. `renew outdated` lists all";
    assert_eq!(notices(), json!([first, second]));
    drop(daemon);
}

#[test]
fn the_password_of_one_stack_is_not_hidden_in_another() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["cart:1", "cart:2", "c4n4ry/web:1"] {
        sandbox.publish(image);
    }
    let stack = |image| format!("services:\n  app: {{image: 'IMAGES/{image}'}}\n");
    let blog = stack("${TOKEN}/web:1");
    let files = [
        ("SANDBOX-blog/compose.yaml", &*blog),
        ("SANDBOX-blog/.env", "DB_PASSWORD=cart\nTOKEN=c4n4ry\n"),
        ("SANDBOX-cart/compose.yaml", &stack("cart:1")),
    ];
    sandbox.commit(&files, "Two stacks");
    sandbox.host_pull();
    let service =
        |name| json!({ "name": name, "compose_files": [format!("SANDBOX-{name}/compose.yaml")] });
    sandbox.config(json!([service("blog"), service("cart")]));
    // Only a stack that is read from the cache took the other one's password for its own.
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["doctor"]).shows(&[&sandbox.fill("project SANDBOX-cart resolves")]);

    sandbox.amend_config(|all| all["outdated"] = json!({ "schedule": "@every 2s" }));
    let (daemon, address) = sandbox.start_listening();
    let page = wait_for("a check", 300, || {
        Some(ask(address, "GET /", "", "").body).filter(|page| page.contains("1 -&gt; 2"))
    });
    assert!(
        page.contains("<b>cart") && !page.contains("***:1") && !page.contains("c4n4ry"),
        "{page}"
    );
    drop(daemon);

    let listed = sandbox.renew(["outdated", "--json"]).expect(0);
    listed.shows(&["/***/web:1", "/cart:1"]);
    sandbox.registry_down();
    for command in ["outdated", "doctor"] {
        let said = sandbox.renew([command, "--json"]).shows(&["/***/web"]).to_string();
        assert!(!said.contains("c4n4ry"), "{said}");
    }
}
