//! Compares the command, variables, labels, health check and rights of a container with those in
//! its compose definition.
//!
//! Each of these rules of `likeness` returns true if the two sides agree. A container also inherits
//! settings from its image, so many rules merge the image's values into the declared ones first.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::sides::{Sides, Words, entries, items, text, words};

use crate::model::storage::mounts::{clean, seccomp_profile};
use crate::model::views::ServiceView;
use renew_base::maps::IntoMap;
use renew_core::decide::duration::parse_ns;

/// The entry of `security_opt` that the engine shows as an empty `MaskedPaths`.
const UNMASKED: &str = "systempaths=unconfined";

/// Older engines drop annotations without a word.
const API_WITH_ANNOTATIONS: (u32, u32) = (1, 43);

/// The times of a health check, each with its field in the engine.
const CHECK_TIMES: [(&str, &str); 4] = [
    ("interval", "Interval"),
    ("timeout", "Timeout"),
    ("start_period", "StartPeriod"),
    ("start_interval", "StartInterval"),
];

/// Reads a list whose order counts, such as a command. A lone empty string equals an empty list.
fn arguments(list: &Value) -> Vec<String> {
    let all: Vec<String> = items(list).map(text).collect();
    if all == [""] { Vec::new() } else { all }
}

pub(super) fn entrypoint(it: &Sides<'_>) -> bool {
    let declared = &it.service["entrypoint"];
    let expected = if declared.is_null() { &it.image_config["Entrypoint"] } else { declared };
    arguments(expected) == arguments(it.config("Entrypoint"))
}

/// Compares `command`. A container inherits the image's command only if it also keeps the image's
/// entrypoint (moby `daemon/commit.go`, `merge`).
pub(super) fn command(it: &Sides<'_>) -> bool {
    let inherits = ["command", "entrypoint"].iter().all(|key| items(&it.service[key]).count() == 0);
    let expected = if inherits { &it.image_config["Cmd"] } else { &it.service["command"] };
    arguments(expected) == arguments(it.config("Cmd"))
}

/// Compares `working_dir` as a normalised path, because the engine normalises it.
pub(super) fn working_dir(it: &Sides<'_>) -> bool {
    let declared = text(&it.service["working_dir"]);
    let expected =
        if declared.is_empty() { text(&it.image_config["WorkingDir"]) } else { declared };
    clean(&expected) == clean(&text(it.config("WorkingDir")))
}

pub(super) fn environment(it: &Sides<'_>) -> bool {
    let variables = |list: &Value| -> BTreeMap<String, String> {
        let pairs = items(list).filter_map(|entry| entry.as_str()?.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into_map()
    };
    let (mut expected, mut actual) =
        (variables(&it.image_config["Env"]), variables(it.config("Env")));
    // A declared variable replaces that of the image. One without a value removes it.
    for (name, value) in entries(&it.service["environment"]) {
        expected.remove(name);
        expected.extend(value.as_str().map(|value| (name.clone(), value.to_owned())));
    }
    // Compose adds the proxies of its caller's config.json.
    actual
        .retain(|name, _| expected.contains_key(name) || !name.to_lowercase().ends_with("_proxy"));
    expected == actual
}

pub(super) fn labels(it: &Sides<'_>) -> bool {
    let without_compose = |maps: &[&Value]| -> BTreeMap<String, String> {
        let all = maps.iter().flat_map(|map| entries(map));
        let all = all.filter(|(name, _)| !name.starts_with("com.docker.compose."));
        all.map(|(name, value)| (name.clone(), text(value))).into_map()
    };
    without_compose(&[&it.image_config["Labels"], &it.service["labels"]])
        == without_compose(&[it.config("Labels")])
}

pub(super) fn annotations(it: &Sides<'_>) -> bool {
    it.api < API_WITH_ANNOTATIONS || words(&it.service["annotations"]) == it.host("Annotations")
}

/// Compares the health check. Each of its settings that is not declared comes from the image.
pub(super) fn healthcheck(it: &Sides<'_>) -> bool {
    let (declared, actual) = (&it.service["healthcheck"], it.config("Healthcheck"));
    let agree = |expected: Value, field: &str| {
        let expected = if words(&expected).is_empty() {
            &it.image_config["Healthcheck"][field]
        } else {
            &expected
        };
        words(expected) == words(&actual[field]) && arguments(expected) == arguments(&actual[field])
    };
    let test = if declared["disable"] == true { json!(["NONE"]) } else { declared["test"].clone() };
    let time = |key: &str| json!(nanoseconds(&declared[key]).and_then(|it| u64::try_from(it).ok()));
    agree(test, "Test")
        && agree(declared["retries"].clone(), "Retries")
        && CHECK_TIMES.iter().all(|(key, field)| agree(time(key), field))
}

fn nanoseconds(duration: &Value) -> Option<u128> {
    parse_ns(duration.as_str()?).ok()
}

/// Compares the stop timeout only if it is declared. Otherwise the engine may enter its own
/// default.
pub(super) fn stop_grace_period(it: &Sides<'_>) -> bool {
    let expected = nanoseconds(&it.service["stop_grace_period"]).map(|it| it / 1_000_000_000);
    expected
        .is_none_or(|expected| it.config("StopTimeout").as_u64().map(u128::from) == Some(expected))
}

pub(super) fn restart(it: &Sides<'_>) -> bool {
    let actual = it.host_config("RestartPolicy");
    let name = actual["Name"].as_str().filter(|name| !name.is_empty()).unwrap_or("no");
    let tries = actual["MaximumRetryCount"].as_u64().unwrap_or(0);
    ServiceView(it.service).restart_policy() == (name.to_owned(), tries)
}

/// Checks only the declared log driver and options, because the engine adds its own defaults.
pub(super) fn logging(it: &Sides<'_>) -> bool {
    let (declared, actual) = (&it.service["logging"], it.host_config("LogConfig"));
    words(&declared["driver"]).is_subset(&words(&actual["Type"]))
        && words(&declared["options"]).is_subset(&words(&actual["Config"]))
}

pub(super) fn capabilities(it: &Sides<'_>, key: &str, field: &str) -> bool {
    let bare = |all: Words| -> Words {
        all.iter().map(|name| name.to_uppercase().trim_start_matches("CAP_").to_owned()).collect()
    };
    bare(words(&it.service[key])) == bare(it.host(field))
}

/// Compares `security_opt`, which the engine does not show as it was written.
///
/// The engine has the content of a seccomp profile instead of its path, and gets `systempaths` as
/// an empty list of masked paths. It also adds `label=` options of its own to a container that is
/// privileged or shares the IPC or PID namespace of the host or of another container.
pub(super) fn security_options(it: &Sides<'_>) -> bool {
    let expected: Words =
        words(&it.service["security_opt"]).iter().map(|it| security_option(it)).collect();
    let mut actual: Words = it.host("SecurityOpt").iter().map(|it| security_option(it)).collect();
    let is_privileged = *it.host_config("Privileged") == true;
    if is_privileged || it.joins_namespace("IpcMode") || it.joins_namespace("PidMode") {
        actual.retain(|option| expected.contains(option) || !option.starts_with("label="));
    }
    if *it.host_config("MaskedPaths") == json!([]) {
        actual.insert(UNMASKED.to_owned());
    }
    expected == actual
}

fn security_option(option: &str) -> String {
    match seccomp_profile(option) {
        Some(_) => "seccomp".to_owned(),
        None => option.replace(':', "="),
    }
}
