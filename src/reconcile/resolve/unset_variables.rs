//! Reads the names of unset variables from compose's warnings. A variable in an env file is never
//! named: a `$` in a password makes a variable of the rest of it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::problem::foreign::compose::unset_variable;

/// The variables that compose left blank: by name, or by file and line if used in an env file.
#[must_use]
pub fn unset_variables(warnings: &str, env_files: &[(PathBuf, String)]) -> Vec<String> {
    let named = warnings.lines().filter_map(unset_variable).map(|name| (name, None));
    let mut places: BTreeMap<&str, Option<String>> = named.collect();
    for (path, text) in env_files {
        for (number, line) in (1..).zip(text.lines()) {
            for name in references(line) {
                if let Some(place @ None) = places.get_mut(name) {
                    *place = Some(format!("a variable in line {number} of {}", path.display()));
                }
            }
        }
    }
    let labels = places.into_iter().map(|(name, place)| place.unwrap_or_else(|| name.to_owned()));
    labels.collect::<BTreeSet<String>>().into_iter().collect()
}

/// The names after `$` and `${`, even in quotes: a missed one could reveal part of a password.
fn references(line: &str) -> impl Iterator<Item = &str> {
    line.split('$').skip(1).map(|after| {
        let after = after.strip_prefix('{').unwrap_or(after);
        let end = after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        &after[..end.unwrap_or(after.len())]
    })
}

#[cfg(test)]
mod tests {
    use super::unset_variables;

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
}
