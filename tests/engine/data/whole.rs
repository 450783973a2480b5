//! A restore is complete: it takes all volumes of a database, and reaches the readers of the data.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::shop::{Shop, db, till, with};
use super::store::{copies, sync};
use crate::support::{Front, Output, Program, Turn, wait_for};

/// Starts PostgreSQL with its log in `/wal`.
const POSTGRES: &str = "chown postgres /data /wal
    [ -e /data/db ] || su postgres -c 'TZ=UTC initdb --no-sync --no-locale --auth=trust \
        --wal-segsize=1 -D /data/db --waldir=/wal/log'
    exec database";

/// A shop whose `web` runs one statement on a real PostgreSQL, under names that do not speak of one.
struct Books(Shop);

impl Books {
    fn open(snapshot: &Value) -> Option<Books> {
        let shop = Shop::open(json!({ "snapshot": snapshot }))?;
        shop.sandbox.publish_program(Program::Postgres, &["books:1"]);
        shop.sandbox.publish_program(Program::NotesOnPostgres, &["web:1", "web:2"]);
        let books = Books(shop);
        books.push("1", "exec sleep 100000");
        sync(&books.0.sandbox, 0, "changed");
        books.sql("create table prices as select 1 as cents");
        Some(books)
    }

    fn push(&self, tag: &str, script: &str) {
        let books = json!({
            "image": "IMAGES/books:1",
            "command": ["sh", "-ec", POSTGRES],
            "stop_signal": "SIGINT",
            "volumes": ["tables:/data", "wal:/wal"],
            "healthcheck": {
                "test": "busybox grep -q ^ready /data/db/postmaster.pid",
                "interval": "1s",
                "start_period": "10m",
            },
        });
        let web = json!({
            "image": format!("IMAGES/web:{tag}"),
            "command": ["sh", "-c", script],
            "stop_signal": "SIGKILL",
            "healthcheck": { "test": format!("[ {tag} = 1 ]"), "interval": "1s", "start_period": "10m" },
            "depends_on": { "books": { "condition": "service_healthy" } },
        });
        let stack = json!({
            "services": { "books": books, "web": web },
            "volumes": { "tables": {}, "wal": {} },
        });
        self.0.sandbox.commit(&[("compose.yaml", &format!("{stack:#}"))], "A version");
    }

    /// Deploys a version that raises the price and crashes.
    fn fail(&self) -> Output {
        self.sql("checkpoint");
        self.push("2", "psql -X -h books -U postgres -c 'update prices set cents = 2'; exit 1");
        self.0.renew("sync").expect(2)
    }

    #[track_caller]
    fn sql(&self, statement: &str) -> String {
        let (sandbox, id) = (&self.0.sandbox, &self.0.sandbox.ids()["books"][0]);
        let psql = ["exec", id, "psql", "-XqAt", "-h127.0.0.1", "-Upostgres", "-c", statement];
        sandbox.docker(psql)
    }
}

#[test]
fn postgres_is_restored_with_its_log_on_a_second_volume() {
    let Some(books) = Books::open(&Value::Null) else { return };
    books.fail().shows(&["rolled_back", "_tables went back", "_wal went back"]);
    assert_eq!(books.sql("select cents from prices"), "1");

    books.0.renew("restore app").expect(0);
    assert_eq!(books.sql("select cents from prices"), "2");
}

#[test]
fn half_of_postgres_is_restored_neither_by_renew_nor_by_command() {
    let Some(books) = Books::open(&json!(["tables"])) else { return };
    books.fail().shows(&["rolled_back", "only a part"]);
    let refused = books.0.renew("rollback app --to 1 --with-data").expect(1);
    assert!(refused.stderr.contains("_wal hold one PostgreSQL database"), "{refused}");
    assert_eq!(books.sql("select cents from prices"), "2");
}

