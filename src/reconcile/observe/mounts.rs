//! Collects the input of the data guard, the check that refuses a change which would leave data
//! behind.
//!
//! If a commit renames the volume of `db`, the new container would start empty. To notice that, the
//! planner needs the mounts of the present container that may hold data, and the `VOLUME` paths of
//! the old and the new image. Looks at paths of this host; reads no content and changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_clients::connections::Clients;
use renew_clients::docker::engine;
use renew_core::decide::plan::{
    ContainerFact, ContainerState, Desired, ImageFact, Mount, MountSource, Mounts, ServiceKey,
};
use renew_core::state::Record;
use renew_stacks::model::storage::data::is_anonymous;
use renew_stacks::model::storage::mounts::clean;

/// The mounts of a container that may hold the only copy of data: writable, and not a tracked file,
/// a socket, a pipe or a character device. Tracked files are given by their paths below the top of
/// the working tree.
pub fn observed(
    mounts: &[engine::ContainerMount],
    top: &Path,
    tracked_files: &BTreeMap<String, String>,
) -> Vec<Mount> {
    let mut found = Vec::new();
    for mount in mounts.iter().filter(|mount| mount.writable) {
        let source = match mount.kind.as_str() {
            "volume" if is_anonymous(&mount.name) => MountSource::Anonymous(mount.name.clone()),
            "volume" => MountSource::Volume(mount.name.clone()),
            "bind" => {
                let path = real(Path::new(&mount.source));
                if holds_no_data(&path, top, tracked_files) {
                    continue;
                }
                MountSource::Bind(path.to_string_lossy().into_owned())
            }
            _ => continue,
        };
        found.push(Mount { target: clean(&mount.destination), source });
    }
    found
}

/// The host paths of those writable bind `mounts` for which git has `declared` another source at
/// the same place in the container.
pub fn given_another_source(
    mounts: &[engine::ContainerMount],
    declared: &Mounts,
) -> impl Iterator<Item = PathBuf> {
    let binds = mounts.iter().filter(|mount| mount.writable && mount.kind == "bind");
    binds.filter_map(|mount| {
        let path = real(Path::new(&mount.source));
        let same = MountSource::Bind(path.to_string_lossy().into_owned());
        (*declared.declared.get(&clean(&mount.destination))? != same).then_some(path)
    })
}

fn holds_no_data(path: &Path, top: &Path, tracked_files: &BTreeMap<String, String>) -> bool {
    let relative = path.strip_prefix(top).ok().and_then(Path::to_str);
    let is_tracked = relative.is_some_and(|path| tracked_files.contains_key(path));
    match fs::metadata(path).map(|meta| meta.file_type()) {
        Ok(kind) if kind.is_dir() => false,
        Ok(kind) if kind.is_file() => is_tracked,
        Ok(kind) => kind.is_socket() || kind.is_char_device() || kind.is_fifo(),
        Err(_) => is_tracked,
    }
}

/// Adds the `VOLUME` paths to the images for which they decide whether a new container keeps its
/// data: where the container has an undeclared anonymous volume, or mounts something and gets
/// another image.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn add_image_volumes(
    clients: &Clients<'_>,
    desired: &Desired,
    containers: &[ContainerFact],
    record: &Record,
    images: &mut BTreeMap<String, ImageFact>,
) -> Result<(), Problem> {
    for stack in &desired.stacks {
        for (name, service) in &stack.services {
            let key = ServiceKey::new(&stack.project, name);
            let Some(fact) = images.get_mut(&service.image) else { continue };
            // A compose service that is pinned keeps its present image, and does not get this one.
            let new_id = fact.local_id.as_ref().filter(|_| fact.pinned_for(&key).is_none());
            let Some(new_id) = new_id else { continue };
            let own = containers.iter().filter(|container| container.belongs_to(&key));
            let has_undeclared = own.clone().flat_map(|c| &c.mounts).any(|mount| {
                matches!(mount.source, MountSource::Anonymous(_))
                    && !service.mounts.declared.contains_key(&mount.target)
            });
            // The old image is that of the container. The data outlasts a container that was
            // removed, so without one it is the image of the release. An alias is the same image
            // under another id.
            let container_image =
                own.filter(|c| c.state != ContainerState::Absent).map(|c| &c.image_id).next();
            let old_id = container_image.or(record.service(&key).map(|past| &past.image_id));
            let old_id = old_id.filter(|id| *id != new_id && !fact.aliases.contains(*id));
            if let Some(old_id) = old_id.filter(|_| !service.mounts.declared.is_empty())
                && let Some(volumes) = volumes_of(clients, old_id)?
            {
                fact.replaced_volumes.insert(key, volumes);
            }
            if fact.volumes.is_none() && (has_undeclared || !fact.replaced_volumes.is_empty()) {
                fact.volumes = volumes_of(clients, new_id)?;
            }
        }
    }
    Ok(())
}

