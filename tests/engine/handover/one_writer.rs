//! Data that moves to another stack has one writer at a time, unless git declares it for both.

use serde_json::{Value, json};

use crate::fixtures::shell;
use crate::support::{Program, Sandbox, text, wait_for};

/// A host with the services `new` and `old`, in that order.
fn host(remove_orphans: bool) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.config(Value::from_iter(["new", "old"].map(|name| {
        let files = [format!("apps/{name}/compose.yaml")];
        json!({ "name": name, "compose_files": files, "remove_orphans": remove_orphans })
    })));
    Some(sandbox)
}

fn idle() -> Value {
    json!({
        "image": "IMAGES/web:1", "restart": "always", "stop_grace_period": "0s", "network_mode": "none",
    })
}

/// A compose service that writes this folder of the sandbox.
fn writer(sandbox: &Sandbox, folder: &str) -> Value {
    let mut writer = idle();
    writer["volumes"] = json!([format!("{}:/data", sandbox.root().join(folder).display())]);
    writer
}

/// Commits both stacks. Each also has a compose service of its own name.
fn push(sandbox: &Sandbox, old: Value, new: Value) {
    let file = |name: &str, mut services: Value| {
        services.as_object_mut().expect("a map").entry(name).or_insert_with(idle);
        json!({ "name": format!("SANDBOX-{name}"), "services": services }).to_string()
    };
    let (old, new) = (file("old", old), file("new", new));
    sandbox.commit(&[("apps/old/compose.yaml", &old), ("apps/new/compose.yaml", &new)], "Change");
}

/// Fails unless `taker` has no container, and all views say that it waits for a person.
#[track_caller]
fn assert_waits_for_person(sandbox: &Sandbox) {
    assert!(sandbox.inspect("taker").is_empty());
    let words = ["somebody to take another container off its data"];
    sandbox.renew(["wait", "--timeout", "20s"]).expect(3).shows(&words);
    sandbox.renew(["status"]).shows(&["Needs a human", "taker waits for"]);
}

