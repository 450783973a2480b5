//! From the link of a notice to the effect of each button, in a real browser behind real Traefik.

use std::fs;
use std::net::{SocketAddrV4, TcpStream};
use std::process::Command;

use serde_json::json;

use super::browser::Browser;
use super::pages::{ORIGIN, Pages, SECRET, between, shop};
use crate::change::asking::events;
use crate::support::{Front, Program, Running, Turn, free_address, needs, text, wait_for};

/// A sibling of the pages, and another site altogether, such as that of a chat.
const SIBLING: &str = "https://blog.example.test";
const CHAT: &str = "https://chat.test";

struct Phone {
    browser: Browser,
    _traefik: Running,
    pages: Pages,
    password: String,
}

impl Phone {
    /// A change of the shop has failed, and ann has tapped the link of its notice.
    fn after_a_notice() -> Option<Phone> {
        needs::has("Traefik: make setup", Program::traefik().is_some()).then_some(())?;
        needs::programs(&["chromium-headless-shell"]).then_some(())?;
        let pages = Pages::open(|sandbox| {
            let command =
                json!(["sh", "-c", format!("cat >>{}/notices", sandbox.root().display())]);
            sandbox.amend_config(|config| {
                config["notify"] = json!([{ "kind": "ntfy", "command": command }])
            });
        })?;
        let password = pages.grant("ann --act");
        pages.push(&shop("1.1"));
        assert_eq!(pages.sync(), "rolled_back");
        let (traefik, proxy) = traefik(&pages);
        let browser = Browser::start(&pages.sandbox, proxy);
        let mut phone = Phone { browser, _traefik: traefik, pages, password };
        let notice = phone.notice_with("no table named books");
        phone.tap_in_chat(between(&notice, "Page: ", "\""));
        Some(phone)
    }

    /// The notices from these words on.
    fn notice_with(&self, words: &str) -> String {
        wait_for(words, 120, || {
            let all = fs::read_to_string(self.pages.sandbox.root().join("notices")).ok()?;
            Some(all[all.find(words)?..].to_owned())
        })
    }

    /// Has another site show this HTML.
    fn visit(&mut self, site: &str, html: &str) {
        self.browser.open(site);
        self.browser.shows("another site");
        self.browser.eval(&format!("document.body.innerHTML = {}", json!(html)));
    }

    fn tap_in_chat(&mut self, link: &str) {
        self.visit(CHAT, &format!("<a href='{link}'>the link</a>"));
        self.browser.tap("the link");
    }

    /// Opens a button, reads its `effect`, confirms it, and waits until the page shows its `result`.
    #[track_caller]
    fn press(&mut self, label: &str, effect: &str, result: &str) {
        let n_orders = self.n_orders();
        self.browser.tap(label);
        self.browser.shows(effect);
        assert_eq!(self.n_orders(), n_orders, "the first tap only asks");
        self.browser.tap(&format!("Confirm: {label}"));
        self.ends(n_orders, result);
    }

    #[track_caller]
    fn ends(&mut self, n_orders: usize, result: &str) {
        wait_for("the order", 120, || (self.n_orders() > n_orders).then_some(()));
        let order = self.pages.last_order();
        self.pages.result_of(&order["run"]);
        self.browser.shows(&format!("{}\n\n{result}", text(&order, "/msg")));
    }

    fn n_orders(&self) -> usize {
        events(&self.pages.sandbox, "operator").len()
    }
}

/// Starts Traefik with TLS, in front of the pages and of a server for all other names.
fn traefik(pages: &Pages) -> (Running, SocketAddrV4) {
    let other = Front::tcp("127.0.0.1:1", |_, _| {
        let head =
            "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\nContent-Length: 12";
        Turn::Answer(format!("{head}\r\n\r\nanother site"))
    });
    let router = |name, rule| json!({ "rule": rule, "service": name, "tls": {} });
    let service = |address: &str| json!({ "loadBalancer": { "servers": [{ "url": format!("http://{address}") }] } });
    let routes = json!({ "http": {
        "routers": { "renew": router("renew", "Host(`renew.example.test`)"), "other": router("other", "PathPrefix(`/`)") },
        "services": { "renew": service(&pages.address.to_string()), "other": service(&other.address) },
    } });
    pages.sandbox.write("routes.yaml", &routes.to_string());
    let (mut command, address) =
        (Command::new(Program::traefik().expect("Traefik")), free_address());
    command.args(["--global.checknewversion=false", "--providers.file.filename=routes.yaml"]);
    command.arg(format!("--entrypoints.https.address={address}")).current_dir(pages.sandbox.root());
    let traefik = Running::start(command);
    wait_for("its routes", 120, || {
        TcpStream::connect(address).ok()?;
        let mut curl = Command::new("curl");
        curl.args(["-sk", "--noproxy", "*", &format!("https://{address}")]);
        crate::support::run(curl).stdout.contains("another site").then_some(())
    });
    (traefik, address)
}

