//! Having compose make containers: how it is asked, out of which model, and whether it did what it
//! was asked. Used by `apply` alone.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use super::{Apply, Work, leftovers};
use crate::decide::plan::{Action, Parent, Reason, Shared, Step, Tie};
use crate::docker::compose::{Existing, Scope, Up};
use crate::docker::engine::{Container, Network, State};
use crate::docker::temporary_name::is_temporary;
use crate::problem::foreign::compose::error_summary;
use crate::problem::foreign::engine::taken_name;
use crate::problem::foreign::hints::diagnose;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::variables;
use crate::reconcile::stack::Stack;
use crate::secrets;
use crate::sys::exec::Exit;
use crate::sys::fs::read_own;

/// How long is waited before compose is asked once more, after it was disturbed.
const AGAIN_AFTER: [Duration; 5] = [
    Duration::ZERO,
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(10),
];

impl Work<'_> {
    /// Who is made in this stack.
    #[must_use]
    pub fn made(&self) -> Vec<&str> {
        let here = |a: &&Action| {
            a.project == self.stack.project() && self.services.contains_key(&a.compose_service)
        };
        let made = self.actions.iter().filter(|action| action.makes()).filter(here);
        made.map(|action| action.compose_service.as_str()).collect()
    }
}

impl Apply<'_> {
    /// What compose is to do about containers that exist. Compose sees by itself which have another
    /// image, and keeps the rest; of definitions and files the plan is the one who knows.
    pub fn existing(&self, work: &Work<'_>, action: &Action) -> Existing {
        let past = self.sight.record.service(&action.key());
        let declared = work.services.get(&action.compose_service);
        let only_image = match (past, declared) {
            (Some(past), Some(declared)) => {
                past.definition_sha256 == declared.definition
                    && past.files == declared.files
                    && past.env_sha256 == declared.env
            }
            _ => true,
        };
        match (action.step, action.reason) {
            // Compose compares well, but each flag is an `up` of its own, and these must share one.
            _ if work.is_made_together(&action.compose_service) => Existing::Replace,
            // Beside containers that run. Of half-made ones nobody knows what they are made from.
            (Step::Start, _) if action.image.running.is_some() => Existing::Keep,
            (_, Reason::Image) if only_image => Existing::Compare,
            _ => Existing::Replace,
        }
    }

    /// One `up`, repeated once when a leftover or another compose was in its way. Returns what it complained
    /// about; whether that matters is for the containers to tell.
    ///
    /// # Errors
    /// When compose cannot be run or did not end in time, and when we are asked to stop.
    pub fn up(
        &self,
        work: &Work<'_>,
        names: &[&str],
        scope: &Scope,
        existing: Existing,
    ) -> Result<String, Problem> {
        let record = self.state.running(self.service.name.as_str());
        let deadline = self.service.timeouts.up + work.stack.model().longest_stop(names);
        let waits = (self.host.clock, &self.host.cancel);
        let _turn = match self.state.lock_project(work.stack.project(), deadline, waits) {
            // What is down is started also where nothing can be written.
            Err(problem) if problem.cause == Cause::Lock => {
                log::warn!("{problem}");
                None
            }
            turn => Some(turn?),
        };
        self.stop_first(work, names);
        for pause in AGAIN_AFTER.iter().map(Some).chain([None]) {
            leftovers::sweep(self.host, work.stack.project())?;
            self.make_room(work, names)?;
            let up = Up { scope, services: names, existing, deadline, record: &record };
            let done = self.compose_up(work, &up)?;
            if done.ok() {
                break;
            }
            // Before any line is left out: a secret may have several.
            let words = error_summary(&secrets::hide(&done.complaint()));
            let taken = taken_name(&words);
            let in_the_way = taken.is_some() || matches!(done.exit, Exit::Signal(_));
            // A name that only compose gives, or a container that went away under its hands: the engine is still
            // at work on what another compose gave up, which may be the one that was asked for all at once.
            let vanished = diagnose(&words).is_some_and(|(reason, _)| reason == Cause::Vanished);
            let passes = vanished || taken.is_some_and(is_temporary);
            match pause {
                Some(pause) if passes || in_the_way && *pause == AGAIN_AFTER[0] => {
                    log::info!("compose was disturbed, trying once more: {words}");
                    self.host.clock.sleep(*pause);
                }
                _ => return Ok(words),
            }
        }
        Ok(String::new())
    }

    /// Stops who lives in the process namespace of another that compose is about to stop: it dies with
    /// it, and a compose that stops both at once gives up when one ends under its hands.
    fn stop_first(&self, work: &Work<'_>, names: &[&str]) {
        let goes_with = |tie: &Tie| match &tie.parent {
            Parent::Service(parent) => {
                tie.shared == Shared::Processes && names.contains(&parent.as_str())
            }
            Parent::Container(_) => false,
        };
        let dies = |name: &&str| {
            work.services.get(*name).is_some_and(|one| one.ties.iter().any(goes_with))
        };
        for name in names.iter().copied().filter(dies) {
            let grace = work.stack.model().longest_stop(&[name]);
            for container in self.sight.of(&work.key(name)).filter(|c| c.state == State::Running) {
                let engine = self.host.engine();
                let stopped = engine.and_then(|engine| Ok(engine.stop(&container.id, grace)?));
                if let Err(problem) = stopped {
                    log::debug!("cannot stop {} beforehand: {problem}", container.name);
                }
            }
        }
    }

    /// Whether compose left undone what it was asked for, by what there is now: its exit code is not
    /// trusted, and the old container that still runs is no success.
    pub fn undone(
        &self,
        work: &Work<'_>,
        action: &Action,
        existing: Existing,
        now: &[&Container],
    ) -> Option<Problem> {
        let name = &action.compose_service;
        let before: BTreeSet<String> = self.sight.ids_of(&action.key());
        let image = action.image.declared.as_ref();
        let wanted = image.and_then(|image| self.sight.observed.images.get(image));
        let wanted = wanted.and_then(|image| image.local_id.as_deref());
        let replicas = work.services.get(name).map_or(1, |declared| declared.replicas as usize);
        let stays = |c: &&Container| match existing {
            Existing::Keep => false,
            Existing::Compare => wanted.is_some_and(|id| c.image_id.0 != id),
            Existing::Replace => before.contains(&c.id.0),
        };
        if now.iter().copied().any(|container| stays(&container)) {
            let message = format!("{name} still has its old container");
            return Some(Problem::engine(
                Cause::NotReplaced,
                message,
                "look at the log of this run",
            ));
        }
        if now.len() < replicas {
            let message = format!("{name} has {} of {replicas} containers", now.len());
            return Some(Problem::engine(
                Cause::NotCreated,
                message,
                "look at the log of this run",
            ));
        }
        now.iter().find_map(|container| outside_a_network(work, name, container))
    }

    /// Writes a model that compose is given in the place of the repository's files. It stays: it is what
    /// the labels of the containers point to.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn keep_model(&self, stack: &Stack, index: usize, model: &Value) -> Result<Scope, Problem> {
        let path = self.state.model(self.service.name.as_str(), index);
        let (model, variables) = variables::for_compose(model);
        let text = model.to_string();
        let same = read_own(&path).is_ok_and(|before| before == text.as_bytes());
        if !same {
            crate::sys::fs::replace(&path, text.as_bytes()).map_err(|cause| {
                Problem::setup(
                    Cause::StateWrite,
                    format!("cannot write {}: {cause}", path.display()),
                    "free space or make the state directory writable; nothing was changed",
                )
            })?;
        }
        let directory = stack.folder(&self.top);
        let directory = if directory.is_dir() { directory } else { self.top.clone() };
        Ok(Scope {
            project: Some(stack.project().to_owned()),
            directory,
            files: vec![path],
            // Naming an empty one keeps compose from reading `.env` a second time.
            env_files: vec![PathBuf::from("/dev/null")],
            variables,
            // Or compose takes whoever is behind one for a service that does not exist.
            profiles: stack.model().profiles(),
            ..Scope::default()
        })
    }
}

/// A network that a container should be in and is not: such a container runs, looks good, and cannot
/// be reached.
fn outside_a_network(work: &Work<'_>, name: &str, container: &Container) -> Option<Problem> {
    let model = work.stack.model();
    let missing = model.networks_of(name).into_iter().find(|network| {
        let is_in = |one: &Network| one.is_called(network);
        !container.networks.iter().any(is_in)
    })?;
    let message = format!("{name} is not in its network {missing}");
    let resolution = format!("look at `docker network inspect {missing}`");
    Some(Problem::engine(Cause::NotConnected, message, resolution))
}
