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
use crate::outage::silence_during;
use crate::support::http::{ask, signature};
use crate::support::{Running, free_address, wait_for};
use crate::table::{Figure, Table, middle};
use crate::{commit, cpu};

const ROUNDS: usize = 7;
/// The number of stacks that answer requests. They are the last ones of the configuration.
const ANSWERING: usize = 10;
/// Longer than the time for which renew trusts no timestamp of a file.
const REST: Duration = Duration::from_secs(3);
/// The number of other stacks that are healed shortly before a bad version comes.
const JUST_HEALED: usize = 3;

pub const MORE: &str =
    "    restart: unless-stopped\n    network_mode: bridge\n    volumes: ['./conf:/conf:ro']\n";

pub fn measure(table: &mut Table) {
    let Some(served) = Served::open(40) else { return };
    served.compare_bumps(table, 2.0);
    served.compare_healing(table);
}

/// The same and a bad version, on a settled `host` that has other containers too.
pub fn beside_others(table: &mut Table, host: Host, stacks: usize) {
    let served = Served::on(host, stacks);
    let bump = served.compare_bumps(table, 2.2);
    served.compare_healing(table);
    let processes = Figure::Count(served.git_processes_of_bump());
    table.figure(
        "git processes before the compose up of a bump",
        processes,
        Some(Figure::Count(15)),
    );
    let outages = Vec::from_iter((0..3).map(|_| served.outage()));
    let outage = middle(&outages);
    table.row("outage of a version that exits at once", outages, None);
    table.ratio("  times the bump by hand", outage, bump, Some(5.0));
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
        let host = commit::running(stacks)?;
        host.sandbox.amend_config(|config| {
            config["defaults"]["verify"] = json!({ "soak": "0s", "probation": "0s" });
            // The answering stacks give their compose service another name.
            config["defaults"]["remove_orphans"] = true.into();
        });
        Some(Served::on(host, stacks))
    }

    fn on(host: Host, stacks: usize) -> Served {
        host.sandbox.amend_config(|config| config["run_on_start"] = false.into());
        let (daemon, listener) = host.sandbox.start_listening();
        let answering =
            (0..stacks).rev().take(ANSWERING).map(|n| (n, free_address().into())).collect();
        let served = Served { daemon, listener, answering, version: Cell::new(1), host };
        served.bump_by_hook(ANSWERING);
        served
    }

    /// Adds the rows of one bump and of ten, and returns the time of one bump by hand.
    fn compare_bumps(&self, table: &mut Table, cpu_budget: f64) -> Duration {
        let [ours, one] = in_turn(ROUNDS, &|| self.bump_by_hook(1), &|| self.bump_by_hand(1));
        compare(table, "40 stacks, one bump until it answers", [ours.wall, one.wall], 1.5);
        compare(table, "its processor time", [ours.cpu, one.cpu], cpu_budget);
        let [ours, theirs] =
            in_turn(3, &|| self.bump_by_hook(ANSWERING), &|| self.bump_by_hand(ANSWERING));
        compare(table, "ten bumps in one commit", [ours.wall, theirs.wall], 1.0);
        compare(table, "their processor time", [ours.cpu, theirs.cpu], 1.5);
        one.wall
    }

    /// Adds the rows of a removed container. From then on the daemon heals at once.
    fn compare_healing(&self, table: &mut Table) {
        let theirs = self.removals(&|n| self.up_by_hand(n));
        self.host.sandbox.amend_config(|config| config["heal_on_events"] = true.into());
        self.host.sandbox.control("POST /reload", "");
        let ours = self.removals(&|_| ());
        compare(table, "a removed container answers again", [ours, theirs], 1.5);
    }

    fn git_processes_of_bump(&self) -> u64 {
        // The first bump after a reload has more to read.
        self.bump_by_hook(1);
        self.push(1, STACK);
        let mut calls = Vec::new();
        self.await_runs(|| calls = self.host.sandbox.git_calls_before_up(|| self.send_hook()));
        calls.len() as u64
    }

    /// The outage of a version that exits at once, a few seconds after other stacks were healed.
    fn outage(&self) -> Duration {
        self.bump_by_hook(ANSWERING);
        let version = self.version.get();
        self.push(1, &STACK.replace("trap 'exit 0' TERM", "exit 1"));
        for &(n, address) in &self.answering[1..=JUST_HEALED] {
            self.remove(n);
            until_answered(address, version);
        }
        sleep(REST);
        let outage = silence_during(self.answering[0].1, &|| _ = self.deliver());
        outage.end - outage.start
    }

    fn bump_by_hook(&self, count: usize) -> Cost {
        self.bump(count, &|| self.deliver())
    }

    fn bump_by_hand(&self, count: usize) -> Cost {
        let commands = || {
            by_hand(&self.host.sandbox, &self.host.sandbox.host, "git pull");
            self.answering[..count].iter().for_each(|(n, _)| self.up_by_hand(*n));
        };
        let cost = self.bump(count, &|| cpu::mean(1, &commands));
        // Each round begins on a host that renew knows as settled.
        self.deliver();
        cost
    }

    /// Pushes a new tag for `count` stacks. `deploy` returns its processor time.
    fn bump(&self, count: usize, deploy: &dyn Fn() -> Duration) -> Cost {
        self.push(count, STACK);
        let (bumped, version) = (&self.answering[..count], self.version.get());
        thread::scope(|scope| {
            let client =
                scope.spawn(|| bumped.iter().map(|(_, at)| until_answered(*at, version).0).sum());
            Cost { cpu: deploy(), wall: client.join().expect("an answer") }
        })
    }

    /// Pushes this `stack` with the next tag, in the place of `count` stacks.
    fn push(&self, count: usize, stack: &str) {
        let (sandbox, version) = (&self.host.sandbox, self.version.get() + 1);
        self.version.set(version);
        sandbox.publish(&format!("web:{version}"));
        sandbox.docker(["pull", &sandbox.fill(&format!("IMAGES/web:{version}"))]);
        let text = stack.replace("VERSION", &version.to_string()) + MORE;
        let files: Vec<_> = self.answering[..count]
            .iter()
            .map(|(n, at)| (path(*n), text.replace("ADDRESS", &at.to_string())))
            .collect();
        let files: Vec<_> = files.iter().map(|(path, text)| (&**path, &**text)).collect();
        sandbox.commit(&files, "Another version");
        sleep(REST);
    }

    /// Sends a webhook, and returns the daemon's processor time until all of its runs have ended.
    fn deliver(&self) -> Duration {
        self.await_runs(|| self.send_hook())
    }

    fn send_hook(&self) {
        let body = self.version.get().to_string();
        assert_eq!(ask(self.listener, "POST /hook", &signature(&body), &body).status, 202);
    }

    /// Returns the daemon's processor time from `request` until a run of every service has ended.
    fn await_runs(&self, request: impl FnOnce()) -> Duration {
        let sandbox = &self.host.sandbox;
        let runs = sandbox.last_runs().expect("a status");
        let before = cpu::of(self.daemon.pid());
        request();
        // A request for the status takes processor time too, so it waits until the daemon is quiet.
        wait_for("a run of every service", 300, || {
            let used = cpu::of(self.daemon.pid());
            sleep(REST);
            let now = (cpu::of(self.daemon.pid()) == used).then(|| sandbox.last_runs())??;
            now.iter().zip(&runs).all(|(new, old)| new != old).then_some(used - before)
        })
    }

    fn up_by_hand(&self, n: usize) {
        by_hand(&self.host.sandbox, &self.host.folder(n), "docker compose up -d");
    }

    fn remove(&self, n: usize) {
        let sandbox = &self.host.sandbox;
        sandbox.docker(["rm", "-f", &sandbox.fill(&format!("SANDBOX-{n}-web-1"))]);
    }

    /// The median time from the removal of a container until it answers again.
    fn removals(&self, bring_back: &dyn Fn(usize)) -> Duration {
        let version = self.version.get();
        let once = |&(n, address): &(usize, SocketAddr)| {
            sleep(REST);
            self.remove(n);
            let client = thread::spawn(move || until_answered(address, version).0);
            bring_back(n);
            client.join().expect("an answer")
        };
        middle(&self.answering[..ROUNDS].iter().map(once).collect::<Vec<_>>())
    }
}
