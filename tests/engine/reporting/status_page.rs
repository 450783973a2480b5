//! The status page after a rollback, as text and in a real browser.

use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::support::http::ask;
use crate::support::{Front, Output, Sandbox, Turn, run};

const GOOD: &str = "services:\n  web:\n    image: IMAGES/web:1\n";
const BAD: &str = r#"services:
  web:
    image: IMAGES/web:2
    restart: always
    command: [/bin/sh, -c, "echo '<script>alert(1)</script> cannot log in with ${PASSWORD}'; exit 3"]
"#;

#[test]
fn the_page_puts_problems_first_escapes_markup_and_hides_secrets() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.write("app.env", "PASSWORD=c4nary-9f27d1e6\n");
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "env_file": "app.env" }]),
    );
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", GOOD)], "Good");
    sandbox.renew(["sync"]).expect(0);
    sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("5s"));
    sandbox.commit(&[("compose.yaml", BAD)], "\"><img src=x> {title}");
    sandbox.renew(["sync"]).expect(2);
    let (_daemon, address) = sandbox.start_listening();
    let answer = ask(address, "GET /", "", "");
    let html = &answer.body;

    let mut rest = html.as_str();
    for next in [
        "<h1>0 of 1 service as declared, app was rolled back",
        "<h2>Services",
        "and was rolled back",
        "runs (release 1)",
        "<code>renew retry app --config /",
        "rolled back",
        "&quot;&gt;&lt;img src=x&gt; {title}",
        "&rarr;",
        "&lt;script&gt;alert(1)&lt;/script&gt; cannot log in with ***",
        "went well",
        "listener: running",
    ] {
        rest = rest.split_once(next).unwrap_or_else(|| panic!("no {next} in {rest}")).1;
    }
    assert!(!html.contains("Needs a human") && !html.contains("restarts over"), "{html}");
    let row = html.split_once("<details").expect("a row").1;
    for once in ["kept restarting", "cannot log in", "renew retry"] {
        assert_eq!(row.matches(once).count(), 1, "{once} in {row}");
    }
    for absent in ["c4nary", "<img", "<form", "<button", " style=", "src=\"", "url(", "@import"] {
        assert!(!html.contains(absent), "{absent}");
    }
    assert!(answer.head.contains("Content-Security-Policy: default-src 'none';"));
    for tag in ["style", "script"] {
        let (_, rest) = html.split_once(&format!("<{tag}>")).expect("the element");
        let hash = STANDARD.encode(Sha256::digest(rest.split_once("</").expect("its end").0));
        assert!(answer.head.contains(&format!("{tag}-src 'sha256-{hash}';")), "{}", answer.head);
    }
    assert_eq!(ask(address, "GET /", "Host: rebound.example\r\n", "").status, 403);

    assert!(!html.contains("<code>renew retry app</code>"), "every command has its --config");

    let push = json!({ "commit": "a".repeat(40), "tree": "", "operator": "ann", "run": "1",
        "at": "2026-03-01T03:00:00Z", "base": "b".repeat(40), "in_branch": false });
    sandbox.write("state/pushed.json", &json!({ "format": 1, "push": push }).to_string());
    assert!(ask(address, "GET /", "", "").body.contains("pushed by ann, not in main"));
    assert_eq!(sandbox.metric("renew_pushed"), 1.0);

    let counter = Front::tcp(&address.to_string(), |_, _| Turn::Pass);
    // Chromium gives up a request when an interface comes or goes, as those of other tests do.
    let (n_earlier, shown) = crate::support::wait_for("an undisturbed visit", 300, || {
        let n_earlier = counter.asked().len();
        let shown = browse(
            &sandbox,
            &format!("http://{}/", counter.address),
            &["--virtual-time-budget=12500", "--dump-dom"],
        );
        (!shown.stderr.contains("ERR_NETWORK_CHANGED")).then(|| (n_earlier, shown.expect(0)))
    });
    assert!(!shown.stderr.contains("CONSOLE"), "the policy or the script complains: {shown}");
    assert!(shown.stdout.contains(r#"role="alert" hidden"#), "the refresh failed: {shown}");
    assert_eq!(
        counter.asked()[n_earlier..],
        ["GET /"; 3],
        "it refreshes itself, and loads nothing else"
    );
}

pub fn browse(sandbox: &Sandbox, url: &str, args: &[&str]) -> Output {
    let mut browser = Command::new("chromium-headless-shell");
    browser.args(["--headless", "--no-sandbox", "--no-proxy-server", "--enable-logging=stderr"]);
    browser.args(args).arg(url).env("HOME", sandbox.root());
    run(browser)
}
