//! Finds the access restrictions that a change adds to the files of a proxy. Reads no disk.
//!
//! The files of Traefik, Caddy, nginx, HAProxy and Apache are read as indented lines, and not parsed. An
//! added line is a restriction if it is a directive for an allow list or a login, stands inside one, or
//! uses one by its name, as `middlewares: [office]` does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The texts of files, by path.
pub type Texts = BTreeMap<String, String>;

/// The parts of a line, in lower case, that name an allow list or a login.
#[rustfmt::skip] // A table.
const KEYWORDS: [&str; 15] = [
    "allowlist", "whitelist", "sourcerange", "clientip(", "remote_ip ", "client_ip ", "basicauth",
    "basic_auth", "digestauth", "forwardauth", "forward_auth", "auth_basic", "auth_request",
    "http_auth(", "oidc",
];
/// The same for words that are common, and so count only at the start of a statement.
#[rustfmt::skip] // A table.
const STATEMENTS: [&str; 7] = [
    "allow ", "deny ", "geo ", "http-request deny", "http-request auth", "require ip ",
    "require valid-user",
];
/// The most pairs of lines that are compared for one file. Beyond that, the whole changed part is new.
const COMPARISONS_MAX: usize = 1 << 22;
/// The most enclosing lines that a line repeats, and the length of each. A mounted file may be anything.
const PARENTS_MAX: usize = 8;
const PARENT_CHARS_MAX: usize = 100;

/// Returns true if a line that the `new` files add to the `old` ones is an access restriction. The
/// names of Traefik's `labels` may define the middlewares that a file uses.
pub fn are_added(old: &Texts, new: &Texts, labels: &[String]) -> bool {
    let files = Vec::from_iter(new.iter().map(|(path, text)| (path, lines_of(path, text))));
    let labels = lines_of("", &labels.join("\n"));
    let all = Vec::from_iter(files.iter().flat_map(|(_, lines)| lines).chain(&labels));
    let names = restricting_names(&all);
    for (path, lines) in &files {
        // A file that has only been renamed adds nothing.
        if old.values().any(|text| *text == new[*path]) {
            continue;
        }
        let before = lines_of(path, old.get(*path).map_or("", String::as_str));
        if added(&before, lines).into_iter().any(|line| line.restricts(&names)) {
            return true;
        }
    }
    false
}

/// A line that is neither blank nor a comment. Its texts are in lower case.
struct Line {
    text: String,
    /// The less indented lines that enclose it, and then the line itself, joined by line breaks.
    with_parents: String,
    /// The name of its file, without the extension.
    file: String,
}

/// The name under which other lines use a definition.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    /// A middleware of Traefik.
    Middleware(String),
    /// A matcher of Caddy, such as `@office`.
    Matcher(String),
    /// A file, or a snippet of Caddy such as `(office)`.
    Included(String),
}

impl Line {
    fn restricts(&self, names: &BTreeSet<Name>) -> bool {
        let mut statements = self.text.split(['{', '}', ';']).map(str::trim_start);
        has_keyword(&self.with_parents)
            || statements.any(|statement| STATEMENTS.iter().any(|it| statement.starts_with(it)))
            || self.used_names().iter().any(|name| names.contains(name))
    }

    fn used_names(&self) -> Vec<Name> {
        let lists_middlewares = words(&self.with_parents).any(|word| word == "middlewares");
        let includes = words(&self.text).any(|word| ["import", "include"].contains(&word));
        let mut names = Vec::new();
        for word in words(&self.text) {
            names.extend(lists_middlewares.then(|| Name::Middleware(word.to_owned())));
            names.extend(includes.then(|| Name::Included(word.to_owned())));
            let is_matcher = self.text.contains(&format!(" @{word}"));
            names.extend(is_matcher.then(|| Name::Matcher(word.to_owned())));
        }
        names
    }

    /// The names of the definitions that it is a part of.
    fn defined_names(&self) -> Vec<Name> {
        let mut names = vec![Name::Included(self.file.clone())];
        for [section, name, kind] in Vec::from_iter(words(&self.with_parents)).array_windows() {
            if *section == "middlewares" && (*kind == "chain" || has_keyword(kind)) {
                names.push(Name::Middleware((*name).to_owned()));
            }
        }
        for line in self.with_parents.lines() {
            let name = words(line).next().unwrap_or_default().to_owned();
            if line.starts_with('@') {
                names.push(Name::Matcher(name));
            } else if line.starts_with('(') {
                names.push(Name::Included(name));
            }
        }
        names
    }
}

/// The names of the definitions that restrict access, also through others, as a chain does.
fn restricting_names(lines: &[&Line]) -> BTreeSet<Name> {
    let mut names = BTreeSet::new();
    loop {
        let restricting = lines.iter().filter(|line| line.restricts(&names));
        let found = BTreeSet::from_iter(restricting.flat_map(|line| line.defined_names()));
        if found.len() == names.len() {
            return names;
        }
        names = found;
    }
}

fn lines_of(path: &str, text: &str) -> Vec<Line> {
    let file = Path::new(path).file_stem().unwrap_or_default().to_string_lossy().to_lowercase();
    let mut lines = Vec::new();
    let mut enclosing: Vec<(usize, String)> = Vec::new();
    for whole in text.lines() {
        let text = whole.split(" #").next().unwrap_or_default().trim().to_lowercase();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        // In YAML, the items of a list may be indented no further than its key.
        let indent = whole.len() - whole.trim_start().len() + usize::from(text.starts_with("- "));
        enclosing.retain(|(outer, _)| *outer < indent);
        let parents = enclosing.iter().take(PARENTS_MAX).map(|(_, it)| it.as_str());
        let with_parents = Vec::from_iter(parents.chain([text.as_str()])).join("\n");
        enclosing.push((indent, text.chars().take(PARENT_CHARS_MAX).collect()));
        lines.push(Line { text, with_parents, file: file.clone() });
    }
    lines
}

