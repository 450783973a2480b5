//! The CSS class for each answer.

use renew_core::decide::answers::{AgainstGit, CommitResult, Health};
use renew_core::decide::outcome::Outcome;
use renew_core::state::StoredKey::Known;
use renew_core::state::history::HistoryEntry;

/// Both answers, each in its colour.
pub(super) fn badges(git: AgainstGit, health: Health) -> String {
    let of_git = match git {
        AgainstGit::Matches => "good",
        AgainstGit::Deploying => "busy",
        AgainstGit::Waiting => "wait",
        AgainstGit::NotCompared => "idle",
        AgainstGit::Failed => "bad",
    };
    let of_health = match health {
        Health::Healthy | Health::Running | Health::Finished | Health::Scheduled => "good",
        Health::Starting => "busy",
        Health::Unknown => "wait",
        Health::Stopped => "idle",
        Health::Unhealthy | Health::Crashing | Health::Down => "bad",
    };
    let git = git.words();
    format!(
        "<strong class=\"{of_git}\">{git}</strong> <strong class=\"{of_health}\">{health}</strong>"
    )
}

pub(super) fn of_commit(result: CommitResult) -> &'static str {
    match result {
        CommitResult::Success => "good",
        CommitResult::Pending => "wait",
        CommitResult::Failure => "bad",
    }
}

pub(super) fn of_change(entry: &HistoryEntry) -> &'static str {
    use Outcome::{Changed, Deferred, Failed, Ok, Panicked, Quarantined, Refused, RolledBack};
    match entry.result {
        Known(Ok | Changed) => "good",
        // Such a result is about another change, beside which this one went ahead.
        Known(Quarantined | Refused | Deferred) if entry.quarantined.is_empty() => "good",
        Known(Failed | Refused | RolledBack | Quarantined | Panicked) => "bad",
        _ => "wait",
    }
}

pub(super) fn of_run(result: Outcome) -> &'static str {
    match result {
        Outcome::Ok | Outcome::Changed | Outcome::Held | Outcome::Paused => "good",
        Outcome::Failed
        | Outcome::Refused
        | Outcome::RolledBack
        | Outcome::Quarantined
        | Outcome::Panicked => "bad",
        Outcome::Unverified | Outcome::Deferred | Outcome::Observed | Outcome::Skipped => "wait",
    }
}
