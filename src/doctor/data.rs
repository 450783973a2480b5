//! Shows the space that copies of data take, and checks the program that makes them.

use super::finding::{Finding, Host, output_of};
use crate::problem::{Cause, Problem};
use crate::state::StateDir;
use crate::text::size::bytes;

/// One finding for each service that has `snapshot`, or copies from before.
pub(super) fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    let (state, mut findings) = (StateDir::at(&config.state_dir), Vec::new());
    for service in config.here() {
        let name = service.name.as_str();
        let data = state.record(name).unwrap_or_default().data;
        if service.snapshot.data.is_empty() && data.listed().next().is_none() {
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
    let has_cp =
        || output_of(clients, "cp", &["--version"]).is_some_and(|it| it.contains("coreutils"));
    if config.here().any(|service| !service.snapshot.data.is_empty()) && !has_cp() {
        let problem = Problem::setup(
            Cause::SnapshotImpossible,
            "snapshots need the cp of coreutils",
            "install coreutils",
        );
        findings.push(Finding::fail("data", problem));
    }
    findings
}
