//! Finds all data that the compose services of a service can write. Changes nothing.
//!
//! Without a list in `snapshot`, the data comes from here. A plan uses it to name the data that a
//! snapshot misses. Not every writable mount is data: `/etc/localtime` and the docker socket are
//! often mounted without `:ro`, and must never be restored.

use std::path::Path;

use super::places::Places;
use crate::context::Context;
use renew_base::problem::Problem;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::fs::real;
use renew_clients::docker::engine::Container;
use renew_clients::git::objects::tree;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::snapshots::databases::is_cache;
use renew_stacks::model::storage::data::{Data, is_anonymous, writes, written_by};
use renew_stacks::stack::Stack;

/// Paths that hold no data of an application, with all below them. People often mount them without
/// `:ro`.
const SYSTEM: [&str; 17] = [
    "/boot",
    "/dev",
    "/etc/group",
    "/etc/hosts",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/passwd",
    "/etc/resolv.conf",
    "/etc/ssl/certs",
    "/etc/timezone",
    "/lib/modules",
    "/proc",
    "/run",
    "/sys",
    "/tmp/.X11-unix",
    "/usr/lib",
    "/usr/share",
];
/// Paths that hold no data of an application themselves, although a folder below them may.
const SYSTEM_ITSELF: [&str; 4] = ["/", "/etc", "/tmp", "/var/log"];
/// The folder in which a desktop mounts disks.
const DISKS: &str = "/run/media";

/// Folders whose content the host uses too. It may be an application's, but must not go back in
/// time.
const OF_HOST: [&str; 4] = ["/etc", "/usr", "/var/lib/docker", "/var/log"];

/// Lists the writable mounts of the `stacks` and of their containers, apart from sockets, devices,
/// system paths, secrets that renew has decrypted, and files in git.
///
/// # Errors
/// Fails if the engine or git does not answer.
pub fn find(cx: &Context<'_>, stacks: &[Stack]) -> Result<Places, Problem> {
    let mut containers = Vec::new();
    for stack in stacks {
        containers.extend(cx.clients.engine()?.containers(stack.project())?);
    }
    among(cx, stacks, &containers)
}

/// Like [`find`], if the `containers` are known.
///
/// # Errors
/// Fails if git does not answer.
pub fn among(
    cx: &Context<'_>,
    stacks: &[Stack],
    containers: &[Container],
) -> Result<Places, Problem> {
    let mut places = Places::new();
    for model in stacks.iter().map(Stack::model) {
        for (name, declared) in model.without_jobs() {
            let key = ServiceKey::new(model.project(), name);
            // Only a container shows the volumes of its image, and those from `volumes_from`.
            let present = containers.iter().filter(|it| it.belongs_to(&key)).flat_map(written_by);
            for data in writes(model, declared).into_iter().chain(present) {
                places.entry(data).or_default().insert(key.clone());
            }
        }
    }
    only_data(cx, places)
}

/// Drops the system paths, the decrypted secrets and the files in git from some `places`.
///
/// # Errors
/// Fails if git does not answer.
pub fn only_data(cx: &Context<'_>, mut places: Places) -> Result<Places, Problem> {
    let (top, decrypted_dir) = (real(cx.git.top()), real(&cx.state.opened()));
    let may_be_tracked =
        places.keys().any(|it| matches!(it, Data::Path(it) if it.starts_with(&top)));
    let listing = may_be_tracked.then(|| tree::list(cx.git, &cx.target.tree)).transpose()?;
    let is_tracked = |path: &Path| {
        let inside = path.strip_prefix(&top).ok().and_then(Path::to_str);
        listing.as_ref().zip(inside).is_some_and(|(all, inside)| all.entry(inside).is_some())
    };
    places.retain(|data, _| match data {
        Data::Volume(_) => true,
        Data::Path(path) => {
            let is_from_git = is_tracked(path) && folders::has_only(path, &is_tracked);
            !is_from_git && !is_of_system(path) && !path.starts_with(&decrypted_dir)
        }
    });
    Ok(places)
}

/// The compose services of the `stacks` that are a Redis or a Valkey.
pub fn caches(stacks: &[Stack]) -> Keys {
    let mut found = Keys::new();
    for model in stacks.iter().map(Stack::model) {
        for (name, declared) in model.without_jobs() {
            let program = declared.programs().next();
            if is_cache(&model.image(name, declared), program.unwrap_or_default()) {
                found.insert(ServiceKey::new(model.project(), name));
            }
        }
    }
    found
}

/// The reason why renew does not copy some data unasked, whatever its size and its disk.
pub fn unfit(data: &Data, declaring: &Keys) -> Option<String> {
    let name = name_of(data, declaring);
    match data {
        Data::Volume(volume) if is_anonymous(volume) => {
            Some(format!("{name} goes with its container"))
        }
        Data::Path(path) if is_shared_with_host(path) => Some(format!("the host uses {name} too")),
        Data::Volume(_) | Data::Path(_) => None,
    }
}

/// The name for people of some data that these compose services mount.
pub fn name_of(data: &Data, declaring: &Keys) -> String {
    match (data, declaring.first()) {
        (Data::Volume(volume), Some(key)) if is_anonymous(volume) => {
            format!("an anonymous volume of {}", key.service)
        }
        _ => data.to_string(),
    }
}

fn is_of_system(path: &Path) -> bool {
    SYSTEM_ITSELF.iter().any(|it| path == Path::new(it))
        || SYSTEM.iter().any(|it| path.starts_with(it)) && !path.starts_with(DISKS)
}

/// Returns true for a folder near the root, a home, or a part of the system's own files.
fn is_shared_with_host(path: &Path) -> bool {
    path.parent().is_none_or(|parent| [Path::new("/"), Path::new("/home")].contains(&parent))
        || OF_HOST.iter().any(|it| path.starts_with(it))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{is_of_system, is_shared_with_host};

    #[test]
    fn a_path_of_the_host_is_no_data_or_is_left_out() {
        for (paths, expected) in [
            ("/ /tmp /run/dbus /dev/shm /usr/share/zoneinfo/UTC /etc/timezone", "no data"),
            ("/srv /root HOME/pi /etc/pihole /var/log/nginx /var/lib/docker/volumes", "left out"),
            ("/srv/shop HOME/pi/shop /tmp/shop /var/lib/shop /run/media/pi/disk/db", "copied"),
        ] {
            for path in paths.replace("HOME", "/home").split(' ').map(Path::new) {
                let found = match (is_of_system(path), is_shared_with_host(path)) {
                    (true, _) => "no data",
                    (false, true) => "left out",
                    (false, false) => "copied",
                };
                assert_eq!(found, expected, "{}", path.display());
            }
        }
    }
}
