//! Finds the settings that clash with `snapshot`.

use std::path::Path;

use crate::config::value::ValueError;
use crate::config::{Diagnostic, Loaded, PlaceKind};
use crate::problem::Cause;

/// Returns the errors and the warnings about snapshots. The file loads all the same, since a run
/// blocks only the changes concerned.
pub fn check(loaded: &Loaded, file: &Path) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
    let (mut errors, mut warnings) = (Vec::new(), Vec::new());
    for place in loaded.places.iter().filter(|place| place.subject == PlaceKind::Snapshot) {
        let service = loaded.config.services.get(place.service);
        let Some(service) = service.filter(|it| !it.snapshot.data.is_empty()) else { continue };
        let about = |message, hint, cause| {
            Diagnostic::of_place(file, place, ValueError::new(message, hint))
                .about(service.name.as_str())
                .because(cause)
        };
        if service.starts_first() {
            let hint = "a snapshot needs the old containers stopped; remove one of the two";
            errors.push(about(
                "cannot be combined with start_first",
                hint,
                &Cause::SnapshotImpossible,
            ));
        }
        if !service.health.peer_urls.is_empty() || service.lease.is_some() {
            let hint = "one member of a replicated database must not go back in time; name only data that is this host's alone";
            warnings.push(about("the service has peers", hint, &Cause::SnapshotWithPeers));
        }
    }
    (errors, warnings)
}
