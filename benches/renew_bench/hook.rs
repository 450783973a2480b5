//! Commits that reach the daemon of a host with many stacks through `/hook`, and a removed container,
//! each in turn with the manual commands. A stack mounts a folder, and its new image is on the host
//! already, so that no pull hides renew's own time.

use std::cell::Cell;
use std::net::{SocketAddr, SocketAddrV4};
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::json;

use crate::change::{STACK, until_answered};
use crate::host::{Host, by_hand, path};
use crate::support::http::{ask, signature};
use crate::support::{Running, free_address, wait_for};
use crate::table::{Table, middle};
use crate::{commit, cpu};

const ROUNDS: usize = 7;
/// The number of stacks that answer requests. They are the last ones of the configuration.
const ANSWERING: usize = 10;
/// Longer than the time for which renew trusts no timestamp of a file.
const REST: Duration = Duration::from_secs(3);

pub const MORE: &str = "    network_mode: bridge\n    volumes: ['./conf:/conf:ro']\n";

pub fn measure(table: &mut Table) {
    let Some(served) = Served::open(40) else { return };
    let [ours, theirs] = in_turn(ROUNDS, &|| served.bump_by_hook(1), &|| served.bump_by_hand(1));
    compare(table, "40 stacks, one bump until it answers", [ours.wall, theirs.wall], 1.5);
    compare(table, "its processor time", [ours.cpu, theirs.cpu], 2.0);
    let [ours, theirs] =
        in_turn(3, &|| served.bump_by_hook(ANSWERING), &|| served.bump_by_hand(ANSWERING));
    compare(table, "ten bumps in one commit", [ours.wall, theirs.wall], 1.0);
    compare(table, "their processor time", [ours.cpu, theirs.cpu], 1.5);
    let theirs = served.removals(&|n| served.up_by_hand(n));
    served.host.sandbox.amend_config(|config| config["heal_on_events"] = true.into());
    served.host.sandbox.control("POST /reload", "");
    compare(table, "a removed container answers again", [served.removals(&|_| ()), theirs], 1.5);
}

/// The bumps on a settled `host` that has other containers too.
pub fn beside_others(table: &mut Table, host: Host, stacks: usize) {
    let served = Served::on(host, stacks);
    for (count, rounds, what, budget) in
        [(1, ROUNDS, "one bump until it answers", 1.4), (ANSWERING, 3, "ten bumps", 1.0)]
    {
        let [ours, theirs] =
            in_turn(rounds, &|| served.bump_by_hook(count), &|| served.bump_by_hand(count));
        compare(table, what, [ours.wall, theirs.wall], budget);
    }
}

/// 400 stacks against 40.
pub fn growth(table: &mut Table) {
    let mut times = Vec::new();
    for stacks in [40, 400] {
        let Some(served) = Served::open(stacks) else { return };
        let cost = Cost::median((0..ROUNDS).map(|_| served.bump_by_hook(1)).collect());
        table.time(format!("{stacks} stacks, one bump through /hook until it answers"), cost.wall);
        table.time("  its processor time", cost.cpu);
        times.push(cost.wall);
    }
    table.ratio("400 stacks, times 40: until it answers", times[1], times[0], Some(2.0));
}

fn compare(table: &mut Table, what: &str, [ours, theirs]: [Duration; 2], budget: f64) {
    table.time(format!("{what}: by hand"), theirs);
    table.time("  the daemon", ours);
    table.ratio("  times by hand", ours, theirs, Some(budget));
}

fn in_turn(rounds: usize, ours: &dyn Fn() -> Cost, theirs: &dyn Fn() -> Cost) -> [Cost; 2] {
    let (ours, theirs) = (0..rounds).map(|_| (ours(), theirs())).unzip();
    [ours, theirs].map(Cost::median)
}

/// The time until a change answers, and the processor time until all of its work is done.
struct Cost {
    wall: Duration,
    cpu: Duration,
}

impl Cost {
    fn median(all: Vec<Cost>) -> Cost {
        let (wall, cpu): (Vec<_>, Vec<_>) = all.iter().map(|it| (it.wall, it.cpu)).unzip();
        Cost { wall: middle(&wall), cpu: middle(&cpu) }
    }
}

