//! A stack with the job `dump`, which notes each of its runs, and ends when a test lets it.

use std::fs;

use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};

use crate::change::asking::configure;
use crate::crossings::host::compose_service;
use crate::support::{Output, Sandbox, wait_for};

/// Notes its image, its variable and its mounted file. It exits with 0 when it is stopped.
const DUMP: &str = r#"trap 'echo stopped >>/out/ends; exit 0' TERM
read -r image _ </VERSION; echo "$image $LEVEL $(cat /script)" >>/out/runs
echo "dumping with $PASSWORD"
while [ -e /out/gate ]; do sleep 0.1; done
echo done >>/out/ends; exit $(cat /out/code)"#;

/// Exits in version 3, after it has written to its data.
const WEB: &str = r#"trap 'exit 0' TERM
case $(cat /VERSION) in web:3*) echo broken >/data/row; exit 1; esac
[ -e /data/row ] || echo first >/data/row; sleep 9999 & wait"#;

pub const PASSWORD: &str = "hunter2-of-the-dump";

pub struct Shop {
    pub sandbox: Sandbox,
}

/// The stack in which `web` and `dump` have this version of one image.
pub fn stack(version: u32) -> Value {
    let [mut web, mut dump] = [WEB, DUMP].map(compose_service);
    for service in [&mut web, &mut dump] {
        service["image"] = json!(format!("IMAGES/web:{version}"));
        service["stop_grace_period"] = json!("20s");
    }
    web["environment"] = json!({ "LEVEL": "1" });
    web["volumes"] = json!(["data:/data"]);
    dump["profiles"] = json!(["jobs"]);
    dump["restart"] = json!("always");
    dump["depends_on"] = json!(["web"]);
    dump["environment"] = json!({ "LEVEL": "1", "PASSWORD": PASSWORD });
    dump["volumes"] = json!(["../out:/out", "./script:/script:ro", "data:/data:ro"]);
    json!({
        "x-renew": { "jobs": { "dump": { "schedule": "@every 24h" } } },
        "services": { "web": web, "dump": dump },
        "volumes": { "data": {} },
    })
}

impl Shop {
    /// Pushes version 1, and deploys nothing.
    pub fn open(settings: Value) -> Option<Shop> {
        let shop = Shop { sandbox: Sandbox::open()? };
        for version in 1..=4 {
            shop.sandbox.publish(&format!("web:{version}"));
        }
        configure(&shop.sandbox, settings);
        fs::create_dir(shop.sandbox.root().join("out")).expect("a folder");
        shop.sandbox.write("out/code", "0");
        shop.push_with(&stack(1), "a");
        Some(shop)
    }

    pub fn deployed(settings: Value) -> Option<Shop> {
        Shop::open(settings).inspect(|shop| drop(shop.sync(0)))
    }

    pub fn push(&self, stack: &Value) {
        self.sandbox.commit(&[("compose.yaml", &format!("{stack:#}"))], "Change the stack");
    }

    /// Pushes a stack together with the file that `dump` mounts.
    pub fn push_with(&self, stack: &Value, script: &str) {
        let files = [("compose.yaml", &*format!("{stack:#}")), ("script", script)];
        self.sandbox.commit(&files, "Change the stack");
    }

    #[track_caller]
    pub fn sync(&self, code: i32) -> Output {
        self.sandbox.renew(["sync"]).expect(code)
    }

    /// Runs `dump` by the command, and returns what it has noted.
    #[track_caller]
    pub fn run(&self) -> String {
        self.sandbox.renew(["job", "app", "dump"]).expect(0);
        self.runs().pop().expect("a run")
    }

    /// Lets so many `hours` pass for the schedule of `dump`.
    pub fn skip(&self, hours: i64) {
        self.amend_state(|job| {
            let then = json!(Utc::now() - TimeDelta::hours(hours));
            (job["scheduled_at"], job["served_until"]) = (then.clone(), then.clone());
            if let Some(last) = job["last"].as_object_mut() {
                last.insert("ended".to_owned(), then);
            }
        });
    }

    pub fn amend_state(&self, change: impl FnOnce(&mut Value)) {
        let path = self.sandbox.state().join("jobs/app.json");
        let text = fs::read_to_string(&path).expect("the state of the jobs");
        let mut state: Value = serde_json::from_str(&text).expect("JSON");
        change(&mut state["all"][0]);
        let new = self.sandbox.root().join("jobs.json");
        fs::write(&new, state.to_string()).and_then(|()| fs::rename(new, path)).expect("a file");
    }

    /// Makes `dump` due, and lets a sync start a run that lasts until [`Shop::release`].
    #[track_caller]
    pub fn start_long_run(&self) {
        let n_before = self.runs().len();
        self.sandbox.write("out/gate", "");
        self.skip(25);
        self.sandbox.renew(["sync"]);
        wait_for("a run", 120, || (self.runs().len() > n_before).then_some(()));
    }

    /// Lets `dump` end, and waits for that.
    pub fn release(&self) {
        let _ = fs::remove_file(self.sandbox.root().join("out/gate"));
        wait_for("the end of the job", 120, || (self.state() != "running").then_some(()));
    }

    /// The state of the container of `dump`; empty if it has none.
    pub fn state(&self) -> String {
        let name = self.sandbox.fill("SANDBOX-dump-job");
        let found = self.sandbox.try_docker(["inspect", "-f", "{{.State.Status}}", &name]);
        found.stdout.trim().to_owned()
    }

    pub fn runs(&self) -> Vec<String> {
        self.lines("runs")
    }

    pub fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.sandbox.root().join("out").join(file));
        text.unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// `dump` in the status.
    pub fn job(&self) -> Value {
        self.sandbox.renew(["status", "--json"]).json()["services"][0]["jobs"][0].clone()
    }

    /// The version of the image that `web` runs.
    pub fn web(&self) -> String {
        let image = self.sandbox.container("web")["Config"]["Labels"]["version"].take();
        image.as_str().and_then(|it| it.split(' ').next()).unwrap_or_default().to_owned()
    }
}
