//! Runs the `pre_start` hooks of a container, such as a migration, so that none is cut off or run
//! twice.
//!
//! Each hook runs in a container of its own. Compose creates that container, but renew starts and
//! watches it. If compose ran the hook, ending compose would kill the hook, and the next compose
//! would repeat it.
//!
//! Nothing is stored. The container of a hook is named after the start that it prepares, and stays
//! until that start has been verified or has failed. So the run after a kill of renew finds the
//! result of the hook.
//!
//! If a version of compose cannot be made to create such a container, it runs the hooks itself, as
//! in an `up` by hand.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Launched, Launcher, PreStart, Version, not_started};
use crate::observe::engine_outage::is_up_since;
use crate::observe::hooks::{is_overdue, still_running};
use crate::report::STEP_LOG;
use crate::verify::{POLL_INTERVAL, Verdict, Verdicts, poll_again};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::compose::Launch;
use renew_clients::docker::engine::{
    Aliases, Container, ContainerId, Engine, EngineError, HOOK, Inspected, NewHook, State,
    has_begun,
};
use renew_clients::wait::Resumable;
use renew_core::decide::answers::Phase;
use renew_stacks::model::views::ServiceView;

/// The suffix for the name of a hook whose failure was reported. Its container stays for
/// `docker logs`.
const FAILED: &str = "-failed";

impl Launcher<'_> {
    /// Runs those hooks of a `container` that have no result yet, one after the other. Returns the
    /// end of the launch, or `None` if the container is to be started now.
    ///
    /// # Errors
    /// When a hook fails, the engine does not answer, or renew is asked to stop.
    pub(super) fn run_pre_start(
        &self,
        container: &Inspected,
        version: &Version<'_>,
        aliases: Aliases,
    ) -> Resumable<Option<Launched>> {
        let service = &version.key.service;
        let all = ServiceView::of(&version.definition).pre_start();
        for (index, declared) in all.iter().enumerate() {
            let name = hook_name(container, version, index);
            let mut found = self.find_hook(&name)?;
            if found.is_none() {
                found = self.unrecorded_failure(&name, version)?;
            }
            // This hook has not run yet. It is started, and a later call finds it by its name.
            let Some(hook) = found else {
                log::info!(target: STEP_LOG, "{}: run pre_start[{index}] of {service} ({name})", self.service.name);
                self.clients.show(Doing::new(Phase::Running, format!("pre_start of {service}")));
                let new = NewHook { name, aliases };
                let Some(id) = self.create_hook(container, version, declared, &new)? else {
                    return Ok(Some(self.leave_to_compose(container, version, &all[index..])?));
                };
                let started = self.start_hook(&id, service);
                started.map_err(|problem| against_change(container, problem))?;
                return Err(poll_again(self.clients, POLL_INTERVAL));
            };
            if hook.has_process() {
                if is_overdue(self.service, hook.created, self.clients.clock.now()) {
                    return Ok(Some(Launched::Later(still_running(&name))));
                }
                return Err(poll_again(self.clients, POLL_INTERVAL));
            }
            if hook.exit_code != 0 {
                let complaint = format!("pre_start[{index}] exited with code {}", hook.exit_code);
                let resolution = format!("fix what `docker logs {name}{FAILED}` shows");
                let problem = not_started(service, &complaint).with_resolution(resolution);
                return Err(against_change(container, problem).into());
            }
        }
        Ok(None)
    }

    /// Finds a hook that runs or has a result. Removes a hook that never started, or that was cut
    /// off when the engine went down, so that it runs again.
    fn find_hook(&self, name: &str) -> Result<Option<Inspected>, Problem> {
        let (engine, now) = (self.clients.engine()?, self.clients.clock.now());
        let Some(hook) = engine.inspect(&ContainerId(name.to_owned()))? else { return Ok(None) };
        if let Some(started) = hook.started_at
            && (hook.has_process() || hook.exit_code == 0 || is_up_since(engine, started, now)?)
        {
            return Ok(Some(hook));
        }
        engine.remove(&hook.id)?;
        Ok(None)
    }

    /// Finds a hook that has failed in a change whose run was killed before it could record the
    /// failure.
    fn unrecorded_failure(
        &self,
        name: &str,
        version: &Version<'_>,
    ) -> Result<Option<Inspected>, Problem> {
        // An attempt is the record's entry for a change. It has not `ended` if its run was killed.
        let cut_off = self.observation.record.attempt(&version.key).filter(|it| !it.ended);
        let Some(began) = cut_off.and_then(|attempt| attempt.began) else { return Ok(None) };
        let failed = self.clients.engine()?.inspect(&ContainerId(format!("{name}{FAILED}")))?;
        Ok(failed.filter(|hook| hook.finished_at > Some(began)))
    }

    /// Has compose create the container of a hook. Up to version 5.5 compose does so in `start`,
    /// and later only in `up`. Both are tried, since a build of compose need not know its version.
    fn create_hook(
        &self,
        container: &Inspected,
        version: &Version<'_>,
        declared: &Value,
        hook: &NewHook,
    ) -> Result<Option<ContainerId>, Problem> {
        for launch in [Launch::Start, Launch::Up] {
            // Compose always complains, since it may not start what it has created.
            let creates = PreStart::Creates(declared, hook.clone());
            let complaint = self.by_compose(container, version, launch, creates)?;
            if let Some(created) =
                self.clients.engine()?.inspect(&ContainerId(hook.name.clone()))?
            {
                return Ok(Some(created.id));
            }
            log::debug!("compose has not created {}: {}", hook.name, complaint.unwrap_or_default());
        }
        Ok(None)
    }

    fn start_hook(&self, id: &ContainerId, service: &str) -> Result<(), Problem> {
        match self.clients.engine()?.start(id) {
            Err(refusal @ EngineError::Refused { .. }) => {
                Err(not_started(service, &format!("its pre_start cannot run: {refusal}")))
            }
            started => Ok(started?),
        }
    }

    /// Lets compose run the `remaining` hooks and start the container.
    fn leave_to_compose(
        &self,
        container: &Inspected,
        version: &Version<'_>,
        remaining: &[Value],
    ) -> Result<Launched, Problem> {
        log::warn!(
            "{}: compose runs the pre_start of {} itself, so a timeout or a kill would cut it off",
            self.service.name,
            version.key.service
        );
        let launched =
            self.start_by_compose(container, version, Launch::Up, PreStart::Runs(remaining));
        launched.map_err(|problem| against_change(container, problem))
    }
}

