//! The outage of a version that exits at once: from the last answer of the old container to the first one
//! after the rollback. Every setting but `snapshot` has its default, and the images are on the host already.

use std::cell::Cell;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::change::{POLL_INTERVAL, ask, until_answered};
use crate::host::{Host, by_hand, path};
use crate::support::{Program, free_address, http, wait_for};
use crate::table::{Table, middle};

const ROUNDS: usize = 3;
/// In good bumps by hand.
const BUDGET: f64 = 5.0;
/// Beyond `down` and `up -d` by hand.
const SNAPSHOT_BUDGET: Duration = Duration::from_secs(20);
const JUST_STARTED: usize = 3;

const SERVE: &str = "trap 'exit 0' TERM; echo VERSION >/index.html; busybox httpd -f -h / & wait";
const NEED_DATABASES: &str =
    "for it in 'db 5432' 'redis 6379'; do busybox nc $$it -e busybox true || exit 1; done; ";

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Alone,
    /// One of 40 stacks on one network.
    InCrowd,
    /// It needs a PostgreSQL and a Redis without health checks, whose data renew copies.
    WithSnapshot,
}

pub fn measure(table: &mut Table) {
    for (shape, title) in [(Shape::Alone, "alone"), (Shape::InCrowd, "among 40 stacks")] {
        let Some(site) = Site::open(shape) else { return };
        let bumps = Vec::from_iter((0..ROUNDS).map(|_| site.bump_by_hand()));
        let bump = middle(&bumps);
        table.row(format!("{title}: a good bump by hand, until it answers"), bumps, None);
        for (runner, outages) in site.outages() {
            let outage = middle(&outages);
            table.row(format!("  outage of a crashing version, {runner}"), outages, None);
            table.ratio("    times the bump", outage, bump, Some(BUDGET));
        }
    }
    let Some(site) = Site::open(Shape::WithSnapshot) else { return };
    let restart = || site.by_hand(0, "docker compose down && docker compose up -d");
    let restarts = Vec::from_iter((0..ROUNDS).map(|_| site.silence_during(&restart)));
    let budget = middle(&restarts) + SNAPSHOT_BUDGET;
    table.row("with a snapshot: outage of down and up -d by hand", restarts, None);
    for (runner, outages) in site.outages() {
        table.row(format!("  outage of a crashing version, {runner}"), outages, Some(budget));
    }
}

/// The first stack of a host.
struct Site {
    shape: Shape,
    address: SocketAddr,
    version: Cell<usize>,
    host: Host,
}

impl Site {
    fn open(shape: Shape) -> Option<Site> {
        let stacks = if shape == Shape::InCrowd { 40 } else { 1 };
        let host = Host::open(stacks, 1)?;
        let site = Site { shape, address: free_address().into(), version: Cell::new(1), host };
        let sandbox = &site.host.sandbox;
        sandbox.docker(["network", "create", &sandbox.fill("SANDBOX_proxy")]);
        if shape == Shape::WithSnapshot {
            sandbox.publish_program(Program::Postgres, &["db:1"]);
            sandbox.publish_program(Program::Redis, &["redis:1"]);
        }
        for n in 1..stacks {
            let neighbour = stack(1, SERVE, free_address().into());
            sandbox.commit(&[(&path(n), &neighbour.to_string())], "A neighbour");
        }
        site.push(SERVE);
        site.host.configure(stacks, &json!({ "verify": { "soak": "0s" } }));
        sandbox.renew(["sync"]).expect(0);
        site.host.configure(stacks, &json!({ "snapshot": shape == Shape::WithSnapshot }));
        Some(site)
    }

    /// Pushes the next version, which runs this `script`.
    fn push(&self, script: &str) -> usize {
        let (sandbox, version) = (&self.host.sandbox, self.version.get() + 1);
        self.version.set(version);
        sandbox.publish(&format!("web:{version}"));
        sandbox.docker(["pull", &sandbox.fill(&format!("IMAGES/web:{version}"))]);
        let file = match self.shape {
            Shape::Alone | Shape::InCrowd => stack(version, script, self.address),
            Shape::WithSnapshot => {
                with_databases(stack(version, &format!("{NEED_DATABASES}{script}"), self.address))
            }
        };
        sandbox.commit(&[(&path(0), &file.to_string())], "Another version");
        version
    }

