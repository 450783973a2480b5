//! The budgets for time and memory, measured: a table for each section. Run with `cargo bench`.
//!
//! A section is a function that adds rows; to measure something else, write one and list it.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "a bench drives processes and clocks, and reports"
)]

#[path = "renew_bench/busy.rs"]
mod busy;
#[path = "renew_bench/change.rs"]
mod change;
#[path = "renew_bench/commit.rs"]
mod commit;
#[path = "renew_bench/company.rs"]
mod company;
#[path = "renew_bench/control.rs"]
mod control;
#[path = "renew_bench/cpu.rs"]
mod cpu;
#[path = "renew_bench/heal.rs"]
mod heal;
#[path = "renew_bench/hook.rs"]
mod hook;
#[path = "renew_bench/host.rs"]
mod host;
#[path = "renew_bench/idle.rs"]
mod idle;
#[path = "renew_bench/memory.rs"]
mod memory;
#[path = "renew_bench/outage.rs"]
mod outage;
#[path = "renew_bench/push.rs"]
mod push;
#[path = "renew_bench/remote.rs"]
mod remote;
#[path = "renew_bench/round.rs"]
mod round;
#[path = "renew_bench/schedules.rs"]
mod schedules;
#[path = "renew_bench/settled.rs"]
mod settled;
#[path = "renew_bench/snapshot.rs"]
mod snapshot;
#[path = "renew_bench/start.rs"]
mod start;
#[allow(dead_code, unused_imports, reason = "of the tests' sandbox a bench needs little")]
#[path = "../tests/support/mod.rs"]
mod support;
#[path = "renew_bench/table.rs"]
mod table;
#[path = "renew_bench/validate.rs"]
mod validate;
#[path = "renew_bench/watch.rs"]
mod watch;
#[path = "renew_bench/wide/mod.rs"]
mod wide;

use table::Table;

type Section = (&'static str, fn(&mut Table));

const SECTIONS: [Section; 20] = [
    ("schedules", schedules::measure),
    ("validate", validate::measure),
    ("control", control::measure),
    ("idle", idle::measure),
    ("settled", settled::measure),
    ("round", round::measure),
    ("change", change::measure),
    ("build", change::measure_build),
    ("commit", commit::measure),
    ("start", start::measure),
    ("heal", heal::measure),
    ("hook", hook::measure),
    ("busy", busy::measure),
    ("outage", outage::measure),
    ("outage-company", company::measure),
    ("hook-growth", hook::growth),
    ("growth", round::growth),
    ("push", push::measure),
    ("snapshot", snapshot::measure),
    ("wide", wide::measure),
];

/// All sections, or those named: `cargo bench -- settled round`.
fn main() {
    let named: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench").collect();
    let known = SECTIONS.map(|(name, _)| name);
    let unknown = named.iter().find(|name| !known.contains(&name.as_str()));
    assert!(unknown.is_none(), "{unknown:?} is no section: there are {known:?}");
    println!("measuring {}", memory::binary().display());
    for (name, section) in SECTIONS {
        if named.is_empty() || named.iter().any(|wanted| wanted == name) {
            let mut table = Table::default();
            section(&mut table);
            table.print(name);
        }
    }
}