#[test]
fn a_notice_leads_through_the_login_to_the_log_and_to_each_button() {
    let Some(mut phone) = Phone::after_a_notice() else { return };
    phone.logs_in();
    phone.reads_the_log();
    phone.retries_by_keyboard();
    phone.goes_back_and_forth();
    phone.lets_changes_go_ahead();
    phone.pauses_starts_and_runs_a_job();
    assert_eq!(phone.browser.eval("window.isFirstLoad"), true, "all that needed no reload");
    for event in &phone.browser.events {
        let (method, params) = (text(event, "/method"), &event["params"]);
        let is_refused = method == "Log.entryAdded" && params["entry"]["source"] == "security";
        assert!(method != "Runtime.exceptionThrown" && !is_refused, "{event}");
        if method == "Network.requestWillBeSent" && text(params, "/documentURL").starts_with(ORIGIN)
        {
            let url = text(params, "/request/url");
            assert!(url.starts_with(ORIGIN) || url == "data:,", "{url}");
        }
    }
    phone.lets_nobody_else_in();
}

impl Phone {
    fn logs_in(&mut self) {
        let login = self.browser.shows("Log in to renew");
        assert!(!login.contains("shop"), "{login}");
        self.browser.fits("login");
        self.browser.log_in("ann", "wrong");
        self.browser.shows("The name or the password is wrong");
        self.browser.log_in("Ann", &self.password);
        let page = self.browser.shows("was rolled back");
        assert!(
            page.contains("no table named books") && page.contains("Update the shop"),
            "{page}"
        );
        assert_eq!(self.browser.eval("location.href"), format!("{ORIGIN}/services/shop"));
        assert_eq!(self.browser.eval("window.isFirstLoad = true; document.cookie"), "");
    }

    fn reads_the_log(&mut self) {
        self.browser.shows("connected with ***");
        self.pages.say(&format!(
            "</pre><img src=x onerror=alert(1)> \x1b[31m{SECRET} {}",
            "w".repeat(300)
        ));
        let page = self.browser.shows("</pre><img src=x onerror=alert(1)> *** www");
        assert!(
            !page.contains(SECRET) && self.browser.eval("document.images.length") == 0,
            "{page}"
        );
        let background = "getComputedStyle(document.body).backgroundColor";
        let light = self.browser.eval(background);
        self.browser.fits("failed-light");
        self.browser.prefer("dark");
        assert_ne!(self.browser.eval(background), light);
        self.browser.fits("failed-dark");
    }

    fn retries_by_keyboard(&mut self) {
        self.pages.sandbox.write("out/mended", "");
        let n_orders = self.n_orders();
        self.browser.tab_to("Retry");
        self.browser.key("Enter");
        self.browser.tab_to("Confirm: Retry");
        self.browser.eval("refresh()");
        self.browser.fits("asking");
        self.browser.key("Enter");
        self.ends(n_orders, "Result: changed");
        assert_eq!(self.pages.image(), "web:1.1");
        self.notice_with("Cause: retry, asked by ann");
        self.pages.sandbox.renew(["history", "shop"]).shows(&["asked by ann"]);
        self.browser.fits("retried");
    }

    fn goes_back_and_forth(&mut self) {
        self.press("Roll back to release 1", "No data goes back", "Result: held");
        assert!(self.pages.image() == "web:1" && self.pages.rows().contains("web:1.1"));
        self.browser.fits("held");
        self.press("Follow git", "no longer holds", "Result: changed");
        assert_eq!(self.pages.image(), "web:1.1");
        self.pages.sandbox.docker([
            "exec",
            &self.pages.sandbox.ids()["web"][0],
            "sh",
            "-c",
            "echo late >>/data/rows",
        ]);
        self.press("Roll back to release 1 with its data", "is set aside", "Result: held");
        assert!(self.pages.image() == "web:1" && !self.pages.rows().contains("late"));
        self.press("Follow git", "no longer holds", "Result: changed");
    }

