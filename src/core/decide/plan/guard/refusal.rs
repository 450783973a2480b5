//! The refusals that the data guard knows. Plain values.

use std::collections::BTreeSet;

use crate::decide::plan::action::{Action, Reason, Step};
use crate::decide::plan::unmounted::Database;
use crate::decide::plan::{Resource, ServiceKey};

/// The way out of a change that leaves data behind. Without the pause, the daemon would start a
/// container again that was stopped for the copy.
pub(super) const MOVE_DATA: &str = "if the data is needed, move it by hand during a `renew pause`";

/// A change that renew does not make without an operator's consent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The kind of refusal.
    pub kind: RefusalKind,
    /// The compose project it is about.
    pub project: String,
    /// The compose services whose change is refused. Empty means all, removals included.
    pub services: BTreeSet<String>,
    /// The network or volume, by its key in the compose file. Other kinds have none.
    pub topology: Option<Resource>,
    /// A description of the change.
    pub description: String,
    /// Advice for the operator.
    pub way_out: String,
    /// Identifies this refusal for `renew accept`. Contains no secret.
    pub fingerprint: String,
}

/// The kinds of [`Refusal`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalKind {
    /// A writable mount would be dropped or point elsewhere.
    MountMoved,
    /// Git would replace a tracked file that was written on this host.
    WrittenFile,
    /// The containers of the project belong to another directory.
    ProjectMismatch,
    /// Containers would be created under the new name of a project.
    ProjectRenamed,
    /// Containers would be removed under the old name of a project.
    ProjectLeft,
    /// The declaration of an existing top-level network changed.
    Network,
    /// The declaration of an existing top-level volume changed.
    Volume,
    /// The containers were created outside renew from a definition that is not in git.
    MadeOtherwise,
    /// A compose service requests host privileges that the configuration does not allow. `renew
    /// accept` cannot override this.
    NotAllowed,
    /// A compose service could write the git or the state directory. An acceptance lasts as long as
    /// the exposure.
    ExposesRepository,
    /// A new image keeps its data in another `VOLUME` than the mounted one.
    VolumeMoved,
    /// A compose service would first start with a blank mount path or password.
    UnsetVariable,
    /// A stack or a compose service would be taken down, and that may be a mistake or lose track of data.
    Removal,
    /// The branch has lost commits since data was restored on this host.
    BranchMovedBack,
    /// A new container would get ciphertext as a secret.
    EncryptedSecret,
    /// The file of a secret that containers have would turn into ciphertext.
    EncryptedInPlace,
    /// A container would be deleted that has a database outside every mount. An acceptance lasts for good.
    DataInContainer,
    /// A container would be deleted whose search for such a database has not finished.
    SearchFailed,
    /// The first build by renew would lack files that the build by hand could see.
    UntrackedFiles,
    /// A default that came with an upgrade of renew would change a container that is older. It is no
    /// refusal of the guard, but `renew accept` lists it like one.
    LeftByUpgrade,
    /// A container would start on a new, empty volume, in place of one that has vanished. The preflight
    /// finds this and the next kind, and blocks the start.
    VolumeVanished,
    /// A stack would start for the first time while its folder runs under another project name.
    RunsAlready,
    /// The state has been lost, and with it any hold or quarantine. All changes wait for that.
    StateLost,
}

impl RefusalKind {
    /// Returns true if a consent would give a container the host or delete data, concerns all
    /// services, or takes a look at the host first. No page offers it.
    pub fn needs_shell(self) -> bool {
        match self {
            RefusalKind::NotAllowed
            | RefusalKind::ExposesRepository
            | RefusalKind::DataInContainer
            | RefusalKind::SearchFailed
            | RefusalKind::BranchMovedBack
            | RefusalKind::VolumeVanished
            | RefusalKind::RunsAlready
            | RefusalKind::StateLost => true,
            RefusalKind::MountMoved
            | RefusalKind::WrittenFile
            | RefusalKind::ProjectMismatch
            | RefusalKind::ProjectRenamed
            | RefusalKind::ProjectLeft
            | RefusalKind::Network
            | RefusalKind::Volume
            | RefusalKind::MadeOtherwise
            | RefusalKind::VolumeMoved
            | RefusalKind::UnsetVariable
            | RefusalKind::Removal
            | RefusalKind::EncryptedSecret
            | RefusalKind::EncryptedInPlace
            | RefusalKind::UntrackedFiles
            | RefusalKind::LeftByUpgrade => false,
        }
    }

