//! Matches a path against a `.dockerignore`. Classes such as `[a-z]` count as plain text.

use crate::text::glob::wildcard;

/// Returns true if the `rules` keep a relative path out of a build context. The last one that matches
/// the path or a folder above it decides.
pub fn excludes(rules: &str, path: &str) -> bool {
    let path = names(path);
    let last = parse(rules).rfind(|rule| begins_with(&path, &rule.pattern));
    last.is_some_and(|rule| !rule.is_exception)
}

/// The rules of a file, to tell which paths no builder will get. The builders differ in how an exception
/// and a later rule combine, so any exception that may match keeps a path.
pub struct Certain<'r>(Vec<Rule<'r>>);

impl<'r> Certain<'r> {
    pub fn read(rules: &'r str) -> Certain<'r> {
        let is_plain = |rule: &Rule<'_>| {
            rule.pattern.iter().all(|part| {
                *part == "**"
                    || !["[", "\\", "?", "^", "..", "**"].iter().any(|it| part.contains(it))
            })
        };
        let (plain, others): (Vec<_>, Vec<_>) = parse(rules).partition(is_plain);
        Certain(if others.iter().any(|rule| rule.is_exception) { Vec::new() } else { plain })
    }

    pub fn excludes(&self, path: &str) -> bool {
        let path = names(path);
        // A final `**` matches only what lies below a folder, and no file of that name.
        let matches = |rule: &&Rule<'_>| {
            let is_open = !rule.is_exception && rule.pattern.last() == Some(&"**");
            begins_with(&path[..path.len().saturating_sub(usize::from(is_open))], &rule.pattern)
        };
        let mut matching = self.0.iter().filter(matches).peekable();
        matching.peek().is_some() && matching.all(|rule| !rule.is_exception)
    }
}

struct Rule<'r> {
    is_exception: bool,
    pattern: Vec<&'r str>,
}

fn parse(rules: &str) -> impl DoubleEndedIterator<Item = Rule<'_>> {
    let lines = rules.lines().filter(|line| !line.starts_with('#')).map(str::trim);
    let all = lines.map(|line| Rule {
        is_exception: line.starts_with('!'),
        pattern: names(line.strip_prefix('!').unwrap_or(line).trim()),
    });
    all.filter(|rule| !rule.pattern.is_empty())
}

fn names(path: &str) -> Vec<&str> {
    path.split('/').filter(|it| !["", "."].contains(it)).collect()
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
    fn only_what_no_builder_gets_is_certainly_excluded() {
        for (rules, path, expected) in [
            ("docs", "docs/a/b", true),
            ("**/*.md\n!README.md", "a/b.md", true),
            ("**/*.md\n!README.md", "README.md", false),
            ("*\n!a/b\na", "a/b", false),
            ("docs\n![d]ocs/a", "docs/a", false),
            ("docs\n[x]", "docs/a", true),
            ("[x]", "[x]", false),
            ("docs/**", "docs/a", true),
            ("docs/**", "docs", false),
        ] {
            assert_eq!(super::Certain::read(rules).excludes(path), expected, "{rules} {path}");
        }
    }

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
