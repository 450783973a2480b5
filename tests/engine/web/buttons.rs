//! A button does only what its page has shown, and some consents have none.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::pages::{Pages, Visitor, between, shop};
use crate::change::asking::events;
use crate::data_guards::sqlite_stack::watch_listings;
use crate::support::{Turn, wait_for};

fn with_mount(mount: &str) -> Value {
    let mut stack = shop("1");
    stack["services"]["web"]["volumes"][0] = json!(mount);
    stack["volumes"] = json!({ "data": {}, "bb": {}, "cc": {} });
    stack
}

fn has(visitor: &Visitor, label: &str) -> bool {
    visitor.buttons().iter().any(|it| it.0 == label)
}

#[test]
fn a_commit_that_the_page_has_not_seen_is_neither_approved_nor_accepted() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let (ann, before) = (pages.visitor("ann --act"), pages.sandbox.ids());
    let mut other = shop("2");
    other["services"]["web"]["environment"]["A"] = json!("1");
    let mut with_more = with_mount("bb:/data");
    with_more["services"]["web"]["environment"]["A"] = json!("1");
    for (label, shown, newer, waits) in [
        ("Approve", shop("2"), other, "deferred"),
        ("Accept", with_mount("bb:/data"), with_more, "refused"),
        ("Accept", with_mount("bb:/data"), with_mount("cc:/data"), "refused"),
    ] {
        pages.push(&shown);
        assert_eq!(pages.sync(), waits);
        let form = ann.form(label);
        pages.push(&newer);
        assert_eq!(pages.press(&ann, &form), "skipped");
        let html = ann.reads("/services/shop");
        let card = between(&html, "id=\"order\"", "</article>");
        assert!(card.contains("Nothing was done") && card.contains("Confirm: Sync"), "{card}");
        assert_eq!(pages.sync(), waits);
        assert_eq!(ann.post("/services/shop", &form).status, 409);
        assert_eq!(pages.sandbox.ids(), before);
    }
    assert_eq!(pages.press(&ann, &ann.form("Accept")), "changed");
    assert!(pages.sandbox.container("web")["Mounts"].to_string().contains("shop_cc"));
}

#[test]
fn an_order_is_judged_when_its_turn_comes() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    pages.sandbox.write("out/mended", "");
    pages.push(&shop("1.1"));
    assert_eq!(pages.sync(), "changed");
    let (ann, sandbox) = (pages.visitor("ann --act"), &pages.sandbox);
    // A run that waits for the repository has not begun to change anything.
    let behind_a_run = |form: &str, meanwhile: &dyn Fn(), result: &str| {
        let lock =
            std::fs::File::create(sandbox.root().join(sandbox.fill("SANDBOX/.git/renew.lock")));
        let lock = lock.expect("the lock of the repository");
        lock.lock().expect("a free lock");
        sandbox.control("POST /services/shop/sync", "");
        wait_for("the run", 120, || {
            sandbox.daemon_services()?.iter().any(|it| it["running"].is_object()).then_some(())
        });
        assert_eq!(ann.post("/services/shop", form).status, 303);
        assert!(ann.reads("/services/shop").contains("It waits for its turn"));
        let run = pages.last_order()["run"].take();
        meanwhile();
        drop(lock);
        assert_eq!(pages.result_of(&run), result);
        events(sandbox, "note").into_iter().rfind(|it| it["run"] == run).expect("its reason")["msg"]
            .to_string()
    };
    let (form, mut next) = (ann.form("Roll back to release 1"), shop("1.1"));
    next["services"]["web"]["environment"]["A"] = json!("1");
    pages.push(&next);
    assert!(
        behind_a_run(&form, &|| {}, "skipped").contains("has changed since the page showed this")
    );
    assert!(pages.image() == "web:1.1" && sandbox.has_env("web", "A=1"));

    let form = ann.form("Roll back to release 1");
    sandbox.commit(&[("README", "news")], "Unrelated");
    // Another request for that run is served although the order is not.
    let revoke = || {
        sandbox.renew(["access", "revoke", "ann"]).expect(0);
        sandbox.control("POST /services/shop/sync", "");
    };
    assert!(behind_a_run(&form, &revoke, "ok").contains("ann may no longer act"));
    assert_eq!(pages.image(), "web:1.1");
}

