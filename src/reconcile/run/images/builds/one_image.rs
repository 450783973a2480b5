//! Builds one image: pulls its base images, waits for the builder, and records the result.
//!
//! Each phase can take minutes, so `Phase::advance` returns a wait and is called again. The image
//! is built under a private name, so that its public tag stays on the running version until the new
//! one is deployed. The record (the service's state file) gets the sources and base images of the
//! build, from which later runs tell whether another is due.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::rivals;
use crate::decide::plan::{Fetch, ImageFact, Registry};
use crate::docker::reference::listed;
use crate::problem::{Cause, Owner, Problem};
use crate::reconcile::images::UnavailableImages;
use crate::reconcile::images::build::{Build, OwnBases, built_id, take_build_lock};
use crate::reconcile::images::prune::ImagesBeforePull;
use crate::reconcile::images::pull::Pulls;
use crate::reconcile::images::pull_job::{PullJob, PullJobs};
use crate::reconcile::images::tags::{as_tag, name_publicly, private_name, tag};
use crate::reconcile::observe::images::builds::names_here;
use crate::reconcile::observe::images::local_image::local_id;
use crate::reconcile::run::images::pull::record_pull_time;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::{LockedRecord, RunScope};
use crate::stacks::stack::builds::{Source, Sources};
use crate::stacks::stack::containment::not_allowed;
use crate::state::{BaseImages, BuiltImage};
use crate::wait::{Halt, Resumable, WaitReason};

/// The image to build.
pub struct BuildJob<'a> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub sources: &'a Sources<'a>,
    pub reference: &'a str,
    /// The outcomes of this run's earlier builds.
    pub earlier_builds: &'a BTreeMap<String, Result<String, Problem>>,
}

/// The progress of one build.
pub enum Phase {
    NotBegun,
    Pulling(Pulls, ImagesBeforePull),
    /// Waits for the builder since this monotonic time.
    Queued(Bases, Duration),
    Running(Bases, Box<Build>),
}

/// The base images of a build.
#[derive(Default)]
pub struct Bases {
    found: BaseImages,
    /// The problem of a base image that is not here and cannot be pulled. renew may have misread
    /// the Dockerfile, so the problem counts only if the builder fails too.
    missing: Option<Problem>,
}

impl Phase {
    /// Continues the build, and returns the id of its image.
    ///
    /// # Errors
    /// Fails if the build does, or a base image is not available.
    pub fn advance(
        &mut self,
        job: &BuildJob<'_>,
        record: &mut LockedRecord<'_>,
    ) -> Resumable<String> {
        let RunScope { cx, service, .. } = job.scope;
        let Some(source) = job.sources.get_own(job.reference) else {
            return Err(Problem::interrupted().into());
        };
        loop {
            if cx.clients.cancel.is_set() {
                return Err(Problem::interrupted().into());
            }
            *self = match self {
                Phase::NotBegun => {
                    // A build that needs a privilege which its compose service lacks is refused,
                    // even if another compose service that is allowed uses the same image.
                    let desired = &job.plan.target.desired;
                    not_allowed(desired, [source.key.clone()].into_iter()).map_or(Ok(()), Err)?;
                    // Fail before the build if one of the names cannot be a tag.
                    job.public_names(source).try_for_each(|name| as_tag(name).map(drop))?;
                    let pulls = Pulls::new(job.base_pulls(), UnavailableImages::new());
                    Phase::Pulling(pulls, ImagesBeforePull::list(cx.clients, service))
                }
                Phase::Pulling(pulls, before) => {
                    let failed = pulls.advance(cx, service.timeouts.pull)?;
                    Phase::Queued(job.bases(&failed, before, record)?, cx.clients.clock.monotonic())
                }
                Phase::Queued(bases, since) => {
                    // The builder is a lock, which lets only one build run at a time.
                    let Some(builder) = take_build_lock(cx)? else {
                        return Err(Halt::keep_waiting(
                            cx.clients.clock,
                            *since,
                            WaitReason::Build,
                        ));
                    };
                    rivals::refuse(job.scope, job.sources, job.reference)?;
                    let (private, own_bases) = job.name_privately(&bases.found, record)?;
                    let build = Build::start(
                        cx,
                        service,
                        source,
                        &cx.resolver,
                        &private,
                        &own_bases,
                        builder,
                    )?;
                    Phase::Running(std::mem::take(bases), Box::new(build))
                }
                Phase::Running(bases, build) => {
                    return match (build.poll(cx, service), &bases.missing) {
                        (Err(Halt::Failed(failed)), Some(base)) => Err(base
                            .clone()
                            .with_message(format!("{}\n{}", base.message, failed.message))
                            .into()),
                        (Err(halt), _) => Err(halt),
                        (Ok(()), _) => Ok(job.record_result(
                            source,
                            std::mem::take(&mut bases.found),
                            record,
                        )?),
                    };
                }
            };
        }
    }
}

