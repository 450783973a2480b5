//! Keeps the jobs of a release while git has its `x-renew` misspelt or misplaced. The other settings of
//! the release hold then too, and nobody meant to end a backup.

use renew_base::sys::env::hostname;
use renew_core::config::stack_settings::jobs_on;
use renew_core::decide::effective_version::{Unusable, WaitList, Waiter, Why};
use renew_core::decide::plan::Desired;
use renew_core::state::Record;

/// Defers the removal of each job that the settings in effect still list.
pub fn keep_listed(desired: &Desired, record: &Record, waits: &mut WaitList) {
    for (key, _) in record.jobs().filter(|(key, _)| desired.service(key).is_none()) {
        let is_declared =
            desired.known_services.get(&key.project).is_some_and(|it| it.contains(&key.service));
        let mut blocks = record.settings.latest.iter();
        if is_declared && blocks.any(|it| jobs_on(&it.settings, &hostname()).contains(&key.service))
        {
            waits.add(Waiter::ComposeService(key), Why::Unusable(Unusable::Settings));
        }
    }
}
