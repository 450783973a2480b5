//! The warning about a schedule that never fires inside a window. Reads no clock.

use std::path::Path;

use chrono::{DateTime, TimeZone, Utc};

use crate::config::value::ValueError;
use crate::config::{Diagnostic, Loaded, PlaceKind};
use crate::decide::timing::window::is_reached;
use renew_base::problem::Cause;

/// Warns about every service whose schedule never fires while one of its windows is open.
pub fn missed_windows<Z: TimeZone>(
    loaded: &Loaded,
    file: &Path,
    now: DateTime<Utc>,
    zone: &Z,
) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for place in loaded.places.iter().filter(|place| place.subject == PlaceKind::Windows) {
        let Some(service) = loaded.config.services.get(place.service) else { continue };
        if is_reached(&service.windows, &service.schedule, now, zone) {
            continue;
        }
        let message = format!("its schedule ({}) never fires in a window", service.schedule_text);
        let hint = "changes wait for a run inside a window: without one they wait for ever; widen \
                    the window or let the schedule fire in it";
        let warning = Diagnostic::of_place(file, place, ValueError::new(message, hint));
        warnings.push(warning.about(service.name.as_str()).because(&Cause::WindowMissed));
    }
    warnings
}
