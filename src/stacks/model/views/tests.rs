use serde_json::json;

use super::{HostPathCreation, ServiceView};

#[test]
fn a_bind_tells_an_omitted_option_from_no_options() {
    for (options, expected) in [
        (json!({ "create_host_path": true }), HostPathCreation::Wanted),
        (json!({ "create_host_path": false }), HostPathCreation::Refused),
        (json!({}), HostPathCreation::Omitted),
        (json!(null), HostPathCreation::NoOptions),
    ] {
        let keys = json!({ "volumes": [{ "type": "bind", "bind": options }] });
        let found = ServiceView::new(&keys).mounts().map(|it| it.host_path_creation());
        assert_eq!(Vec::from_iter(found), [expected], "{options}");
    }
}

#[test]
fn only_a_null_variable_is_unset() {
    let definition = json!({ "service": { "environment": { "A": "", "B": null, "C": 1 } } });
    let service = ServiceView::of(&definition);
    assert_eq!(Vec::from_iter(service.unset_variables()), ["B"]);
    assert_eq!(Vec::from_iter(service.variables().map(|(_, it)| it)), [Some(""), None, None]);
}

#[test]
fn the_programs_are_the_first_words_with_the_entrypoint_first() {
    for (keys, expected) in [
        (json!({ "command": ["b", "x"], "entrypoint": ["a", "y"] }), "a b"),
        (json!({ "command": ["b"], "entrypoint": null }), "b"),
        (json!({ "command": "b x", "entrypoint": [] }), ""),
    ] {
        assert_eq!(Vec::from_iter(ServiceView::new(&keys).programs()).join(" "), expected);
    }
}
