//! The table of all causes of problems, each with its stable key and its consequences.

use std::fmt;

/// The part of the system that a cause belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The compose files, scripts or containers of one service.
    Stack,
    /// The tree of the target commit, which is then refused for all services.
    Commit,
    /// The git repository, its history or its remote.
    Repository,
    /// An image registry.
    Registry,
    /// The docker engine itself. The action that met the problem is not delayed for it.
    Engine,
    /// The host's resources, tools and files, or somebody else who uses them.
    Host,
    /// The configuration, state and processes of renew.
    Renew,
}

/// The weight of a cause against the target. It decides what is rolled back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blame {
    /// A container ran and went bad, which speaks against everything that changed with it.
    Change,
    /// The engine refuses to start a container, which speaks against this compose service only.
    Service,
    /// The failure may pass by itself. A compose service is rolled back only if it is down.
    None,
    /// Somebody else worked on the same containers. The next run continues the change.
    Disturbed,
}

/// The time of the next attempt after a pull or an action has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retry {
    /// After the usual back-off.
    Later,
    /// In the next run, since this host can check the pull without asking a registry.
    NextRun,
    /// In the next run if a stopped container only has to be started, else after the back-off.
    NextStart,
    /// After the back-off, unless the registry, which did not answer, reports another cause first.
    OnAnswer,
}

