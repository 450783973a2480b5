//! The `self_update` object: its validated type and its reading from the document.

use std::time::Duration;

use minisign_verify::PublicKey;

use crate::config::read::Reader;
use crate::config::value::choice::{UpdateChannel, UpdateMethod, UpdateMode};
use crate::config::value::url::HttpUrl;
use crate::config::value::window::Window;
use crate::config::value::{ValueError, git, window};

/// The lease group of self-updates. It also stands for a service in `renew unlock`.
pub const SELF_LEASE: &str = "renew-self";

/// The fields under `self_update`.
#[derive(Debug, Clone)]
pub struct SelfUpdate {
    /// True if renew looks for new versions without being asked.
    pub enabled: bool,
    /// The time between two polls.
    pub interval: Duration,
    /// The git repository whose tags are the versions.
    pub source: Option<String>,
    /// The address of a binary, with `{version}` and `{target}`. Empty if none is needed.
    pub url: String,
    /// The keys that may sign a binary.
    pub keys: Vec<PublicKey>,
    /// The way to get a binary.
    pub method: UpdateMethod,
    /// The versions that count.
    pub channel: UpdateChannel,
    /// The response to a new version.
    pub mode: UpdateMode,
    /// The times at which an update may begin; empty for always.
    pub windows: Vec<Window>,
    /// The span over which the hosts of a fleet spread an update.
    pub splay: Duration,
    /// True if `renew push --include-self` may order an update.
    pub from_push: bool,
    /// True if a helper may update the stack in which renew's container runs.
    pub own_stack: bool,
    /// True if something starts the daemon again after an exit; `None` to ask systemd.
    pub supervised: Option<bool>,
}

/// Reads `self_update.*`.
pub fn read(reader: &mut Reader) -> SelfUpdate {
    let method = reader.text("self_update.method", UpdateMethod::parse);
    let settings = SelfUpdate {
        enabled: reader.flag_or_default("self_update.enabled"),
        interval: reader.duration("self_update.interval"),
        source: reader.optional("self_update.source", |text| source(text, method)),
        url: reader.optional("self_update.url", template).unwrap_or_default(),
        keys: reader.set("self_update.keys", key).unwrap_or_default(),
        method,
        channel: reader.text("self_update.channel", UpdateChannel::parse),
        mode: reader.text("self_update.mode", UpdateMode::parse),
        windows: reader.set("self_update.windows", window::parse).unwrap_or_default(),
        splay: reader.duration("self_update.splay"),
        from_push: reader.flag_or_default("self_update.from_push"),
        own_stack: reader.flag_or_default("self_update.own_stack"),
        supervised: reader.flag("self_update.supervised"),
    };
    let installs = settings.from_push || settings.enabled && settings.mode == UpdateMode::Apply;
    if installs || settings.enabled {
        require(reader, "source", "name the git repository whose tags are the versions");
    }
    if installs && method == UpdateMethod::Binary {
        require(reader, "url", "give the address of the binary, with {version} and {target}");
        require(reader, "keys", "list the minisign public key that signs the binary");
    }
    settings
}

fn require(reader: &mut Reader, key: &str, hint: &str) {
    let found = reader.find(&format!("self_update.{key}"));
    if found.is_none_or(|found| found.node.text().is_none() && found.node.items().is_empty())
        && let Some(whole) = reader.find("self_update")
    {
        let error = ValueError::new(format!("needs `{key}`"), hint);
        reader.sink.error(whole.node.offset, whole.path, error);
    }
}

fn source(text: &str, method: UpdateMethod) -> Result<String, ValueError> {
    let (scheme, rest) = text.split_once("://").unwrap_or_default();
    if scheme.starts_with("http") && rest.split('/').next().is_some_and(|host| host.contains('@')) {
        let hint = "use ssh or a credential helper of git; every user can see a command line";
        return Err(ValueError::new("has credentials in it", hint));
    }
    if method == UpdateMethod::Cargo && matches!(scheme, "http" | "git") {
        let message = "is not encrypted, and no signature protects the code that cargo builds";
        return Err(ValueError::new(message, "use https or ssh"));
    }
    git::repository_url(text)
}

fn template(text: &str) -> Result<String, ValueError> {
    let filled = text.replace("{version}", "1.0.0").replace("{target}", "target");
    if !text.contains("{version}") || filled.contains(['{', '}']) {
        let hint = "write it like https://example.org/v{version}/renew-{version}-{target}";
        return Err(ValueError::new("needs {version}, and may only have {target} besides", hint));
    }
    if !filled.starts_with("file:///") {
        HttpUrl::parse(&filled)?;
    }
    Ok(text.to_owned())
}

fn key(text: &str) -> Result<PublicKey, ValueError> {
    let hint = "copy the second line of minisign.pub, which begins with RW";
    PublicKey::from_base64(text).map_err(|_| ValueError::new("is no minisign public key", hint))
}
