//! The few words after the name of a service that say what happened, as a locked phone shows them.

use super::line::EventName;

/// What a run has done, if it did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Deed {
    /// New images run, with these versions.
    Updated(Option<String>),
    /// The same images run with other settings or files.
    Reconfigured,
    /// The first good start of a stack.
    Started,
    /// These compose services have got their first or further containers.
    Added(String),
    /// These have lost some or all.
    Removed(String),
    /// The stack has left git, and its containers are gone.
    TakenDown,
    /// These run again.
    Healed(String),
    /// A person's rollback or restore.
    WentBack { versions: Option<String>, with_data: bool, is_held: bool },
}

/// What users get after a run that had an error or no verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Serving {
    OldVersion,
    Unknown,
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
    Removed,
    /// The compose service that had the problem has no container now.
    SubjectGone,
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
            Ending::Removed => "no longer runs",
            Ending::SubjectGone => "no longer runs what failed",
            Ending::NotConfigured => "no longer configured",
            Ending::GivenBack => "given back",
            Ending::Acknowledged => "is acknowledged",
            Ending::HasRoom => "has disk space again",
        })
    }
}

impl Deed {
    pub(super) fn title(&self) -> String {
        let to = |versions: &Option<String>| {
            versions.iter().map(|it| format!(" to {it}")).collect::<String>()
        };
        match self {
            Deed::Updated(None) => "updated to a new image".to_owned(),
            Deed::Updated(versions) => format!("updated{}", to(versions)),
            Deed::Reconfigured => "reconfigured".to_owned(),
            Deed::Started => "started".to_owned(),
            Deed::Added(names) => format!("started {names}"),
            Deed::Removed(names) => format!("removed {names}"),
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
    pub(super) fn message(&self) -> Option<&'static str> {
        match self {
            Deed::TakenDown => {
                Some("it has left git, so its containers were removed; its volumes and data stay")
            }
            Deed::WentBack { is_held: true, .. } => {
                Some("it is held on an earlier release, and does not follow git")
            }
            _ => None,
        }
    }
}

/// The title of a problem of a service.
pub(super) fn of_problem(name: EventName, serving: &Serving) -> Option<String> {
    let what = match name {
        EventName::RolledBack => "rolled back",
        EventName::Failed => "failed",
        EventName::Quarantined => "skips a change that failed",
        _ => return None,
    };
    Some(match serving {
        Serving::OldVersion => format!("{what}, the old version serves"),
        Serving::Unknown => format!("{what}, and may be down"),
        Serving::Nothing => format!("{what}, and is down"),
        Serving::AllBut(names) => format!("{what}, with {names} down"),
        Serving::NotYet => what.to_owned(),
    })
}
