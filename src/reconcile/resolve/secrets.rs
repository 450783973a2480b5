//! Finds the secrets of env files, so that they are hidden in compose's errors and in all output.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::docker::dotenv::assignments;
use crate::secrets::{self, Secrets};

/// No name of a variable is longer; a line of a key or certificate is.
const NAME_CHARS_MAX: usize = 40;

/// The values of an env file, whatever its syntax: what compose takes for them, what follows a name and `=`, and
/// every line without one.
#[must_use]
pub fn of_env_file(text: &str) -> Secrets {
    let mut secrets = Secrets::default();
    for assignment in assignments(text) {
        secrets.add_variable(&assignment.key, &assignment.value);
    }
    for line in text.lines().map(str::trim) {
        // A comment is no secret, unless it is an assignment that somebody took back.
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

/// A complaint of compose about some value in these env files, without it: compose takes a value apart before it
/// finds fault with it. What is `written` in compose files is no secret.
#[must_use]
pub fn of_compose(complaint: &str, env_files: &[(PathBuf, String)], written: &str) -> String {
    let mut values = Secrets::default();
    env_files.iter().for_each(|(_, text)| values.join(of_env_file(text)));
    let hidden = values.hide_all_pieces(complaint, written);
    secrets::know(values);
    hidden
}

/// What of such files has come into a model. It is kept with that: the files may say something else by the time
/// that something is said of it.
#[must_use]
pub fn in_model(model: &Value, texts: &[(PathBuf, String)]) -> BTreeSet<String> {
    let name = |path: &Path| path.file_name().map(|name| name.to_string_lossy().to_lowercase());
    // Variables come out of these; what containers read besides is none of them.
    let is_env = |path: &Path| name(path).is_some_and(|name| name.contains("env"));
    let env_files = texts.iter().filter(|(path, _)| is_env(path));
    env_files.for_each(|(_, text)| secrets::know(of_env_file(text)));
    secrets::known_in(model)
}

#[cfg(test)]
mod tests {
    use super::of_env_file;

    #[test]
    fn what_an_env_file_sets_is_hidden_and_settings_are_not() {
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
