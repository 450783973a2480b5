//! Generates changes from a seed: how long each compose service takes to start, how it exits, its health, its
//! data and its dependency. The oracle is the same change made by hand.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Host, Operator, Outcome, answers, eventually, health_check, with_data};
use crate::support::{Program, Random, free_address, text};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];

/// How long the new version takes until it listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    AtOnce,
    /// Longer than its health check allows.
    Slow,
    /// Longer than `verify.timeout`, while it migrates its data.
    Overdue,
}

/// How often the new version exits before it listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exit {
    Never,
    Once,
    Thrice,
    Always,
    /// Once, and it has no restart policy.
    WithoutRestart,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    Unchecked,
    /// Healthy once it listens, and unhealthy if that takes some seconds.
    Strict,
    /// The same, with a `start_period`.
    WithStartPeriod,
    /// The new version answers, and is never healthy.
    Wrong,
    /// No version is ever healthy, and the first was started by hand.
    NeverPassed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Data {
    None,
    /// Any version can use it.
    Kept,
    /// The new version converts it, and the old one then refuses it.
    Migrated,
}

/// How the stack declares a dependency. In every case the program exits if the dependency is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dependency {
    /// Only its environment names it.
    Named,
    Started,
    Healthy,
}

/// One compose service. Its version 1 starts at once and is healthy.
#[derive(Debug, Clone, Copy)]
struct Member {
    name: &'static str,
    /// The version after the change.
    version: u8,
    start: Start,
    exit: Exit,
    health: Health,
    data: Data,
    /// An earlier member.
    needs: Option<(&'static str, Dependency)>,
    /// True if its image also runs a worker that exits by design.
    has_worker: bool,
}

impl Member {
    fn generate(random: &mut Random, earlier: &[Member]) -> Member {
        use Exit::{Always, Never, Once, Thrice, WithoutRestart};
        use Health::{Strict, Unchecked, WithStartPeriod, Wrong};
        let mut member = Member {
            name: NAMES[earlier.len()],
            version: 2,
            start: random.of(&[
                Start::AtOnce,
                Start::AtOnce,
                Start::Slow,
                Start::Slow,
                Start::Overdue,
            ]),
            exit: random.of(&[
                Never,
                Never,
                Never,
                Never,
                Never,
                Once,
                Thrice,
                Always,
                WithoutRestart,
            ]),
            health: random.of(&[
                Unchecked,
                Unchecked,
                Strict,
                Strict,
                Strict,
                WithStartPeriod,
                Wrong,
            ]),
            data: random.of(&[Data::None, Data::Kept, Data::Migrated, Data::Migrated]),
            needs: None,
            has_worker: false,
        };
        if !earlier.is_empty() && random.below(3) > 0 {
            let other = random.of(earlier);
            let dependency =
                match random.of(&[Dependency::Named, Dependency::Started, Dependency::Healthy]) {
                    // Compose refuses the first, and would wait at a closed gate in the second.
                    Dependency::Healthy if other.health == Unchecked => Dependency::Started,
                    Dependency::Healthy
                        if (other.health, other.start) == (WithStartPeriod, Start::Overdue) =>
                    {
                        Dependency::Started
                    }
                    dependency => dependency,
                };
            member.needs = Some((other.name, dependency));
        }
        if member.start == Start::Overdue {
            member.data = Data::Migrated;
        }
        // Without a restart policy even version 1 would not survive until its dependency has started.
        if member.exit == WithoutRestart && member.needs.is_some() {
            member.exit = Always;
        }
        // At most one is left out of the change.
        if earlier.iter().all(|other| other.version == 2) && random.below(6) == 0 {
            (member.version, member.start, member.exit) = (1, Start::AtOnce, Never);
            member.health = if member.health == Wrong { Strict } else { member.health };
        }
        member
    }

