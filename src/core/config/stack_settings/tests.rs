use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::*;
use crate::config::fields::FIELDS;
use crate::config::{Heal, parse};
use crate::decide::snapshots::Method;
use crate::decide::timing::window::{Opening, opening};

fn service(defaults: &Value, mut entry: Value) -> Service {
    (entry["name"], entry["compose_files"]) = (json!("shop"), json!("compose.yaml"));
    let text = json!({"defaults": defaults, "services": [entry]}).to_string();
    parse(text.as_bytes(), Path::new("/srv/renew.json")).unwrap().config.services.remove(0)
}

fn block(settings: Value) -> Block {
    Block { settings, only_for: None }
}

fn errors(settings: Value) -> String {
    let (errors, _) =
        block(settings).apply_to(&mut service(&json!({}), json!({"windows": "Mon 01:00-02:00"})));
    errors.iter().map(|it| format!("{}: {} {:?}", it.path, it.message, it.hint)).collect()
}

#[test]
fn every_field_is_forbidden_unless_it_is_listed() {
    let listed = "snapshot update_order drain drain_command share_data files_action recreate_on heal on_failure \
                  verify.timeout verify.soak verify.probation verify.ports verify.sites verify.watch_sites health.local_url image_min_age windows approval";
    for field in FIELDS.iter() {
        let path =
            field.path.trim_start_matches("services[].").replace("[]", "").replace('*', "web");
        let settings = path.rsplit('.').fold(json!("x"), |inner, key| json!({key: inner}));
        let is_listed =
            listed.split(' ').any(|key| key == path.trim_start_matches("per_service.web."));
        assert_eq!(errors(settings).contains("may not set"), !is_listed, "{path}");
    }
}

#[test]
fn bad_values_are_named_by_their_keys() {
    for (settings, expected) in [
        (json!({"snapshots": ["db"]}), "did you mean"),
        (
            json!({"verify": {"timeout": "61m"}}),
            "x-renew.verify.timeout: a commit may set at most 1h",
        ),
        (json!({"per_service": {"web": {"heal": "some"}}}), "x-renew.per_service.web.heal: "),
        (json!({"windows": "Tue 01:00-02:00"}), "no time in common"),
        (json!(["snapshot"]), "expected an object"),
    ] {
        let found = errors(settings);
        assert!(found.contains(expected), "{found}");
    }
    assert_eq!(errors(json!({"snapshot": "db", "drain": 0, "heal": null, "x-note": 1})), "");
}

#[test]
fn a_written_entry_wins_then_the_stack_then_the_defaults() {
    let defaults = json!({"verify": {"soak": "1s", "probation": "7s"}, "per_service": {"web": {"heal": "all"}}});
    let host =
        service(&defaults, json!({"drain": "2s", "per_service": {"db": {"heal": "crashed"}}}));
    let blocks = [block(
        json!({"heal": "none", "verify": {"soak": "3s"}, "per_service": {"web": {"drain": "9s"}}}),
    )];
    let both = host.with_settings(&blocks);
    let heal = ["web", "db", "other"].map(|name| both.for_compose_service(name).planner.heal);
    assert_eq!(heal, [Heal::Nothing, Heal::Crashed, Heal::Nothing]);
    let times =
        [both.for_compose_service("web").drain.time, both.verify.soak, both.verify.probation];
    assert_eq!(times.map(|it| it.as_secs()), [2, 3, 7]);
    for (entry, heal) in [
        (json!({"stack_settings": false}), Heal::Faults),
        (json!({"contained": {}}), Heal::Faults),
        (json!({"contained": {}, "stack_settings": true}), Heal::Nothing),
    ] {
        assert_eq!(service(&json!({}), entry).with_settings(&blocks).policy.planner.heal, heal);
    }
}

#[test]
fn the_settings_of_one_stack_leave_the_others_alone() {
    let own = Block { only_for: Some(["web".to_owned()].into()), ..block(json!({"heal": "none"})) };
    let both = service(&json!({}), json!({})).with_settings(&[own]);
    assert_eq!(
        ["web", "db"].map(|name| both.for_compose_service(name).planner.heal),
        [Heal::Nothing, Heal::Faults]
    );
}

