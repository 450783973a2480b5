//! The three axes of the table, the cells that it leaves out, and selections of the others.

use std::collections::BTreeSet;
use std::fmt;

use crate::support::Random;

/// Declares an enum, and `ALL` with each of its variants.
macro_rules! axis {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name { $($(#[$doc])* $variant,)* }

        impl $name {
            pub const ALL: &[$name] = &[$($name::$variant,)*];
        }
    };
}

pub(super) use axis;

axis! {
    /// The reason why the change does not run.
    State {
        /// None: the change comes after the event.
        Settled,
        Window,
        Approval,
        /// The same in `x-renew`, where a commit gives it.
        ApprovalInGit,
        /// `image_min_age`.
        TooNew,
        /// A one-shot runs on the data that is to be copied.
        Job,
        /// Another process is still downloading the commit.
        Download,
        Lease,
        Gate,
        /// `pre_script` objects.
        Script,
        /// A backup tool has stopped the container.
        Backup,
        /// A person has stopped it.
        Stopped,
        Paused,
        /// The commit also has a mistake in `x-renew`.
        Unresolved,
        /// The commit also mounts an external volume that is missing.
        Preflight,
        /// The data is larger than `snapshot_max_bytes`.
        NoSnapshot,
        /// The commit also moves a mount.
        Refused,
        /// The container has a database outside every mount.
        Unmounted,
        /// Another service has failed with the mounted file.
        SharedFile,
        Quarantined,
        Held,
        FailedRollback,
    }
}

axis! {
    /// The difference between the old version and the new one.
    Change {
        GitTag,
        /// The same with `snapshot: true` in place of a list.
        AllData,
        MovedTag,
        Build,
        StatelessBuild,
        Variable,
        /// The same in a stack that runs with an untracked override.
        Overridden,
        File,
        Secret,
        Sealed,
    }
}

axis! {
    /// What happens meanwhile.
    Event {
        Nothing,
        Removed,
        Up,
        /// The same with another version of compose than renew has.
        OtherUp,
        Pull,
        RenewUp,
        Neighbour,
        RenamedService,
        RenamedFolder,
        LostState,
        /// `renew leave`, after which a sync takes the stack over again.
        Left,
        Pruned,
        BesideDaemon,
        /// The container starts again on an empty mounted file, as after a power cut.
        TornFile,
    }
}

impl State {
    /// The variants of `Why` and `Source` in the product that this row brings about.
    pub fn reasons(self) -> &'static [&'static str] {
        match self {
            State::Settled => &[],
            State::TooNew => &["Age"],
            State::Window => &["Window", "Deferral"],
            State::Approval | State::ApprovalInGit => &["Approval"],
            State::Job => &["Job"],
            State::Download => &["Download"],
            State::Lease => &["LeaseSlot", "Lease", "Turn"],
            State::Gate | State::Refused | State::Unmounted => &["Refusal"],
            State::Script => &["Script"],
            State::Backup => &["Tool"],
            State::Stopped => &["Stop"],
            State::Paused => &["Pause"],
            State::Unresolved => &["Unusable", "Resolve"],
            State::Preflight | State::NoSnapshot => &["Preflight", "Obstacle", "Down"],
            State::SharedFile => &["SharedFile", "FailedFile"],
            State::Quarantined => &["Quarantine"],
            State::Held => &["Hold"],
            State::FailedRollback => &["Failure", "Delay"],
        }
    }

    /// Returns true if the new version may have run once, before it went back.
    pub fn follows_rollback(self) -> bool {
        matches!(self, State::SharedFile | State::Quarantined | State::Held | State::FailedRollback)
    }
}

/// The reasons that have no row, each group with the explanation.
pub const WITHOUT_ROW: &[(&[&str], &str)] = &[
    (&["Build", "Rollback", "WayBack", "Order", "Restore"], "they end with their run"),
    (&["Move", "EarlyStart", "Snapshot", "Attempt", "Record"], "the kill matrix has these faults"),
    (
        &["Image", "OldImage", "Update", "NotRequested", "Pull"],
        "there is no image that could be started",
    ),
    (
        &["Companion", "Dependency", "MissingImage", "NeededBy", "SharedImage"],
        "they take a tie, as the histories have",
    ),
    (&["Network"], "it takes a network, as the histories have"),
    (&["Writer"], "it takes a second writer, as the histories of writers have"),
    (&["Frozen", "Rename", "HostFile"], "they block as a refusal does"),
    (
        &["EmptyHeir"],
        "it takes a rename with an anonymous volume, as the histories of writers have",
    ),
    (&["Upgrade"], "it takes the record of an earlier release, as `make upgrades` has"),
    (&["LostState"], "it takes a host without `state_dir`, and holds as a window does"),
    (&["Repaired"], "it holds only the container of renew itself"),
    (&["Retry"], "it is a quarantine with an end"),
    (&["StartOutage"], "nothing starts meanwhile"),
    (&["DeniedFile", "Privilege"], "they block as the preflight does, on hosts of another kind"),
];

impl Change {
    pub fn is_image(self) -> bool {
        self.needs_snapshot() || self == Change::StatelessBuild
    }

    pub fn needs_snapshot(self) -> bool {
        matches!(self, Change::GitTag | Change::AllData | Change::MovedTag | Change::Build)
    }

    /// Returns true if compose needs renew to get the value.
    pub fn is_secret(self) -> bool {
        matches!(self, Change::Secret | Change::Sealed)
    }
}

#[derive(Clone, Copy)]
pub struct Cell {
    pub state: State,
    pub change: Change,
    pub event: Event,
}

impl Cell {
    /// The reason why the cell cannot exist, or why the promise cannot hold in it.
    pub fn exemption(self) -> Option<&'static str> {
        use State::{Gate, Job, NoSnapshot, Paused, Refused, Script, SharedFile, TooNew};
        let Cell { state, change, event } = self;
        Some(match (state, event) {
            (TooNew, _) if change != Change::MovedTag => "only a moved tag has an age",
            (Job | NoSnapshot, _) if !change.needs_snapshot() => {
                "only a new image on data needs a snapshot"
            }
            (State::Lease | Gate | NoSnapshot, _) if change == Change::AllData => {
                "`snapshot: true` copies nothing in a fleet, and never blocks"
            }
            (Refused, _) if change == Change::StatelessBuild => "there is no data to guard",
            (SharedFile, _) if change != Change::File => "only a mounted file is shared",
            (_, Event::LostState | Event::Left) if state == Paused || state.follows_rollback() => {
                "a pause, a quarantine and a hold are lost with the state"
            }
            (Job, Event::LostState | Event::Left) => {
                "only the record tells a running job from a server"
            }
            (_, Event::LostState | Event::Left)
                if change == Change::Secret && state != State::Settled =>
            {
                "no commit has the old value, so the container is reported as made otherwise"
            }
            (State::Backup, Event::LostState) if change == Change::Sealed => {
                "the stopped container cannot start without its old plain text"
            }
            (State::Stopped, Event::LostState | Event::Left) => {
                "without the record, only the engine's short memory tells of the stop"
            }
            (Gate | Script | State::Backup | State::Unmounted, Event::Removed) => {
                "these protect a container, and end with it"
            }
            (State::Download, Event::LostState | Event::Left) => "the download ends with the state",
            (State::Download, Event::RenamedService | Event::RenamedFolder) => {
                "that commit has not arrived either"
            }
            (State::Backup | State::Stopped, Event::TornFile) => {
                "a stopped container starts on no file"
            }
            (Refused, Event::RenamedService) => "the data guard compares mounts under one name",
            (Paused, Event::Pull) if change == Change::MovedTag => "no run sees that pull",
            (Paused, Event::RenewUp) if change == Change::Secret => {
                "a value outside git that changes during a pause may be the person's hotfix"
            }
            (Paused, Event::RenamedFolder)
                if matches!(change, Change::GitTag | Change::AllData | Change::Variable) =>
            {
                "the new folder has no older compose file, and no run warns of that"
            }
            (_, Event::RenamedService | Event::RenamedFolder) if change == Change::Overridden => {
                "no commit renames anything in a file of the host"
            }
            _ => return None,
        })
    }

    /// Every cell without an exemption.
    pub fn all() -> Vec<Cell> {
        let mut cells = Vec::new();
        for &state in State::ALL {
            for &change in Change::ALL {
                cells.extend(Event::ALL.iter().map(|&event| Cell { state, change, event }));
            }
        }
        cells.retain(|cell| cell.exemption().is_none());
        cells
    }

    /// Few cells among which every two values meet that can. Each seed gives others.
    pub fn covering_every_pair(seed: u64) -> Vec<Cell> {
        let mut cells = Cell::all();
        let mut random = Random(seed);
        cells.sort_by_cached_key(|_| random.below(usize::MAX));
        let mut open: BTreeSet<_> = cells.iter().flat_map(Cell::pairs).collect();
        let mut chosen = Vec::new();
        for n_new in [3, 2, 1] {
            for cell in &cells {
                let pairs = cell.pairs();
                if pairs.iter().filter(|pair| open.contains(*pair)).count() == n_new {
                    open.retain(|pair| !pairs.contains(pair));
                    chosen.push(*cell);
                }
            }
        }
        chosen
    }

    /// Returns true for its name, in which `*` may stand for any of the three parts.
    pub fn matches(self, pattern: &str) -> bool {
        let name = self.to_string();
        let mut parts = name.split(':').zip(pattern.split(':'));
        parts.all(|(own, wanted)| wanted == "*" || own.eq_ignore_ascii_case(wanted))
    }

    pub fn pairs(&self) -> [String; 3] {
        let Cell { state, change, event } = self;
        [
            format!("{state:?}:{change:?}:*"),
            format!("{state:?}:*:{event:?}"),
            format!("*:{change:?}:{event:?}"),
        ]
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}:{:?}:{:?}", self.state, self.change, self.event)
    }
}
