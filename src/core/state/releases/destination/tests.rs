//! Tables of the secrets with which a rollback ends.

use serde_json::{Value, json};

use super::{Destination, Past, SecretValues};
use crate::decide::plan::ServiceKey;
use crate::state::{DataCopy, Record, Release, ServiceRecord, StateDir, releases};

/// Reads a release like `2 A=x B=y`: the image, and the variables of `web`.
fn record(id: u64, text: &str) -> Record {
    let mut words = text.split(' ');
    let image = words.next().unwrap();
    let mut variables = serde_json::Map::new();
    for (name, value) in words.filter_map(|word| word.split_once('=')) {
        variables.insert(name.to_owned(), value.into());
    }
    with_definition(id, image, json!({ "service": { "environment": variables } }))
}

fn with_definition(id: u64, image: &str, definition: Value) -> Record {
    let (image, image_id) = (image.to_owned(), image.to_owned());
    let web = ServiceRecord { image, image_id, definition, ..ServiceRecord::default() };
    let mut record = Record { release: id, ..Record::default() };
    record.projects.entry("shop".to_owned()).or_default().services.insert("web".to_owned(), web);
    record
}

fn web(destination: &Destination) -> &ServiceRecord {
    destination.release.service(&ServiceKey::new("shop", "web")).unwrap()
}

fn variables(destination: &Destination) -> String {
    let all = web(destination).definition["service"]["environment"].as_object().unwrap();
    let all = all.iter().map(|(name, value)| format!("{name}={}", value.as_str().unwrap()));
    Vec::from_iter(all).join(" ")
}

/// Rolls back from the last of the `records` to the first.
fn to_first(records: &[Record], copies: &[&DataCopy]) -> Destination {
    let (current, earlier) = records.split_last().unwrap();
    let past = Past::new(earlier.iter().map(Release::of).collect(), Vec::new(), current);
    past.destination(&Release::of(&records[0]), copies)
}

fn numbered(history: &str) -> Vec<Record> {
    (1..).zip(history.split(", ")).map(|(id, text)| record(id, text)).collect()
}

#[test]
fn a_rotation_outlasts_a_rollback_that_undoes_more() {
    for (history, expected) in [
        ("1 KEY=aa, 2 KEY=aa, 2 KEY=bb", "KEY=bb"),
        ("1 KEY=aa, 1 KEY=bb, 2 KEY=bb", "KEY=bb"),
        ("1 KEY=aa, 1 KEY=bb, 2 KEY=bb, 2 KEY=cc", "KEY=cc"),
        ("1 KEY=aa LEVEL=x, 1 KEY=bb LEVEL=x, 1 KEY=bb LEVEL=y", "KEY=bb LEVEL=x"),
        ("1 KEY=aa LEVEL=x, 2 KEY=aa LEVEL=x, 2 KEY=bb LEVEL=y", "KEY=bb LEVEL=x"),
        ("1 PAY=sk_live_first, 2 PAY=sk_live_first, 2 PAY=sk_live_second", "PAY=sk_live_second"),
        // The rotation is all that there is to undo.
        ("1 KEY=aa, 1 KEY=bb", "KEY=aa"),
        ("1 KEY=aa, 1 KEY=bb, 1 KEY=cc", "KEY=aa"),
        // The value has changed together with what is abandoned.
        ("1 KEY=aa, 2 KEY=bb", "KEY=aa"),
        ("1 KEY=aa LEVEL=x, 1 KEY=bb LEVEL=y", "KEY=aa LEVEL=x"),
        ("1 KEY=aa PIN=11, 2 KEY=bb PIN=11, 2 KEY=bb PIN=22", "KEY=aa PIN=22"),
        ("1 KEY=aa, 2 KEY=bb, 2 KEY=cc", "KEY=cc"),
        ("1 KEY=aa, 1 KEY=bb, 2 KEY=cc", "KEY=bb"),
        // Other values are no secrets, unless they belong to one.
        ("1 DB_NAME=shop_a, 2 DB_NAME=shop_a, 2 DB_NAME=shop_b", "DB_NAME=shop_a"),
        ("1 M_PW=aa M_USER=x, 1 M_PW=bb M_USER=y, 2 M_PW=bb M_USER=y", "M_PW=bb M_USER=y"),
        ("1 A_PW=aa B_PW=aa, 2 A_PW=aa B_PW=aa, 2 A_PW=bb B_PW=aa", "A_PW=bb B_PW=aa"),
        // The version has given the secret another place.
        ("1 U=x://u:aa@db/1, 2 U=x://u:aa@db/2, 2 U=x://u:bb@db/2", "U=x://u:bb@db/1"),
        ("1 OLD_PW=aa USER=aa, 2 PW=aa, 2 PW=bb", "OLD_PW=bb USER=aa"),
        ("1 U=x://aa:aa@db, 2 PW=aa, 2 PW=bb", "U=x://aa:bb@db"),
    ] {
        assert_eq!(variables(&to_first(&numbered(history), &[])), expected, "{history}");
    }
}

