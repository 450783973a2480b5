//! Real programs end up no worse with renew than by hand: migrations, a database outage, a backup, a proxy,
//! and generated changes. `SEEDS=100` compares 100 generated changes and `SEED=7` one; together they compare
//! 100 from seed 7 on.

use std::net::SocketAddrV4;

use serde_json::{Value, json};

use crate::no_harm::comparison::notes::{Notes, Store};
use crate::no_harm::comparison::{Host, Operator, Outcome, eventually, generator, get, twice};
use crate::support::{Output, Program, free_address, text};

/// The number of seeds, unless more are asked for.
const SEEDS: u64 = 7;

/// Fails unless version 2 answers with both notes, by hand and by renew.
#[track_caller]
fn ends_alike(events: impl Fn(&Host) -> Outcome) {
    let Some((by_hand, by_renew)) = twice(events) else { return };
    assert_eq!(by_hand, Outcome::of(&[("web", "2")], &["before", "after"]));
    assert_eq!(by_renew, by_hand);
}

/// Version 2 keeps migrating until the run that deployed it and the next run have ended. The first
/// has this exit `code`.
fn overdue_migration(
    host: &Host,
    notes: &Notes,
    code: i32,
    stack: impl Fn(u8) -> Value,
) -> Outcome {
    host.deploy("app", &stack(1)).expect(0);
    notes.write("before");
    host.verify_timeout("10s");
    host.close_gate("migration");
    host.deploy("app", &stack(2)).expect(if host.operator == Operator::Renew { code } else { 0 });
    host.wait_for_health("web", "2", "unhealthy");
    host.next_run();
    host.open_gate("migration");
    host.wait_for_health("web", "2", "healthy");
    notes.write("after");
    notes.outcome(&[])
}

#[test]
fn a_migration_that_outlasts_the_timeout_is_left_running() {
    ends_alike(|host| {
        let notes = Notes::publish(host, Store::Sqlite);
        // It consists of short commands, so renew asks for a human.
        overdue_migration(host, &notes, 2, |version| json!({ "web": notes.checked_web(version) }))
    });
}

#[test]
fn a_migration_whose_work_is_done_by_the_database_is_left_running() {
    ends_alike(|host| {
        let notes = Notes::publish(host, Store::Postgres);
        overdue_migration(host, &notes, 0, |version| notes.behind_db(notes.checked_web(version)))
    });
}

/// One commit brings a `web` that migrates and an `exporter` that crashes.
fn web_stays_on_its_migrated_data(exporter_depends_on: &[&str]) {
    let Some((by_hand, by_renew)) = twice(|host| {
        let notes = Notes::publish(host, Store::Sqlite);
        host.sandbox.publish_program(Program::Member, &["exporter:1", "exporter:2"]);
        let address = free_address();
        let stack = |version, crashes| {
            let mut exporter = host.compose_service(&format!("exporter:{version}"), "member");
            exporter["environment"] = json!({ "START": "0", "CRASHES": crashes });
            exporter["ports"] = json!([format!("{address}:8080")]);
            exporter["depends_on"] = json!(exporter_depends_on);
            json!({ "web": notes.checked_web(version), "exporter": exporter })
        };
        host.deploy("app", &stack(1, "0")).expect(0);
        notes.write("before");
        // For this long, the crashes may be attributed to the start of `web`.
        host.verify_timeout("20s");
        host.deploy("app", &stack(2, "100000"));
        notes.write("after");
        notes.outcome(&[("exporter", address)])
    }) else {
        return;
    };
    assert_eq!(by_hand, Outcome::of(&[("web", "2")], &["before", "after"]));
    assert_eq!(by_renew, Outcome::of(&[("web", "2"), ("exporter", "1")], &["before", "after"]));
}

#[test]
fn a_migrated_application_is_not_rolled_back_for_an_unrelated_failure() {
    web_stays_on_its_migrated_data(&[]);
}

#[test]
fn a_migrated_application_runs_after_the_rollback_of_its_dependent() {
    web_stays_on_its_migrated_data(&["web"]);
}

#[test]
fn a_restart_of_the_database_of_another_service_does_not_fail_the_probation() {
    ends_alike(|host| {
        let notes = Notes::publish(host, Store::Postgres);
        host.sandbox.amend_config(|config| {
            let database = json!({ "name": "database", "compose_files": ["database.yaml"] });
            config["services"].as_array_mut().expect("services").push(database);
        });
        host.deploy("database", &json!({ "db": notes.checked_db() })).expect(0);
        host.wait_for_health("db", "1", "healthy");
        host.deploy("app", &json!({ "web": notes.web(1) })).expect(0);
        notes.write("before");
        host.deploy("app", &json!({ "web": notes.web(2) })).expect(0);
        notes.write("after");
        let db = host.sandbox.container("db");
        host.close_gate("database");
        host.sandbox.docker(["restart", text(&db, "/Id")]);
        notes.wait_for_restarts("2", 3);
        // One run finds the application in its crash loop, the next finds it recovered.
        host.next_run();
        host.open_gate("database");
        notes.outcome(&[])
    });
}

