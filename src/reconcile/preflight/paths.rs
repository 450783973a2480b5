//! Checks that the host devices of a new container exist, and the mounted paths that docker does
//! not create, such as the file of a secret. Otherwise the old container would be removed for one
//! that cannot start.

use std::path::Path;

use super::lookup::{Candidate, Preflight};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::host_path::may_exist;
use renew_stacks::model::inside;
use renew_stacks::model::views::{FileView, HostPathCreation, MountKind, MountView};

/// Reports the first missing device or path.
pub(super) fn check(preflight: &Preflight<'_>, candidate: &Candidate<'_>) -> Option<Problem> {
    let name = candidate.name();
    for path in candidate.declared.device_sources() {
        // Without a slash it is a device of the container device interface.
        if path.starts_with('/') && !may_exist(Path::new(&path)) {
            let message = format!("{name} needs the device {path}, which this host does not have");
            return Some(Problem::engine(
                Cause::DeviceMissing,
                message,
                "attach it, load its driver, or take it out of `devices:`",
            ));
        }
    }
    let missing = missing_bind(preflight, candidate)
        .or_else(|| missing_file(candidate, preflight.worktree_root))?;
    Some(Problem::engine(
        Cause::MountMissing,
        format!("{name} mounts {missing}, which does not exist"),
        format!(
            "make {missing} on this host, or push it to the repository if it belongs there; if it \
             is on a disk or share, mount that instead"
        ),
    ))
}

/// Finds a missing bind source that docker would not create.
fn missing_bind(preflight: &Preflight<'_>, candidate: &Candidate<'_>) -> Option<String> {
    for bind in candidate.declared.mounts().filter(|mount| mount.kind() == MountKind::Bind) {
        let Some(path) = bind.given_path() else { continue };
        if !will_exist(candidate, preflight.worktree_root, &path)
            && !docker_creates(preflight, candidate, bind)
        {
            return Some(path);
        }
    }
    None
}

/// Finds a missing file of a config or a secret.
fn missing_file(candidate: &Candidate<'_>, worktree_root: &Path) -> Option<String> {
    let files = candidate.model().files_of(candidate.declared).into_iter();
    files.filter_map(FileView::given_path).find(|path| !will_exist(candidate, worktree_root, path))
}

/// Returns true if a path exists or comes with the commit. That is checked out only after the preflight.
fn will_exist(candidate: &Candidate<'_>, worktree_root: &Path, path: &str) -> bool {
    let is_in_commit = inside(path, worktree_root)
        .is_some_and(|path| candidate.stack.resolved.sources.contains_key(&path));
    // A preview does not store the plain text of an encrypted file, which counts as present.
    let is_decrypted_mount =
        candidate.stack.resolved.plain_places.values().any(|place| place == Path::new(path));
    is_in_commit || is_decrypted_mount || may_exist(Path::new(path))
}

/// Returns true if docker creates the missing source of a bind. Compose omits
/// `create_host_path` from its JSON when it has the default value. Some builds default to `false`
/// (Debian's 2.40), and the version does not show it, so the installed compose is probed. If the
/// probe fails, the decision is left to the engine.
fn docker_creates(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
    bind: MountView<'_>,
) -> bool {
    match bind.host_path_creation() {
        HostPathCreation::Wanted => true,
        HostPathCreation::Refused => false,
        // Up to compose 2.26, a bind without options needs an existing source.
        HostPathCreation::NoOptions => !candidate.stack.compose_is_before((2, 27)),
        HostPathCreation::Omitted => {
            let compose = preflight.clients.compose();
            let omits_false = compose.and_then(|compose| compose.leaves_out_no_host_path());
            !matches!(omits_false, Ok(true))
        }
    }
}
