//! renew.json as people type it: another spelling gives the same configuration, and one with two
//! meanings is an error.

use renew_core::config::field_type::FieldType;
use renew_core::config::fields;
use serde_json::{Value, json};

use crate::config::{good, parse, service, shown, top};

const EXAMPLE: &str = include_str!("../../renew.example.json");

/// The whole configuration, or its errors.
fn outcome(text: &str) -> String {
    format!("{:#?}", parse(text).map(|loaded| loaded.config))
}

/// The example, with the settings of its first service under `defaults` as well.
fn example() -> Value {
    let mut example: Value = serde_json::from_str(EXAMPLE).unwrap();
    let mut defaults = example["services"][0].clone();
    let settings = defaults.as_object_mut().unwrap();
    settings.retain(|key, _| !["name", "compose_files"].contains(&key.as_str()));
    settings["lease"].as_object_mut().unwrap().remove("id");
    example["defaults"] = defaults;
    good(&example.to_string());
    example
}

/// Lists the JSON pointer of every key below `pointer`.
fn keys(value: &Value, pointer: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (key, below) in value.as_object().into_iter().flatten() {
        found.push(format!("{pointer}/{key}"));
        found.extend(keys(below, &format!("{pointer}/{key}")));
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        found.extend(keys(item, &format!("{pointer}/{index}")));
    }
    found
}

/// The type of the field at a JSON pointer.
fn kind_at(pointer: &str) -> Option<FieldType> {
    let mut path = String::new();
    for part in pointer.split('/').skip(1) {
        path += &match part {
            "defaults" => ".services[]".to_owned(),
            _ if part.parse::<usize>().is_ok() => "[]".to_owned(),
            _ if path.ends_with(".per_service") => ".*".to_owned(),
            _ => format!(".{part}"),
        };
    }
    fields::find(&path[1..]).map(|field| field.kind)
}

/// Pairs of a plain value and another spelling of it.
fn spellings(kind: FieldType, value: &Value) -> Vec<(Value, Value)> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let same = |others: &[Value]| others.iter().map(|it| (value.clone(), it.clone())).collect();
    match kind {
        FieldType::Bool => same(&[json!(text), json!(text.to_uppercase())]),
        FieldType::Count(..) => same(&[json!(text), json!(value.as_f64())]),
        FieldType::Choice(_) | FieldType::FilesAction => {
            same(&[json!(text.to_uppercase()), json!(text.to_lowercase())])
        }
        FieldType::Duration(_) => vec![(json!("7m"), json!("7min")), (json!("9s"), json!("9 s"))],
        FieldType::Size => vec![
            (json!("2GB"), json!("2 gb")),
            (json!("2GiB"), json!("2G")),
            (json!(4096), json!(4096.0)),
        ],
        FieldType::Window => vec![
            (json!("Mon-Fri 07:00-09:00"), json!("Monday-Friday 7:00\u{2013}9:00")),
            (json!("Sat,Sun 01:00-02:00"), json!("Sat, Sun 01:00 - 02:00")),
        ],
        FieldType::List(_) | FieldType::ListOrBool | FieldType::ComposeFiles
            if value[0].is_string() =>
        {
            let items = match kind {
                FieldType::List(item) => spellings(*item, &value[0]),
                _ => Vec::new(),
            };
            let items = items.into_iter().map(|(plain, typed)| (json!([plain]), json!([typed])));
            items.chain([(json!([value[0]]), value[0].clone())]).collect()
        }
        _ => Vec::new(),
    }
}

#[test]
fn every_field_takes_the_spellings_of_its_kind() {
    let (example, mut compared) = (example(), 0);
    for pointer in keys(&example, "") {
        let Some(kind) = kind_at(&pointer) else { continue };
        for pair in spellings(kind, example.pointer(&pointer).unwrap()) {
            let [plain, typed] = [&pair.0, &pair.1].map(|value| {
                let mut document = example.clone();
                *document.pointer_mut(&pointer).unwrap() = value.clone();
                format!("{:?}", good(&document.to_string()).config)
            });
            assert!(plain == typed, "{pointer}: {pair:?}");
            compared += 1;
        }
    }
    assert!(compared > 150, "only {compared} spellings were compared");
}

