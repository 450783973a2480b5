//! The one list of a run's vetoes: the reasons for which it does not take a planned action. Pure.
//!
//! Each veto has a source (the check or step that found it) and an extent (the actions that it
//! stops). A taken port of `db`, for example, has the source `Preflight` and extends to `db` alone.
//! All steps add to the same list, so that they agree on which actions are left out, which error
//! the user sees, whether the service's files may move to the new commit, and whether that commit
//! counts as deployed.

use std::collections::{BTreeMap, BTreeSet};

use super::Blocked;
use crate::images::UnavailableImages;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::{Action, ServiceKey, Step};

/// The origin of a veto. Of two errors the user sees the one whose source is listed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The files of the service could not be moved.
    Move,
    /// The old release or data for `renew rollback` or `renew restore` cannot be brought back.
    WayBack,
    /// The commit being deployed (the target) does not resolve, or it is unknown if a deploy window
    /// is open.
    Resolve,
    /// A start that comes before the pulls could not be prepared.
    EarlyStart,
    /// A job has kept a snapshot waiting for too long.
    Job,
    /// A compose service is down, and cannot be created as git declares it.
    Down,
    /// The image for a rollback is gone.
    OldImage,
    /// An image could not be pulled or built.
    Image,
    /// A new container waits for another writer of its data, which no run will take away.
    Writer,
    /// A new container is known to fail, for example because its port is taken.
    Preflight,
    /// A changed network cannot be recreated.
    Network,
    /// An action is refused because too few peers are healthy (the gate), or because it could leave
    /// data behind (the data guard). The action says why.
    Refusal,
    /// All changes wait, as for a window, or are only observed. The actions say why.
    Deferral,
    /// A file of the working tree cannot be replaced. The other files still move.
    DeniedFile,
    /// A snapshot was begun and could not be taken.
    Snapshot,
    /// The attempt (the note in the record that precedes a change) could not be stored, or its
    /// images or networks could not be prepared.
    Attempt,
    /// A container has failed, or was not reached.
    Failure,
    /// A compose service is in back-off, or keeps a port or a name for one that waits.
    Delay,
    /// `pre_script` objects, or cannot be run.
    Script,
    /// The target has failed before.
    Quarantine,
    /// The lease, by which hosts take turns, is refused, and somebody has to look at it.
    Lease,
    /// A compose service asks for a privilege that is neither allowed nor accepted.
    Privilege,
    /// A moved tag could not be pulled. Its compose services go ahead on the image that they have.
    Update,
    /// Other hosts have their turn at the lease. That is normal, so it hides no other error.
    Turn,
    /// The registry was not even asked for an image, because that is in back-off.
    NotRequested,
    /// The record could not be stored at the end of the run.
    Record,
}

/// The actions that a veto keeps from being taken. Of two errors with one source, the user sees the
/// one whose extent is listed first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    /// No further actions: the source has already left those that it objects to out of the plan.
    LeftOut,
    /// All actions that stop a running container.
    Stops,
    /// All actions except starts.
    Changes,
    /// The actions that have to pull or build this image.
    Image(String),
    /// The action of this compose service.
    ComposeService(ServiceKey),
}

/// The vetoes of a run, each with the problem that makes it an error.
#[derive(Debug, Default)]
pub struct Vetoes(BTreeMap<(Source, Extent), Option<Problem>>);

/// What a veto holds back besides containers: the service's files in the working tree, the commit
/// that counts as deployed, or both.
#[derive(PartialEq)]
enum Keeps {
    FilesAndCommit,
    Files,
    Commit,
    Nothing,
}

impl Source {
    fn keeps(self) -> Keeps {
        use Source::*;
        match self {
            Move | WayBack | Resolve | EarlyStart | Job | Down | OldImage | Image | Writer
            | Preflight | Network | Snapshot | Script | Lease | Privilege | Turn => {
                Keeps::FilesAndCommit
            }
            Refusal | Deferral => Keeps::Files,
            DeniedFile | Attempt | Failure | Delay | Quarantine | Record => Keeps::Commit,
            Update | NotRequested => Keeps::Nothing,
        }
    }

    /// Returns true if the source is not asked again when a run makes a new plan.
    fn outlasts_plan(self) -> bool {
        use Source::*;
        match self {
            Move | WayBack | Resolve | EarlyStart | Image | Snapshot | Attempt | Script | Lease
            | Update | Turn | NotRequested | Record => true,
            Job | Down | OldImage | Writer | Preflight | Network | Refusal | Deferral
            | DeniedFile | Failure | Delay | Quarantine | Privilege => false,
        }
    }
}

impl Extent {
    /// Returns true if this extent names the compose service of an action, or the image that the
    /// action has to pull.
    fn names(&self, action: &Action) -> bool {
        match self {
            Extent::Image(image) => action.pull && action.image.declared.as_ref() == Some(image),
            Extent::ComposeService(key) => action.belongs_to(key),
            Extent::LeftOut | Extent::Stops | Extent::Changes => false,
        }
    }
}

impl Vetoes {
    /// Adds a veto if there is a `problem`. An earlier one of the same source and extent stays.
    pub fn add(&mut self, source: Source, on: Extent, problem: impl Into<Option<Problem>>) {
        if let Some(problem) = problem.into() {
            self.0.entry((source, on)).or_insert(Some(problem));
        }
    }

    /// Adds a veto that is no error.
    pub fn add_without_error(&mut self, source: Source) {
        self.0.insert((source, Extent::LeftOut), None);
    }

