//! The admit step of a run: checks the plan after the pulls and before any container stops, so that
//! a change which is known to fail does not take a working container down.
//!
//! The checks run in the order of `Check::ALL`, for a sync and for a preview such as `renew plan`.
//! A check that finds something either plans again or adds a veto, which is a reason not to take a
//! planned action. If a commit gives `db` a port that is taken, `db` gets a veto and keeps its old
//! container, while an unrelated `web` still changes. This step changes no container.

pub mod blocked;
pub mod denied;
pub mod down;
pub mod handover;
pub mod jobs;
pub mod lease;
mod left_files;
mod missing_images;
mod namespaces;
mod networks;
mod own_stack;
mod paused_dependents;
pub mod pre_script;
pub mod preflight;
pub mod proxy_turn;
pub mod running_hooks;
pub mod search_wait;
pub mod shared_resources;
pub mod succession;
pub mod way_back;
pub mod writers;

use super::applied::Applied;
use super::backoff;
use super::check::Check;
use super::images::pull::{self, Pulling};
use super::images::{builds, skipped_updates};
use super::plan::Plan;
use super::scope::RunScope;
use super::snapshots::snapshot_need;
use super::targets::predecessors;
use crate::preflight::vetoes::{Extent, Source};
use handover::{PredictRun, TakerWait};
use renew_clients::wait::{LockWait, Resumable};
use renew_core::state::Record;
use way_back::{RestorePlan, WayBack};

/// The progress of the step, which is kept while a check waits. Passed checks are not repeated.
#[derive(Default)]
pub struct Admission {
    n_passed: usize,
    lock: LockWait,
    taker: TakerWait,
}

/// What the run does after this step.
pub enum Course {
    /// The run takes the actions that have no veto.
    Ahead,
    /// A check has deferred a change, so a container has to be healed from the current release
    /// instead. An image of that release is missing and has to be pulled first.
    PullAgain(Box<Pulling>),
    /// Data has to be restored from a snapshot first.
    Restore(Box<RestorePlan>),
    /// A rollback or a restore is blocked, so the run needs a plan without it.
    NoWayBack,
}

impl Admission {
    /// Runs the checks that have not passed yet. If one has to wait, the next call resumes with it.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &mut Plan,
        record: &Record,
        applied: &mut Applied,
        notes: &mut Vec<String>,
        predict_run: PredictRun,
    ) -> Resumable<Course> {
        for check in Check::ALL.iter().filter(|it| it.applies_to(scope.kind)).skip(self.n_passed) {
            // The actions that this run has carried out already, such as starts before the pulls.
            let tried = &applied.tried;
            match check {
                // If the peer hosts agreed to a stop before a pull, that answer is too old.
                Check::Gate => plan.ask_gate_again(scope, tried)?,
                Check::Ties => missing_images::hold_tied(scope, plan, record, tried)?,
                // If a moved tag could not be pulled, other changes go ahead on the present image.
                Check::Updates => skipped_updates::go_ahead(scope, plan, record, tried)?,
                Check::Builds => builds::veto_unbuilt(scope, plan),
                Check::Approval => {
                    // Whether a change needs approval may have been left open until the pulls were
                    // over. A new plan then defers the changes that do.
                    if plan.target.question.falls_due() {
                        plan.observe_again(scope, record)?;
                        plan.revise(scope, tried)?;
                    }
                    plan.target.question.close();
                }
                // Changes wait while a one-shot runs on data that needs a snapshot.
                Check::OneShot => snapshot_need::await_job(scope, plan, record, tried)?,
                Check::Jobs => jobs::take_turns(scope, plan, record, tried, &mut self.lock)?,
                // A container that is down and cannot follow git comes back in its old version.
                Check::Down => down::fall_back(scope, plan, record, tried, predict_run)?,
                Check::Lease if scope.service.lease.is_none() => {}
                Check::Lease if scope.is_preview() => {
                    applied.slot = Some(lease::foresee(scope, plan, record)?)
                }
                Check::Lease => lease::take(scope, plan, record, tried, notes)?,
                // A check above may have put a compose service back on its deployed version, whose
                // image may have to be pulled again.
                Check::LostImages if !pull::lacks_released_image(plan) => {}
                Check::LostImages => {
                    if let Some(pulling) = Pulling::select(scope, plan)? {
                        return Ok(Course::PullAgain(pulling));
                    }
                }
                // Wait for a service that is creating a network, volume or container for this one.
                Check::Provider => handover::await_provider(scope, plan, &mut self.lock)?,
                Check::Repository => {
                    preflight::await_repository(scope, &plan.target, &mut self.lock)?
                }
                Check::Preflight => {
                    // Find the containers that are known to fail, given the ports, names and data
                    // that other services give up or take in this pass.
                    let impossible = match scope.is_preview() {
                        true => handover::predict(scope, plan, predict_run)?,
                        false => {
                            handover::negotiate(scope, plan, tried, &mut self.taker, predict_run)?
                        }
                    };
                    plan.vetoes.add_services(Source::Preflight, impossible);
                    let foreseen = |other: &_| succession::foreseen(scope.cx, other, predict_run);
                    writers::veto_waits_for_person(scope, plan, tried, foreseen)?;
                    succession::await_renamed(scope, plan, predict_run);
                    // A failed pull that no action needs any more must not hold back the commit.
                    plan.vetoes.spare_updates(&plan.actions);
                }
                // A compose service that has failed again and again is left alone for a while.
                Check::BackOff => notes.extend(backoff::veto(scope, plan, record, tried)),
                Check::Handover => preflight::line_up_turns(scope, plan, tried),
                Check::OldImages => {
                    // `Extent::LeftOut` stops no further action. This veto supplies the error.
                    let missing = preflight::missing_rollback_image(plan);
                    plan.vetoes.add(Source::OldImage, Extent::LeftOut, missing);
                }
                Check::Networks => networks::veto(scope, plan, tried)?,
                Check::Refusals => preflight::veto_refused(scope, plan, record, tried)?,
                Check::Files => denied::veto(scope, plan),
                // A rollback by hand or a restore of data needs an old release that can be created.
                Check::WayBack => match way_back::check(scope, plan, record, applied, notes)? {
                    WayBack::Blocked => return Ok(Course::NoWayBack),
                    WayBack::Clear(Some(clearing)) => return Ok(Course::Restore(clearing)),
                    WayBack::Clear(None) => {}
                },
                Check::OwnStack => own_stack::admit(scope, plan, record, tried, &mut self.lock)?,
                Check::Script => pre_script::ask(scope, plan, applied)?,
            }
            *self = Admission { n_passed: self.n_passed + 1, ..Admission::default() };
        }
        veto_new_names(scope, plan, record);
        Ok(Course::Ahead)
    }
}

/// Extends a veto on all stops to the new name of each renamed compose service. The container with
/// the old name keeps running under that veto, so both versions would run otherwise.
fn veto_new_names(scope: RunScope<'_>, plan: &mut Plan, record: &Record) {
    let Some((source, problem)) = plan.vetoes.veto_on_stops() else { return };
    let problem = problem.clone();
    for (old, new) in predecessors::renames(scope, &plan.target.stacks, record) {
        if plan.is_running(&old) {
            plan.vetoes.add(source, Extent::ComposeService(new), problem.clone());
        }
    }
}
