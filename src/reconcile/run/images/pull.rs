//! The pull step of a run: pulls the images that the plan needs, then observes and plans again.
//!
//! It comes before any container stops, so `web` keeps serving during a slow download. A pull that
//! fails becomes a *veto*, a reason not to take a planned action, and blocks only the changes that
//! need that image.

use super::pull_jobs;
use crate::images::UnavailableImages;
use crate::images::disk_space::failing_pulls;
use crate::images::prune::{ImagesBeforePull, prune};
use crate::images::pull::Pulls;
use crate::images::pull_job::{Naming, PullJob, PullJobs};
use crate::images::pulled_tags::{note_private_pull, note_public_pull};
use crate::preflight::vetoes::{Extent, Source};
use crate::run::backoff;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::Problem;
use renew_clients::docker::engine::Image;
use renew_clients::docker::reference::Reference;
use renew_clients::wait::Resumable;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::plan::{Action, Fetch};
use renew_core::state::Record;
use renew_stacks::model::build::Supplier;

/// The state of the pull step.
pub struct Pulling {
    /// The actions that need their own image pulled.
    wanted: Vec<Action>,
    jobs: PullJobs,
    /// The pulls once they have begun, and the images that the host had before them.
    pulls: Option<(Pulls, ImagesBeforePull)>,
}

impl Pulling {
    /// Selects the pulls that a plan needs, if there are any.
    pub fn select(scope: RunScope<'_>, plan: &Plan) -> Result<Option<Box<Pulling>>, Problem> {
        let mut wanted = plan.actions.clone();
        wanted.retain(|it| !pull_jobs::of(scope, plan, std::slice::from_ref(it)).is_empty());
        // Nothing is pulled for an action that is blocked anyway, because its containers would get
        // an encrypted or newly blank value.
        let blocked = plan.bad_values(scope, &wanted)?;
        wanted.retain(|action| !blocked.contains_key(&action.key()));
        let mut jobs = pull_jobs::of(scope, plan, &wanted);
        jobs.retain(|job| !plan.tried_pulls.contains(&job.reference));
        wanted.retain(|action| {
            pull_jobs::own(plan, action)
                .is_some_and(|own| !plan.tried_pulls.contains(&own.reference))
        });
        Ok((!jobs.is_empty()).then(|| Box::new(Pulling { wanted, jobs, pulls: None })))
    }

    /// Pulls the images, then observes and plans again, since a pull may bring the very image that
    /// runs already.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        tried: &[Action],
    ) -> Resumable<()> {
        let (RunScope { cx, service, .. }, Pulling { wanted, jobs, pulls }) = (scope, self);
        let (pulls, before) = pulls.get_or_insert_with(|| {
            let before = ImagesBeforePull::list(cx.clients, service);
            (Pulls::new(jobs.clone(), hopeless(scope, plan, record, jobs, &[])), before)
        });
        let failed = offer_builds(plan, pulls.advance(cx, service.timeouts.pull)?);
        plan.vetoes.add_images(Source::Image, failed);
        plan.tried_pulls.extend(jobs.iter().map(|job| job.reference.clone()));
        record_pulls(scope, plan, record, wanted)?;
        // A pull can take long, so the peers' consent (the gate) may be outdated, and the
        // maintenance window may have closed.
        plan.gate(scope).outdate_consent();
        plan.target.check_window(scope, record)?;
        plan.observe_again(scope, record)?;
        refuse_other_platforms(plan, wanted);
        // Note the images that renew has brought, since it prunes no others.
        before.record_pulled(&mut record.images, wanted, &plan.vetoes.images(), &plan.observation);
        prune(cx, service, record, &plan.observation);
        if let Err(problem) = record.store() {
            // An image that is not recorded is never pruned, which does no harm.
            log::debug!("{problem}");
        }
        Ok(plan.revise(scope, tried)?)
    }
}

/// Returns true if a change was deferred after the pulls, so that its compose service is planned
/// from its release, and the image of that release still has to be pulled.
pub fn lacks_released_image(plan: &Plan) -> bool {
    let waiting = plan.actions.iter().filter(|action| !plan.target.follows_git(&action.key()));
    let mut jobs = waiting.filter_map(|action| pull_jobs::own(plan, action));
    jobs.any(|job| !plan.tried_pulls.contains(&job.reference))
}

/// For a preview, which pulls nothing: vetoes the builds and pulls that are known to fail, and
/// plans as if the others were done.
pub fn foresee(scope: RunScope<'_>, plan: &mut Plan, record: &Record) -> Result<(), Problem> {
    let jobs = pull_jobs::of(scope, plan, &plan.actions);
    let builds =
        Vec::from_iter(plan.actions.iter().flat_map(|it| plan.builds_for(scope, it)).cloned());
    // The platforms are checked too, unless this preview only serves another service's run.
    let mut failing = failing_pulls(scope.cx, &jobs, !scope.cx.previews_partner.get());
    failing.extend(hopeless(scope, plan, record, &jobs, &builds));
    let failing = offer_builds(plan, failing);
    plan.vetoes.add_images(Source::Image, failing);
    // If a container mounts one of the images that would be pulled, plan again as if it were here.
    let pulled = plan.actions.iter().filter(|it| it.pull && plan.image_problem(it).is_none());
    let pulled = pulled.flat_map(|action| &action.image.declared).collect();
    if plan.target.foresee_pulls(&pulled) {
        plan.observe_again(scope, record)?;
        plan.actions = plan.decide(scope)?;
    }
    Ok(())
}

