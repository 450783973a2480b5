//! Runs one `docker compose build` in the background, for an image that renew builds. The run
//! polls it, and can heal containers meanwhile.
//!
//! The image gets a private name (`renew-build:…`). No public name and no container changes here,
//! so a failed build leaves everything as it was. A lock allows one build at a time for each state
//! directory.

use std::time::Duration;

use chrono::{DateTime, Utc};

pub use super::build_model::OwnBases;
use super::build_model::{Workspace, root_in, unwritable};
use super::disk_space::check_floor;
use crate::context::Context;
use crate::observe::images::local_image::local_id;
use crate::report::PROGRESS_LOG;
use renew_base::problem::foreign::build::{last_container, last_lines};
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::{self, hide_in_output};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::disk::temp::{TempDir, sweep_dead};
use renew_base::sys::exec::ExecError;
use renew_base::sys::exec::background::Background;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::text::sanitize::uncoloured;
use renew_clients::connections::Clients;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{ContainerId, ImageId};
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::config::Service;
use renew_core::decide::answers::Phase;
use renew_core::state::runs::running_build::BuildNotice;
use renew_stacks::resolve::Resolver;
use renew_stacks::stack::builds::Source;
use renew_stacks::stack::credentials;

/// The time that the build of a killed run gets to end after TERM.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// A running build. Dropping it ends compose, removes the sources and frees the build lock, in this
/// order.
pub struct Build {
    compose: Background,
    folder: TempDir,
    _notice: BuildNotice,
    _build_lock: Lock,
    compose_service: String,
    began: Duration,
    began_at: DateTime<Utc>,
}

/// Takes the build lock, or returns `None` if another build has it. Ends a build that a killed run
/// has left running.
///
/// # Errors
/// Fails if the state directory cannot be written.
pub fn take_build_lock(cx: &Context<'_>) -> Result<Option<Lock>, Problem> {
    let Some(lock) = cx.state.lock_builder()? else { return Ok(None) };
    if ChildRecord::end_leftover(&cx.state.running_build(), LEFTOVER_TIMEOUT, cx.clients.clock) {
        log::warn!("stopped a build that a killed run had left behind");
    }
    // The build of a killed run may have written into its folder again, after this sync had removed
    // the folder.
    let temp = cx.state.temp();
    sweep_dead(Files::OWN, &temp).map_err(|cause| unwritable(&temp, &cause))?;
    Ok(Some(lock))
}

impl Build {
    /// Begins to build an image under a private name. Base images that renew has built are used by
    /// their private names too.
    ///
    /// # Errors
    /// Fails if the disk is low, or the sources cannot be written.
    pub fn start(
        cx: &Context<'_>,
        service: &Service,
        source: &Source<'_>,
        resolver: &Resolver<'_>,
        private_name: &str,
        bases: &OwnBases,
        build_lock: Lock,
    ) -> Result<Build, Problem> {
        let (name, temp, clock) = (&source.key.service, cx.state.temp(), cx.clients.clock);
        check_floor(cx, name)?;
        secrets::know(credentials::of_host(cx.config));
        log::info!("{}: building {name}", service.name);
        let (began, began_at) = (clock.monotonic(), clock.now());
        let folder = TempDir::create_in(&temp).map_err(|cause| unwritable(&temp, &cause))?;
        let scope = Workspace { service, resolver, source, bases, folder: folder.path() }
            .prepare(private_name)?;
        let mut job =
            cx.clients.compose()?.build(&scope, name, folder.path(), service.timeouts.build);
        job.record = Some(cx.state.running_build());
        let compose = Background::start(job).map_err(|cause| {
            let message = format!("cannot attend the build of {name}: {cause}");
            Problem::setup(Cause::Threads, message, "see the limits of renew's unit")
        })?;
        cx.clients.show(Doing::new(Phase::Building, name));
        let notice = BuildNotice::post(&cx.state, service.name.as_str(), name, began_at);
        Ok(Build {
            compose,
            folder,
            _notice: notice,
            _build_lock: build_lock,
            compose_service: name.clone(),
            began,
            began_at,
        })
    }

    /// Shows the progress, and waits for the end.
    ///
    /// # Errors
    /// `build_failed`, with the last lines of the output.
    pub fn poll(&self, cx: &Context<'_>, service: &Service) -> Resumable<()> {
        let (name, clock, result) = (&self.compose_service, cx.clients.clock, self.compose.poll());
        for line in self.for_people(cx, &self.compose.take_lines()).lines() {
            if !line.trim().is_empty() {
                log::info!(target: PROGRESS_LOG, "{name} | {}", line.replace('\r', " "));
            }
        }
        let by_hand = format!("`renew compose {} -- build {name}`", service.name);
        // Only a failed build gets past this match. One that was killed is not reported as
        // `build_failed`.
        let (what, output, resolution) = match result {
            None => return Err(Halt::keep_waiting(clock, self.began, WaitReason::Build)),
            Some(Ok(done)) if done.ok() => {
                let seconds = (clock.monotonic() - self.began).as_secs_f64();
                log::info!("{}: built {name} in {seconds:.1} s", service.name);
                return Ok(());
            }
            Some(Ok(done)) if done.exit.is_kill() => {
                return Err(Problem::killed(&format!("the build of {name}"), done.exit).into());
            }
            Some(Ok(done)) => {
                let resolution = format!(
                    "push a fix; in a fresh clone, without untracked files, `docker compose build {name}` shows all"
                );
                ("failed".to_owned(), done.complaint(), resolution)
            }
            Some(Err(ExecError::Deadline(_, limit, output))) => {
                let what = format!("did not end within {} s", limit.as_secs());
                (what, output, "raise timeouts.build, or push a fix".to_owned())
            }
            Some(Err(error)) => {
                (format!("failed: {error}"), String::new(), format!("try {by_hand}"))
            }
        };
        self.remove_failed_step(cx, &output);
        let mut lines = last_lines(&self.for_people(cx, &output));
        lines.insert(0, format!("the build of {name} {what}"));
        Err(Problem::engine(Cause::BuildFailed, lines.join("\n"), resolution).into())
    }

    /// Output without secrets, and with the paths of the working tree.
    fn for_people(&self, cx: &Context<'_>, output: &str) -> String {
        let root = root_in(self.folder.path());
        hide_in_output(&uncoloured(output))
            .replace(&*root.to_string_lossy(), &cx.git.top().to_string_lossy())
    }

    /// Removes the container that the classic builder leaves behind after a failed step. Its id
    /// comes from the output, where a step can print any id. So the container is removed only if it
    /// is as new as this build and belongs to no stack.
    fn remove_failed_step(&self, cx: &Context<'_>, output: &str) {
        let (Some(id), Ok(engine)) = (last_container(output), cx.clients.engine()) else { return };
        if let Ok(Some(step)) = engine.inspect(&ContainerId(id.to_owned()))
            && step.created >= Some(self.began_at)
            && !step.labels.contains_key("com.docker.compose.config-hash")
            && let Err(error) = engine.remove(&step.id)
        {
            log::debug!("cannot remove the container of a failed build: {error}");
        }
    }
}

/// The id of the image that the build of a compose service has left under its private name.
pub fn built_id(
    clients: &Clients<'_>,
    private_name: &str,
    compose_service: &str,
) -> Result<ImageId, Problem> {
    local_id(clients, private_name)?.ok_or_else(|| {
        let message = format!("the build of {compose_service} left no image in the engine");
        Problem::engine(Cause::BuildFailed, message, "the next run builds it again")
    })
}
