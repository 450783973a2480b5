//! The outage of a crashing version whose neighbours change with it, against that of the same crash alone.
//! The settings are those of `renew init`, every time has its default, and the images come by moved tags.

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use crate::host::{by_hand, path};
use crate::memory;
use crate::outage::silence_during;
use crate::support::{Program, Sandbox, free_address, http, text, wait_for};
use crate::table::Table;

/// Beyond the same crash alone.
const BUDGET: Duration = Duration::from_secs(15);
const STACKS: usize = 10;

/// The bad version of the image dies after the time in `$DIES_AFTER`.
const APP: &str = "! is-bad || { sleep $$DIES_AFTER; exit 1; }; \
    trap 'exit 0' TERM; echo 1 >/index.html; busybox httpd -f -h / & wait";
/// It computes for a second at its start, as a framework does, and then waits for jobs.
const WORKER: &str = "trap 'exit 0' TERM; busybox timeout 1 sh -c 'while :; do :; done'; \
    while :; do redis-cli -h redis blpop jobs 0; sleep 1; done & wait";
const CHECK: &str = "busybox wget -q -O - http://127.0.0.1/";

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    /// An application that exits at once.
    Alone,
    /// It shares image, variables and a volume with a worker, beside PostgreSQL and Redis.
    WithWorker,
    /// An application with a health check that takes three seconds to die.
    SlowAlone,
    /// It has the same company, and the worker has another image.
    SlowWithWorker,
    /// It exits at once, and is one of ten stacks with data and health checks on one network.
    AmongTen,
}

pub fn measure(table: &mut Table) {
    let Some(quick) = outages(table, Shape::Alone, "alone", None) else { return };
    outages(table, Shape::WithWorker, "with a worker, PostgreSQL and Redis", Some(quick));
    outages(table, Shape::AmongTen, "among ten, since the last has started", Some(quick));
    let slow = outages(table, Shape::SlowAlone, "dying after 3 s, alone", None);
    outages(table, Shape::SlowWithWorker, "the same, with a worker of another image", slow);
}

/// Adds and returns the outages under `renew sync` and under the daemon.
fn outages(
    table: &mut Table,
    shape: Shape,
    title: &str,
    alone: Option<[Duration; 2]>,
) -> Option<[Duration; 2]> {
    let site = Site { shape, address: free_address().into(), sandbox: memory::sandbox()? };
    let sandbox = &site.sandbox;
    site.take_over();
    let by_sync = site.crash(&|| {
        sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
    });
    sandbox.amend_config(|config| config["run_on_start"] = false.into());
    let (_daemon, listener) = sandbox.start_listening();
    let by_daemon = site.crash(&|| {
        let before = sandbox.last_runs().expect("a status");
        http::ask(listener, "POST /hook", &http::signature("1"), "1");
        wait_for("the end of all runs", 300, || {
            sleep(Duration::from_secs(3));
            sandbox.last_runs()?.iter().zip(&before).all(|(new, old)| new != old).then_some(())
        });
        sandbox.renew(["status", "--json"]).shows(&["rolled_back"]);
    });
    let times = [by_sync, by_daemon];
    for (n, runner) in ["sync", "daemon"].into_iter().enumerate() {
        table.row(format!("{title}: {runner}"), vec![times[n]], alone.map(|it| it[n] + BUDGET));
    }
    Some(times)
}

/// A host whose first stack has the application.
struct Site {
    shape: Shape,
    address: SocketAddr,
    sandbox: Sandbox,
}

impl Site {
    fn stacks(&self) -> usize {
        if self.shape == Shape::AmongTen { STACKS } else { 1 }
    }

    fn take_over(&self) {
        let sandbox = &self.sandbox;
        sandbox.docker(["network", "create", &sandbox.fill("SANDBOX_proxy")]);
        sandbox.publish_program(Program::Postgres, &["db:1"]);
        sandbox.publish_program(Program::Redis, &["redis:1", "app:latest", "other:latest"]);
        let files = Vec::from_iter((0..self.stacks()).map(|n| (path(n), self.stack(n))));
        let files = Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text)));
        sandbox.commit(&files, "The stacks");
        sandbox.host_pull();
        by_hand(
            sandbox,
            &sandbox.host,
            r#"for stack in */; do (cd "$stack" && docker compose up -d); done"#,
        );
        let init = sandbox.fill("rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json");
        sandbox.renew_by_shell(&init, []).expect(0);
        sandbox.amend_config(|config| {
            config["state_dir"] = "state".into();
            config["defaults"]["image_check_every"] = "0s".into();
        });
        sandbox.renew(["sync"]).expect(0);
    }

    fn stack(&self, n: usize) -> String {
        let is_slow = matches!(self.shape, Shape::SlowAlone | Shape::SlowWithWorker);
        let service = |image: &str, script: &str| {
            json!({
                "image": format!("IMAGES/{image}:latest"), "command": ["sh", "-c", script],
                "restart": "unless-stopped", "volumes": ["files:/files"],
                "environment": {
                    "DIES_AFTER": if is_slow { 3 } else { 0 },
                    "DATABASE_URL": "postgres://db/shop", "QUEUE_URL": "redis://redis",
                },
            })
        };
        let mut services = json!({ "web": service(if n == 0 { "app" } else { "other" }, APP) });
        if n == 0 {
            services["web"]["ports"] = json!([format!("{}:80", self.address)]);
        }
        if is_slow || self.shape == Shape::AmongTen {
            services["web"]["healthcheck"] = json!({ "test": CHECK });
        }
        if matches!(self.shape, Shape::WithWorker | Shape::SlowWithWorker) {
            services["worker"] = service(if is_slow { "other" } else { "app" }, WORKER);
            services["db"] = database("db", "database");
            services["redis"] = database("redis", "redis-server --dir /data --protected-mode no");
        }
        let networks = json!({ "default": { "external": true, "name": "SANDBOX_proxy" } });
        let volumes = json!({ "files": {}, "db": {}, "redis": {} });
        format!("{:#}", json!({ "services": services, "networks": networks, "volumes": volumes }))
    }

    /// Moves the tags, and returns the outage.
    fn crash(&self, deploy: &dyn Fn()) -> Duration {
        let sandbox = &self.sandbox;
        wait_for("the health checks", 120, || {
            let is_starting = |it: &Value| it["State"]["Health"]["Status"] == "starting";
            (!sandbox.containers().iter().any(is_starting)).then_some(())
        });
        sandbox.publish_program(Program::Redis, &["other:latest"]);
        sandbox.publish_bad_program(Program::Redis, "app:latest");
        let outage = silence_during(self.address, deploy);
        let length = outage.end - outage.start;
        if self.shape != Shape::AmongTen {
            return length;
        }
        let end = Utc::now() - outage.end.elapsed();
        let containers = sandbox.containers();
        let others = containers.iter().filter(|it| text(it, "/Config/Image").contains("/other:"));
        let starts = others.map(|it| text(it, "/State/StartedAt").parse::<DateTime<Utc>>());
        let last = starts.map(|start| start.expect("a time")).max().expect("neighbours");
        length.min((end - last).to_std().unwrap_or_default())
    }
}

fn database(name: &str, command: &str) -> Value {
    json!({
        "image": format!("IMAGES/{name}:1"), "command": command, "restart": "unless-stopped",
        "volumes": [format!("{name}:/data")],
    })
}
