//! Chooses the folder that holds the copies of some data, its *holder*. Changes nothing that lasts.
//!
//! Suppose that an application keeps `/srv/files/private`, and a web server mounts `/srv/files`. A copy
//! beside the data would be served without the login that guards the data, since mode 0700 does not stop
//! root in a container. So a holder lies below no container's mount. It also has to lie in the same mount
//! of the host as the data, or a restore could not exchange the two.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use crate::context::Context;
use renew_base::problem::Problem;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::fs::real;
use renew_base::sys::sha256::sha256;
use renew_clients::docker::engine::Container;
use renew_clients::docker::mounted_folders::MountedFolders;
use renew_core::decide::snapshots::Method;
use renew_stacks::stack::Stack;

/// The name of a holder.
pub(super) const HOLDER: &str = ".renew-data";

/// The holder beside some data.
pub fn beside(place: &Path) -> PathBuf {
    place.with_file_name(HOLDER)
}

/// Lists the holders for the copies of a `place` that no container can read, the best first.
pub fn private(
    cx: &Context<'_>,
    mounted: &MountedFolders,
    place: &Path,
    method: Method,
) -> Vec<PathBuf> {
    let (top, state) = (real(cx.git.top()), real(&cx.config.state_dir));
    let Some(parent) = place.parent() else { return Vec::new() };
    let mut holders = Vec::new();
    for folder in candidates(parent, &top, &state, method) {
        let holder = folder.join(HOLDER);
        let is_usable = || {
            (folders::is_missing(&holder) || folders::is_own(&holder))
                && (Some(folder) == top.parent() || !folders::is_public(folder))
                && folders::may_rename_between(parent, folder)
        };
        if mounted.reader_of(&holder).is_none() && (folder == parent || is_usable()) {
            holders.push(holder);
        }
    }
    holders
}

/// The folders in which the holder for data in `parent` may lie, the best first. The working tree at `top`
/// is a poor place, since a build or a web server on the host would see the copies too.
fn candidates<'p>(
    parent: &'p Path,
    top: &'p Path,
    state: &'p Path,
    method: Method,
) -> Vec<&'p Path> {
    let mut others = Vec::from_iter(top.parent().filter(|_| parent.starts_with(top)));
    others.push(state);
    let above = parent.ancestors().skip(1).filter(|folder| folder.parent().is_some());
    others.extend(above.filter(|folder| Some(*folder) != top.parent() || !parent.starts_with(top)));
    others.sort_by_key(|folder| folder.starts_with(top));
    let position = match method {
        Method::Live if parent.starts_with(top) => {
            let is_preferred = |folder: &&&Path| {
                !folder.starts_with(top) && [top.parent(), Some(state)].contains(&Some(**folder))
            };
            others.iter().take_while(is_preferred).count()
        }
        Method::Live | Method::Stopped => 0,
    };
    others.insert(position, parent);
    others
}

/// Returns the path for a copy of `place` in the first of the `holders` from which a restore works. It tries
/// that with two empty folders, unless the holder is beside the data.
pub fn path_in_first(holders: &[PathBuf], place: &Path, name: &OsStr) -> Option<PathBuf> {
    let own = beside(place);
    let can_restore = |holder: &&PathBuf| {
        let parents = place.parent().zip(holder.parent());
        **holder == own
            || parents.is_some_and(|(one, other)| folders::can_exchange_between(one, other))
    };
    let holder = holders.iter().find(can_restore)?;
    // Elsewhere, several stacks may have a folder of the same name.
    let prefix = format!("{}-", &sha256(place.as_os_str().as_encoded_bytes())[..8]);
    if *holder == own || name.as_encoded_bytes().starts_with(prefix.as_bytes()) {
        return Some(holder.join(name));
    }
    Some(holder.join(OsString::from_iter([prefix.as_ref(), name])))
}

/// Collects the mounts of some `containers`, of the `stacks`, and of the jobs of all services.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn mounts(
    cx: &Context<'_>,
    stacks: &[Stack],
    containers: &[Container],
) -> Result<MountedFolders, Problem> {
    let mut mounted = MountedFolders::of(containers, cx.clients.docker_host());
    if let Some(info) = cx.clients.info() {
        mounted.add_engine_folder(Path::new(&info.root_dir));
    }
    // A volume shows the folder that it is bound to only while a container runs on it.
    let bound = cx.clients.engine()?.bound_paths()?;
    for container in containers.iter().filter(|it| !bound.is_empty() && !it.is_renew()) {
        let mut sources = Vec::new();
        for mount in &container.mounts {
            sources.push(bound.get(&mount.name).cloned().unwrap_or(mount.source.clone().into()));
        }
        mounted.add(&container.name, &sources);
    }
    for model in stacks.iter().map(Stack::model) {
        for (name, declared) in model.services() {
            mounted.add(name, &model.mounted_paths(declared));
        }
    }
    for (job, sources) in cx.worktree.ownership().job_mounts() {
        mounted.add(job, sources);
    }
    Ok(mounted)
}

#[cfg(test)]
mod tests {
    use super::Method::{Live, Stopped};
    use super::{Path, candidates};

    #[test]
    fn a_copy_lies_near_its_data_and_a_live_one_outside_the_tree() {
        for (parent, state, method, expected) in [
            ("/mnt/disk/files", "/state", Live, "/mnt/disk/files /state /mnt/disk /mnt"),
            (
                "/srv/git/top/shop",
                "/state",
                Live,
                "/srv/git /state /srv/git/top/shop /srv /srv/git/top",
            ),
            ("/srv/git/top", "/state", Stopped, "/srv/git/top /srv/git /state /srv"),
            (
                "/srv/git/top",
                "/srv/git/top/.renew",
                Live,
                "/srv/git /srv/git/top /srv /srv/git/top/.renew",
            ),
        ] {
            let found =
                candidates(parent.as_ref(), "/srv/git/top".as_ref(), state.as_ref(), method);
            assert_eq!(found, Vec::from_iter(expected.split(' ').map(Path::new)), "{parent}");
        }
    }
}
