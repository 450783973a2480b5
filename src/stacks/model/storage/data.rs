//! Identifies the data that containers write: named volumes, and files and folders of the host.
//!
//! renew has to know when two containers use the same data, for example to keep two databases from
//! writing to one folder. So both declared mounts and those of existing containers are turned into
//! `Data`, with symbolic links resolved. This module inspects host paths and changes nothing.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use serde_json::Value;

use super::mounts::host_path;
use crate::model::Model;
use crate::model::variables::plain;
use crate::model::views::{MountKind, ServiceView};
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::{Container, ContainerMount};
use renew_core::decide::plan::MountSource;

/// A path with at most this many components, such as `/` or `/srv`, is a general folder that holds
/// everybody's data. The root counts as a component.
const GENERAL_DEPTH: usize = 2;

/// A place where data is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Data {
    /// A volume, by the engine's name.
    Volume(String),
    /// A file or folder of this host, without symbolic links.
    Path(PathBuf),
}

impl Data {
    /// The data at the source of a mount, if that has a name.
    pub fn of(source: &MountSource) -> Option<Data> {
        match source {
            MountSource::Volume(name) => Some(Data::Volume(name.clone())),
            MountSource::Bind(path) => Some(Data::Path(real(Path::new(path)))),
            MountSource::Anonymous(_) | MountSource::Other(_) => None,
        }
    }

    /// Returns true if `mount` gives write access to this data.
    pub fn is_written_by(&self, mount: &ContainerMount) -> bool {
        written(mount).as_ref() == Some(self)
    }

    /// Returns true for the same data, and for something in this folder. A mount near the root of
    /// the host, as backups and monitors have, does not stand for all the data below it.
    pub fn contains(&self, other: &Data) -> bool {
        match (self, other) {
            (Data::Path(outer), Data::Path(inner)) if outer.iter().count() > GENERAL_DEPTH => {
                inner.starts_with(outer)
            }
            _ => self == other,
        }
    }

    /// Returns true if either contains the other.
    pub fn overlaps(&self, other: &Data) -> bool {
        self.contains(other) || other.contains(self)
    }
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Data::Volume(name) => write!(f, "volume {name}"),
            Data::Path(path) => path.display().fmt(f),
        }
    }
}

/// Lists the data that a declared compose service can write.
pub fn writes(model: Model<'_>, declared: ServiceView<'_>) -> Vec<Data> {
    let mut data = Vec::new();
    for volume in declared.mounts() {
        let source = volume.source().map(plain).unwrap_or_default();
        if source.is_empty() || volume.is_read_only() {
            continue;
        }
        match volume.kind() {
            MountKind::Volume => data.push(Data::Volume(model.volume_name(&source))),
            MountKind::Bind => data.extend(of_host(&source)),
            MountKind::Image | MountKind::Other(_) => {}
        }
    }
    data
}

/// The data that the recorded `definition` of a compose service can write, by its path in the
/// container.
pub fn written_at(definition: &Value) -> impl Iterator<Item = (String, Data)> + use<> {
    let (model, service) = (Model::new(definition), ServiceView::of(definition));
    let writable = writes(model, service);
    model.mounts(service).declared.into_iter().filter_map(move |(target, source)| {
        Some((target, Data::of(&source).filter(|data| writable.contains(data))?))
    })
}

/// Like [`writes`], with the folders of the host that volumes are backed by.
pub fn reaches(model: Model<'_>, declared: ServiceView<'_>) -> Vec<Data> {
    let mut data = writes(model, declared);
    for volume in declared.mounts() {
        if volume.kind() == MountKind::Volume && !volume.is_read_only() {
            data.extend(host_path(model, volume).and_then(|path| of_host(&plain(path))));
        }
    }
    data
}

/// Lists the data that a container can write.
pub fn written_by(container: &Container) -> Vec<Data> {
    container.mounts.iter().filter_map(written).collect()
}

/// Lists the data that a container can read or write.
pub fn mounted_by(container: &Container) -> Vec<Data> {
    container.mounts.iter().filter_map(mounted).collect()
}

/// Returns true for the name of an anonymous volume: 32 random bytes in hex.
pub fn is_anonymous(volume: &str) -> bool {
    volume.len() == 64 && volume.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The data that a mount of a container can write.
pub fn written(mount: &ContainerMount) -> Option<Data> {
    mount.writable.then(|| mounted(mount)).flatten()
}

/// The data that a mount of a container can read or write.
pub fn mounted(mount: &ContainerMount) -> Option<Data> {
    match mount.kind.as_str() {
        "volume" => Some(Data::Volume(mount.name.clone())),
        "bind" => of_host(&mount.source),
        _ => None,
    }
}

/// Returns the data at a host path. Sockets, pipes and devices store none and are safe to share.
fn of_host(path: &str) -> Option<Data> {
    let path = real(Path::new(path));
    let stores_data = fs::metadata(&path).map_or(true, |meta| meta.is_file() || meta.is_dir());
    stores_data.then_some(Data::Path(path))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Data, writes};
    use crate::model::Model;
    use crate::model::views::ServiceView;

    #[test]
    fn a_folder_overlaps_what_is_in_it() {
        for (one, other, expected) in [
            ("/srv/db", "/srv/db", true),
            ("/srv/db", "/srv/db/data", true),
            ("/srv/db", "/srv/db2", false),
            ("/srv", "/srv", true),
            ("/srv", "/srv/db", false),
            ("/", "/srv/db", false),
        ] {
            let [one, other] = [one, other].map(|path| Data::Path(path.into()));
            assert_eq!(
                [one.overlaps(&other), other.overlaps(&one)],
                [expected; 2],
                "{one} {other}"
            );
        }
    }

    #[test]
    fn named_volumes_and_binds_that_are_writable_count_as_data() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("socket");
        let _listens = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        let model = json!({"name": "p", "volumes": {"data": {"name": "p_data"}}});
        let service = json!({"volumes": [
            {"type": "volume", "source": "data", "target": "/a"},
            {"type": "volume", "target": "/b"},
            {"type": "volume", "source": "data", "target": "/c", "read_only": true},
            {"type": "bind", "source": "/no/such/$$dir", "target": "/d"},
            {"type": "bind", "source": socket, "target": "/e"},
            {"type": "tmpfs", "target": "/f"},
        ]});
        let expected = [Data::Volume("p_data".to_owned()), Data::Path("/no/such/$dir".into())];
        assert_eq!(writes(Model::new(&model), ServiceView::new(&service)), expected);
        assert!(writes(Model::new(&model), ServiceView::new(&json!({}))).is_empty());
    }
}
