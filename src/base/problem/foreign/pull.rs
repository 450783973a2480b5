//! Messages of the engine, registries and credential helpers during a pull.

use crate::problem::Cause;

/// The state of a layer in the progress stream of a pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LayerStatus {
    /// The engine waits before another attempt.
    Retrying,
    /// Bytes are arriving.
    Downloading,
    /// All bytes have arrived.
    Downloaded,
    /// The layer is downloaded and extracted.
    Complete,
    /// The host had the layer before.
    Present,
    /// Any other state.
    Other,
}

impl LayerStatus {
    /// Reads the `status` of a progress line.
    pub fn from_text(status: &str) -> Self {
        match status {
            "Downloading" => Self::Downloading,
            "Download complete" | "Verifying Checksum" => Self::Downloaded,
            "Pull complete" => Self::Complete,
            "Already exists" => Self::Present,
            _ if status.starts_with("Retrying in") => Self::Retrying,
            _ => Self::Other,
        }
    }
}

/// Returns true if a credential helper reports that it has no entry for the registry.
pub fn has_no_credentials(output: &str) -> bool {
    output.contains("credentials not found")
}

/// Causes with their phrases, which have been stable for many versions of the engine.
/// The first match counts: a denial also says that the repository may not exist.
const FAILURES: &[(Cause, &[&str])] = &[
    (Cause::DiskFull, &["no space left on device", "disk quota exceeded"]),
    (Cause::ImagePlatform, &["no matching manifest for", "no match for platform"]),
    (Cause::PullRateLimited, &["toomanyrequests", "too many requests", "rate limit"]),
    (
        Cause::PullDenied,
        &["denied", "unauthorized", "no basic auth credentials", "authentication required"],
    ),
    (
        Cause::PullNetwork,
        &[
            "no such host",
            "connection refused",
            "connection reset",
            "i/o timeout",
            "tls handshake",
            "network is unreachable",
            "no route to host",
            "eof",
            "deadline exceeded",
            "client.timeout",
            "server misbehaving",
            "broken pipe",
            "bad gateway",
            "service unavailable",
            "gateway timeout",
            "proxyconnect",
        ],
    ),
    (Cause::ImageNotFound, &["manifest unknown", "name unknown", "not found", "does not exist"]),
];

/// Returns the cause of a failed pull. The path segments and the tag of the image do not count as
/// words of the message.
pub fn pull_cause(message: &str, image_name_parts: &[&str]) -> Cause {
    let message = without_names(message, image_name_parts);
    for (cause, phrases) in FAILURES {
        if phrases.iter().any(|phrase| message.contains(phrase)) {
            return cause.clone();
        }
    }
    Cause::PullFailed
}

/// Words that look like names but are not.
const NO_NAMES: &[&str] = &["i/o", "client.timeout"];
/// Words that are followed by a name.
const BEFORE_NAMES: &[&str] = &[
    "for",
    "repository",
    "repository:",
    "image",
    "artifact",
    "project",
    "reference",
    "tag",
    "lookup",
];

/// Lowercases a message and replaces names by `…`, since an image may be called `denied` and its
/// registry `geofence.example`. A word with a slash, a colon or a dot inside is always a name.
/// A plain word is a name if it is in `names` and follows one of [`BEFORE_NAMES`].
fn without_names(message: &str, names: &[&str]) -> String {
    let lower = message.to_ascii_lowercase();
    let mut kept: Vec<&str> = Vec::new();
    for word in lower.split(|c: char| c.is_whitespace() || "\"'<>()".contains(c)) {
        let bare = word.trim_matches(|c: char| !c.is_ascii_alphanumeric());
        let joined = bare.contains(['/', ':', '.', '@']) && !NO_NAMES.contains(&bare);
        let expected = kept.last().is_some_and(|last| BEFORE_NAMES.contains(last));
        if joined || expected && names.contains(&bare) {
            kept.push("…");
        } else if !word.is_empty() {
            kept.push(word);
        }
    }
    kept.join(" ")
}
