//! A one-line change from the operator's working tree to its started container: by `renew push`, and
//! by a git remote with a sync right after it. Also the idle memory that the listener adds.

use std::time::Duration;

use chrono::{DateTime, Utc};

use crate::support::GitServer;
use crate::support::{Running, Sandbox, text};
use crate::table::{Figure, Table, middle};
use crate::{idle, memory};

const ROUNDS: usize = 9;
const RATIO_BUDGET: f64 = 1.3;
const RESIDENT_BUDGET: u64 = 1 << 20;

pub fn measure(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    sandbox.publish("web:1");
    for n in 0..200 {
        sandbox.draft(&format!("files/{n}"), &format!("line of file {n}\n").repeat(100));
    }
    sandbox.commit(&[("compose.yaml", &stack(0))], "Many files");
    let _server = GitServer::start(&sandbox);
    sandbox.renew(["sync"]).expect(0);

    sandbox.amend_config(|config| config["defaults"]["schedule"] = "@yearly".into());
    let without = resident(&sandbox.start_renew(["run"]));
    drop(sandbox.start_enrolled());
    let daemon = sandbox.start_listener(&[]);
    let more = Figure::Bytes(resident(&daemon).saturating_sub(without));

    let (mut pushed, mut fetched) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        sandbox.draft("compose.yaml", &stack(2 * round + 1));
        pushed.push(until_started(&sandbox, || drop(sandbox.as_operator("push web1").expect(0))));
        fetched.push(until_started(&sandbox, || {
            sandbox.commit(&[("compose.yaml", &stack(2 * round + 2))], "One line");
            sandbox.renew(["sync"]).expect(0);
        }));
    }
    let ratio = Figure::Ratio(middle(&pushed).as_secs_f64() / middle(&fetched).as_secs_f64());
    table.row("one line to container started: git push, renew sync", fetched, None);
    table.row("  renew push", pushed, None);
    table.figure("  times the one through a remote", ratio, Some(Figure::Ratio(RATIO_BUDGET)));
    table.figure(
        "idle daemon: more resident with push.listen",
        more,
        Some(Figure::Bytes(RESIDENT_BUDGET)),
    );
}

fn stack(release: usize) -> String {
    format!("services:\n  web:\n    image: IMAGES/web:1\n    environment: [RELEASE={release}]\n")
}

fn resident(daemon: &Running) -> u64 {
    std::thread::sleep(Duration::from_secs(3));
    idle::Memory::of(daemon.pid()).resident
}

/// The time from now until the container that `change` makes has started.
fn until_started(sandbox: &Sandbox, change: impl FnOnce()) -> Duration {
    let began = Utc::now();
    change();
    let started: DateTime<Utc> =
        text(&sandbox.container("web"), "/State/StartedAt").parse().expect("a time");
    (started - began).to_std().expect("a new container")
}
