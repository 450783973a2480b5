//! Compares the command, variables, labels, health check and rights of a container with those in
//! its compose definition.
//!
//! Each of these rules of `likeness` returns true if the two sides agree: `meant` is what the
//! definition asks for, and `had` is what the engine shows. A container also inherits settings from
//! its image, so many rules merge the image's values into `meant` first.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::sides::{Sides, Words, entries, items, text, words};
use crate::decide::duration::parse_ns;
use crate::maps::IntoMap;
use crate::stacks::model::restart_policy;
use crate::stacks::model::storage::mounts::{clean, seccomp_profile};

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
    let meant = if declared.is_null() { &it.image["Entrypoint"] } else { declared };
    arguments(meant) == arguments(it.config("Entrypoint"))
}

/// Compares `command`. A container inherits the image's command only if it also keeps the image's
/// entrypoint (moby `daemon/commit.go`, `merge`).
pub(super) fn command(it: &Sides<'_>) -> bool {
    let inherits = ["command", "entrypoint"].iter().all(|key| items(&it.service[key]).count() == 0);
    let meant = if inherits { &it.image["Cmd"] } else { &it.service["command"] };
    arguments(meant) == arguments(it.config("Cmd"))
}

/// Compares `working_dir` as a normalised path, because the engine normalises it.
pub(super) fn working_dir(it: &Sides<'_>) -> bool {
    let declared = text(&it.service["working_dir"]);
    let meant = if declared.is_empty() { text(&it.image["WorkingDir"]) } else { declared };
    clean(&meant) == clean(&text(it.config("WorkingDir")))
}

pub(super) fn environment(it: &Sides<'_>) -> bool {
    let variables = |list: &Value| -> BTreeMap<String, String> {
        let pairs = items(list).filter_map(|entry| entry.as_str()?.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into_map()
    };
    let (mut meant, mut had) = (variables(&it.image["Env"]), variables(it.config("Env")));
    // A declared variable replaces that of the image. One without a value removes it.
    for (name, value) in entries(&it.service["environment"]) {
        meant.remove(name);
        meant.extend(value.as_str().map(|value| (name.clone(), value.to_owned())));
    }
    // Compose adds the proxies of its caller's config.json.
    had.retain(|name, _| meant.contains_key(name) || !name.to_lowercase().ends_with("_proxy"));
    meant == had
}

pub(super) fn labels(it: &Sides<'_>) -> bool {
    let without_compose = |maps: &[&Value]| -> BTreeMap<String, String> {
        let all = maps.iter().flat_map(|map| entries(map));
        let all = all.filter(|(name, _)| !name.starts_with("com.docker.compose."));
        all.map(|(name, value)| (name.clone(), text(value))).into_map()
    };
    without_compose(&[&it.image["Labels"], &it.service["labels"]])
        == without_compose(&[it.config("Labels")])
}

pub(super) fn annotations(it: &Sides<'_>) -> bool {
    it.api < API_WITH_ANNOTATIONS || words(&it.service["annotations"]) == it.host("Annotations")
}

/// Compares the health check. Each of its settings that is not declared comes from the image.
pub(super) fn healthcheck(it: &Sides<'_>) -> bool {
    let (declared, had) = (&it.service["healthcheck"], it.config("Healthcheck"));
    let agree = |meant: Value, field: &str| {
        let meant = if words(&meant).is_empty() { &it.image["Healthcheck"][field] } else { &meant };
        words(meant) == words(&had[field]) && arguments(meant) == arguments(&had[field])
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
    let meant = nanoseconds(&it.service["stop_grace_period"]).map(|it| it / 1_000_000_000);
    meant.is_none_or(|meant| it.config("StopTimeout").as_u64().map(u128::from) == Some(meant))
}

pub(super) fn restart(it: &Sides<'_>) -> bool {
    let had = it.host_config("RestartPolicy");
    let name = had["Name"].as_str().filter(|name| !name.is_empty()).unwrap_or("no");
    let tries = had["MaximumRetryCount"].as_u64().unwrap_or(0);
    restart_policy(it.service) == (name.to_owned(), tries)
}

/// Checks only the declared log driver and options, because the engine adds its own defaults.
pub(super) fn logging(it: &Sides<'_>) -> bool {
    let (declared, had) = (&it.service["logging"], it.host_config("LogConfig"));
    words(&declared["driver"]).is_subset(&words(&had["Type"]))
        && words(&declared["options"]).is_subset(&words(&had["Config"]))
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
    let meant: Words =
        words(&it.service["security_opt"]).iter().map(|it| security_option(it)).collect();
    let mut had: Words = it.host("SecurityOpt").iter().map(|it| security_option(it)).collect();
    let is_privileged = *it.host_config("Privileged") == true;
    // `borrows` is true if the namespace is that of the host or of another container.
    if is_privileged || it.borrows("IpcMode") || it.borrows("PidMode") {
        had.retain(|option| meant.contains(option) || !option.starts_with("label="));
    }
    if *it.host_config("MaskedPaths") == json!([]) {
        had.insert(UNMASKED.to_owned());
    }
    meant == had
}

fn security_option(option: &str) -> String {
    match seccomp_profile(option) {
        Some(_) => "seccomp".to_owned(),
        None => option.replace(':', "="),
    }
}
