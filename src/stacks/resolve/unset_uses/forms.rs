//! Chooses a stand-in, a made-up value, for each unset variable of a stack.
//!
//! The stack is resolved again with the stand-ins to see where each variable ends up. Compose
//! validates values, so a stand-in must fit its place: a number in `ports`, a path in `volumes`, an
//! IP address in `extra_hosts`. The form is guessed from the text of the compose files. This module
//! reads no disk.

use std::path::PathBuf;

use super::places::StandIns;
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::yaml::{Incomplete, Scalar, Yaml};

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

/// The kind of stand-in that a place accepts, from the least demanding place to the most. `Nothing`
/// is for a place at which no made-up value works.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Path,
    Number,
    Address,
    Nothing,
}

/// Returns up to two sets of stand-ins to try in turn: the likeliest ones for as many `names` as
/// possible, and then more careful ones for fewer names.
pub fn guesses<'n>(names: &[&'n str], texts: &[(PathBuf, String)]) -> Vec<StandIns<'n>> {
    // A variable in an unknown part is guessed like one that only an env file uses.
    let files: Vec<Yaml> = texts
        .iter()
        .filter(|(path, _)| !names.is_empty() && is_yaml(path))
        .map(|(_, text)| Yaml::read(text).unwrap_or_else(Incomplete::known_part))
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
        // The most demanding place of the variable decides.
        let form = files.iter().flat_map(Yaml::scalars).filter_map(|it| form_at(it, name)).max();
        likely.extend(stand_in(form.unwrap_or(Form::Path)));
        // The careful set keeps only the variables for which a path will do. It also has those that
        // no compose file mentions, as numbers: an env file uses them, and they may well be ports.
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

/// The form of stand-in that a YAML value needs for the variable `name`, or `None` if the value
/// does not use that variable.
fn form_at(Scalar { keys, value, .. }: &Scalar, name: &str) -> Option<Form> {
    // Find the first `$NAME` or `${NAME`, and the text on either side of it.
    let mut uses =
        value.match_indices(name).map(|(at, _)| (&value[..at], &value[at + name.len()..]));
    let (before, after) = uses.find_map(|(before, after)| {
        let is_whole = !after.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
        Some((before.trim_end_matches('{').strip_suffix('$').filter(|_| is_whole)?, after))
    })?;
    // Skip `services` and the name below it, since a compose service may be named like a key.
    let keys = keys.get(if keys.first()? == "services" { 2 } else { 0 }..)?;
    let is_below = |known: &[&str]| keys.iter().any(|key| known.contains(&key.as_str()));
    let is_port = is_below(&["ports"]);
    // In `${IP}:80:80` the variable is an address. In `80/${PROTOCOL}` no made-up value works.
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
