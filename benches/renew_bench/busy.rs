//! A first start of 40 stacks, their bumps and a bad version, on a host that has 80 other containers. The
//! remote is reached over HTTP, and the stacks are discovered and have the default settings. Each has a
//! published port and mounts 25 files, and its image is on the host already. At a first start, the
//! checkout is one commit behind the remote.

use std::cell::Cell;
use std::fs;
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use serde_json::json;

use crate::change::{STACK, until_answered};
use crate::hook::{self, MORE};
use crate::host::{Host, by_hand, path};
use crate::idle::Memory;
use crate::remote;
use crate::support::{free_address, wait_for};
use crate::table::{Figure, Table};

const STACKS: usize = 40;
const UNRELATED: usize = 80;
/// In first starts by hand.
const BUDGET: f64 = 1.5;

pub fn measure(table: &mut Table) {
    let Some(mut host) = Host::open(STACKS, 1) else { return };
    host.server = remote::over_http(&host.sandbox);
    let sandbox = &host.sandbox;
    let idle = json!({ "image": "IMAGES/web:1", "network_mode": "bridge", "scale": UNRELATED });
    let crowd = json!({ "name": "SANDBOX-crowd", "services": { "idle": idle } });
    sandbox.write("crowd.yaml", &sandbox.fill(&crowd.to_string()));
    by_hand(sandbox, sandbox.root(), "docker compose -f crowd.yaml up -d");
    let addresses = push(&host);

    let typed = first_start(&host, &addresses, "by hand", &|| {
        by_hand(sandbox, &sandbox.host, "git pull");
        (0..STACKS).for_each(|n| by_hand(sandbox, &host.folder(n), "docker compose up -d"));
    });
    table.time("first start of 40 stacks beside 80 containers: by hand", typed);
    let memory = Cell::new(Memory::default());
    let by_daemon = || {
        let daemon = sandbox.start_renew(["run"]);
        let history = |n| sandbox.fill(&format!("history/SANDBOX-{n}.json"));
        let has_run = |n| sandbox.state().join(history(n)).exists();
        wait_for("a run of every service", 280, || (0..STACKS).all(has_run).then_some(()));
        memory.set(Memory::of(daemon.pid()));
        daemon.terminate();
        daemon.finish().expect(0);
    };
    let by_sync = || drop(sandbox.renew(["sync"]).expect(0));
    for (name, schedule, start) in [
        ("renew sync", "@yearly", &by_sync as &dyn Fn()),
        ("the daemon", "@yearly", &by_daemon),
        ("the daemon, with a schedule of ten seconds", "@every 10s", &by_daemon),
    ] {
        host.configure(0, &json!({ "schedule": schedule }));
        sandbox.amend_config(|config| config["services"] = json!([{ "discover": "*" }]));
        let time = first_start(&host, &addresses, name, start);
        table.time(format!("  {name}"), time);
        table.ratio("    times by hand", time, typed, Some(BUDGET));
    }
    let Memory { resident, anonymous } = memory.get();
    table.figure("the daemon that has deployed them: resident", Figure::Bytes(resident), None);
    table.figure("  of that, not backed by a file", Figure::Bytes(anonymous), None);
    hook::beside_others(table, host, STACKS);
}

/// Pushes the stacks, and returns their addresses.
fn push(host: &Host) -> Vec<SocketAddr> {
    let addresses = Vec::from_iter((0..STACKS).map(|_| SocketAddr::from(free_address())));
    let mut files = Vec::new();
    for (n, address) in addresses.iter().enumerate() {
        files.push((path(n), stack_at(*address)));
        let mounted = |file| path(n).replace("compose.yaml", &format!("conf/{file}.txt"));
        files.extend((0..25).map(|file| (mounted(file), format!("{n} {file}\n"))));
    }
    let files = Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text)));
    host.sandbox.commit(&files, "Their ports and files");
    host.sandbox.host_pull();
    addresses
}

fn stack_at(address: SocketAddr) -> String {
    STACK.replace("VERSION", "1").replace("ADDRESS", &address.to_string()) + MORE
}

/// The time until all stacks answer, on a host that has lost their containers and renew's state, and has
/// not fetched a change of the last stack.
fn first_start(host: &Host, addresses: &[SocketAddr], starter: &str, start: &dyn Fn()) -> Duration {
    let (sandbox, last) = (&host.sandbox, STACKS - 1);
    let changed = format!("{}    labels: {{starter: '{starter}'}}\n", stack_at(addresses[last]));
    sandbox.commit(&[(&path(last), &changed)], "Another label");
    let names = (0..STACKS).map(|n| sandbox.fill(&format!("SANDBOX-{n}-web-1")));
    sandbox.try_docker(["rm".to_owned(), "-f".to_owned()].into_iter().chain(names));
    let _ = fs::remove_dir_all(sandbox.state());
    thread::scope(|scope| {
        let client = scope.spawn(|| addresses.iter().map(|at| until_answered(*at, 1).0).sum());
        start();
        client.join().expect("an answer")
    })
}
