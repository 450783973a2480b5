//! Patterns of folders, or of YAML files, in the repository.
//! `*` and `?` stay within one name, and `{host}` is the name
//! of this host.

use std::fmt;
use std::path::Path;

use super::{ValueError, path};
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::glob::wildcard;

const HOST: &str = "{host}";

/// A checked pattern, relative to `repo.dir`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FolderPattern(Vec<String>);

impl FolderPattern {
    /// Checks a pattern.
    ///
    /// # Errors
    /// A path outside the repository, or a wildcard of another dialect.
    pub fn parse(text: &str) -> Result<FolderPattern, ValueError> {
        let refuse =
            |what: &str, hint: &str| Err(ValueError::new(format!("{text:?} {what}"), hint));
        if text.contains("**") {
            return refuse("has \"**\"", "write one entry for each depth, like \"apps/*/*\"");
        }
        if text.replace(HOST, "").contains(['{', '}', '[', ']', '\\']) {
            return refuse(
                "is not a pattern of folders",
                "it may have \"*\", \"?\" and \"{host}\"",
            );
        }
        if Path::new(text) == Path::new(".") {
            return refuse("is the repository itself", "\"*\" stands for the folders in it");
        }
        let clean = path::in_repository(text.strip_suffix('/').unwrap_or(text))?;
        Ok(FolderPattern(clean.iter().map(|part| part.to_string_lossy().into_owned()).collect()))
    }

    /// Returns true if it matches files.
    pub fn is_of_files(&self) -> bool {
        self.0.last().is_some_and(|last| is_yaml(last.replace("y*ml", "yaml")))
    }

    /// Takes a fixed file name off its end, which leaves the pattern of that file's folders.
    pub fn split_off_file(&mut self) -> Option<String> {
        let has_folder = self.depth() > 1;
        self.0.pop_if(|last| has_folder && is_yaml(&*last) && !last.contains(['*', '?', '{']))
    }

    /// The name in a matching path that has the name of the host.
    pub fn host_in<'p>(&self, path: &'p str) -> Option<&'p str> {
        path.split('/').nth(self.0.iter().position(|part| part.contains(HOST))?)
    }

    /// The number of names in a matching path.
    pub fn depth(&self) -> usize {
        self.0.len()
    }

    /// Returns true if the names of `folder` fit as far as both go. A wildcard does not stand for a
    /// leading `.` or `_`.
    pub fn fits_so_far(&self, folder: &str, host: &str) -> bool {
        let is_hidden = |name: &str| name.starts_with(['.', '_']);
        let mut pairs = self.0.iter().zip(folder.split('/'));
        pairs.all(|(part, name)| fits(part, name, host) && (is_hidden(part) || !is_hidden(name)))
    }

    /// Returns true if `folder` matches, and none of the `excluded` patterns does. One of a single
    /// name is compared with each name that is not fixed; a longer one with the start of the path.
    pub fn selects(&self, folder: &str, excluded: &[FolderPattern], host: &str) -> bool {
        let is_excluded = |other: &FolderPattern| match other.0.as_slice() {
            [only] => {
                let mut pairs = self.0.iter().zip(folder.split('/'));
                pairs.any(|(part, name)| {
                    part != name
                        && (fits(only, name, host)
                            || self.is_of_files() && fits(only, stem(name), host))
                })
            }
            _ => other.depth() <= self.depth() && other.fits_so_far(folder, host),
        };
        folder.split('/').count() == self.depth()
            && self.fits_so_far(folder, host)
            && !excluded.iter().any(is_excluded)
    }
}

impl fmt::Display for FolderPattern {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.pad(&self.0.join("/"))
    }
}

/// Compares one name. A host's name fits in any letter case, with or without its domain.
fn fits(part: &str, name: &str, host: &str) -> bool {
    if !part.contains(HOST) {
        return wildcard(part, name);
    }
    let short = host.split('.').next().unwrap_or(host);
    let name = name.to_ascii_lowercase();
    [host, short].iter().any(|host| wildcard(&part.replace(HOST, host).to_ascii_lowercase(), &name))
}

/// The name of a compose file without its ending and the word `compose`. Any other name stays.
pub fn stem(name: &str) -> &str {
    let Some((stem, _)) = name.rsplit_once('.').filter(|_| is_yaml(name)) else { return name };
    let rest = ["docker-compose", "compose"].iter().find_map(|word| {
        let behind = stem.strip_prefix(word).and_then(|it| it.strip_prefix(['.', '-', '_']));
        behind
            .or_else(|| stem.strip_suffix(word)?.strip_suffix(['.', '-', '_']))
            .or((stem == *word).then_some(""))
    });
    rest.unwrap_or(stem)
}

#[cfg(test)]
mod tests {
    use super::FolderPattern;

    #[test]
    fn a_pattern_selects_folders_at_its_depth() {
        for (pattern, excluded, folder, expected) in [
            ("apps/*", "", "apps/wiki", true),
            ("./apps/*/", "", "apps/wiki", true),
            ("apps/*", "", "apps/wiki/old", false),
            ("apps/*", "", "apps", false),
            ("apps/*", "", "Apps/wiki", false),
            ("apps/*", "", "apps/_template", false),
            ("*/*", "", ".github/x", false),
            ("_live/*", "", "_live/wiki", true),
            ("hosts/{host}/*", "", "hosts/attic/db", true),
            ("hosts/{host}/*", "", "hosts/attic.example.org/db", true),
            ("hosts/{host}/*", "", "hosts/cellar/db", false),
            ("*-{host}", "", "db-ATTIC", true),
            ("*/compose.yml", "", "db/compose.yml", true),
            ("apps/*", "wiki", "apps/wiki", false),
            ("apps/*", "wiki", "apps/wiki2", true),
            ("apps/*", "x tmp-*", "apps/tmp-1", false),
            ("apps/*", "apps", "apps/wiki", true),
            ("apps/*", "apps/wiki/", "apps/wiki", false),
            ("apps/*", "apps/wiki/old", "apps/wiki", true),
            ("*/*", "archive", "archive/wiki", false),
        ] {
            let parse = |text| FolderPattern::parse(text).unwrap();
            let excluded: Vec<_> = excluded.split_whitespace().map(parse).collect();
            let selects = parse(pattern).selects(folder, &excluded, "Attic.example.org");
            assert_eq!(selects, expected, "{pattern} without {excluded:?}: {folder}");
        }
        for text in ["", ".", "./", "/srv/*", "../*", "apps/**", "{a,b}", "{name}"] {
            assert!(FolderPattern::parse(text).is_err(), "{text:?}");
        }
    }
}