#[test]
fn unlogged_tables_are_emptied_only_by_a_command_that_says_so() {
    let Some(books) = Books::open(&Value::Null) else { return };
    books.sql("create unlogged table carts as select 1");
    books.push("2", "exit 1");
    books.0.renew("plan").shows(&["the data stays: a restore would empty"]);
    let failed = books.fail().shows(&["and empties PostgreSQL's unlogged tables"]);
    assert_eq!(books.sql("select cents, (select count(*) from carts) from prices"), "2|1");

    books.0.follow_advice(&failed, "--with-data").expect(0).shows(&["empties its unlogged tables"]);
    assert_eq!(books.sql("select cents, (select count(*) from carts) from prices"), "1|0");
}

#[test]
fn a_volume_that_is_left_out_keeps_the_data_only_once_it_has_content() {
    let Some(shop) = Shop::without_setting() else { return };
    let push = |tag: &str, step: &str| {
        let web = till(&format!("web:{tag}"), &["upgrade", step]);
        shop.push(&json!({ "web": with(web, json!({ "volumes": ["./data:/data", "/spare"] })) }));
    };
    let n_restores = || copies(&shop.sandbox, "set_aside").len();
    push("1", "true");
    sync(&shop.sandbox, 0, "changed");
    let doctor = shop.renew("doctor").shows(&["anonymous volume"]);
    assert!(!doctor.stdout.contains("only by your command"), "{doctor}");
    push("2", "pause 2; exit 1");
    sync(&shop.sandbox, 2, "rolled_back");
    assert_eq!(n_restores(), 1);

    push("3", ": >/spare/state; exit 1");
    sync(&shop.sandbox, 2, "rolled_back").shows(&["only a part"]);
    assert_eq!(n_restores(), 1);
}

/// A shop that has gone from version 1 to 2, and a container of another stack that reads its data.
fn shop_with_reader() -> Option<(Shop, String)> {
    let shop = Shop::without_setting()?;
    for tag in ["1", "2"] {
        let db = with(db(tag), json!({ "command": ["till", "upgrade"] }));
        shop.push(&json!({ "db": db }));
        sync(&shop.sandbox, 0, "changed");
    }
    let name = shop.sandbox.fill("SANDBOX-backup");
    let mount = format!("{}/data:/seen:ro", shop.sandbox.host.display());
    let image = shop.sandbox.fill("IMAGES/db:1");
    let run = ["run", "-d", "--network=none", "--name", &name, "-v", &mount, &image, "till"];
    shop.sandbox.docker(run);
    Some((shop, name))
}

fn schema_seen_by(shop: &Shop, reader: &str) -> String {
    shop.sandbox.docker(["exec", reader, "cat", "/seen/schema"])
}

#[test]
fn a_reader_of_another_stack_is_restarted_on_the_restored_data() {
    let Some((shop, reader)) = shop_with_reader() else { return };
    shop.renew("rollback app --with-data").expect(0);
    assert_eq!(schema_seen_by(&shop, &reader), "1");

    let started = || shop.sandbox.docker(["inspect", "-f", "{{.State.StartedAt}}", &reader]);
    let before = started();
    shop.renew("sync").expect(0);
    assert_eq!(started(), before, "it is restarted once");
    shop.renew("discard app").expect(0);
}

#[test]
fn a_reader_is_restarted_by_the_run_after_a_kill() {
    let Some((shop, reader)) = shop_with_reader() else { return };
    let (socket, engine) = (shop.sandbox.root().join("front.sock"), shop.sandbox.engine_socket());
    let has_paused = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_paused);
    // The first start comes after the exchange.
    let front = Front::unix(&socket, engine.as_ref(), move |line, _| {
        while line.contains("/start") {
            flag.store(true, Ordering::SeqCst);
            std::thread::park();
        }
        Turn::Pass
    });
    shop.sandbox.amend_config(|config| {
        config["docker"] = json!({ "host": format!("unix://{}", front.address) });
    });
    let cut_off = shop.sandbox.start_renew(["rollback", "app", "--with-data"]);
    wait_for("the start", 240, || has_paused.load(Ordering::SeqCst).then_some(()));
    cut_off.kill_alone();
    shop.configure(json!({ "snapshot": null }));
    assert_eq!(copies(&shop.sandbox, "set_aside").len(), 1);
    assert_eq!(schema_seen_by(&shop, &reader), "2");

    shop.renew("sync").expect(0);
    assert_eq!(schema_seen_by(&shop, &reader), "1");
}
