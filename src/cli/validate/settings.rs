//! Checks the `x-renew` of the stacks in the working tree, and tells where each setting comes from.

use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::cli::common::clients::clients;
use renew_base::problem::Cause;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::stack_settings::{Origin, Setting};
use renew_core::config::value::ValueError;
use renew_core::config::{Diagnostic, Loaded, Place, PlaceKind, Service};
use renew_stacks::stack::working_tree::settings_in_working_tree;

/// A setting that a stack may have under `x-renew`, and that some place gives.
#[derive(Debug, Clone, Serialize)]
pub struct SettingOrigin {
    /// Its key path.
    pub key: String,
    /// Its value, for people.
    pub value: String,
    /// `renew.json`, `discover`, `defaults`, or `x-renew` with file and line.
    pub from: String,
}

/// The result for all services.
#[derive(Default)]
pub struct Checked {
    pub by_service: Vec<Vec<SettingOrigin>>,
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
}

/// Gives each service the settings of its stacks, so that the other checks see them.
pub fn apply(loaded: &mut Loaded, file: &Path) -> Checked {
    let (config, clock, mut checked) =
        (loaded.config.clone(), SystemClock::default(), Checked::default());
    let clients = clients(&clock, &config, Stop::default());
    for (index, service) in loaded.config.services.iter_mut().enumerate() {
        let about =
            |finding: Diagnostic, cause| finding.about(service.name.as_str()).because(cause);
        let own = settings_in_working_tree(&clients, &config, service).unwrap_or_else(|problem| {
            let unread = ValueError::new(
                format!("the x-renew of {} is not checked: {}", service.name, problem.message),
                &problem.resolution,
            );
            checked.warnings.push(about(Diagnostic::of_file(file, unread), &Cause::StackSettings));
            Default::default()
        });
        checked.errors.extend(own.errors.into_iter().map(|it| about(it, &Cause::StackSettings)));
        checked.warnings.extend(own.warnings.into_iter().map(|it| about(it, &Cause::NoEffect)));
        for (key, subject) in [
            ("snapshot", PlaceKind::Snapshot),
            ("update_order", PlaceKind::UpdateOrder),
            ("windows", PlaceKind::Windows),
        ] {
            if let Some((setting, (file, line))) =
                own.values.iter().find(|(it, _)| it.key.ends_with(key))
            {
                loaded.places.retain(|place| place.service != index || place.subject != subject);
                let (path, file) = (format!("x-renew.{}", setting.key), Some(file.clone()));
                loaded.places.push(Place {
                    service: index,
                    subject,
                    path,
                    file,
                    line: *line,
                    column: 1,
                });
            }
        }
        checked.by_service.push(origins(service, &own.values));
        *service = service.with_settings(&own.blocks);
    }
    checked
}

fn origins(service: &Service, of_stacks: &[(Setting, (PathBuf, usize))]) -> Vec<SettingOrigin> {
    let name = |origin| match origin {
        Origin::Defaults => "defaults",
        Origin::DiscoverEntry => "discover",
        Origin::Stack | Origin::WrittenEntry => "renew.json",
    };
    let mut all: Vec<_> =
        service.host_settings.values.iter().map(|it| (it, name(it.origin).to_owned())).collect();
    all.extend(
        of_stacks
            .iter()
            .map(|(it, (file, line))| (it, format!("x-renew, {}:{line}", file.display()))),
    );
    all.sort_by_key(|(it, _)| &it.key);
    let holding = all.iter().filter(|(it, _)| !all.iter().any(|(other, _)| other.overrules(it)));
    holding
        .map(|(it, from)| SettingOrigin {
            key: it.key.clone(),
            value: renew_base::secrets::hide(&it.value),
            from: from.clone(),
        })
        .collect()
}
