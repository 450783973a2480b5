//! A settled round of the daemon and a settled `renew sync` on hosts of several sizes: processor
//! time with that of git, requests to git, the engine's processor time, and memory.

use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use crate::host::{Host, fetch_time};
use crate::table::{Figure, Table};
use crate::{cpu, idle, remote, watch};

/// The time for which the daemon is measured.
const WATCHED_S: u32 = 30;
/// A younger container is inspected in every run, because it may be in a restart loop.
const YOUNG: Duration = Duration::from_secs(61);
/// The number of stacks that one sync starts: a command of a sandbox has a deadline.
const AT_ONCE: usize = 40;

/// Hosts of three sizes, in multiples of `git fetch`.
pub fn measure(table: &mut Table) {
    for (stacks, each, period_s, budget) in
        [(1, 1, 1, None), (10, 3, 2, None), (40, 1, 2, Some(6.0))]
    {
        let Some(host) = Host::open(stacks, each) else { return };
        start(&host, stacks, period_s);
        let fetch = fetch_time(&host.sandbox);
        table.time(format!("{stacks} stacks of {each}, settled, CPU: git fetch"), fetch);
        let [daemon, sync] = rounds(table, &host, period_s);
        table.ratio("  the daemon's round, times the fetch", daemon, fetch, budget);
        table.ratio("  renew sync, times the fetch", sync, fetch, budget);
    }
}

/// 400 stacks against 40.
pub fn growth(table: &mut Table) {
    let Some(host) = Host::open(400, 1) else { return };
    let [(few, few_views), (many, many_views)] = [(40, 2), (400, 10)].map(|(stacks, period_s)| {
        start(&host, stacks, period_s);
        table.figure("settled stacks of 1", Figure::Count(stacks as u64), None);
        (rounds(table, &host, period_s), watch::measure(table, &host))
    });
    table.ratio("400 stacks, times 40: the daemon's round", many[0], few[0], Some(11.0));
    table.ratio("  renew sync", many[1], few[1], Some(11.0));
    for (n, view) in watch::VIEWS.iter().enumerate() {
        table.ratio(&format!("  {view}"), many_views[n], few_views[n], Some(12.0));
    }
}

/// Starts the first so many stacks, and waits until they count as settled.
pub fn start(host: &Host, stacks: usize, period_s: u32) {
    let defaults = json!({
        "schedule": format!("@every {period_s}s"), "verify": { "soak": "0s", "probation": "0s" },
    });
    for started in (0..stacks).step_by(AT_ONCE) {
        host.configure(stacks.min(started + AT_ONCE), &defaults);
        host.sandbox.renew(["sync"]).expect(0);
    }
    if stacks > 1 {
        sleep(YOUNG);
    }
}

/// Adds the figures of a settled host. Returns the processor time of a round and of a sync.
fn rounds(table: &mut Table, host: &Host, period_s: u32) -> [Duration; 2] {
    let sandbox = &host.sandbox;
    let (daemon, engine) = (sandbox.start_renew(["run"]), cpu::engine(&sandbox.engine_socket()));
    let read = || {
        (
            cpu::of(daemon.pid()),
            cpu::of(engine),
            remote::requests(sandbox),
            idle::wakes(daemon.pid()),
        )
    };
    // Both readings fall between two rounds.
    sleep(Duration::from_millis(1_600) * period_s);
    let before = read();
    sleep(Duration::from_secs(WATCHED_S.into()));
    let (after, resident) = (read(), idle::Memory::of(daemon.pid()).resident);
    daemon.terminate();
    daemon.finish().expect(0);

    let count = WATCHED_S / period_s;
    let round = (after.0 - before.0) / count;
    table.time("  a round of the daemon, with its git", round);
    table.time("    of the engine meanwhile", (after.1 - before.1) / count);
    let requests = Figure::Ratio(f64::from(after.2 - before.2) / f64::from(count));
    table.figure("    requests to git", requests, Some(Figure::Ratio(1.0)));
    let wakes = after.3.saturating_sub(before.3) / u64::from(count);
    table.figure("    wake-ups of all threads", Figure::Count(wakes), None);
    table.figure("    resident", Figure::Bytes(resident), None);
    let sync = cpu::mean(2 * count, &|| drop(sandbox.renew(["sync"]).expect(0)));
    table.time("  renew sync, with its git", sync);
    [round, sync]
}
