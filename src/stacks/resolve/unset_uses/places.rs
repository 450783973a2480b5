//! Finds where unset variables end up in the definition of a compose service.
//!
//! It compares two resolved versions: `blank`, in which the variables are empty, and `filled`, in
//! which each has a stand-in, a recognisable made-up value. A place is vital if it is a mount path,
//! a password or a secret, for which renew refuses even the first start of a container. This module
//! reads no disk.

use serde_json::Value;

use crate::model::values::{ENVIRONMENT, below};
use renew_base::secrets::names_secret;

/// Variables with the values that stand in for them.
pub(super) type StandIns<'n> = Vec<(&'n str, String)>;

/// A value that a variable is a part of. The default is the whole definition.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct BlankPlace {
    /// The JSON pointer to the value.
    pub pointer: String,
    /// True for a mount path, a password or a secret.
    pub is_vital: bool,
}

/// Lists the places of the stand-ins in `filled` at which `blank` has nothing for them.
pub(super) fn find<'n>(
    blank: &Value,
    filled: &Value,
    stand_ins: &StandIns<'n>,
) -> Vec<(&'n str, BlankPlace)> {
    let (mut found, mut open) = (Vec::new(), vec![(String::new(), blank, filled)]);
    while let Some((pointer, blank, filled)) = open.pop() {
        match (blank, filled) {
            _ if blank == filled => {}
            // A name without a value is passed on if it is set, and is never blank.
            (Value::Null, _) if pointer.starts_with(ENVIRONMENT) => {}
            // A stand-in may also be part of a key, as in the name of a label.
            (Value::Object(old), Value::Object(new)) => {
                for (key, value) in new {
                    let in_key = stand_ins.iter().filter(|(_, it)| key.contains(it.as_str()));
                    for (name, _) in in_key.filter(|_| !old.contains_key(key)) {
                        found.push((
                            *name,
                            BlankPlace { pointer: pointer.clone(), is_vital: false },
                        ));
                    }
                    open.push((below(&pointer, key), &blank[key], value));
                }
            }
            // Lists of objects, such as mounts, are compared item by item, and other lists as text.
            (Value::Array(old), Value::Array(new))
                if old.len() == new.len() && new.iter().all(Value::is_object) =>
            {
                for (index, (old, new)) in old.iter().zip(new).enumerate() {
                    open.push((format!("{pointer}/{index}"), old, new));
                }
            }
            _ => found.extend(in_value(&pointer, &text_of(blank), &text_of(filled), stand_ins)),
        }
    }
    found
}

/// Finds the stand-ins in one value.
///
/// If the rest of the value differs too, a stand-in has replaced a default, as in `${NAME:-x}`, and
/// that variable leaves no blank. With several stand-ins it is unknown which of them replaced a
/// default, so all count.
fn in_value<'n>(
    pointer: &str,
    blank: &str,
    filled: &str,
    stand_ins: &StandIns<'n>,
) -> Vec<(&'n str, BlankPlace)> {
    let mut found = Vec::new();
    // Compose splits commands and cleans paths, so only letters and digits are compared.
    let (mut old, mut new) = (letters(blank), letters(filled));
    for (name, stand_in) in stand_ins {
        let Some((before, _)) = filled.split_once(stand_in.trim_start_matches('/')) else {
            continue;
        };
        (old, new) = (old.replace(&letters(stand_in), ""), new.replace(&letters(stand_in), ""));
        // The name of an option, as in `--password=VALUE` and `--requirepass VALUE`.
        let option = before.trim_end_matches(['/', '=', ' ', '"', '\'']).rsplit(' ').next();
        let is_vital = is_mount_path(pointer)
            || is_secret_place(pointer)
            || option.is_some_and(|option| option.starts_with('-') && names_secret(option));
        found.push((*name, BlankPlace { pointer: pointer.to_owned(), is_vital }));
    }
    if found.len() == 1 && old != new { Vec::new() } else { found }
}

/// The strings and numbers of a value, separated by spaces.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(text_of).collect::<Vec<_>>().join(" "),
        Value::Object(all) => all.values().map(text_of).collect::<Vec<_>>().join(" "),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

fn letters(text: &str) -> String {
    text.chars().filter(|c| c.is_alphanumeric()).collect()
}

