//! The version of an image for people, from its tag, its labels or its variables. All of that is the
//! text of strangers, so only what looks like a version or a repository is taken.
//!
//! An image inherits the labels and the variables of its base. So a version label is ignored if it
//! has Ubuntu's form, such as `24.04`, or is the same in the old and the new image. It is doubted
//! (`Owner::PerhapsBase`) if the label for the title or the source names another program, or if
//! another program's variable has the same version, as `CADDY_VERSION` has in a `shop` that is
//! built on Caddy. A doubted version can still show that an update is major, but `leap` takes a
//! small step of it for an unknown one.

mod leap;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use leap::{Leap, SYSTEMS, Update, is_same_tag};

const LABELS: &str = "org.opencontainers.image.";
const CHARS_MAX: usize = 40;
/// The hosts whose pages of releases are known, each with the end of that address.
const FORGES: [(&str, &str); 4] = [
    ("github.com", "releases"),
    ("gitlab.com", "-/releases"),
    ("codeberg.org", "releases"),
    ("gitea.com", "releases"),
];

/// Words that any image or repository may have in its name.
const COMMON_WORDS: &[&str] =
    &["app", "base", "core", "docker", "image", "images", "library", "official", "server"];

/// Words before `_VERSION` in a variable that name no program.
const OF_ANY_BUILD: &[&str] = &["APPLICATION", "BUILD", "GIT", "PACKAGE", "RELEASE"];

/// Words in a version that is not released yet.
pub const PRE_RELEASES: &[&str] =
    &["alpha", "beta", "canary", "dev", "nightly", "pre", "preview", "rc", "snapshot"];

/// The variable with the major version of the PostgreSQL in an image.
pub const PG_MAJOR: &str = "PG_MAJOR=";

/// What an image says of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims {
    label: Option<Claim>,
    variable: Option<Claim>,
    releases: Option<String>,
    postgres: Option<String>,
}

/// A version that an image names.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claim {
    version: String,
    owner: Owner,
}

/// Whose version it is. An image inherits the labels and the variables of its base.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    /// A name beside it is not the image's.
    PerhapsBase,
    /// It stands alone.
    Unknown,
    Image,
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
        let label = |key: &str| labels.get(&format!("{LABELS}{key}")).map(|it| it.trim());
        let version =
            label("version").filter(|it| !is_of_ubuntu(reference, it)).and_then(as_version);
        let owner = match &version {
            Some(version) if is_of_another_program(reference, version, variables) => {
                Owner::PerhapsBase
            }
            _ => owner_by_names(reference, label("title"), label("source")),
        };
        Claims {
            label: version.map(|version| Claim { version, owner }),
            variable: variable_of(program(reference), variables),
            releases: label("source").and_then(releases_of),
            postgres: variables.iter().find_map(|it| as_version(it.strip_prefix(PG_MAJOR)?)),
        }
    }

    /// Returns true if the label calls the version of a `tag` a pre-release, and the tag does not. A label
    /// with another first number is that of a base.
    pub fn hides_pre_release(&self, tag: &str) -> bool {
        let is_early = |version: &str| {
            let mut words = version.split(|it: char| !it.is_ascii_alphabetic());
            words.any(|word| PRE_RELEASES.iter().any(|it| it.eq_ignore_ascii_case(word)))
        };
        let first_number = |version: &str| {
            version.split(|it: char| !it.is_ascii_digit()).find_map(|it| it.parse::<u64>().ok())
        };
        self.label.as_ref().is_some_and(|Claim { version, .. }| {
            is_early(version) && !is_early(tag) && first_number(version) == first_number(tag)
        })
    }

    /// The step from an `old` image to this one.
    pub fn after(self, old: Claims) -> Option<VersionChange> {
        if self == Claims::default() {
            return None;
        }
        let [from, to] = self.beside(&old).map(|claim| claim.map(|it| it.version.clone()));
        // The source comes from the base if the label does, and nothing else tells a version.
        let is_inherited = self.label.is_some() && to.is_none();
        Some(VersionChange { releases: self.releases.filter(|_| !is_inherited), from, to })
    }

    /// The versions of an `old` image and of this one, from the better place. A label that both have may
    /// come from their base, whatever title stands beside it.
    fn beside<'c>(&'c self, old: &'c Claims) -> [Option<&'c Claim>; 2] {
        let before = old.label.as_ref().map(|it| &it.version);
        let label = self.label.as_ref().filter(|it| Some(&it.version) != before);
        let takes_label = match (label, &self.variable) {
            (Some(label), Some(variable)) => label.owner >= variable.owner,
            (label, _) => label.is_some(),
        };
        [old, self].map(|it| if takes_label { it.label.as_ref() } else { it.variable.as_ref() })
    }
}

