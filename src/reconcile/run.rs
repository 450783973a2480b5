//! One run of one service: resolve, observe and plan, pull and look again, move the files, apply,
//! verify, record. Level-triggered: done twice, it does nothing the second time.

mod backoff;
mod blocked;
mod change;
mod deploy;
mod evidence;
mod failure;
mod fallback;
mod handover;
mod neighbours;
mod notes;
pub mod outcome;
pub mod pause;
mod plan_and_pull;
mod preview;
mod probation;
pub mod progress;
mod rollback;
pub mod running_version;
pub mod scripts;
mod soak;
mod unmade;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::config::Service;
use crate::decide::plan::{
    Action, Changes, Desired, ImageFact, ServiceKey, Step, keep_whole, plan, settle, stay_as_one,
};
use crate::problem::{Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::observe::mounts::directories;
use crate::reconcile::observe::{Observation, look};
use crate::reconcile::preflight::exposure::{self, Exposure};
use crate::reconcile::preflight::quorum_gate::QuorumGate;
use crate::reconcile::preflight::unset::{Unset, refuse};
use crate::reconcile::preflight::window;
use crate::reconcile::record::history;
use crate::reconcile::report::{Outcome, ServiceReport};
use crate::reconcile::source::unmoved::Unmoved;
use crate::reconcile::stack::recorded::image_in_force;
use crate::reconcile::stack::secrets::of_service;
use crate::reconcile::stack::upgrade::read_anew;
use crate::reconcile::stack::{Stacks, policy};
use crate::reconcile::takeover;
use crate::reconcile::verify::Verdict;
use crate::secrets;
use crate::state::{Record, ServiceLock, skipped};
use crate::sys::child_record::ChildRecord;
use pause::{paused, sweep};
use progress::Deeds;
use running_version::InForce;
use scripts::Scripts;

pub use preview::foresee;

/// How long the compose of a killed run may take to end after TERM.
const LEFTOVER_PATIENCE: Duration = Duration::from_secs(20);

/// Runs one service of a sync. Nothing of what it knows in secret leaves it.
pub fn run(cx: &Context<'_>, service: &Service) -> ServiceReport {
    let _run = secrets::SecretScope::open();
    secrets::know(of_service(service));
    run_alone(cx, service).without_secrets()
}

fn run_alone(cx: &Context<'_>, service: &Service) -> ServiceReport {
    let name = service.name.as_str();
    match paused(cx, service) {
        Ok(None) => sweep(cx, service),
        Ok(Some(report)) => return report,
        Err(problem) => return ServiceReport::stopped(name, problem),
    }
    let patience = match cx.lineup.has_partner(name) {
        true => handover::PARTNER_PATIENCE,
        false => Duration::ZERO,
    };
    let waits = (cx.clients.clock, &cx.clients.cancel);
    let lock = match cx.state.lock_within(name, patience, waits) {
        Ok(lock) => lock,
        Err(busy) if busy.trouble == Trouble::Busy => {
            let (limit, now) = (service.longest_wait(), cx.clients.clock.now());
            return ServiceReport::stopped(
                name,
                skipped::record(&cx.state, name, busy, limit, now),
            );
        }
        Err(problem) => return ServiceReport::stopped(name, problem),
    };
    skipped::clear(&cx.state, &lock);
    let running = cx.state.running(name);
    if ChildRecord::end_leftover(&running, LEFTOVER_PATIENCE, cx.clients.clock) {
        log::warn!("{name}: ended a child of a run that was killed");
    }
    let began = cx.clients.clock.now();
    let done = Run::begin(cx, service, Some(&lock)).and_then(|run| run.carry_out(&lock));
    let report = done.unwrap_or_else(|problem| ServiceReport::stopped(name, problem));
    let report = report.without_secrets();
    if cx.lineup.is_put_off(name) {
        return report;
    }
    history::write(cx, &lock, &report, began);
    // What was given up is taken before we stop.
    if !cx.lineup.has_called() {
        cx.clients.stop.changed();
    }
    report
}

/// What a run is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// To bring the service in step with git.
    Follow,
    /// To undo what it just did: nobody is asked again, and it is not undone itself.
    Undo,
}

