//! Image references, read as docker reads them (the grammar of distribution/reference and its
//! "familiar" names). It never asks an engine or a registry what a name means.

use std::fmt;

use super::digest::{Digest, is_hex64};

/// The registry of a name that has none.
pub const HUB: &str = "docker.io";
/// No repository name is longer, the registry included.
const NAME_BYTES_MAX: usize = 255;
/// No tag is longer.
const TAG_BYTES_MAX: usize = 128;

/// The `image` of a compose service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// An image id: it names one local image and no registry.
    Id(Digest),
    /// A name in a registry, with a tag, a digest, both or neither.
    Named(Named),
}

/// A name in a registry. [`fmt::Display`] gives the form people write: `nginx`, not
/// `docker.io/library/nginx`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Named {
    registry: String,
    repository: String,
    tag: Option<String>,
    digest: Option<Digest>,
}

/// The reason why a text is not an image reference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReferenceError {
    text: String,
    why: &'static str,
}

impl fmt::Display for ReferenceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not an image reference: {}", self.text, self.why)
    }
}

impl std::error::Error for ReferenceError {}

impl Reference {
    /// Reads a reference.
    ///
    /// # Errors
    /// Fails for references that docker refuses, and for digests other than sha256.
    pub fn parse(text: &str) -> Result<Reference, ReferenceError> {
        if let Some(id) = image_id(text) {
            return Ok(Reference::Id(id));
        }
        match parse_named(text) {
            Ok(named) => Ok(Reference::Named(named)),
            Err(why) => Err(ReferenceError { text: text.to_owned(), why }),
        }
    }

    /// Returns true for a name without a digest, which can come to mean another image.
    pub fn is_moving(&self) -> bool {
        self.named().is_some_and(|named| named.digest.is_none())
    }

    /// The name, unless it is an image id.
    pub fn named(&self) -> Option<&Named> {
        match self {
            Reference::Id(_) => None,
            Reference::Named(named) => Some(named),
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reference::Id(id) => id.fmt(f),
            Reference::Named(named) => named.fmt(f),
        }
    }
}

impl Named {
    /// The registry, with its port: `docker.io` if none is named. Credentials are kept under it.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// The name in the registry: `library/nginx` for `nginx`.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// The digest, if one is written. It wins over the tag.
    pub fn digest(&self) -> Option<&Digest> {
        self.digest.as_ref()
    }

    /// The version to request from a registry or an engine: the digest, the tag, or `latest`.
    pub fn target(&self) -> &str {
        match (&self.digest, &self.tag) {
            (Some(digest), _) => digest.as_str(),
            (None, Some(tag)) => tag,
            (None, None) => "latest",
        }
    }

    /// The name as people write it and as the engine lists it: no tag, no digest.
    pub fn familiar_name(&self) -> String {
        if self.registry != HUB {
            return format!("{}/{}", self.registry, self.repository);
        }
        match self.repository.strip_prefix("library/") {
            Some(short) if !short.contains('/') => short.to_owned(),
            _ => self.repository.clone(),
        }
    }

    /// As the engine lists it in `RepoTags` or `RepoDigests`: with the digest, the tag or `latest`.
    pub fn listed(&self) -> String {
        let mark = if self.digest.is_some() { '@' } else { ':' };
        format!("{}{mark}{}", self.familiar_name(), self.target())
    }

    /// The tag, if one is written.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The same name without a tag and a digest.
    pub fn bare(&self) -> Named {
        Named { tag: None, digest: None, ..self.clone() }
    }

    /// The same name with this tag, and without a digest.
    pub fn with_tag(&self, tag: &str) -> Named {
        Named { tag: Some(tag.to_owned()), digest: None, ..self.clone() }
    }