    /// The public word.
    pub fn name(self) -> &'static str {
        match self {
            RefusalKind::MountMoved | RefusalKind::VolumeMoved => "mount_moved",
            RefusalKind::WrittenFile => "written_file",
            RefusalKind::ProjectMismatch => "project_mismatch",
            RefusalKind::ProjectRenamed | RefusalKind::ProjectLeft => "project_renamed",
            RefusalKind::Network | RefusalKind::Volume => "topology",
            RefusalKind::MadeOtherwise => "made_otherwise",
            RefusalKind::NotAllowed => "not_allowed",
            RefusalKind::ExposesRepository => "exposes_repository",
            RefusalKind::UnsetVariable => "unset_variable",
            RefusalKind::Removal => "removal",
            RefusalKind::EncryptedSecret | RefusalKind::EncryptedInPlace => "encrypted_value",
            RefusalKind::BranchMovedBack => "branch_moved_back",
            RefusalKind::DataInContainer => Database::REFUSAL,
            RefusalKind::SearchFailed => "search_failed",
            RefusalKind::UntrackedFiles => "untracked_files",
            RefusalKind::LeftByUpgrade => "left_by_upgrade",
            RefusalKind::VolumeVanished => "mount_missing",
            RefusalKind::RunsAlready => "runs_already",
            RefusalKind::StateLost => "state_lost",
        }
    }

    /// Returns true if a fingerprint is of this kind. Each begins with the word of its kind.
    pub fn has_fingerprint(self, fingerprint: &str) -> bool {
        fingerprint.starts_with(self.name())
    }
}

impl Refusal {
    /// Its network or volume in words, as in `network default`. Empty for other kinds.
    pub fn topology_in_words(&self) -> String {
        self.topology.as_ref().map(Resource::to_string).unwrap_or_default()
    }

    /// Returns true if it is about one of these `networks`.
    pub fn is_about_any(&self, networks: &BTreeSet<Resource>) -> bool {
        self.topology.as_ref().is_some_and(|it| networks.contains(it))
    }

    /// The compose services that it names.
    pub fn keys(&self) -> impl Iterator<Item = ServiceKey> {
        self.services.iter().map(|name| ServiceKey::new(&self.project, name))
    }

    /// Its key and description, with the compose service if it is about one.
    pub fn describe(&self) -> String {
        let only = self.services.first().filter(|_| self.services.len() == 1);
        let prefix = only.map(|name| format!("{name}: ")).unwrap_or_default();
        format!("{}: {prefix}{}", self.kind.name(), self.description)
    }

    /// Returns true if `action` would cause this refusal.
    pub fn is_caused_by(&self, action: &Action) -> bool {
        let named = self.services.is_empty() || self.services.contains(&action.compose_service);
        let causes = match self.kind {
            RefusalKind::ProjectLeft | RefusalKind::Removal => action.step == Step::Remove,
            RefusalKind::MountMoved | RefusalKind::WrittenFile
                if action.image.running.is_none() =>
            {
                action.makes()
            }
            RefusalKind::MountMoved | RefusalKind::WrittenFile | RefusalKind::MadeOtherwise => {
                action.step == Step::Recreate
            }
            RefusalKind::ProjectMismatch => action.step == Step::Remove || action.makes(),
            RefusalKind::DataInContainer | RefusalKind::SearchFailed => action.deletes(),
            RefusalKind::UntrackedFiles => action.builds(),
            RefusalKind::BranchMovedBack
            | RefusalKind::LeftByUpgrade
            | RefusalKind::VolumeVanished
            | RefusalKind::RunsAlready
            | RefusalKind::StateLost => false,
            // The file must not move, whatever `files_action` makes of that.
            RefusalKind::EncryptedInPlace => action.step != Step::Remove,
            // A pull brings another image, which is judged by the plan after it.
            RefusalKind::VolumeMoved => action.makes() && !action.pull,
            // Otherwise the plan would advise the operator to build it.
            RefusalKind::NotAllowed if action.step == Step::Nothing => {
                action.reason == Reason::NeedsBuild
            }
            RefusalKind::NotAllowed
            | RefusalKind::ProjectRenamed
            | RefusalKind::Network
            | RefusalKind::Volume
            | RefusalKind::UnsetVariable
            | RefusalKind::EncryptedSecret
            | RefusalKind::ExposesRepository => action.makes(),
        };
        self.project == action.project && named && causes
    }
}
