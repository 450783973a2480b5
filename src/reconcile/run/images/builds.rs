//! The build step of a run: makes the images that the plan needs, one after the other, and plans
//! again.
//!
//! If renew builds `web`, a commit to `web/Dockerfile` leads here before the pull step. The image is
//! built under a private name, and gets its public name (the `image:` of the compose file) only
//! when it is deployed. No container stops, so a failed build leaves the old `web` running.
//!
//! A failure becomes a *veto* in the plan: a reason not to take the actions that need that image.

mod one_image;
mod rebuild;
mod rivals;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::images::UnavailableImages;
use crate::images::prune::prune;
use crate::preflight::vetoes::{Extent, Source};
use crate::report::ServiceReport;
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::run::targets::Target;
use crate::run::targets::images::untracked;
use crate::run::{backoff, pause};
use one_image::{BuildJob, Phase};
use rebuild::Rebuild;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::wait::{Halt, Resumable};
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::plan::Action;
use renew_core::state::Record;
use renew_stacks::stack::builds::Sources;

/// The state of the build step.
pub struct Building {
    /// The image references that remain to be built, beginning with the one in progress.
    queue: VecDeque<String>,
    /// The progress of the first build in the `queue`.
    phase: Phase,
    /// The images of the current release that are gone from the host, and remain to be built again.
    /// They come first.
    rebuilds: Vec<Rebuild>,
    /// The outcome of each build so far: the id of its image, or its problem.
    results: BTreeMap<String, Result<String, Problem>>,
    /// The images that are not built, because they failed before.
    in_backoff: UnavailableImages,
    /// True if the change has to wait for an image. The run then heals the current release during
    /// the builds, and plans again after them.
    pub is_waiting: bool,
}

impl Building {
    /// Selects the builds that the plan needs, and those of their base images.
    pub fn select(scope: RunScope<'_>, plan: &Plan, record: &Record) -> Result<Building, Problem> {
        // Find the actions that need a build. Leave out those that are blocked anyway, because
        // their containers would get an encrypted or newly blank value.
        let mut wanted: Vec<Action> = plan
            .actions
            .iter()
            .filter(|a| !plan.builds_for(scope, a).is_empty())
            .cloned()
            .collect();
        let blocked = plan.bad_values(scope, &wanted)?;
        wanted.retain(|action| !blocked.contains_key(&action.key()));
        // Queue the builds that are due, base images first, except those that are in back-off.
        let references = wanted.iter().flat_map(|action| plan.builds_for(scope, action));
        let mut in_backoff = backoff::skipped_images(scope, record, references.clone(), plan).all;
        let sources = Sources::of(&plan.target.stacks, scope.service);
        let ordered = sources.in_order(references.filter(|it| !in_backoff.contains_key(*it)));
        let is_due = |reference: &&String| {
            let image = plan.observation.observed.images.get(*reference);
            image.and_then(|image| image.build.as_ref()).is_some_and(|build| build.is_due)
        };
        let queue: VecDeque<String> = ordered.into_iter().filter(is_due).cloned().collect();
        // `went_back` means that the last change failed and was rolled back.
        let is_waiting = !queue.is_empty() || !in_backoff.is_empty() && record.went_back;
        let (phase, results) = (Phase::NotBegun, BTreeMap::new());
        let mut rebuilds = Rebuild::select(scope, plan, record)?;
        in_backoff.extend(
            backoff::skipped_images(scope, record, rebuilds.iter().map(|it| &it.lost.id), plan).all,
        );
        rebuilds.retain(|it| !in_backoff.contains_key(&it.lost.id));
        Ok(Building { queue, phase, rebuilds, results, in_backoff, is_waiting })
    }

    /// Continues the builds. A failure blocks only the compose services that need its image.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &mut LockedRecord<'_>,
        applied: &mut Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        // First rebuild the lost images. Each success changes the record, so the plan is made anew.
        while let Some(rebuild) = self.rebuilds.last_mut() {
            match outcome(rebuild.advance(scope, plan, record))? {
                Ok(note) => {
                    log::warn!("{}: {note}", scope.name());
                    report.notes.push(note);
                    plan.begin_anew(scope, record)?;
                }
                Err(problem) => drop(self.results.insert(rebuild.lost.id.clone(), Err(problem))),
            }
            self.rebuilds.pop();
        }

