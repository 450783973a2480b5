//! Decides when to reload the configuration file, loads it and logs its errors.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::config_watch::{FileState, FileWatch};
use renew_base::problem::Problem;
use renew_base::sys::time::clock::Clock;
use renew_core::config::{Config, Loaded};

/// Interval between two checks of the file.
const POLL_EVERY: Duration = Duration::from_secs(2);
/// The shortest interval, used while the file is being written.
const POLL_SOON: Duration = Duration::from_millis(250);
/// Interval at which a rejected file is retried although its content is unchanged.
const RETRY_EVERY: Duration = Duration::from_secs(30);

/// Loads the configuration file as it is now.
pub type LoadConfig<'a> = dyn Fn() -> Result<Loaded, Vec<Problem>> + 'a;

/// The daemon's view of the configuration file.
pub struct Reloader<'a> {
    /// The path of the file.
    pub path: &'a Path,
    /// The time since which the file has been missing or broken.
    pub rejected_since: Option<DateTime<Utc>>,
    load: &'a LoadConfig<'a>,
    clock: Arc<dyn Clock>,
    watch: FileWatch,
    being_written: bool,
    /// The time of the last check, on the monotonic clock.
    polled_at: Duration,
    /// The errors of the last failed load.
    pub problems: Vec<Problem>,
    /// The time of the last failed load or retry, on the monotonic clock.
    tried_at: Duration,
}

/// The step that is due after a check of the file.
pub enum ConfigStep {
    /// Nothing.
    Wait,
    /// Load the file, because it has changed.
    Reload,
    /// Load a rejected file again. The cause may lie outside its content: permissions, a bad disk.
    Retry,
}

impl<'a> Reloader<'a> {
    /// Starts from the present content of the file.
    pub fn new(
        path: &'a Path,
        load: &'a LoadConfig<'a>,
        clock: Arc<dyn Clock>,
        rejected_since: Option<DateTime<Utc>>,
    ) -> Reloader<'a> {
        Reloader {
            path,
            rejected_since,
            load,
            clock,
            watch: FileWatch::begin(path),
            being_written: false,
            polled_at: Duration::ZERO,
            problems: Vec::new(),
            tried_at: Duration::ZERO,
        }
    }

    /// The time until the next check.
    pub fn poll_interval(&self) -> Duration {
        if self.being_written { POLL_SOON } else { POLL_EVERY }
    }

    /// Checks the file, unless it was checked a moment ago.
    pub fn poll(&mut self) -> ConfigStep {
        let now = self.clock.monotonic();
        if now < self.polled_at + POLL_SOON {
            return ConfigStep::Wait;
        }
        let state = self.watch.poll(self.clock.now());
        self.polled_at = now;
        self.being_written = state == FileState::BeingWritten;
        let retry_due = self.rejected_since.is_some() && now >= self.tried_at + RETRY_EVERY;
        match state {
            FileState::Same if retry_due => ConfigStep::Retry,
            FileState::Same | FileState::BeingWritten => ConfigStep::Wait,
            FileState::Changed => ConfigStep::Reload,
            FileState::Gone => {
                log::warn!("{} is gone: going on with its last content", self.path.display());
                self.rejected_since.get_or_insert(self.clock.now());
                ConfigStep::Wait
            }
        }
    }

    /// Loads the file.
    ///
    /// # Errors
    /// The errors of the file, which are also logged.
    pub fn load(&mut self) -> Result<Loaded, Vec<Problem>> {
        // A write after this point counts as another change.
        self.watch = FileWatch::begin(self.path);
        (self.load)().inspect_err(|problems| self.reject(problems))
    }

    /// Loads a rejected file again. Errors are logged only if they differ from the last ones.
    pub fn retry(&mut self) -> Option<Loaded> {
        self.tried_at = self.polled_at;
        let result = (self.load)();
        if let Err(problems) = &result
            && *problems != self.problems
        {
            self.reject(problems);
        }
        result.ok()
    }

    fn reject(&mut self, problems: &[Problem]) {
        for problem in problems {
            log::error!("{problem}");
        }
        log::error!("{} does not load: going on with the last one that did", self.path.display());
        self.problems = problems.to_vec();
        self.tried_at = self.clock.monotonic();
        self.rejected_since.get_or_insert(self.clock.now());
    }
}

/// Returns `config` with the state directory and the socket of `current`: only a restart moves
/// them.
pub fn keep_fixed_paths(mut config: Config, current: &Config) -> Config {
    for (key, new, old) in [
        ("state_dir", &mut config.state_dir, &current.state_dir),
        ("control.socket", &mut config.control_socket, &current.control_socket),
    ] {
        if new != old {
            let (to, at) = (new.display(), old.display());
            log::warn!("{key} is {to} now: that needs a restart, until then it stays {at}");
            new.clone_from(old);
        }
    }
    config.state_place.clone_from(&current.state_place);
    config
}
