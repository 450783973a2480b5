//! Migrations of real databases that fail under a writing client, and are undone with their data.

use std::net::SocketAddrV4;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::{Value, json};

use crate::no_harm::comparison::notes::{Notes, Store};
use crate::no_harm::comparison::{Host, Operator, eventually, get};
use crate::support::{Program, text};

/// Migrates to the version of the image, without a transaction. Version 2 loses the notes and gives up.
/// It lasts long enough for renew to see it on a busy host, which a restore needs after half a second.
const MIGRATE: &str = r#"
[ $version = 1 ] || sleep 2
sql() {
    if [ -n "$PGHOST" ]; then psql -XqAt -U postgres -v ON_ERROR_STOP=1 -c "$1"
    else sqlite3 -bail -cmd '.timeout 60000' /data/notes.db "$1"; fi
}
[ -n "$PGHOST" ] || sql 'pragma journal_mode = wal'
sql "create table if not exists notes (word text);
    create table if not exists meta as select $version as version, 0 as dirty"
[ "$(sql 'select dirty from meta')" = 0 ]
if [ "$(sql 'select version from meta')" -lt $version ]; then
    sql 'update meta set dirty = 1; alter table notes rename to former; create table notes (word text)'
    [ $version != 2 ] || { sql 'delete from former'; echo 'the migration broke off'; exit 1; }
    sql "insert into notes select word from former; drop table former;
        update meta set dirty = 0, version = $version"
fi
"#;

/// Version 3 fails on a database that is fully migrated, which version 1 would refuse.
const SERVE: &str = "[ $version != 3 ] || { echo 'the application broke'; exit 1; }; exec notes";

/// Checks every table and index with PostgreSQL's amcheck, and prints the number of damaged rows.
const AMCHECK: &str = "begin; create extension amcheck;
    do $$ begin perform bt_index_check(oid, true) from pg_class where relkind = 'i'; end $$;
    select count(*) from (select oid from pg_class where relkind = 'r' offset 0) t, verify_heapam(t.oid);
    rollback";

fn command(parts: &[&str]) -> Value {
    let version = "read -r image _ </VERSION || :; version=${image#*:}";
    json!(["sh", "-ec", format!("{version}\n{}", parts.join("\n")).replace('$', "$$")])
}

fn host_with_snapshot_of(volume: &str) -> Option<Host> {
    let host = host_without_setting()?;
    host.sandbox.amend_config(|config| config["services"][0]["snapshot"] = json!([volume]));
    Some(host)
}

fn host_without_setting() -> Option<Host> {
    let host = Host::open(Operator::Renew)?;
    host.sandbox.amend_config(|config| {
        config["defaults"]["verify"] = json!({ "timeout": "2m", "soak": "1s" });
    });
    Some(host)
}

/// Runs `work` while a client writes. Returns each note that was acknowledged, and `None` for a failure.
fn answers_around(address: SocketAddrV4, version: u8, work: impl FnOnce()) -> Vec<Option<String>> {
    let answers = Mutex::new(Vec::new());
    std::thread::scope(|threads| {
        // Dropped by a panic too, which ends the client.
        let (_working, done) = std::sync::mpsc::channel::<()>();
        let answers = &answers;
        threads.spawn(move || {
            for number in 0.. {
                let word = format!("v{version}n{number}");
                let notes = get(address, &format!("/cgi-bin/notes?{word}")).unwrap_or_default();
                let answer = notes.lines().any(|note| note == word).then_some(word);
                answers.lock().expect("the answers").push(answer);
                let waited = done.recv_timeout(Duration::from_millis(50));
                if waited == Err(std::sync::mpsc::RecvTimeoutError::Disconnected) {
                    break;
                }
            }
        });
        assert!(eventually(|| answers.lock().expect("the answers").iter().flatten().count() >= 5));
        work();
    });
    let answers = answers.into_inner().expect("the answers").into_iter();
    answers.skip_while(Option::is_none).collect()
}

/// Deploys version 1, the two that fail, and the fix. `check` is the database's own check.
fn fail_twice_and_fix(host: &Host, notes: &Notes, stack: impl Fn(u8) -> Value, check: impl Fn()) {
    let assert_serves = |version: &str, words: &[String]| {
        notes.write(&format!("after{}", words.len()));
        assert_eq!(get(notes.address, "/version").as_deref(), Some(version));
        let found = get(notes.address, "/cgi-bin/notes").expect("the notes");
        for word in words {
            assert!(found.lines().any(|note| note == word), "{word} is lost:\n{found}");
        }
        check();
    };
    host.deploy("app", &stack(1)).expect(0);
    let mut words = Vec::new();
    for (version, last_words) in [(2, "the migration broke off"), (3, "the application broke")] {
        host.push("app", &stack(version));
        let answers = answers_around(notes.address, version, || {
            let output = host.sandbox.renew(["sync", "--json"]).expect(2);
            assert_eq!(output.json()["services"][0]["result"], "rolled_back", "{output}");
        });
        words.extend(answers.into_iter().map_while(|before_outage| before_outage));
        assert_serves("1", &words);
        host.sandbox.renew(["why", "app"]).shows(&[last_words, "set aside"]);
    }
    host.deploy("app", &stack(4)).expect(0);
    assert_serves("4", &words);
    host.sandbox.settled();
}

