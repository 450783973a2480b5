//! Stacks of `tests/programs/till.sh`, and a customer who keeps a ledger of confirmed rows.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddrV4;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde_json::{Value, json};

use super::store::{self, copies};
use crate::no_harm::comparison::{eventually, get};
use crate::support::{Output, Program, Sandbox, free_address, text};

/// Rows, each with the images that it went through: `7,web:1,db:1`.
pub type Rows = BTreeSet<String>;

pub struct Shop {
    pub sandbox: Sandbox,
    pub address: SocketAddrV4,
    published: RefCell<BTreeSet<String>>,
    ledger: RefCell<Rows>,
}

/// Returns `value` with the fields of `more`.
pub fn with(mut value: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut value, more) {
        fields.extend(more);
    }
    value
}

/// A compose service that takes these steps, and is healthy afterwards.
pub fn till(image: &str, steps: &[&str]) -> Value {
    json!({
        "image": format!("IMAGES/{image}"),
        "command": ([&["till"], steps].concat()),
        "restart": "no",
        "dns": ["127.0.0.1"],
        // runc compiles the filter anew for each health check, which is most of what one costs.
        "security_opt": ["seccomp=unconfined"],
        "healthcheck": { "test": "[ -e /ready ]", "interval": "1s", "start_period": "10m" },
    })
}

/// Gives a compose service a health check that fails after some seconds, however well it works.
pub fn sick(service: Value) -> Value {
    with(service, json!({ "healthcheck": { "test": "false", "interval": "1s", "retries": 5 } }))
}

/// The owner of `./data`.
pub fn db(tag: &str) -> Value {
    with(till(&format!("db:{tag}"), &["listen"]), json!({ "volumes": ["./data:/data"] }))
}

/// A compose service that names `db`, and waits for it.
pub fn client(image: &str, steps: &[&str]) -> Value {
    let ties = json!({
        "environment": { "UPSTREAM": "db" },
        "depends_on": { "db": { "condition": "service_healthy" } },
    });
    with(till(image, steps), ties)
}

/// A client that writes rows of its own.
pub fn worker(image: &str) -> Value {
    with(client(image, &["write"]), json!({ "volumes": ["./ledger:/ledger"] }))
}

/// Hands out jobs, and keeps them only in memory.
pub fn queue() -> Value {
    with(till("queue:1", &["listen"]), json!({ "tmpfs": ["/data"] }))
}

/// A worker that takes the job for each of its rows from `queue`.
pub fn queue_worker(image: &str) -> Value {
    let mut worker = worker(image);
    worker["environment"]["QUEUE"] = "queue".into();
    worker["depends_on"]["queue"] = json!({ "condition": "service_healthy" });
    worker
}

/// Somebody who writes a row without calling the shop.
#[derive(Debug, Clone, Copy)]
pub enum Intruder {
    /// `docker exec` in the owner of the data.
    Exec,
    /// `docker compose run` of another stack that mounts the data.
    Job,
}

/// A write beside a version of `web` whose tag ends in `-stuck`.
#[derive(Debug, Clone, Copy)]
pub struct Intrusion {
    pub by: Intruder,
    /// The compose service that has the rows.
    pub owner: &'static str,
    pub version: usize,
}

/// A client that migrates, and exits.
pub fn migration(image: &str) -> Value {
    with(client(image, &["upgrade", "end"]), json!({ "healthcheck": { "disable": true } }))
}

fn rows_in(folder: &Path) -> Rows {
    let rows = fs::read_to_string(folder.join("rows")).unwrap_or_default();
    rows.split_inclusive('\n')
        .filter_map(|row| row.strip_suffix('\n'))
        .filter(|row| !row.is_empty())
        .map(Into::into)
        .collect()
}

fn order(address: SocketAddrV4) -> Option<String> {
    static NUMBER: AtomicUsize = AtomicUsize::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    get(address, &format!("/cgi-bin/till?{number}")).filter(|row| row.contains(','))
}

/// Orders until the sender of `done` is dropped, and returns the confirmed rows.
///
/// An order that meets a stopped container may hang for seconds, so the next one does not wait for it.
fn keep_ordering(address: SocketAddrV4, done: &Receiver<()>) -> Rows {
    const PAUSE: Duration = Duration::from_millis(200);
    const PATIENCE: Duration = Duration::from_millis(500);
    std::thread::scope(|threads| {
        let mut orders = Vec::new();
        while done.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
            let (ordering, ended) = channel::<()>();
            orders.push(threads.spawn(move || {
                let _ordering = ordering;
                order(address)
            }));
            let _ = ended.recv_timeout(PATIENCE);
        }
        orders.into_iter().filter_map(|order| order.join().expect("an order")).collect()
    })
}

