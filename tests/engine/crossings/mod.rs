//! Searches for breaks of the promises: with a table of states, changes and events that meet once, and with
//! random histories in which they overlap.
//!
//! - renew never starts a version that waits or has failed. Neither does `docker compose up -d`, or else
//!   renew has said that it would.
//! - When renew says `ok` or `changed`, git's version runs.
//! - No confirmed write is lost.
//!
//! docs/internals/testing.md says how to select cells.

pub mod configs;
pub mod generator;
mod histories;
pub mod host;
mod ledger;
pub mod search;
mod steps;
mod table;
mod writers;

use std::collections::BTreeSet;

use crate::support::{needs, prerequisites, project};
use table::{Cell, State, WITHOUT_ROW};

/// The cells that run unless others are asked for. They have every state, every change and every event.
const SAMPLE: &str = "Settled:Secret:BesideDaemon Approval:GitTag:OtherUp TooNew:MovedTag:Pull \
    Lease:Build:Removed Script:MovedTag:Pruned Paused:File:RenewUp Unresolved:Sealed:RenewUp \
    Preflight:Secret:RenewUp NoSnapshot:GitTag:Removed Refused:Variable:RenamedFolder \
    SharedFile:File:Removed Quarantined:GitTag:Neighbour Held:MovedTag:Up \
    FailedRollback:Variable:Up Window:Build:Left Gate:File:LostState Backup:Variable:RenamedService \
    Job:AllData:Removed Download:MovedTag:Removed Window:File:TornFile \
    Approval:StatelessBuild:Nothing ApprovalInGit:MovedTag:LostState Quarantined:Overridden:Removed \
    Stopped:GitTag:Removed";

/// Further cells at known seams, which `make crossings` runs with every seed.
const SEAMS: &str = "Window:MovedTag:Pull Approval:MovedTag:Up Approval:GitTag:RenewUp \
    Approval:GitTag:RenamedService Job:MovedTag:Removed Gate:GitTag:LostState Backup:Variable:Up \
    Window:Sealed:LostState SharedFile:File:RenamedService Paused:StatelessBuild:RenamedFolder \
    Gate:StatelessBuild:RenamedService Quarantined:StatelessBuild:RenamedFolder \
    Window:MovedTag:RenamedService Refused:GitTag:Removed Script:StatelessBuild:RenamedService \
    Stopped:File:Up Stopped:Variable:RenamedService Stopped:MovedTag:BesideDaemon \
    Unmounted:MovedTag:RenamedService Unmounted:File:TornFile";

/// The number of cells that run at once.
const LANES: usize = 6;

#[test]
fn what_waits_does_not_run_and_ok_is_true() {
    if !prerequisites::are_met() || !needs::programs(&["age", "age-keygen"]) {
        return;
    }
    let failed = search::failures(&selection(), LANES, steps::run);
    assert!(failed.is_empty(), "make crossings CELLS={}", failed.join(","));
}

fn selection() -> Vec<Cell> {
    let wanted = std::env::var("CELLS").unwrap_or(SAMPLE.to_owned());
    if wanted == "pairs" {
        let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().expect("a number in SEED"));
        return [Cell::covering_every_pair(seed), matching(SEAMS)].concat();
    }
    matching(&wanted)
}

fn matching(wanted: &str) -> Vec<Cell> {
    let mut cells = Vec::new();
    for pattern in wanted.split([',', ' ']) {
        let n_before = cells.len();
        cells.extend(Cell::all().into_iter().filter(|cell| cell.matches(pattern)));
        assert!(cells.len() > n_before, "no cell is selected by {pattern}");
    }
    cells
}

#[test]
fn the_selection_of_pairs_misses_none() {
    let pairs = |cells: Vec<Cell>| cells.iter().flat_map(Cell::pairs).collect::<BTreeSet<_>>();
    assert_eq!(pairs(Cell::covering_every_pair(1)), pairs(Cell::all()));
}

#[test]
fn every_reason_to_wait_has_a_row() {
    let mut in_product = BTreeSet::new();
    for (file, name) in [
        ("core/decide/effective_version/why.rs", "Why"),
        ("reconcile/preflight/vetoes.rs", "Source"),
    ] {
        let path = project().join("src").join(file);
        let source = std::fs::read_to_string(path).expect("the source");
        let (_, body) = source.split_once(&format!(" enum {name} {{")).expect("the enum");
        for line in body.lines().take_while(|line| *line != "}").map(str::trim) {
            let variant: String = line.chars().take_while(char::is_ascii_alphanumeric).collect();
            in_product.extend(line.starts_with(char::is_uppercase).then_some(variant));
        }
    }
    let with_row = State::ALL.iter().flat_map(|state| state.reasons());
    let without_row = WITHOUT_ROW.iter().flat_map(|(reasons, _)| *reasons);
    let in_table: BTreeSet<String> = with_row.chain(without_row).map(ToString::to_string).collect();
    assert_eq!(in_product, in_table, "give a new reason a `State` in table.rs");
}
