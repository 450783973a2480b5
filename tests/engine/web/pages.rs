//! A daemon with the pages behind a login, and people who use them without a browser.

use std::net::{SocketAddrV4, TcpStream};

use serde_json::{Value, json};

use crate::change::asking::events;
use crate::crossings::host::compose_service;
use crate::support::http::{Answer, ask_once};
use crate::support::{Running, Sandbox, free_address, text, wait_for};

pub const ORIGIN: &str = "https://renew.example.test";
pub const SECRET: &str = "c4nary-5be1a7f0";

/// Notes its version in its data, and prints what a test writes to `out/say`. Version 1.1 fails until
/// there is an `out/mended`.
const WEB: &str = r#"trap 'exit 0' TERM; read -r image _ </VERSION
if [ $image = web:1.1 ] && [ ! -e /out/mended ]; then echo 'FATAL: no table named books'; exit 1; fi
echo $image >>/data/rows; echo "connected with $PASSWORD"; echo 'listening on port 8080'
while :; do [ ! -e /out/say ] || { cat /out/say; busybox rm /out/say; }; sleep 0.2; done"#;

/// The stack `shop`, with data and the job `dump`.
pub fn shop(tag: &str) -> Value {
    let [mut web, mut dump] = [WEB, "echo ran >>/out/dumps"].map(compose_service);
    web["image"] = json!(format!("IMAGES/web:{tag}"));
    web["environment"] = json!({ "PASSWORD": SECRET });
    web["volumes"] = json!(["data:/data", "../../out:/out"]);
    dump["volumes"] = json!(["../../out:/out"]);
    dump["profiles"] = json!(["jobs"]);
    json!({
        "name": "SANDBOX-shop",
        "x-renew": { "jobs": { "dump": { "schedule": "@every 24h" } } },
        "services": { "web": web, "dump": dump },
        "volumes": { "data": {} },
    })
}

pub struct Pages {
    pub daemon: Option<Running>,
    pub sandbox: Sandbox,
    pub address: SocketAddrV4,
}

impl Pages {
    /// Deploys `shop` and `blog`, and starts a daemon that runs them only on request.
    pub fn open(change: impl FnOnce(&Sandbox)) -> Option<Pages> {
        let (sandbox, address) = (Sandbox::open()?, free_address());
        for image in ["side:1", "web:1", "web:1.1", "web:2"] {
            sandbox.publish(image);
        }
        std::fs::create_dir(sandbox.root().join("out")).expect("a folder");
        sandbox
            .config(json!([{ "discover": "*", "approval": "major", "schedule": "@every 365d" }]));
        sandbox.amend_config(|config| {
            config["web"] = json!({ "url": ORIGIN, "listen": address });
            config["defaults"]["verify"]["soak"] = json!("1s");
        });
        let blog = json!({ "name": "SANDBOX-blog", "services": { "blog": compose_service("sleep 9999") } });
        let files =
            [("blog/compose.yaml", blog.to_string()), ("shop/compose.yaml", shop("1").to_string())];
        sandbox.commit(&files.each_ref().map(|(path, text)| (*path, text.as_str())), "Begin");
        change(&sandbox);
        sandbox.renew(["sync"]).expect(0);
        let mut pages = Pages { daemon: None, sandbox, address };
        pages.restart();
        Some(pages)
    }

    /// Kills the daemon, and starts another.
    pub fn restart(&mut self) {
        if let Some(daemon) = self.daemon.take() {
            daemon.kill_alone();
        }
        self.daemon = Some(self.sandbox.start_renew(["run"]));
        wait_for("the pages", 300, || TcpStream::connect(self.address).ok());
    }

    pub fn push(&self, stack: &Value) {
        self.sandbox.commit(&[("shop/compose.yaml", &format!("{stack:#}"))], "Update the shop");
    }

    /// Has the daemon run the shop, and returns the result.
    pub fn sync(&self) -> String {
        let run = self.sandbox.control("POST /services/shop/sync", "").json()["run"].take();
        self.result_of(&run)
    }

