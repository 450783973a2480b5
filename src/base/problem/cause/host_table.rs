//! The causes that lie in the host, its engine or a registry. `table` has the others, and explains an entry.

/// Declares [`Cause`](super::Cause) from the `others` and these.
macro_rules! with_host_causes {
    ($($others:tt)*) => {
        causes! {
            $($others)*
            (Owner::Registry, Blame::None, Retry::OnAnswer) {
                /// The registry is unreachable, or the pull makes no progress.
                PullNetwork = "pull_network", PullStalled = "pull_stalled" in Image: "Check the network, or raise `timeouts.pull`.";
                /// The pull failed for another cause.
                PullFailed = "pull_failed" in Image: "Try `docker pull` by hand.";
            }
            (Owner::Registry, Blame::None, Retry::Later) {
                /// The image does not exist, or `pull_policy` forbids the pull.
                ImageNotFound = "image_not_found" in Image: "Correct the name, or push the image.";
                /// The image is not built for this architecture, or for its `platform:`.
                ImagePlatform = "image_platform" in Image: "Publish it for that one too.";
                /// The registry denies access.
                PullDenied = "pull_denied" in Image: "Check the name; `docker login` as renew's user.";
                /// The registry limits requests.
                PullRateLimited = "pull_rate_limited" in Image: "Wait; `docker login` may raise the limit.";
                /// Neither renew nor the engine can look a tag up, so it may have moved unnoticed. Also shown by `renew sync` and `renew doctor`.
                ImageUnknown = "image_unknown" in Image: "Check the network and the login; try `docker pull` by hand.";
                /// A moved tag has not had its digest for [`image_min_age`](rules/images.md#minimum-age).
                ImageTooNew = "image_too_new" in Image: "Wait, or `renew sync --now`. If the tag moves too often, lower the age.";
            }
            (Owner::Engine, Blame::None, Retry::Later) {
                /// Nothing listens on docker's socket.
                EngineNotRunning = "engine_not_running" in Host: "`systemctl start docker`";
                /// This user may not use the socket.
                EngineDenied = "engine_denied" in Host: "Use sudo, or join the group `docker`.";
                /// The engine's API is older than 1.41.
                EngineTooOld = "engine_too_old" in Host: "Install a supported version of docker.";
                /// The engine rejected a request, or gave no usable answer.
                EngineRefused = "engine_refused", Engine = "engine" in Host: "Read `journalctl -u docker`.";
                /// Docker was stopped during the run.
                EngineInterrupted = "engine_interrupted" in Failed: "None: the next run continues.";
            }
            (Owner::Host, Blame::Disturbed, Retry::Later) {
                /// Another container has the name.
                NameTaken = "name_taken" in Blocked: "Rename or remove it, or change `container_name`.";
                /// Something removed the container during the change.
                Vanished = "vanished" in Failed: "Turn off other updaters; the next run continues.";
            }
            (Owner::Host, Blame::None, Retry::NextRun) {
                /// Less than `disk_floor` would remain after a pull or a snapshot.
                DiskLow = "disk_low" in Image: "Free space; see `docker system df` and `df -h`.";
            }
            (Owner::Host, Blame::None, Retry::Later) {
                /// The data [cannot be copied](rules/snapshots.md#when-a-change-is-blocked), or exceeds `snapshot_max_bytes`.
                SnapshotImpossible = "snapshot_impossible", SnapshotTooLarge = "snapshot_too_large" in Blocked: "Remove the named obstacle, raise the limit, or list less data.";
                /// The copy failed, or a container started during it. The old containers run again.
                SnapshotFailed = "snapshot_failed" in Blocked: "Remove the cause that `cp` names; a later run tries again.";
                /// A change has gone on without a [live snapshot](rules/snapshots.md#the-live-snapshot) of some of its data.
                SnapshotSkipped = "snapshot_skipped" in Rollback: "Nothing is needed. A list under `snapshot` stops the stack for a copy, and `false` takes none.";
                /// A rollback has brought the old version back on data that the failed one may have written.
                DataStays = "data_stays" in Rollback: "Check the data. If there is a snapshot, the message has the command that restores it.";
                /// The data cannot go back: a foreign container can write it, a copy is gone, or the disk fails. Once a restore has begun, no container is created.
                RestoreFailed = "restore_failed" in Rollback: "Remove that cause. `renew discard NAME` gives up a copy that is gone.";
                /// The release has no [snapshot](snapshots.md), or its copy was deleted.
                NoSnapshot = "no_snapshot" in Rollback: "`renew why NAME` lists the others. Without `--with-data` the data stays.";
                /// A container or an unfinished restore uses the copy that `renew discard` was to delete.
                CopyInUse = "copy_in_use" in Rollback: "Restart the named container, or let the restore finish.";
                /// A container of another stack still reads the data that a restore has replaced, and [renew has not restarted it](rules/snapshots.md#readers-in-other-stacks).
                StaleReader = "stale_reader" in Rollback: "Run `docker restart` for it.";
                /// A container can read a copy of data through a mount of a parent folder, and [renew cannot move the copy](rules/snapshots.md#where-the-copies-are).
                CopyReadable = "copy_readable" in Rollback: "Mount less of that disk, or delete the copy with `renew discard NAME --copy ID`.";
                /// A build by hand would take copies of data into its image.
                CopyInContext = "copy_in_context" in Rollback: "Add `**/.renew-data` to `.dockerignore`.";
                /// A container did not stop in time for a snapshot or a restore, and was killed.
                StopKilled = "stop_killed" in Rollback: "Raise its `stop_grace_period`.";
                /// The branch has lost commits since data was restored on this host.
                BranchMovedBack = "branch_moved_back" in Commit: "Push them again, or `renew accept NAME` follows the branch as it is.";
                /// A removed service has left a copy of its data.
                CopyLeft = "copy_left" in Rollback: "`renew discard NAME --copy ID` deletes it.";
                /// No run has finished an order of `renew rollback` or `renew restore`.
                RollbackOpen = "rollback_open" in Rollback: "Resume the service or remove the obstacle. `renew follow NAME` calls it off.";
                /// Git is missing or too old.
                GitMissing = "git_missing", GitTooOld = "git_too_old" in Host: "Install a [supported version](../README.md#install-run-and-test).";
                /// The list is unusable, or others can change it or the tree.
                AllowedSigners = "allowed_signers" in Commit: "Keep it outside the tree; let root own both.";
                /// ssh-keygen or gpg cannot be run.
                SignatureTool = "signature_tool" in Commit: "Install the package that the message names.";
                /// Other users have access to the env file.
                EnvFileOpen = "env_file_open" in Doctor: "`chmod 0600` it.";
                /// Another user can change docker's configuration or plugin.
                DockerConfigOpen = "docker_config_open" in Host: "Let root own it, or set `docker.config_dir`.";
                /// `env_file` or the destination of its link is missing, unreadable, not a regular file, or over 1 MiB.
                EnvFileMissing = "env_file_missing", EnvFileUnreadable = "env_file_unreadable" in Resolve: "Restore it.";
                /// The env file is being written continuously.
                EnvFileChanging = "env_file_changing" in Resolve: "Write a new file and rename it over the old one.";
                /// A line is invalid, or sets a `COMPOSE_` variable.
                EnvFileCompose = "env_file_compose", EnvFileSyntax = "env_file_syntax" in Resolve: "Correct or remove the line that the message names.";
                /// The host's time zone is unknown, so no window opens.
                TimeZone = "time_zone" in Refused: "Correct `TZ` or `/etc/localtime`.";
                /// The compose plugin is missing or too old.
                ComposeMissing = "compose_missing", ComposeTooOld = "compose_too_old" in Host: "Install a supported version.";
                /// A new container would lose a device, since [this compose ignores its key](rules/refusals.md#keys-that-compose-ignores).
                DeviceDropped = "device_dropped" in Refused: "Install compose 2.30 or newer.";
                /// The address or context names no local Unix socket.
                DockerContext = "docker_context", DockerHost = "docker_host" in Host: "Set `docker.host`.";
                /// The stack [runs under another project name](rules/refusals.md#a-stack-that-runs-under-another-name), from the same folder or on the same data.
                RunsAlready = "runs_already" in Blocked: "Set `compose_project_name` to that name.";
                /// The state that `.renew` led to [is gone](moving.md#restore-after-loss-of-state), and with it any hold or quarantine.
                StateLost = "state_lost" in Refused: "Read `renew plan`, then run `renew accept NAME`.";
                /// The subnet overlaps another, or docker has none left.
                SubnetTaken = "subnet_taken" in Blocked: "Choose another, or remove unused networks.";
                /// Something else created a network of that name, and compose before 5.4 refuses it. As a warning of `renew doctor`: a container was [joined to it by hand](rules/ordering.md#networks-that-were-joined-by-hand).
                NetworkForeign = "network_foreign" in Blocked: "Declare it `external`, or use another name.";
                /// An external volume does not exist.
                VolumeMissing = "volume_missing" in Blocked: "Create it, or start the stack that does.";
                /// Docker's credentials cannot be read.
                Credentials = "credentials" in Image: "Repair its `config.json` or the credential helper.";
                /// The disk of docker, of the state or of the clone is full.
                DiskFull = "disk_full" in Image: "Free space; see `docker system df` and `df -h`.";
                /// A program that renew started was killed, most likely for lack of memory.
                Killed = "killed" in Host: "Free memory, or set [`workers`](small-hosts.md#memory) to 1.";
                /// https to the peers cannot be set up.
                HealthTls = "health_tls" in Refused: "Install `ca-certificates`.";
                /// A network must be recreated, but a foreign container uses it.
                NetworkInUse = "network_in_use" in Blocked: "Stop or disconnect that container.";
                /// The [command](secrets.md#when-a-command-fails) failed or printed no variable.
                EnvCommand = "env_command" in Resolve: "Run it by hand, and check its key.";
                /// The engine has [limits](reference/platforms.md#engines).
                EnginePodman = "engine_podman", EngineRootless = "engine_rootless", EngineSnap = "engine_snap" in Doctor: "Check that your stacks stay within them.";
                /// A swarm stack has this name.
                SwarmStack = "swarm_stack" in Blocked: "Remove the service from `renew.json`, or the stack from the swarm.";
                /// The tree's owner cannot write to it.
                TreeUnwritable = "tree_unwritable" in Doctor: "Correct owner and mode, or remount the disk.";
                /// The clone is not at the newest commit.
                CloneBehind = "clone_behind" in Doctor: "`renew plan`, then `renew sync`";
                /// A compose file is in use that renew does not read.
                OverrideUnlisted = "override_unlisted" in Doctor: "Add it to `compose_files`.";
                /// A container can see the state, which holds secrets.
                StateMounted = "state_mounted" in Doctor: "Mount less, or move `state_dir`.";
                /// renew cannot see the disk of docker's images, or cannot find containerd's folder, so `disk_floor` does not protect it.
                DiskUnknown = "disk_unknown" in Doctor: "Name that folder as `root` in `/etc/containerd/config.toml`, or watch the free space yourself.";
                /// A peer's health URL fails.
                PeerDown = "peer_down" in Doctor: "Check that host.";
                /// The clock is behind, or has no time server.
                ClockBehind = "clock_behind", ClockUnsynchronized = "clock_unsynchronized" in Doctor: "`timedatectl set-ntp true`";
                /// Nothing runs renew, now or after a reboot.
                UnitMissing = "unit_missing", UnitInactive = "unit_inactive" in Doctor: "`systemctl enable --now renew`";
                /// The working tree or the state has another path in [renew's container](container.md#paths) than on the host.
                PathDiffers = "path_differs" in Host: "Mount it at the same path, with the printed line.";
                /// [renew's container](container.md#paths) does not mount a path of the host.
                PathUnseen = "path_unseen" in Host: "Add the printed line to renew's compose file.";
                /// [renew's container](container.md#the-compose-file) lacks the host's network, processes or name, or the right to look into processes.
                NamespaceMissing = "namespace_missing" in Host: "Add the printed line to renew's compose file.";
                /// The host lacks the [script that passes commands](container.md#run-commands) to renew's container.
                CommandMissing = "command_missing" in Doctor: "`docker exec renew renew init --command`";
                /// renew does not update itself in a container.
                InContainer = "in_container" in Host: "Remove `self_update`, and pull a newer image.";
                /// The unit would not restart the daemon.
                UnitRestart = "unit_restart" in Doctor: "Set `Restart=always`.";
                /// Another job or container deploys too, and would undo rollbacks.
                OldTimer = "old_timer", RivalUpdater = "rival_updater" in Doctor: "Turn it off.";
                /// `renew init` or `renew validate --compose` found no compose project in git, or several files to choose from.
                NoStacks = "no_stacks" in Host: "Run it in a clone, give it a git address, or [choose](reference/init.md#choices).";
                /// Other hosts hold all slots.
                LeaseTaken = "lease_taken" in Refused: "Wait, or see [how a failure stops the others](fleet.md#a-failure-stops-the-other-hosts).";
                /// The lease server does not answer.
                LeaseUnreachable = "lease_unreachable" in Refused: "Repair it, or remove `lease`.";
                /// The address, group or certificate of the lease is wrong.
                LeaseMisconfigured = "lease_misconfigured" in Refused: "Correct `lease`.";
                /// The [command](secrets.md#when-a-command-fails) did not decrypt the file that the message names.
                DecryptCommand = "decrypt_command" in Resolve: "Run it by hand, and check its key.";
                /// A file of a [receiver](notices.md#tokens) is unreadable, or its address is not allowed.
                NotifyAddress = "notify_address" in Daemon: "Correct the file, or set `allow_http`.";
            }
            (Owner::Host, Blame::None, Retry::NextStart) {
                /// Another container or process has the port.
                PortTaken = "port_taken" in Blocked: "Find it with `ss -lntup`, or publish another port.";
                /// A fixed address is in use, or outside the subnet.
                AddressTaken = "address_taken", AddressOutside = "address_outside" in Blocked: "Choose a free address of that network.";
                /// An external network does not exist.
                NetworkMissing = "network_missing" in Blocked: "Create it, or start the stack that does.";
                /// A container named by `container:NAME` is missing or stopped.
                ContainerMissing = "container_missing" in Blocked: "Start it.";
                /// The host lacks the runtime, device or driver.
                RuntimeMissing = "runtime_missing", DeviceMissing = "device_missing" in Blocked: "Install it, or restrict the service with `hosts`.";
                /// The source of a mount does not exist or [has vanished](rules/refusals.md#a-disk-or-share-that-is-away), or a volume [is gone](rules/refusals.md#a-volume-that-has-vanished) or fails to mount.
                MountMissing = "mount_missing" in Blocked: "Bring its disk, share or volume back. If it is new, create it on the host or commit it.";
            }
        }
    };
}
