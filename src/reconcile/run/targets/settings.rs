//! Chooses the `x-renew` settings (those in compose files) that a run goes by: those of the newest
//! commit, or those of the release, the version that was last deployed.
//!
//! Mostly the newest hold. But a commit that drops `snapshot` and changes an image still gets its
//! snapshot, and a rollback verifies the old version by the old settings. A service that is held
//! after `renew rollback` keeps the settings of its release.

use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_core::config::Service;
use renew_core::decide::snapshots::Method;
use renew_core::state::Record;
use renew_core::state::record::settings::StackSettings;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::settings::{hint_for_name, problem_of};

/// The service's entry in renew.json, combined with the `x-renew` settings that its last run has
/// put into the record (the state file).
pub fn recorded(scope: RunScope<'_>, record: &Record) -> Service {
    let StackSettings { latest, released } = &record.settings;
    let mut service = scope.configured.with_settings(latest);
    if latest != released {
        let of_release = scope.configured.with_settings(released);
        // A commit cannot drop a safeguard, such as a snapshot, for its own change.
        service.keep_guards_of(&of_release);
        if scope.is_rollback() {
            (service.verify, service.health) = (of_release.verify, of_release.health);
        }
    }
    service
}

/// Enters the settings that hold from now on into the record, and returns the service under them.
pub(super) fn adopt(scope: RunScope<'_>, stacks: &Stacks, record: &mut Record) -> Service {
    let declared = stacks.settings.as_ref().map(|it| &it.blocks);
    // Without a hold, git's settings apply. If they cannot be read, the last known ones stay.
    if record.hold.is_none() {
        record.settings.latest = declared.unwrap_or(&record.settings.latest).clone();
        lift_site_failures(scope, record);
        return recorded(scope, record);
    }
    // The service is held after `renew rollback`, so the settings of its release apply.
    record.settings.latest.clone_from(&record.settings.released);
    let mut service = recorded(scope, record);
    // The safeguards in git count too, since the commit that is taken back may be the one that
    // asked for a snapshot.
    service.keep_guards_of(&scope.configured.with_settings(declared.map_or(&[], Vec::as_slice)));
    service
}

/// Takes the versions that have failed for a site out of quarantine, once `verify.sites` is switched
/// off. The commit that does so then deploys them, and nobody has to log in for `renew retry`.
/// `health.local_url` fails a change with the same reason, so with that setting they stay.
fn lift_site_failures(scope: RunScope<'_>, record: &mut Record) {
    if record.quarantine.is_empty() || scope.is_inner() {
        return;
    }
    let service = scope.configured.with_settings(&record.settings.latest);
    if !service.verify.sites.is_on() && service.health.local_url.is_none() {
        for of_project in record.quarantine.values_mut() {
            of_project
                .values_mut()
                .for_each(|all| all.retain(|it| it.reason != Cause::LocalUrl.key()));
            of_project.retain(|_, all| !all.is_empty());
        }
        record.quarantine.retain(|_, of_project| !of_project.is_empty());
    }
}

/// Warns of the settings in git that have no effect.
pub fn warnings(scope: RunScope<'_>, stacks: &Stacks) -> Vec<Problem> {
    let shown = stacks
        .settings
        .iter()
        .filter(|_| !scope.cx.config.acknowledges(Some(scope.service), &Cause::NoEffect));
    shown.flat_map(|it| &it.warnings).map(|it| problem_of(it, Cause::NoEffect)).collect()
}

/// Warns of the names under `per_service` in the service's entry of renew.json that no compose file
/// declares. Settings under such a name apply to nothing.
pub fn misspelt_names(scope: RunScope<'_>, stacks: &Stacks) -> Vec<Problem> {
    let mut warnings = Vec::new();
    if scope.cx.config.acknowledges(Some(scope.service), &Cause::NoEffect) {
        return warnings;
    }
    for name in scope.service.host_settings.own_names.iter().filter(|it| !stacks.declares(it)) {
        let names = stacks.list.iter().flat_map(|it| it.resolved.services.clone()).collect();
        let file = scope.cx.config.path.display();
        let resolution = format!("correct or remove it in {file}; {}", hint_for_name(name, &names));
        warnings.push(Problem::setup(Cause::NoEffect, unknown_name(name), resolution));
    }
    warnings
}

/// The message for a name under `per_service` that is in no compose file.
pub fn unknown_name(name: &str) -> String {
    format!("per_service has {name}, which is in no compose file")
}

/// Tells the operator of a snapshot that this change still takes, because the release asked for it,
/// although git no longer does. Returns `None` if there is no such snapshot.
pub fn note(scope: RunScope<'_>, record: &Record) -> Option<String> {
    let StackSettings { latest, released } = &record.settings;
    let in_git = (latest != released).then(|| scope.configured.with_settings(latest))?;
    let in_effect = scope.service;
    // Name a dropped entry of `snapshot`, or else the dropped snapshot of all data.
    let all = (in_effect.snapshots_all_data(Method::Stopped)
        && !in_git.snapshots_all_data(Method::Stopped))
    .then_some("all data");
    let mut entries = in_effect.snapshot.data.iter().map(String::as_str);
    let dropped =
        entries.find(|entry| !in_git.snapshot.data.iter().any(|it| it == entry)).or(all)?;
    Some(format!(
        "x-renew no longer asks for a snapshot of {dropped}; this change still takes one, and no data is deleted"
    ))
}
