//! The part of a run before anything that runs is touched: plan, pull what the plan wants, plan again.

use super::{Deeds, Purpose, Run};
use crate::decide::plan::{Action, Changes, Fetch};
use crate::docker::reference::Reference;
use crate::problem::Problem;
use crate::reconcile::apply::networks::changes;
use crate::reconcile::images::prune::{Here, prune};
use crate::reconcile::images::pull::{Limits, pull};
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::obstacles::{before_pull, replanned};
use crate::reconcile::preflight::turns::new_data;
use crate::reconcile::preflight::{Preflight, window};
use crate::reconcile::report::ServiceReport;
use crate::reconcile::stack::declared;

impl Run<'_> {
    /// Plans, pulls what the plan wants, and plans again: a pull that changes nothing is no drift.
    /// What needs no pull does not wait for one.
    ///
    /// # Errors
    /// When we are asked to stop, or the engine does not answer.
    pub(super) fn plan_and_pull(&mut self, report: &mut ServiceReport) -> Result<Deeds, Problem> {
        let mut deeds = Deeds::none(self.look()?);
        report.actions = self.plan(&deeds.sight)?;
        if self.purpose == Purpose::Follow {
            self.let_pass(&deeds.sight, &report.actions)?;
        }
        let unset = self.unset(&report.actions);
        let refused =
            |action: &Action| unset.as_ref().is_some_and(|one| one.refused.contains(&action.key()));
        let wanted = report.actions.iter().filter(|action| action.pull && !refused(action));
        let wanted: Vec<Action> = wanted.cloned().collect();
        let (Some(lock), false) = (self.lock, wanted.is_empty()) else {
            return Ok(deeds);
        };
        let held = self.held()?;
        let record = &deeds.sight.record;
        let mut early =
            before_pull(&report.actions, &self.stacks.depends_on(), &held, self.effective().1);
        // A network that is to be made anew is made with everything on it, after the pull.
        early.retain(|a| a.starts_again() || !changes(&self.desired, record, &a.project));
        early.retain(|action| !refused(action));
        // What somebody else still has changes hands once all is here.
        early.retain(|action| {
            let taker = action.key();
            let declared = declared(&self.effective().0.list, &taker);
            let takes = |one| !new_data(&taker, one, &deeds.sight).is_empty();
            action.starts_again() || !declared.is_some_and(takes)
        });
        let doomed = self.doomed(&deeds.sight, &early)?;
        let stuck = doomed.keys().cloned().collect();
        let delayed = self.delayed(&early, &stuck, &deeds.sight);
        early.retain(|a| !doomed.contains_key(&a.key()) && !delayed.contains_key(&a.key()));
        if !early.is_empty() {
            self.change(lock, early, &held, &mut deeds, report)?;
        }
        let floor_bytes = self.cx.disk_floor_bytes();
        let limits = Limits { stall: self.service.timeouts.pull, floor_bytes };
        let here = Here::look(self.host, self.service);
        let (unasked, mut refused) = self.images_delayed(&wanted, &deeds.sight);
        refused.extend(unasked.clone());
        deeds.unasked = unasked;
        deeds.failed = pull(self.host, &wanted, refused, limits);
        self.has_fetcheded(&wanted, &deeds)?;
        self.ask_again()?;
        deeds.sight = self.look()?;
        here.note(&mut self.record.images, &wanted, &deeds.failed, &deeds.sight);
        prune(self.cx, self.service, &mut self.record, &deeds.sight);
        if let Err(problem) = self.cx.state.store(lock, &self.record) {
            // Whatever is pulled and not written down is nobody's, and stays.
            log::debug!("{problem}");
        }
        let fresh = self.plan(&deeds.sight)?;
        report.actions = replanned(&report.actions, fresh, &deeds.failed, &deeds.tried);
        Ok(deeds)
    }

    /// Takes down what pulls have brought, where that says when the next one may be: git wants one only
    /// every so often, or it did not bring what the registry had said.
    fn has_fetcheded(&mut self, wanted: &[Action], deeds: &Deeds) -> Result<(), Problem> {
        let now = self.host.clock.now();
        for action in wanted {
            let Some(name) = action.image.declared.as_ref() else { continue };
            let Ok(reference) = Reference::parse(name) else { continue };
            if deeds.failed.contains_key(name) {
                continue;
            }
            let Some(here) = self.host.engine()?.image(&reference)? else { continue };
            let meant = deeds.sight.observed.images.get(name).and_then(|fact| fact.meant.clone());
            let withheld = meant.filter(|meant| !here.repo_digests.contains(meant));
            let declared = self.desired.service(&action.key());
            let seldom = declared.is_some_and(|one| matches!(one.policy.fetch, Fetch::Every(_)));
            if withheld.is_some() {
                log::info!("the registry has another image for {name}, and did not give it");
            }
            if seldom || withheld.is_some() {
                self.record.images.record_pull(name, here.id.as_str(), withheld, now);
            } else {
                self.record.images.fetched.remove(name);
            }
        }
        Ok(())
    }

    /// Leaves the turn to another service of the pass, if that one makes what this one needs. Nothing is
    /// done yet.
    ///
    /// # Errors
    /// When it does, or the engine does not answer.
    fn let_pass(&self, sight: &Observation, actions: &[Action]) -> Result<(), Problem> {
        let (name, top) = (self.service.name.as_str(), self.cx.git.top());
        let check = Preflight::new(self.host, self.effective().0, sight, actions, top);
        let Some(other) = check.among(self.cx, name).comes_after()? else { return Ok(()) };
        self.cx.lineup.put_off(name);
        log::debug!("{name} comes after {other}, which makes what it needs");
        // Nobody is told: it has its turn in this very pass.
        Err(Problem::interrupted())
    }

    /// A pull may take long: what the gate and the windows allowed before it may not be any more. What
    /// they did not allow was not pulled for, and waits for the next run.
    fn ask_again(&mut self) -> Result<(), Problem> {
        self.gate.forget_consent();
        if self.window.is_some() {
            return Ok(());
        }
        let (changes, no_time) =
            window::changes(self.host, self.service, &self.stacks, &self.record)?;
        if let Changes::Deferred(until) = &changes {
            self.no_time = no_time;
            self.window = Some(until.clone());
            self.declare(&changes);
            self.keep_up(None)?;
        }
        Ok(())
    }
}
