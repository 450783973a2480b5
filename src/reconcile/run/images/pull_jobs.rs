//! Lists the pulls that the actions of a plan need. Pulls nothing.
//!
//! Besides its own image, a compose service may need *helper* images, such as that of a `pre_start`
//! hook. They are listed too, so that a missing one shows before the old container stops. The pull
//! step and the preview both work from this list.

use crate::images::UnavailableImages;
use crate::images::pull_job::{Naming, PullJob, PullJobs};
use crate::observe::images::local_image::{local_id, parse};
use crate::preflight::Blocked;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::Platform;
use renew_core::decide::plan::{Action, Fetch, Registry};
use renew_stacks::stack::declared;

/// Lists the pulls for some `actions` of a plan.
pub fn of(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> PullJobs {
    let mut jobs = PullJobs::new();
    for action in actions {
        jobs.extend(own(plan, action));
        if let Some(service) = plan.target.effective().service(&action.key())
            && service.policy.fetch != Fetch::Never
        {
            let helpers = missing_helpers(scope, plan, action).into_iter();
            jobs.extend(helpers.map(|image| PullJob::new(&image, &service.policy, None)));
        }
    }
    // If only one user of a tag has `image_min_age`, the plain pull of the tag is dropped, so all
    // get the aged image.
    for aged in jobs.clone().into_iter().filter(|job| job.aged_digest.is_some()) {
        jobs.remove(&PullJob { aged_digest: None, ..aged });
    }
    jobs
}

/// Finds the `jobs` that would take a tag away from a compose service of another platform. Only
/// the containerd store has room for both.
pub fn clashing(scope: RunScope<'_>, plan: &Plan, jobs: &PullJobs) -> UnavailableImages {
    let mut clashing = UnavailableImages::new();
    let services = plan.target.effective().stacks.iter().flat_map(|stack| &stack.services);
    for (name, other) in services.filter(|(_, it)| it.is_run()) {
        let theirs = &other.policy.platform;
        for job in jobs.iter().filter(|it| it.reference == other.image && it.platform != *theirs) {
            let Some(info) = scope.cx.clients.info().filter(|it| !it.containerd_store()) else {
                continue;
            };
            let [one, other] = [&job.platform, theirs].map(|text| {
                text.as_deref().and_then(Platform::parse).unwrap_or_else(|| info.platform.clone())
            });
            if one.architecture != other.architecture {
                let why = format!("{name} has the same tag for another platform");
                clashing.insert(job.reference.clone(), job.other_platform(&why));
            }
        }
    }
    clashing
}

/// The pull of an action's own image, if it needs one.
pub fn own(plan: &Plan, action: &Action) -> Option<PullJob> {
    let image = action.image.declared.as_ref().filter(|_| action.pulls())?;
    let Some(service) = plan.target.effective().service(&action.key()) else {
        return Some(PullJob::plain(image));
    };
    let fact = plan.observation.observed.images.get(image);
    let mut job = PullJob::new(image, &service.policy, fact);
    // If the tag is followed and has a local image, the new image is pulled under a private name,
    // so that the tag moves only when that image is deployed.
    if let Some(fact) = fact.filter(|fact| fact.local_id.is_some())
        && service.policy.fetch.follows()
        && parse(image).is_ok_and(|reference| reference.is_moving())
    {
        job.naming = Naming::Private(
            fact.announced_digest.clone().filter(|_| fact.registry == Registry::Newer),
        );
    }
    Some(job)
}

/// Finds the `actions` that are blocked because a helper image is missing. A preview expects such
/// an image to be pulled.
pub fn without_helpers(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> Blocked {
    let mut blocked = Blocked::new();
    for action in actions {
        let service = plan.target.effective().service(&action.key());
        let expects_pull =
            scope.is_preview() && service.is_some_and(|it| it.policy.fetch != Fetch::Never);
        let problem = missing_helpers(scope, plan, action).into_iter().find_map(|image| {
            let name = &action.compose_service;
            let message = format!("{name} also needs the image {image}, which is not on this host");
            let missing =
                Problem::engine(Cause::ImageNotFound, message, format!("`docker pull {image}`"));
            plan.vetoes.image(&image).cloned().or((!expects_pull).then_some(missing))
        });
        // A veto on an image that renew builds and the containers mount blocks the action too.
        let mut mounted = plan.builds_for(scope, action);
        mounted.retain(|image| action.image.declared.as_ref() != Some(image));
        let problem = problem.or(mounted.into_iter().find_map(|it| plan.vetoes.image(it)).cloned());
        blocked.extend(problem.map(|problem| (action.key(), problem)));
    }
    blocked
}

/// The helper images that an action needs, and that this host is not known to have.
fn missing_helpers(scope: RunScope<'_>, plan: &Plan, action: &Action) -> Vec<String> {
    let definition = declared(&plan.target.effective_stacks().list, &action.key());
    // Helpers are needed when containers are created (`makes`), or when stopped ones are started.
    // No hook runs before a restart, or before a start beside a running replica.
    let starts_first =
        action.starts_again() && !action.restarts() && !plan.is_running(&action.key());
    let Some((stack, service)) = definition.filter(|_| action.makes() || starts_first) else {
        return Vec::new();
    };
    let is_built = |image: &String| {
        plan.observation.observed.images.get(image).is_some_and(|fact| fact.build.is_some())
    };
    let helpers = stack.model().helper_images(&action.compose_service, service).into_iter();
    helpers
        .filter(|image| {
            !is_built(image) && !matches!(local_id(scope.cx.clients, image), Ok(Some(_)))
        })
        .collect()
}