/// Returns true for either end of a mount, the device of a volume, and the file of a config.
fn is_mount_path(pointer: &str) -> bool {
    pointer.starts_with("/service/volumes")
        || pointer.starts_with("/volumes/") && pointer.ends_with("/device")
        || pointer.starts_with("/configs/") && pointer.ends_with("/file")
}

/// Returns true for a secret of compose, and for a key whose name says that its value is secret. Of
/// a label only the last part counts, since an earlier part may be a router that is named `auth`.
fn is_secret_place(pointer: &str) -> bool {
    let ends_part = |c| c == '/' || c == '.' && pointer.contains("/labels/");
    pointer.starts_with("/secrets/") || pointer.rsplit(ends_part).next().is_some_and(names_secret)
}

/// Returns true if `text` uses the variable, and always with an operator after its name, as in
/// `${NAME:-}` or `${NAME-}`. What follows the operator is not checked.
pub(super) fn has_only_blank_defaults(text: &str, name: &str) -> bool {
    let mut has_default = false;
    for reference in text.split('$').skip(1) {
        match reference.trim_start_matches('{').strip_prefix(name) {
            Some(rest) if rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') => {}
            Some(rest) if reference.starts_with('{') && !rest.starts_with('}') => {
                has_default = true
            }
            Some(_) => return false,
            None => {}
        }
    }
    has_default
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{find, has_only_blank_defaults, names_secret};

    /// The pointers of the variable in a compose service; `!` marks a vital one.
    fn places(blank: Value, filled: Value) -> String {
        let [blank, filled] = [blank, filled].map(|it| json!({ "service": it }));
        let found = find(&blank, &filled, &vec![("V", "/renewunset0x".to_owned())]).into_iter();
        let words = found.map(|(_, it)| it.pointer + if it.is_vital { "!" } else { "" });
        words.collect::<Vec<_>>().join(" ").replace("/service/", "")
    }

    #[test]
    fn a_stand_in_shows_where_a_variable_is_blank() {
        let at = |key: &str, blank: Value, filled: Value| {
            places(json!({ key: blank }), json!({ key: filled }))
        };
        for (key, blank, filled, expected) in [
            ("environment", json!({"A": ""}), json!({"A": "/renewunset0x"}), "environment/A"),
            ("environment", json!({"A": "x"}), json!({"A": "/renewunset0x"}), ""),
            ("environment", json!({"V": null}), json!({"V": "/renewunset0x"}), ""),
            ("environment", json!({"PW": "a"}), json!({"PW": "a/renewunset0x"}), "environment/PW!"),
            (
                "environment",
                json!({"secret.a": ""}),
                json!({"secret.a": "/renewunset0x"}),
                "environment/secret.a!",
            ),
            ("labels", json!({"a..b": "1"}), json!({"a./renewunset0x.b": "1"}), "labels"),
            ("command", json!(["-v"]), json!(["-v", "/renewunset0x"]), "command"),
            ("command", json!(["--pass"]), json!(["--pass", "/renewunset0x"]), "command!"),
            (
                "volumes",
                json!([{"source": "/db"}]),
                json!([{"source": "/renewunset0x/db"}]),
                "volumes/0/source!",
            ),
        ] {
            assert_eq!(at(key, blank, filled.clone()), expected, "{filled}");
        }
    }

    #[test]
    fn names_that_say_password_or_secret() {
        for name in [
            "DB_PASSWORD",
            "db_pass",
            "DBPASS",
            "MYSQL_PWD",
            "jwtSecret",
            "ROOT_PW",
            "WEATHER_API_KEY",
        ] {
            assert!(names_secret(name), "{name}");
        }
        for name in ["MAIL_RELAY", "TZ", "PROXY_BYPASS", "PASSIVE_PORT"] {
            assert!(!names_secret(name), "{name}");
        }
    }

    #[test]
    fn a_blank_default_is_a_default() {
        for (text, expected) in [
            ("${V:-} ${V-} $VV ${V_2}", true),
            ("${V:-} ${V}", false),
            ("${V:-} $V-", false),
            ("${W:-}", false),
        ] {
            assert_eq!(has_only_blank_defaults(text, "V"), expected, "{text}");
        }
    }
}