    fn compose_service(self, host: &Host, version: u8, address: SocketAddrV4) -> Value {
        let (start, exit) =
            if version == 1 { (Start::AtOnce, Exit::Never) } else { (self.start, self.exit) };
        let mut service = host.compose_service(&format!("{}:{version}", self.name), "member");
        service["ports"] = json!([format!("{address}:8080")]);
        service["environment"] = json!({
            "NEEDS": self.needs.map_or("", |(name, _)| name),
            "DATA": match self.data { Data::None => "", Data::Kept => "kept", Data::Migrated => "migrated" },
            "START": match start { Start::AtOnce => "0", Start::Slow => "8", Start::Overdue => "gate" },
            "CRASHES": match exit {
                Exit::Never => "0",
                Exit::Once | Exit::WithoutRestart => "1",
                Exit::Thrice => "3",
                Exit::Always => "100000",
            },
            "SICK": if version == 2 && self.health == Health::Wrong { "yes" } else { "" },
        });
        if self.exit == Exit::WithoutRestart {
            service["restart"] = "no".into();
        }
        if self.health != Health::Unchecked {
            service["healthcheck"] = health_check("[ -e /healthy ]");
        }
        if self.health == Health::NeverPassed {
            service["healthcheck"] = health_check("curl http://localhost:8080");
        }
        if self.health == Health::WithStartPeriod {
            service["healthcheck"]["start_period"] = "2m".into();
        }
        match self.needs {
            Some((name, Dependency::Started)) => service["depends_on"] = json!([name]),
            Some((name, Dependency::Healthy)) => {
                service["depends_on"] = json!({ name: { "condition": "service_healthy" } });
            }
            Some((_, Dependency::Named)) | None => {}
        }
        if self.data == Data::None { service } else { with_data(service, self.name) }
    }

    /// Whether it gives renew no reason to roll back.
    fn is_good(self) -> bool {
        self.start != Start::Overdue
            && self.health != Health::Wrong
            && matches!(self.exit, Exit::Never | Exit::Once)
    }
}

fn generate(seed: u64) -> Vec<Member> {
    let mut random = Random(seed);
    let mut members = Vec::new();
    for _ in 0..2 + random.below(2) {
        members.push(Member::generate(&mut random, &members));
    }
    for member in members.iter_mut().filter(|member| member.health == Health::Unchecked) {
        member.health = random.of(&[Health::Unchecked, Health::NeverPassed]);
    }
    for member in &mut members {
        member.has_worker = random.below(4) == 0;
    }
    members
}

/// The members on one host.
struct Stack<'a> {
    host: Host,
    members: &'a [Member],
    addresses: Vec<SocketAddrV4>,
}

