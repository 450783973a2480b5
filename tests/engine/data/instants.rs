//! Real databases that are copied while they work. Each copy is started, and has to be sound.
//!
//! Under `update`, `load` writes as fast as it can and gets the new image, `steady` writes now and then and
//! runs on, and the database is never stopped.

use serde_json::{Value, json};

use super::store::{copies, lives};
use crate::no_harm::comparison::{Host, Operator, health_check, with_data};
use crate::support::{Program, text};

const VERSIONS: [&str; 4] = ["1", "2", "3", "4"];

/// Starts a database on `/data` without passwords.
const MARIADB: &str = "mariadbd --no-defaults --user=root --datadir=/data --skip-grant-tables \
    --skip-name-resolve --socket=/tmp/socket --innodb-log-file-size=16M --innodb-buffer-pool-size=16M";

/// Moves money between accounts in SQLite, with the whole file mapped and the index of its log too.
const SQLITE: &str =
    "sqlite3 -cmd '.timeout 60000' -cmd 'pragma mmap_size = 100000000' /data/bank.db";

/// Writes one count into two files through memory maps, and never flushes them.
const MAPPED: &str = "import mmap, os, time
files = [os.open(name, os.O_RDWR | os.O_CREAT) for name in ('/data/z', '/data/a')]
maps = [os.ftruncate(file, 8) or mmap.mmap(file, 8) for file in files]
count = 0
while True:
    count += 1
    for one in maps: one[:] = b'%8d' % count
    time.sleep(0.3)";

fn shell(host: &Host, image: &str, script: &str) -> Value {
    let mut service = host.compose_service(image, "");
    service["command"] = json!(["sh", "-c", script.replace('$', "$$")]);
    service["stop_signal"] = "SIGKILL".into();
    service
}

fn client(host: &Host, image: &str, script: &str) -> Value {
    let mut service = shell(host, image, script);
    service["depends_on"] = json!({ "db": { "condition": "service_healthy" } });
    service
}

fn publish(host: &Host, program: Program) {
    let images = VERSIONS.map(|version| format!("load:{version}"));
    host.sandbox.publish_program(program, &images.each_ref().map(String::as_str));
}

/// Deploys each version of `load` beside the `others`, and passes each copy to `check`. Nothing else
/// may restart. On a busy machine an update may get no copy in its time, so they go on until three have.
/// The file `/gates/misses` counts those.
fn update(host: &Host, mut others: Value, load: impl Fn(&str) -> Value, check: impl Fn(&str)) {
    let (mut before, mut n_copies) = (None, 0);
    for (n_updates, version) in VERSIONS.iter().cycle().enumerate() {
        host.sandbox.write("gates/misses", &(n_updates.saturating_sub(1) - n_copies).to_string());
        others["load"] = load(&format!("load:{version}"));
        let output = host.deploy("app", &others).expect(0);
        let mut unchanged = lives(&host.sandbox);
        unchanged.remove(text(&host.sandbox.container("load"), "/Id"));
        assert_eq!(before.get_or_insert_with(|| unchanged.clone()), &unchanged);
        if n_updates > 0 && !format!("{output}").contains("the change goes on without") {
            let copy = copies(&host.sandbox, "snapshot").pop().expect("a copy");
            check(text(&copy, "/path"));
            n_copies += 1;
        }
        if n_copies == 3 {
            return;
        }
        assert!(n_updates < 15, "only {n_copies} of {n_updates} updates got a copy");
    }
}

/// Runs a script on a copy in a new container of an image, and returns its last line.
fn on_copy(host: &Host, copy: &str, image: &str, script: &str) -> String {
    let (mount, image) = (format!("{copy}:/data"), host.sandbox.fill(&format!("IMAGES/{image}")));
    let run = ["run", "--rm", "--network=none", "-v", &mount, &image, "sh", "-c", script];
    host.sandbox.docker(run).lines().last().unwrap_or_default().to_owned()
}

fn postgres(host: &Host) -> Value {
    host.sandbox.publish_program(Program::Postgres, &["db:1"]);
    let mut db = with_data(host.compose_service("db:1", "database"), "db");
    db["healthcheck"] = health_check("busybox grep -q ^ready /data/db/postmaster.pid");
    db["healthcheck"]["start_period"] = "4m".into();
    db
}

#[test]
fn a_conversion_in_postgres_goes_back_with_the_version_that_then_crashes() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    let db = postgres(&host);
    publish(&host, Program::NotesOnPostgres);
    let stack = |image, sql: &str, then: &str| {
        let script = format!("psql -h db -U postgres -c '{sql}'; {then}");
        json!({ "db": db, "web": client(&host, image, &script) })
    };
    let in_euros = "create table if not exists prices as select 20 as price";
    host.deploy("app", &stack("load:1", in_euros, "sleep 9999")).expect(0);
    let in_cents = "update prices set price = price * 100";
    host.deploy("app", &stack("load:2", in_cents, "exit 1"))
        .expect(2)
        .shows(&["went back; the data"]);
    let db = host.sandbox.container("db");
    let psql = ["exec", text(&db, "/Id"), "psql", "-XAt", "-h127.0.0.1", "-Upostgres", "-c"];
    assert_eq!(host.sandbox.docker(psql.into_iter().chain(["select price from prices"])), "20");
}

