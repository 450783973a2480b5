//! Tells which volumes and folders the containers of a service have used. Only those can have vanished:
//! docker may create any other on a first start. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use renew_base::problem::Problem;
use renew_core::decide::plan::{MountSource, ServiceKey};
use renew_core::state::jobs::{Job, Jobs};
use renew_core::state::{Record, ServiceRecord, StateDir, releases};
use renew_stacks::model::Model;
use renew_stacks::model::views::ServiceView;

/// Lists the named volumes that a container of a `service` has mounted, in its present release, in an
/// earlier one that is still kept, as an orphan, or as a job.
///
/// # Errors
/// Fails if the state of the jobs cannot be read.
pub fn volumes(
    state: &StateDir,
    service: &str,
    record: &Record,
) -> Result<BTreeSet<String>, Problem> {
    let earlier = releases::load(state, service);
    let all_projects =
        earlier.iter().map(|release| &release.projects).chain([&record.projects, &record.orphans]);
    let mut used = BTreeSet::new();
    for project in all_projects.flat_map(BTreeMap::values) {
        for version in project.services.values().filter(|version| has_had_container(version)) {
            used.extend(names_of(version));
        }
    }
    for job in Jobs::of(state, service)?.unwrap_or_default().all {
        used.extend(of_job(&job, record));
    }
    used.retain(|name| !name.starts_with('/'));
    Ok(used)
}

/// Lists the sources that the `released` version of a compose service mounts. For a job, it lists only
/// those that one of its runs has had.
///
/// # Errors
/// Fails if the state of the jobs cannot be read.
pub(super) fn of_release(
    state: &StateDir,
    service: &str,
    record: &Record,
    key: &ServiceKey,
) -> Result<Vec<MountSource>, Problem> {
    let Some(released) = record.service(key) else { return Ok(Vec::new()) };
    let mut sources = sources_of(released);
    if released.is_job() {
        let jobs = Jobs::of(state, service)?.unwrap_or_default().all;
        let job = jobs.iter().find(|job| job.key == *key);
        let used = job.map(|job| of_job(job, record)).unwrap_or_default();
        sources.retain(|source| name_of(source).is_some_and(|name| used.contains(name)));
    }
    Ok(sources)
}

/// Lists the volume names and host paths that the runs of a job have mounted. If an earlier renew has
/// run it, those of its release stand in.
pub fn of_job(job: &Job, record: &Record) -> BTreeSet<String> {
    match (&job.mounted, record.service(&job.key)) {
        (Some(mounted), _) => mounted.clone(),
        (None, Some(released)) if job.has_run() => names_of(released),
        (None, _) => BTreeSet::new(),
    }
}

/// Lists the volume names and host paths that the containers of a `version` mount.
pub fn names_of(version: &ServiceRecord) -> BTreeSet<String> {
    sources_of(version).iter().filter_map(name_of).cloned().collect()
}

fn sources_of(version: &ServiceRecord) -> Vec<MountSource> {
    let model = Model::new(&version.definition);
    let mut sources = model.mounts(ServiceView::recorded(version)).declared;
    sources.extend(version.other_mounts());
    sources.into_values().collect()
}

fn name_of(source: &MountSource) -> Option<&String> {
    match source {
        MountSource::Volume(name) | MountSource::Bind(name) => Some(name),
        MountSource::Anonymous(_) | MountSource::Other(_) => None,
    }
}

/// The container of a completed one-shot may have been pruned. A job gets none from a deployment.
fn has_had_container(version: &ServiceRecord) -> bool {
    !version.is_job() && (version.completed || !version.containers.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use renew_core::state::jobs::JobSuccess;

    #[test]
    fn a_job_has_used_only_what_its_runs_have_mounted() {
        let key = ServiceKey::new("shop", "dump");
        let mount = json!({ "type": "volume", "source": "out", "target": "/out" });
        let definition = json!({
            "service": { "volumes": [mount] }, "volumes": { "out": { "name": "shop_out" } },
        });
        let mut record = Record::default();
        let released = ServiceRecord { definition, ..ServiceRecord::default() };
        record.projects.entry("shop".into()).or_default().services.insert("dump".into(), released);
        let now = chrono::DateTime::UNIX_EPOCH;
        let success = Some(JobSuccess { at: now, duration_ms: 1 });
        for (last_success, mounted, expected) in [
            (None, None, ""),
            (success, None, "shop_out"),
            (success, Some(BTreeSet::new()), ""),
            (success, Some(["shop_old".to_owned()].into()), "shop_old"),
        ] {
            let job = Job { last_success, mounted, ..Job::new(key.clone(), "@daily", now) };
            assert_eq!(String::from_iter(of_job(&job, &record)), expected, "{job:?}");
        }
    }
}
