//! Shows which data gets snapshots, and the space that snapshots and set-aside data take.

use std::collections::BTreeSet;

use super::finding::{Finding, Host};
use renew_base::text::size::bytes;
use renew_core::decide::snapshots::Method;
use renew_core::state::StateDir;
use renew_reconcile::Cover;

/// One finding for each service that has `snapshot`, or snapshots or set-aside data from before.
/// The service may be gone.
pub(super) fn check(Host { config, .. }: Host<'_>) -> Vec<Finding> {
    let (state, mut findings) = (StateDir::at(&config.state_dir), Vec::new());
    let listing = config
        .here()
        .map(|it| {
            it.with_settings(&state.record(it.name.as_str()).unwrap_or_default().settings.latest)
        })
        .filter(|it| it.takes_snapshots(Method::Stopped));
    let listing: BTreeSet<String> = listing.map(|it| it.name.to_string()).collect();
    for name in &(&listing | &state.recorded().into_iter().collect()) {
        let data = state.record(name).unwrap_or_default().data;
        if !listing.contains(name) && data.listed().next().is_none() {
            continue;
        }
        let (set_aside, snapshots): (Vec<_>, Vec<_>) =
            data.listed().partition(|it| it.set_aside_at().is_some());
        let advice = if set_aside.is_empty() {
            String::new()
        } else {
            format!("; `renew discard {name}` deletes that")
        };
        let [snapshots, set_aside] =
            [snapshots, set_aside].map(|all| bytes(all.iter().map(|it| it.bytes).sum()));
        let message =
            format!("snapshots take {snapshots}, and data that was set aside {set_aside}{advice}");
        findings.push(Finding::ok("data", message).about(name));
    }
    findings
}

/// Says what a snapshot of a stack has, as a list that `snapshot` would take, and what it lacks.
pub(super) fn of_cover(cover: &Cover) -> Finding {
    let Cover { project, copied, left_out, is_partial, unlisted } = cover;
    let entries: Vec<String> = copied.iter().map(|entry| format!("{entry:?}")).collect();
    let mut message = match copied.is_empty() {
        true => format!("{project}: nothing is copied"),
        false => format!("{project}: a snapshot copies [{}]", entries.join(", ")),
    };
    if !left_out.is_empty() {
        message += &format!("; left out: {}", left_out.join("; "));
    }
    if *is_partial && !copied.is_empty() {
        message += "; so data that belongs with that goes back only by your command";
    }
    if !unlisted.is_empty() {
        message += &format!("; not listed: {}", unlisted.join(", "));
    }
    Finding::ok("data", message)
}
