//! Builds one image: pulls its base images, waits for the builder, and records the result.
//!
//! Each phase can take minutes, so `Phase::advance` returns a wait and is called again. The image
//! is built under a private name, so that its public tag stays on the running version until the new
//! one is deployed. The record (the service's state file) gets the sources and base images of the
//! build, from which later runs tell whether another is due.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::rivals;
use crate::images::UnavailableImages;
use crate::images::build::{Build, OwnBases, built_id, take_build_lock};
use crate::images::prune::ImagesBeforePull;
use crate::images::pull::Pulls;
use crate::images::pull_job::{PullJob, PullJobs};
use crate::images::tags::{as_tag, name_publicly, private_name, tag};
use crate::observe::images::builds::names_here;
use crate::observe::images::local_image::local_id;
use crate::run::images::pull::record_pull_time;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use renew_base::problem::{Cause, Owner, Problem};
use renew_clients::docker::engine::ImageId;
use renew_clients::docker::reference::listed;
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::decide::plan::{Fetch, ImageFact, Registry};
use renew_core::state::{BaseImages, BuiltImage};
use renew_stacks::stack::builds::{Source, Sources};
use renew_stacks::stack::containment::not_allowed;

/// The image to build.
pub struct BuildJob<'a> {
    pub scope: RunScope<'a>,
    pub plan: &'a Plan,
    pub sources: &'a Sources<'a>,
    pub reference: &'a str,
    /// The image id or the problem of each build that this run has finished, by reference.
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
    /// The problem of a base image that is not here. renew may have misread the Dockerfile, so it
    /// counts only if the builder fails too.
    pull_problem: Option<Problem>,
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
                    job.check(source)?;
                    let pulls = Pulls::new(job.base_pulls(), UnavailableImages::new());
                    Phase::Pulling(pulls, ImagesBeforePull::list(cx.clients, service))
                }
                Phase::Pulling(pulls, images_before) => {
                    let failed_pulls = pulls.advance(cx, service.timeouts.pull)?;
                    let bases = job.find_bases(&failed_pulls, images_before, record)?;
                    Phase::Queued(bases, cx.clients.clock.monotonic())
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
                    if let Err(halt) = build.poll(cx, service) {
                        return Err(bases.explain(halt));
                    }
                    let base_images = std::mem::take(&mut bases.found);
                    return Ok(job.record_result(source, base_images, record)?);
                }
            };
        }
    }
}

impl Bases {
    /// Blames a failed build on the base image that could not be pulled, if there is one.
    fn explain(&self, halt: Halt) -> Halt {
        if let (Halt::Failed(build_problem), Some(pull_problem)) = (&halt, &self.pull_problem) {
            let message = format!("{}\n{}", pull_problem.message, build_problem.message);
            return pull_problem.clone().with_message(message).into();
        }
        halt
    }
}

