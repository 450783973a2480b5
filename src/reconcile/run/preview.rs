//! The part of a run that says what it would do, for `renew plan`. Changes nothing.

use super::pause::paused;
use super::scripts::Scripts;
use super::{Deeds, Run, blocked};
use crate::config::Service;
use crate::decide::plan::{Action, Step, Waits};
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::reconcile::handover::exchange::Outlook;
use crate::reconcile::images::disk_space::lacking;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::accepted::refuses;
use crate::reconcile::preflight::quorum_gate::stops;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::source::worktree::Moving;
use crate::reconcile::stack::secrets::of_service;
use crate::reconcile::stack::{Stacks, policy};
use crate::secrets;

/// Says what [`run`](super::run) would do, and which images it would fetch. Changes nothing.
pub fn foresee(cx: &Context<'_>, service: &Service) -> (ServiceReport, Vec<String>) {
    let _run = secrets::SecretScope::open();
    secrets::know(of_service(service));
    let foretold = || match paused(cx, service)? {
        Some(report) => Ok(report),
        None => Run::begin(cx, service, None)?.foretell(),
    };
    let name = service.name.as_str();
    let report = foretold().unwrap_or_else(|problem| ServiceReport::stopped(name, problem));
    let pulled = report.pulled().collect();
    (ServiceReport { result: None, ..report }.without_secrets(), pulled)
}

/// What [`run`](super::run) would do if all other services gave way.
pub fn outlook(cx: &Context<'_>, service: &Service) -> Outlook {
    let foretold = || {
        if let Some(report) = paused(cx, service)? {
            return Ok(Outlook { actions: report.actions, ..Outlook::default() });
        }
        let mut run = Run::begin(cx, service, None)?;
        let report = run.foretell()?;
        Ok::<Outlook, Problem>(Outlook { actions: report.actions, made: run.into_kept_up().list })
    };
    foretold().unwrap_or_else(|problem| {
        log::debug!("{}: {problem}", service.name.as_str());
        Outlook::default()
    })
}

impl Run<'_> {
    fn into_kept_up(self) -> Stacks {
        self.in_force.map_or(self.stacks, |kept| kept.stacks)
    }

    /// What a plan says of a service.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub(super) fn foretell(&mut self) -> Result<ServiceReport, Problem> {
        let mut sight = self.look()?;
        let mut report = self.report();
        report.actions = self.plan(&sight)?;
        let (unasked, refused) = self.images_delayed(&report.actions, &sight);
        let (supposes, floor_bytes) = (self.cx.supposes.get(), self.cx.disk_floor_bytes());
        let mut failed = lacking(self.host, &report.actions, floor_bytes, !supposes);
        failed.extend(refused.into_iter().chain(unasked.clone()));
        self.keep_up_unmade(&mut sight, (&failed, &[]), &mut report)?;
        report.gate = self.gate.said();
        report.actions.retain(|one| supposes || self.cx.siblings.is_first_to_remove(one));
        let unset = self.unset(&report.actions);
        let mut doomed = self.doomed_beside_others(&sight, &report.actions)?;
        let stuck = self.stuck(&report.actions, &failed, &doomed, unset.as_ref());
        let mut delayed = self.delayed(&report.actions, &stuck, &sight);
        // What is pulled may be another image by then.
        for pulled in report.actions.iter().filter(|action| action.pull) {
            delayed.remove(&pulled.key());
        }
        let turns = self.turns(&sight, &report.actions);
        delayed.extend(self.keepers(&turns));
        doomed.extend(self.unready(&turns, &stuck, &delayed));
        self.note_delays(&unasked, &delayed, &mut report.notes);
        let lost = || failed.values().chain(doomed.values()).next().cloned();
        let unset_first = || unset.as_ref().map(|unset| unset.problem.clone());
        report.error = report.error.or_else(unset_first).or_else(lost);
        let moving = self.would_move(&report, &sight);
        let held = match moving {
            Moving::AllBut(_) => Unmoved::default(),
            Moving::Nothing => self.held()?,
        };
        report.error = report.error.or_else(|| delayed.values().next().cloned());
        let deeds = Deeds { failed, doomed, delayed, ..Deeds::none(sight) };
        let obstacles = self.obstacles(&deeds, &held, unset.as_ref());
        let sight = &deeds.sight;
        let unmade = self.blocked(&report.actions, &[], &obstacles, sight);
        blocked::tell(&mut report.actions, &unmade);
        if report.actions.iter().any(|action| stops(action, sight)) {
            let scripts = Scripts::new(self.cx, self.service, &self.record.commit);
            report.error = report.error.or_else(|| scripts.unusable());
        }
        let all: Vec<&Action> = report.actions.iter().collect();
        report.error = report.error.or_else(|| self.asks_too_much(&all));
        let replaced = report.actions.iter().filter(|action| action.step == Step::Recreate);
        if !supposes {
            self.cx.foresee(replaced.flat_map(|action| sight.ids_of(&action.key())));
        }
        let seen = self.seen(sight);
        report
            .notes
            .extend(seen.exposures.iter().map(|warning| format!("exposes_repository: {warning}")));
        report.notes.extend(seen.inactive.into_iter().map(|key| {
            let name = key.service;
            format!("{name} runs and is not active: no profile of it is on; it is left alone")
        }));
        report
            .notes
            .extend(self.cx.worktree.shared_paths(self.service.name.as_str(), self.stacks.paths()));
        let used = self.stacks.used_paths(self.cx.git.top());
        report.notes.extend(self.cx.worktree.foresee_files(self.service, &used, &moving));
        Ok(report)
    }

    /// The files that a sync would move: none when something of the service is wrong or refused.
    fn would_move(&self, report: &ServiceReport, sight: &Observation) -> Moving {
        let none = Waits::default();
        let waits = self.in_force.as_ref().map_or(&none, |kept| &kept.waits);
        let refused = refuses(&report.actions, &self.stacks, &self.desired, sight);
        match report.error.is_none() && !refused {
            true => policy::moving(&self.desired, waits),
            false => Moving::Nothing,
        }
    }
}
