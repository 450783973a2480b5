//! Whom the pages let in, and what each of them gets.

use std::io::Write;
use std::time::Instant;

use super::pages::{ORIGIN, Pages, Visitor, between, shop};
use crate::change::asking::events;
use crate::fixtures::shell;
use crate::support::http::connect;

const PATHS: [&str; 7] = [
    "/",
    "/services/shop",
    "/services/shop/output",
    "/services/none",
    "/metrics",
    "/summary",
    "/logout",
];

/// What a proxy adds, or a stranger who poses as one.
const FORWARDED: &str = "Host: renew.example.test\r\nX-Forwarded-Host: renew.example.test\r\n\
    X-Forwarded-Proto: https\r\nX-Forwarded-User: ann\r\nRemote-User: ann\r\n\
    Referer: https://renew.example.test/\r\nSec-Fetch-Site: same-origin\r\n";

#[test]
fn only_a_session_from_the_configured_address_gets_in() {
    let Some(mut pages) = Pages::open(|_| {}) else { return };
    let stranger = pages.stranger();
    let shows_only_the_login = || {
        for path in PATHS {
            let answer = stranger.ask(&format!("GET {path}"), FORWARDED, "");
            let login = answer.body.replace(&format!("value=\"{path}\""), "value=\"/\"");
            assert_eq!((answer.status, login), (401, stranger.get("/").body), "{path}");
            assert!(
                answer.head.contains("frame-ancestors 'none'") && answer.head.contains("no-store")
            );
        }
    };
    shows_only_the_login();
    assert_eq!(stranger.post("/login", "name=&password=").status, 401);
    let (ann, password) = (pages.visitor("ann --act"), pages.grant("ben"));
    shows_only_the_login();

    let (pause, login) = (ann.form("Pause until resumed"), format!("name=ben&password={password}"));
    has_no_effect_from_elsewhere(&pages, &ann, &pause, &login);

    for (next, location) in
        [("/services/shop", "/services/shop"), ("//evil.test", "/"), ("/%0d%0aA:b", "/")]
    {
        let head = stranger.post("/login", &format!("{login}&next={next}")).head;
        assert_eq!(between(&head, "Location: ", "\r"), location);
        assert!(
            head.contains("Set-Cookie: __Host-renew=")
                && head.contains("HttpOnly; SameSite=Lax; Secure")
        );
    }
    pages.sandbox.renew(["access", "list"]).expect(0).shows(&["ann", "act", "ben", "look"]);
    assert_eq!(pages.press(&ann, &pause), "paused");

    let daemon = pages.daemon.take().expect("a daemon");
    daemon.terminate();
    let (log, stored) = (
        daemon.finish().to_string(),
        shell(&pages.sandbox, "find state -type f -exec cat {} +").stdout,
    );
    for credential in [&password, between(&format!("{};", ann.cookie), "=", ";")] {
        assert!(!log.contains(credential) && !stored.contains(credential));
    }
    pages.restart();
    assert!(ann.reads("/services/shop").contains("pause, asked by ann"));
    pages.sandbox.renew(["access", "revoke", "ann"]).expect(0);
    assert_eq!(PATHS.map(|path| ann.get(path).status), [401; 7]);
    pages.sandbox.write("state/access.json", "{");
    assert_eq!([stranger.post("/login", &login).status, ann.get("/").status], [503; 2]);
    pages.sandbox.renew(["access", "grant", "cy"]).expect(1).logs(&["is broken"]);
}

/// Sends two good forms from other origins, by other methods, and without a session.
fn has_no_effect_from_elsewhere(pages: &Pages, ann: &Visitor, pause: &str, login: &str) {
    let n_events = events(&pages.sandbox, "operator").len();
    let twice = format!("{ORIGIN}\r\nOrigin: {ORIGIN}");
    let others = [
        "null",
        "http://renew.example.test",
        "https://blog.example.test",
        "https://renew.example.test:8443",
        "https://renew.example.test.evil.test",
        &twice,
    ];
    for origin in others.map(|it| format!("Origin: {it}\r\n")).iter().chain([&String::new()]) {
        for (path, form) in [("/services/shop", pause), ("/login", login), ("/logout", pause)] {
            assert_eq!(
                ann.ask(&format!("POST {path}"), &format!("{origin}{FORWARDED}"), form).status,
                403,
                "{origin}"
            );
        }
    }
    for line in [
        format!("GET /services/shop?{pause}"),
        format!("GET /login?{login}"),
        "GET /logout".to_owned(),
        "PUT /services/shop".to_owned(),
    ] {
        assert!(
            !ann.ask(&line, &format!("Origin: {ORIGIN}\r\n"), pause).head.contains("Set-Cookie")
        );
    }
    assert_eq!(pages.stranger().post("/services/shop", pause).status, 401);
    assert_eq!(events(&pages.sandbox, "operator").len(), n_events);
}

#[test]
fn a_right_ends_at_its_services_and_wrong_tries_delay_nobody() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    pages.push(&shop("1.1"));
    assert_eq!(pages.sync(), "rolled_back");
    let [ann, ben, cy] = ["ann --act", "ben shop", "cy blog --act"].map(|it| pages.visitor(it));
    assert!(ben.buttons().is_empty() && ben.reads("/services/shop/output").contains("listening"));
    let retry = ann.form("Retry");
    assert!(ann.reads("/").contains("Confirm: Retry"));
    assert_eq!([&ben, &cy].map(|it| it.post("/services/shop", &retry).status), [403, 404]);
    assert_eq!(cy.post("/services/blog", &retry).status, 409);
    for path in ["/services/shop", "/services/shop/output"] {
        assert_eq!(cy.get(path).body, cy.get("/services/none").body);
    }
    pages.sandbox.write("state/services/shop.json", r#"{"format": 99}"#);
    assert!(ann.reads("/").contains("shop.json"));
    for path in ["/", "/services/blog"] {
        let html = cy.reads(path);
        assert!(
            html.contains("blog")
                && html.contains("the host has a problem")
                && !html.contains("shop"),
            "{html}"
        );
    }
    pages.sandbox.renew(["access", "grant", "dee", "shoq"]).expect(1).logs(&["shop"]);

    let (stranger, password) = (pages.stranger(), pages.grant("dee"));
    let n_events = events(&pages.sandbox, "operator").len();
    for n in 0..300 {
        assert_eq!(stranger.post("/login", &format!("name=dee&password={n}")).status, 401);
    }
    assert_eq!(events(&pages.sandbox, "operator").len(), n_events);
    let mut slow = Vec::from_iter((0..200).map(|_| connect(pages.address)));
    slow.iter_mut().step_by(2).for_each(|it| drop(it.write_all(b"POST /login HTTP/1.1\r\n")));
    let began = Instant::now();
    assert_eq!(stranger.post("/login", &format!("name=dee&password={password}")).status, 303);
    assert!(
        began.elapsed().as_secs() < 50,
        "with ten seconds for each caller it would take a minute"
    );
}
