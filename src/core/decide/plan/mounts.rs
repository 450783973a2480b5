//! The mounts of a container, and the check that a new container would keep its data. Reads no
//! disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The source of a mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A named volume.
    Volume(String),
    /// An anonymous volume, by its engine id. The id is empty in a declaration.
    Anonymous(String),
    /// A file or folder of the host, without symbolic links.
    Bind(String),
    /// Something that keeps no data, such as a tmpfs, by its kind.
    Other(String),
}

impl fmt::Display for MountSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MountSource::Volume(name) => write!(f, "volume {name}"),
            MountSource::Anonymous(id) if id.is_empty() => f.write_str("an anonymous volume"),
            MountSource::Anonymous(id) => {
                write!(f, "anonymous volume {}", id.get(..12).unwrap_or(id))
            }
            MountSource::Bind(path) => f.write_str(path),
            MountSource::Other(kind) => write!(f, "a {kind}"),
        }
    }
}

/// A writable mount of a container that may hold the only copy of some data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// The path in the container.
    pub target: String,
    /// The mounted volume or host path.
    pub source: MountSource,
}

/// The mounts that a compose service declares.
#[derive(Debug, Clone, Default)]
pub struct Mounts {
    /// Sources by path in the container.
    pub declared: BTreeMap<String, MountSource>,
    /// Compose services of the project whose mounts it has as well (`volumes_from`).
    pub borrowed_from: BTreeSet<String>,
    /// True if `volumes_from` names a container that is no known compose service.
    pub borrows_elsewhere: bool,
}

/// Describes the old and the new source, if a new container would not keep `mount`. The `VOLUME`
/// paths of the new image may be unknown.
pub fn moved(
    mount: &Mount,
    mounts: &Mounts,
    new_image_volumes: Option<&BTreeSet<String>>,
) -> Option<(String, String)> {
    let declared = mounts.declared.get(&mount.target);
    let stays = match (&mount.source, declared) {
        // Compose gives the new container the anonymous volumes of the old one.
        (MountSource::Anonymous(_), Some(MountSource::Anonymous(_))) => true,
        (MountSource::Anonymous(_), None) => {
            new_image_volumes.is_none_or(|paths| paths.contains(&mount.target))
        }
        (source, declared) => declared == Some(source),
    };
    if stays {
        return None;
    }
    let to = declared.map_or_else(|| "nothing".to_owned(), MountSource::to_string);
    Some((mount.source.to_string(), to))
}

/// Describes the mounted `VOLUME` paths that a new image drops, and the unmounted ones that it adds,
/// if it does both. Docker puts an empty volume at such a path, even below another mount.
pub(super) fn moved_volumes(
    mounts: &Mounts,
    old: &BTreeSet<String>,
    new: &BTreeSet<String>,
) -> Option<(String, String)> {
    let dropped = old.difference(new).filter(|path| {
        mounts.declared.get(*path).is_some_and(|source| !matches!(source, MountSource::Other(_)))
    });
    let added = new.difference(old).filter(|path| !mounts.declared.contains_key(*path));
    let (from, to): (Vec<_>, Vec<_>) = (dropped.cloned().collect(), added.cloned().collect());
    (!from.is_empty() && !to.is_empty()).then(|| (from.join(", "), to.join(", ")))
}