    /// Vetoes some images, in place of what the source has said about them before.
    pub fn add_images(&mut self, source: Source, images: UnavailableImages) {
        self.0.extend(images.into_iter().map(|(it, why)| ((source, Extent::Image(it)), Some(why))));
    }

    /// Vetoes some compose services, in place of what the source has said about them before.
    pub fn add_services(&mut self, source: Source, services: Blocked) {
        let veto = |(key, why)| ((source, Extent::ComposeService(key)), Some(why));
        self.0.extend(services.into_iter().map(veto));
    }

    /// Lifts the `Source::Image` veto of each image that also has a `Source::Update` veto. That is
    /// a moved tag which could not be pulled, and which the run goes ahead without. The failed pull
    /// then holds back neither files nor commit. The veto stays if one of the `actions` needs that
    /// pull.
    pub fn spare_updates(&mut self, actions: &[Action]) {
        for image in self.images_of(Source::Update).into_iter().map(Extent::Image) {
            if !actions.iter().any(|action| image.names(action)) {
                self.0.remove(&(Source::Image, image));
            }
        }
    }

    /// Drops the vetoes that were about a plan which the run has given up.
    pub fn forget_plan(&mut self) {
        self.0.retain(|(source, _), _| source.outlasts_plan());
    }

    /// The problem that keeps this very action from being taken.
    pub fn against(&self, action: &Action) -> Option<&Problem> {
        self.find(|source, on, problem| {
            on.names(action)
                && match action.step {
                    Step::Nothing | Step::Signal => false,
                    // A delay holds back starts too, but no removal.
                    step if source == Source::Delay => step != Step::Remove,
                    // An existing container may start, unless docker would make an empty folder in
                    // place of a mount that has vanished.
                    _ if action.starts_again() => problem.cause == Cause::MountMissing,
                    Step::Start | Step::Recreate | Step::Remove => true,
                }
        })
    }

    /// The first problem of an action's image or compose service, whether or not it stops the
    /// action.
    pub fn about(&self, action: &Action) -> Option<&Problem> {
        self.find(|_, on, _| on.names(action))
    }

    /// Returns true if there is a veto of this extent.
    pub fn cover(&self, extent: &Extent) -> bool {
        self.0.keys().any(|(_, on)| on == extent)
    }

    /// The first veto on all stops, with its source. It also forbids the stops for a snapshot.
    pub fn veto_on_stops(&self) -> Option<(Source, &Problem)> {
        let ((source, _), problem) = self.0.iter().find(|((_, on), _)| *on == Extent::Stops)?;
        Some((*source, problem.as_ref()?))
    }

    /// The error that the user sees.
    pub fn error(&self) -> Option<&Problem> {
        self.find(|_, _, _| true)
    }

    /// Returns true if a further problem of a source would become the error.
    pub fn would_show(&self, source: Source) -> bool {
        self.find(|other, _, _| other <= source).is_none()
    }

    /// Returns true if the files of the service may move to the target.
    pub fn files_may_move(&self) -> bool {
        !self.keep(&Keeps::Files)
    }

    /// Returns true if the files that define a stack may follow git, although the mounted ones
    /// stay. They may not if the commit is broken or forbidden, or if nothing changes after all.
    pub fn stack_files_may_move(&self) -> bool {
        use Source::*;
        ![WayBack, Resolve, Privilege, Script, Snapshot].into_iter().any(|source| self.has(source))
    }

    /// Returns true if the target commit must not count as deployed.
    pub fn keep_commit(&self) -> bool {
        self.keep(&Keeps::Commit)
    }

    /// Returns true if a source has a veto.
    pub fn has(&self, source: Source) -> bool {
        self.0.keys().any(|(other, _)| *other == source)
    }

    /// The first problem of a source.
    pub fn of(&self, source: Source) -> Option<&Problem> {
        self.find(|other, _, _| other == source)
    }

    /// The reason why an image is not available.
    pub fn image(&self, reference: &str) -> Option<&Problem> {
        self.find(|_, on, _| matches!(on, Extent::Image(image) if image == reference))
    }

    /// All images that are not available.
    pub fn images(&self) -> UnavailableImages {
        let all = &self.images_of(Source::Image) | &self.images_of(Source::Update);
        all.iter().filter_map(|it| Some((it.clone(), self.image(it)?.clone()))).into_map()
    }

    /// The images that a source has vetoed.
    pub fn images_of(&self, source: Source) -> BTreeSet<String> {
        let images = self.0.keys().filter_map(|veto| match veto {
            (other, Extent::Image(image)) if *other == source => Some(image.clone()),
            _ => None,
        });
        images.collect()
    }

    /// The compose services that a source has vetoed.
    pub fn services_of(&self, source: Source) -> Blocked {
        let services = self.0.iter().filter_map(|(veto, problem)| match veto {
            (other, Extent::ComposeService(key)) if *other == source => {
                Some((key.clone(), problem.clone()?))
            }
            _ => None,
        });
        services.into_map()
    }

    /// Returns true if any veto holds back the files, or the commit.
    fn keep(&self, files_or_commit: &Keeps) -> bool {
        self.0
            .keys()
            .any(|(source, _)| [files_or_commit, &Keeps::FilesAndCommit].contains(&&source.keeps()))
    }

    /// Returns the first problem that matches, in the order of the sources. Vetoes without an error
    /// are skipped.
    fn find(&self, is_it: impl Fn(Source, &Extent, &Problem) -> bool) -> Option<&Problem> {
        self.0
            .iter()
            .find_map(|((source, on), why)| why.as_ref().filter(|it| is_it(*source, on, it)))
    }
}

#[cfg(test)]
mod tests;
