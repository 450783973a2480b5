//! Files that compose files name outside what is watched while compose resolves: env files with an
//! absolute path, deep in an untracked folder, or under the value of a variable. Reads texts; never follows
//! what they say.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::export::is_readable;
use crate::sys::fs::PATH_BYTES_MAX;
use crate::sys::path::normal;

/// Keys of compose files whose values are files that compose itself reads.
const KEYS: &[&str] = &["env_file", "extends", "file", "include", "label_file", "path"];

/// Where the kernel shows devices and itself: compose files name such places, and nothing there is a file.
const NO_FILES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// What variables are set to, as far as that is known.
pub type Variables = BTreeMap<String, String>;

/// Paths in a compose file that compose may read: the values of [`KEYS`], and items of lists.
/// Relative ones are taken from each of `folders`; variables in them are put in.
#[must_use]
pub fn named_files(text: &str, folders: &[&Path], variables: &Variables) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    // Whether the items that follow are those of such a key.
    let mut below = false;
    for line in text.lines() {
        let line = line.trim_start().trim_start_matches("- ");
        let (key, value) = match line.split_once(": ") {
            Some((key, value)) => (key.trim(), value),
            None => match line.trim_end().strip_suffix(':') {
                Some(key) => {
                    below = KEYS.contains(&key.trim());
                    continue;
                }
                None => ("", line),
            },
        };
        if !key.is_empty() && !KEYS.contains(&key) {
            continue;
        }
        for item in items(value.split(" #").next().unwrap_or_default()) {
            let Some(item) = interpolated(item, variables) else { continue };
            let item = item.trim().trim_start_matches("path: ").trim_matches(['"', '\'']);
            let is_path = item.contains('/') || !item.is_empty() && (below || !key.is_empty());
            if is_path && !item.contains([' ', ':', '$']) {
                let found = folders.iter().map(|folder| normal(&folder.join(item)));
                let is_file = |path: &PathBuf| !NO_FILES.iter().any(|dir| path.starts_with(dir));
                paths.extend(found.filter(is_file));
            }
        }
    }
    paths
}

/// The items of a value. What stands in the braces of a variable divides nothing.
fn items(value: &str) -> Vec<&str> {
    let closing = closing(value);
    let (mut items, mut begin, mut variable_end) = (Vec::new(), 0, 0);
    for (at, c) in value.char_indices().filter(|(_, c)| ",[]{}".contains(*c)) {
        if at < variable_end {
            continue;
        }
        match closing.get(&at) {
            Some(end) if c == '{' && value[..at].ends_with('$') => variable_end = end + 1,
            _ => {
                items.push(&value[begin..at]);
                begin = at + 1;
            }
        }
    }
    items.push(&value[begin..]);
    items
}

/// A text with its variables put in as compose does it (compose-go `template/template.go`): `$NAME`,
/// `${NAME}`, and with a default or another text. What cannot be read stays as it is. Nothing if it is longer
/// than any path.
pub fn interpolated(text: &str, variables: &Variables) -> Option<String> {
    let closing = closing(text);
    let mut done = String::new();
    // The parts that are still to be read, the next one last: defaults are within each other.
    let whole = 0..text.len();
    let mut open = vec![whole];
    while let Some(part) = open.pop() {
        let Some(at) = text[part.clone()].find('$').map(|at| part.start + at) else {
            done.push_str(&text[part]);
            continue;
        };
        done.push_str(&text[part.start..at]);
        let (value, default, end) = match text[at + 1..part.end].starts_with('$') {
            true => ("$", None, at + 2),
            false => variable(text, at + 1, &closing, variables).unwrap_or(("$", None, at + 1)),
        };
        if done.len() + value.len() > PATH_BYTES_MAX {
            return None;
        }
        done.push_str(value);
        open.push(end..part.end);
        open.extend(default);
    }
    Some(done)
}

/// What follows a `$`: what it stands for, the part of the text that is read in its place, and where it ends.
fn variable<'v>(
    text: &str,
    at: usize,
    closing: &BTreeMap<usize, usize>,
    variables: &'v Variables,
) -> Option<(&'v str, Option<Range<usize>>, usize)> {
    let name_end = |from: usize| {
        let length = text[from..].find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        length.map_or(text.len(), |length| from + length)
    };
    if !text[at..].starts_with('{') {
        let end = name_end(at);
        let value = variables.get(&text[at..end]).map_or("", String::as_str);
        return (end > at).then_some((value, None, end));
    }
    let end = *closing.get(&at)?;
    let name = at + 1..name_end(at + 1);
    let (how, set) = (&text[name.end..end], variables.get(&text[name.clone()]));
    let filled = set.filter(|value| !value.is_empty());
    let (value, default) = match () {
        () if how.starts_with(":-") => (filled, filled.is_none().then_some(2)),
        () if how.starts_with(":+") => (None, filled.map(|_| 2)),
        () if how.starts_with('-') => (set, set.is_none().then_some(1)),
        () if how.starts_with('+') => (None, set.map(|_| 1)),
        () => (set, None),
    };
    let default = default.map(|skipped| name.end + skipped..end);
    Some((value.map_or("", String::as_str), default, end + 1))
}

/// Where each brace closes that is opened in a text.
fn closing(text: &str) -> BTreeMap<usize, usize> {
    let (mut found, mut open) = (BTreeMap::new(), Vec::new());
    for (at, c) in text.char_indices() {
        match c {
            '{' => open.push(at),
            '}' => found.extend(open.pop().map(|begin| (begin, at))),
            _ => {}
        }
    }
    found
}