impl<'a> Stack<'a> {
    /// Deploys version 1 of all, and then the change.
    fn changed(operator: Operator, members: &'a [Member]) -> Option<Stack<'a>> {
        let addresses = members.iter().map(|_| free_address()).collect();
        let stack = Stack { host: Host::open(operator)?, members, addresses };
        let host = &stack.host;
        for Member { name, .. } in members {
            host.sandbox
                .publish_program(Program::Member, &[&format!("{name}:1"), &format!("{name}:2")]);
        }
        host.push("app", &stack.services(|_| 1));
        for member in members.iter().filter(|member| member.health == Health::NeverPassed) {
            host.sandbox.host_pull();
            host.sandbox.compose(["-f", "app.yaml", "up", "-d"]);
            assert!(eventually(|| stack.answers().len() == members.len()), "{}", host.logs());
            host.wait_for_health(member.name, "1", "unhealthy");
        }
        host.finish(host.begin("app")).expect(0);
        let all_answer = eventually(|| stack.answers().len() == members.len());
        assert!(all_answer, "{operator:?}: version 1 does not run\n{}", host.logs());
        // A run may wait the whole timeout for a member that is not good.
        if !members.iter().all(|member| member.is_good()) {
            host.verify_timeout("25s");
        }
        host.close_gate("migration");
        host.deploy("app", &stack.services(|member| member.version));
        host.open_gate("migration");
        Some(stack)
    }

    fn services(&self, version: impl Fn(&Member) -> u8) -> Value {
        let services = self.members.iter().zip(&self.addresses).map(|(member, address)| {
            (member.name.to_owned(), member.compose_service(&self.host, version(member), *address))
        });
        let workers = self.members.iter().filter(|member| member.has_worker).map(|member| {
            let image = format!("{}:{}", member.name, version(member));
            (format!("{}-worker", member.name), self.host.compose_service(&image, "sleep 6"))
        });
        Value::Object(services.chain(workers).collect())
    }

    fn answers(&self) -> BTreeMap<String, String> {
        answers(self.members.iter().map(|member| member.name).zip(self.addresses.iter().copied()))
    }

    /// The rows in the volumes, whether or not anything serves them.
    fn rows(&self) -> BTreeSet<String> {
        let sandbox = &self.host.sandbox;
        let mut run = ["run", "--rm", "--network=none"].map(str::to_owned).to_vec();
        for Member { name, .. } in self.members {
            run.push(sandbox.fill(&format!("--volume=SANDBOX-{name}:/data/{name}")));
        }
        run.push(sandbox.fill("IMAGES/alpha:1"));
        run.extend(["sh", "-c", "cat /data/*/rows || :"].map(str::to_owned));
        sandbox.docker(run).lines().map(str::to_owned).collect()
    }

    /// Waits for the final state of the change by hand. Exactly those members answer that compose started,
    /// that stay up, and whose dependency answers; and no migration is under way.
    fn outcome_by_hand(&self) -> Outcome {
        let mut expected = BTreeMap::new();
        for member in self.members {
            let version = member.version.to_string();
            let container = self.host.container(member.name, &version);
            if container.is_some_and(|one| text(&one, "/State/Status") != "created")
                && !matches!(member.exit, Exit::Always | Exit::WithoutRestart)
                && member.needs.is_none_or(|(name, _)| expected.contains_key(name))
            {
                expected.insert(member.name.to_owned(), version);
            }
        }
        let all_rows = 3 * self.members.iter().filter(|member| member.data != Data::None).count();
        let mut found = Outcome::default();
        let settled = eventually(|| {
            found.answers = self.answers();
            found.answers == expected && {
                found.rows = self.rows();
                found.rows.len() == all_rows
            }
        });
        assert!(settled, "by hand: expected {expected:?}, found {found:?}\n{}", self.host.logs());
        found
    }

    /// Runs renew as a timer would until the outcome is no worse than by hand. Fails if it stays worse.
    fn catches_up_with(&self, by_hand: &Outcome) -> Outcome {
        let mut found = Outcome::default();
        let mut last_run = Instant::now();
        let caught_up = eventually(|| {
            if last_run.elapsed() > Duration::from_secs(30) {
                self.host.next_run();
                last_run = Instant::now();
            }
            found.answers = self.answers();
            // Reading the rows takes a container.
            by_hand.answers.keys().all(|name| found.answers.contains_key(name)) && {
                found.rows = self.rows();
                found.is_no_worse_than(by_hand)
            }
        });
        if !caught_up {
            found.rows = self.rows();
            panic!("by hand: {by_hand:?}\nby renew: {found:?}\n{}", self.host.logs());
        }
        found
    }
}

fn compare(members: &[Member]) {
    let Some(by_hand) =
        Stack::changed(Operator::Hand, members).map(|stack| stack.outcome_by_hand())
    else {
        return;
    };
    let Some(stack) = Stack::changed(Operator::Renew, members) else { return };
    stack.catches_up_with(&by_hand);
    // The next run verifies what the first left undecided.
    stack.host.next_run();
    let by_renew = stack.catches_up_with(&by_hand);
    // Rolling every change back would also be no worse, so require that a good change stays.
    if members.iter().all(|member| member.is_good()) && by_hand.answers.len() == members.len() {
        assert_eq!(by_renew, by_hand, "a good change was rolled back");
    }
}

/// Compares the changes of these seeds, four at a time. Reports every seed that failed.
pub fn does_no_harm(seeds: impl Iterator<Item = u64> + Send) {
    if !crate::support::prerequisites::are_met() {
        return;
    }
    let (seeds, failed) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    let next = || seeds.lock().expect("the seeds").next();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let thread = std::thread::Builder::new().name(format!("SEED={seed}"));
                    let comparing =
                        thread.spawn(move || compare(&generate(seed))).expect("a thread");
                    if comparing.join().is_err() {
                        let members: Vec<String> =
                            generate(seed).iter().map(|member| format!("  {member:?}")).collect();
                        let report = format!("SEED={seed}\n{}", members.join("\n"));
                        eprintln!("failed: {report}");
                        failed.lock().expect("the failures").push(report);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().expect("the failures");
    assert!(failed.is_empty(), "\n{}", failed.join("\n"));
}
