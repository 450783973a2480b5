//! The few words after the name of a service that say what happened, as a locked phone shows them.

use super::line::EventName;
use crate::decide::next_command::NextCommand;
use crate::decide::outcome::Outcome;
use crate::decide::plan::{Action, Reason, Step};
use crate::state::StoredKey::Known;
use crate::state::events::event_summary::OpenProblem;
use crate::state::history::{HistoryEntry, PastAction};
use renew_base::problem::Cause;

/// The title of the warning that compose by hand would start a version which waits.
pub(super) const STARTS_BY_HAND: &str = "must not be started by hand for now";

/// What a run has done, if it did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Deed {
    /// New images run, with these versions. The `parts` are named unless they stand for the whole service.
    Updated { parts: Option<String>, versions: Option<String> },
    /// The same images run with other settings or files.
    Reconfigured,
    /// The first good start of a stack.
    Started,
    /// These compose services have got their first or further containers.
    Added(String),
    /// Nothing but these jobs has changed.
    Scheduled(String),
    /// These have lost some or all.
    Removed(String),
    /// It has stopped these orphans, which are kept.
    Stopped(String),
    /// The stack has left git, and its containers are gone.
    TakenDown,
    /// These run again.
    Healed(String),
    /// These run git's version in place of one that a person had started. The command shows the `saved` edit.
    UndidByHand { names: String, saved: Option<String> },
    /// A person's rollback or restore.
    WentBack { versions: Option<String>, with_data: bool, is_held: bool },
}

/// What users get after a run that had an error or no verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Serving {
    OldVersion,
    /// Containers run, and one of them fails its health check.
    Unhealthy,
    /// Containers run, and no run has verified them.
    Unverified,
    /// Containers run, and a site is lost.
    LostSite,
    /// These compose services are down, and others run.
    AllBut(String),
    Nothing,
    /// It waits for its first start.
    NotYet,
}

/// The reason why a problem is no longer open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// It works again.
    Recovered,
    /// Nothing was deployed, and the target that waits now does not have the problem.
    Superseded,
    NoLongerRefused,
    NoLongerStopped,
    Removed,
    /// The compose service that had the problem has no container now.
    SubjectGone,
    /// The lost site is no longer named or checked.
    SiteDropped,
    NotConfigured,
    GivenBack,
    /// The owner has silenced it.
    Acknowledged,
    HasRoom,
}

impl Ending {
    /// The words in place of "recovered".
    pub fn title(self) -> Option<&'static str> {
        Some(match self {
            Ending::Recovered => return None,
            Ending::Superseded => "has a change that waits",
            Ending::NoLongerRefused => "no longer refused",
            Ending::NoLongerStopped => "no longer stopped",
            Ending::Removed => "no longer runs",
            Ending::SubjectGone => "no longer runs what failed",
            Ending::SiteDropped => "no longer checks the lost site",
            Ending::NotConfigured => "no longer configured",
            Ending::GivenBack => "given back",
            Ending::Acknowledged => "is acknowledged",
            Ending::HasRoom => "has disk space again",
        })
    }
}

impl Deed {
    /// The words after the name of its `service`, which a compose service often has too.
    pub(super) fn title(&self, service: &str) -> String {
        let to = |versions: &Option<String>| {
            versions.iter().map(|it| format!(" to {it}")).collect::<String>()
        };
        match self {
            Deed::Updated { parts, versions } => {
                let parts = parts.iter().map(|it| format!(" {it}")).collect::<String>();
                format!("updated{parts} to {}", versions.as_deref().unwrap_or("a new image"))
            }
            Deed::Added(names) if names == service => "started a container".to_owned(),
            Deed::Removed(names) if names == service => "removed a container".to_owned(),
            Deed::Stopped(names) if names == service => "stopped a container".to_owned(),
            Deed::Healed(names) if names == service => "runs again".to_owned(),
            Deed::Reconfigured => "reconfigured".to_owned(),
            Deed::UndidByHand { .. } => "lost a change made by hand".to_owned(),
            Deed::Started => "started".to_owned(),
            Deed::Added(names) => format!("started {names}"),
            Deed::Scheduled(names) => format!("scheduled {names}"),
            Deed::Removed(names) => format!("removed {names}"),
            Deed::Stopped(names) => format!("stopped {names}"),
            Deed::TakenDown => "removed".to_owned(),
            Deed::Healed(names) => format!("healed {names}"),
            Deed::WentBack { with_data: true, is_held: false, .. } => {
                "got its data back".to_owned()
            }
            Deed::WentBack { versions, with_data, .. } => {
                let data = if *with_data { ", with its data" } else { "" };
                format!("rolled back by hand{}{data}", to(versions))
            }
        }
    }

    /// A sentence in place of the list of actions, where that would mislead.
    pub(super) fn message(&self) -> Option<String> {
        Some(match self {
            Deed::TakenDown => {
                "it has left git, so its containers were removed; its volumes and data stay"
                    .to_owned()
            }
            Deed::WentBack { is_held: true, .. } => {
                "it is held on an earlier release, and does not follow git".to_owned()
            }
            Deed::UndidByHand { names, .. } => {
                format!(
                    "renew has undone a change by hand to {names}, and git's version runs again"
                )
            }
            _ => return None,
        })
    }