impl BuildJob<'_> {
    fn fact(&self, reference: &str) -> Option<&ImageFact> {
        self.plan.observation.observed.images.get(reference)
    }

    /// The names that the image gets when it is deployed.
    fn public_names<'s>(&'s self, source: &'s Source<'_>) -> impl Iterator<Item = &'s str> {
        source.recipe.tags.iter().map(String::as_str).chain([self.reference])
    }

    /// The pulls of the base images that are missing, or whose tags have moved. The builder finds a
    /// base by its tag, so these pulls move the local tag at once.
    fn base_pulls(&self) -> PullJobs {
        let mut jobs = PullJobs::new();
        let Some(Source { key, .. }) = self.sources.get_own(self.reference) else { return jobs };
        let Some(service) = self.plan.target.desired.service(key) else { return jobs };
        // The filter leaves out the bases that renew builds itself.
        for (name, _) in
            self.sources.bases_of(self.reference).into_iter().filter(|it| it.1.is_none())
        {
            if let Some(base) = self.plan.observation.observed.image_of(key, name)
                && (base.local_id.is_none() || base.is_untagged || base.registry == Registry::Newer)
            {
                // The platform of a base is the Dockerfile's choice.
                let job = PullJob::new(name, &service.policy, Some(&base));
                jobs.insert(PullJob { platform: None, ..job });
            }
        }
        jobs
    }

    /// Finds the base images as they are after their pulls and builds, and records the pulls.
    fn bases(
        &self,
        failed: &UnavailableImages,
        before: &ImagesBeforePull,
        record: &mut LockedRecord<'_>,
    ) -> Result<Bases, Problem> {
        let (mut bases, pulled) = (Bases::default(), self.base_pulls());
        for (name, own) in self.sources.bases_of(self.reference) {
            // `own` is set if renew builds this base too. `names` are its id and digests.
            let fact = self.fact(own.unwrap_or(name));
            let names = match (own.and_then(|own| self.earlier_builds.get(own)), failed.get(name)) {
                // This run has built the base. If that failed, this build fails too.
                (Some(built), _) => BTreeSet::from([built.clone()?]),
                // The builder fetches an image for another processor by itself. The digest that the
                // registry has named (`meant`) stands for it.
                (None, Some(problem)) if problem.cause == Cause::ImagePlatform => {
                    fact.into_iter().filter_map(|fact| fact.meant.clone()).collect()
                }
                (None, Some(problem)) => {
                    let message =
                        format!("{} needs its base image: {}", self.reference, problem.message);
                    let problem = problem.clone().with_message(message);
                    // The failed pull ends the build if the base is known to exist, here or in its
                    // registry, or if the host is at fault. Otherwise the builder gets its chance.
                    if fact.is_some_and(|it| it.local_id.is_some() || it.meant.is_some())
                        || problem.cause.owner() == Owner::Host
                    {
                        return Err(problem);
                    }
                    bases.missing.get_or_insert(problem);
                    continue;
                }
                // The base has just been pulled.
                (None, None) if pulled.iter().any(|job| job.reference == *name) => {
                    let image = record_pull_time(
                        self.scope,
                        self.plan,
                        record,
                        &PullJob::plain(name),
                        Fetch::Follow,
                    )?;
                    let Some(image) = image else { continue };
                    before.record_one(&mut record.images, name, image.id.as_str());
                    image.repo_digests.into_iter().chain([image.id.0]).collect()
                }
                (None, None) => fact.map(names_here).unwrap_or_default(),
            };
            bases.found.extend((!names.is_empty()).then(|| (name.clone(), names)));
        }
        Ok(bases)
    }

    /// Writes the private names that the build will use into the record. Also tags each of the
    /// `bases` that renew has built with its private name. Returns the private name of the image,
    /// and those of these bases.
    fn name_privately(
        &self,
        bases: &BaseImages,
        record: &mut LockedRecord<'_>,
    ) -> Result<(String, OwnBases), Problem> {
        let RunScope { cx, service, .. } = self.scope;
        let (private, mut own_bases) = (private_name(cx, service, self.reference), OwnBases::new());
        for (name, own) in self.sources.bases_of(self.reference) {
            own_bases.extend(own.map(|own| (name.clone(), private_name(cx, service, own))));
        }
        record.images.private.extend(own_bases.values().chain([&private]).cloned());
        record.store()?;
        for (name, private) in &own_bases {
            let id = bases.get(name).and_then(BTreeSet::first);
            id.map_or(Ok(()), |id| tag(cx.clients, id, private))?;
        }
        Ok((private, own_bases))
    }

    /// Records the image that has been built, and returns its id.
    fn record_result(
        &self,
        source: &Source<'_>,
        bases: BaseImages,
        record: &mut LockedRecord<'_>,
    ) -> Result<String, Problem> {
        let (RunScope { cx, service, .. }, name) = (self.scope, &source.key.service);
        let new = built_id(cx.clients, &private_name(cx, service, self.reference), name)?;
        // If the build has reproduced the image that the public name has, that image's id is kept,
        // so that no container is replaced for it.
        let same = match local_id(cx.clients, self.reference)? {
            Some(public)
                if new == public || cx.clients.engine()?.have_same_content(&new, &public)? =>
            {
                Some(public)
            }
            Some(_) | None => None,
        };
        let id = same.as_ref().unwrap_or(&new).as_str();
        // `pulled` lists the images that renew has pulled or built, and so may prune. An unchanged
        // image that somebody else has made stays off that list.
        if same.is_none() || record.images.pulled.contains_key(id) {
            let names = self.public_names(source);
            record.images.pulled.entry(id.to_owned()).or_default().extend(names.filter_map(listed));
        }
        let built = BuiltImage {
            commit: cx.target.id.clone(),
            lineage: self.sources.lineage(self.reference),
            ..source.recipe.built(id.to_owned(), bases, self.scope.now())
        };
        record.images.record_build(self.reference, built);
        if same.is_some() {
            log::info!("{}: the image of {name} is the same as before", service.name);
            // The commit may have added `build.tags`, which the unchanged image has to get.
            name_publicly(cx.clients, &record.images, self.reference, id)?;
        }
        record.store().map(|()| id.to_owned())
    }
}
