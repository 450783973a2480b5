//! The one list of the things for which the changes of a run wait. Pure.
//!
//! A veto keeps an action from being taken. A wait goes further: the compose service is planned from
//! its release instead of git, so it is healed as it was. Quarantines and holds have the same effect, but
//! they are stored, and [`super::waits`] reads them from the record.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::discriminant;

use crate::decide::plan::{Changes, ServiceKey, StopTool, Wait, Waits};
use crate::reconcile::source::path_owners::FailedFile;
use crate::reconcile::stack::Unusable;

/// The event that ends a wait. Of two for one compose service, the user sees the one listed first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitFor {
    /// Another service works again with a mounted file.
    SharedFile(FailedFile, Meanwhile),
    /// The target can be read.
    UsableTarget(Unusable),
    /// The build ends beside which this run heals.
    Build,
    /// A newer commit has been downloaded.
    Download,
    /// An order of `renew rollback` is done or called off.
    Rollback,
    /// A window opens, at this time.
    Window(String),
    /// A pause ends that began during the run.
    Resume,
    /// The one-shot in this container ends, so that its data can be copied.
    Job(String),
    /// The lease has a free slot.
    LeaseSlot,
    /// A compose service that is down can be created as git declares it.
    Unblocked,
    /// A person runs this command.
    Approval(String),
    /// A tool starts the compose service that it has stopped.
    Tool(StopTool, String),
}

/// What becomes of containers that have got a file with which another service has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meanwhile {
    GoBack,
    Stay,
}

/// The part of a target that waits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiter {
    /// Every change of the service.
    All,
    /// Every change of one compose service.
    ComposeService(ServiceKey),
    /// Only the moved tag of a compose service. It gets its other changes on the image that it has.
    ImageOf(ServiceKey),
    /// A path of the working tree.
    File(String),
}

/// The waits of a run.
#[derive(Default)]
pub struct WaitList(BTreeSet<(Waiter, WaitFor)>);

impl WaitList {
    /// Adds a wait, in place of one of the same kind.
    pub fn add(&mut self, waiter: Waiter, event: WaitFor) {
        self.remove(&waiter, &event);
        self.0.insert((waiter, event));
    }

    /// Lets a compose service wait for all that another waits for.
    pub fn pass_on(&mut self, from: &ServiceKey, to: &ServiceKey) {
        let from = Waiter::ComposeService(from.clone());
        for (_, event) in self.0.clone().into_iter().filter(|(waiter, _)| *waiter == from) {
            self.add(Waiter::ComposeService(to.clone()), event);
        }
    }

    /// Removes the wait for this kind of event.
    pub fn remove(&mut self, waiter: &Waiter, event: &WaitFor) {
        self.0.retain(|(who, what)| who != waiter || discriminant(what) != discriminant(event));
    }

    /// The event for which every change waits.
    pub fn of_all(&self) -> Option<&WaitFor> {
        self.0.iter().find(|(waiter, _)| *waiter == Waiter::All).map(|(_, event)| event)
    }

    /// The same in the planner's terms.
    pub fn changes(&self) -> Changes {
        self.of_all().map_or(Changes::Allowed, |event| Changes::Deferred(event.to_string()))
    }

    /// The planner's input. The waits `of_record` come before those of the list.
    pub fn for_planner(&self, mut of_record: BTreeMap<ServiceKey, Wait>) -> Waits {
        for (waiter, event) in &self.0 {
            if let Waiter::ComposeService(key) = waiter {
                of_record.entry(key.clone()).or_insert_with(|| event.for_planner());
            }
        }
        Waits { all: self.of_all().map(WaitFor::for_planner), by_service: of_record }
    }

    /// The compose services of which only the image waits.
    pub fn images(&self) -> impl Iterator<Item = &ServiceKey> {
        self.0.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::ImageOf(key) => Some(key),
            Waiter::All | Waiter::ComposeService(_) | Waiter::File(_) => None,
        })
    }

    /// The paths that wait.
    pub fn files(&self) -> impl Iterator<Item = &String> {
        self.0.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::File(path) => Some(path),
            Waiter::All | Waiter::ComposeService(_) | Waiter::ImageOf(_) => None,
        })
    }
}

impl WaitFor {
    /// The wait in the planner's terms.
    pub fn for_planner(&self) -> Wait {
        let WaitFor::SharedFile(FailedFile { service, key, path, .. }, Meanwhile::GoBack) = self
        else {
            return Wait::Deferred(self.to_string());
        };
        Wait::Companion(format!(
            "waits for {} of {service}, which failed with {path}; pushing a fix or `renew retry \
             {service}` lifts it",
            key.service
        ))
    }
}

/// Continues the word "until".
impl fmt::Display for WaitFor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitFor::SharedFile(FailedFile { service, key, path, .. }, _) => {
                write!(out, "{} of {service} works with {path}", key.service)
            }
            WaitFor::UsableTarget(Unusable::Settings) => write!(out, "its x-renew is valid"),
            WaitFor::UsableTarget(Unusable::EnvFile) => write!(out, "the env file can be read"),
            WaitFor::UsableTarget(Unusable::Stack) => write!(out, "the target resolves"),
            WaitFor::Build => write!(out, "the build has ended"),
            WaitFor::Download => write!(out, "the newer commit has arrived"),
            WaitFor::Rollback => write!(out, "the rollback is done or called off"),
            WaitFor::Window(time) => write!(out, "{time}"),
            WaitFor::Resume => write!(out, "the pause has ended"),
            WaitFor::Job(container) => write!(out, "the job {container} has ended"),
            WaitFor::LeaseSlot => write!(out, "this host gets a lease slot"),
            WaitFor::Unblocked => write!(out, "it is no longer blocked"),
            WaitFor::Approval(command) => write!(out, "{command} (needs_approval)"),
            WaitFor::Tool(tool, name) => write!(out, "{tool} starts {name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_adding_does_not_decide_what_the_planner_sees() {
        let [db, web] = ["db", "web"].map(|name| ServiceKey::new("shop", name));
        let mut waits = [
            (Waiter::All, WaitFor::LeaseSlot),
            (Waiter::All, WaitFor::Window("Monday".into())),
            (Waiter::ComposeService(db.clone()), WaitFor::Tool(StopTool::Backup, "db".into())),
            (Waiter::ComposeService(db.clone()), WaitFor::Unblocked),
            (Waiter::ImageOf(web.clone()), WaitFor::Approval("yes".into())),
        ];
        for _ in 0..2 {
            waits.reverse();
            let mut list = WaitList::default();
            waits.iter().for_each(|(waiter, event)| list.add(waiter.clone(), event.clone()));
            let seen = list.for_planner(BTreeMap::new());
            assert_eq!(seen.get(&db).unwrap().description(), "it is no longer blocked");
            assert_eq!(seen.get(&web).unwrap().description(), "Monday");
            let held = list.for_planner([(db.clone(), Wait::Hold(String::new()))].into());
            assert!(held.get(&db).unwrap().restores());
        }
    }
}
