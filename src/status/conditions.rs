//! The one list of what is wrong on a host. It follows from the stored state and one poll of the engine, and
//! reads nothing itself. Views only filter and print it. `kinds` has a row for each kind of condition.

mod circumstances;
mod kinds;
mod of_containers;
mod of_host;
mod of_runs;
mod of_stacks;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Deref;

use super::condition_words::ConditionWords;
use super::host::HostStatus;
use circumstances::Circumstances;
use kinds::{Finder, Row, TABLE};
use renew_base::problem::{Cause, Owner, Problem};
use renew_core::decide::next_command::NextCommand;

pub use kinds::{Kind, Urgency};
pub(super) use of_containers::suspensions;

/// Something that is wrong, or that waits for a person.
#[derive(Debug)]
pub struct Condition {
    pub kind: Kind,
    pub urgency: Urgency,
    /// The command that its remedy gives, if that is one of the five.
    pub next_command: Option<NextCommand>,
    /// Its subject, its start, its description and its remedy.
    pub words: ConditionWords,
}

/// The conditions of a host, in the order in which views show them.
#[derive(Debug, Default)]
pub struct Conditions(Vec<Condition>);

impl Conditions {
    /// Lists those of a `status`.
    pub fn of(
        status: &HostStatus,
        stored_problems: &[(Kind, ConditionWords)],
        engine_error: Option<&Problem>,
    ) -> Conditions {
        let have_runs_stopped = stored_problems.iter().any(|(kind, _)| *kind == Kind::NotRunning);
        let at = Circumstances { status, engine_error, have_runs_stopped };
        let mut all = Conditions::default();
        // Neighbouring rows about services are applied to one service after the other.
        for rows in TABLE.chunk_by(|one, next| one.is_of_services() && next.is_of_services()) {
            match rows[0].finder {
                Finder::Stored => {
                    let own = stored_problems.iter().filter(|(kind, _)| *kind == rows[0].kind);
                    all.add(&rows[0], own.map(|(_, words)| words.clone()));
                }
                Finder::Host(find) => all.add(&rows[0], find(&at)),
                Finder::Service(_) | Finder::Parts(_) => {
                    for service in &status.services {
                        rows.iter().for_each(|row| all.add(row, row.find_in(service, &at)));
                    }
                }
            }
        }
        all.drop_echo_of_engine();
        all.hide_remedies(status);
        all
    }

    fn add(&mut self, row: &Row, found: impl IntoIterator<Item = ConditionWords>) {
        for words in found {
            let urgency = if words.meanwhile.is_some() { Urgency::CanWait } else { row.urgency };
            self.0.push(Condition {
                kind: row.kind,
                urgency,
                next_command: row.next_command,
                words,
            });
        }
    }

    /// A run may have said already that the engine does not run.
    fn drop_echo_of_engine(&mut self) {
        let Some(at) = self.0.iter().position(|it| it.kind == Kind::NoEngine) else { return };
        let causes = self.needs_human().map(|it| Cause::from_key(&it.reason));
        if causes.filter(|cause| *cause == Cause::EngineNotRunning).count() > 1 {
            self.0.remove(at);
        }
    }

    /// The advice of an earlier run may be just what the present one is doing, or get in its way.
    fn hide_remedies(&mut self, status: &HostStatus) {
        for service in status.services.iter().filter(|it| it.answers.is_deploying()) {
            let name = &service.name;
            for condition in self.0.iter_mut().filter(|it| it.is_about(name)) {
                condition.next_command = None;
                condition.words.resolution =
                    format!("a run is at work; `renew wait {name}` follows it");
            }
        }
    }

    /// Drops the warnings that the owner has acknowledged.
    pub fn silence(&mut self, is_acknowledged: impl Fn(&ConditionWords) -> bool) {
        self.0.retain(|it| it.urgency != Urgency::Warning || !is_acknowledged(it));
    }

    /// Keeps those of the named services. A problem of the host may tell of others, so only its key stays.
    pub fn confine_to(&mut self, names: &BTreeSet<String>) {
        self.0.retain(|it| {
            it.service.as_ref().map_or(it.urgency != Urgency::Warning, |it| names.contains(it))
        });
        for Condition { words, .. } in self.0.iter_mut().filter(|it| it.service.is_none()) {
            words.message = "the host has a problem that may concern your services".to_owned();
            words.resolution = "somebody with access to all services sees more".to_owned();
        }
    }

    /// Those with this urgency.
    pub fn with(&self, urgency: Urgency) -> impl Iterator<Item = &Condition> {
        self.0.iter().filter(move |it| it.urgency == urgency)
    }

    /// Those that concern this service.
    pub fn about<'c>(&'c self, service: &'c str) -> impl Iterator<Item = &'c Condition> {
        self.0.iter().filter(move |it| it.is_about(service))
    }

    /// The key and the metric `needs_human`, and the exit code of `status --check`.
    pub fn needs_human(&self) -> impl Iterator<Item = &Condition> {
        self.0.iter().filter(|it| it.needs_human())
    }

    /// Those that may keep any commit from arriving: the disks, the repository and the engine.
    pub fn hindrances(&self) -> impl Iterator<Item = &Condition> {
        self.0.iter().filter(|it| {
            let owner = Cause::from_key(&it.reason).owner();
            matches!(it.kind, Kind::Disk | Kind::DiskLow | Kind::Pass | Kind::SilentEngine)
                || it.needs_human() && matches!(owner, Owner::Repository | Owner::Engine)
        })
    }

    /// The files that a pattern reaches, and that make no stack although they look like one.
    pub fn passed_over(&self) -> impl Iterator<Item = &Condition> {
        let unmanaged = self.0.iter().filter(|it| it.kind == Kind::Unmanaged);
        unmanaged.filter(|it| Cause::from_key(&it.reason) == Cause::NoEffect)
    }

    /// Words a `text` that a view shows beside the conditions, without the next commands that their remedies give.
    pub fn beside(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for condition in self.0.iter().filter(|it| it.urgency != Urgency::Intended) {
            if let Some((next, name)) = condition.next_command.zip(condition.service.as_ref())
                && text.contains(name)
                && condition.resolution.contains(next.command(name).trim_end_matches('`'))
            {
                text = next.leave_out(&text, name);
            }
        }
        text
    }

    /// Returns true if a view may say that nothing needs a human.
    pub fn is_all_clear(&self) -> bool {
        self.0.iter().all(|it| matches!(it.urgency, Urgency::Warning | Urgency::Intended))
            && !self.has_stop()
    }

    /// Returns true if something was stopped on purpose, and does not need a human yet.
    pub fn has_stop(&self) -> bool {
        self.0.iter().any(|it| it.kind == Kind::StoppedOnPurpose)
    }
}

impl Condition {
    pub fn needs_human(&self) -> bool {
        matches!(self.urgency, Urgency::Urgent | Urgency::CanWait)
    }

    fn is_about(&self, service: &str) -> bool {
        self.service.as_deref() == Some(service)
    }
}

impl Deref for Condition {
    type Target = ConditionWords;

    fn deref(&self) -> &ConditionWords {
        &self.words
    }
}
