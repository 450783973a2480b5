//! The entries of a record for compose services that git no longer runs.

use super::deployment::Deployment;
use renew_core::decide::plan::{Reason, ServiceKey, Step};
use renew_core::state::{Projects, Record, ServiceRecord};

/// Keeps a compose service that left git in the release until it is removed, for a rollback.
pub fn carry_over_leaving(record: &mut Record, old: &Record, deployment: &Deployment<'_>) {
    for action in deployment.actions {
        let key = action.key();
        // In a take-down, only the attempt may name the containers, as after a failed first start.
        if deployment.desired.leaving.is_some()
            && deployment.observation.containers_of(&key).next().is_some()
        {
            deployment.carry_over_attempt(record, old, &key);
        }
        let is_only_reported = action.step == Step::Nothing && action.reason == Reason::Orphan;
        // A job has no container, and stays until its removal is carried out.
        let is_there = deployment.observation.containers_of(&key).next().is_some()
            || old.service(&key).is_some_and(ServiceRecord::is_job)
                && !deployment.tried.iter().any(|it| it.belongs_to(&key));
        if !is_only_reported
            && !deployment.observation.has_stopped(action)
            && deployment.desired.service(&key).is_none()
            && is_there
            && let Some(past) = old.service(&key)
            && let Some(now) = record.projects.get_mut(&key.project)
        {
            now.services.insert(key.service, past.clone());
        }
    }
}

/// Returns the entries of compose services that left git and still have containers, for comparison
/// if they return. A project that is no longer observed is assumed to still have its containers.
pub fn left_running(old: &Record, now: &Record, deployment: &Deployment<'_>) -> Projects {
    let observed = deployment.stacks.projects();
    let mut left = Projects::new();
    for (project, past) in old.orphans.iter().chain(&old.projects) {
        for (name, service) in &past.services {
            let key = ServiceKey::new(project, name);
            let is_there = !observed.contains(project)
                || deployment.observation.containers_of(&key).next().is_some();
            if is_there && now.service(&key).is_none() {
                let of_project = left.entry(project.clone()).or_default();
                let may_go = service.may_go || old.service(&key).is_some();
                of_project
                    .services
                    .insert(name.clone(), ServiceRecord { may_go, ..service.clone() });
            }
        }
    }
    left
}