#[test]
fn a_password_is_kept_wherever_the_definition_has_it() {
    let definition = |password: &str| {
        json!({
            "service": {
                "command": ["redis-server", "--requirepass", password],
                "healthcheck": { "test": ["CMD-SHELL", format!("check {password}")] },
                "volumes": [{ "source": "/srv/key.env", "x-opened": format!("/opened/{password}") }],
            },
            "secrets": { "pw": { "environment": "PW", "x-value": password } },
        })
    };
    let records = [(1, "1", "old"), (2, "2", "old"), (3, "2", "new")]
        .map(|(id, image, password)| with_definition(id, image, definition(password)));
    let destination = to_first(&records, &[]);
    assert_eq!(web(&destination).definition, definition("new"));
    assert_eq!(
        destination.describe(),
        ["Secrets that were rotated after release 1 are not rolled back."]
    );
    let undone = to_first(&records[1..], &[]).describe();
    assert_eq!(undone[0], "web gets another value for command, key.env, secrets.pw.");
    assert!(undone[1].starts_with("This undoes the rotation"), "{undone:?}");
}

#[test]
fn restored_data_gets_the_secrets_of_its_time() {
    let records = numbered("1 PW=aa, 1 PW=bb, 2 PW=bb, 2 PW=cc");
    let mut copy: DataCopy = serde_json::from_value(json!({
        "of": "", "place": "", "path": "", "inode": null, "bytes": 0,
        "release": 2, "taken": "2026-03-01T03:00:00Z", "stage": "kept",
    }))
    .unwrap();
    let destination = to_first(&records, &[&copy]);
    assert_eq!(variables(&destination), "PW=bb");
    assert!(destination.describe()[1].starts_with("The restored data needs its own secrets"));
    copy.secrets = SecretValues::of(&record(2, "1 PW=dd").projects);
    assert_eq!(variables(&to_first(&records, &[&copy])), "PW=dd");
}

#[test]
fn a_rotation_that_was_undone_is_not_repeated() {
    let mut records = numbered("1 KEY=aa, 2 KEY=aa, 2 KEY=bb, 2 KEY=bad");
    records.push(records[2].clone());
    assert_eq!(variables(&to_first(&records, &[])), "KEY=bb");
}

#[test]
fn a_rotation_is_remembered_when_its_releases_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let state = StateDir::at(dir.path());
    state.prepare().unwrap();
    let lock = state.lock("shop").unwrap();
    let records = numbered("1 KEY=aa, 2 KEY=aa, 2 KEY=bb, 2 KEY=bb A=x, 2 KEY=bb A=y");
    for (record, at) in records.iter().zip(0..) {
        let record = Record { at: chrono::DateTime::from_timestamp(at, 0), ..record.clone() };
        state.store(&lock, &record).unwrap();
        releases::trim(&state, &lock, 1).unwrap();
        releases::add(&state, &lock, &record, 2).unwrap();
    }
    let kept = releases::load(&state, "shop");
    assert_eq!(Vec::from_iter(kept.iter().map(|release| release.id)), [1, 4, 5]);
    let destination = Past::load(&state, "shop", &records[4]).destination(&kept[0], &[]);
    assert_eq!(variables(&destination), "KEY=bb");
}