/// Returns true for a label such as `24.04`, which every image that is built on Ubuntu inherits.
fn is_of_ubuntu(reference: &str, version: &str) -> bool {
    let has_its_form = matches!(version.as_bytes(), [b'0'..=b'9', b'0'..=b'9', rest @ ..] if rest == b".04" || rest == b".10");
    has_its_form && program(reference) != "ubuntu"
}

/// Returns true if a variable such as `CADDY_VERSION` has the same version, in an image of another name.
fn is_of_another_program(reference: &str, version: &str, variables: &[String]) -> bool {
    variables.iter().filter_map(|it| it.split_once("_VERSION=")).any(|(name, value)| {
        value.trim_start_matches('v') == version.trim_start_matches('v')
            && !OF_ANY_BUILD.contains(&name)
            && !words(name).is_empty()
            && !is_named_alike(reference, name)
    })
}

/// Judges a label by the title and the source beside it. An image may set one of them and inherit the
/// rest, so one foreign name is enough for doubt.
fn owner_by_names(reference: &str, title: Option<&str>, source: Option<&str>) -> Owner {
    let address = source.unwrap_or_default().split('#').next().unwrap_or_default();
    let mut path = address.trim_end_matches('/').trim_end_matches(".git").rsplit('/');
    let mut names = Vec::from_iter(title.into_iter().chain(path.next()));
    names.retain(|name| !name.is_empty());
    if names.is_empty() {
        return Owner::Unknown;
    }
    // In the maker's own account, as in `home-assistant/core`, a common word names no other program.
    if path.next().is_some_and(|account| is_named_alike(reference, account)) {
        names.retain(|name| !words(name).is_empty());
    }
    let are_own = !names.is_empty() && names.iter().all(|name| is_named_alike(reference, name));
    if are_own { Owner::Image } else { Owner::PerhapsBase }
}

/// The telling words of a name in lower case, and all of them in one.
fn words(name: &str) -> Vec<String> {
    let all = name.split(|it: char| !it.is_ascii_alphanumeric()).map(str::to_lowercase);
    let mut all = Vec::from_iter(all.filter(|it| !it.is_empty() && !COMMON_WORDS.contains(&&**it)));
    if all.len() > 1 {
        all.push(all.concat());
    }
    all
}

/// Returns true if a title, or the name of a repository, has a word of an image's name or of its owner's.
fn is_named_alike(reference: &str, name: &str) -> bool {
    let path = reference.split('@').next().unwrap_or_default();
    let owner = path.rsplit('/').nth(1).filter(|it| !it.contains(['.', ':'])).unwrap_or_default();
    let own = [words(program(reference)), words(owner)].concat();
    words(name).iter().any(|word| own.contains(word))
}

/// The version in the variable that is named after a `program`. One that has only its first word may be
/// that of a base, as `NODE_VERSION` is in `node-red`.
fn variable_of(program: &str, variables: &[String]) -> Option<Claim> {
    let whole = program.to_uppercase().replace('-', "_");
    let first = whole.split('_').next().unwrap_or_default();
    let postgres = whole.starts_with("POSTG").then_some(("PG", Owner::Image));
    let mut names =
        [(&*whole, Owner::Image)].into_iter().chain(postgres).chain([(first, Owner::PerhapsBase)]);
    names.find_map(|(name, owner)| {
        let value =
            variables.iter().find_map(|it| it.strip_prefix(name)?.strip_prefix("_VERSION="))?;
        Some(Claim { version: as_version(value)?, owner })
    })
}

impl VersionChange {
    /// `1.2 -> 1.3`, if both are known and differ.
    pub fn step(&self) -> Option<String> {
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
pub fn name_and_tag(reference: &str) -> (&str, &str) {
    let last = reference.split('@').next().and_then(|it| it.rsplit('/').next()).unwrap_or_default();
    last.split_once(':').unwrap_or((last, ""))
}

fn program(reference: &str) -> &str {
    name_and_tag(reference).0
}

/// Returns true for an address that [`VersionChange::releases`] can have.
pub fn is_releases(address: &str) -> bool {
    releases_of(address).is_some_and(|it| it == address)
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
}