#[test]
fn limits_only_get_tighter() {
    let host = service(
        &json!({}),
        json!({"image_min_age": "1m", "windows": ["Sun-Thu 22:00-06:00", "Sat 00:00-24:00"]}),
    );
    let own = json!({"windows": ["Mon,Wed,Thu 05:00-23:00", "Sat 00:00-24:00"], "image_min_age": "2m", "per_service": {"web": {"image_min_age": 0}}});
    let (alone, both) = (service(&json!({}), own.clone()), host.with_settings(&[block(own)]));
    assert_eq!(
        ["web", "db"].map(|name| both.for_compose_service(name).planner.image_min_age.as_secs()),
        [60, 120]
    );
    for at in (0..7 * 48).map(|step| DateTime::UNIX_EPOCH + TimeDelta::minutes(30 * step)) {
        let is_open = |service: &Service| opening(&service.windows, at, &Utc) == Opening::Open;
        assert_eq!(is_open(&both), is_open(&host) && is_open(&alone), "{at}");
    }
}

#[test]
fn true_copies_all_data_unless_a_list_takes_its_place() {
    // The value in `defaults`, in the entry and in `x-renew`; the list, and if all is copied.
    for (values, list, is_all) in [
        (json!([true, null, null]), "", true),
        (json!([null, null, true]), "", true),
        (json!([["db"], null, true]), "", true),
        (json!([true, ["db"], null]), "db", false),
        (json!([true, null, ["db"]]), "db", false),
        (json!([true, false, true]), "", false),
        (json!([true, null, []]), "", false),
        (json!([null, "true", null]), "true", false),
    ] {
        let [defaults, entry, stack] = [0, 1, 2].map(|at| json!({ "snapshot": values[at] }));
        let both = service(&defaults, entry).with_settings(&[block(stack)]);
        assert_eq!(
            (both.snapshot.data.join(" "), both.snapshots_all_data(Method::Stopped)),
            (list.into(), is_all),
            "{values}"
        );
    }
}

#[test]
fn a_stack_has_true_for_itself_and_cannot_drop_it_for_its_own_change() {
    let host = service(&json!({}), json!({}));
    let only_for = Some(["db".to_owned()].into());
    let released = host.with_settings(&[Block { settings: json!({ "snapshot": true }), only_for }]);
    let mut latest = host.clone();
    latest.keep_guards_of(&released);
    for service in [released, latest] {
        let wants = ["db", "web"].map(|name| service.for_compose_service(name).copies_all_data);
        assert_eq!(wants, [Some(Method::Stopped), Some(Method::Live)]);
    }
}

#[test]
fn a_word_that_only_looks_like_true_gets_a_warning() {
    for (value, n_warnings) in
        [(json!("true"), 1), (json!("yes"), 1), (json!(true), 0), (json!("db"), 0)]
    {
        let mut host = service(&json!({}), json!({}));
        let (_, warnings) = block(json!({ "snapshot": value })).apply_to(&mut host);
        assert_eq!(warnings.len(), n_warnings, "{value}");
    }
}

/// The values are those that compose makes of each ID without quotes.
#[test]
fn an_id_is_approved_whatever_yaml_makes_of_it() {
    for (id, value) in [
        ("5a2eeeb99a", json!("5A2EEEB99A")),
        ("5a2eeeb99a", json!("“5a2eeeb99a”")),
        ("5a2eeeb99a", json!("0000000002, 5a2eeeb99a")),
        ("1234567890", json!(1_234_567_890)),
        ("0123456789", json!(123_456_789)),
        ("0123456701", json!(21_913_025)),
        ("0b10101010", json!(170)),
        ("1234567e12", json!(1.234_567e18)),
        ("12345e6789", json!("12345e6789")),
    ] {
        for listed in [json!(["0000000001", value]), value] {
            let block = block(json!({ "approved": listed }));
            assert!(
                block.lists(super::IdList::Approved, id)
                    && !block.lists(super::IdList::Approved, "9876543210"),
                "{id}"
            );
        }
    }
    let mut host = service(&json!({}), json!({}));
    let (errors, warnings) = block(json!({ "approved": ["5a2e", true] })).apply_to(&mut host);
    assert_eq!((errors.len(), warnings.len()), (0, 2));
}
