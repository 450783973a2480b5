//! Matches a path against a `.dockerignore`. Classes such as `[a-z]` count as plain text.

use crate::text::glob::wildcard;

/// Returns true if the `rules` keep a relative path out of a build context. The last one that matches
/// the path or a folder above it decides.
pub fn excludes(rules: &str, path: &str) -> bool {
    let names =
        |text| str::split(text, '/').filter(|it| !["", "."].contains(it)).collect::<Vec<_>>();
    let lines = rules.lines().filter(|line| !line.starts_with('#'));
    let last = lines.map(str::trim).rfind(|rule| {
        let pattern = names(rule.trim_start_matches('!').trim());
        !pattern.is_empty() && begins_with(&names(path), &pattern)
    });
    last.is_some_and(|rule| !rule.starts_with('!'))
}

fn begins_with(path: &[&str], pattern: &[&str]) -> bool {
    let mut matched_lengths = vec![0];
    for part in pattern {
        matched_lengths = match (*part, matched_lengths.first()) {
            ("**", Some(least)) => (*least..=path.len()).collect(),
            _ => matched_lengths
                .iter()
                .filter(|at| path.get(**at).is_some_and(|it| wildcard(part, it)))
                .map(|at| at + 1)
                .collect(),
        };
    }
    !matched_lengths.is_empty()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_last_rule_for_a_path_or_its_folders_decides() {
        for (rules, expected) in [
            ("", false),
            ("data", false),
            (".renew-data", false),
            ("**/.renew-data", true),
            ("./app/.renew-data/ \r\n", true),
            ("/app", true),
            ("*/.*", true),
            ("*\n!src", true),
            ("*\n!app", false),
            ("#*", false),
        ] {
            assert_eq!(super::excludes(rules, "app/.renew-data/copy"), expected, "{rules:?}");
        }
    }
}