/// A host with a daemon that only a webhook wakes.
struct Served {
    daemon: Running,
    listener: SocketAddrV4,
    /// The numbers and addresses of the stacks that answer, the last stack first.
    answering: Vec<(usize, SocketAddr)>,
    version: Cell<usize>,
    host: Host,
}

impl Served {
    fn open(stacks: usize) -> Option<Served> {
        Some(Served::on(commit::running(stacks)?, stacks))
    }

    fn on(host: Host, stacks: usize) -> Served {
        host.sandbox.amend_config(|config| {
            config["run_on_start"] = false.into();
            config["defaults"]["verify"] = json!({ "soak": "0s", "probation": "0s" });
            // The answering stacks give their compose service another name.
            config["defaults"]["remove_orphans"] = true.into();
        });
        let (daemon, listener) = host.sandbox.start_listening();
        let answering =
            (0..stacks).rev().take(ANSWERING).map(|n| (n, free_address().into())).collect();
        let served = Served { daemon, listener, answering, version: Cell::new(1), host };
        served.bump_by_hook(ANSWERING);
        served
    }

    fn bump_by_hook(&self, count: usize) -> Cost {
        self.bump(count, &|| self.deliver())
    }

    fn bump_by_hand(&self, count: usize) -> Cost {
        let commands = || {
            by_hand(&self.host.sandbox.host, "git pull");
            self.answering[..count].iter().for_each(|(n, _)| self.up_by_hand(*n));
        };
        let cost = self.bump(count, &|| cpu::mean(1, &commands));
        // Each round begins on a host that renew knows as settled.
        self.deliver();
        cost
    }

    /// Pushes a new tag for `count` stacks. `deploy` returns its processor time.
    fn bump(&self, count: usize, deploy: &dyn Fn() -> Duration) -> Cost {
        let (sandbox, version) = (&self.host.sandbox, self.version.get() + 1);
        self.version.set(version);
        sandbox.publish(&format!("web:{version}"));
        sandbox.docker(["pull", &sandbox.fill(&format!("IMAGES/web:{version}"))]);
        let text = STACK.replace("VERSION", &version.to_string()) + MORE;
        let bumped = &self.answering[..count];
        let files: Vec<_> = bumped
            .iter()
            .map(|(n, at)| (path(*n), text.replace("ADDRESS", &at.to_string())))
            .collect();
        let files: Vec<_> = files.iter().map(|(path, text)| (&**path, &**text)).collect();
        sandbox.commit(&files, "Another version");
        sleep(REST);
        thread::scope(|scope| {
            let client =
                scope.spawn(|| bumped.iter().map(|(_, at)| until_answered(*at, version).0).sum());
            Cost { cpu: deploy(), wall: client.join().expect("an answer") }
        })
    }

    /// Sends a webhook, and returns the daemon's processor time until all of its runs have ended.
    fn deliver(&self) -> Duration {
        let (sandbox, body) = (&self.host.sandbox, self.version.get().to_string());
        let runs = sandbox.last_runs().expect("a status");
        let before = cpu::of(self.daemon.pid());
        assert_eq!(ask(self.listener, "POST /hook", &signature(&body), &body).status, 202);
        // A request for the status takes processor time too, so it waits until the daemon is quiet.
        wait_for("a run of every service", 300, || {
            let used = cpu::of(self.daemon.pid());
            sleep(REST);
            let now = (cpu::of(self.daemon.pid()) == used).then(|| sandbox.last_runs())??;
            now.iter().zip(&runs).all(|(new, old)| new != old).then_some(used - before)
        })
    }

    fn up_by_hand(&self, n: usize) {
        by_hand(&self.host.folder(n), "docker compose up -d");
    }

    /// The median time from the removal of a container until it answers again.
    fn removals(&self, bring_back: &dyn Fn(usize)) -> Duration {
        let (sandbox, version) = (&self.host.sandbox, self.version.get());
        let once = |&(n, address): &(usize, SocketAddr)| {
            sleep(REST);
            sandbox.docker(["rm", "-f", &sandbox.fill(&format!("SANDBOX-{n}-web-1"))]);
            let client = thread::spawn(move || until_answered(address, version).0);
            bring_back(n);
            client.join().expect("an answer")
        };
        middle(&self.answering[..ROUNDS].iter().map(once).collect::<Vec<_>>())
    }
}
