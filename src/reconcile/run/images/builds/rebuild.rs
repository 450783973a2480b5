//! Builds the image of a recorded release again from its commit, if a prune has removed it.
//!
//! Suppose that `web` has to be recreated from its release, as in a rollback, and no registry has
//! its image. The build step then builds it from the same sources, which git still has, and puts
//! the new image id into the record and the stored releases. The result may differ from the image
//! that ran, so the run says so in a note.

use std::collections::VecDeque;
use std::time::Duration;

use crate::images::build::{Build, OwnBases, built_id, take_build_lock};
use crate::images::tags::private_name;
use crate::observe::images::builds::names_here;
use crate::observe::images::local_image::is_here;
use crate::run::plan::Plan;
use crate::run::scope::{LockedRecord, RunScope};
use crate::takeover::origin::resolve_at;
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::docker::engine::ImageId;
use renew_clients::docker::reference::listed;
use renew_clients::git::Commit;
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::config::value::choice::Whole;
use renew_core::config::value::privilege::Ask;
use renew_core::decide::plan::Action;
use renew_core::state::{BuiltImage, Record, releases};
use renew_stacks::source::target::short;
use renew_stacks::stack::builds::Sources;
use renew_stacks::stack::{Stack, Stacks, declared};

/// The second build of one image.
pub struct Rebuild {
    /// The image that is gone.
    pub lost: BuiltImage,
    reference: String,
    commit: Commit,
    /// Its stack at that commit.
    stacks: Stacks,
    /// The references that remain to be built: the base images that renew builds, and then the lost
    /// image itself.
    queue: VecDeque<String>,
    running: Option<Build>,
    /// The monotonic time at which it was found missing.
    since: Duration,
}

impl Rebuild {
    /// Finds the lost images that a plan needs, and whose sources git still has.
    pub fn select(
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
    ) -> Result<Vec<Rebuild>, Problem> {
        let mut all: Vec<Rebuild> = Vec::new();
        // Only an action that creates containers (`makes`) needs the image. An inner run that heals
        // or rolls back during another build (`is_beside_build`) rebuilds nothing.
        for key in
            plan.actions.iter().filter(|it| it.makes() && !scope.is_beside_build()).map(Action::key)
        {
            // The compose service is planned from its release and not from git. The record knows
            // how its image was built, and neither a registry nor this host has that image.
            if let Some(recorded) = record.service(&key).filter(|_| !plan.target.follows_git(&key))
                && let Some(lost) = record.images.build_of(&recorded.image, &recorded.image_id)
                && let Some((stack, _)) = declared(&plan.target.effective_stacks().list, &key)
                && all.iter().all(|other| other.lost.id != lost.id)
                && record.images.pullable(recorded).is_none()
                && !is_here(scope.cx.clients, &lost.id)?
            {
                // Try the commit of that build first, then the commit of the record.
                let mut commits =
                    [&lost.commit, &record.commit].into_iter().filter(|id| !id.is_empty());
                all.extend(
                    commits
                        .find_map(|id| Rebuild::at(scope, plan, stack, id, &recorded.image, lost)),
                );
            }
        }
        Ok(all)
    }

    /// Prepares the build from a commit, if that has the very sources of the lost image.
    fn at(
        scope: RunScope<'_>,
        plan: &Plan,
        stack: &Stack,
        commit: &str,
        reference: &String,
        lost: &BuiltImage,
    ) -> Option<Rebuild> {
        let (RunScope { cx, service, .. }, Stacks { env, contained, .. }) =
            (scope, &plan.target.stacks);
        let commit = cx.git.commit(commit).ok()??;
        let resolved = resolve_at(cx, service, stack, env, &commit)
            .inspect_err(|problem| log::debug!("{problem}"))
            .ok()?;
        let stacks = Stacks::new(vec![stack.at_other_commit(resolved)], env.clone());
        let sources = Sources::of(&stacks, service);
        sources.get_own(reference).filter(|source| source.recipe.parts == lost.parts)?;
        let queue: VecDeque<String> =
            sources.in_order([reference].into_iter()).into_iter().cloned().collect();
        // If the service is limited by `contained`, the old commit must keep to those limits too.
        let is_allowed = contained.as_ref().is_none_or(|limits| {
            let mut all = queue.iter().filter_map(|it| sources.get_own(it));
            limits.allows(&Ask::All(Whole::Build))
                && all.all(|it| limits.refused(it.stack, &it.key.service).is_empty())
        });
        let (lost, reference, since) =
            (lost.clone(), reference.clone(), cx.clients.clock.monotonic());
        is_allowed.then_some(Rebuild {
            lost,
            reference,
            commit,
            stacks,
            queue,
            running: None,
            since,
        })
    }

