//! Finds the sources of mounts that have vanished since a container got them, and so keeps that
//! container from being replaced or started.
//!
//! If the share `/mnt/nas` is away, docker would make an empty folder in its place, or fail once
//! the old container is gone. A source that the service never had is not reported here, since
//! docker may create it on a first start.

use std::path::{Path, PathBuf};

use super::lookup::{Candidate, Preflight};
use super::used_mounts;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::host_path::is_gone;
use renew_clients::docker::engine::{Container, ContainerMount, Engine, State};
use renew_core::decide::plan::{Action, MountSource};
use renew_core::state::ServiceRecord;
use renew_stacks::model::inside;
use renew_stacks::model::views::ServiceView;

/// Reports a vanished source that the service had, and that the new containers would mount.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let mut earlier_mounts = earlier_sources(preflight, candidate)?;
    // The sources of the service's other containers count too. If docker made an empty folder for
    // this container, the others would take that folder for their share.
    let others = preflight.observation.containers.iter().filter(|c| c.state != State::Created);
    let sources = others.flat_map(|container| &container.mounts).filter_map(source_of);
    earlier_mounts.extend(sources.map(|source| without_links(&source)));
    let resolved = &candidate.stack.resolved;
    // Of the sources that the new containers mount, check those that the service has had.
    for source in candidate.model().mounts(candidate.declared).declared.values() {
        if !earlier_mounts.iter().any(|earlier| is_within(&without_links(source), earlier)) {
            continue;
        }
        let Some(path) = host_path(preflight.clients.engine()?, source)? else { continue };
        // A symbolic link in git comes with the commit, but the place that it leads to may not.
        let path = path.to_string_lossy().into_owned();
        let destination = resolved.linked.get(&path).unwrap_or(&path);
        let comes = inside(destination, preflight.worktree_root)
            .is_some_and(|it| resolved.sources.contains_key(&it));
        if !comes && is_gone(Path::new(destination)) {
            return Ok(Some(problem(candidate.name(), Path::new(destination))));
        }
    }
    Ok(None)
}

/// Reports a vanished source of the containers that an action starts again. Tracked files do not
/// count: the run restores them.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn check_start(
    preflight: &Preflight<'_>,
    action: &Action,
) -> Result<Option<Problem>, Problem> {
    let key = action.key();
    let started = preflight.observation.containers_of(&key);
    for container in started.filter(|container| action.containers.contains(&container.id.0)) {
        for path in of_container(preflight.clients.engine()?, container)? {
            let tracked = inside(&path.to_string_lossy(), preflight.worktree_root);
            let comes = tracked.is_some_and(|tracked| {
                preflight.stacks.list.iter().any(|it| it.resolved.sources.contains_key(&tracked))
            });
            // A link that is there and leads nowhere is not restored by any commit.
            if !comes || path.is_symlink() {
                return Ok(Some(problem(&key.service, &path)));
            }
        }
    }
    Ok(None)
}

/// Lists the vanished sources of a container's mounts.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn of_container(engine: &Engine, container: &Container) -> Result<Vec<PathBuf>, Problem> {
    let mut gone = Vec::new();
    for source in container.mounts.iter().filter_map(source_of) {
        gone.extend(host_path(engine, &source)?.filter(|path| is_gone(path)));
    }
    Ok(gone)
}

/// Lists the host devices of a recorded version that no longer exist.
pub fn devices(version: &ServiceRecord) -> impl Iterator<Item = PathBuf> {
    let paths = ServiceView::of(&version.definition).device_sources().map(PathBuf::from);
    paths.filter(|path| path.is_absolute() && is_gone(path))
}

/// Lists the sources that the containers of a compose service mount. If it has no containers, lists
/// those of its current release that lie outside the working tree: somebody who removes both a
/// container and its folder in the tree wants a fresh start.
fn earlier_sources(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Vec<MountSource>, Problem> {
    let containers = preflight.observation.containers_of(&candidate.key);
    let mut containers = containers.filter(|c| c.state != State::Created).peekable();
    if containers.peek().is_some() {
        let sources = containers.flat_map(|container| &container.mounts).filter_map(source_of);
        return Ok(sources.map(|source| without_links(&source)).collect());
    }
    // The record also shows a change that is not verified yet as if it were deployed.
    // Its container has never started here, so it has mounted nothing.
    let is_proven = !preflight.observation.unverified.contains(&candidate.key);
    let Some((cx, service)) = preflight.in_pass.filter(|_| is_proven) else {
        return Ok(Vec::new());
    };
    let record = &preflight.observation.record;
    let recorded = used_mounts::of_release(&cx.state, service, record, &candidate.key)?;
    let mut sources: Vec<MountSource> = recorded.iter().map(without_links).collect();
    let root = preflight.worktree_root;
    sources.retain(|it| !matches!(it, MountSource::Bind(path) if inside(path, root).is_some()));
    Ok(sources)
}

/// Returns true if `source` is `earlier`, or a path below an `earlier` that has vanished.
fn is_within(source: &MountSource, earlier: &MountSource) -> bool {
    match (source, earlier) {
        (MountSource::Bind(path), MountSource::Bind(outer)) if path != outer => {
            Path::new(path).starts_with(outer) && is_gone(Path::new(outer))
        }
        _ => source == earlier,
    }
}

fn source_of(mount: &ContainerMount) -> Option<MountSource> {
    match mount.kind.as_str() {
        "bind" => Some(MountSource::Bind(mount.source.clone())),
        "volume" => Some(MountSource::Volume(mount.name.clone())),
        _ => None,
    }
}

fn without_links(source: &MountSource) -> MountSource {
    match source {
        MountSource::Bind(path) => {
            MountSource::Bind(real(Path::new(path)).to_string_lossy().into_owned())
        }
        other => other.clone(),
    }
}

/// The path of the host behind a bind, or behind an existing volume that binds one.
fn host_path(engine: &Engine, source: &MountSource) -> Result<Option<PathBuf>, Problem> {
    Ok(match source {
        MountSource::Bind(path) => Some(path.into()),
        MountSource::Volume(name) => engine.bound_path(name)?,
        MountSource::Anonymous(_) | MountSource::Other(_) => None,
    })
}

fn problem(name: &str, path: &Path) -> Problem {
    Problem::engine(
        Cause::MountMissing,
        format!("{name} mounts {}, which has vanished from this host", path.display()),
        "if its disk or share is away, mount it again: renew then goes on by itself; if it was \
         deleted on purpose, make it anew or take it out of `volumes:`",
    )
}
