//! Guesses from the text of compose files which stand-in compose will take for a variable. Pure.

use std::path::PathBuf;

use super::places::StandIns;
use crate::sys::disk::path::is_yaml;
use crate::text::yaml::{Scalar, Yaml};

/// The keys below which any text may stand.
const FREE: [&str; 10] = [
    "environment",
    "labels",
    "command",
    "entrypoint",
    "test",
    "volumes",
    "devices",
    "args",
    "file",
    "content",
];
/// The keys whose values have to name something that exists.
const NAMING: [&str; 8] = [
    "env_file",
    "label_file",
    "include",
    "extends",
    "depends_on",
    "profiles",
    "protocol",
    "pull_policy",
];

/// What a place takes, from the least demanding to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Path,
    Number,
    Address,
    Nothing,
}

/// The likeliest stand-ins for all `names`, and then more careful ones for fewer.
pub(crate) fn guesses<'n>(names: &[&'n str], texts: &[(PathBuf, String)]) -> Vec<StandIns<'n>> {
    let files: Vec<Yaml> = texts
        .iter()
        .filter(|(path, _)| !names.is_empty() && is_yaml(path))
        .map(|(_, text)| Yaml::read(text))
        .collect();
    let (mut likely, mut careful) = (StandIns::new(), StandIns::new());
    for (index, name) in names.iter().enumerate() {
        let stand_in = |form| {
            Some((
                *name,
                match form {
                    Form::Path => format!("/renewunset{index}x"),
                    Form::Number => (61_001 + index).to_string(),
                    Form::Address => format!("127.61.{}.{}", 100 + index / 100, 100 + index % 100),
                    Form::Nothing => return None,
                },
            ))
        };
        let form = files.iter().flat_map(Yaml::scalars).filter_map(|it| form_at(it, name)).max();
        likely.extend(stand_in(form.unwrap_or(Form::Path)));
        // One that no compose file has comes through an env file, and may well be a port.
        careful.extend(
            form.map_or(Some(Form::Number), |it| (it == Form::Path).then_some(it))
                .and_then(stand_in),
        );
    }
    let mut both = vec![likely, careful];
    both.dedup();
    both.retain(|it| !it.is_empty());
    both
}

/// The form that a value needs of a variable, if it has that.
fn form_at(Scalar { keys, value, .. }: &Scalar, name: &str) -> Option<Form> {
    let mut uses =
        value.match_indices(name).map(|(at, _)| (&value[..at], &value[at + name.len()..]));
    let (before, after) = uses.find_map(|(before, after)| {
        let is_whole = !after.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
        Some((before.trim_end_matches('{').strip_suffix('$').filter(|_| is_whole)?, after))
    })?;
    // The name of a compose service is no key of compose.
    let keys = keys.get(if keys.first()? == "services" { 2 } else { 0 }..)?;
    let is_below = |known: &[&str]| keys.iter().any(|key| known.contains(&key.as_str()));
    let is_port = is_below(&["ports"]);
    let leads_port =
        is_port && before.is_empty() && after.replace(":-", "").matches(':').count() > 1;
    Some(if is_below(&NAMING) || is_port && before.ends_with('/') {
        Form::Nothing
    } else if leads_port || is_below(&["host_ip", "extra_hosts"]) {
        Form::Address
    } else if is_below(&FREE) || before.is_empty() && after.starts_with("}/") {
        Form::Path
    } else {
        Form::Number
    })
}
