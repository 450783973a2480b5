//! A settled `renew sync` of a stack of two services, against a git server and a registry over
//! loopback: processor time (user and system) of the whole process tree, beside that of the one
//! `git fetch` in it and that of a shell script which does the same with git and docker commands.
//! Needs an engine; without one it says so and adds nothing.

use std::process::Stdio;

use crate::cpu::mean;
use crate::host::{by_hand, fetch_time};
use crate::memory;
use crate::support::GitServer;
use crate::table::{Figure, Table, middle};

/// The kernel counts in hundredths of a second: a sample is the mean of so many runs.
const RUNS: u32 = 100;
const SAMPLES: u32 = 5;
/// The script is slow, so it gets fewer runs.
const SCRIPT_RUNS: u32 = 10;
/// In multiples of the fetch.
const BUDGET: f64 = 1.5;

const STACK: &str =
    "services:\n  web:\n    image: IMAGES/web:1\n  worker:\n    image: IMAGES/web:1\n";
const SCRIPT: &str = "
git fetch --quiet origin main
git merge --quiet --ff-only origin/main
docker compose pull --quiet
docker compose up --detach --quiet-pull";

pub fn measure(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", STACK)], "A stack");
    let server = GitServer::start(&sandbox);
    for expected in ["changed", "ok"] {
        let report = sandbox.renew(["sync", "--json"]).expect(0).json();
        assert_eq!(report["services"][0]["result"], expected, "{report}");
    }
    let sync = || drop(sandbox.renew(["sync"]).expect(0));
    let script = || by_hand(&sandbox, &sandbox.host, SCRIPT);

    let (mut syncs, mut fetches, mut scripts) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..SAMPLES {
        fetches.push(fetch_time(&sandbox));
        syncs.push(mean(RUNS, &sync));
        scripts.push(mean(SCRIPT_RUNS, &script));
    }
    let [fetched, synced, scripted] = [&fetches, &syncs, &scripts].map(|samples| middle(samples));
    table.row("settled sync, CPU: git fetch alone", fetches, None);
    table.row("  renew sync, with its git processes", syncs, None);
    table.row("  the same in a shell script", scripts, None);
    table.ratio("  renew, times the fetch", synced, fetched, Some(BUDGET));
    table.ratio("  renew, times the script", synced, scripted, None);
    sandbox.forget_started();
    sync();
    let started = Figure::Count(sandbox.started().len() as u64);
    table.figure("  docker and compose processes it starts", started, Some(Figure::Count(0)));
    memory::measure(table, &sandbox);
    // Discard the output, which the sandbox would write to files.
    let quiet = || {
        let mut renew = sandbox.renew_command(&["sync"], &[]);
        renew.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        renew.status().expect("renew");
    };
    let nothing = || Some(Figure::Bytes(0));
    table.figure("  bytes written to disk by a settled sync", written(&quiet), nothing());
    sandbox.add_pull_requests_and_tags(3000);
    let link = server.link(&sandbox);
    sync();
    let bytes = Figure::Count(link.take_bytes() as u64);
    table.figure(
        "  bytes of a poll, beside 3000 pull requests and tags",
        bytes,
        Some(Figure::Count(2000)),
    );
    let broken = STACK.replace("web:1\n  worker", "no-such\n  worker");
    sandbox.commit(&[("compose.yaml", &broken)], "An image that nobody has");
    // The second failure in a row stores a backoff.
    for _ in 0..2 {
        drop(sandbox.renew(["sync"]).expect(2));
    }
    let what = "  by one that fails exactly like the one before";
    table.figure(what, written(&quiet), nothing());
}

/// What `work` and all processes that it waited for have sent towards a disk (proc_pid_io(5)).
fn written(work: &dyn Fn()) -> Figure {
    let so_far = || {
        let text = std::fs::read_to_string("/proc/self/io").expect("the kernel counts");
        let line = text.lines().find_map(|line| line.strip_prefix("write_bytes: "));
        line.and_then(|bytes| bytes.parse::<u64>().ok()).expect("a number")
    };
    let before = so_far();
    work();
    Figure::Bytes(so_far() - before)
}