#[test]
fn sqlite_goes_back_with_an_application_that_migrates_at_its_start() {
    let Some(host) = host_without_setting() else { return };
    let notes = Notes::publish(&host, Store::Sqlite);
    host.sandbox.publish_program(Program::NotesOnSqlite, &["web:3", "web:4"]);
    let stack = |version| {
        let mut web = notes.checked_web(version);
        web["command"] = command(&[MIGRATE, SERVE]);
        json!({ "web": web })
    };
    fail_twice_and_fix(&host, &notes, stack, || {
        let web = &host.sandbox.ids()["web"][0];
        let check = ["exec", web, "sqlite3", "/data/notes.db", "pragma integrity_check"];
        assert_eq!(host.sandbox.docker(check), "ok");
    });
}

#[test]
fn postgres_goes_back_after_a_one_shot_has_migrated_it() {
    let Some(host) = host_with_snapshot_of("db") else { return };
    let (sandbox, notes) = (&host.sandbox, Notes::publish(&host, Store::Postgres));
    sandbox.publish_program(Program::NotesOnPostgres, &["web:3", "web:4"]);
    let stack = |version| {
        let mut stack = notes.behind_db(notes.checked_web(version));
        stack["migrate"] = json!({
            "image": stack["web"]["image"],
            "command": command(&[MIGRATE]),
            "environment": stack["web"]["environment"],
            "depends_on": stack["web"]["depends_on"],
            "dns": stack["web"]["dns"],
        });
        stack["web"]["command"] = command(&[SERVE]);
        stack["web"]["depends_on"]["migrate"] =
            json!({ "condition": "service_completed_successfully" });
        stack
    };
    fail_twice_and_fix(&host, &notes, stack, || {
        let db = sandbox.container("db");
        let db = text(&db, "/Id");
        let files = "usr/lib/postgresql/*/lib/amcheck.so usr/share/postgresql/*/extension/amcheck*";
        let install = format!("cd / && tar -c {files} | docker cp - {db}:/");
        sandbox.renew_by_shell(&install, []).expect(0);
        let check = ["exec", db, "psql", "-XqAt", "-h127.0.0.1", "-Upostgres", "-c", AMCHECK];
        assert_eq!(sandbox.docker(check), "0");
    });
    assert!(sandbox.version("migrate").starts_with("web:4 "));
}

#[test]
fn a_crashing_exporter_costs_a_shop_on_postgres_no_order() {
    let Some(host) = host_with_snapshot_of("db") else { return };
    let notes = Notes::publish(&host, Store::Postgres);
    let stack = |version: u8, command| {
        let mut stack = notes.behind_db(notes.checked_web(1));
        host.sandbox.publish(&format!("exporter:{version}"));
        stack["exporter"] = host.compose_service(&format!("exporter:{version}"), command);
        stack["exporter"]["environment"] = json!({ "DATA_SOURCE_URI": "db:5432/postgres" });
        stack["exporter"]["stop_signal"] = "SIGKILL".into();
        stack
    };
    host.deploy("app", &stack(1, "sleep 100000")).expect(0);
    host.push("app", &stack(2, "false"));
    let answers = answers_around(notes.address, 1, || {
        host.sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back", "the data stays"]);
    });
    let since_copy = answers.iter().skip_while(|it| it.is_some()).flatten();
    assert!(since_copy.count() > 0, "the shop has taken no order beside the exporter");
    let found = get(notes.address, "/cgi-bin/notes").expect("the notes");
    for word in answers.iter().flatten() {
        assert!(found.lines().any(|note| note == word), "{word} is lost:\n{found}");
    }
}

#[test]
fn postgres_goes_back_beside_a_cache_and_a_tunnel_that_no_file_ties_to_it() {
    let Some(host) = host_with_snapshot_of("db") else { return };
    let (sandbox, notes) = (&host.sandbox, Notes::publish(&host, Store::Postgres));
    sandbox.amend_config(|config| config["services"][0]["snapshot"] = true.into());
    sandbox.publish_program(Program::NotesOnPostgres, &["web:3", "web:4"]);
    sandbox.publish("relay:1");
    sandbox.write("gates/route", "exec busybox nc -ll -p 80 -e busybox nc web 8080");
    let relay = |command| {
        let mut relay = host.compose_service("relay:1", command);
        relay["stop_signal"] = "SIGKILL".into();
        relay
    };
    let stack = |version| {
        let mut stack = notes.behind_db(notes.checked_web(version));
        stack["web"]["command"] = command(&[MIGRATE, SERVE]);
        stack["web"]["ports"] = json!([]);
        stack["web"]["depends_on"]["cache"] = json!({ "condition": "service_started" });
        stack["cache"] = relay("busybox httpd -f");
        stack["tunnel"] = relay("sh /gates/route");
        stack["tunnel"]["ports"] = json!([format!("{}:80", notes.address)]);
        stack
    };
    fail_twice_and_fix(&host, &notes, stack, || {});
}
