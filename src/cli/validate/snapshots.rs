//! Finds the settings that clash with `snapshot`, and entries that name nothing. Runs compose on the
//! files in the working tree, and only for services that have that field.

use std::path::Path;

use crate::cli::common::clients::clients;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::value::ValueError;
use renew_core::config::{Config, Diagnostic, Loaded, PlaceKind, Service};
use renew_core::decide::snapshots::Method;
use renew_reconcile::unmounted_entries;

/// Returns the warnings about snapshots. The file loads all the same, since a run
/// blocks only the changes concerned.
pub fn check(loaded: &Loaded, file: &Path) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for place in loaded.places.iter().filter(|place| place.subject == PlaceKind::Snapshot) {
        let service = loaded.config.services.get(place.service);
        let Some(service) = service else { continue };
        let about = |message: &str, hint: &str, cause| {
            Diagnostic::of_place(file, place, ValueError::new(message, hint))
                .about(service.name.as_str())
                .because(cause)
        };
        if service.wants_all_data_copied(Method::Stopped)
            && !service.snapshots_all_data(Method::Stopped)
        {
            let why = if service.has_peers() { "peers or a lease" } else { "start_first" };
            let message = format!("true does nothing in a service with {why}");
            warnings.push(about(&message, "list the data that is to be copied", &Cause::NoEffect));
        }
        if service.snapshot.data.is_empty() {
            continue;
        }
        if service.has_peers() {
            let hint = "one member of a replicated database must not go back in time; name only data that is this host's alone";
            warnings.push(about("the service has peers", hint, &Cause::SnapshotWithPeers));
        }
        for problem in unmounted(&loaded.config, service) {
            warnings.push(about(&problem.message, &problem.resolution, &Cause::SnapshotImpossible));
        }
    }
    warnings
}

/// Passes over a stack that does not resolve here or lacks some variables, since `renew plan` tells.
fn unmounted(config: &Config, service: &Service) -> Vec<Problem> {
    if !service.env_command.is_empty() || !service.decrypt_command.is_empty() {
        return Vec::new();
    }
    let clock = SystemClock::default();
    unmounted_entries(&clients(&clock, config, Stop::default()), config, service)
        .unwrap_or_default()
}
