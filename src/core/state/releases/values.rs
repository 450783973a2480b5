//! Lists the values of a release one by one, each with the passwords, tokens and keys in it. Reads no file.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::decide::plan::ServiceKey;
use crate::state::record::projects::{self, Projects, ServiceRecord};
use renew_base::secrets::credentials_in;

/// The pointer to the variables of a definition, up to a name.
const ENVIRONMENT: &str = "/service/environment/";
/// Stands before the path of a mounted file. No JSON pointer begins so.
const FILES: &str = "files/";

/// The place of one value in a release.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    pub key: ServiceKey,
    /// A JSON pointer into the definition (RFC 6901), or `files/` and the path of a mounted file.
    pub pointer: String,
}

impl Place {
    /// The name of the variable at this place, if it is one.
    pub(super) fn variable(&self) -> Option<&str> {
        self.pointer.strip_prefix(ENVIRONMENT)
    }

    /// The path of the mounted file whose object id is at this place.
    pub(super) fn file(&self) -> Option<&str> {
        self.pointer.strip_prefix(FILES)
    }

    /// Returns true if the value is the path of a decrypted file.
    pub(super) fn is_decrypted_file(&self) -> bool {
        self.pointer.rsplit('/').next() == Some(ServiceRecord::OPENED)
    }
}

/// A value in pieces, of which every second one is a secret: `redis://`, `:sesame` and `@db`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SplitText(pub(super) Vec<String>);

impl fmt::Debug for SplitText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} pieces", self.0.len())
    }
}

impl SplitText {
    fn new(text: &str, secrets: impl IntoIterator<Item = Range<usize>>) -> SplitText {
        let (mut pieces, mut end) = (Vec::new(), 0);
        for secret in secrets {
            pieces.push(text[end..secret.start].to_owned());
            end = secret.end;
            pieces.push(text[secret].to_owned());
        }
        pieces.push(text[end..].to_owned());
        SplitText(pieces)
    }

    fn public(text: &str) -> SplitText {
        SplitText::new(text, None)
    }

    fn secret(text: &str) -> SplitText {
        SplitText::new(text, Some(0..text.len()))
    }

    pub(super) fn whole(&self) -> String {
        self.0.concat()
    }

    pub(super) fn secrets(&self) -> Vec<&str> {
        self.0.iter().skip(1).step_by(2).map(String::as_str).collect()
    }

    pub(super) fn has_secrets(&self) -> bool {
        self.0.len() > 1
    }

    /// Returns true if the two differ in nothing but their secrets, or one of them is a secret as a whole.
    pub(super) fn is_alike(&self, other: &SplitText) -> bool {
        let is_secret = |text: &SplitText| text.0.iter().step_by(2).all(String::is_empty);
        self.0.iter().step_by(2).eq(other.0.iter().step_by(2))
            || is_secret(self)
            || is_secret(other)
    }
}

/// All values of a release.
pub(super) type Values = BTreeMap<Place, SplitText>;

/// The values of a release that have a secret in them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretValues(pub(super) Vec<(Place, SplitText)>);

impl SecretValues {
    pub fn of(projects: &Projects) -> SecretValues {
        SecretValues(of(projects).into_iter().filter(|(_, text)| text.has_secrets()).collect())
    }
}

/// Lists the passwords, tokens and keys in the definition of a compose service.
pub fn credentials_of(definition: &Value) -> Vec<String> {
    let texts = of_definition(definition);
    texts.values().flat_map(SplitText::secrets).map(str::to_owned).collect()
}

/// Lists the values of the definitions, and the object ids of the mounted files.
pub(super) fn of(projects: &Projects) -> Values {
    let mut values = Values::new();
    for (key, version) in projects::services(projects) {
        let mut texts = of_definition(&version.definition);
        for (path, id) in &version.files {
            let is_secret = secret_entry(&version.definition, path).is_some();
            let text = if is_secret { SplitText::secret(id) } else { SplitText::public(id) };
            texts.insert(format!("{FILES}{path}"), text);
        }
        for (pointer, text) in texts {
            values.insert(Place { key: key.clone(), pointer }, text);
        }
    }
    values
}

/// The entry of a definition that mounts the tracked file at `path` as a secret, or decrypted.
pub(super) fn secret_entry<'d>(definition: &'d Value, path: &str) -> Option<&'d Value> {
    let section = |name: &str| definition[name].as_object().into_iter().flat_map(|it| it.values());
    let binds = definition["service"]["volumes"].as_array().into_iter().flatten();
    let decrypted = section("configs").chain(binds);
    let decrypted = decrypted.filter(|entry| entry[ServiceRecord::OPENED].is_string());
    section("secrets").chain(decrypted).find(|entry| source_of(entry).ends_with(path))
}

/// The host path of a secret, a config or a bind.
pub(super) fn source_of(entry: &Value) -> &Path {
    Path::new(entry["file"].as_str().or(entry["source"].as_str()).unwrap_or_default())
}

fn of_definition(definition: &Value) -> BTreeMap<String, SplitText> {
    let (mut texts, mut open) = (BTreeMap::new(), vec![(String::new(), definition)]);
    while let Some((pointer, value)) = open.pop() {
        match value {
            Value::Object(members) => {
                for (name, member) in members {
                    let name = name.replace('~', "~0").replace('/', "~1");
                    open.push((format!("{pointer}/{name}"), member));
                }
            }
            Value::Array(words) if is_command(&pointer) => {
                for (index, text) in split_command(words).into_iter().enumerate() {
                    texts.insert(format!("{pointer}/{index}"), text);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    open.push((format!("{pointer}/{index}"), item));
                }
            }
            Value::String(text) => {
                let text = split(definition, &pointer, text);
                texts.insert(pointer, text);
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                texts.insert(pointer, SplitText::public(&value.to_string()));
            }
        }
    }
    texts
}

fn is_command(pointer: &str) -> bool {
    ["/command", "/entrypoint", "/healthcheck/test"].iter().any(|end| pointer.ends_with(end))
}

/// Finds the secrets in the `text` that a definition has at `pointer`.
fn split(definition: &Value, pointer: &str, text: &str) -> SplitText {
    let name = match Vec::from_iter(pointer.split('/').skip(1))[..] {
        [.., ServiceRecord::OPENED] | ["secrets", _, ServiceRecord::VALUE | "content"] => {
            return SplitText::secret(text);
        }
        ["service", "environment", name] => name,
        // The rest of a dotted name may be that of a router, such as `auth`.
        ["service", "labels", name] | ["service", "logging", "options", name] => {
            name.rsplit('.').next().unwrap_or(name)
        }
        ["configs", config, ServiceRecord::VALUE | "content"] => {
            definition["configs"][config]["environment"].as_str().unwrap_or_default()
        }
        _ if is_command(pointer) => "",
        _ => return SplitText::public(text),
    };
    SplitText::new(text, credentials_in(name, text))
}

/// Finds the secrets in the words of a command, of which one may be the option that names the next.
fn split_command(words: &[Value]) -> Vec<SplitText> {
    let words = Vec::from_iter(words.iter().map(|word| word.as_str().unwrap_or_default()));
    let secrets = credentials_in("", &words.join(" "));
    let (mut texts, mut start) = (Vec::new(), 0);
    for word in words {
        let end = start + word.len();
        let within = secrets.iter().filter(|secret| (start..end).contains(&secret.start));
        let within = within.map(|secret| secret.start - start..secret.end.min(end) - start);
        texts.push(SplitText::new(word, within));
        start = end + 1;
    }
    texts
}