#[test]
fn the_daemon_leaves_a_database_stopped_for_its_backup() {
    ends_alike(|host| {
        let (sandbox, notes) = (&host.sandbox, Notes::publish(host, Store::Postgres));
        let stack = |version| {
            let mut stack = notes.behind_db(notes.web(version));
            stack["db"]["labels"] = json!({ "docker-volume-backup.stop-during-backup": "true" });
            stack
        };
        host.deploy("app", &stack(1)).expect(0);
        notes.write("before");
        host.deploy("app", &stack(2)).expect(0);
        notes.write("after");
        sandbox.amend_config(|config| config["defaults"]["schedule"] = "@every 2s".into());
        let daemon = (host.operator == Operator::Renew).then(|| sandbox.start_renew(["run"]));
        let wait_for_runs = |count| daemon.iter().for_each(|_| sandbox.wait_for_runs(count));
        wait_for_runs(1);

        let db = text(&sandbox.container("db"), "/Id").to_owned();
        let started = sandbox.container("db")["State"]["StartedAt"].clone();
        sandbox.docker(["stop", &db]);
        wait_for_runs(3);
        let (image, backup) = (sandbox.fill("IMAGES/db:1"), sandbox.fill("SANDBOX-backup"));
        let copy = ["run", "--rm", "--network=none", "--volumes-from", &db, "-v"];
        let into = [&format!("{backup}:/backup"), &image, "cp", "-a", "/data/db", "/backup"];
        sandbox.docker(copy.into_iter().chain(into));
        assert_eq!(sandbox.container("db")["State"]["StartedAt"], started, "started in its backup");
        // The application is in probation, and has lost its database.
        notes.wait_for_restarts("2", 3);
        wait_for_runs(2);
        sandbox.docker(["start", &db]);

        let volume = format!("{backup}:/data");
        let restored =
            sandbox.docker(["run", "-d", "--network=none", "-v", &volume, &image, "database"]);
        let rows = notes.rows_in(&restored);
        assert!(["before", "after"].iter().all(|row| rows.contains(row)), "restored: {rows}");
        notes.write("after");
        wait_for_runs(2);
        if let Some(daemon) = daemon {
            daemon.terminate();
            host.finish(daemon);
        }
        notes.outcome(&[])
    });
}

/// nginx looks `web` up once, when it starts.
const NGINX: &str = "
daemon off; user root; pid /nginx.pid; events {}
http {
    access_log off;
    client_body_temp_path /body; proxy_temp_path /proxy; fastcgi_temp_path /fastcgi;
    uwsgi_temp_path /uwsgi; scgi_temp_path /scgi;
    server { listen 8080; location / { proxy_pass http://web:8080; proxy_connect_timeout 3s; } }
}
";

/// Replaces `web`, behind nginx at `proxy`, with a container that has another address. Returns the outcome
/// and the output of the change.
fn address_changes(host: &Host, proxy: SocketAddrV4) -> (Outcome, Output) {
    let (sandbox, notes) = (&host.sandbox, Notes::publish(host, Store::Sqlite));
    sandbox.publish_program(Program::Nginx, &["proxy:1"]);
    sandbox.commit(&[("nginx.conf", NGINX)], "Configure the proxy");
    let stack = |version| {
        let mut nginx = host.compose_service("proxy:1", "nginx -e stderr -c /nginx.conf");
        nginx["volumes"] = json!(["./nginx.conf:/nginx.conf:ro"]);
        nginx["ports"] = json!([format!("{proxy}:8080")]);
        nginx["depends_on"] = json!(["web"]);
        json!({ "web": notes.web(version), "proxy": nginx })
    };
    let address = || {
        let networks = &sandbox.container("web")["NetworkSettings"]["Networks"];
        networks[host.network()]["IPAddress"].clone()
    };
    // This container takes the lowest address. Once it is removed, the next container gets that address.
    let image = sandbox.fill("IMAGES/web:1");
    let other = sandbox.docker(["run", "-d", "--network", &host.network(), &image]);
    host.deploy("app", &stack(1)).expect(0);
    notes.write("before");
    assert!(eventually(|| get(proxy, "/version").is_some()), "{}", host.logs());
    let before = address();
    sandbox.docker(["rm", "-f", &other]);
    host.verify_timeout("30s");
    let change = host.deploy("app", &stack(2)).expect(0);
    assert_ne!(address(), before);
    notes.write("after");
    (notes.outcome(&[("proxy", proxy)]), change)
}

#[test]
fn a_proxy_that_keeps_the_old_address_is_reported() {
    ends_alike(|host| {
        let (mut outcome, change) = address_changes(host, free_address());
        if host.operator == Operator::Renew {
            let said = format!("{}{}", change.stdout, change.stderr);
            let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(said.contains("restart: true") && said.contains("proxy"), "{change}");
        }
        // Compose 2.26 recreates every dependent, so by hand the proxy follows. renew only reports it.
        outcome.answers.remove("proxy");
        outcome
    });
}

#[test]
fn a_proxy_that_keeps_the_old_address_is_restarted_if_local_url_is_silent() {
    let Some((by_hand, by_renew)) = twice(|host| {
        let proxy = free_address();
        host.sandbox.amend_config(|config| {
            let url = format!("http://{proxy}/cgi-bin/notes");
            config["services"][0]["health"] = json!({ "local_url": url });
        });
        address_changes(host, proxy).0
    }) else {
        return;
    };
    assert!(by_hand.is_no_worse_than(&Outcome::of(&[("web", "2")], &["before", "after"])));
    assert!(by_renew.is_no_worse_than(&by_hand), "{by_renew:?}\n{by_hand:?}");
    assert_eq!(by_renew, Outcome::of(&[("web", "2"), ("proxy", "2")], &["before", "after"]));
}

#[test]
fn generated_changes_end_no_worse_than_by_hand() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let (first, count) = (number("SEED"), number("SEEDS"));
    let count = count.unwrap_or(if first.is_some() { 1 } else { SEEDS });
    let first = first.unwrap_or_default();
    generator::does_no_harm(first..first + count);
}
