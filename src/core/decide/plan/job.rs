//! Plans the action of a job, which is a compose service that runs on a schedule.
//!
//! A deployment gives a job no container. Its action only enters a version into the release, from
//! which its next run is made. It is an action all the same, so that it passes the checks, waits for
//! windows and approvals, has its image pulled or built, and goes back with a failed change.

use super::action::{Action, ImagePair, Reason, Step};
use super::decision::Decision;
use super::gist::Gist;
use super::key::ServiceKey;
use super::memory::{Memory, ServiceMemory};
use super::policy::Lifetime;
use super::types::{
    ContainerFact, ContainerState, Definition, Desired, DesiredService, ImageFact, Registry,
};

/// Finds the drift of some containers.
pub(super) type FindDrift =
    fn(&DesiredService, Option<&ServiceMemory>, &[&ContainerFact], &ImageFact) -> Option<Decision>;

/// Compares a job with its `past` version in the release.
pub(super) fn decide(
    job: &DesiredService,
    past: Option<&ServiceMemory>,
    image: &ImageFact,
    drift: FindDrift,
) -> Decision {
    let is_missing = image.local_id.is_none();
    if is_missing && job.build && !image.awaits_build(job) {
        let detail = format!("{} is not on this host", job.image);
        return Decision::new(Step::Nothing, Reason::NeedsBuild, detail);
    }
    // Its released version gets no further run if `contained` forbids that by now.
    let past = past.filter(|it| job.policy.beyond.is_empty() || it.definition != job.definition);
    let decision = match past {
        None => {
            let has_newer = image.registry == Registry::Newer && job.policy.fetch.follows();
            Decision::new(Step::Start, Reason::Missing, "a new job")
                .pulling(is_missing || has_newer || image.awaits_build(job))
        }
        Some(past) => {
            // No container keeps its image from being pruned. Getting that back is no change.
            let mut compared = job.clone();
            compared.policy.recreate_on.image &= !(is_missing && past.image == job.image);
            match drift(&compared, Some(past), &[&as_container(past)], image) {
                Some(decision) => decision,
                None if is_missing => {
                    Decision::new(Step::Start, Reason::Missing, "its image is gone").pulling(true)
                }
                None => return Decision::new(Step::Nothing, Reason::Settled, "a job"),
            }
        }
    };
    Decision { containers: Vec::new(), ..decision }.of_kind(Gist::Job)
}

/// Removes the jobs of the release that their stacks no longer have on this host.
pub(super) fn removals(desired: &Desired, memory: &Memory) -> Vec<Action> {
    let mut actions = Vec::new();
    for (project, past) in
        memory.projects.iter().filter(|(it, _)| desired.known_services.contains_key(*it))
    {
        let jobs = past.services.iter().filter(|(_, it)| it.is_job);
        let keys = jobs.map(|(name, _)| ServiceKey::new(project, name));
        actions.extend(keys.filter(|key| desired.service(key).is_none()).map(|key| Action {
            project: key.project,
            compose_service: key.service,
            step: Step::Remove,
            pull: false,
            reason: Reason::Orphan,
            detail: "no longer a job of this host".to_owned(),
            gist: Gist::Job,
            image: ImagePair::default(),
            containers: Vec::new(),
        }));
    }
    actions
}

/// The container that the released version would have left.
fn as_container(past: &ServiceMemory) -> ContainerFact {
    ContainerFact {
        id: String::new(),
        project: String::new(),
        compose_service: String::new(),
        state: ContainerState::Exited(0),
        image_id: past.image_id.clone(),
        definition: Definition::Known,
        mounts: Vec::new(),
        working_dir: None,
        joins: Vec::new(),
        lost_networks: Vec::new(),
    }
}

impl DesiredService {
    pub fn is_job(&self) -> bool {
        self.lifetime == Lifetime::Scheduled
    }

    /// Returns true if containers are made from its image, now or on a schedule.
    pub fn is_run(&self) -> bool {
        self.replicas > 0 || self.is_job()
    }
}
