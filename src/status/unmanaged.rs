//! What lies outside renew's care: stacks that were left running, new ones in git, unused compose files,
//! copies of data that have no service or that a build would take in, and tags that others have moved.

use std::path::Path;

use super::condition_words::ConditionWords;
use super::host::HostStatus;
use super::service::ServiceStatus;
use super::stray_snapshots;
use renew_base::problem::Cause;
use renew_core::config::Config;
use renew_core::config::discover::{Omission, unclaimed};
use renew_core::state::containers::left_running;
use renew_core::state::{Record, StateDir};

/// A warning for each.
pub(super) fn warnings(
    config: &Config,
    state: &StateDir,
    host: &HostStatus,
) -> Vec<ConditionWords> {
    let mut warnings = Vec::new();
    for (name, left) in left_running::load(state) {
        let reason = Cause::ServiceRemoved;
        let part = ConditionWords::new(Some(&name), reason.key(), left.message, left.resolution);
        warnings.push(part.began(left.since));
    }
    for ServiceStatus { name, record, .. } in &host.services {
        warnings.extend(stray_snapshots::in_contexts(name, &record.data));
        warnings.extend(stray_snapshots::readable(name, record));
        warnings.extend(stray_snapshots::stale_readers(name, record));
    }
    for name in state.recorded().iter().filter(|name| config.service(name).is_none()) {
        let rest = state.record(name).ok().filter(|record| record.projects.is_empty());
        warnings.extend(stray_snapshots::of_removed(name, &rest.unwrap_or_default()));
    }
    let is_used = |file: &Path| {
        let mut paths = host.services.iter().flat_map(|service| &service.record.paths);
        paths.any(|path| Path::new(path).ends_with(file))
    };
    let Some(stored) = config.stored_folders().load() else { return warnings };
    warnings.extend(unclaimed(&stored, config, host.at, &is_used).map(ConditionWords::from));
    for Omission { service, warning, .. } in config.present_omissions(stored) {
        warnings.push(ConditionWords { service, ..warning.into() });
    }
    warnings
}

/// Describes the containers of a service that left the configuration, until a sync reports them.
pub(super) fn of_removed(name: &str, record: &Record) -> Option<ConditionWords> {
    let mut left = Vec::new();
    for (project, past) in &record.projects {
        let services: Vec<&str> = past.services.keys().map(String::as_str).collect();
        left.push(format!("{} of project {project}", services.join(", ")));
    }
    let project = record.projects.keys().next()?;
    let message = format!(
        "not in the configuration any more: nobody looks after {}, which may run on",
        left.join("; ")
    );
    let resolution =
        format!("`docker compose -p {project} down` removes the containers, but no volume");
    Some(ConditionWords::new(Some(name), Cause::ServiceRemoved.key(), message, resolution))
}

/// Warns the services whose tags another has moved, unless a run of their own has done so.
pub(super) fn of_shared_tags(services: &[ServiceStatus]) -> Vec<ConditionWords> {
    let tags = Vec::from_iter(services.iter().flat_map(|it| it.record.shared_tags.clone()));
    let mut warnings = Vec::new();
    for ServiceStatus { name, record, history, .. } in services {
        if let Some(warning) = record.warning_of(name, &tags)
            && !history.warnings.iter().any(|it| Cause::from_key(&it.reason) == warning.cause)
        {
            warnings.push(ConditionWords { service: Some(name.clone()), ..warning.into() });
        }
    }
    warnings
}
