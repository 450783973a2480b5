//! Reads the parts of a compose file that the checks of a configuration need, without compose.

use std::collections::BTreeSet;

use renew_base::text::yaml::{Word, Yaml, words};

/// The parts of a compose file that can be told without compose.
pub struct Outline {
    /// Its `name:`, not interpolated.
    pub name: Option<String>,
    /// The sources of its mounts: `./a:/b`, `source: ./a` and `device: /a`. Relative paths are
    /// relative to the project.
    pub mounts: BTreeSet<String>,
}

impl Outline {
    /// Reads the text of a compose file.
    pub fn of(text: &str) -> Outline {
        let mut mounts = BTreeSet::new();
        let yaml = Yaml::read(text).unwrap_or_else(|incomplete| {
            // In an unknown part, any word without a key may be an item of `volumes`.
            for Word { key, text } in words(text) {
                mounts.extend(mounted_path(key.unwrap_or("volumes"), text));
            }
            incomplete.known_part()
        });
        for scalar in yaml.scalars() {
            mounts.extend(scalar.keys.last().and_then(|key| mounted_path(key, &scalar.value)));
        }
        Outline { name: yaml.value(&["name"]).map(str::to_owned), mounts }
    }
}

/// The path of the host that a `value` below a `key` mounts.
fn mounted_path(key: &str, value: &str) -> Option<String> {
    let source = match key {
        "source" | "device" => value,
        "volumes" => value.split_once(":/")?.0,
        _ => return None,
    };
    Some(source.replace("${PWD}", ".").replace("$PWD", ".")).filter(|it| it.starts_with(['.', '/']))
}

#[cfg(test)]
mod tests {
    use super::Outline;

    #[test]
    fn mounts_are_found_in_the_text() {
        for (text, expected) in [
            ("volumes:\n  - .:/app", "."),
            ("volumes: ['../:/a:ro', data:/b, \"/:/host\"]", "../ /"),
            ("volumes:\n  - ${PWD}/.git:/git", "./.git"),
            ("- {type: bind, source: ., target: /a}", "."),
            ("device: \"/srv\"", "/srv"),
            ("volumes:\n  - ${DATA}/:/data", ""),
            ("volumes:\n  # - .:/app", ""),
            ("PYTHONPATH: .:/lib", ""),
            ("url: http://host/", ""),
            ("x: &a ./my files:/a\nvolumes: [*a]", "./my files"),
            ("web: {user: @, volumes: [data:/a, .:/b]}", "."),
        ] {
            assert_eq!(Vec::from_iter(Outline::of(text).mounts).join(" "), expected, "{text}");
        }
    }
}