impl BuildJob<'_> {
    /// Fails if the build is not allowed, or one of the image's names cannot be a tag.
    fn check(&self, source: &Source<'_>) -> Result<(), Problem> {
        // A build that needs a privilege which its compose service lacks is refused, even if
        // another compose service that is allowed uses the same image.
        let desired = &self.plan.target.desired;
        if let Some(refusal) = not_allowed(desired, [source.key.clone()].into_iter()) {
            return Err(refusal);
        }
        for name in self.public_names(source) {
            as_tag(name)?;
        }
        Ok(())
    }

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
        for (name, built_as) in self.sources.bases_of(self.reference) {
            if built_as.is_none()
                && let Some(base) = self.plan.observation.observed.image_of(key, name)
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
    fn find_bases(
        &self,
        failed_pulls: &UnavailableImages,
        images_before: &ImagesBeforePull,
        record: &mut LockedRecord<'_>,
    ) -> Result<Bases, Problem> {
        let (mut bases, pull_jobs) = (Bases::default(), self.base_pulls());
        for (name, built_as) in self.sources.bases_of(self.reference) {
            let fact = self.fact(built_as.unwrap_or(name));
            let registry_digest = fact.and_then(|fact| fact.announced_digest.clone());
            let earlier_build = built_as.and_then(|reference| self.earlier_builds.get(reference));
            let id_and_digests = match (earlier_build, failed_pulls.get(name)) {
                // This run has built the base. If that failed, this build fails too.
                (Some(built), _) => BTreeSet::from([built.clone()?]),
                // The builder fetches an image for another processor by itself, so only the
                // registry's digest can stand for it.
                (None, Some(problem)) if problem.cause == Cause::ImagePlatform => {
                    BTreeSet::from_iter(registry_digest)
                }
                (None, Some(problem)) => {
                    let message =
                        format!("{} needs its base image: {}", self.reference, problem.message);
                    let problem = problem.clone().with_message(message);
                    // The failed pull ends the build if the base is known to exist, here or in its
                    // registry, or if the host is at fault. Otherwise the builder gets its chance.
                    let is_here = fact.is_some_and(|fact| fact.local_id.is_some());
                    if is_here || registry_digest.is_some() || problem.cause.owner() == Owner::Host
                    {
                        return Err(problem);
                    }
                    bases.pull_problem.get_or_insert(problem);
                    continue;
                }
                (None, None) if pull_jobs.iter().any(|job| job.reference == *name) => {
                    self.record_pulled_base(name, images_before, record)?
                }
                (None, None) => fact.map(names_here).unwrap_or_default(),
            };
            if !id_and_digests.is_empty() {
                bases.found.insert(name.clone(), id_and_digests);
            }
        }
        Ok(bases)
    }

    /// Records the pull of a base image, and returns its id and digests; none if it is not here.
    fn record_pulled_base(
        &self,
        name: &str,
        images_before: &ImagesBeforePull,
        record: &mut LockedRecord<'_>,
    ) -> Result<BTreeSet<String>, Problem> {
        let job = PullJob::plain(name);
        let image = record_pull_time(self.scope, self.plan, record, &job, Fetch::Follow)?;
        let Some(image) = image else { return Ok(BTreeSet::new()) };
        images_before.record_one(&mut record.images, name, image.id.as_str());
        Ok(image.repo_digests.into_iter().chain([image.id.0]).collect())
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
        for (name, built_as) in self.sources.bases_of(self.reference) {
            if let Some(reference) = built_as {
                own_bases.insert(name.clone(), private_name(cx, service, reference));
            }
        }
        record.images.private.extend(own_bases.values().chain([&private]).cloned());
        record.store()?;
        for (name, private_base_name) in &own_bases {
            if let Some(id) = bases.get(name).and_then(BTreeSet::first) {
                tag(cx.clients, id, private_base_name)?;
            }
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
        let new_id = built_id(cx.clients, &private_name(cx, service, self.reference), name)?;
        // A reproduced image keeps its id, so that no container is replaced for it.
        let reproduced_id = self.reproduced_image(&new_id)?;
        let is_unchanged = reproduced_id.is_some();
        let id = reproduced_id.as_ref().unwrap_or(&new_id).as_str();
        // renew may prune the images that it records as pulled or built. So an unchanged image that
        // somebody else has made stays off that list.
        if !is_unchanged || record.images.pulled.contains_key(id) {
            let names = self.public_names(source);
            record.images.pulled.entry(id.to_owned()).or_default().extend(names.filter_map(listed));
        }
        let built = BuiltImage {
            commit: cx.target.id.clone(),
            lineage: self.sources.lineage(self.reference),
            is_from_git: true,
            ..source.recipe.built(id.to_owned(), bases, self.scope.now())
        };
        record.images.record_build(self.reference, built);
        if is_unchanged {
            log::info!("{}: the image of {name} is the same as before", service.name);
            // The commit may have added `build.tags`, which the unchanged image has to get.
            name_publicly(cx.clients, &record.images, self.reference, id)?;
        }
        record.store()?;
        Ok(id.to_owned())
    }

    /// The image that has the public name, if the new image has the same content.
    fn reproduced_image(&self, new_id: &ImageId) -> Result<Option<ImageId>, Problem> {
        let clients = self.scope.cx.clients;
        let Some(public_id) = local_id(clients, self.reference)? else { return Ok(None) };
        let is_same =
            *new_id == public_id || clients.engine()?.have_same_content(new_id, &public_id)?;
        Ok(is_same.then_some(public_id))
    }
}