/// A run whose stacks are resolved.
pub struct Run<'a> {
    cx: &'a Context<'a>,
    host: &'a Clients<'a>,
    service: &'a Service,
    lock: Option<&'a ServiceLock>,
    /// What is remembered.
    pub record: Record,
    /// What git declares.
    pub stacks: Stacks,
    /// The same for the planner.
    pub desired: Desired,
    /// Who mounts a directory of renew.
    exposures: Vec<Exposure>,
    /// What is kept up instead by those that wait.
    in_force: Option<InForce>,
    /// Until when all wait: for a window, or for a target that resolves.
    window: Option<String>,
    /// Who is down, and cannot be made as git declares it now.
    unmade: BTreeSet<ServiceKey>,
    purpose: Purpose,
    gate: QuorumGate<'a>,
    /// Why it is not known whether a window is open.
    no_time: Option<Problem>,
}

impl<'a> Run<'a> {
    /// Resolves the stacks of a service. Only with its lock is anything kept of that.
    ///
    /// # Errors
    /// When the engine does not answer, a stack does not resolve, or the record cannot be used.
    pub fn begin(
        cx: &'a Context<'a>,
        service: &'a Service,
        lock: Option<&'a ServiceLock>,
    ) -> Result<Run<'a>, Problem> {
        // Without an engine nothing below is of use: not even compose is asked.
        cx.clients.engine()?;
        let record = cx.state.record(service.name.as_str())?;
        record.keep_secret();
        let record = probation::judge(cx, service, lock, record)?;
        Run::open(cx, service, lock, record, Purpose::Follow)
    }

    fn open(
        cx: &'a Context<'a>,
        service: &'a Service,
        lock: Option<&'a ServiceLock>,
        record: Record,
        purpose: Purpose,
    ) -> Result<Run<'a>, Problem> {
        let stacks = Stacks::resolve(service, &cx.resolver, &cx.state, lock, cx.clients)?;
        let stacks = stacks.with_renamed(&record, cx.clients, cx.git.top())?;
        let (changes, no_time) = match (stacks.to_come(), &stacks.fallen_back) {
            // Nothing is known that was ever in force.
            (Some(_), Some(problem)) if record.projects.is_empty() => return Err(problem.clone()),
            (Some(what), _) => (Changes::Deferred(what.to_owned()), None),
            (None, _) => window::changes(cx.clients, service, &stacks, &record)?,
        };
        let window = match changes {
            Changes::Deferred(ref until) => Some(until.clone()),
            Changes::Allowed | Changes::Observed => None,
        };
        let gate = QuorumGate::new(cx.clients, service, record.local_url_answered.clone());
        let (host, in_force) = (cx.clients, None);
        let mut run = Run {
            cx,
            host,
            service,
            lock,
            record,
            exposures: exposure::exposures(cx, &stacks.list),
            stacks,
            desired: Desired::default(),
            in_force,
            window,
            unmade: BTreeSet::new(),
            purpose,
            gate,
            no_time,
        };
        run.declare(&changes);
        read_anew(&mut run.record, &run.stacks, &run.desired, cx.git.top());
        if purpose == Purpose::Follow {
            cx.claim(service, &run.stacks)?;
            takeover::meet(cx, service, &run.stacks, &run.desired, &mut run.record)?;
        }
        run.keep_up(None)?;
        Ok(run)
    }

    /// What git declares, where changes may be made so far.
    fn declare(&mut self, changes: &Changes) {
        self.desired = self.stacks.desired(self.service, self.cx.git.top(), changes);
        self.desired.directories = directories(self.cx);
        exposure::enter(&self.exposures, &mut self.desired);
    }

    /// Finds out who waits, and what is kept up instead. Before the images are known, all that may
    /// wait do.
    fn keep_up(&mut self, images: Option<&BTreeMap<String, ImageFact>>) -> Result<(), Problem> {
        let now = self.host.clock.now();
        let waits = self.waits(images, now);
        if waits.is_empty() {
            self.in_force = None;
            return Ok(());
        }
        if self.in_force.as_ref().is_some_and(|kept| kept.waits == waits) {
            return Ok(());
        }
        let stacks =
            self.stacks.in_force(&self.record, &waits, |past| image_in_force(self.host, past))?;
        let all = self.window.clone().map_or(Changes::Allowed, Changes::Deferred);
        let top = self.cx.git.top();
        stacks.keep_secret(top, top);
        let desired = stacks.desired(self.service, top, &all);
        let directories = self.desired.directories.clone();
        self.in_force =
            Some(InForce { stacks, desired: Desired { directories, ..desired }, waits });
        Ok(())
    }

    /// Looks at the world. Who is a stranger in a project is asked of all services of the
    /// configuration, but only once there is one.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub fn look(&mut self) -> Result<Observation, Problem> {
        let in_force = self.in_force.as_ref().map(|in_force| &in_force.desired);
        let (stacks, desired) = (&self.stacks, &self.desired);
        let sight = look(self.cx, self.service, stacks, desired, in_force, &self.record)?;
        let strange = sight.containers.iter().any(|container| {
            let known = self.desired.known_services.get(&container.project);
            known.is_some_and(|names| !names.contains(&container.compose_service))
        });
        if strange {
            let others = self.cx.declared_by_others(self.service, self.lock);
            let in_force = self.in_force.as_mut().map(|in_force| &mut in_force.desired);
            for desired in [Some(&mut self.desired), in_force].into_iter().flatten() {
                desired.learn(&others);
            }
        }
        if !self.record.quarantine.is_empty() {
            self.keep_up(Some(&sight.observed.images))?;
        }
        Ok(sight)
    }

    /// What is to be done, as far as the gate lets it pass.
    fn plan(&self, sight: &Observation) -> Result<Vec<Action>, Problem> {
        let memory = self.stacks.memory(&sight.record);
        let mut actions = plan(&self.desired, &memory, &sight.observed);
        if let Some(in_force) = &self.in_force {
            actions = in_force.put_off(actions, &self.desired, &memory, sight);
        }
        if self.purpose == Purpose::Follow {
            self.gate.cx(&mut actions, sight)?;
            stay_as_one(&mut actions, &self.desired);
            if self.in_force.is_none() {
                actions = keep_whole(actions, &self.desired, &memory, &sight.observed);
            }
        }
        if self.purpose == Purpose::Undo {
            // Whoever is to be put back does not wait for the images of others.
            let others = |action: &&mut Action| action.pull && !self.restores(&action.key());
            for other in actions.iter_mut().filter(others) {
                (other.step, other.pull) = (Step::Nothing, false);
            }
        }
        Ok(settle(actions, self.effective().1, &sight.observed))
    }

    /// What is made and recorded: what git declares, or what is in force while changes wait.
    fn effective(&self) -> (&Stacks, &Desired) {
        let declared = (&self.stacks, &self.desired);
        self.in_force.as_ref().map_or(declared, |kept| (&kept.stacks, &kept.desired))
    }

    fn held(&self) -> Result<Unmoved, Problem> {
        self.cx.worktree.held(self.service.name.as_str(), self.stacks.paths())
    }

    /// What is refused because nothing sets a variable. Those that wait are made from what is recorded,
    /// where there are none.
    fn unset(&self, actions: &[Action]) -> Option<Unset> {
        let follows = |action: &&Action| {
            self.in_force.as_ref().is_none_or(|kept| kept.waits.get(&action.key()).is_none())
        };
        let following: Vec<Action> = actions.iter().filter(follows).cloned().collect();
        refuse(&self.stacks, &self.desired, &self.stacks.memory(&self.record), &following)
    }

    fn report(&self) -> ServiceReport {
        let mut report = ServiceReport::new(self.service.name.as_str());
        report.error = self.stacks.fallen_back.clone().or_else(|| self.no_time.clone());
        for (project, names) in self.stacks.unset_variables() {
            report.notes.push(format!("{project}: nothing sets {}", names.join(", ")));
        }
        for name in policy::unknown_names(self.service, |name| self.stacks.declare(name)) {
            report.notes.push(format!("per_service has {name}, which is in no compose file"));
        }
        report
    }

    fn carry_out(mut self, lock: &ServiceLock) -> Result<ServiceReport, Problem> {
        let mut report = self.report();
        report.story = self.story();
        let mut deeds = self.plan_and_pull(&mut report)?;
        let so_far = (&deeds.failed, deeds.tried.as_slice());
        self.keep_up_unmade(&mut deeds.sight, so_far, &mut report)?;
        report.gate = self.gate.said();
        let scripts = Scripts::new(self.cx, self.service, &self.record.commit);
        let done = self.deploy(lock, &scripts, &mut deeds, &mut report);
        report.story.seen = Some(self.seen(&deeds.sight));
        blocked::tell(&mut report.actions, &deeds.blocked);
        // Good without having been tried: a change that an earlier run could not see to its end.
        let finished = deeds.verdicts.values().any(|verdict| *verdict == Verdict::Good);
        if scripts.agreed() || finished || !deeds.tried.is_empty() {
            let result = report.result.unwrap_or(Outcome::Failed);
            report.notes.extend(scripts.after(&self.stacks, &deeds.tried, result));
        }
        report.story.tried = deeds.tried;
        report.story.heard.extend(deeds.heard);
        match done {
            Err(problem) if report.story.tried.is_empty() => Err(problem),
            Err(problem) => {
                Ok(ServiceReport { result: Some(Outcome::Failed), error: Some(problem), ..report })
            }
            Ok(()) => Ok(report),
        }
    }
}
