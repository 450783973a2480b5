//! The types of configuration fields, with their names for people and their JSON Schema.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::json::{Node, Value};
use super::value::choice::{SIGNALS, Thing, Whole};
use super::value::{duration, size};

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
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A list of values of one kind.
    List(&'static FieldType),
    /// Compose files, or lists of them.
    ComposeFiles,
    /// A list of objects, whose fields have their own rows.
    Objects,
}

/// The value of a field that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preset {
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
    #[must_use]
    pub const fn duration(min_s: u64) -> FieldType {
        FieldType::Duration(Duration::from_secs(min_s))
    }

    /// Names the expected JSON value, for messages.
    #[must_use]
    pub fn noun(&self) -> &'static str {
        match self {
            FieldType::Bool => "true or false",
            FieldType::Count(..) => "a whole number",
            FieldType::Duration(_) => "a duration like \"90s\"",
            FieldType::Size => "a size like \"1GiB\"",
            FieldType::List(_) | FieldType::ComposeFiles => "a list",
            FieldType::Objects => "a list of objects",
            _ => "text",
        }
    }

    /// Names the type, for the documentation.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            FieldType::Text
            | FieldType::Name
            | FieldType::Project
            | FieldType::Remote
            | FieldType::Branch => "text",
            FieldType::Bool => "true or false",
            FieldType::Count(..) => "number",
            FieldType::Duration(_) => "duration",
            FieldType::Size => "size",
            FieldType::HostPath | FieldType::RepoPath => "path",
            FieldType::GitUrl | FieldType::Url | FieldType::Address | FieldType::EngineHost => {
                "address"
            }
            FieldType::Versions => "version range",
            FieldType::Schedule => "schedule",
            FieldType::Choice(_) | FieldType::FilesAction => "choice",
            FieldType::Profile | FieldType::HostGlob | FieldType::Window | FieldType::Ask => "text",
            FieldType::List(_) | FieldType::ComposeFiles | FieldType::Objects => "list",
        }
    }

    /// The JSON Schema of a value, without its default.
    #[must_use]
    pub fn schema(&self) -> Json {
        let text = |pattern: &str| json!({"type": "string", "pattern": pattern});
        match self {
            FieldType::Bool => json!({"type": "boolean"}),
            FieldType::Count(min, max) => {
                json!({"type": "integer", "minimum": min, "maximum": max})
            }
            FieldType::Duration(_) => text(r"^(0|((\d+\.?\d*|\.\d+)(ns|us|µs|μs|ms|s|m|h|d))+)$"),
            FieldType::Size => {
                let pattern = r"^(\d+\.?\d*|\.\d+) *(|B|kB|KB|MB|GB|TB|KiB|MiB|GiB|TiB)$";
                json!({"type": ["string", "integer"], "pattern": pattern, "minimum": 0})
            }
            FieldType::Name => text(r"^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$"),
            FieldType::Project => text(r"^[a-z0-9][a-z0-9_-]*$"),
            FieldType::RepoPath => text(r"^[^/]"),
            FieldType::EngineHost => text(r"^unix:///"),
            FieldType::Url => text(r"^https?://[^\s]+$"),
            FieldType::HostGlob => text(r"^[A-Za-z0-9._*?-]+$"),
            FieldType::FilesAction => {
                text(&format!("^(recreate|none|signal:({}))$", SIGNALS.join("|")))
            }
            FieldType::Ask => {
                let (whole, things) = (Whole::WORDS.join("|"), Thing::WORDS.join("|"));
                text(&format!("^({whole}|({things}):.+)$"))
            }
            FieldType::Choice(words) => json!({"enum": words}),
            FieldType::List(item) => json!({"type": "array", "items": item.schema()}),
            FieldType::ComposeFiles => {
                let file = FieldType::RepoPath.schema();
                let inner = json!({"type": "array", "items": file, "minItems": 1});
                json!({"type": "array", "minItems": 1, "items": {"anyOf": [file, inner]}})
            }
            FieldType::Objects => json!({"type": "array"}),
            _ => json!({"type": "string", "minLength": 1}),
        }
    }

    /// A default as JSON.
    #[must_use]
    pub fn preset_json(&self, text: &str) -> Json {
        match self {
            FieldType::Bool
            | FieldType::Count(..)
            | FieldType::List(_)
            | FieldType::ComposeFiles
            | FieldType::Objects => serde_json::from_str(text).unwrap_or(Json::Null),
            _ => Json::String(text.to_owned()),
        }
    }

    /// Returns true if `node` equals the default `text`.
    #[must_use]
    pub fn is_preset(&self, node: &Node, text: &str) -> bool {
        match (self, &node.value) {
            (FieldType::Bool, Value::Bool(written)) => written.to_string() == text,
            (FieldType::Count(..), Value::Number(written)) => *written == text,
            (FieldType::Duration(_), Value::Text(written)) => {
                duration::parse(written) == duration::parse(text)
            }
            (FieldType::Size, Value::Text(written)) => size::parse(written) == size::parse(text),
            (FieldType::Size, Value::Number(written)) => size::parse(written) == size::parse(text),
            (FieldType::List(_) | FieldType::Objects, Value::List(items)) => {
                items.is_empty() && text == "[]"
            }
            (_, Value::Text(written)) => *written == text,
            _ => false,
        }
    }
}