/// Adds to each `failed` pull of a missing image that has a `build:` section how it gets built.
fn offer_builds(plan: &Plan, mut failed: UnavailableImages) -> UnavailableImages {
    let images = &plan.observation.observed.images;
    for stack in &plan.target.stacks.list {
        for (name, _) in stack.suppliers.iter().filter(|(_, it)| **it == Supplier::Registry) {
            if let Some(wanted) =
                plan.target.desired.service(&ServiceKey::new(stack.project(), name))
                && images.get(&wanted.image).is_none_or(|it| it.local_id.is_none())
                && let Some(problem) = failed.get_mut(&wanted.image)
            {
                problem.resolution = format!(
                    "if this host is to build it, add `pull_policy: build` to {name}; else {}",
                    problem.resolution
                );
            }
        }
    }
    failed
}

/// Finds the images that are not even tried: they are in back-off, or their platforms clash.
fn hopeless(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    jobs: &PullJobs,
    builds: &[String],
) -> UnavailableImages {
    let images = jobs.iter().map(|job| &job.reference).chain(builds);
    let mut skipped = backoff::skipped_images(scope, record, images, plan);
    skipped.all.extend(pull_jobs::clashing(scope, plan, jobs));
    // `NotRequested` notes that the registry was not even asked for these images.
    plan.vetoes.add_images(Source::NotRequested, skipped.in_backoff);
    skipped.all
}

/// Counts a pull as failed if it has left the tag with an image for another platform.
fn refuse_other_platforms(plan: &mut Plan, wanted: &[Action]) {
    let jobs: Vec<_> = wanted.iter().filter_map(|action| pull_jobs::own(plan, action)).collect();
    for job in jobs {
        let fact = plan.observation.observed.images.get(&job.reference);
        if fact.is_some_and(|fact| fact.lacks.contains(&job.platform)) {
            let problem = job.other_platform("the image is made for another one");
            plan.vetoes.add(Source::Image, Extent::Image(job.reference), problem);
        }
    }
}

/// Records the images that the `wanted` actions have got.
fn record_pulls(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    wanted: &[Action],
) -> Result<(), Problem> {
    let clients = scope.cx.clients;
    for action in wanted {
        let Some(job) = pull_jobs::own(plan, action) else { continue };
        if plan.vetoes.image(&job.reference).is_some() {
            continue;
        }
        let desired = plan.target.desired.service(&action.key());
        let fetch = desired.map(|service| service.policy.fetch).unwrap_or_default();
        record_pull_time(scope, plan, record, &job, fetch)?;
        match job.naming {
            Naming::Private(_) => note_private_pull(clients, &mut record.images, &job.reference)?,
            Naming::Public => note_public_pull(clients, record, &job.reference)?,
        }
    }
    Ok(())
}

/// Records a pull if its time limits the next one: `pull_policy` has a period, or the pull did not
/// bring the digest that the registry had named. Returns its image.
pub fn record_pull_time(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &mut Record,
    job: &PullJob,
    fetch: Fetch,
) -> Result<Option<Image>, Problem> {
    let name = job.reference.as_str();
    let Ok(reference) = Reference::parse(&job.local_name()) else { return Ok(None) };
    let Some(local) = scope.cx.clients.engine()?.image(&reference)? else { return Ok(None) };
    // The engine cannot tell that this image was pulled if it has no digest, or is in the
    // containerd store, which gives one to every image. So the record keeps that fact.
    let has_own_digest = !local.repo_digests.is_empty();
    if !has_own_digest || local.unproven_digest().is_some() {
        record.images.from_registry.insert(local.id.0.clone());
    }
    // A lagging cache may deliver another image than the registry has named. The digest then counts
    // as `undelivered`, and is not pulled again until a back-off has ended.
    let registry_digest =
        plan.observation.observed.images.get(name).and_then(|fact| fact.announced_digest.clone());
    let undelivered =
        registry_digest.filter(|digest| has_own_digest && !local.repo_digests.contains(digest));
    if undelivered.is_some() {
        log::info!("the pull of {name} did not bring the image that the registry lists");
    }
    if matches!(fetch, Fetch::Every(_)) || undelivered.is_some() {
        record.images.record_pull(name, local.id.as_str(), undelivered, scope.now());
    } else {
        record.images.fetched.remove(name);
    }
    Ok(Some(local))
}