    fn by_hand(&self, stack: usize, script: &str) {
        by_hand(&self.host.sandbox, &self.host.folder(stack), script);
    }

    fn bump_by_hand(&self) -> Duration {
        let (address, version) = (self.address, self.push(SERVE));
        let client = thread::spawn(move || until_answered(address, version).0);
        self.by_hand(0, "git pull && docker compose up -d");
        client.join().expect("an answer")
    }

    /// The outages under `renew sync`, and under the daemon.
    fn outages(&self) -> [(&'static str, Vec<Duration>); 2] {
        let sandbox = &self.host.sandbox;
        sandbox.renew(["sync"]).expect(0);
        let by_sync = self.crashes(&|| {
            sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
        });
        sandbox.amend_config(|config| config["run_on_start"] = false.into());
        let (_daemon, listener) = sandbox.start_listening();
        let by_daemon = self.crashes(&|| {
            let last_run = || sandbox.last_runs().map(|runs| runs[0].clone());
            let (before, body) = (last_run(), self.version.get().to_string());
            http::ask(listener, "POST /hook", &http::signature(&body), &body);
            wait_for("the end of the run", 300, || {
                sleep(Duration::from_secs(5));
                (last_run() != before).then_some(())
            });
            sandbox.renew(["status", "s0", "--json"]).shows(&["rolled_back"]);
        });
        [("renew sync", by_sync), ("the daemon", by_daemon)]
    }

    fn crashes(&self, deploy: &dyn Fn()) -> Vec<Duration> {
        let once = |_| {
            self.push("exit 1");
            if self.shape == Shape::InCrowd {
                (1..=JUST_STARTED).for_each(|n| self.by_hand(n, "docker compose restart"));
            }
            self.silence_during(deploy)
        };
        (0..ROUNDS).map(once).collect()
    }

    fn silence_during(&self, work: &dyn Fn()) -> Duration {
        let outage = silence_during(self.address, work);
        outage.end - outage.start
    }
}

/// The time from the last answer before the first missing one, to the first after the last missing one.
pub fn silence_during(address: SocketAddr, work: &dyn Fn()) -> Range<Instant> {
    /// A shorter gap is a slow answer.
    const GAP_MIN: Duration = Duration::from_millis(300);
    let is_done = AtomicBool::new(false);
    let next_answer = || {
        let began = Instant::now();
        sleep(POLL_INTERVAL);
        while ask(address).is_none() {
            assert!(began.elapsed().as_secs() < 300, "the site stays down");
            sleep(POLL_INTERVAL);
        }
        Instant::now()
    };
    let mut answers = vec![next_answer()];
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::SeqCst) && answers[0].elapsed().as_secs() < 300 {
                answers.push(next_answer());
            }
        });
        work();
        is_done.store(true, Ordering::SeqCst);
    });
    let gaps = Vec::from_iter(answers.windows(2).filter(|two| two[1] - two[0] > GAP_MIN));
    gaps.first().expect("an outage")[0]..gaps[gaps.len() - 1][1]
}

fn stack(version: usize, script: &str, address: SocketAddr) -> Value {
    json!({
        "services": { "web": {
            "image": format!("IMAGES/web:{version}"),
            "restart": "unless-stopped",
            "ports": [format!("{address}:80")],
            "command": ["sh", "-c", script.replace("VERSION", &version.to_string())],
        } },
        "networks": { "default": { "external": true, "name": "SANDBOX_proxy" } },
    })
}

fn with_databases(mut file: Value) -> Value {
    let redis = "redis-server --dir /data --protected-mode no";
    for (name, command) in [("db", "database"), ("redis", redis)] {
        file["services"][name] = json!({
            "image": format!("IMAGES/{name}:1"), "command": command, "restart": "unless-stopped",
            "volumes": [format!("{name}:/data")],
        });
        file["volumes"][name] = json!({});
    }
    file["services"]["web"]["depends_on"] = json!(["db", "redis"]);
    file["networks"] = json!({});
    file
}