    /// Continues the builds, and puts the new image in the place of the lost one. Returns a note of
    /// that for the report.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &mut LockedRecord<'_>,
    ) -> Resumable<String> {
        let (RunScope { cx, service, .. }, sources) =
            (scope, Sources::of(&self.stacks, scope.service));
        while let Some((reference, source)) =
            self.queue.front().and_then(|it| Some((it, sources.get_own(it)?)))
        {
            if cx.clients.cancel.is_set() {
                return Err(Problem::interrupted().into());
            }
            if let Some(build) = &self.running {
                build.poll(cx, service)?;
                self.running = None;
                self.queue.pop_front();
                continue;
            }
            // The builder is a lock, which lets only one build run at a time.
            let Some(builder) = take_build_lock(cx)? else {
                return Err(Halt::keep_waiting(cx.clients.clock, self.since, WaitReason::Build));
            };
            let (name, bases) =
                (name_of(scope, reference), self.bases(scope, plan, &sources, reference));
            record.images.private.insert(name.clone());
            record.store()?;
            let resolver = cx.resolver.of_commit(&self.commit);
            self.running =
                Some(Build::start(cx, service, source, &resolver, &name, &bases, builder)?);
        }
        Ok(self.record_result(scope, record)?)
    }

    /// The base images that this build has to take under another name: those that renew builds too,
    /// by their private names, and those whose tags have moved since, by their old digests.
    fn bases(&self, scope: RunScope<'_>, plan: &Plan, sources: &Sources<'_>, of: &str) -> OwnBases {
        let by_digest = |name: &String| {
            let now =
                plan.observation.observed.images.get(name).map(names_here).unwrap_or_default();
            self.lost
                .bases
                .get(name)
                .filter(|then| then.is_disjoint(&now))?
                .iter()
                .find(|it| it.contains('@'))
                .cloned()
        };
        let all = sources.bases_of(of).into_iter();
        all.filter_map(|(name, own)| {
            Some((name.clone(), own.map(|own| name_of(scope, own)).or_else(|| by_digest(name))?))
        })
        .into_map()
    }

    fn record_result(
        &self,
        scope: RunScope<'_>,
        record: &mut LockedRecord<'_>,
    ) -> Result<String, Problem> {
        let Rebuild { lost, reference, commit, .. } = self;
        let ImageId(id) = built_id(scope.cx.clients, &name_of(scope, reference), reference)?;
        record.images.record_build(reference, BuiltImage { id: id.clone(), ..lost.clone() });
        let names = lost.tags.iter().chain([reference]).filter_map(|name| listed(name));
        record.images.pulled.entry(id.clone()).or_default().extend(names);
        record.replace_image(&lost.id, &id);
        record.store()?;
        releases::replace_image(&scope.cx.state, record.lock, &lost.id, &id)?;
        Ok(format!(
            "the old image of {reference} was gone, so it was rebuilt from commit {}; it may differ from the one that ran",
            short(&commit.id)
        ))
    }
}

/// The private name for a rebuild. It differs from the usual private name, which may be holding the
/// image of git's newer version.
fn name_of(scope: RunScope<'_>, reference: &str) -> String {
    private_name(scope.cx, scope.service, &format!("{reference} again"))
}
