//! Real programs end up no worse with renew than by hand: the main cases. `further_cases.rs` has the rest.

use std::time::Duration;

use serde_json::json;

use crate::no_harm::comparison::notes::{Notes, Store};
use crate::no_harm::comparison::{Outcome, generator, twice};

#[test]
fn a_migration_that_outlasts_the_health_check_is_not_cut_off() {
    let Some((by_hand, by_renew)) = twice(|host| {
        let notes = Notes::publish(host, Store::Sqlite);
        host.deploy("app", &json!({ "web": notes.checked_web(1) })).expect(0);
        notes.write("before");
        host.close_gate("migration");
        host.push("app", &json!({ "web": notes.checked_web(2) }));
        let change = host.begin("app");
        host.wait_for_health("web", "2", "unhealthy");
        // Long enough for a premature rollback to happen.
        std::thread::sleep(Duration::from_secs(5));
        host.open_gate("migration");
        host.finish(change).expect(0);
        notes.write("after");
        notes.outcome(&[])
    }) else {
        return;
    };
    assert_eq!(by_hand, Outcome::of(&[("web", "2")], &["before", "after"]));
    assert_eq!(by_renew, by_hand);
}

#[test]
fn an_application_that_exits_until_its_database_is_ready_is_waited_for() {
    let Some((by_hand, by_renew)) = twice(|host| {
        let notes = Notes::publish(host, Store::Postgres);
        let stack = |version| {
            let mut web = notes.web(version);
            web["depends_on"] = json!(["db"]);
            json!({ "db": notes.db(version), "web": web })
        };
        // At the first start the database is late too: it has to be created.
        host.deploy("app", &stack(1)).expect(0);
        notes.write("before");
        host.close_gate("database");
        host.push("app", &stack(2));
        let change = host.begin("app");
        notes.wait_for_restarts("2", 5);
        host.open_gate("database");
        host.finish(change).expect(0);
        notes.write("after");
        let outcome = notes.outcome(&[]);
        assert!(host.container("db", "2").is_some(), "{}", host.logs());
        outcome
    }) else {
        return;
    };
    assert_eq!(by_hand, Outcome::of(&[("web", "2")], &["before", "after"]));
    assert_eq!(by_renew, by_hand);
}

#[test]
fn a_sample_of_generated_changes_ends_no_worse_than_by_hand() {
    generator::does_no_harm([26, 38].into_iter());
}
