//! The version of an image for people, from its tag, its labels or its variables. All of that is the
//! text of strangers, so only what looks like a version or a repository is taken.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

const LABELS: &str = "org.opencontainers.image.";
const CHARS_MAX: usize = 40;
/// The hosts whose pages of releases are known, each with the end of that address.
const FORGES: [(&str, &str); 4] = [
    ("github.com", "releases"),
    ("gitlab.com", "-/releases"),
    ("codeberg.org", "releases"),
    ("gitea.com", "releases"),
];

/// What an image says of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Claims {
    label: Option<String>,
    variable: Option<String>,
    releases: Option<String>,
}

/// The versions of two images of a compose service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionChange {
    /// The version of the image before, if it is known.
    pub from: Option<String>,
    /// The version of the new image, if it is known.
    pub to: Option<String>,
    /// The address of the release notes, if the image names a known forge.
    pub releases: Option<String>,
}

impl Claims {
    /// Reads the labels and the `NAME=VALUE` variables of the image of a reference.
    pub fn read(
        reference: &str,
        labels: &BTreeMap<String, String>,
        variables: &[String],
    ) -> Claims {
        let (label, program) = (
            |key: &str| labels.get(&format!("{LABELS}{key}")).map(|it| it.trim()),
            program(reference),
        );
        // Images inherit the version of Ubuntu, and keep its name even if they set their own.
        let names_ubuntu =
            program != "ubuntu" && labels.values().any(|it| it.to_lowercase().contains("ubuntu"));
        let is_inherited = |it: &str| {
            names_ubuntu && it.len() == 5 && (it.ends_with(".04") || it.ends_with(".10"))
        };
        let own = program.to_uppercase().replace('-', "_");
        let fits = |name: &str| {
            name == own
                || Some(name) == own.split('_').next()
                || name == "PG" && own.starts_with("POSTG")
        };
        let mut versions = variables.iter().filter_map(|it| it.split_once("_VERSION="));
        Claims {
            label: label("version").filter(|it| !is_inherited(it)).and_then(as_version),
            variable: versions
                .find(|(name, _)| fits(name))
                .and_then(|(_, value)| as_version(value)),
            releases: label("source").and_then(releases_of),
        }
    }

    /// The step from an `old` image to this one. A label that both have comes from their base.
    pub fn after(self, old: Claims) -> Option<VersionChange> {
        if self == Claims::default() {
            return None;
        }
        let is_inherited = self.label.is_some() && self.label == old.label;
        let (from, to) = if is_inherited || self.label.is_none() {
            (old.variable, self.variable)
        } else {
            (old.label, self.label)
        };
        Some(VersionChange {
            releases: self.releases.filter(|_| !is_inherited || to.is_some()),
            from,
            to,
        })
    }
}

impl VersionChange {
    /// `1.2 -> 1.3`, if both are known and differ.
    pub(crate) fn step(&self) -> Option<String> {
        self.from
            .as_ref()
            .zip(self.to.as_ref())
            .filter(|(from, to)| from != to)
            .map(|(from, to)| format!("{from} -> {to}"))
    }
}

fn as_version(text: &str) -> Option<String> {
    let is_plain = text.len() <= CHARS_MAX
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._+~:-".contains(c));
    (is_plain && text.contains(|c: char| c.is_ascii_digit())).then(|| text.to_owned())
}