    /// What a person may want to do next.
    pub(super) fn advice(&self, service: &str) -> Option<String> {
        match self {
            Deed::WentBack { is_held: true, .. } => {
                Some(format!("push a fix, and then run {}", NextCommand::Follow.command(service)))
            }
            Deed::UndidByHand { saved, .. } => {
                let saved = String::from_iter(
                    saved.iter().map(|it| format!("; `{it}` shows your saved edit")),
                );
                Some(format!(
                    "commit the change, or run `renew pause {service}` before you make it by hand{saved}"
                ))
            }
            _ => None,
        }
    }
}

/// The title of a problem of a service.
pub(super) fn of_problem(
    name: EventName,
    serving: &Serving,
    change: Option<&HistoryEntry>,
) -> Option<String> {
    let has_restored = change.is_some_and(|it| !it.set_aside.is_empty());
    let what = match name {
        EventName::RolledBack if has_restored => "rolled back with its data",
        EventName::RolledBack => "rolled back",
        EventName::Failed => "failed",
        EventName::Quarantined => "skips a change that failed",
        _ => return None,
    };
    Some(match serving {
        Serving::OldVersion => format!("{what}, the old version serves"),
        Serving::Unhealthy => format!("{what}, and is unhealthy"),
        Serving::Unverified => format!("{what}, but its containers run"),
        Serving::LostSite => format!("{what}, and its site is down"),
        Serving::Nothing => format!("{what}, and is down"),
        Serving::AllBut(names) => format!("{what}, with {names} down"),
        Serving::NotYet => what.to_owned(),
    })
}

/// Names the problem of a service without its old error.
pub(super) fn of_open(
    OpenProblem { compose_services, problem, event, .. }: &OpenProblem,
) -> String {
    let what =
        if event.as_deref() == Some(EventName::Refused.name()) { "refusal" } else { "problem" };
    let names = Vec::from_iter(compose_services.iter().cloned()).join(", ");
    let of = if names.is_empty() { "" } else { " of " };
    format!("the {what}{of}{names} that began at {}", problem.since.format("%F %R UTC"))
}

/// The title of a failure of the host, where "failed" would blame renew.
pub(super) fn of_host(cause: &Cause) -> Option<&'static str> {
    match cause {
        Cause::GitFetch => Some("cannot fetch from the git server"),
        Cause::GitTimeout => Some("gets no answer from git in time"),
        Cause::EngineNotRunning | Cause::EngineDenied => Some("cannot reach docker"),
        _ => None,
    }
}

/// Says in a clause what was done to a compose service, and why.
pub(super) fn of_action(past: &PastAction) -> String {
    let PastAction { compose_service, action, reason, image, .. } = past;
    match (action, reason) {
        _ if action.to_string() == Action::SCHEDULE => {
            return format!("the job {compose_service} was scheduled as git declares it");
        }
        (Known(Step::Remove), Known(Reason::Config)) => {
            return format!("{compose_service} was scaled down, as git declares");
        }
        (Known(Step::Start), Known(Reason::Missing)) if image.before.is_none() => {
            return format!("{compose_service} is new, and was started");
        }
        _ => {}
    }
    let done = match action {
        Known(Step::Start) => "started".to_owned(),
        Known(Step::Recreate) => "recreated".to_owned(),
        Known(Step::Remove) => "removed".to_owned(),
        Known(Step::Signal) => "sent a signal".to_owned(),
        other if other.to_string() == Action::STOP => "stopped".to_owned(),
        other => format!("changed by a {other}"),
    };
    let why = match reason {
        Known(Reason::Image | Reason::Build) => "with another image",
        Known(Reason::Config | Reason::Env) => "with other settings",
        Known(Reason::Files) => "for its changed files",
        Known(Reason::Missing) => "as it lacked a container",
        Known(Reason::Stopped) => "as it was down",
        Known(Reason::Unhealthy) => "as it was unhealthy",
        Known(Reason::Orphan) => "as git has dropped it",
        Known(Reason::Dependent) => "after what it depends on",
        other => return format!("{compose_service} was {done} for the reason `{other}`"),
    };
    format!("{compose_service} was {done} {why}")
}

/// Says what the actions of a run have done.
pub(super) fn of_change(result: Outcome, change: &HistoryEntry) -> String {
    // Those that only follow another must not hide the change.
    let has_lead = change.actions.iter().any(|it| it.reason != Known(Reason::Dependent));
    let (mut actions, mut followers) = (Vec::new(), Vec::new());
    for done in &change.actions {
        if has_lead && done.reason == Known(Reason::Dependent) {
            followers.push(done.compose_service.as_str());
        } else {
            actions.push(of_action(done));
        }
    }
    if !followers.is_empty() {
        actions.push(format!("with a restart of {}", followers.join(", ")));
    }
    let actions = actions.join(", ");
    match result {
        Outcome::Quarantined => {
            format!("{actions}; another change has failed earlier, and is still not deployed")
        }
        Outcome::Deferred => format!("{actions}; another change still waits"),
        Outcome::Refused => format!("{actions}; another change is refused"),
        _ => format!("{result}: {actions}"),
    }
}