#[test]
fn postgres_under_pgbench_recovers_with_equal_sums() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    let db = postgres(&host);
    publish(&host, Program::Pgbench);
    let pgbench = "busybox env PGDATABASE=postgres pgbench -h db -U postgres";
    // A copy needs one round of reading without a write, so the pause grows until this machine makes that.
    let steady = format!(
        "{pgbench} -i && : >/ready && while {pgbench} -n -t 1; do sleep $(cat /gates/misses).5; done"
    );
    let mut steady = client(&host, "load:1", &steady);
    steady["healthcheck"] =
        json!({ "test": "[ -e /ready ]", "interval": "1s", "start_period": "4m" });
    let load = |image: &str| {
        let mut load = client(&host, image, &format!("exec {pgbench} -n -c 2 -T 9999"));
        load["depends_on"]["steady"] = json!({ "condition": "service_healthy" });
        load
    };
    let sums = "select count(distinct total), min(n) > 0 from (select count(*) n from pgbench_history) h,
        (select sum(abalance) total from pgbench_accounts union all select sum(tbalance) from pgbench_tellers
        union all select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) s";
    let check = format!(
        "rm /data/db/postmaster.pid; database 2>/dev/null &
        for _ in $(seq 600); do psql -XAt -h 127.0.0.1 -U postgres -c '{sums}' && break; sleep 0.2; done"
    );
    update(&host, json!({ "db": db, "steady": steady }), load, |copy| {
        assert_eq!(on_copy(&host, copy, "db:1", &check), "1|t");
    });
}

#[test]
fn mariadb_recovers_with_a_sum_of_nothing() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    publish(&host, Program::MariaDb);
    let mut db = with_data(shell(&host, "load:1", &format!("exec {MARIADB}")), "db");
    let schema = "create database if not exists bank; use bank;
        create table if not exists accounts (id int primary key, money int);
        create table if not exists moves (id serial);
        insert ignore into accounts select seq, 0 from seq_1_to_50000";
    db["healthcheck"] = health_check(&format!(
        "[ -e /ready ] || {{ mariadb -S /tmp/socket -e '{schema}' && : >/ready; }}"
    ));
    db["healthcheck"]["start_period"] = "4m".into();
    let transfers = |pause: &str| {
        format!(
            "while :; do echo \"begin; update accounts set money = money - 1 where id = $RANDOM + 1;
                insert into moves values (); update accounts set money = money + 1 where id = 40000; commit;\"
            {pause} done | mariadb -h db bank"
        )
    };
    let steady = client(&host, "load:1", &transfers("sleep 0.5;"));
    let sums = "check table accounts, moves; select sum(money),
        max(money) = (select count(*) from moves) and max(money) > 0 from accounts";
    let check = format!(
        "{MARIADB} 2>/dev/null &
        for _ in $(seq 600); do mariadb -BN -S /tmp/socket bank -e '{sums}' >/out && break; sleep 0.2; done
        echo $(cat /out)"
    );
    let load = |image: &str| client(&host, image, &transfers(""));
    update(&host, json!({ "db": db, "steady": steady }), load, |copy| {
        let expected = "bank.accounts check status OK bank.moves check status OK 0 1";
        assert_eq!(on_copy(&host, copy, "load:1", &check), expected);
    });
}

#[test]
fn sqlite_with_two_writers_recovers_with_a_sum_of_nothing() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    publish(&host, Program::NotesOnSqlite);
    let writer = |image: &str, pause: &str| {
        let script = format!(
            "{{ echo 'pragma journal_mode = wal; create table if not exists moves (money, filler);'
            while :; do echo 'begin immediate; insert into moves values (-1, randomblob(900));
                insert into moves values (1, randomblob(900)); delete from moves where rowid <= last_insert_rowid() - 9000; commit;'
            {pause} done; }} | {SQLITE}"
        );
        with_data(shell(&host, image, &script), "steady")
    };
    let check = format!(
        "echo $({SQLITE} 'pragma integrity_check; select sum(money), count(*) > 0 from moves')"
    );
    let steady = writer("load:1", "sleep 0.3;");
    update(
        &host,
        json!({ "steady": steady }),
        |image| writer(image, "sleep 0.005;"),
        |copy| {
            let found = on_copy(&host, copy, "load:1", &check);
            assert!(found.ends_with(" ok 0|1"), "{found}");
        },
    );
}

#[test]
fn writes_through_a_memory_map_are_in_the_copy_although_no_time_shows_them() {
    let Some(host) = Host::open(Operator::Renew) else { return };
    host.sandbox.publish_program(Program::Python, &["db:1"]);
    publish(&host, Program::Till);
    let mut db = with_data(shell(&host, "db:1", ""), "db");
    db["command"] = json!(["python3", "-c", MAPPED]);
    // It takes three seconds to stop, and leaves the count at that time in the data.
    let load = |image: &str| {
        let script = "trap 'sleep 3; cp /data/a /data/at-stop; exit' TERM; sleep 9999 & wait";
        let mut load = with_data(shell(&host, image, script), "db");
        load["stop_signal"] = "SIGTERM".into();
        load
    };
    update(&host, json!({ "db": db }), load, |copy| {
        let count = |name: &str| {
            let text = std::fs::read_to_string(format!("{copy}/{name}")).expect("a file");
            text.trim().parse::<u64>().expect("a count")
        };
        let [first, second, at_stop] = ["z", "a", "at-stop"].map(count);
        assert!(
            (second..=second + 1).contains(&first) && second >= at_stop,
            "{first} {second} {at_stop}"
        );
    });
}
