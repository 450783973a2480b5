//! Finds the secrets of env files, so that they are hidden in compose's errors and in all output.
//!
//! Compose quotes a value that it rejects, and fills values into the resolved model, parts of which
//! renew shows in messages. So whenever renew reads an env file or resolves a stack, it registers
//! the values with `renew_base::secrets`, which does the hiding.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::model::Model;
use crate::model::dollars::plain;
use crate::model::privileges::all_asked_paths;
use renew_base::problem::foreign::compose::{
    IS_LOCKED, IS_UTF16, NO_SUCH_FILE, missing_env_file, missing_file,
};
use renew_base::secrets::{self, Secrets};
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::dotenv::assignments;
use renew_base::text::yaml::{Incomplete, Yaml};

/// The length limit of a variable's name. A line of a key or certificate is longer.
const NAME_CHARS_MAX: usize = 40;

/// The words that renew adds to an error of compose. They are never hidden as pieces of a secret.
const OWN_WORDS: &str = " compose cannot resolve; nothing sets; a required variable needs a value; \
                         that file is missing on this host";

/// The secrets of an env file, even a malformed one: the values as compose parses them, the raw
/// text after each `NAME=`, and every line without a name.
pub fn of_env_file(text: &str) -> Secrets {
    let mut secrets = Secrets::default();
    for assignment in assignments(text) {
        secrets.add_variable(&assignment.key, &assignment.value);
    }
    // The raw lines count too, since a malformed file may not parse as its author meant.
    for line in text.lines().map(str::trim) {
        // A comment is not secret, unless it is a commented-out assignment.
        let is_comment = line.starts_with('#');
        let line = line.trim_start_matches(['#', ' ']);
        let (name, value) = line.split_once('=').unwrap_or_default();
        let name = name.trim().trim_start_matches("export ");
        let is_name = !name.is_empty()
            && name.len() <= NAME_CHARS_MAX
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.- ".contains(c));
        if is_comment && (!is_name || name.contains(' ')) {
            continue;
        }
        let (name, value) = if is_name { (name, value.trim()) } else { ("", line) };
        secrets.add_variable(name, value.trim_matches(|c| c == '"' || c == '\''));
        secrets.add_variable(name, value);
    }
    secrets
}

/// Hides the values of `env_files` in an error of compose. Hides their pieces too, because compose
/// splits a value before it rejects it. Text that is `written` in compose files is not secret.
pub fn hide_in_error(message: &str, env_files: &[(PathBuf, String)], written: &str) -> String {
    let mut values = Secrets::default();
    env_files
        .iter()
        .filter(|(path, text)| !is_compose_file(path, text))
        .for_each(|(_, text)| values.join(of_env_file(text)));
    // The path of a missing file stays readable, because the user is advised to create that file.
    let missing = missing_env_file(message).or_else(|| missing_file(message));
    if let Some(path) = missing.filter(|it| it.starts_with('/') && values.may_show(it)) {
        values.spare_place(path);
    }
    let public = [written, OWN_WORDS, NO_SUCH_FILE, IS_UTF16, IS_LOCKED].concat();
    let hidden = values.hide_all_pieces(message, &public);
    secrets::know(values);
    hidden
}

/// The secrets that occur in a model. They are stored with it, because the env files may have
/// changed by the time a message quotes the model.
pub fn in_model(
    model: &Value,
    texts: &[(PathBuf, String)],
    variable_files: &[PathBuf],
) -> BTreeSet<String> {
    for (path, text) in texts {
        // Only env files supply variables; the other files are read by containers.
        let name = path.file_name().unwrap_or_default();
        if name.to_string_lossy().to_lowercase().contains("env") || variable_files.contains(path) {
            secrets::know(of_env_file(text));
        }
    }
    secrets::known_in(model)
}

/// Lists the host paths and the names of networks, volumes and containers in a model, which a
/// person may have to type. Messages show them even if a variable supplies them, unless its value
/// may be a secret. Call this after [`in_model`], which registers the secrets.
pub fn places(model: Model<'_>) -> BTreeSet<String> {
    let entries = ["networks", "volumes"].into_iter().flat_map(|section| model.section(section));
    let names = entries.filter_map(|(_, entry)| entry["name"].as_str()).map(plain);
    let containers = model.services().filter_map(|(_, it)| it.container_name()).map(plain);
    let all = all_asked_paths(model).chain(names).chain(containers);
    all.filter(|place| secrets::may_show(place)).collect()
}

/// In doubt a file is no compose file, so that its values are hidden.
fn is_compose_file(path: &Path, text: &str) -> bool {
    is_yaml(path)
        && Yaml::read(text)
            .unwrap_or_else(Incomplete::known_part)
            .keys(&[])
            .iter()
            .any(|key| ["services", "include", "networks", "volumes"].contains(key))
}

#[cfg(test)]
mod tests {
    use super::of_env_file;

    #[test]
    fn secrets_of_an_env_file_are_hidden_and_settings_are_not() {
        let secrets = of_env_file(
            "# a comment on two containers\n#OLD=hunter3\nTOKEN=hunter2\nexport A='quoted word'\nYAML: style-value\n\
             NOTED=with-a-note # a note\nOPEN=\"half\nON=1\nTAG=latest\nPORT=8080\nPIN=123\n\
             KEY=\"-----BEGIN\nMIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEA==\n\"\nhunter2-and-more=x",
        );
        for (text, expected) in [
            ("Invalid hostPort: hunter2", "Invalid hostPort: ***"),
            ("invalid boolean: quoted word", "invalid boolean: ***"),
            ("Invalid hostPort: style-value", "Invalid hostPort: ***"),
            ("Invalid hostPort: with-a-note", "Invalid hostPort: ***"),
            ("unterminated quoted value \"half", "unterminated quoted value ***"),
            ("near MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEA==\\n", "near ***\\n"),
            ("the code was 123", "the code was ***"),
            ("it was hunter3", "it was ***"),
            (
                "1 of 2 containers of web:latest on port 8080",
                "1 of 2 containers of web:latest on port 8080",
            ),
        ] {
            assert_eq!(secrets.hide(text), expected);
        }
        assert_eq!(
            of_env_file("not a name \"open\\sesame\"\n")
                .hide(r#"in "not a name \"open\\sesame\"""#),
            "in \"***\""
        );
    }
}