    /// The same name, pinned to this digest.
    #[must_use]
    pub fn at(&self, digest: &Digest) -> Named {
        Named { tag: None, digest: Some(digest.clone()), ..self.clone() }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.familiar_name())?;
        if let Some(tag) = &self.tag {
            write!(f, ":{tag}")?;
        }
        if let Some(digest) = &self.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

/// Parses an image id, with or without its `sha256:` prefix.
fn image_id(text: &str) -> Option<Digest> {
    if is_hex64(text) { Digest::parse(&format!("sha256:{text}")) } else { Digest::parse(text) }
}

fn parse_named(text: &str) -> Result<Named, &'static str> {
    let (rest, digest) = match text.split_once('@') {
        None => (text, None),
        Some((rest, digest)) => {
            let digest = Digest::parse(digest).ok_or("what follows @ is not a sha256 digest")?;
            (rest, Some(digest))
        }
    };
    let (registry, remainder) = split_registry(rest);
    let (path, tag) = match remainder.split_once(':') {
        None => (remainder, None),
        Some((path, tag)) => (path, Some(tag)),
    };
    if !is_registry(registry) {
        return Err("the registry before the first / is not a host name with an optional port");
    }
    if path.chars().any(|c| c.is_ascii_uppercase()) {
        return Err("the repository name must be lower case");
    }
    if !path.split('/').all(is_path_component) {
        return Err("the repository name may hold a-z, 0-9 and single . _ - or __ between them");
    }
    if !tag.is_none_or(is_tag) {
        return Err("the tag may hold up to 128 letters, digits, _ . and -, not . or - first");
    }
    let repository = match (registry, path.contains('/')) {
        (HUB, false) => format!("library/{path}"),
        _ => path.to_owned(),
    };
    if registry.len() + 1 + repository.len() > NAME_BYTES_MAX {
        return Err("the name is longer than 255 characters");
    }
    let named =
        Named { registry: registry.to_owned(), repository, tag: tag.map(str::to_owned), digest };
    match registry == HUB && means_another(&named.to_string()) {
        true => Err("without `docker.io/`, as engines know it, it would be another image"),
        false => Ok(named),
    }
}

/// Returns true if the short form of a docker.io name would parse as an image id or as another
/// registry. The engine gets the short form, and would send that registry the docker.io
/// credentials.
fn means_another(short: &str) -> bool {
    image_id(short).is_some() || split_registry(short).1 != short
}

/// The first component is a registry if it looks like a host: a dot, a port, `localhost`, or an
/// upper-case letter, which no repository may have.
fn split_registry(text: &str) -> (&str, &str) {
    match text.split_once('/') {
        Some((first, rest))
            if first.contains(['.', ':'])
                || first == "localhost"
                || first.chars().any(char::is_uppercase) =>
        {
            (if first == "index.docker.io" { HUB } else { first }, rest)
        }
        _ => (HUB, text),
    }
}

fn is_registry(text: &str) -> bool {
    let (host, port) = match text.strip_prefix('[') {
        Some(v6) => {
            let Some((address, after)) = v6.split_once(']') else { return false };
            let plain =
                !address.is_empty() && address.bytes().all(|b| b.is_ascii_hexdigit() || b == b':');
            return plain && (after.is_empty() || after.strip_prefix(':').is_some_and(is_port));
        }
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    port.is_none_or(is_port) && host.split('.').all(is_host_component)
}

fn is_port(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

fn is_host_component(text: &str) -> bool {
    !text.is_empty()
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Runs of lower-case letters and digits, joined by one `.`, one or two `_`, or any number of `-`.
fn is_path_component(text: &str) -> bool {
    text.starts_with(is_lower_alphanumeric)
        && text.ends_with(is_lower_alphanumeric)
        && text
            .split(is_lower_alphanumeric)
            .all(|joint| matches!(joint, "" | "." | "_" | "__") || joint.bytes().all(|b| b == b'-'))
}

pub fn is_tag(text: &str) -> bool {
    let is_word = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
    text.len() <= TAG_BYTES_MAX
        && text.bytes().next().is_some_and(is_word)
        && text.bytes().all(|b| is_word(b) || b == b'.' || b == b'-')
}

fn is_lower_alphanumeric(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit()
}

/// A reference as the engine lists it; `None` for an id and for what is no reference.
pub fn listed(reference: &str) -> Option<String> {
    Reference::parse(reference).ok()?.named().map(Named::listed)
}

/// The repository of an `image`, without its registry: the same program is often served by several.
pub fn repository_of(image: &str) -> String {
    let parsed = Reference::parse(image).ok();
    let repository = parsed.as_ref().and_then(Reference::named).map_or(image, Named::repository);
    repository.strip_prefix("library/").unwrap_or(repository).to_owned()
}

#[cfg(test)]
mod tests;

/// Returns true if two references are spellings of one name.
pub fn is_same_name(one: &str, other: &str) -> bool {
    one == other || listed(one).is_some_and(|name| Some(name) == listed(other))
}
