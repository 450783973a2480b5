//! The first start of a host until every service is verified: the daemon and `renew sync`, beside
//! `docker compose up -d` for one stack after the other. The image is on the host already.

use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use crate::cpu;
use crate::host::{Host, by_hand};
use crate::support::{Sandbox, wait_for};
use crate::table::{Table, timed};

const SOAK: Duration = Duration::from_secs(10);
const BY_HAND: &str = r#"for stack in */; do (cd "$stack" && docker compose up -d); done"#;

pub fn measure(table: &mut Table) {
    for (stacks, each) in [(1, 12), (10, 3), (40, 1)] {
        let typed = cost(stacks, each, &|sandbox| by_hand(sandbox, &sandbox.host, BY_HAND));
        let Some((their_time, their_cpu)) = typed else { return };
        table.time(format!("first start of {stacks} stacks of {each}: by hand"), their_time);
        table.time("    CPU", their_cpu);
        let sync = cost(stacks, each, &|sandbox| drop(sandbox.renew(["sync"]).expect(0)));
        let daemon = cost(stacks, each, &|sandbox| run_daemon(sandbox, stacks));
        for (name, ours) in [("renew sync", sync), ("the daemon", daemon)] {
            let Some((time, cpu)) = ours else { return };
            table.time(format!("  {name}"), time);
            let less = time.saturating_sub(SOAK);
            table.ratio(
                "    less one soak, times by hand",
                less,
                their_time,
                Some(if stacks > 1 { 1.0 } else { 1.3 }),
            );
            table.time("    CPU", cpu);
            table.ratio("    CPU, times by hand", cpu, their_cpu, None);
        }
    }
}

/// The time and the processor time of `start` on a new host.
fn cost(stacks: usize, each: usize, start: &dyn Fn(&Sandbox)) -> Option<(Duration, Duration)> {
    let host = Host::open(stacks, each)?;
    let soak = format!("{}s", SOAK.as_secs());
    host.configure(stacks, &json!({ "schedule": "@yearly", "verify": { "soak": soak } }));
    let cost = timed(|| cpu::mean(1, &|| start(&host.sandbox)));
    assert_eq!(host.sandbox.containers().len(), stacks * each);
    Some(cost)
}

fn run_daemon(sandbox: &Sandbox, stacks: usize) {
    let daemon = sandbox.start_renew(["run"]);
    sleep(SOAK);
    // Asking the daemon would add to its processor time.
    let has_run = |n| sandbox.state().join(format!("history/s{n}.json")).exists();
    wait_for("a run of every service", 280, || (0..stacks).all(has_run).then_some(()));
    daemon.terminate();
    daemon.finish().expect(0);
}
