//! The types of configuration fields, with their names for people and their JSON Schema.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::value::choice::{SIGNALS, Thing, Whole};

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub enum FieldType {
    /// Any text that is not empty.
    Text,
    /// `true` or `false`.
    Bool,
    /// A whole number between two bounds, both included.
    Count(u64, u64),
    /// A duration of at least this.
    Duration(Duration),
    /// A number of bytes.
    Size,
    /// A path of the host, relative to the config file.
    HostPath,
    /// A path inside the repository.
    RepoPath,
    /// The address of a git repository.
    GitUrl,
    /// The name of a git remote.
    Remote,
    /// The short name of a branch.
    Branch,
    /// `unix://` and a path.
    EngineHost,
    /// IP address and port.
    Address,
    /// An http or https address.
    Url,
    /// The address of a FleetLock server or an etcd cluster.
    LeaseUrl,
    /// The name of a lease group.
    LeaseGroup,
    /// A semver range.
    Versions,
    /// The name of a service.
    Name,
    /// The name of a compose project.
    Project,
    /// A compose profile.
    Profile,
    /// A host name pattern.
    HostGlob,
    /// A cron expression.
    Schedule,
    /// A change window.
    Window,
    /// `recreate`, `none`, `signal:NAME`.
    FilesAction,
    /// A privilege that a stack asks of its host.
    Ask,
    /// The value of an HTTP header: text, or `{"file": PATH}`.
    Header,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A list of values of one kind.
    List(&'static FieldType),
    /// Compose files, or lists of them.
    ComposeFiles,
    /// A list of objects, whose fields have their own rows.
    Objects,
    /// `true`, `false`, or a list of texts.
    ListOrBool,
}

/// The value of a field that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultValue {
    /// It must not be left out.
    Required,
    /// There is no value.
    Nothing,
    /// This value, as it would be written (without quotes if it is text).
    Is(&'static str),
    /// A description of a default that is not one fixed value.
    Described(&'static str),
}

impl FieldType {
    /// A duration of at least `min_s` seconds.
    pub const fn duration(min_s: u64) -> FieldType {
        Self::Duration(Duration::from_secs(min_s))
    }

    /// Names the expected JSON value, for messages.
    pub fn noun(&self) -> &'static str {
        match self {
            Self::Bool => "true or false",
            Self::Count(..) => "a whole number",
            Self::Duration(_) => "a duration like \"90s\"",
            Self::Size => "a size like \"1GiB\"",
            Self::List(_) | Self::ComposeFiles => "a list",
            Self::Objects => "a list of objects",
            Self::ListOrBool => "a list, true or false",
            _ => "text",
        }
    }

    /// The JSON Schema of a value, without its default.
    pub fn schema(&self) -> Json {
        let text = |pattern: &str| json!({"type": "string", "pattern": pattern});
        match self {
            Self::Bool => {
                json!({"type": ["boolean", "string"], "pattern": any_case(&["true", "false"])})
            }
            Self::Count(min, max) => {
                json!({"type": ["integer", "string"], "pattern": r"\d", "minimum": min, "maximum": max})
            }
            Self::Duration(_) => {
                let pattern = r"^\s*(0[0.]*\s*|([\d.]+\s*[A-Za-zµμ]+\s*)+)$";
                json!({"type": ["string", "integer"], "pattern": pattern, "minimum": 0, "maximum": 0})
            }
            Self::Size => {
                let pattern = r"^\s*[\d.]+\s*[A-Za-z]*\s*$";
                json!({"type": ["string", "integer"], "pattern": pattern, "minimum": 0})
            }
            Self::Address => json!({"type": ["string", "integer"], "minLength": 1}),
            Self::Name => text(r"^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$"),
            Self::Project => text(r"^([a-z0-9]|\{name\})([a-z0-9_-]|\{name\})*$"),
            Self::RepoPath => text(r"^[^/]"),
            Self::EngineHost => text(r"^unix:///"),
            Self::Url => text(r"^[^\s]+$"),
            Self::LeaseUrl => text(r"^(https?|etcds?)://[^\s]+$"),
            Self::LeaseGroup => text(r"^[a-zA-Z0-9.-]+$"),
            Self::HostGlob => text(r"^[A-Za-z0-9._*?-]+$"),
            Self::FilesAction => {
                let signals = format!(
                    r"({}\s*)?{}?{}",
                    any_case(&["signal:"]),
                    any_case(&["sig"]),
                    any_case(SIGNALS)
                );
                text(&format!(r"^\s*({}|{signals})\s*$", any_case(&["recreate", "none"])))
            }
            Self::Ask => {
                let (whole, things) = (any_case(Whole::WORDS), any_case(Thing::WORDS));
                text(&format!(r"^\s*({whole}\s*|{things}\s*:.+)$"))
            }
            Self::Header => json!({
                "type": ["string", "object"],
                "properties": {"file": Self::HostPath.schema()},
                "required": ["file"],
            }),
            Self::Choice(words) => {
                let pattern = format!(r"^\s*{}\s*$", any_case(words));
                json!({"type": "string", "anyOf": [{"enum": words}, {"pattern": pattern}]})
            }
            Self::List(item) => json!({"type": ["array", "string"], "items": item.schema()}),
            Self::ComposeFiles => {
                let file = Self::RepoPath.schema();
                let inner = json!({"type": "array", "items": file, "minItems": 1});
                json!({"type": ["array", "string"], "minItems": 1, "items": {"anyOf": [file, inner]}})
            }
            Self::Objects => json!({"type": "array"}),
            Self::ListOrBool => {
                json!({"type": ["array", "string", "boolean"], "items": Self::Text.schema()})
            }
            _ => json!({"type": "string", "minLength": 1}),
        }
    }

    /// A default as JSON.
    pub fn default_json(&self, text: &str) -> Json {
        match self {
            Self::Bool
            | Self::Count(..)
            | Self::List(_)
            | Self::ListOrBool
            | Self::ComposeFiles
            | Self::Objects => serde_json::from_str(text).unwrap_or(Json::Null),
            _ => Json::String(text.to_owned()),
        }
    }
}

/// A group for a regular expression that matches these words in any letter case. JSON Schema has no
/// flag for that.
fn any_case(words: &[&str]) -> String {
    let mut group = String::from("(");
    for character in words.join("|").chars() {
        match character.is_ascii_alphabetic() {
            true => group.extend([
                '[',
                character.to_ascii_uppercase(),
                character.to_ascii_lowercase(),
                ']',
            ]),
            false => group.push(character),
        }
    }
    group + ")"
}
