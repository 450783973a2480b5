//! Searches compose files for paths that compose may read.
//!
//! A cached model is outdated when one of its input files changes. renew watches with inotify which
//! files compose opens, but that misses env files with an absolute path, deep in an untracked
//! folder, or named by a variable. This search runs after compose and adds such paths. It may also
//! take values that are no files, and never opens what it finds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::model::Model;
use crate::resolve::export::selection::is_yaml_or_env;
use renew_base::sys::disk::path::{PATH_BYTES_MAX, normal};
use renew_base::text::yaml::{Word, Yaml, words};

/// Keys of compose files whose values may be files that compose itself reads.
const KEYS: &[&str] = &["env_file", "extends", "file", "include", "label_file", "path"];

/// The kernel's virtual file systems. Compose files name paths there, but none is an input.
const VIRTUAL_DIRS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The known values of variables.
pub type Variables = BTreeMap<String, String>;

/// Paths in a compose file that compose may read. Variables are interpolated, and a relative path
/// is joined to each of `folders`.
pub fn named_files(text: &str, folders: &[&Path], variables: &Variables) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    for name in written_names(text) {
        if let Some(name) = interpolated(&name, variables)
            && !name.is_empty()
            && !name.contains([' ', '\n', ':', '$'])
        {
            let found = folders.iter().map(|folder| normal(&folder.join(&name)));
            paths
                .extend(found.filter(|path| !VIRTUAL_DIRS.iter().any(|dir| path.starts_with(dir))));
        }
    }
    paths
}

/// The values that name a file for compose to read. If a part of the text is unknown, the words that
/// may be such values too.
fn written_names(text: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let yaml = Yaml::read(text).unwrap_or_else(|incomplete| {
        for Word { key, text } in words(text) {
            if key.map_or(text.contains(['/', '.']), |key| KEYS.contains(&key)) {
                names.insert(text.to_owned());
            }
        }
        incomplete.known_part()
    });
    let read = yaml.scalars().iter().filter(|scalar| names_an_input(&scalar.keys));
    names.extend(read.map(|scalar| scalar.value.trim().to_owned()));
    names
}

/// Returns true if compose reads the file that stands under these `keys`. It does not read the
/// `file` of a secret, nor the `path` that `develop` watches.
fn names_an_input(keys: &[String]) -> bool {
    matches!(
        Vec::from_iter(keys.iter().map(String::as_str))[..],
        [.., "env_file" | "label_file" | "include"]
            | [.., "env_file" | "include", "path"]
            | [.., "extends", "file"]
    )
}

/// Interpolates variables as compose does (compose-go `template/template.go`): `$NAME`, `${NAME}`,
/// defaults and alternatives. Malformed references stay unchanged. Returns `None` if the result
/// grows longer than any path.
pub fn interpolated(text: &str, variables: &Variables) -> Option<String> {
    let closing = closing(text);
    let mut done = String::new();
    // A stack of the ranges still to be read, because defaults can be nested.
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

/// Reads the reference after a `$`. Returns its value, the range of a default or alternative to
/// interpolate in its place, and its end.
fn variable<'v>(
    text: &str,
    at: usize,
    closing: &BTreeMap<usize, usize>,
    variables: &'v Variables,
) -> Option<(&'v str, Option<Range<usize>>, usize)> {
    if !text[at..].starts_with('{') {
        let end = name_end(text, at);
        let value = variables.get(&text[at..end]).map_or("", String::as_str);
        return (end > at).then_some((value, None, end));
    }
    let end = *closing.get(&at)?;
    let name = at + 1..name_end(text, at + 1);
    let (operator, set) = (&text[name.end..end], variables.get(&text[name.clone()]));
    let filled = set.filter(|value| !value.is_empty());
    // With a colon, an empty variable counts as unset. The number is the length of the operator,
    // and is given if the text after the operator takes the variable's place.
    let (value, default) = match () {
        () if operator.starts_with(":-") => (filled, filled.is_none().then_some(2)),
        () if operator.starts_with(":+") => (None, filled.map(|_| 2)),
        () if operator.starts_with('-') => (set, set.is_none().then_some(1)),
        () if operator.starts_with('+') => (None, set.map(|_| 1)),
        () => (set, None),
    };
    let default = default.map(|skipped| name.end + skipped..end);
    Some((value.map_or("", String::as_str), default, end + 1))
}

/// The end of the variable name that starts at `from`.
fn name_end(text: &str, from: usize) -> usize {
    let length = text[from..].find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    length.map_or(text.len(), |length| from + length)
}

/// Maps the offset of each opening brace to that of its closing brace.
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

/// The paths that containers mount. Compose does not read them to resolve, and they may change at
/// any time. Mount targets are included, since a compose file names both ends in one string.
pub fn mounted(model: &Value) -> BTreeSet<PathBuf> {
    let mut paths = ends_of_mounts(model, "source");
    paths.extend(ends_of_mounts(model, "target"));
    let model = Model::new(model);
    for (_, source) in model.section("configs").chain(model.section("secrets")) {
        paths.extend(source["file"].as_str().map(PathBuf::from));
    }
    paths
}

/// Drops from `opened` the mounted files, which a container may open at any time. YAML and env
/// files are always kept.
pub fn without_mounted(opened: &BTreeSet<PathBuf>, model: &Value) -> BTreeSet<PathBuf> {
    let sources = ends_of_mounts(model, "source");
    let mut inputs = opened.clone();
    inputs.retain(|path| {
        is_yaml_or_env(&path.to_string_lossy())
            || !path.ancestors().any(|above| sources.contains(above))
    });
    inputs
}

/// One end of all mounts: `source` or `target`.
pub fn ends_of_mounts(model: &Value, end: &str) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    for (_, service) in Model::new(model).services() {
        for volume in service.0["volumes"].as_array().into_iter().flatten() {
            paths.extend(volume[end].as_str().map(PathBuf::from));
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use serde_json::json;

    use super::{Variables, interpolated, mounted, named_files, without_mounted};

    #[test]
    fn a_mounted_file_that_was_opened_is_no_input() {
        let model = json!({"services": {"s": {"volumes": [
            {"type": "bind", "source": "/srv/data", "target": "/srv/other"},
        ]}}});
        let opened = ["/srv/data/app.db", "/srv/data/my.env", "/srv/data2/x", "/srv/other/y"];
        let opened = opened.map(PathBuf::from).into_iter().collect();
        let read: Vec<PathBuf> = without_mounted(&opened, &model).into_iter().collect();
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
    develop: {watch: [{path: ./data, action: rebuild}]}
secrets: {key: {file: ./data/key}}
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
            "/repo/base/common.yml",
        ];
        for path in expected {
            assert!(found.contains(&path.to_owned()), "{path} in {found:?}");
        }
        let strange = |p: &String| {
            p.contains("data") || p.ends_with("/db") || p.contains("tty") || p == "/srv"
        };
        assert!(!found.iter().any(strange), "{found:?}");
    }

    #[test]
    fn neither_an_alias_nor_an_error_hides_a_file() {
        for text in ["x: &a /etc/a.env\nenv_file: *a", "web: {user: @, env_file: [/etc/a.env]}"] {
            let found = named_files(text, &[Path::new("/repo")], &Variables::new());
            assert_eq!(Vec::from_iter(found), [Path::new("/etc/a.env")], "{text}");
        }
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
