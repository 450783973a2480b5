//! A daemon whose next tick is far away: its wake-ups while containers run, and the time until a
//! container that was removed by hand runs again.

use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use crate::host::Host;
use crate::idle;
use crate::support::wait_for;
use crate::table::{Table, timed};

/// Each is removed once, because repeated healing is delayed.
const STACKS: usize = 5;
const BUDGET: Duration = Duration::from_secs(2);

pub fn measure(table: &mut Table) {
    let Some(host) = Host::open(STACKS, 1) else { return };
    let sandbox = &host.sandbox;
    host.configure(STACKS, &json!({ "schedule": "@yearly", "verify": { "soak": "0s" } }));
    sandbox.renew(["sync"]).expect(0);
    let daemon = sandbox.start_renew(["run"]);
    idle::count_wakes(table, "settled host", daemon.pid());
    let runs = |container: &&Value| container["State"]["Running"] == true;
    let mut times = Vec::new();
    for n in 0..STACKS {
        sandbox.docker(["rm", "-f", &sandbox.fill(&format!("SANDBOX-{n}-web0-1"))]);
        let (time, ()) = timed(|| {
            wait_for("the container", 30, || {
                (sandbox.containers().iter().filter(runs).count() == STACKS).then_some(())
            });
        });
        times.push(time);
        sleep(BUDGET);
    }
    table.row("a container removed by hand is back", times, Some(BUDGET));
    daemon.terminate();
    daemon.finish().expect(0);
}
