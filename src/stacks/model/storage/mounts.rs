//! Reads and edits the mounts that a model (a stack as compose has resolved it) declares.
//!
//! The planner compares them with the mounts of containers, to refuse a change that would leave
//! data behind. Their host paths also tell which files of the repository a container uses. Only
//! [`writable`] and `writable_by` read the disk, to follow symbolic links.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::model::Model;
use crate::model::dollars::{escaped, plain};
use crate::model::sharing::volumes_from;
use crate::model::views::{FileView, MountKind, MountView, ServiceView};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::normal;
use renew_core::decide::plan::{MountSource, Mounts, Parent};

impl Model<'_> {
    /// Lists the mounts of a service, with bind sources as they are written.
    pub fn mounts(&self, service: ServiceView<'_>) -> Mounts {
        let mut mounts = Mounts::default();
        for volume in service.mounts() {
            let source = volume.source().map(plain).unwrap_or_default();
            let target = volume.target().map(plain).unwrap_or_default();
            let source = match volume.kind() {
                MountKind::Volume if source.is_empty() => MountSource::Anonymous(String::new()),
                MountKind::Volume => MountSource::Volume(self.volume_name(&source)),
                MountKind::Bind => MountSource::Bind(source),
                MountKind::Image | MountKind::Other(_) => {
                    MountSource::Other(volume.type_name().to_owned())
                }
            };
            mounts.declared.insert(clean(&target), source);
        }
        let in_memory = match &service.0["tmpfs"] {
            Value::String(entry) => vec![entry.as_str()],
            list => list.as_array().into_iter().flatten().filter_map(Value::as_str).collect(),
        };
        for entry in in_memory {
            let target = entry.split(':').next().unwrap_or(entry);
            mounts.declared.insert(clean(&plain(target)), MountSource::Other("tmpfs".to_owned()));
        }
        // `volumes_from` adds the mounts of another container. Only their origin is noted here.
        for parent in volumes_from(service) {
            match parent {
                Parent::Container(_) => mounts.borrows_elsewhere = true,
                Parent::Service(name) => mounts.borrowed_from.extend([name]),
            }
        }
        mounts
    }

    /// Lists the named volumes of a service that compose would create empty if they were missing, by
    /// their names in the engine. It creates no external one, and one with a `device` has its data there.
    pub fn volumes_created_empty(&self, service: ServiceView<'_>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for mount in service.mounts().filter(|mount| mount.kind() == MountKind::Volume) {
            let key = mount.source().map(plain).unwrap_or_default();
            let volume = self.volume(&key);
            if !key.is_empty() && !volume.is_external() && volume.device().is_none() {
                names.insert(self.volume_name(&key));
            }
        }
        names
    }

    /// Lists the paths of the host whose content a service gets: bind sources, the folders behind
    /// volumes, the files of configs and secrets, and a seccomp profile with its `seccomp=`.
    pub fn host_sources(&self, service: ServiceView<'_>) -> Vec<String> {
        let volumes = service.mounts();
        let mut paths: Vec<&str> = volumes.filter_map(|one| host_path(*self, one)).collect();
        paths.extend(self.files_of(service).into_iter().filter_map(FileView::file));
        for option in service.0["security_opt"].as_array().into_iter().flatten() {
            paths.extend(option.as_str().filter(|option| seccomp_profile(option).is_some()));
        }
        paths.into_iter().map(plain).collect()
    }

    /// The same as paths, with the engine's socket if compose mounts that for `use_api_socket`.
    pub fn mounted_paths(&self, service: ServiceView<'_>) -> Vec<PathBuf> {
        let mut paths = Vec::from_iter(self.host_sources(service).into_iter().map(PathBuf::from));
        paths.extend(service.uses_api_socket().then(|| "/var/run/docker.sock".into()));
        paths
    }
}

/// The file that an entry of `security_opt` names. Compose reads it when it creates a container,
/// relative to the project directory (docker/compose `pkg/compose/create.go`).
pub fn seccomp_profile(option: &str) -> Option<&str> {
    let file = option.strip_prefix("seccomp")?.strip_prefix(['=', ':'])?;
    (!["unconfined", "builtin"].contains(&file)).then_some(file)
}

/// The path of the host behind a bind, or behind a volume that is backed by a folder.
pub(super) fn host_path<'m>(model: Model<'m>, mount: MountView<'m>) -> Option<&'m str> {
    let source = mount.source()?;
    let path = match mount.kind() {
        MountKind::Bind => source,
        MountKind::Volume => model.volume(source).device()?,
        MountKind::Image | MountKind::Other(_) => return None,
    };
    Path::new(path).is_absolute().then_some(path)
}