    pub fn result_of(&self, run: &Value) -> String {
        wait_for("the end of the run", 240, || {
            let end =
                events(&self.sandbox, "run_ended").into_iter().find(|it| it["run"] == *run)?;
            Some(text(&end, "/result").to_owned())
        })
    }

    /// Runs `renew access grant` with these `words`, and returns the password.
    pub fn grant(&self, words: &str) -> String {
        let args = Vec::from_iter(["access", "grant"].into_iter().chain(words.split(' ')));
        let granted = crate::support::run(self.sandbox.renew_command(&args, &[])).expect(0);
        between(&granted.stdout, "Password:", "\n").trim().to_owned()
    }

    /// Grants access with these `words`, and logs the person in.
    pub fn visitor(&self, words: &str) -> Visitor {
        let (password, name) = (self.grant(words), words.split(' ').next().expect("a name"));
        let answer = self.stranger().post("/login", &format!("name={name}&password={password}"));
        Visitor { cookie: between(&answer.head, "Set-Cookie: ", ";").to_owned(), ..self.stranger() }
    }

    pub fn stranger(&self) -> Visitor {
        Visitor { address: self.address, cookie: "a=b".to_owned() }
    }

    /// Sends a form of the shop, and returns the result of its run.
    #[track_caller]
    pub fn press(&self, visitor: &Visitor, form: &str) -> String {
        let answer = visitor.post("/services/shop", form);
        assert_eq!(answer.status, 303, "{}", answer.body.split("<main>").last().expect("a page"));
        self.result_of(&self.last_order()["run"])
    }

    pub fn last_order(&self) -> Value {
        events(&self.sandbox, "operator").pop().expect("an order")
    }

    /// The image that the shop runs.
    pub fn image(&self) -> String {
        self.sandbox.version("web").split(' ').next().expect("an image").to_owned()
    }

    /// The versions that have written to its data.
    pub fn rows(&self) -> String {
        self.sandbox
            .docker(["exec", &self.sandbox.ids()["web"][0], "cat", "/data/rows"])
            .replace('\n', " ")
    }

    /// Has the shop print a line.
    pub fn say(&self, line: &str) {
        self.sandbox.write("say", &format!("{line}\n"));
        std::fs::rename(self.sandbox.root().join("say"), self.sandbox.root().join("out/say"))
            .expect("a file");
    }
}

#[derive(Clone)]
pub struct Visitor {
    address: SocketAddrV4,
    pub cookie: String,
}

impl Visitor {
    /// Sends a request with the cookie, and these further `fields`.
    pub fn ask(&self, line: &str, fields: &str, body: &str) -> Answer {
        ask_once(self.address, line, &format!("Cookie: {}\r\n{fields}", self.cookie), body)
    }

    pub fn get(&self, path: &str) -> Answer {
        self.ask(&format!("GET {path}"), "", "")
    }

    pub fn post(&self, path: &str, form: &str) -> Answer {
        self.ask(&format!("POST {path}"), &format!("Origin: {ORIGIN}\r\n"), form)
    }

    /// The `main` part of a page.
    #[track_caller]
    pub fn reads(&self, path: &str) -> String {
        let answer = self.get(path);
        let main = between(&answer.body, "<main>", "</main>").to_owned();
        assert_eq!(answer.status, 200, "{main}");
        main
    }

    /// The label and the form of each button of the shop.
    pub fn buttons(&self) -> Vec<(String, String)> {
        let button = |html: &str| {
            let [order, seen] =
                ["order", "seen"].map(|it| between(html, &format!("name=\"{it}\" value=\""), "\""));
            (
                between(html, "<summary>", "<").to_owned(),
                format!("order={}&seen={seen}", order.replace(' ', "+")),
            )
        };
        self.reads("/services/shop").split("<details class=\"order").skip(1).map(button).collect()
    }

    /// The form of one of them.
    #[track_caller]
    pub fn form(&self, label: &str) -> String {
        let all = self.buttons();
        all.iter()
            .find(|it| it.0 == label)
            .unwrap_or_else(|| panic!("no {label} in {all:?}"))
            .1
            .clone()
    }
}

#[track_caller]
pub fn between<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    let rest = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}")).1;
    rest.split_once(end).unwrap_or_else(|| panic!("no {end} in {rest}")).0
}