        // A pause ends the builds, and so frees the service for other commands.
        let is_paused = self.is_waiting && pause::paused(scope.cx, scope.service)?.is_some();
        if is_paused {
            (self.phase, self.queue) = (Phase::NotBegun, VecDeque::new());
        }
        let sources = Sources::of(&plan.target.stacks, scope.service);
        while let Some(reference) = self.queue.front() {
            let job = BuildJob {
                scope,
                plan,
                sources: &sources,
                reference,
                earlier_builds: &self.results,
            };
            let result = outcome(self.phase.advance(&job, record))?;
            // Only a build that got as far as running gets a note on untracked files.
            let built =
                sources.get_own(reference).filter(|_| matches!(self.phase, Phase::Running(..)));
            if let Some(note) = built.and_then(|source| untracked::note(scope, source)) {
                log::warn!("{}: {note}", scope.name());
                report.notes.push(note);
            }
            self.phase = Phase::NotBegun;
            self.results.extend(self.queue.pop_front().map(|reference| (reference, result)));
        }
        if self.is_waiting {
            replan(scope, plan, record, applied)?;
        }
        // Veto the images that were skipped or have failed. `Source::Image` blocks their users, and
        // `NotRequested` notes that this run has not even tried them.
        plan.vetoes.add_images(Source::NotRequested, self.in_backoff.clone());
        plan.vetoes.add_images(Source::Image, self.in_backoff.clone());
        for (reference, result) in self.results.clone() {
            if result.as_ref().is_err_and(|problem| problem.cause == Cause::BuildFailed) {
                let users =
                    plan.actions.iter().filter(|it| it.image.declared.as_ref() == Some(&reference));
                report.failed_builds.extend(users.cloned());
            }
            plan.vetoes.add(Source::Image, Extent::Image(reference), result.err());
        }
        Ok(())
    }
}

/// Plans from the start. A build or a hook takes long, so the maintenance window, the consent of
/// the peers (the gate) and the containers may be different by now.
pub fn replan(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &mut LockedRecord<'_>,
    applied: &mut Applied,
) -> Result<(), Problem> {
    let mut target = Target::resolve(scope, record)?;
    if pause::paused(scope.cx, scope.service)?.is_some() {
        target.found_waits.add(Waiter::All, Why::Pause);
    }
    let observation = target.observe(scope, record, &[].into())?;
    prune(scope.cx, scope.service, record, &observation);
    applied.ran_before = Applied::new(&observation, record).ran_before;
    *plan = Plan::draft(scope, target, observation, record);
    plan.ask_gate(scope)
}

/// Blocks the changes whose image has become due for a build since the build step, as when a pull
/// moved a base image. The next run builds it.
pub fn veto_unbuilt(scope: RunScope<'_>, plan: &mut Plan) {
    let due = plan.actions.iter().flat_map(|action| plan.builds_for(scope, action));
    for image in due.cloned().collect::<Vec<String>>() {
        let message = format!("the image {image} is not built yet");
        let problem = Problem::engine(Cause::NotReached, message, "the next run builds it");
        plan.vetoes.add(Source::Image, Extent::Image(image), problem);
    }
}

/// Turns the failure of a build into a result for that image alone. A wait or an interruption
/// concerns the whole run, and is passed on.
fn outcome(step: Resumable<String>) -> Resumable<Result<String, Problem>> {
    match step {
        Err(Halt::Failed(problem)) if problem.trouble != Trouble::Interrupted => Ok(Err(problem)),
        waiting_or_done => waiting_or_done.map(Ok),
    }
}

/// For a preview such as `renew plan`, which builds nothing: blocks the builds that a run would
/// refuse, and returns notes on the untracked files that the builds would lack.
pub fn foresee(scope: RunScope<'_>, plan: &mut Plan) -> Vec<String> {
    let (sources, mut notes) = (Sources::of(&plan.target.stacks, scope.service), Vec::new());
    let due: BTreeSet<String> =
        plan.actions.iter().flat_map(|it| plan.builds_for(scope, it)).cloned().collect();
    for reference in sources.in_order(due.iter()) {
        plan.vetoes.add(
            Source::Image,
            Extent::Image(reference.clone()),
            rivals::refuse(scope, &sources, reference).err(),
        );
        notes.extend(sources.get_own(reference).and_then(|source| untracked::note(scope, source)));
    }
    notes
}
