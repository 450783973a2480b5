//! The response to changed mounted files: new containers, a signal, or nothing.

use std::collections::BTreeSet;

use super::action::{Reason, Step};
use super::decision::{Decision, recreate};
use super::memory::ServiceMemory;
use super::policy::{FilesAction, Lifetime};
use super::types::{ContainerFact, ContainerState, DesiredService, ImageFact};

/// Decides on changed mounted files; `None` if they call for no action.
pub fn drift(
    service: &DesiredService,
    past: &ServiceMemory,
    containers: &[&ContainerFact],
    image: &ImageFact,
) -> Option<Decision> {
    let changed = changed(service, past);
    if changed.is_empty() {
        return None;
    }
    let paths = changed.iter().copied().collect::<Vec<_>>().join(", ");
    let detail = format!("changed: {paths}");
    let policy = &service.policy;
    let signal = match &policy.files {
        FilesAction::Recreate => {
            return policy.recreate_on.files.then(|| recreate(Reason::Files, detail, image));
        }
        // A stopped container reads the new files when it starts.
        FilesAction::Signal(_) | FilesAction::Nothing if has_stopped(service, containers) => {
            return None;
        }
        FilesAction::Nothing => {
            let detail = format!("{detail}; files_action is none");
            return Some(Decision::new(Step::Nothing, Reason::Files, detail));
        }
        FilesAction::Signal(signal) => signal,
    };
    // Git replaces a file instead of rewriting it, and a mount of a single file keeps the old
    // inode. After a signal the container would read the old content again.
    let single_files: Vec<&str> =
        changed.into_iter().filter(|path| policy.single_files.contains(*path)).collect();
    if !single_files.is_empty() {
        let detail = format!(
            "{detail}; a signal is not enough, since {} is mounted as a single file",
            single_files.join(", ")
        );
        return Some(match policy.recreate_on.files {
            true => recreate(Reason::Files, detail, image),
            false => Decision::new(Step::Nothing, Reason::Files, detail),
        });
    }
    let running = containers.iter().filter(|c| c.state == ContainerState::Running);
    let ids: Vec<String> = running.map(|c| c.id.clone()).collect();
    Some(match ids.is_empty() {
        true => Decision::new(Step::Nothing, Reason::Files, format!("{detail}; nothing runs")),
        false => {
            let detail = format!("{detail}; {signal}");
            Decision::new(Step::Signal, Reason::Files, detail).on(ids)
        }
    })
}

fn changed<'f>(service: &'f DesiredService, past: &'f ServiceMemory) -> BTreeSet<&'f str> {
    let new = service.files.iter().filter(|(path, oid)| past.files.get(*path) != Some(oid));
    let gone = past.files.keys().filter(|path| !service.files.contains_key(*path));
    new.map(|(path, _)| path.as_str()).chain(gone.map(String::as_str)).collect()
}

/// Returns true if a container that should run is down.
fn has_stopped(service: &DesiredService, containers: &[&ContainerFact]) -> bool {
    containers.iter().any(|container| match container.state {
        ContainerState::Exited(0) => service.lifetime == Lifetime::Lasting,
        ContainerState::Exited(_) | ContainerState::Stopped(_) => true,
        ContainerState::Running
        | ContainerState::Paused
        | ContainerState::Absent
        | ContainerState::Suspended(_)
        | ContainerState::Rerun(_) => false,
    })
}
