//! Which output a page shows, and what it hides.

use std::fs;

use serde_json::json;

use super::pages::{Pages, SECRET, between, shop};
use crate::crossings::host::compose_service;
use crate::support::wait_for;

#[test]
fn secrets_of_every_source_are_hidden_and_no_command_runs_for_that() {
    let secrets = [
        "of-the-command-71c2",
        "of-the-file-90aa",
        "of-the-neighbour-3d3d",
        "of-dot-env-55e1",
        SECRET,
    ];
    let Some(pages) = Pages::open(|sandbox| {
        let script =
            format!("echo >>{}/calls; echo TOKEN={}", sandbox.root().display(), secrets[0]);
        sandbox.amend_config(|config| {
            config["services"][0]["env_command"] = json!(["sh", "-c", script])
        });
        sandbox.write("key", secrets[1]);
        let (mut stack, mut db) = (shop("1"), compose_service("sleep 9999"));
        db["environment"] = json!({ "DB_PASSWORD": secrets[2] });
        (db["labels"], db["secrets"]) =
            (json!({ "a": "${TOKEN}", "b": "${OTHER}" }), json!(["key"]));
        (stack["services"]["db"], stack["secrets"]) =
            (db, json!({ "key": { "file": "../../key" } }));
        let files = [
            ("shop/compose.yaml", &*stack.to_string()),
            ("shop/.env", &format!("OTHER={}", secrets[3])),
        ];
        sandbox.commit(&files, "Add secrets");
    }) else {
        return;
    };
    let ben = pages.visitor("ben");
    let calls = || fs::read_to_string(pages.sandbox.root().join("calls")).expect("a call");
    let before = calls();
    pages.say(&format!("said {} end", secrets.join(" and ")));
    let html = wait_for("the line", 60, || {
        Some(ben.reads("/services/shop/output")).filter(|it| it.contains("said"))
    });
    assert_eq!(between(&html, "said ", " end"), ["***"; 5].join(" and "));
    assert!(
        html.contains("shop-db-1") && html.contains("it wrote nothing") && !html.contains("blog"),
        "{html}"
    );
    ben.reads("/services/shop");
    assert_eq!(calls(), before);
    let unless =
        format!("/services/shop/output?unless={}", between(&html, "data-version=\"", "\""));
    assert_eq!(ben.get(&unless).status, 204);

    // The daemon would hide a secret in its log, if it still knew it.
    pages.sandbox.control("POST /services/blog/pause", &json!({ "reason": SECRET }).to_string());
    pages.daemon.as_ref().expect("a daemon").wait_for_log(SECRET);
}

#[test]
fn a_flood_of_output_is_cut_and_a_container_by_hand_is_left_out() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let ben = pages.visitor("ben");
    pages
        .sandbox
        .renew([
            "compose",
            "shop",
            "--",
            "run",
            "-T",
            "--no-deps",
            "web",
            "sh",
            "-c",
            "echo typed by root",
        ])
        .expect(0);
    pages.say(&format!("{}the end", format!("{} {SECRET}\n", "x".repeat(20_000)).repeat(300)));
    let html = wait_for("the end", 120, || {
        Some(ben.reads("/services/shop/output")).filter(|it| it.contains("the end"))
    });
    assert!(
        html.len() < 40_000 && !html.contains(&SECRET[7..]) && !html.contains("typed by root"),
        "{}",
        html.len()
    );
}