impl Shop {
    /// A shop in which nothing runs yet, with further settings for its service.
    pub fn open(settings: Value) -> Option<Shop> {
        Sandbox::open().map(|sandbox| Shop::within(sandbox, settings))
    }

    pub fn within(sandbox: Sandbox, settings: Value) -> Shop {
        let (published, ledger) = Default::default();
        let shop = Shop { sandbox, address: free_address(), published, ledger };
        shop.configure(settings);
        shop
    }

    pub fn configure(&self, settings: Value) {
        store::configure(&self.sandbox, &with(json!({ "snapshot": ["./data"] }), settings));
    }

    /// A shop for which nobody has written `snapshot`.
    pub fn without_setting() -> Option<Shop> {
        Shop::open(json!({ "snapshot": null }))
    }

    /// Gives the service a `pre_script` that objects to everything.
    pub fn object(&self) {
        self.configure(json!({ "pre_script": "object.sh" }));
    }

    /// Gives a compose service the port that the customer uses.
    pub fn in_front(&self, service: Value) -> Value {
        with(service, json!({ "ports": [format!("{}:80", self.address)] }))
    }

    /// The application, which migrates `db` at its start.
    pub fn web(&self, tag: &str) -> Value {
        self.in_front(client(&format!("web:{tag}"), &["check", "upgrade", "listen"]))
    }

    /// The same, with its data in `./data`.
    pub fn web_with_data(&self, tag: &str) -> Value {
        let web = till(&format!("web:{tag}"), &["check", "upgrade", "listen"]);
        with(self.in_front(web), json!({ "volumes": ["./data:/data"] }))
    }

    /// Takes the customer's orders, and passes them on to an `upstream` that it depends on.
    pub fn front_end(&self, image: &str, upstream: &str) -> Value {
        let ties = json!({ "environment": { "UPSTREAM": upstream }, "depends_on": [upstream] });
        self.in_front(with(till(image, &["listen"]), ties))
    }

    /// The same, with a route that no compose file shows.
    pub fn tunnel(&self, upstream: &str) -> Value {
        self.sandbox.write("route", &format!("export UPSTREAM={upstream}\n"));
        let route = format!("{}/route:/route:ro", self.sandbox.root().display());
        with(
            self.in_front(till("tunnel:1", &[". /route", "listen"])),
            json!({ "volumes": [route] }),
        )
    }

    /// Commits these compose services, and publishes their new images.
    pub fn push(&self, services: &Value) {
        self.push_with(services, json!({}));
    }

    /// The same, with `more` keys at the top of the compose file.
    pub fn push_with(&self, services: &Value, more: Value) {
        for service in services.as_object().expect("compose services").values() {
            let image = text(service, "/image").trim_start_matches("IMAGES/");
            if self.published.borrow_mut().insert(image.to_owned()) {
                self.sandbox.publish_program(Program::Till, &[image]);
            }
        }
        let parent = self.sandbox.author("rev-list --all --count");
        let stack = with(json!({ "services": services, "x-commit": parent }), more);
        self.sandbox.commit(
            &[("compose.yaml", &format!("{stack:#}")), ("object.sh", "#!/bin/sh\nexit 1\n")],
            "Change the shop",
        );
    }

    /// Pushes, and syncs with this result while the customer orders.
    #[track_caller]
    pub fn deploy(&self, services: &Value, result: &str) -> Output {
        self.push(services);
        let code = if result == "changed" { 0 } else { 2 };
        self.with_customer(|| store::sync(&self.sandbox, code, result))
    }

    /// Runs `work` while the customer orders.
    pub fn with_customer<T>(&self, work: impl FnOnce() -> T) -> T {
        let address = self.address;
        std::thread::scope(|threads| {
            // Dropped by a panic too, which ends the customer.
            let (working, done) = channel::<()>();
            let customer = threads.spawn(move || keep_ordering(address, &done));
            let result = work();
            drop(working);
            self.ledger.borrow_mut().extend(customer.join().expect("a customer"));
            result
        })
    }

    /// Orders once, and returns the row if it was confirmed.
    pub fn try_order(&self) -> Option<String> {
        order(self.address).inspect(|row| self.ledger.borrow_mut().extend([row.clone()]))
    }