/// What containers mount, wherever it is: compose does not read it to resolve, and it may change all
/// the time. The targets are among them, since compose files name both in one word.
#[must_use]
pub fn mounted(model: &Value) -> BTreeSet<PathBuf> {
    let each = |section: &str| model[section].as_object().into_iter().flat_map(|all| all.values());
    let mut paths = ends_of_mounts(model, "source");
    paths.extend(ends_of_mounts(model, "target"));
    for source in each("configs").chain(each("secrets")) {
        paths.extend(source["file"].as_str().map(PathBuf::from));
    }
    paths
}

/// Of what was opened while compose read a stack, that which compose opened: whoever has a folder mounted
/// opens files of it whenever it likes.
#[must_use]
pub fn not_by_containers(opened: &BTreeSet<PathBuf>, model: &Value) -> BTreeSet<PathBuf> {
    let sources = ends_of_mounts(model, "source");
    let theirs = |path: &PathBuf| path.ancestors().any(|above| sources.contains(above));
    let read = |path: &&PathBuf| is_readable(&path.to_string_lossy()) || !theirs(path);
    opened.iter().filter(read).cloned().collect()
}

/// One end of all mounts: `source` or `target`.
fn ends_of_mounts(model: &Value, end: &str) -> BTreeSet<PathBuf> {
    let services = model["services"].as_object().into_iter().flat_map(|all| all.values());
    let volumes = services.filter_map(|service| service["volumes"].as_array()).flatten();
    volumes.filter_map(|volume| volume[end].as_str()).map(PathBuf::from).collect()
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use serde_json::json;

    use super::{Variables, interpolated, mounted, named_files, not_by_containers};

    #[test]
    fn what_a_container_opens_was_not_read_by_compose() {
        let model = json!({"services": {"s": {"volumes": [
            {"type": "bind", "source": "/srv/data", "target": "/srv/other"},
        ]}}});
        let opened = ["/srv/data/app.db", "/srv/data/my.env", "/srv/data2/x", "/srv/other/y"];
        let opened = opened.map(PathBuf::from).into_iter().collect();
        let read: Vec<PathBuf> = not_by_containers(&opened, &model).into_iter().collect();
        assert_eq!(read, ["/srv/data/my.env", "/srv/data2/x", "/srv/other/y"].map(PathBuf::from));
    }

    #[test]
    fn files_that_compose_reads_are_found() {
        let text = "\
services:
  web:
    image: example.org/web:1
    env_file: /etc/app.env # ours
    extends: {file: ../base/common.yml, service: web}
    volumes:
      - /srv/data:/data
      - ./logs:/logs
    working_dir: /srv
    devices: # of the modem
      - /dev/ttyS0
  db:
    env_file: [./keys/db.env, \"/etc/b.env\", plain.env]
  cache:
    env_file:
      - path: /etc/c.env
        required: false
      - /etc/${NAME}.env
      - 'conf/d.env'
      - path: local.${STAGE:-prod}
        required: false
      - ${STAGE-no}.txt
    depends_on:
      - db
";
        let found = named_files(text, &[Path::new("/repo/app")], &variables("NAME=x"));
        let found: Vec<String> = found.iter().map(|path| path.display().to_string()).collect();
        let expected = [
            "/etc/app.env",
            "/etc/b.env",
            "/etc/c.env",
            "/etc/x.env",
            "/repo/app/local.prod",
            "/repo/app/no.txt",
            "/repo/app/plain.env",
            "/repo/app/conf/d.env",
            "/repo/app/keys/db.env",
        ];
        // `{file: …}` on the line of another key is not taken apart further than its items.
        for path in expected {
            assert!(found.contains(&path.to_owned()), "{path} in {found:?}");
        }
        let strange = |p: &String| {
            p.contains("data") || p.ends_with("/db") || p.contains("tty") || p == "/srv"
        };
        assert!(!found.iter().any(strange), "{found:?}");
    }

    fn variables(text: &str) -> Variables {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn variables_are_put_in_as_compose_does_it() {
        let known = variables("A=old A=a EMPTY= B_2=b");
        for (text, expected) in [
            ("plain", "plain"),
            ("$A/${A}.env", "a/a.env"),
            ("$B_2-$NONE.", "b-."),
            ("${NONE:-x}${EMPTY:-y}${EMPTY-z}", "xy"),
            ("${A:-x}${A:+y}${NONE:+y}${EMPTY+w}", "ayw"),
            ("${NONE:-${A}/${NONE-b}}.env", "a/b.env"),
            ("${A:?must be set}", "a"),
            ("$$A ${open $", "$A ${open $"),
            ("é${A}é", "éaé"),
        ] {
            assert_eq!(interpolated(text, &known).as_deref(), Some(expected), "{text}");
        }
        let deep = ["${NONE:-".repeat(20_000), "x".to_owned(), "}".repeat(20_000)].concat();
        assert_eq!(interpolated(&deep, &known).as_deref(), Some("x"));
        assert_eq!(interpolated(&"$A".repeat(5_000), &known), None, "no path is so long");
    }

    #[test]
    fn mounts_are_not_read_by_compose() {
        let model = json!({
            "services": {"a": {"volumes": [{"source": "/var/log/x", "target": "/x"}]}},
            "secrets": {"s": {"file": "/etc/s"}},
        });
        let found = mounted(&model);
        for path in ["/var/log/x", "/x", "/etc/s"] {
            assert!(found.contains(Path::new(path)), "{path}");
        }
    }
}