/// Declares [`Cause`] from groups of `Name = "key"` that share their consequences.
macro_rules! causes {
    ($($consequences:tt { $($name:ident = $key:literal,)+ })+) => {
        /// The cause of a problem. JSON, state and text call its key the `reason`.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Cause {
            $($(#[doc = concat!("The reason `", $key, "`.")] $name,)+)+
            /// A stored key that this version does not know. It is passed on unchanged.
            Unknown(Box<str>),
        }

        impl Cause {
            /// All causes that this version knows.
            pub const ALL: &[Cause] = &[$($(Cause::$name,)+)+];

            /// Returns the stable key, for output and state only.
            pub fn key(&self) -> &str {
                match self {
                    $($(Cause::$name => $key,)+)+
                    Cause::Unknown(key) => key,
                }
            }

            fn consequences(&self) -> (Owner, Blame, Retry) {
                match self {
                    $($(Cause::$name)|+ => $consequences,)+
                    Cause::Unknown(_) => (Owner::Renew, Blame::None, Retry::Later),
                }
            }
        }
    };
}

causes! {
    (Owner::Stack, Blame::Change, Retry::Later) {
        Exited = "exited", Restarting = "restarting", Unhealthy = "unhealthy",
        LocalUrl = "local_url", CutOff = "cut_off", HookFailed = "hook_failed",
    }
    (Owner::Stack, Blame::Service, Retry::Later) {
        CannotStart = "cannot_start",
    }
    (Owner::Stack, Blame::None, Retry::NextRun) {
        ImageReference = "image_reference",
    }
    (Owner::Stack, Blame::None, Retry::Later) {
        NotAllowed = "not_allowed", ComposeUntold = "compose_untold", NotAFile = "not_a_file",
        LeadsOutside = "leads_outside", ComposeFileMissing = "compose_file_missing",
        ComposeConfig = "compose_config", ComposeAnswer = "compose_answer",
        RemoteInclude = "remote_include", ComposeEnvFile = "compose_env_file",
        UnsetVariable = "unset_variable", PrivatePath = "private_path",
        UnsupportedProvider = "unsupported_provider", EncryptedValue = "encrypted_value",
        DeclaredTwice = "declared_twice", ComposeFailed = "compose_failed",
        ComposeTimeout = "compose_timeout", PreScript = "pre_script",
        ScriptMissing = "script_missing", ScriptUnusable = "script_unusable",
        NotCreated = "not_created", NotReplaced = "not_replaced", NotConnected = "not_connected",
        NotStarted = "not_started", Quarantined = "quarantined", RetriedLater = "retried_later",
        RollbackFailed = "rollback_failed", RollbackImpossible = "rollback_impossible",
        NotReached = "not_reached", ExposesRepository = "exposes_repository",
        FolderName = "folder_name", NewStack = "new_stack", BuildFailed = "build_failed",
    }
    (Owner::Commit, Blame::None, Retry::Later) {
        GitTreeMalformed = "git_tree_malformed", GitTreeTooLarge = "git_tree_too_large",
        StateInCommit = "state_in_commit", GitPartialClone = "git_partial_clone",
    }
    (Owner::Repository, Blame::None, Retry::Later) {
        RepoMissing = "repo_missing", NotARepository = "not_a_repository",
        OtherBranch = "other_branch", NoSuchBranch = "no_such_branch", GitFetch = "git_fetch",
        GitAuth = "git_auth", GitTimeout = "git_timeout", GitLock = "git_lock",
        GitFailed = "git_failed", NothingCommitted = "nothing_committed", Unmerged = "unmerged",
        GitCredentials = "git_credentials", GitHostKey = "git_host_key", GitLocked = "git_locked",
        GitCorrupt = "git_corrupt", RepoUrl = "repo_url", RepoDir = "repo_dir",
        GitConfigOpen = "git_config_open", Unsigned = "unsigned", UnknownSigner = "unknown_signer",
        KeyExpired = "key_expired", KeyRevoked = "key_revoked", BadSignature = "bad_signature",
        NotFastForward = "not_fast_forward", RemoteUnprotected = "remote_unprotected",
        Submodule = "submodule", UnsupportedSubmodule = "unsupported_submodule",
        UnsupportedLfs = "unsupported_lfs", UnsupportedFilter = "unsupported_filter",
        OutsideSparse = "outside_sparse_checkout", InputTooLarge = "input_too_large",
        UntrackedInTheWay = "untracked_in_the_way", CommitGone = "commit_gone",
        FileDenied = "file_denied",
    }
    // Pushes and enrolment.
    (Owner::Renew, Blame::None, Retry::Later) {
        NoFleet = "no_fleet", NoAuthority = "no_authority", FleetFiles = "fleet_files",
        UnknownMember = "unknown_member", NotEnrolled = "not_enrolled",
        InvitationRefused = "invitation_refused", PinMismatch = "pin_mismatch",
        CertificateRequired = "certificate_required", CertificateUnknown = "certificate_unknown",
        CertificateExpired = "certificate_expired", CertificateRevoked = "certificate_revoked",
        CertificateDue = "certificate_due", ClockWrong = "clock_wrong",
        PushListener = "push_listener", Unreachable = "unreachable", NoAnswer = "no_answer",
        KeyInTree = "key_in_tree", NeedBase = "need_base", BadPack = "bad_pack",
        PushTooLarge = "push_too_large", PushSuperseded = "push_superseded",
        PushOff = "push_off",
    }
    // Warnings about the configuration.
    (Owner::Renew, Blame::None, Retry::Later) {
        NoEffect = "no_effect", AmbiguousSchedule = "ambiguous_schedule",
        WindowMissed = "window_missed", QuorumUnreachable = "quorum_unreachable",
        SharedProject = "shared_project", UnusedPrivilege = "unused_privilege",
        PrivilegesUnknown = "privileges_unknown", ConfigInRepository = "config_in_repository",
        StopsFirst = "stops_first", SnapshotWithPeers = "snapshot_with_peers",
    }
    // Self-update.
    (Owner::Renew, Blame::None, Retry::Later) {
        UpdateSource = "update_source", UpdateDownload = "update_download",
        UpdateSignature = "update_signature", UpdateToolchain = "update_toolchain",
        UpdateBuild = "update_build", UpdateBad = "update_bad", UpdateHalted = "update_halted",
        UpdateOff = "update_off", UpdateUnsafe = "update_unsafe",
    }
    (Owner::Registry, Blame::None, Retry::OnAnswer) {
        PullNetwork = "pull_network", PullStalled = "pull_stalled", PullFailed = "pull_failed",
    }
    (Owner::Registry, Blame::None, Retry::Later) {
        ImageNotFound = "image_not_found", ImagePlatform = "image_platform",
        PullDenied = "pull_denied", PullRateLimited = "pull_rate_limited",
        ImageUnknown = "image_unknown", ImageTooNew = "image_too_new",
    }
    (Owner::Engine, Blame::None, Retry::Later) {
        EngineNotRunning = "engine_not_running", EngineDenied = "engine_denied",
        EngineTooOld = "engine_too_old", EngineRefused = "engine_refused", Engine = "engine",
        EngineInterrupted = "engine_interrupted",
    }
    (Owner::Host, Blame::Disturbed, Retry::Later) {
        NameTaken = "name_taken", Vanished = "vanished",
    }
    (Owner::Host, Blame::None, Retry::NextRun) {
        DiskLow = "disk_low",
    }
    // Snapshots of data.
    (Owner::Host, Blame::None, Retry::Later) {
        SnapshotImpossible = "snapshot_impossible", SnapshotTooLarge = "snapshot_too_large",
        SnapshotFailed = "snapshot_failed", RestoreFailed = "restore_failed",
        NoSnapshot = "no_snapshot", CopyInUse = "copy_in_use", CopyInContext = "copy_in_context",
        StopKilled = "stop_killed", BranchMovedBack = "branch_moved_back",
        CopyLeft = "copy_left", RollbackOpen = "rollback_open",
    }
    (Owner::Host, Blame::None, Retry::NextStart) {
        PortTaken = "port_taken", AddressTaken = "address_taken",
        AddressOutside = "address_outside", NetworkMissing = "network_missing",
        ContainerMissing = "container_missing", RuntimeMissing = "runtime_missing",
        DeviceMissing = "device_missing", MountMissing = "mount_missing",
    }
    (Owner::Host, Blame::None, Retry::Later) {
        GitMissing = "git_missing", GitTooOld = "git_too_old", AllowedSigners = "allowed_signers",
        SignatureTool = "signature_tool", EnvFileOpen = "env_file_open",
        DockerConfigOpen = "docker_config_open", EnvFileMissing = "env_file_missing",
        EnvFileUnreadable = "env_file_unreadable", EnvFileChanging = "env_file_changing",
        EnvFileCompose = "env_file_compose", EnvFileSyntax = "env_file_syntax",
        TimeZone = "time_zone", ComposeMissing = "compose_missing",
        ComposeTooOld = "compose_too_old", DockerContext = "docker_context",
        DockerHost = "docker_host", RunsAlready = "runs_already", SubnetTaken = "subnet_taken",
        NetworkForeign = "network_foreign", VolumeMissing = "volume_missing",
        Credentials = "credentials", DiskFull = "disk_full", HealthTls = "health_tls",
        NetworkInUse = "network_in_use", EnvCommand = "env_command",
        EnginePodman = "engine_podman", EngineRootless = "engine_rootless",
        SwarmStack = "swarm_stack", TreeUnwritable = "tree_unwritable",
        CloneBehind = "clone_behind", OverrideUnlisted = "override_unlisted",
        StateMounted = "state_mounted", DiskUnknown = "disk_unknown", PeerDown = "peer_down",
        ClockBehind = "clock_behind", ClockUnsynchronized = "clock_unsynchronized",
        UnitMissing = "unit_missing", UnitInactive = "unit_inactive", UnitRestart = "unit_restart",
        OldTimer = "old_timer", RivalUpdater = "rival_updater", NoStacks = "no_stacks",
        LeaseTaken = "lease_taken", LeaseUnreachable = "lease_unreachable",
        LeaseMisconfigured = "lease_misconfigured", DecryptCommand = "decrypt_command",
        EngineSnap = "engine_snap", NotifyAddress = "notify_address",
    }
    (Owner::Renew, Blame::None, Retry::Later) {
        Config = "config", ServiceRemoved = "service_removed", NoRelease = "no_release",
        BackAlready = "back_already", StateDir = "state_dir", StateDirOpen = "state_dir_open",
        StateUnreadable = "state_unreadable", StateWrite = "state_write",
        StateNewer = "state_newer", Lock = "lock", Export = "export", TempDir = "temp_dir",
        BusyTooLong = "busy_too_long", Busy = "busy", ProjectBusy = "project_busy", Panic = "panic",
        WorkerStuck = "worker_stuck", AlreadyRunning = "already_running",
        ControlSocket = "control_socket", DaemonSilent = "daemon_silent", Threads = "threads",
        Listen = "listen", Heartbeat = "heartbeat", WebhookSecret = "webhook_secret",
        WebhookSignature = "webhook_signature", WebhookReplayed = "webhook_replayed",
        NotFound = "not_found", Method = "method", BadRequest = "bad_request",
        Stopping = "stopping", Interrupted = "interrupted",
    }
}

impl Cause {
    /// Reads a stored key.
    pub fn from_key(key: &str) -> Cause {
        let known = Cause::ALL.iter().find(|cause| cause.key() == key);
        known.cloned().unwrap_or_else(|| Cause::Unknown(key.into()))
    }

    /// Returns the part of the system that the cause belongs to.
    pub fn owner(&self) -> Owner {
        self.consequences().0
    }

    /// Returns the weight of the cause against the target.
    pub fn blame(&self) -> Blame {
        self.consequences().1
    }

    /// Returns the time of the next attempt.
    pub fn retry(&self) -> Retry {
        self.consequences().2
    }

    /// Returns true if the target is at fault, false if the failure may pass by itself.
    pub fn speaks_against_target(&self) -> bool {
        match self.blame() {
            Blame::Change | Blame::Service => true,
            Blame::None | Blame::Disturbed => false,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key())
    }
}

#[cfg(test)]
mod tests {
    use super::{Blame, Cause, Owner, Retry};

    fn keys(select: fn(&Cause) -> bool) -> String {
        let selected = Cause::ALL.iter().filter(|cause| select(cause));
        selected.map(Cause::key).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn consequences_and_their_causes() {
        for (found, expected) in [
            (
                keys(Cause::speaks_against_target),
                "exited restarting unhealthy local_url cut_off hook_failed cannot_start",
            ),
            (keys(|c| c.blame() == Blame::Service), "cannot_start"),
            (keys(|c| c.blame() == Blame::Disturbed), "name_taken vanished"),
            (keys(|c| c.retry() == Retry::NextRun), "image_reference disk_low"),
            (keys(|c| c.retry() == Retry::OnAnswer), "pull_network pull_stalled pull_failed"),
            (
                keys(|c| c.retry() == Retry::NextStart),
                "port_taken address_taken address_outside network_missing container_missing \
                 runtime_missing device_missing mount_missing",
            ),
            (
                keys(|c| c.owner() == Owner::Commit),
                "git_tree_malformed git_tree_too_large state_in_commit git_partial_clone",
            ),
            (
                keys(|c| c.owner() == Owner::Engine),
                "engine_not_running engine_denied engine_too_old engine_refused engine \
                 engine_interrupted",
            ),
        ] {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn every_key_is_read_back_even_an_unknown_one() {
        for cause in Cause::ALL {
            assert_eq!(Cause::from_key(cause.key()), *cause);
        }
        let unknown = Cause::from_key("of_a_later_version");
        assert_eq!(unknown.key(), "of_a_later_version");
        assert!(!unknown.speaks_against_target());
    }
}