/// The `VOLUME` paths of a local image.
fn volumes_of(clients: &Clients<'_>, id: &str) -> Result<Option<BTreeSet<String>>, Problem> {
    let image = clients.known_image(id)?;
    Ok(image.map(|image| image.volumes.iter().map(|path| clean(path)).collect()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::os::unix::fs::symlink;
    use std::path::Path;

    use super::{is_anonymous, observed, real};
    use renew_clients::docker::engine;
    use renew_core::decide::plan::MountSource;
    use renew_stacks::model::storage::mounts::clean;

    #[test]
    fn mounts_that_may_hold_data_are_found() {
        let dir = tempfile::tempdir().unwrap();
        let top = real(dir.path());
        std::fs::create_dir(top.join("data")).unwrap();
        std::fs::write(top.join("site.conf"), "").unwrap();
        std::fs::write(top.join("own.db"), "").unwrap();
        symlink(&top, top.join("link")).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(top.join("socket")).unwrap();
        let files = BTreeMap::from([("site.conf", "1"), ("data", "2")]);
        let files = files.into_iter().map(|(path, id)| (path.to_owned(), id.to_owned())).collect();
        let id = "0123456789abcdef".repeat(4);
        let bind = |name: &str| ("bind", String::new(), top.join(name).display().to_string(), true);
        let mounts: Vec<engine::ContainerMount> = [
            bind("link/data"),
            bind("site.conf"),
            bind("own.db"),
            bind("socket"),
            bind("gone"),
            ("bind", String::new(), "/etc".to_owned(), false),
            ("volume", "p_data".to_owned(), String::new(), true),
            ("volume", id.clone(), String::new(), true),
            ("tmpfs", String::new(), String::new(), true),
        ]
        .into_iter()
        .map(|(kind, name, source, writable)| engine::ContainerMount {
            kind: kind.to_owned(),
            name,
            source,
            destination: "/x".to_owned(),
            writable,
        })
        .collect();
        let found: Vec<MountSource> =
            observed(&mounts, &top, &files).into_iter().map(|mount| mount.source).collect();
        let path = |name: &str| MountSource::Bind(top.join(name).display().to_string());
        assert_eq!(
            found,
            [
                path("data"),
                path("own.db"),
                path("gone"),
                MountSource::Volume("p_data".to_owned()),
                MountSource::Anonymous(id),
            ]
        );
    }

    #[test]
    fn a_path_is_followed_as_far_as_it_exists() {
        let dir = tempfile::tempdir().unwrap();
        let top = real(dir.path());
        std::fs::create_dir(top.join("a")).unwrap();
        symlink("a", top.join("b")).unwrap();
        assert_eq!(real(&top.join("b/c/d")), top.join("a/c/d"));
        assert_eq!(real(&top.join("b")), top.join("a"));
        assert_eq!(real(Path::new("/no-such/thing")), Path::new("/no-such/thing"));
        assert_eq!(clean("data/"), "/data");
        assert!(!is_anonymous("data") && is_anonymous(&"a".repeat(64)));
    }
}
