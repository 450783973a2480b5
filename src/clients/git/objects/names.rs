//! The names that a git tree may contain. A name must be safe on the most lenient file system,
//! because the repository may lie on any.

use std::fmt;
use std::path::{Component, Path};

/// A path that a tree must not have, and the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathFlaw {
    path: Vec<u8>,
    what: &'static str,
}

impl PathFlaw {
    pub(in crate::git) fn new(path: &[u8], what: &'static str) -> PathFlaw {
        PathFlaw { path: path.to_vec(), what }
    }

    /// Prefixes the path with `folder`.
    pub(in crate::git) fn below(self, folder: &str) -> PathFlaw {
        match folder {
            "" => self,
            _ => PathFlaw { path: [folder.as_bytes(), b"/", &self.path].concat(), what: self.what },
        }
    }
}

impl fmt::Display for PathFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The name is untrusted, so it is escaped before it reaches a terminal.
        match std::str::from_utf8(&self.path) {
            Ok(path) => write!(f, "{path:?} {}", self.what),
            Err(_) => write!(f, "\"{}\" {}", self.path.escape_ascii(), self.what),
        }
    }
}

/// Checks one name of a tree.
pub fn flaw_of(name: &[u8]) -> Option<PathFlaw> {
    let flaw = |what| Some(PathFlaw::new(name, what));
    if name.contains(&b'/') {
        return flaw("has a slash in one name");
    }
    let Ok(text) = std::str::from_utf8(name) else { return flaw("is not UTF-8") };
    match text {
        "" => flaw("is an empty name"),
        "." | ".." => flaw("names a folder that is always there"),
        _ if is_git_on_hfs(text) || is_git_on_ntfs(text) => {
            flaw("is the git directory, on one file system or another")
        }
        _ => None,
    }
}

/// HFS+ takes no notice of case and of these code points (`next_hfs_char` in git's utf8.c).
fn is_git_on_hfs(name: &str) -> bool {
    let visible = name.chars().filter(|c| {
        !matches!(c, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
            && !matches!(c, '\u{206a}'..='\u{206f}' | '\u{feff}')
    });
    visible.map(|c| c.to_ascii_lowercase()).eq(".git".chars())
}

/// NTFS takes no notice of case and of dots and spaces at the end; `git~1` is the short name of
/// `.git`, and a stream of a file comes after a colon (`is_ntfs_dotgit` in git's path.c).
fn is_git_on_ntfs(name: &str) -> bool {
    let first = name.split(['\\', ':']).next().unwrap_or_default();
    let first = first.trim_end_matches(['.', ' ']);
    first.eq_ignore_ascii_case(".git") || first.eq_ignore_ascii_case("git~1")
}

/// Returns true if a path stays inside the repository: it has no root and no `..`.
pub fn is_plain(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{flaw_of, is_plain};

    #[test]
    fn plain_paths_stay_inside() {
        let cases = [
            ("a", true),
            ("a/b c/.env", true),
            ("a/..b", true),
            ("/a", false),
            ("../a", false),
            ("a/../b", false),
            ("./a", false),
        ];
        for (path, expected) in cases {
            assert_eq!(is_plain(Path::new(path)), expected, "{path}");
        }
    }

    #[test]
    fn names_that_git_would_not_make_are_known() {
        let bad: [&[u8]; 20] = [
            b"",
            b".",
            b"..",
            b"/etc/cron.d/x",
            b"../x",
            b"a/b",
            b"a/",
            b"\xffx",
            b".git",
            b".GIT",
            b".gIt",
            b"git~1",
            b"GIT~1",
            b".git.",
            b".git ",
            b".git . .",
            b".git::$INDEX_ALLOCATION",
            b".git\\config",
            ".g\u{200c}it".as_bytes(),
            "\u{feff}.Git".as_bytes(),
        ];
        for name in bad {
            assert!(flaw_of(name).is_some(), "{}", name.escape_ascii());
        }
        let good = [
            ".gitignore",
            ".github",
            ".git-credentials",
            "git",
            "git~2",
            "...",
            "..a",
            " ",
            "a\\b",
            ".renew",
            "größe.yml",
            "a\nb",
            "x.git",
            ".git x",
        ];
        for name in good {
            assert_eq!(flaw_of(name.as_bytes()), None, "{name}");
        }
    }

    #[test]
    fn a_name_is_shown_without_its_control_characters() {
        let output = flaw_of(b"\x1b[2J/\xff").unwrap().below("dir").to_string();
        assert_eq!(output, "\"dir/\\x1b[2J/\\xff\" has a slash in one name");
    }
}
