//! The process of the helper container, which `reconcile::helper` describes. It syncs one service
//! until it is no longer needed. After any exit the engine starts it again.

use std::ffi::OsString;
use std::time::Duration;

use super::common::signals::Signals;
use super::common::{clients, load, notices};
use super::printing::logging::{self, FinalTable};
use super::printing::output::{EXIT_SETUP, print_text};
use super::sync::{self, SyncArgs};
use crate::daemon;
use renew_base::problem::Problem;
use renew_base::sys::container;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{Config, ConfigFile};
use renew_core::state::runs::last_run::Runner;
use renew_core::state::self_update::helper::SkippedDelays;
use renew_reconcile::{HELPER_FLAG, HelperTask};

const TRIGGER_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// After so many polls without news the helper makes a run anyway, in place of the daemon's schedule.
const TRIGGER_POLLS_MAX: u32 = 30;

/// Acts as the helper and returns its exit code, if `args` (without the program name) are its own.
pub fn serve_if_asked(mut args: impl Iterator<Item = OsString>) -> Option<u8> {
    args.next().filter(|first| first == HELPER_FLAG)?;
    let (file, service) = (ConfigFile::named(args.next()?), args.next()?);
    logging::start(FinalTable::Never);
    daemon::log_events();
    clients::learn_own_container();
    let config = match load::load(Some(&file)) {
        Ok(usable) => usable.config,
        Err(problems) => return Some(print_text("", problems)),
    };
    let (clock, service) = (SystemClock::default(), service.to_string_lossy());
    let clients = clients::clients(&clock, &config, Stop::default());
    let Some(task) = HelperTask::of(&clients, &config, &service) else {
        log::error!("the engine does not answer, or does not know this container as a helper");
        return Some(EXIT_SETUP);
    };
    let helper = Helper {
        file: &file,
        config: &config,
        service: &service,
        task,
        signals: Signals::listen(),
    };
    let left = notices::around_command(|| helper.work()).and_then(|()| {
        log::info!("{service}: the helper is no longer needed");
        helper.task.leave()
    });
    Some(print_text("", Vec::from_iter(left.err())))
}

struct Helper<'a> {
    file: &'a ConfigFile,
    /// The configuration at its start. Each run reads the file again.
    config: &'a Config,
    service: &'a str,
    task: HelperTask<'a>,
    signals: Signals,
}

impl Helper<'_> {
    /// Makes runs until none is needed.
    ///
    /// # Errors
    /// Fails on a signal, and if the engine or the state is not available.
    fn work(&self) -> Result<(), Problem> {
        loop {
            // The run may be the last chance of a rollback, so it takes place even on a full disk.
            if let Err(problem) = self.task.copy_state() {
                log::warn!("{problem}");
            }
            self.run();
            let after_run = self.task.run_triggers()?;
            for _ in 0..TRIGGER_POLLS_MAX {
                if self.signals.stop.is_asked() || container::has_stale_socket() {
                    return Err(Problem::interrupted());
                }
                if !self.task.is_needed()? {
                    return Ok(());
                }
                let has_slept = self.signals.sleep(TRIGGER_POLL_INTERVAL);
                if has_slept && self.task.run_triggers()? != after_run {
                    break;
                }
            }
        }
    }

    fn run(&self) {
        let skipped = self.task.skipped_delays();
        let args = SyncArgs {
            services: vec![self.service.to_owned()],
            wait: true,
            attended: skipped != SkippedDelays::None,
            now: skipped == SkippedDelays::BackOffAndWindows,
            runner: Some(Runner::Daemon),
            ..SyncArgs::default()
        };
        let passed = sync::pass(self.file, &args, &self.signals);
        let answered =
            passed.and_then(|_| self.task.answer(skipped).map_err(|problem| vec![problem]));
        answered.err().into_iter().flatten().for_each(|problem| log::error!("{problem}"));
        notices::catch_up(self.config);
    }
}