#[test]
fn null_is_the_same_as_no_key() {
    let example = example();
    for pointer in keys(&example, "") {
        let (mut with_null, mut without) = (example.clone(), example.clone());
        *with_null.pointer_mut(&pointer).unwrap() = Value::Null;
        let (object, key) = pointer.rsplit_once('/').unwrap();
        without.pointer_mut(object).unwrap().as_object_mut().unwrap().remove(key);
        let [with_null, without] = [with_null, without].map(|document| {
            let loaded = parse(&document.to_string()).map(|loaded| format!("{:?}", loaded.config));
            loaded.map_err(|errors| Vec::from_iter(errors.into_iter().map(|it| it.message)))
        });
        assert!(with_null == without, "{pointer}: {:?}", with_null.err());
    }
}

#[test]
fn comments_and_trailing_commas_change_neither_values_nor_positions() {
    let commented = EXAMPLE.replace('\n', " // \"é\", /*\r\n/* a\n// b */ # ]\n");
    let with_commas = EXAMPLE.replace("\"]", "\",]").replace(" },", ", },").replace("\n  ]", ",]");
    assert!(outcome(EXAMPLE).starts_with("Ok"));
    assert_eq!(outcome(&commented), outcome(EXAMPLE));
    assert_eq!(outcome(&with_commas), outcome(EXAMPLE));
    for (more, expected) in [
        ("/* é\nü */ \"workers\": 0,", "3:17 workers: 0 is not a whole number from 1 to 256"),
        ("/* é */ \"workers\" 1", "2:19 : not JSON: expected `:`"),
        ("\"workers\": 1 /* é", "2:14 : not JSON: a comment is not closed"),
        (
            "/* é */ \"defaults\": {\"schedule\": \"0 61 * * *\",},",
            "2:37 defaults.schedule: hour field: 61 is out of range",
        ),
    ] {
        assert_eq!(shown(&parse(&top(more)).unwrap_err()), [expected]);
    }
}

#[test]
fn single_fields_have_further_spellings() {
    for (typed, plain) in [
        (r#""files_action": "SIGHUP""#, r#""files_action": "signal:HUP""#),
        (r#""files_action": "signal:SigUsr1""#, r#""files_action": "signal:USR1""#),
        (r#""verify": {"soak": 0}"#, r#""verify": {"soak": "0s"}"#),
        (r#""contained": {"allow": "Path:/Srv"}"#, r#""contained": {"allow": ["path:/Srv"]}"#),
    ] {
        assert_eq!(outcome(&service(typed)), outcome(&service(plain)));
        good(&service(typed));
    }
    let listen = good(&top(r#""listen": {"address": 9000, "page": "true"}"#)).config.listen;
    assert_eq!(listen.unwrap().address.to_string(), "127.0.0.1:9000");
    for url in ["localhost:8080/health", "[::1]:80", "web/up?next=http://a"] {
        let health = json!({"local_url": url, "peer_urls": url});
        let mut config = good(&service(&format!("\"health\": {health}"))).config;
        let health = config.services.remove(0).health;
        assert_eq!(health.peer_urls[0].as_str(), format!("http://{url}"));
        assert_eq!(health.local_url.as_ref(), health.peer_urls.first());
    }
    // In a list, a text with spaces is the path of a program.
    let config = good(&service(r#""env_command": ["/my tools/env"]"#)).config;
    assert_eq!(config.services[0].env_command, ["/my tools/env"]);
}

#[test]
fn what_has_two_meanings_is_an_error_that_names_the_cause() {
    for (text, column, cause) in [
        (service(r#""image_check_every": "1M""#), 22, "minutes or months"),
        (service(r#""image_check_every": "30""#), 22, "unit is missing"),
        (service(r#""image_check_every": 30"#), 22, "unit is missing"),
        (service(r#""schedule": "@Every 1M""#), 22, "minutes or months"),
        (service(r#""schedule": "0 0 3 * * *""#), 24, "no seconds and no year"),
        (service(r#""env_command": "sops -d x""#), 16, "one text with spaces"),
        (top(r#""notify": [{"command": "page me"}]"#), 24, "one text with spaces"),
        (service(r#""health": {"local_url": "8080"}"#), 25, "names no host"),
        (service(r#""health": {"local_url": "web:443/up"}"#), 25, "port of https"),
        (service(r#""health": {"local_url": "http//web"}"#), 25, "not an http or https address"),
        (service(r#""mode": null, "mode": "observe""#), 15, "set twice"),
        (service(r#""mdoe": null"#), 1, "unknown key"),
        (service(r#""hosts": [null]"#), 11, "found null"),
    ] {
        let errors = parse(&text).unwrap_err();
        assert_eq!((errors.len(), errors[0].line, errors[0].column), (1, 2, column), "{errors:?}");
        assert!(errors[0].to_string().contains(cause), "{errors:?}");
    }
}