#[test]
fn no_button_gives_a_container_the_host_or_deletes_a_database() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let (ann, sandbox) = (pages.visitor("ann --act"), &pages.sandbox);
    let before = sandbox.ids();
    let has_no_button = |reason: &str| {
        assert_eq!(pages.sync(), "refused");
        let html = ann.reads("/services/shop");
        assert!(
            html.contains(reason)
                && html.contains("needs a shell on the host")
                && !has(&ann, "Accept"),
            "{html}"
        );
        let forged = ann.form("Sync").replace("order=sync", "order=accept");
        assert_eq!(ann.post("/services/shop", &forged).status, 409);
        assert_eq!(sandbox.ids(), before);
    };
    let mut exposing = with_mount("bb:/data");
    exposing["services"]["web"]["volumes"].as_array_mut().expect("mounts").push(json!("..:/repo"));
    pages.push(&with_mount("bb:/data"));
    assert_eq!(pages.sync(), "refused");
    let harmless = ann.form("Accept");
    pages.push(&exposing);
    assert_eq!(pages.press(&ann, &harmless), "skipped");
    has_no_button("exposes_repository");

    let database = r"printf 'SQLite format 3\0' >/app.db; busybox seq 9999 >>/app.db";
    sandbox.docker(["exec", &before["web"][0], "sh", "-c", database]);
    let mut next = shop("1");
    next["services"]["web"]["environment"]["A"] = json!("1");
    pages.push(&next);
    has_no_button("data_in_container");
}

#[test]
fn a_rollback_from_the_page_searches_first() {
    let Some(mut pages) = Pages::open(|_| {}) else { return };
    pages.sandbox.write("out/mended", "");
    pages.push(&shop("1.1"));
    assert_eq!(pages.sync(), "changed");
    let (ann, before) = (pages.visitor("ann --act"), pages.sandbox.ids());
    let in_web = |pages: &Pages, script| {
        pages.sandbox.docker(["exec", &before["web"][0], "sh", "-c", script]);
    };
    let does_nothing = |pages: &Pages, label: &str, reason: &str| {
        assert_eq!(pages.press(&ann, &ann.form(label)), "skipped");
        let html = ann.reads("/services/shop");
        let card = between(&html, "id=\"order\"", "</article>");
        assert!(card.contains("Nothing was done") && card.contains(reason), "{card}");
        assert_eq!(pages.sandbox.ids(), before);
    };
    in_web(&pages, r"printf 'SQLite format 3\0' >/app.db");
    for label in ["Roll back to release 1", "Roll back to release 1 with its data"] {
        does_nothing(&pages, label, "SQLite in /app.db");
    }
    assert_eq!(pages.sync(), "ok", "no order is left");

    in_web(&pages, "busybox rm /app.db");
    let is_first = AtomicBool::new(true);
    watch_listings(&pages.sandbox, move || match is_first.swap(false, Ordering::SeqCst) {
        true => Turn::Answer("HTTP/1.0 500 Broken\r\nContent-Length: 0\r\n\r\n".to_owned()),
        false => Turn::Pass,
    });
    pages.restart();
    does_nothing(&pages, "Roll back to release 1", "cannot search");
    pages.press(&ann, &ann.form("Roll back to release 1"));
    assert_eq!(pages.image(), "web:1");
}

#[test]
fn a_job_deploys_nothing_and_shows_its_failure() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let (ann, mut failing) = (pages.visitor("ann --act"), shop("1"));
    failing["services"]["dump"]["command"] =
        json!(["sh", "-c", "echo dumping; until [ -e /out/end ]; do sleep 0.1; done; exit 7"]);
    pages.push(&failing);
    pages.sync();
    pages.sandbox.write("out/mended", "");
    pages.push(&shop("1.1"));
    pages.press(&ann, &ann.form("Run dump"));
    wait_for("its output", 60, || {
        ann.reads("/services/shop/output").contains("dumping").then_some(())
    });
    assert!(!has(&ann, "Run dump"));
    pages.sandbox.write("out/end", "");
    wait_for("its failure", 60, || {
        ann.reads("/services/shop").contains("id=\"order\" class=\"bad").then_some(())
    });
    let failure = wait_for("its notice", 60, || events(&pages.sandbox, "failed").pop());
    assert_eq!(failure["msg"], "the job dump, started by ann, has failed with exit code 7");
    assert_eq!(pages.image(), "web:1");
    let html = ann.reads("/");
    assert!(
        html.split("<h2>Services").next().expect("cards").contains("Confirm: Run dump"),
        "{html}"
    );
}

#[test]
fn a_service_that_has_left_keeps_its_page() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let (ann, ben) = (pages.visitor("ann --act"), pages.visitor("ben blog"));
    pages.sandbox.renew(["access", "grant", "blog"]).expect(1).logs(&["the person comes first"]);
    crate::fixtures::shell(&pages.sandbox, "rm -r author/shop");
    pages.sandbox.commit(&[], "Close the shop");
    pages.press(&ann, &ann.form("Sync"));
    let html = wait_for("its end", 120, || {
        Some(ann.reads("/services/shop")).filter(|it| it.contains("no longer has"))
    });
    assert!(html.contains("sync, asked by ann") && ann.buttons().is_empty(), "{html}");
    assert_eq!([ben.get("/services/shop").status, ann.get("/services/none").status], [404; 2]);
}