#[test]
fn postgres_moves_to_another_stack_with_all_its_rows() {
    let Some(sandbox) = host(true) else { return };
    sandbox.publish_program(Program::Postgres, &["postgres:1"]);
    let mut db = writer(&sandbox, "rows");
    db["volumes"].as_array_mut().expect("a list").push("/var/lib/postgresql/data".into());
    (db["image"], db["command"]) = (json!("IMAGES/postgres:1"), json!(["database"]));
    (db["stop_signal"], db["stop_grace_period"]) = (json!("SIGINT"), json!("60s"));
    let id_in = |stack: &str| sandbox.fill(&format!("SANDBOX-{stack}-db-1"));
    let sql = |stack: &str, query: &str| {
        let psql =
            ["exec", &id_in(stack), "psql", "-XqAt", "-h127.0.0.1", "-Upostgres", "-c", query];
        wait_for("the database", 120, || Some(sandbox.try_docker(psql)).filter(|it| it.code == 0))
            .stdout
    };
    let assert_in_turn = |first: &str, then: &str| {
        let time = |stack, format| sandbox.docker(["inspect", "-f", format, &id_in(stack)]);
        assert_eq!(time(first, "{{.State.Status}}"), "exited");
        let parse = |text: String| chrono::DateTime::parse_from_rfc3339(&text).expect("a time");
        assert!(
            parse(time(first, "{{.State.FinishedAt}}")) < parse(time(then, "{{.State.StartedAt}}"))
        );
    };
    push(&sandbox, json!({ "db": db }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    sql("old", "create table orders as select 1 as id");

    push(&sandbox, json!({}), json!({ "db": db }));
    sandbox.plan_then_sync(0);
    assert_in_turn("old", "new");
    sql("new", "insert into orders values (2)");
    sandbox.renew(["wait"]).expect(0);

    // Only one of the two stacks would go back.
    let refused = sandbox.renew(["rollback", "old"]);
    assert!(refused.code != 0 && refused.to_string().contains("has taken over"), "{refused}");
    assert_in_turn("old", "new");

    push(&sandbox, json!({ "db": db }), json!({}));
    sandbox.plan_then_sync(0);
    assert_in_turn("new", "old");
    assert_eq!(sql("old", "select count(*) from orders").trim(), "2");
    sandbox.settled();
}

/// Fails unless `db` of `old` cannot go back, because another stack has its data.
#[track_caller]
fn assert_no_way_back(sandbox: &Sandbox) {
    let refused = sandbox.renew(["rollback", "old"]);
    assert!(refused.code != 0 && refused.to_string().contains("has taken over"), "{refused}");
    assert!(!sandbox.container("db")["Mounts"].to_string().contains("rows"));
}

#[test]
fn sharing_one_folder_does_not_let_an_old_release_return_on_another() {
    let Some(sandbox) = host(true) else { return };
    let (sharer, mut both) = (writer(&sandbox, "uploads"), writer(&sandbox, "uploads"));
    let rows = format!("{}:/rows", sandbox.root().join("rows").display());
    both["volumes"].as_array_mut().expect("a list").push(rows.into());
    for (db, taker) in [(&both, &idle()), (&both, &sharer), (&sharer, &both)] {
        push(&sandbox, json!({ "db": db }), json!({ "taker": taker }));
        sandbox.renew(["sync"]);
    }
    sandbox.renew(["accept", "old"]);
    sandbox.renew(["sync"]).expect(0);
    assert_no_way_back(&sandbox);
}

#[test]
fn an_old_release_stays_off_data_whose_arrivals_cannot_be_read() {
    let Some(sandbox) = host(true) else { return };
    push(&sandbox, json!({ "db": writer(&sandbox, "rows") }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, json!({ "db": idle() }), json!({ "taker": writer(&sandbox, "rows") }));
    sandbox.renew(["sync"]);
    sandbox.renew(["accept", "old"]);
    sandbox.renew(["sync"]).expect(0);
    let file = sandbox.state().join("arrivals/new.json");
    assert!(file.exists());
    for content in ["{\"form", "{\"format\": 2, \"entries\": []}"] {
        std::fs::write(&file, content).expect("a file");
        assert_no_way_back(&sandbox);
    }
}

#[test]
fn a_taker_waits_for_a_giver_that_a_refused_change_needs() {
    let Some(sandbox) = host(true) else { return };
    let mut client = writer(&sandbox, "uploads");
    client["depends_on"] = json!(["db"]);
    push(&sandbox, json!({ "old": client, "db": writer(&sandbox, "rows") }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    let moved = json!({ "old": writer(&sandbox, "pictures") });
    push(&sandbox, moved, json!({ "taker": writer(&sandbox, "rows") }));
    sandbox.plan_then_sync(2).trouble().says(
        "not_reached",
        &["taker waits for", "db of old"],
        "renew why old",
    );
    assert_waits_for_person(&sandbox);
    sandbox.renew(["accept", "old"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["taker"]);
    assert!(sandbox.inspect("db").is_empty());
}

#[test]
fn a_stop_of_an_orphan_is_not_enough_and_those_that_share_never_wait() {
    let Some(sandbox) = host(false) else { return };
    let (db, inside) = (writer(&sandbox, "rows"), writer(&sandbox, "rows/part"));
    push(&sandbox, json!({ "db": db }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, json!({ "db": db }), json!({ "sharer": db }));
    sandbox.plan_then_sync(0);
    let mut changed = db.clone();
    changed["environment"] = json!({ "LEVEL": "2" });
    push(&sandbox, json!({}), json!({ "sharer": changed }));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("sharer", "LEVEL=2"));

    push(&sandbox, json!({}), json!({ "sharer": changed, "taker": inside }));
    sandbox.plan_then_sync(2).trouble().says("not_reached", &["db of old"], "rm -sf db");
    sandbox.heal_all();
    sandbox.docker(["stop", text(&sandbox.container("db"), "/Id")]);
    sandbox.plan_then_sync(2);
    assert_waits_for_person(&sandbox);
    sandbox.docker(["rm", text(&sandbox.container("db"), "/Id")]);
    sandbox.plan_then_sync(0);
    sandbox.runs(&["taker"]);
}

#[test]
fn a_stop_for_a_backup_is_not_enough_and_a_stranger_holds_nobody_up() {
    let Some(sandbox) = host(true) else { return };
    let mut db = writer(&sandbox, "rows");
    db["labels"] = json!({ "docker-volume-backup.stop-during-backup": "true" });
    push(&sandbox, json!({ "db": db }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    let stranger = json!({ "name": "SANDBOX-hand", "services": { "stranger": db } });
    sandbox.write("hand.yaml", &sandbox.fill(&stranger.to_string()));
    shell(&sandbox, "docker compose -f hand.yaml up -d");
    let id = text(&sandbox.container("db"), "/Id").to_owned();
    sandbox.docker(["stop", &id]);
    push(&sandbox, json!({}), json!({ "taker": writer(&sandbox, "rows") }));
    sandbox.plan_then_sync(2);
    assert!(sandbox.inspect("taker").is_empty());
    sandbox.renew(["wait", "--timeout", "1s"]).expect(4);
    sandbox.docker(["start", &id]);
    sandbox.plan_then_sync(0);
    sandbox.runs(&["taker", "stranger"]);
}

#[test]
fn a_taker_waits_for_the_containers_of_a_folder_that_has_left() {
    let Some(sandbox) = host(true) else { return };
    sandbox.config(json!([{ "discover": "apps/*", "on_removed": "keep" }]));
    push(&sandbox, json!({ "db": writer(&sandbox, "rows") }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    let services = json!({ "new": idle(), "taker": writer(&sandbox, "rows") });
    shell(&sandbox, "rm -r author/apps/old");
    let file = json!({ "name": "SANDBOX-new", "services": services }).to_string();
    sandbox.commit(&[("apps/new/compose.yaml", &file)], "Move the database");
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
        assert_waits_for_person(&sandbox);
    }
    sandbox.remove_by_force(text(&sandbox.container("db"), "/Id"));
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["taker"]);
}

#[test]
fn an_orphan_whose_name_is_wanted_runs_on_until_that_is_free() {
    let Some(sandbox) = host(true) else { return };
    let mut named = idle();
    (named["container_name"], named["volumes"]) = (json!("SANDBOX-named"), json!(["/rows"]));
    push(&sandbox, json!({ "db": named }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, json!({}), json!({ "taker": named }));
    sandbox.plan_then_sync(2).output.shows(&["name_taken"]);
    assert_eq!(sandbox.container("db")["State"]["Status"], "running");
    sandbox.docker(["rename", &sandbox.fill("SANDBOX-named"), &sandbox.fill("SANDBOX-former")]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(
        ["db", "taker"].map(|it| sandbox.container(it)["State"]["Running"] == true),
        [false, true]
    );
}

#[test]
fn a_rename_that_once_went_back_stays_when_only_its_neighbour_fails_again() {
    let Some(sandbox) = host(true) else { return };
    let configure = |on_failure: Value| {
        let files = ["apps/old/compose.yaml"];
        let mut old = json!({ "name": "old", "compose_files": files, "remove_orphans": true });
        old.as_object_mut().expect("a map").extend(on_failure.as_object().cloned().expect("a map"));
        sandbox.config(json!([old]));
    };
    let attempt = |number: u32| {
        let (mut front, mut taker) = (idle(), writer(&sandbox, "rows"));
        (front["command"], front["restart"]) =
            (json!(["sh", "-c", format!("exit {number}")]), json!("no"));
        taker["labels"] = json!({ "attempt": number.to_string() });
        push(&sandbox, json!({ "old": front, "taker": taker }), json!({}));
        sandbox.renew(["sync"]).expect(2).shows(&["rolled_back"]);
    };
    configure(json!({ "on_failure": "rollback" }));
    push(&sandbox, json!({ "db": writer(&sandbox, "rows") }), json!({}));
    sandbox.renew(["sync"]).expect(0);
    attempt(1);
    sandbox.runs(&["db"]);

    configure(json!({}));
    attempt(2);
    sandbox.runs(&["taker"]);
    assert!(sandbox.inspect("db").is_empty());
    sandbox.plan_then_sync(2).trouble().says(
        "quarantined",
        &["the new version of old"],
        "push a fix",
    );
}
