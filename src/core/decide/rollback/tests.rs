//! The extent of a rollback, as tables.

use super::{ChangedServices, Edge, kept, mentions};
use crate::decide::plan::ServiceKey;

/// Reads ties such as `a needs b`. `bad` fails; the names in capitals are worth keeping.
fn kept_of(ties: &str) -> String {
    let key = |name: &str| ServiceKey::new("shop", name);
    let mut all =
        ChangedServices { worth_keeping: ["DB", "WEB"].map(key).into(), ..Default::default() };
    for tie in ties.split_terminator(", ") {
        let [one, how, other] = tie.split(' ').collect::<Vec<_>>()[..] else { panic!("{tie}") };
        let edge = match how {
            "needs" => Edge::DependsOn,
            "shares" => Edge::Shares,
            _ => Edge::Bound,
        };
        all.ties.add(&key(one), edge, [key(other)]);
    }
    let names: Vec<_> = kept(&[key("bad")].into(), &all).into_iter().map(|k| k.service).collect();
    names.join(" ")
}

#[test]
fn good_services_with_data_stay_unless_they_are_tied_to_the_failed_one() {
    for (ties, expected) in [
        ("", "DB WEB"),
        ("bad needs DB", "WEB"),
        ("WEB needs bad", "DB"),
        ("bad shares WEB", "DB"),
        ("WEB binds bad", "DB"),
        // A proxy in front of both ties them to itself, not to each other.
        ("plain needs bad, plain needs WEB", "DB WEB"),
        ("bad needs DB, WEB needs DB", "WEB"),
        // Services in one namespace stay together, or go together.
        ("plain binds WEB", "DB WEB plain"),
        ("plain binds WEB, plain needs bad", "DB"),
    ] {
        assert_eq!(kept_of(ties), expected, "{ties}");
    }
}

#[test]
fn a_host_is_named_only_by_a_whole_word() {
    for text in ["db", "db:5432", "postgres://u:p@db/x", "http://db", "-h db -p 1", "--host=db"] {
        assert!(mentions(text, "db"), "{text}");
    }
    for text in ["", "mariadb", "db-2", "db_name", "/var/lib/db", "ädb"] {
        assert!(!mentions(text, "db"), "{text}");
    }
}
