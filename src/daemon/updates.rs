//! Self-update in the daemon: a component that polls, watches the trial, and asks the main thread
//! for a restart. No run waits for it.

use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::Duration;

use super::requests::Message;
use super::shutdown::Succession;
use super::supervisor::Supervisor;
use super::view::SharedStatus;
use crate::control;
use crate::update::process::{Package, is_supervised, own_version};
use crate::update::trial::{self, TrialEvidence};
use crate::update::{Updater, poller, start};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::real;
use renew_base::sys::exec::Cancel;
use renew_base::sys::process::child_record::ChildRecord;
use renew_base::sys::threads::stoppable_wait::{StoppableWait, Woken};
use renew_base::sys::time::clock::Clock;
use renew_core::config::Config;
use renew_core::state::StoredKey::Known;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::{Slots, TRIAL_MAX, TRIAL_MIN, Trial};

/// The time between two polls of `slots.json`, which commands and pushes change too.
const POLL_EVERY: Duration = Duration::from_secs(2);
/// The time between two attempts at a missing proof, or at a lease that is not given back.
const REPEAT_EVERY: Duration = Duration::from_secs(60);

/// The part of a daemon that updates it.
#[derive(Clone)]
pub struct Updates {
    shared: Arc<SharedStatus>,
    clock: Arc<dyn Clock>,
    sender: SyncSender<Message>,
    cancel: Cancel,
    /// The slots as the launcher left them.
    at_start: Slots,
}

/// The progress of the component. Times are on the monotonic clock, which starts with the process.
#[derive(Default)]
struct Progress {
    seen: Option<Slots>,
    poll_at: Duration,
    judge_at: Duration,
}

impl Updates {
    /// Reads the slots. Starts nothing.
    pub fn new(
        shared: &Arc<SharedStatus>,
        clock: &Arc<dyn Clock>,
        sender: &SyncSender<Message>,
    ) -> Updates {
        let at_start = SlotDir::at(&shared.config().state_dir).load().unwrap_or_default();
        let (shared, clock, sender) = (Arc::clone(shared), Arc::clone(clock), sender.clone());
        Updates { shared, clock, sender, cancel: Cancel::default(), at_start }
    }

    /// Runs the component if self-update is configured, or ever was.
    pub fn follow(&self, supervisor: &mut Supervisor, config: &Config) {
        let settings = &config.self_update;
        let is_needed =
            settings.enabled || settings.source.is_some() || self.at_start != Slots::default();
        supervisor.ensure("self-update", is_needed.then(String::new), || {
            let updates = self.clone();
            Box::new(move |ending: &StoppableWait, ready: &dyn Fn()| {
                ready();
                updates.watch(ending)
            })
        });
    }

    /// Ends a build in progress, and books a clean stop.
    pub fn finish(&self, supervisor: Supervisor) {
        self.cancel.set();
        drop(supervisor);
        let dir = SlotDir::at(&self.shared.config().state_dir);
        if trial::own(&self.at_start).is_some()
            && let Err(problem) = trial::refund(&dir, self.spent())
        {
            log::warn!("this stop counts as a failed start of the trial: {problem}");
        }
    }

    fn watch(&self, ending: &StoppableWait) -> Result<(), Problem> {
        let mut progress = Progress::default();
        loop {
            let config = self.shared.config();
            self.check(&Updater::new(&config, self.clock.as_ref(), &self.cancel), &mut progress)?;
            if !matches!(ending.wait(None, Some(POLL_EVERY)), Ok(Woken::Time)) {
                return Ok(());
            }
        }
    }

