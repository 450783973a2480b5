//! What takes the place of a run while an operator has paused the service: a report that says so. A
//! paused service is not observed, pulled for or healed, its files do not move, and nothing is
//! recorded. Both a sync and `renew plan` ask here first.

use chrono::Local;

use crate::context::Context;
use crate::report::{Outcome, ServiceReport};
use renew_base::problem::Problem;
use renew_core::config::Service;
use renew_core::config::discover::name_of;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Gist, ImagePair, Reason, Step};
use renew_core::state::{Pause, pause};

/// Returns the report that takes the place of a run, if the service is paused.
///
/// # Errors
/// Fails if the pause cannot be read.
pub fn paused(cx: &Context<'_>, service: &Service) -> Result<Option<ServiceReport>, Problem> {
    let name = service.name.as_str();
    let Some((paused_name, pause)) = pause_of(cx, service)? else { return Ok(None) };
    let description = describe(&pause);
    let mut report = ServiceReport::new(name);
    report.result = Some(Outcome::Paused);
    // The report lists each compose service as paused. They come from the record (the service's
    // state file), so that neither compose nor the engine is asked.
    let record = cx.state.record(name).unwrap_or_default();
    // Register the secrets in the record, so that they are masked in the output.
    record.keep_secret();
    for (project, recorded) in record.projects {
        let actions = recorded.services.into_iter().map(|(compose_service, service)| Action {
            project: project.clone(),
            compose_service,
            step: Step::Nothing,
            pull: false,
            reason: Reason::Paused,
            detail: description.clone(),
            gist: Gist::Other,
            image: ImagePair { declared: Some(service.image), ..ImagePair::default() },
            containers: Vec::new(),
        });
        report.actions.extend(actions);
    }
    report.notes.push(format!(
        "{name} is paused {description}; {} ends it",
        NextCommand::Resume.command(&paused_name)
    ));
    Ok(Some(report))
}

/// The pause that applies to a service, with the name under which it was made. A service whose
/// folder was renamed obeys the pause of its old name, because it would replace those containers.
fn pause_of(cx: &Context<'_>, service: &Service) -> Result<Option<(String, Pause)>, Problem> {
    // A discovered service is named after its folder in git. The old name counts while its service
    // is still being taken down.
    let earlier_folders = service.discovered.iter().flat_map(|stack| &stack.moved);
    let old_names = earlier_folders.map(|from| name_of(&from.folder));
    let old_names =
        old_names.filter(|name| cx.config.service(name).is_some_and(Service::has_left_git));
    for name in [service.name.to_string()].into_iter().chain(old_names) {
        if let Some(pause) = pause::active(&cx.state, &name, cx.clients.clock.now())? {
            return Ok(Some((name, pause)));
        }
    }
    Ok(None)
}

/// Removes an expired pause. A failure does no harm, because such a pause is ignored.
pub fn remove_expired(cx: &Context<'_>, service: &Service) {
    let name = service.name.as_str();
    match pause::remove_expired(&cx.state, name, cx.clients.clock) {
        Ok(true) => log::info!("{name}: its pause is over"),
        Ok(false) => {}
        Err(problem) => log::debug!("{problem}"),
    }
}

/// Describes the end and the reason of a pause: `until 2026-11-21 16:00:00 +01:00: a new disk`.
pub fn describe(pause: &Pause) -> String {
    let until = match pause.until {
        Some(until) => {
            format!("until {}", until.with_timezone(&Local).format("%Y-%m-%d %H:%M:%S %:z"))
        }
        None => "until it is resumed".to_owned(),
    };
    match &pause.reason {
        Some(reason) => format!("{until}: {reason}"),
        None => until,
    }
}
