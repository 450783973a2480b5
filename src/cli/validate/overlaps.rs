//! Warns of compose services that are meant to start first and cannot. Runs compose on the files in
//! the working tree, and only for services with that order.

use std::path::Path;

use crate::cli::common::clients::clients;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, Loaded, PlaceKind};
use renew_stacks::stack::overlaps::obstacles_to_overlap;

/// Checks all services. A stack that does not resolve here is passed over, since `renew plan` tells.
pub fn check(loaded: &Loaded, file: &Path) -> Vec<Diagnostic> {
    let (config, clock, mut warnings) = (&loaded.config, SystemClock::default(), Vec::new());
    for (index, service) in config.services.iter().enumerate().filter(|(_, it)| it.starts_first()) {
        let clients = clients(&clock, config, Stop::default());
        for problem in obstacles_to_overlap(&clients, config, service).unwrap_or_default() {
            let finding = ValueError::new(&problem.message, &problem.resolution);
            let mut places = loaded.places.iter().filter(|place| place.service == index);
            let place = places.find(|place| place.subject == PlaceKind::UpdateOrder);
            let warning = place.map(|place| Diagnostic::of_place(file, place, finding));
            warnings
                .extend(warning.map(|it| it.about(service.name.as_str()).because(&problem.cause)));
        }
    }
    warnings
}