    fn check(&self, updater: &Updater<'_>, progress: &mut Progress) -> Result<(), Problem> {
        let (slots, now) = (updater.dir.load()?, self.clock.monotonic());
        if let Some(trial) = trial::own(&slots)
            && (now >= progress.judge_at || self.spent() >= TRIAL_MAX)
        {
            (progress.judge_at, progress.poll_at) = (now + REPEAT_EVERY, now);
            self.judge(updater, trial)?;
        }
        let has_changed = progress.seen.as_ref() != Some(&slots);
        if has_changed || now >= progress.poll_at || poller::is_due(updater, &slots) {
            progress.poll_at = now + REPEAT_EVERY;
            if let Some(succession) = self.find_succession(updater, &slots) {
                self.send(Message::MakeRoom(succession));
            } else if slots.restore.is_some() {
                // The trial ran in syncs beside this daemon, whose next start may be far away.
                start::finish_return(&updater.dir)?;
            } else if let Some(trial) = &slots.trial {
                log::debug!(
                    "the daemon does not restart for the trial of {}",
                    trial.binary.version
                );
            }
            match poller::poll(updater) {
                Err(problem) if problem.cause == Cause::Busy => return Ok(()),
                // The journal of the lease shows this in the status.
                Err(problem) if problem.cause == Cause::LeaseUnreachable => {}
                other => other?,
            }
            progress.seen = Some(slots);
        }
        Ok(())
    }

    /// Judges the trial, and asks for the runs that its proof still needs: a schedule may not fire
    /// within the hour.
    fn judge(&self, updater: &Updater<'_>, trial: &Trial) -> Result<(), Problem> {
        let (live, mut evidence) = (self.shared.live(), TrialEvidence::default());
        let mut wanted = Vec::new();
        for service in live.services {
            let error = service.last.as_ref().and_then(|last| last.error.as_ref());
            let cause = error.map(|error| Cause::from_key(&error.problem.reason));
            if let Some(Known(result)) = service.last.map(|last| last.result) {
                evidence.add_run(&service.name, result, cause);
            }
            if service.running.is_none() && !evidence.is_good(trial, &service.name) {
                wanted.push(service.name);
            }
        }
        self.send(Message::Wanted(wanted));
        evidence.fault = if live.config.rejected_since.is_some() {
            Some("it does not load the configuration".to_owned())
        } else if self.clock.monotonic() < TRIAL_MIN {
            Some("it has not run for a minute".to_owned())
        } else {
            let answer = control::healthy_version(&updater.config.control_socket);
            let is_healthy = answer == Some(trial.binary.version.to_string());
            (!is_healthy).then(|| "/health does not answer with its version".to_owned())
        };
        trial::judge_daemon(updater, trial, &evidence, self.spent())
    }

    fn find_succession(&self, updater: &Updater<'_>, slots: &Slots) -> Option<Succession> {
        let is_withdrawn = Package::launcher().is_some()
            && trial::own(slots).is_none()
            && !slots.kept().any(|kept| kept.version == own_version());
        // The launcher has passed over the trial in `at_start`, and would do so again.
        let is_awaited = slots.trial != self.at_start.trial
            && slots.trial.as_ref().is_some_and(|trial| {
                trial.config == real(&updater.config.path)
                    && !trial.process.as_ref().is_some_and(ChildRecord::is_alive)
            });
        if (is_withdrawn || is_awaited) && is_supervised(updater.config, &updater.exec) {
            return Some(Succession::Exit);
        }
        // The state leaves the working tree only at a start, and not at that of a trial.
        let may_move_state = trial::own(&self.at_start).is_some()
            && slots.trial.is_none()
            && (updater.config.state_place.as_ref())
                .is_some_and(|place| place.has_folder_in_tree() && place.may_go_outside());
        (is_withdrawn || may_move_state).then_some(Succession::Relaunch)
    }

    /// The age of the trial: the time of earlier starts, and of this one.
    fn spent(&self) -> Duration {
        let before = self.at_start.trial.as_ref().map_or(0, |trial| trial.spent_s);
        Duration::from_secs(before).saturating_add(self.clock.monotonic())
    }

    fn send(&self, message: Message) {
        // Sending fails only if the daemon has stopped already.
        let _ = self.sender.send(message);
    }
}
