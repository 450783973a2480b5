//! Reads the names of unset variables from compose's warnings, and chooses how messages refer to
//! them.
//!
//! A variable that only an env file uses is given by file and line, never by name. In
//! `PASSWORD=ab$cd`, compose takes `cd` for a variable, so the name would reveal a part of the
//! password.

use std::collections::BTreeMap;
use std::path::PathBuf;

use renew_base::maps::IntoMap;
use renew_base::problem::foreign::compose::unset_variable;

/// Maps the variables that compose left blank to the words for them: their name, or a file and
/// line.
pub fn unset_variables(
    warnings: &str,
    input_texts: &[(PathBuf, String)],
) -> BTreeMap<String, String> {
    let named = warnings.lines().filter_map(unset_variable).map(|name| (name, None));
    let mut labels: BTreeMap<&str, Option<String>> = named.into_map();
    let (compose_files, env_files): (Vec<_>, Vec<_>) =
        input_texts.iter().partition(|(_, text)| is_compose_file(text));
    // A name that a compose file spells out is no secret. Any other gets the first line of an env
    // file that uses it, and keeps its name only if there is none.
    for name in compose_files.iter().flat_map(|(_, text)| references(text)) {
        if let Some(label) = labels.get_mut(name) {
            *label = Some(name.to_owned());
        }
    }
    for (path, text) in env_files {
        for (number, line) in (1..).zip(text.lines()) {
            for name in references(line) {
                if let Some(label @ None) = labels.get_mut(name) {
                    *label = Some(format!("a variable in line {number} of {}", path.display()));
                }
            }
        }
    }
    let labels = labels.into_iter();
    labels
        .map(|(name, label)| (name.to_owned(), label.unwrap_or_else(|| name.to_owned())))
        .into_map()
}

/// Judges by a section that compose files have, since either kind of file may have any name.
fn is_compose_file(text: &str) -> bool {
    let keys = text.lines().filter_map(|line| line.split_once(':'));
    keys.map(|(key, _)| key.trim_matches(['{', ' ', '"', '\''])).any(|key| {
        ["services", "include", "volumes", "networks", "secrets", "configs"].contains(&key)
    })
}

/// The names after `$` and `${`, even in quotes: a missed one could reveal part of a password.
pub fn references(line: &str) -> impl Iterator<Item = &str> {
    line.split('$').skip(1).map(|after| {
        let after = after.strip_prefix('{').unwrap_or(after);
        let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        &after[..end.unwrap_or(after.len())]
    })
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    fn unset_variables(warnings: &str, texts: &[(PathBuf, String)]) -> Vec<String> {
        super::unset_variables(warnings, texts).into_values().collect()
    }

    #[test]
    fn unset_variables_are_named_once() {
        let text = "time=\"2026-01-01T00:00:00Z\" level=warning msg=\"The \\\"TOKEN\\\" variable is \
                    not set. Defaulting to a blank string.\"\n\
                    time=\"x\" level=warning msg=\"The \\\"TOKEN\\\" variable is not set.\"\n\
                    level=warning msg=\"version is obsolete\"";
        assert_eq!(unset_variables(text, &[]), ["TOKEN"]);
        assert!(unset_variables("", &[]).is_empty());
    }

    #[test]
    fn the_rest_of_a_password_is_no_name() {
        let text = "msg=\"The \\\"horse\\\" variable is not set.\"\nmsg=\"The \\\"TAG\\\" variable is \
                    not set.\"";
        let env = [("/app.env".into(), "A=1\nPASSWORD=correct$horse\n".to_owned())];
        assert_eq!(unset_variables(text, &env), ["TAG", "a variable in line 2 of /app.env"]);
    }

    #[test]
    fn a_variable_of_an_included_file_is_named() {
        let texts = [
            ("/a.env".into(), "# $TAG is the version\n".to_owned()),
            ("/part".into(), "services:\n  web: {image: 'web:${TAG}'}\n".to_owned()),
        ];
        assert_eq!(unset_variables("The \"TAG\" variable is not set.", &texts), ["TAG"]);
    }
}
