//! The processor time of one commit on a host with many stacks: `renew sync` against the manual
//! commands for the one stack that it touches.

use std::cell::Cell;
use std::time::Duration;

use crate::host::{Host, by_hand, path};
use crate::table::Table;
use crate::{cpu, round};

const ROUNDS: u32 = 9;
const FILES_EACH: usize = 25;
const BY_HAND: &str = "git pull && docker compose up -d";
const STACK: &str = "services:
  web0:
    image: IMAGES/web:VERSION
    network_mode: bridge
    env_file: app.env
    volumes: ['./conf:/conf:ro']
";

/// The mean processor times on one host.
struct Costs {
    by_hand: Duration,
    bump: Duration,
    readme: Duration,
    settled: Duration,
}

pub fn measure(table: &mut Table) {
    let Some(few) = costs(table, 60) else { return };
    table.ratio("  the bump, times by hand", few.bump, few.by_hand, Some(4.0));
    table.ratio("  the README, times the bump by hand", few.readme, few.by_hand, Some(1.5));
    let Some(many) = costs(table, 400) else { return };
    let beyond = many.bump.saturating_sub(many.settled);
    table.ratio("  the bump less settled, times by hand among 60", beyond, few.by_hand, Some(4.0));
}

fn costs(table: &mut Table, stacks: usize) -> Option<Costs> {
    let host = running(stacks)?;
    let (sandbox, version) = (&host.sandbox, Cell::new(1));
    let sync = || drop(sandbox.renew(["sync"]).expect(0));
    let bump = || {
        sandbox.publish(&format!("web:{}", version.get()));
        let text = STACK.replace("VERSION", &version.get().to_string());
        sandbox.commit(&[(&path(0), &text)], "Another version");
    };
    let readme = || drop(sandbox.commit(&[("README", &version.get().to_string())], "Other words"));
    let mean = |push: &dyn Fn(), deploy: &dyn Fn()| {
        let once = |_| {
            version.set(version.get() + 1);
            push();
            let time = cpu::mean(1, deploy);
            // Each round begins on a host that renew knows as settled.
            sync();
            time
        };
        (0..ROUNDS).map(once).sum::<Duration>() / ROUNDS
    };
    let folder = host.folder(0);
    let costs = Costs {
        by_hand: mean(&bump, &|| by_hand(sandbox, &folder, BY_HAND)),
        bump: mean(&bump, &sync),
        readme: mean(&readme, &sync),
        settled: cpu::mean(ROUNDS, &sync),
    };
    let files = stacks * FILES_EACH;
    table.time(format!("{stacks} stacks, {files} files, CPU: a tag bump by hand"), costs.by_hand);
    table.time("  renew sync: the tag bump", costs.bump);
    table.time("  renew sync: a commit to the README", costs.readme);
    table.time("  renew sync: settled", costs.settled);
    Some(costs)
}

/// A settled host. Each stack has an env file, mounted files, and files that nothing reads.
pub fn running(stacks: usize) -> Option<Host> {
    let host = Host::open(stacks, 1)?;
    let mut files = Vec::new();
    for n in 0..stacks {
        let beside = |name: &str| path(n).replace("compose.yaml", name);
        files.push((path(n), STACK.replace("VERSION", "1")));
        files.push((beside("app.env"), format!("STACK={n}\n")));
        for other in 2..FILES_EACH {
            let folder = ["conf", "docs"][other % 2];
            files.push((
                beside(&format!("{folder}/{other}.txt")),
                format!("{n} {other}\n").repeat(50),
            ));
        }
    }
    let files: Vec<(&str, &str)> = files.iter().map(|(path, text)| (&**path, &**text)).collect();
    host.sandbox.commit(&files, "Their files");
    host.sandbox.host_pull();
    round::start(&host, stacks, 60);
    Some(host)
}
