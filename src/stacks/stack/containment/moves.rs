//! Keeps a checkout from redirecting an existing mount of a contained service. Changes nothing.
//!
//! Suppose that `web` mounts `./site`, and a commit turns `site` into a link to `/etc`. Docker
//! follows links at every start, so the old container would get `/etc` at its next restart, even if
//! the new definition is refused. This check therefore runs before files are checked out.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::Contained;
use crate::source::worktree::Worktree;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::{PATH_BYTES_MAX, follow_links};
use renew_clients::git::{self, Commit, EntryKind, Git, Move};
use renew_core::config::value::privilege::Ask;

/// A path of the host that a container or a volume mounts.
struct HostMount {
    project: String,
    /// The container or the volume, for a message.
    user: String,
    source: PathBuf,
    writable: bool,
}

/// The links of the working tree as they will be after a checkout.
struct LinksAfter {
    /// The absolute paths that the checkout replaces, with everything below them.
    replaced: BTreeSet<PathBuf>,
    /// The targets of the commit's links, by absolute path.
    new_link_targets: BTreeMap<PathBuf, PathBuf>,
}

/// Refuses a checkout of `commit` that would lead an existing mount of a contained service to a
/// place which `contained.allow` does not list. Asks git and the engine only if a link or a
/// submodule is among the moves.
///
/// # Errors
/// Fails with `not_allowed` for such a mount, or if git or the engine fails.
pub fn refuse_redirected_mounts(
    tree: &Worktree<'_>,
    commit: &Commit,
    moves: &[&Move],
) -> Result<(), Problem> {
    let (git, top) = (tree.git, tree.git.top());
    // `here()` lists the services that run on this host.
    if tree.config.here().all(|service| service.contained.is_none())
        || !moves.iter().any(|one| one.may_change_links() || top.join(&one.path).is_symlink())
    {
        return Ok(());
    }
    let (links, mounts) = (LinksAfter::read(git, commit, moves)?, host_mounts(tree)?);
    // Find the service of each compose project in the records, the services' state files.
    let mut owners = BTreeMap::new();
    for name in tree.config.here().map(|service| service.name.as_str()) {
        let projects = tree.state.record(name).unwrap_or_default().projects;
        owners.extend(projects.into_keys().map(|project| (project, name)));
    }
    // No service owns git's folder or renew's state, even if they lie inside the working tree.
    let closed = [git.git_dir(), tree.state.root()];
    for service in tree.config.here() {
        let Some(mut contained) = Contained::for_service(service, top, closed, tree.clients) else {
            continue;
        };
        let name = service.name.as_str();
        for mount in &mounts {
            // Skip the mounts of other services. A project that no service has recorded is checked,
            // since it may be this service's, with its first deployment still under way.
            if owners.get(&mount.project).is_some_and(|owner| *owner != name) {
                continue;
            }
            // Note the folders that this service's containers can write, since they could put a
            // link anywhere below these.
            let of_service = mounts.iter().filter(|other| {
                other.project == mount.project || owners.get(&other.project) == Some(&name)
            });
            let writable = of_service.filter(|other| other.writable);
            contained.writable_folders = writable.map(|other| real(&other.source)).collect();
            let Some(path) = links.redirected(&mount.source, &contained) else { continue };
            // Judge the new destination as if a compose file asked to mount it.
            let mut asked = BTreeSet::new();
            contained.check_path(&path.to_string_lossy(), &mut asked);
            asked.retain(|ask| !contained.allows(ask));
            if !asked.is_empty() {
                return Err(not_allowed(name, mount, &asked));
            }
        }
    }
    Ok(())
}

impl LinksAfter {
    /// Reads the targets of all symbolic links in `commit`, and notes the paths that are `moving`.
    fn read(git: &Git<'_>, commit: &Commit, moving: &[&Move]) -> Result<LinksAfter, Problem> {
        let listing = git::objects::tree::list(git, &commit.tree)?;
        let mut links: Vec<_> = listing.entries().collect();
        links.retain(|entry| entry.kind == EntryKind::Link && entry.size <= PATH_BYTES_MAX as u64);
        let mut new_link_targets = BTreeMap::new();
        git.contents(&links, |entry, text| {
            new_link_targets.insert(git.top().join(entry.path), OsStr::from_bytes(text).into());
            Ok::<(), Problem>(())
        })?;
        let replaced = moving.iter().map(|one| git.top().join(&one.path)).collect();
        Ok(LinksAfter { replaced, new_link_targets })
    }

    /// Follows `source` through the links as they will be, and returns the path to judge: the first
    /// component that a container can replace, or else the end, or `/` if the path may lead
    /// anywhere. Returns `None` if no link on the way changes.
    fn redirected(&self, source: &Path, contained: &Contained) -> Option<PathBuf> {
        // Collect every path that is passed on the way from `source`, before and after the
        // checkout.
        let (mut old_way, mut new_way) = (Vec::new(), Vec::new());
        follow_links(source, |entry| {
            old_way.push(entry.to_path_buf());
            entry.read_link().ok()
        });
        let end = follow_links(source, |entry| {
            new_way.push(entry.to_path_buf());
            self.target_of(entry)
        });
        let mut changed: BTreeSet<&PathBuf> = old_way.iter().chain(&new_way).collect();
        changed.retain(|entry| entry.read_link().ok() != self.target_of(entry));
        let replaceable = new_way.iter().find(|entry| contained.is_below_writable(entry));
        // The new links may have no end, as in a loop.
        match (changed.len(), end) {
            (0, _) => None,
            (1, Some(end)) => Some(replaceable.cloned().unwrap_or(end)),
            // A checkout can stop between two links, and the mixture may lead anywhere.
            _ => Some(PathBuf::from("/")),
        }
    }

    /// The target that the link at `entry` has after the checkout. `None` if it is no link then.
    fn target_of(&self, entry: &Path) -> Option<PathBuf> {
        match entry.ancestors().any(|above| self.replaced.contains(above)) {
            true => self.new_link_targets.get(entry).cloned(),
            false => entry.read_link().ok(),
        }
    }
}

/// Lists the binds of all compose containers, and the compose volumes that are a host folder.
fn host_mounts(tree: &Worktree<'_>) -> Result<Vec<HostMount>, Problem> {
    let engine = tree.clients.engine()?;
    let mut mounts = Vec::new();
    for container in engine.all_compose_containers()? {
        for mount in container.mounts.iter().filter(|mount| mount.kind == "bind") {
            mounts.push(HostMount {
                project: container.project.clone(),
                user: format!("the container {}", container.name),
                source: PathBuf::from(&mount.source),
                writable: mount.writable,
            });
        }
    }
    for volume in engine.bound_volumes()? {
        let (project, user) = (volume.project, format!("the volume {}", volume.name));
        mounts.push(HostMount { project, user, source: volume.device, writable: true });
    }
    Ok(mounts)
}

/// Words the refusal of the access that `mount` would give after the checkout.
fn not_allowed(service: &str, mount: &HostMount, forbidden: &BTreeSet<Ask>) -> Problem {
    let ask = forbidden.iter().map(Ask::to_string).collect::<Vec<_>>().join(", ");
    let (user, source) = (&mount.user, mount.source.display());
    Problem::new(
        Trouble::Refused,
        Cause::NotAllowed,
        format!(
            "{user} mounts {source}, which a changed link could turn into {ask}; \
             `contained` of {service} does not allow that"
        ),
        format!(
            "keep the links on that path as they are until {user} is removed, \
             or change only one, to a place that is allowed"
        ),
    )
}
