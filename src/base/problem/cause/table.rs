//! The causes that lie in a stack, the repository or renew, grouped by their consequences. `host_table` has
//! the others. An entry says what has happened, gives its keys, names its symptom in docs/errors.md, and ends
//! with the fix. `make docs` makes that page from both tables.

use crate::problem::consequences::{Blame, Owner, Retry};

with_host_causes! {
    (Owner::Stack, Blame::Change, Retry::Later) {
        /// The container exited, or keeps restarting.
        Exited = "exited", Restarting = "restarting" in Failed: "Read its output and push a fix.";
        /// The health check of a container fails.
        Unhealthy = "unhealthy" in Failed: "Fix the service. For a slow start, push a longer `start_period`; or raise `verify.timeout`, and then `renew retry NAME`.";
        /// With [`verify.ports`](rules/failures.md#a-version-that-never-listens), a container does not listen where the last good release did.
        NotListening = "not_listening" in Failed: "Push a fix, or take the port out of the compose file. For a slow start, raise `verify.timeout` and then `renew retry NAME`.";
        /// `health.local_url` or a [site](proxy.md) answered before the change, but not after it.
        LocalUrl = "local_url" in Failed: "Push a fix, or raise `verify.timeout` and then `renew retry NAME`.";
        /// The change was interrupted three times.
        CutOff = "cut_off" in Failed: "Look for out-of-memory kills in `journalctl -k`, then `renew retry NAME`";
        /// A [`pre_start` hook](rules/healing.md#lifecycle-hooks) of the new container failed.
        HookFailed = "hook_failed" in Failed: "Read its output and push a fix.";
    }
    (Owner::Stack, Blame::Service, Retry::Later) {
        /// The engine cannot start the container.
        CannotStart = "cannot_start" in Failed: "Correct its command, user or image. If [the old version fails likewise](rules/failures.md#a-host-that-starts-nothing), mend the host.";
    }
    (Owner::Stack, Blame::None, Retry::NextRun) {
        /// Two `build:` sections with different sources have [one `image:`](build.md#one-name-for-one-image).
        ImageNameTaken = "image_name_taken" in Image: "Give one of them another name, or none.";
        /// `image:` is not a valid name.
        ImageReference = "image_reference" in Image: "Correct it, or set the variable in it.";
    }
    (Owner::Stack, Blame::None, Retry::Later) {
        /// The stack asks for more than `contained` allows.
        NotAllowed = "not_allowed" in Refused: "Add the printed entry to `contained.allow`, or change the stack.";
        /// renew cannot tell which other files they refer to.
        ComposeUntold = "compose_untold" in Resolve: "Check `docker compose config`; use simpler YAML.";
        /// An input is a device, pipe, socket or kernel file, or exceeds 16 MiB.
        NotAFile = "not_a_file" in Resolve: "Name an ordinary file.";
        /// A needed file is behind a link out of the working tree.
        LeadsOutside = "leads_outside" in Resolve: "Commit the file; for secrets, use `env_file`.";
        /// The commit lacks a listed file.
        ComposeFileMissing = "compose_file_missing" in Resolve: "Push it, or correct `compose_files`.";
        /// Compose rejects the files, or a stack has over 1,024 services.
        ComposeConfig = "compose_config" in Resolve: "Fix them in git, or set the variables that they require.";
        /// Compose printed an unusable model.
        ComposeAnswer = "compose_answer" in Resolve: "Check the compose plugin.";
        /// An `include` or `extends` names a URL.
        RemoteInclude = "remote_include" in Resolve: "Copy the file into the repository.";
        /// An `env_file:` of a compose file is missing.
        ComposeEnvFile = "compose_env_file" in Resolve: "Create it, commit it, or mark it `required: false`.";
        /// The [`x-renew`](stacks.md#settings-beside-the-stack) of a compose file has a bad key or value.
        StackSettings = "stack_settings" in Resolve: "Correct that line and push.";
        /// A change waits for [approval](updates.md#ask-before-an-update), or is no longer the one that was named.
        NeedsApproval = "needs_approval" in Resolve: "`renew plan NAME`, then `renew approve NAME ID`";
        /// A variable is [newly missing](rules/refusals.md#an-unset-variable). renew does not see your shell's.
        UnsetVariable = "unset_variable" in Resolve: "Set it in `.env` or `env_file`, or give it a default.";
        /// The stack mounts a folder that renew cleans up.
        PrivatePath = "private_path" in Refused: "Mount another folder.";
        /// A compose service has a `provider`, and so no container to verify.
        UnsupportedProvider = "unsupported_provider" in Resolve: "Move it to a compose file that renew does not deploy.";
        /// A container would get [ciphertext of sops](rules/refusals.md#an-encrypted-value).
        EncryptedValue = "encrypted_value" in Resolve: "[Decrypt the file](secrets.md#secrets-with-sops-or-age) that the message names.";
        /// Two stacks of one project declare this compose service.
        DeclaredTwice = "declared_twice" in Blocked: "Remove one, or give it another `compose_project_name`.";
        /// Compose failed or timed out.
        ComposeFailed = "compose_failed", ComposeTimeout = "compose_timeout" in Failed: "Check the engine, or raise `timeouts.up`.";
        /// The script objected or timed out.
        PreScript = "pre_script" in Refused: "Read its output; the next run calls it again.";
        /// The script is not in the commit, or cannot be run.
        ScriptMissing = "script_missing", ScriptUnusable = "script_unusable" in Refused: "Commit it as an executable file.";
        /// Compose did not create, start or replace the container.
        NotCreated = "not_created", NotReplaced = "not_replaced", NotStarted = "not_started" in Failed: "Fix what compose's message names.";
        /// The container is not in one of its networks.
        NotConnected = "not_connected" in Failed: "Check `docker network inspect`.";
        /// This target failed before.
        Quarantined = "quarantined" in Failed: "Push a fix, or `renew retry NAME`";
        /// The change failed for a temporary cause.
        RetriedLater = "retried_later" in Failed: "Remove the cause; renew retries.";
        /// The previous release fails too, or `health.local_url` or a site stays silent.
        RollbackFailed = "rollback_failed" in Rollback: "Look for a shared cause, such as data or a dependency.";
        /// The old image is neither on the host nor available by digest.
        RollbackImpossible = "rollback_impossible" in Rollback: "Restore the image, or push a working version.";
        /// The change waits for a dependency or a handover.
        NotReached = "not_reached" in Blocked: "Fix the service that the message names.";
        /// The container could write `.git` or the state.
        ExposesRepository = "exposes_repository" in Refused: "Mount less, or `renew accept NAME`";
        /// A discovered folder has a name that is taken, or that no service can have.
        FolderName = "folder_name" in Blocked: "Rename it, add it to `exclude`, or write an entry for it.";
        /// A pushed folder has a compose file, and no service has it.
        NewStack = "new_stack" in Blocked: "Add an entry, or use [`discover`](rules/stacks.md#stacks-by-folder).";
        /// A [build](rules/builds.md#failed-builds) failed or took too long, or its sources are not in git.
        BuildFailed = "build_failed" in Image: "Read its last lines and push a fix, or raise `timeouts.build`.";
    }
    (Owner::Commit, Blame::None, Retry::Later) {
        /// The commit has a path such as `..` or `.git`, a duplicate, or a name that is not UTF-8.
        GitTreeMalformed = "git_tree_malformed" in Commit: "Find out who pushed it, and remove the path.";
        /// The commit has over 300,000 paths, 50,000 copies of one file or 1 GiB of copies; or its stacks name over 50,000 files or 256 MB.
        GitTreeTooLarge = "git_tree_too_large" in Commit: "Keep only what the stacks need.";
        /// The commit has files in the state directory.
        StateInCommit = "state_in_commit" in Commit: "Remove them with `git rm -r --cached`.";
        /// A partial clone could not fetch the files of the target.
        GitPartialClone = "git_partial_clone" in Resolve: "Make the remote reachable.";
    }
    (Owner::Repository, Blame::None, Retry::Later) {
        /// `repo.dir` is missing, is no clone, or has no commit.
        RepoMissing = "repo_missing", NotARepository = "not_a_repository", NothingCommitted = "nothing_committed" in Fetch: "Clone the repository there, or correct the path.";
        /// Another branch, or none, is checked out.
        OtherBranch = "other_branch" in Fetch: "`git switch` to `repo.branch`.";
        /// The remote lacks the branch.
        NoSuchBranch = "no_such_branch" in Fetch: "Correct `repo.branch`.";
        /// The remote is unreachable or slow, or the clone's disk is full.
        GitFetch = "git_fetch", GitTimeout = "git_timeout" in Fetch: "Check the network or, for a local command, the disk. Raise `timeouts.git`, or free space.";
        /// The remote denies access.
        GitAuth = "git_auth" in Fetch: "Set `repo.ssh_key_file` or `repo.token_file`.";
        /// Another renew is using the repository.
        GitLock = "git_lock" in Fetch: "Wait for it.";
        /// A [large commit](small-hosts.md#traffic) is still on its way. Changes wait, and healing goes on.
        Downloading = "downloading" in Fetch: "None: renew deploys it when it has arrived.";
        /// The disk of the state or of the clone is read-only, as after errors of a memory card.
        DiskReadOnly = "disk_read_only" in Host: "Read `journalctl -k`; check or replace the disk.";
        /// Another git command failed.
        GitFailed = "git_failed" in Fetch: "Try it by hand; check the disk and the ownership.";
        /// The tree has a merge conflict.
        Unmerged = "unmerged" in Fetch: "Finish the merge, or `git merge --abort`";
        /// A key, token or known-hosts file is unusable.
        GitCredentials = "git_credentials" in Fetch: "Give it to the tree's owner, with mode 0600.";
        /// The server's host key is unknown or has changed.
        GitHostKey = "git_host_key" in Fetch: "Verify it, then add it to `repo.known_hosts_file`.";
        /// A lock file of git is in the way.
        GitLocked = "git_locked" in Fetch: "Wait ten minutes, or remove it if no git runs.";
        /// The clone is damaged.
        GitCorrupt = "git_corrupt" in Fetch: "`renew sync` repairs it, or prints the commands that do.";
        /// The address or the folder for the first clone is unusable.
        RepoUrl = "repo_url", RepoDir = "repo_dir" in Fetch: "Correct `repo.url` or `repo.dir`.";
        /// Another user can change settings of root's git.
        GitConfigOpen = "git_config_open" in Fetch: "Run the printed `chmod` or `chown`.";
        /// No allowed signer signed it.
        Unsigned = "unsigned", UnknownSigner = "unknown_signer" in Commit: "Sign it, or add the key to `repo.allowed_signers`.";
        /// The key is not valid at this time.
        KeyExpired = "key_expired" in Commit: "Sign with a valid key; check the clock.";
        /// The key is revoked, or the signature does not match.
        KeyRevoked = "key_revoked", BadSignature = "bad_signature" in Commit: "Find out who pushed it, then push a signed commit.";
        /// The branch was rewritten.
        NotFastForward = "not_fast_forward" in Commit: "Build on the accepted commit, or turn `repo.fast_forward_only` off for one sync.";
        /// The remote has neither encryption nor signers.
        RemoteUnprotected = "remote_unprotected" in Doctor: "Use https or ssh, or set `repo.allowed_signers`.";
        /// A submodule cannot be fetched.
        Submodule = "submodule" in Resolve: "Check `.gitmodules` and the credentials.";
        /// The stack uses a submodule.
        UnsupportedSubmodule = "unsupported_submodule" in Resolve: "Set `repo.submodules`.";
        /// A needed LFS file is not available.
        UnsupportedLfs = "unsupported_lfs" in Resolve: "`git lfs install` as the tree's owner; keep compose's inputs out of LFS.";
        /// A git filter fails or hangs.
        UnsupportedFilter = "unsupported_filter" in Resolve: "Install its program or key.";
        /// The stack uses a path that the sparse checkout leaves out.
        OutsideSparse = "outside_sparse_checkout" in Resolve: "`git sparse-checkout add PATH`";
        /// A tracked file that compose reads is over 1 MiB, or the files exceed [a bound of their reading](small-hosts.md#memory).
        InputTooLarge = "input_too_large" in Resolve: "Split it, keep it outside git, or remove what multiplies it.";
        /// The commit adds a path that exists untracked, also one that [had left git](rules/git.md#taking-a-file-out-of-git), or changes [a file that a container has written](rules/git.md#a-file-that-a-container-writes).
        UntrackedInTheWay = "untracked_in_the_way" in Fetch: "Move that file away, or take it out of git. `renew accept` lets git replace a written one.";
        /// The clone lacks the commit.
        CommitGone = "commit_gone" in Rollback: "Push a good commit.";
        /// The owner of the tree may not read or replace a tracked file, [as after a container's `chown`](troubleshooting.md#a-container-that-takes-over-tracked-files).
        FileDenied = "file_denied" in Fetch: "Give it back; mount it read-only.";
    }
    (Owner::Renew, Blame::None, Retry::Later) {
        /// A container that was healthy has [failed its check for two minutes](rules/notices.md#a-container-that-stays-unhealthy).
        StaysUnhealthy = "stays_unhealthy" in Running: "Read its log, and restart it. With `recreate_on: [image, config, files, unhealthy]` renew does that.";
        /// A rollback has left a tracked file otherwise than the old version had it, since [a container has written it](rules/git.md#a-written-file-in-a-rollback).
        FileNotRestored = "file_not_restored" in Running: "Stop the container and restore the file as the message says. For a mere configuration, list it under `git_wins` in `x-renew`.";
        /// A rollback has given a file under [`git_wins`](rules/git.md#a-written-file-that-is-configuration) its earlier content, which lacks the settings made since.
        FileSetBack = "file_set_back" in Running: "Look at the saved commit that the message names, and make again the settings that you need.";
        /// A new version stays although it does not listen on a port of the old one, which [is excused](rules/failures.md#a-version-that-never-listens).
        PortClosed = "port_closed" in Running: "Nothing is needed if the port opens on demand. Otherwise push a fix, or run `renew rollback NAME`.";
        /// A [site](proxy.md) does not answer through this host's proxy, and is not known to have been lost by a change.
        SiteSilent = "site_silent" in Running: "Check its route, or list another address under `sites` in `x-renew`.";
        /// A site may answer although its app is dead, or [no site is known](proxy.md#see-which-sites-are-protected) behind a proxy.
        SiteUnchecked = "site_unchecked" in Running: "List an address that reaches the app under `sites` in `x-renew`, or give the app a health check.";
        /// A change has given a site another class of status, or has removed it. That fails nothing.
        SiteChanged = "site_changed" in Running: "Nothing is needed if that was intended. Otherwise revert the commit.";
        /// A site has answered before, and [stays silent](rules/sites.md#a-lost-site).
        SiteLost = "site_lost" in Running: "Take back one of the changes that the message names, or push a fix. It ends when the site answers, or with `renew accept NAME`.";
        /// `renew rollback` or a newer commit has [ended the wait for a verdict](rules/sites.md#a-fix-wins-at-once), so the run was skipped.
        WaitEnded = "wait_ended" in Running: "Nothing is needed. The rollback or the newer commit follows.";
        /// Two stacks define one router of Traefik differently, so Traefik drops both.
        RouterTaken = "router_taken" in Running: "Give one of the routers another name.";
        /// A [helper container](container.md#let-renew-update-itself) works on renew's own stack, so the run was skipped.
        HelperAtWork = "helper_at_work" in Running: "Nothing is needed. `renew wait` follows the change.";
        /// The [helper container](container.md#let-renew-update-itself) could not start, or has not finished.
        HelperFailed = "helper_failed" in Running: "Read `helper.log` in the state directory. `renew sync` tries again at once.";
        /// This user has no fleet.
        NoFleet = "no_fleet" in Push: "`renew fleet init`";
        /// The command needs `ca.key`.
        NoAuthority = "no_authority" in Push: "Run it on the machine that created the fleet.";
        /// A key or certificate file is unusable, or exists already.
        FleetFiles = "fleet_files" in Push: "Check the named file, or restore it.";
        /// The fleet has no such host or operator.
        UnknownMember = "unknown_member" in Push: "Pick a name from `renew fleet list`.";
        /// The host is in no fleet, or the invitation is wrong, expired or used.
        NotEnrolled = "not_enrolled", InvitationRefused = "invitation_refused" in Push: "`renew invite` on the host";
        /// The machine at this address did not make the invitation.
        PinMismatch = "pin_mismatch" in Push: "Check the address, and use the newest invitation.";
        /// The client sent no certificate.
        CertificateRequired = "certificate_required" in Push: "Pass `operator.crt` and `operator.key`.";
        /// The certificate is of another fleet or host.
        CertificateUnknown = "certificate_unknown" in Push: "Correct the address, or enrol again.";
        /// The certificate is no longer valid.
        CertificateExpired = "certificate_expired", CertificateRevoked = "certificate_revoked" in Push: "Add the host or operator again.";
        /// A certificate expires soon.
        CertificateDue = "certificate_due" in Push: "`renew fleet check` on the machine with `ca.key`";
        /// A clock is unset, or the two differ.
        ClockWrong = "clock_wrong" in Push: "`timedatectl set-ntp true`";
        /// The host does not listen, or cannot be reached.
        PushListener = "push_listener", Unreachable = "unreachable" in Push: "Check `push.listen`, the daemon and the firewall.";
        /// The host may have acted, but sent no result.
        NoAnswer = "no_answer" in Push: "`renew push result HOST RUN`";
        /// A file looks like a private key.
        KeyInTree = "key_in_tree" in Push: "Untrack it and add it to `.gitignore`.";
        /// The pack builds on a commit that the host lacks.
        NeedBase = "need_base" in Push: "Build it on the commits in `have`.";
        /// Git rejects the pack.
        BadPack = "bad_pack" in Push: "`git fsck`; `git fetch --unshallow` in a shallow clone";
        /// The push exceeds a limit.
        PushTooLarge = "push_too_large" in Push: "Leave large files out, or raise `push.max_bytes`.";
        /// The host got another target first.
        PushSuperseded = "push_superseded" in Push: "Check `renew status` there, and push again.";
        /// The host has `"follow": "branch"`.
        PushOff = "push_off" in Push: "Push to its branch instead.";
        /// A setting lacks another that it needs, a placeholder is unknown, a command is one word with spaces, `discover` misses a stack, or a `build:` has no Dockerfile.
        NoEffect = "no_effect" in Warning: "Correct it, or remove it.";
        /// Compose by hand would [start a version that waits](rules/waiting.md) or has failed.
        StartsByHand = "starts_by_hand" in Warning: "Use `renew compose` until the wait has ended.";
        /// renew runs in a container of this stack, and [only observes it, or refuses this change](rules/own-container.md).
        OwnStack = "own_stack" in Warning: "Update it with the printed command, or do what the message says.";
        /// Cron reads the days of a [schedule](schedules.md) in a way that surprises.
        AmbiguousSchedule = "ambiguous_schedule" in Warning: "Check the next times.";
        /// The schedule never fires in a window.
        WindowMissed = "window_missed" in Warning: "Widen the window, or change the schedule.";
        /// `peers_required` is more than the listed peers can give.
        QuorumUnreachable = "quorum_unreachable" in Warning: "Add peers, or lower it.";
        /// Stacks in different folders fall into one compose project.
        SharedProject = "shared_project" in Warning: "Set `compose_project_name`.";
        /// No stack needs an entry of `contained.allow`.
        UnusedPrivilege = "unused_privilege" in Warning: "Remove it.";
        /// The stacks of a contained service do not resolve.
        PrivilegesUnknown = "privileges_unknown" in Warning: "Follow the hint.";
        /// A commit could change `contained`.
        ConfigInRepository = "config_in_repository" in Warning: "Move `renew.json` out of the repository.";
        /// A dependent with `restart: true` [is recreated after an overlap](start-first.md#a-proxy-that-restarts).
        RestartsProxy = "restarts_proxy" in Warning: "If it is the proxy, remove `restart: true`.";
        /// A container gets a [file of sops](secrets.md#encrypted-files) as ciphertext.
        EncryptedFile = "sealed_file" in Warning: "Set `decrypt_files`, unless the program decrypts the file itself.";
        /// A container gets a [reference to a secret](secrets.md#references), such as `op://…`, in place of its value.
        UnresolvedReference = "unresolved_reference" in Warning: "Print the value with `env_command`, unless the program looks it up itself.";
        /// This compose [accepts a key and does not act on it](rules/refusals.md#keys-that-compose-ignores), or the file has `jobs`.
        KeyIgnored = "key_ignored" in Warning: "Install a newer compose. Write a job as [renew runs it](jobs.md).";
        /// [`verify.ports`](rules/failures.md#a-version-that-never-listens) cannot see the ports of a container.
        PortsUnseen = "ports_unseen" in Warning: "Rely on a health check there.";
        /// A compose service has neither a health check nor a declared port that it listens on, or [its check has never passed](rules/failures.md#a-check-that-has-never-passed).
        Unchecked = "unchecked" in Warning: "Add or repair a `healthcheck`, or name its port under `expose`.";
        /// A compose service with `start_first` [cannot run twice](start-first.md#when-a-change-stops-first).
        StopsFirst = "stops_first" in Warning: "Remove the obstacle, or give it the order `together`.";
        /// A service with `snapshot` has peers or a lease, so its data may be replicated.
        SnapshotWithPeers = "snapshot_with_peers" in Warning: "List only data that is this host's alone.";
        /// The tags of `self_update.source` cannot be listed, or the requested one is missing.
        UpdateSource = "update_source" in Update: "Try `git ls-remote --tags` as renew's user.";
        /// The binary or its `.minisig` is missing or was cut off.
        UpdateDownload = "update_download" in Update: "Check `self_update.url`. Publish the files before the tag.";
        /// The download is not the signed release for this version and machine.
        UpdateSignature = "update_signature" in Update: "Find out who published it. After adding a key, run `renew retry --self`.";
        /// cargo or rustc is missing or too old.
        UpdateToolchain = "update_toolchain" in Update: "Install or update Rust, or use the method `binary`.";
        /// `cargo install` failed.
        UpdateBuild = "update_build" in Update: "Run the command in the message by hand.";
        /// The version failed its self-test or its trial.
        UpdateBad = "update_bad" in Update: "Publish a higher one, or run `renew retry --self`.";
        /// Both copies of renew that self-update installed are bad.
        UpdateHalted = "update_halted" in Update: "Check the disk, then run `renew retry --self`.";
        /// The host takes no update by push.
        UpdateOff = "update_off" in Update: "Set `self_update.from_push`.";
        /// A push ordered an update while a service is not `ok` or `changed`.
        UpdateUnsafe = "update_unsafe" in Update: "Fix that service first.";
        /// `renew.json` does not load, or has no such service.
        Config = "config" in Host: "Fix what `renew validate` lists.";
        /// A service left `renew.json` or its folder left git, and its containers are still there.
        ServiceRemoved = "service_removed" in Daemon: "Remove them with the printed command, or keep them.";
        /// No such release is kept.
        NoRelease = "no_release" in Rollback: "Pick one from `renew history NAME`, or revert in git.";
        /// A [button](web.md#buttons) would delete a database in a container, or the search for one has failed.
        NeedsShell = "needs_shell" in Rollback: "Save the data, then run `renew rollback NAME` on the host.";
        /// The service has already gone back.
        BackAlready = "back_already" in Rollback: "Name the release with `--to`.";
        /// The state directory cannot be used.
        StateDir = "state_dir", StateUnreadable = "state_unreadable", Lock = "lock" in Host: "Run as renew's user, or correct `state_dir`.";
        /// Other users have access to it.
        StateDirOpen = "state_dir_open" in Host: "`chmod 0700` it, or move it to `/var/lib/renew`.";
        /// The state or temporary directory is full or read-only.
        StateWrite = "state_write", Export = "export", TempDir = "temp_dir" in Host: "Free space, or make it writable.";
        /// A newer renew wrote the state.
        StateNewer = "state_newer" in Host: "Upgrade renew.";
        /// A process has locked the service beyond its longest timeout.
        BusyTooLong = "busy_too_long" in Daemon: "End that process; the next run continues its work.";
        /// Another run has the service or project, there are too many requests, or a [button](web.md#buttons) was out of date.
        Busy = "busy", ProjectBusy = "project_busy", PageOutdated = "page_outdated" in Daemon: "Try again.";
        /// A bug ended one run.
        Panic = "panic" in Daemon: "Please report it. The next run tries again.";
        /// A run or the daemon does not respond.
        WorkerStuck = "worker_stuck", DaemonSilent = "daemon_silent" in Daemon: "`systemctl restart renew`";
        /// Another daemon has the socket.
        AlreadyRunning = "already_running" in Daemon: "Stop it, or use another `state_dir` and `control.socket`.";
        /// The socket cannot be opened.
        ControlSocket = "control_socket" in Daemon: "Create its folder, or correct `control.socket`.";
        /// A thread cannot be started.
        Threads = "threads" in Daemon: "Raise the unit's task or memory limit.";
        /// The port cannot be opened, or the page is exposed to the network.
        Listen = "listen" in Daemon: "Change `listen.address` or `web.listen`.";
        /// The heartbeat request fails.
        Heartbeat = "heartbeat" in Daemon: "Check `heartbeat.url`.";
        /// The secret is unreadable or too short.
        WebhookSecret = "webhook_secret" in Daemon: "[Create a new one](daemon.md#the-webhook).";
        /// The signature is missing or wrong.
        WebhookSignature = "webhook_signature" in Request: "Give the forge the secret of `listen.secret_file`.";
        /// The delivery is a repeat, or its time is off.
        WebhookReplayed = "webhook_replayed" in Request: "Send a new body; check the clocks.";
        /// The path, method or body is wrong.
        NotFound = "not_found", Method = "method", BadRequest = "bad_request" in Request: "See [the routes](daemon.md#the-control-socket).";
        /// The daemon is shutting down.
        Stopping = "stopping" in Request: "Try again after its restart.";
        /// renew was stopped during the run.
        Interrupted = "interrupted" in Failed: "None: the next run continues.";
    }
}
