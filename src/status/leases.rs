//! The lease slots of this host, from their journals. Asks no server.

use chrono::{DateTime, Utc};
use serde::Serialize;

use super::condition_words::ConditionWords;
use renew_core::config::{SELF_LEASE, way_forward};
use renew_core::decide::next_command::NextCommand;
use renew_core::state::StateDir;
use renew_core::state::leases::{self, Journal, SlotEntry};

/// A slot that this host holds or may hold.
#[derive(Debug, Serialize)]
pub struct SlotStatus {
    /// The service that it belongs to.
    pub service: String,
    /// The address of its server.
    server: String,
    /// Its group.
    group: String,
    /// The id of this host as a holder.
    id: String,
    /// `requested` or `held`, which are warnings; `kept` or `unreleased`, which need a human.
    state: &'static str,
    /// The time of the request.
    since: DateTime<Utc>,
    /// True if the slot is not part of a change in progress.
    #[serde(skip)]
    pub needs_human: bool,
}

/// Lists the slots, each with its description for the operator.
pub fn read(state: &StateDir) -> Vec<(SlotStatus, ConditionWords)> {
    let mut slots = Vec::new();
    for name in leases::names(state) {
        // The runs of the service report a journal that cannot be read.
        let journal = leases::load(state, &name).unwrap_or_default();
        slots.extend(journal.slots.iter().map(|entry| describe(state, &name, &journal, entry)));
    }
    slots
}

fn describe(
    dir: &StateDir,
    name: &str,
    journal: &Journal,
    entry: &SlotEntry,
) -> (SlotStatus, ConditionWords) {
    let SlotEntry { server, group, id, since, granted, .. } = entry.clone();
    let slot = format!("a slot of lease group {group} (id {id})");
    let subject = if name == SELF_LEASE { "--self" } else { name };
    let unlock = format!("to free the slot now, run `renew unlock {name}`");
    let (state, message, resolution) = match (&journal.unreleased, &journal.kept) {
        (Some(problem), _) => (
            "unreleased",
            format!("this host could not give back {slot}: {}", problem.message),
            format!(
                "each run tries again; if that server is gone for good, remove {}",
                leases::path(dir, name).display()
            ),
        ),
        (None, Some(why)) => (
            "kept",
            format!("this host keeps {slot} to stop the other hosts, because {why}"),
            format!(
                "{}, or run {}; {unlock}",
                way_forward(name),
                NextCommand::Retry.command(subject)
            ),
        ),
        (None, None) => (
            if granted { "held" } else { "requested" },
            format!("this host {} {slot}", if granted { "has" } else { "may have" }),
            format!("a run gives it back when the change is verified; {unlock}"),
        ),
    };
    let condition_words =
        ConditionWords::new(Some(name), &format!("lease_{state}"), message, resolution);
    let needs_human = journal.unreleased.is_some() || journal.kept.is_some();
    let service = name.to_owned();
    let status = SlotStatus { service, server, group, id, state, since, needs_human };
    (status, condition_words.began(since))
}
