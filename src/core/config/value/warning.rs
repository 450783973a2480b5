//! The keys of the warnings that `acknowledge` can silence.

use super::ValueError;
use renew_base::problem::Cause;
use renew_base::text::suggest::nearest;

/// The key of every warning that can be silenced.
#[rustfmt::skip] // A table.
pub const KEYS: &[&str] = &[
    "ambiguous_schedule", "config_in_repository", "env_file_open", "exposes_repository",
    "lease_taken", "no_effect", "override_unlisted", "peer_down", "privileges_unknown",
    "quorum_unreachable", "restarts_proxy", "sealed_file",
    "shared_project", "snapshot_with_peers", "starts_by_hand", "state_mounted", "stops_first",
    "unset_variable", "unused_privilege", "window_missed", "own_stack", "path_unseen",
    "ports_unseen", "unchecked", "unresolved_reference", "key_ignored", "network_foreign",
    "certificate_due", "clock_behind", "clock_unsynchronized", "clock_wrong", "clone_behind",
    "disk_unknown", "engine_podman", "engine_rootless", "engine_snap", "listen", "new_stack",
    "namespace_missing", "command_missing", "not_enrolled", "notify_address", "old_timer",
    "remote_unprotected", "repo_missing", "rival_updater", "service_removed",
    "swarm_stack", "unit_inactive", "unit_missing", "unit_restart", "update_bad", "update_halted",
    "update_source", "update_toolchain", "webhook_secret",
    "stays_unhealthy", "site_silent", "router_taken", "site_unchecked",
];

/// The keys that name no warning, and that existing lists may have. They silence nothing.
const RETIRED: &[&str] = &["data_in_container"];

/// The warnings that are told apart by service. The others concern the host as a whole.
#[rustfmt::skip] // A table.
const OF_SERVICES: &[Cause] = &[
    Cause::AmbiguousSchedule, Cause::ConfigInRepository, Cause::EnvFileOpen,
    Cause::ExposesRepository, Cause::LeaseTaken, Cause::NoEffect, Cause::OverrideUnlisted,
    Cause::PeerDown, Cause::PrivilegesUnknown, Cause::QuorumUnreachable, Cause::SharedProject,
    Cause::StateMounted, Cause::StopsFirst, Cause::UnsetVariable, Cause::UnusedPrivilege,
    Cause::WindowMissed, Cause::SnapshotWithPeers, Cause::RestartsProxy, Cause::EncryptedFile,
    Cause::OwnStack, Cause::PathUnseen, Cause::StartsByHand, Cause::PortsUnseen, Cause::Unchecked,
    Cause::UnresolvedReference, Cause::KeyIgnored, Cause::NetworkForeign, Cause::StaysUnhealthy,
    Cause::SiteSilent, Cause::RouterTaken, Cause::SiteUnchecked,
];

/// Returns true if the list of one service silences this warning for that service only.
pub fn is_of_services(cause: &Cause) -> bool {
    OF_SERVICES.contains(cause) || matches!(cause, Cause::Unknown(_))
}

/// Returns true if a warning with this key can be silenced.
pub fn can_be_silenced(key: &str) -> bool {
    KEYS.contains(&key)
}

/// Reads the key of a warning, in any letter case.
///
/// # Errors
/// Fails for any other word, also for the key of an error.
pub fn cause_of(word: &str) -> Result<Cause, ValueError> {
    let key = word.to_ascii_lowercase();
    let cause = Cause::from_key(&key);
    if can_be_silenced(&key) || RETIRED.contains(&key.as_str()) {
        return Ok(cause);
    }
    if !matches!(cause, Cause::Unknown(_)) {
        return Err(ValueError::new(
            format!("{word:?} is an error or a refusal, and cannot be silenced"),
            "remove it here, and follow the advice that comes with it",
        ));
    }
    let hint = match nearest(&key, KEYS.iter().copied()) {
        Some(near) => format!("did you mean {near:?}?"),
        None => "`renew validate` and `renew doctor` show the key of each warning".to_owned(),
    };
    Err(ValueError::new(format!("{word:?} is not the key of a warning"), hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_a_cause_and_is_in_the_manual() {
        let page = include_str!("../../../../docs/configuration.md");
        let section = page.split("\n## ").find(|it| it.starts_with("Silencing a warning")).unwrap();
        let row = |start| section.lines().find(|line| line.starts_with(start)).unwrap();
        for key in KEYS {
            let cause = Cause::from_key(key);
            assert!(Cause::ALL.contains(&cause), "{key}");
            let start = if is_of_services(&cause) { "| a service" } else { "| the host" };
            assert!(row(start).contains(&format!("`{key}`")), "{key}");
        }
        assert!(OF_SERVICES.iter().all(|cause| KEYS.contains(&cause.key())));
    }
}