/// The `new` lines that are outside a longest subsequence which they have in common with the `old`.
fn added<'l>(old: &[Line], new: &'l [Line]) -> Vec<&'l Line> {
    let is_same = |(one, other): &(&Line, &Line)| one.text == other.text;
    let n_leading = old.iter().zip(new).take_while(is_same).count();
    let (old, new) = (&old[n_leading..], &new[n_leading..]);
    let n_trailing = old.iter().rev().zip(new.iter().rev()).take_while(is_same).count();
    let (old, new) = (&old[..old.len() - n_trailing], &new[..new.len() - n_trailing]);
    if old.len().saturating_mul(new.len()) > COMPARISONS_MAX {
        return new.iter().collect();
    }
    // `n_common[i][j]` is the length of that subsequence for `old[i..]` and `new[j..]`.
    let mut n_common = vec![vec![0_u16; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            n_common[i][j] = match old[i].text == new[j].text {
                true => n_common[i + 1][j + 1] + 1,
                false => n_common[i + 1][j].max(n_common[i][j + 1]),
            };
        }
    }
    let (mut i, mut j, mut found) = (0, 0, Vec::new());
    while j < new.len() {
        if i < old.len() && old[i].text == new[j].text {
            (i, j) = (i + 1, j + 1);
        } else if i < old.len() && n_common[i + 1][j] > n_common[i][j + 1] {
            i += 1;
        } else {
            found.push(&new[j]);
            j += 1;
        }
    }
    found
}

fn has_keyword(text: &str) -> bool {
    KEYWORDS.iter().any(|keyword| text.contains(keyword))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_".contains(letter);
    text.split(is_separator).filter(|word| !word.is_empty() && *word != "-")
}

#[cfg(test)]
mod tests {
    use super::{Texts, are_added};

    /// The definitions in another file, which no case changes.
    const DEFINITIONS: &str = "\
middlewares:
  office:
    ipAllowList:
      sourceRange: [10.0.0.0/8]
  strip:
    stripPrefix: {prefixes: [/a]}
  both:
    chain:
      middlewares: [strip, office]
[http.middlewares.staff.basicAuth]
(private) {
  basic_auth {
  }
}
@outside not remote_ip private_ranges
";

    /// A `diff` has the lines of one file, and marks the changed ones with `+` and `~` (removed).
    fn restricts(diff: &str) -> bool {
        let version = |left_out: char| {
            let lines = diff.lines().filter(|line| !line.starts_with(left_out));
            let text = Vec::from_iter(lines.map(|it| it.trim_start_matches(['+', '~']))).join("\n");
            let files = [("routes", &*text), ("more.yaml", DEFINITIONS), ("lan.conf", "deny all;")];
            Texts::from_iter(files.map(|(path, text)| (path.to_owned(), text.to_owned())))
        };
        let labels = ["traefik.http.middlewares.sso.forwardauth.address".to_owned()];
        are_added(&version('+'), &version('~'), &labels)
    }

    #[test]
    fn an_added_line_that_names_an_allow_list_or_a_login_is_a_restriction() {
        for diff in [
            "hide:\n+  ipAllowList: {rejectStatusCode: 404}",
            "ipWhiteList:\n  sourceRange:\n~  - 0.0.0.0/0\n+  - 10.0.0.0/8",
            "+[http.middlewares.a.forwardAuth]",
            "+rule: Host(`a`) && ClientIP(`10.0.0.0/8`)",
            "shop:\n+  middlewares: [strip, office@file]",
            "shop:\n  middlewares:\n  - strip\n+  - both",
            "a:\n  middlewares: [office]\n  service: a\nb:\n+  middlewares: [office]\n  service: b",
            "+middlewares = [\"staff\"]",
            "+middlewares: [sso@docker]",
            "a.org {\n+forward_auth auth:9091\n}",
            "a.org {\n+\timport private\n}",
            "a.org {\n+\trespond @outside 404\n}",
            "+location / { allow 10.0.0.0/8; }",
            "+include /etc/nginx/lan.conf;",
            "+http-request deny deny_status 404 unless { src 10.0.0.0/8 }",
        ] {
            assert!(restricts(diff), "{diff}");
        }
    }

    #[test]
    fn any_other_change_is_none() {
        for diff in [
            "",
            "~basicAuth: {users: []}",
            "~rule: Host(`login.a`)\n+rule: Host(`login.b`)\nmiddlewares: [office]\n~a: 1\n+a: 2",
            "~a.org {\n+b.org {\n  basic_auth {\n  }\n}",
            "~  allow 10.0.0.0/8;\n+    allow 10.0.0.0/8;",
            "+# ipAllowList comes later\n+service: shop # not basicAuth",
            "+middlewares: [strip, typo]",
            "+service: office",
            "+add_header X-Frame-Options DENY; add_header Access-Control-Allow-Origin *;",
            "+header_up X-Real-IP {client_ip}",
        ] {
            assert!(!restricts(diff), "{diff}");
        }
    }
}