fn releases_of(source: &str) -> Option<String> {
    let (host, path) = source.strip_prefix("https://")?.split('#').next()?.split_once('/')?;
    let (_, end) = FORGES.iter().find(|(known, _)| *known == host)?;
    // Only GitLab has groups within groups.
    let names = path
        .split('/')
        .take_while(|it| !["", "-"].contains(it))
        .take(if host == "gitlab.com" { 5 } else { 2 });
    let names: Vec<&str> = names.map(|it| it.trim_end_matches(".git")).collect();
    let is_name = |it: &&str| {
        (1..100).contains(&it.len())
            && !it.starts_with('.')
            && it.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    (names.len() > 1 && names.iter().all(is_name))
        .then(|| format!("https://{host}/{}/{end}", names.join("/")))
}

/// The last part of the name of an image, and its tag.
pub(crate) fn name_and_tag(reference: &str) -> (&str, &str) {
    let last = reference.split('@').next().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    last.split_once(':').unwrap_or((last, ""))
}

fn program(reference: &str) -> &str {
    name_and_tag(reference).0
}

/// Says if the first number of the version grows between two references; below 1.0, the second. The
/// tags decide, else the `versions` of their images. `None` if neither tells.
pub(crate) fn is_major(old: &str, new: &str, versions: Option<&VersionChange>) -> Option<bool> {
    let ((name, from), (new_name, to)) = (name_and_tag(old), name_and_tag(new));
    let grows = |from: &str, to: &str| Some(major(to)? > major(from)?);
    let of_images = || {
        let VersionChange { from: old, to: new, .. } = versions?;
        grows(old.as_deref().unwrap_or(from), new.as_deref().unwrap_or(to))
    };
    grows(from, to).or_else(of_images).filter(|grows| *grows || name == new_name)
}

/// The numbers that count. The hash of a commit and a date in one piece have none.
fn major(version: &str) -> Option<(u32, u32)> {
    let version = version.rsplit(':').next()?;
    let version = ["version-", "release-", "pg", "v", "V"]
        .iter()
        .fold(version, |rest, lead| rest.trim_start_matches(lead));
    let mut numbers = version
        .split(['.', '-', '_', '+'])
        .map(|it| it.parse::<u32>().ok().filter(|_| it.len() < 7));
    match numbers.next()?? {
        0 => Some((0, numbers.next()??)),
        first => Some((first, 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims(version: &str, name: &str, variable: &str) -> Claims {
        let labels = [("version", version), ("ref.name", name)]
            .map(|(key, value)| (format!("{LABELS}{key}"), value.to_owned()));
        Claims::read(
            "localhost:5000/postgres:latest",
            &labels.into(),
            &["GOSU_VERSION=1.17".to_owned(), format!("PG_VERSION={variable}")],
        )
    }

    #[test]
    fn an_inherited_or_odd_label_gives_way() {
        for (old, new, expected) in [
            (claims("1.2", "ubuntu", ""), claims("1.3", "ubuntu", ""), Some("1.2 -> 1.3")),
            (claims("22.04", "ubuntu", ""), claims("24.04", "ubuntu", ""), None),
            (claims("9", "", "16.4"), claims("9", "", "17.1"), Some("16.4 -> 17.1")),
            (claims("1", "", ""), claims("2 `renew accept a`", "", ""), None),
        ] {
            assert_eq!(new.after(old).and_then(|it| it.step()).as_deref(), expected);
        }
    }

    #[test]
    fn only_known_forges_get_a_link() {
        assert_eq!(
            releases_of("https://github.com/a/b.git#c0ffee:17").unwrap(),
            "https://github.com/a/b/releases"
        );
        assert_eq!(
            releases_of("https://gitlab.com/a/b/c/-/tree/main").unwrap(),
            "https://gitlab.com/a/b/c/-/releases"
        );
        for source in [
            "http://github.com/a/b",
            "https://github.com.example/a/b",
            "https://github.com/a/\"b",
            "https://github.com/../b",
        ] {
            assert_eq!(releases_of(source), None, "{source}");
        }
    }

    #[test]
    fn a_major_is_the_first_number_or_below_one_the_second() {
        for (old, new, expected) in [
            ("db:16.4-alpine", "db:17-alpine@sha256:00", Some(true)),
            ("db:v9.9", "db:v10.0", Some(true)),
            ("db:0.4.1", "db:0.5.0", Some(true)),
            ("db:0.9", "db:1.0", Some(true)),
            ("db:1.4", "db:1.5", Some(false)),
            ("db:17", "db:16", Some(false)),
            ("db:16", "db:16", Some(false)),
            ("db:1a2b3c4", "db:9f8e7d6", None),
            ("db:1234567", "db:2234567", None),
            ("host:5000/db", "host:6000/db", None),
            ("db:8", "other:7", None),
        ] {
            assert_eq!(is_major(old, new, None), expected, "{old} {new}");
        }
        assert_eq!(
            is_major("db", "db", claims("2.0", "", "").after(claims("1.9", "", "")).as_ref()),
            Some(true)
        );
    }
}