/// The name of the container of a hook. It stays the same if the `container` is created once more
/// as the same version on the same data, so the hook is not repeated. It changes with each start of
/// the `container`, so the next start runs the hook again.
fn hook_name(container: &Inspected, version: &Version<'_>, index: usize) -> String {
    let Version { key, definition, files, .. } = version;
    let data = container.mounts.iter().filter(|mount| mount.writable);
    let data: BTreeSet<&String> = data.map(|mount| &mount.source).collect();
    let start = json!([definition, files, container.image_id.as_str(), data, container.started_at]);
    format!("{}-{}-pre_start-{index}-{:.8}", key.project, key.service, sha256(&start.to_string()))
}

/// Lists the hooks of a project that have to be hidden from `up`, which from compose 5.6 on would
/// remove them with their work or result. Ended hooks that compose has named itself
/// (`…-pre_start-0`) are not listed, because compose has to remove them to use their names again.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn kept_hooks(engine: &Engine, project: &str) -> Result<Vec<ContainerId>, EngineError> {
    let mut kept = Vec::new();
    for hook in engine.hooks(project)? {
        let name = hook.name.trim_end_matches(FAILED);
        // The names that renew gives have a hash after the index.
        let is_own = name.rsplit_once("-pre_start-").is_some_and(|(_, end)| end.contains('-'));
        if is_own || hook.state == State::Running {
            kept.push(hook.id);
        }
    }
    Ok(kept)
}

/// Blames the failure of a hook on the new version if the `container` has never run, unless the
/// host is at fault.
fn against_change(container: &Inspected, mut problem: Problem) -> Problem {
    if container.started_at.is_none() && problem.cause == Cause::NotStarted {
        problem.cause = Cause::HookFailed;
    }
    problem
}

/// Removes the ended hooks of the compose services that have their verdict, except for the latest
/// failure of a compose service that is bad. If a removal fails, the next change tries again.
pub fn clear_hooks(clients: &Clients<'_>, verdicts: &Verdicts) {
    for project in verdicts.keys().map(|key| &key.project).collect::<BTreeSet<_>>() {
        if let Err(problem) =
            clients.engine().and_then(|engine| Ok(clear(engine, project, verdicts)?))
        {
            log::debug!("cannot remove the hooks of {project}: {problem}");
        }
    }
}

fn clear(engine: &Engine, project: &str, verdicts: &Verdicts) -> Result<(), EngineError> {
    let mut ended = engine.hooks(project)?;
    ended.retain(|it| {
        it.labels.contains_key(HOOK) && matches!(it.state, State::Exited | State::Created)
    });
    let (reported, unreported): (Vec<Container>, Vec<Container>) =
        ended.into_iter().partition(|hook| hook.name.ends_with(FAILED));
    for hook in reported.iter().chain(&unreported) {
        match verdicts.get(&hook.key()) {
            // A later run may still need the result of the hook.
            None | Some(Verdict::Undecided(_)) => {}
            Some(_) if !has_begun(hook) => engine.remove(&hook.id)?,
            // No hook has run since the one whose failure was reported, so that one stays.
            Some(Verdict::Bad(_))
                if !unreported.iter().any(|it| it.key() == hook.key() && has_begun(it)) => {}
            // A new failure is marked as reported, which also frees the name for the next try.
            Some(Verdict::Bad(_))
                if !hook.name.ends_with(FAILED)
                    && engine.inspect(&hook.id)?.is_some_and(|seen| seen.exit_code != 0) =>
            {
                engine.rename(&hook.id, &format!("{}{FAILED}", hook.name))?;
            }
            Some(Verdict::Bad(_) | Verdict::Good | Verdict::Starting) => engine.remove(&hook.id)?,
        }
    }
    Ok(())
}
