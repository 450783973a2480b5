//! The causes that came after the variants of [`Cause`] were fixed. They travel as [`Cause::Unknown`], and
//! have its consequences.

use super::cause::Cause;

/// Declares a constant for each key. As in the table of causes, symptom and fix are only for `make docs`.
macro_rules! later_causes {
    ($(#[$doc:meta] $name:ident = $key:literal in $symptom:ident: $fix:literal;)+) => {
        $(#[$doc] pub const $name: LaterCause = LaterCause($key);)+
    };
}

later_causes! {
    /// A container that was healthy has [failed its check for two minutes](rules/notices.md#a-container-that-stays-unhealthy).
    STAYS_UNHEALTHY = "stays_unhealthy" in Running: "Read its log, and restart it. With `recreate_on: [image, config, files, unhealthy]` renew does that.";
    /// A rollback has left a tracked file otherwise than the old version had it, since [a container has written it](rules/git.md#a-written-file-in-a-rollback).
    FILE_NOT_RESTORED = "file_not_restored" in Running: "Stop the container and restore the file as the message says. For a mere configuration, list it under `git_wins` in `x-renew`.";
    /// A rollback has given a file under [`git_wins`](rules/git.md#a-written-file-that-is-configuration) its earlier content, which lacks the settings made since.
    FILE_SET_BACK = "file_set_back" in Running: "Look at the saved commit that the message names, and make again the settings that you need.";
    /// A [site](proxy.md) does not answer through this host's proxy, and is not known to have been lost by a change.
    SITE_SILENT = "site_silent" in Running: "Check its route, or list another address under `sites` in `x-renew`.";
    /// A site may answer although its app is dead, or [no site is known](proxy.md#see-which-sites-are-protected) behind a proxy.
    SITE_UNCHECKED = "site_unchecked" in Running: "List an address that reaches the app under `sites` in `x-renew`, or give the app a health check.";
    /// A change has given a site another class of status, or has removed it. That fails nothing.
    SITE_CHANGED = "site_changed" in Running: "Nothing is needed if that was intended. Otherwise revert the commit.";
    /// A site has answered before, and [stays silent](rules/sites.md#a-lost-site).
    SITE_LOST = "site_lost" in Running: "Take back one of the changes that the message names, or push a fix. It ends when the site answers, or with `renew accept NAME`.";
    /// `renew rollback` or a newer commit has [ended the wait for a verdict](rules/sites.md#a-fix-wins-at-once), so the run was skipped.
    WAIT_ENDED = "wait_ended" in Running: "Nothing is needed. The rollback or the newer commit follows.";
    /// Two stacks define one router of Traefik differently, so Traefik drops both.
    ROUTER_TAKEN = "router_taken" in Running: "Give one of the routers another name.";
    /// A [helper container](container.md#let-renew-update-itself) works on renew's own stack, so the run was skipped.
    HELPER_AT_WORK = "helper_at_work" in Running: "Nothing is needed. `renew wait` follows the change.";
    /// The [helper container](container.md#let-renew-update-itself) could not start, or has not finished.
    HELPER_FAILED = "helper_failed" in Running: "Read `helper.log` in the state directory. `renew sync` tries again at once.";
}

/// The key of such a cause.
#[derive(Clone, Copy)]
pub struct LaterCause(&'static str);

impl LaterCause {
    pub const fn key(self) -> &'static str {
        self.0
    }

    pub fn cause(self) -> Cause {
        Cause::Unknown(self.0.into())
    }

    /// Returns true if a stored `reason` names it.
    pub fn is(self, reason: &str) -> bool {
        self.0 == reason
    }
}