    fn lets_changes_go_ahead(&mut self) {
        self.pages.push(&shop("2"));
        self.press("Sync", "A run begins now", "Result: deferred");
        assert_eq!(self.pages.image(), "web:1.1");
        self.press("Approve", "exactly this change", "Result: changed");
        assert_eq!(self.pages.image(), "web:2");
        let mut moved = shop("2");
        (moved["services"]["web"]["volumes"][0], moved["volumes"]) =
            (json!("new:/data"), json!({ "new": {} }));
        self.pages.push(&moved);
        self.press("Sync", "A run begins now", "Result: refused");
        self.browser.fits("refused");
        self.press("Accept", "carries no data over", "Result: changed");
        assert_eq!(self.pages.rows(), "web:2");
    }

    fn pauses_starts_and_runs_a_job(&mut self) {
        self.press("Pause for 2 hours", "heals nothing", "Result: paused");
        assert!(
            self.pages.sandbox.renew(["status", "--json", "shop"]).json()["services"][0]["paused"]
                ["until"]
                .is_string()
        );
        self.press("Resume", "The pause ends", "Result: ok");
        self.pages.sandbox.docker(["stop", &self.pages.sandbox.ids()["web"][0]]);
        self.pages.sync();
        self.browser.eval("refresh()");
        self.press("Start", "web will start again", "Result: changed");
        self.pages.sandbox.runs(&["web"]);
        self.press("Run dump", "runs once now", "dump has succeeded");
        assert_eq!(
            fs::read_to_string(self.pages.sandbox.root().join("out/dumps")).expect("a run"),
            "ran\n"
        );
    }

    fn lets_nobody_else_in(&mut self) {
        let page = format!("{ORIGIN}/services/shop");
        let form = self
            .browser
            .eval("[...document.forms].find(it => it.order?.value == 'pause').outerHTML");
        let form = form.as_str().expect("a form").replace("/services/shop", &page);
        let n_orders = self.n_orders();
        for site in [SIBLING, CHAT] {
            self.visit(site, &form);
            self.browser.tap("Confirm: Pause until resumed");
            self.browser.shows("Nothing was done");
        }
        self.visit(SIBLING, &format!("<iframe src='{page}'></iframe>"));
        let read = format!(
            "fetch('{page}/output', {{ credentials: 'include' }}).then(it => it.text(), () => 'refused')"
        );
        assert_eq!(self.browser.eval(&read), "refused");
        wait_for("the refusal of the frame", 60, || {
            self.browser.eval("1");
            self.browser
                .events
                .iter()
                .any(|it| it["params"]["errorText"] == "net::ERR_BLOCKED_BY_RESPONSE")
                .then_some(())
        });
        // A sibling can neither replace the session nor act by a link.
        self.browser.eval(
            "document.cookie = '__Host-renew=x; Domain=example.test; Path=/services; Secure'",
        );
        self.pages.restart();
        self.tap_in_chat(&format!(
            "{page}?order=pause&seen={}",
            between(&form, "name=\"seen\" value=\"", "\"")
        ));
        self.browser.shows("connected with ***");
        assert_eq!(self.n_orders(), n_orders);

        self.browser.tap("All services");
        self.browser.shows("2 of 2 services");
        self.browser.fits("host");
        self.browser.tap("Log out ann");
        self.browser.log_in("ann", &self.password);
        self.browser.tap("shop");
        self.browser.shows("connected with ***");
        self.pages.sandbox.renew(["access", "revoke", "ann"]).expect(0);
        assert!(!self.browser.shows("Log in to renew").contains("shop"));
    }
}

/// `make picture` takes the picture of the README from here.
#[test]
fn the_page_of_a_failure_fits_a_wide_screen_too() {
    let Some(mut phone) = Phone::after_a_notice() else { return };
    phone.browser.resize(1000, 800);
    phone.browser.log_in("ann", &phone.password);
    phone.browser.shows("listening on port 8080");
    // The picture has the names of a real host, and stays as it is.
    let sandbox = &phone.pages.sandbox;
    let names = [
        (format!(" --config {}/renew.json", sandbox.root().display()), ""),
        (sandbox.root().display().to_string(), "/etc/renew"),
        (sandbox.fill("IMAGES/"), "example/"),
        (sandbox.fill("SANDBOX-"), ""),
    ];
    phone.browser.eval(&format!(
        "show = showOutput = () => true; document.body.innerHTML =
           {}.reduce((html, [old, name]) => html.replaceAll(old, name), document.body.innerHTML)",
        json!(names)
    ));
    phone.browser.fits("wide");
}
