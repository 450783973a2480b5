//! The cost of looking at a settled host: `renew status`, the page, and the requests of open pages to the engine.

use std::net::SocketAddrV4;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::cpu;
use crate::host::Host;
use crate::support::http::ask;
use crate::support::{Front, Turn};
use crate::table::{Figure, Table};

const RUNS: u32 = 30;
/// The interval at which a page loads itself.
const REFRESH: Duration = Duration::from_secs(5);
const REFRESHES: u32 = 4;

pub const VIEWS: [&str; 3] = ["status without a daemon", "status with the daemon", "the page"];

/// Returns the processor time of each of the [`VIEWS`], the daemon's share included.
pub fn measure(table: &mut Table, Host { sandbox, .. }: &Host) -> [Duration; 3] {
    let status = || drop(sandbox.renew(["status"]).expect(0));
    let alone = cpu::mean(RUNS, &status);

    let socket = sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    sandbox.amend_config(|config| {
        config["docker"] = json!({ "host": format!("unix://{}", socket.display()) });
        config["run_on_start"] = false.into();
    });
    let (daemon, address) = sandbox.start_listening();
    let with_daemon = |work: &dyn Fn()| {
        let before = cpu::of(daemon.pid());
        let own = cpu::mean(RUNS, work);
        own + (cpu::of(daemon.pid()) - before) / RUNS
    };
    let costs = [alone, with_daemon(&status), with_daemon(&|| load_page(address))];
    for (view, cost) in VIEWS.iter().zip(costs) {
        table.time(format!("  {view}, CPU"), cost);
    }
    let [one, ten] = [1, 10].map(|pages| {
        sleep(REFRESH);
        let before = engine.asked().len();
        keep_open(address, pages);
        Figure::Count((engine.asked().len() - before) as u64)
    });
    table.figure("  requests to the engine for one open page", one, None);
    table.figure("    for ten", ten, Some(one));
    std::fs::remove_file(socket).expect("the socket");
    costs
}

/// Loads so many pages again and again, spread evenly over their interval.
fn keep_open(address: SocketAddrV4, pages: u32) {
    let began = Instant::now();
    thread::scope(|scope| {
        for load in 0..=pages * REFRESHES {
            sleep((REFRESH * load / pages).saturating_sub(began.elapsed()));
            scope.spawn(move || load_page(address));
        }
    });
}

fn load_page(address: SocketAddrV4) {
    assert_eq!(ask(address, "GET /", "", "").status, 200);
}