    /// Runs `work`. Once the data has the schema of a stuck version, the `intrusion` writes a row. That version
    /// crashes once the intruder is gone.
    pub fn with_intrusion<T>(&self, intrusion: Intrusion, work: impl FnOnce() -> T) -> T {
        let Intrusion { by, owner, version } = intrusion;
        let (id, data) = (&self.sandbox.id, self.sandbox.host.join("data").display().to_string());
        let job = json!({ "image": "IMAGES/web:1", "network_mode": "none", "volumes": [format!("{data}:/data")] });
        let other = json!({ "name": "SANDBOX-other", "services": { "job": job } });
        self.sandbox.write("other.yaml", &self.sandbox.fill(&other.to_string()));
        let command = match by {
            Intruder::Exec => format!("docker exec -e GUEST=1 {id}-{owner}-1"),
            Intruder::Job => "docker compose -f other.yaml run --rm -T job".to_owned(),
        };
        let script = format!(
            "until grep -qx {version} {data}/schema; do [ -e over-{version} ] && exit; sleep 0.1; done
            {command} till 'request {by:?}{version}' end; : >{data}/go-{version}"
        );
        let intruder = self.sandbox.start_by_shell(&script, &[]);
        let result = work();
        self.sandbox.write(&format!("over-{version}"), "");
        let answer = intruder.finish().stdout;
        self.ledger
            .borrow_mut()
            .extend(answer.lines().filter(|it| it.contains(',')).map(Into::into));
        result
    }

    /// Fails unless an order goes through these images. Returns its row.
    #[track_caller]
    pub fn order_through(&self, images: &str) -> String {
        let mut row = None;
        eventually(|| {
            row = self.try_order();
            row.is_some()
        });
        let row = row.expect("an answer");
        assert_eq!(row.split_once(',').map(|(_, rest)| rest), Some(images));
        row
    }

    /// The confirmed rows of customer and worker that are not in the data. A restore of the worker's ledger
    /// takes no confirmation back.
    pub fn missing(&self) -> Rows {
        let mut confirmed = &*self.ledger.borrow() | &rows_in(&self.sandbox.host.join("ledger"));
        if self.sandbox.host.join("ledger").exists() {
            confirmed.extend(self.rows_in_copies_of("/ledger"));
        }
        &confirmed - &rows_in(&self.sandbox.host.join("data"))
    }

    /// The rows in the copies of the data that `status` lists.
    pub fn in_copies(&self) -> Rows {
        self.rows_in_copies_of("/data")
    }

    fn rows_in_copies_of(&self, folder: &str) -> Rows {
        let all = ["snapshot", "set_aside"].map(|kind| copies(&self.sandbox, kind)).concat();
        let of_folder = all.iter().filter(|copy| text(copy, "/of").ends_with(folder));
        of_folder.flat_map(|copy| rows_in(text(copy, "/path").as_ref())).collect()
    }

    /// Fails unless a command has restored the data, and has set aside only rows that went through `image`.
    #[track_caller]
    pub fn assert_set_aside_only(&self, image: &str) {
        assert!(!copies(&self.sandbox, "set_aside").is_empty(), "the data has stayed");
        let missing = self.missing();
        assert!(missing.iter().all(|row| row.contains(image)), "{missing:?}");
        assert!(missing.is_subset(&self.in_copies()), "{missing:?}");
    }

    /// Fails unless the data was restored, and has every confirmed row.
    #[track_caller]
    pub fn assert_data_restored(&self) {
        assert!(!copies(&self.sandbox, "set_aside").is_empty(), "the data has stayed");
        assert_eq!(self.missing(), Rows::new());
    }

    #[track_caller]
    pub fn assert_data_stayed(&self) {
        assert_eq!((self.missing(), copies(&self.sandbox, "set_aside")), Default::default());
    }

    /// Fails unless an `image` has taken orders, and all of them are in the data.
    #[track_caller]
    pub fn assert_orders_stayed(&self, image: &str) {
        self.assert_data_stayed();
        assert!(
            self.ledger.borrow().iter().any(|row| row.contains(image)),
            "{image} took no order"
        );
    }

    /// The time of the last start of a compose service, in a form that sorts.
    pub fn started(&self, service: &str) -> String {
        text(&self.sandbox.container(service), "/State/StartedAt").trim_end_matches('Z').to_owned()
    }

    /// Runs renew with the words of a line.
    pub fn renew(&self, line: &str) -> Output {
        crate::support::run(self.sandbox.renew_command(&Vec::from_iter(line.split(' ')), &[]))
    }

    /// Types the first command in an `output` that has this word.
    #[track_caller]
    pub fn follow_advice(&self, output: &Output, word: &str) -> Output {
        self.renew(&advice(output, word).unwrap_or_else(|| panic!("no {word} in {output}")))
    }

    pub fn status(&self) -> Value {
        self.renew("status --json").json()["services"][0].take()
    }
}

/// The arguments of the first command in an `output` that has this word.
pub fn advice(output: &Output, word: &str) -> Option<String> {
    let quoted = [&output.stdout, &output.stderr].into_iter().flat_map(|text| text.split('`'));
    quoted.filter_map(|it| it.strip_prefix("renew ")).find(|it| it.contains(word)).map(Into::into)
}