/// Lists the host paths that the services can write, through binds or volumes backed by a folder.
pub fn writable(model: Model<'_>) -> Vec<PathBuf> {
    model.services().flat_map(|(_, service)| writable_by(model, service)).collect()
}

/// Lists the host paths that one service can write, through binds or volumes backed by a folder.
pub fn writable_by(model: Model<'_>, service: ServiceView<'_>) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for volume in service.mounts() {
        if let Some(path) = host_path(model, volume).filter(|_| !volume.is_read_only()) {
            paths.push(real(Path::new(&plain(path))));
        }
    }
    paths
}

/// Normalises a path inside a container to the form that the engine reports.
pub fn clean(target: &str) -> String {
    normal(&Path::new("/").join(target)).to_string_lossy().into_owned()
}

/// Makes a compose service mount `source` at `target`, in place of what it mounts there. `source`
/// is a host path or the name of an existing volume.
pub(crate) fn set_source(
    model_or_definition: &mut Value,
    service_pointer: &str,
    target: &str,
    source: &str,
) {
    let is_bind = source.starts_with('/');
    if !is_bind {
        model_or_definition["volumes"][source] = json!({ "name": source, "external": true });
    }
    let Some(service) = model_or_definition.pointer_mut(service_pointer) else { return };
    let mut mounts = service["volumes"].as_array().cloned().unwrap_or_default();
    let is_there =
        |mount: &Value| clean(&plain(mount["target"].as_str().unwrap_or_default())) == target;
    if !mounts.iter().any(is_there) {
        mounts.push(json!({ "target": escaped(target) }));
    }
    // The options of the other kind of mount no longer apply, and are removed.
    let (kind, other) = if is_bind { ("bind", "volume") } else { ("volume", "bind") };
    for mount in mounts.iter_mut().filter(|it| is_there(it)).filter_map(Value::as_object_mut) {
        mount.remove(other);
        mount.extend([("type".into(), json!(kind)), ("source".into(), escaped(source))]);
    }
    service["volumes"] = mounts.into();
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use serde_json::json;

    use super::{Model, writable};
    use crate::model::views::ServiceView;

    #[test]
    fn the_mounts_of_a_model_are_listed() {
        let model = json!({
            "name": "p",
            "services": {"s": {
                "volumes": [
                    {"type": "volume", "source": "data", "target": "/data/"},
                    {"type": "volume", "source": "other", "target": "/other"},
                    {"type": "volume", "target": "/anonymous"},
                    {"type": "bind", "source": "/no/such/$$dir", "target": "/b/../bind"},
                    {"type": "tmpfs", "target": "/tmp"}
                ],
                "tmpfs": ["/run:size=1m"],
                "volumes_from": ["x:ro", "container:y"]
            }},
            "volumes": {"data": {"name": "p_data"}}
        });
        let mounts = Model::new(&model).mounts(ServiceView::new(&model["services"]["s"]));
        let found: Vec<String> =
            mounts.declared.iter().map(|(target, source)| format!("{target} {source}")).collect();
        assert_eq!(
            found,
            [
                "/anonymous an anonymous volume",
                "/bind /no/such/$dir",
                "/data volume p_data",
                "/other volume p_other",
                "/run a tmpfs",
                "/tmp a tmpfs",
            ]
        );
        assert!(mounts.borrows_elsewhere && mounts.borrowed_from.contains("x"));
    }

    #[test]
    fn the_writable_mounts_of_a_model_are_listed() {
        let model = json!({
            "services": {"s": {"volumes": [
                {"type": "bind", "source": "/no/such", "target": "/a"},
                {"type": "bind", "source": "/no/other", "target": "/b", "read_only": true},
                {"type": "volume", "source": "folder", "target": "/c"},
                {"type": "volume", "source": "data", "target": "/d"},
                {"type": "volume", "source": "memory", "target": "/e"},
                {"type": "volume", "target": "/f"}
            ]}},
            "volumes": {
                "folder": {"driver_opts": {"type": "none", "o": "bind", "device": "/no/folder"}},
                "data": {"name": "p_data"},
                "memory": {"driver_opts": {"type": "tmpfs", "device": "tmpfs"}}
            }
        });
        let expected = ["/no/such", "/no/folder"].map(PathBuf::from);
        assert_eq!(writable(Model::new(&model)), expected);
    }
}
