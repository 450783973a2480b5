//! Rollback of a new version that crashes, in random cases. A seed chooses what the container holds (ports, a
//! name, an address, a device) and how it fails. In each case the run that made the change must restore what
//! ran before. `make test-all` runs ten seeds, `make chaos` a hundred (`SEEDS=100`), and `SEED=4,7` those
//! named.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use serde_json::json;

use crate::fixtures::subnet;
use crate::support::{Sandbox, free_address, wait_for};

/// How the new version fails.
#[derive(Debug, Clone, Copy)]
enum Failure {
    /// Exits this many seconds after each start.
    Exits(u32),
    /// Exits with 0, although it should keep running.
    ExitsWithZero,
    /// Runs, and its health check fails.
    Unhealthy,
}

/// Which ports of this host are published.
#[derive(Debug, Clone, Copy)]
enum Ports {
    None,
    /// On one address.
    One,
    /// On all addresses.
    Everywhere,
    /// One of a range, as replicas take it.
    Range,
    /// Both protocols on one number.
    Both,
}

/// One case: the settings of a compose service, and how its new version fails.
#[derive(Debug, Clone, Copy)]
struct Case {
    failure: Failure,
    ports: Ports,
    restart: &'static str,
    replicas: usize,
    named: bool,
    addressed: bool,
    host_network: bool,
    device: bool,
    /// True if somebody has joined its first container to a further network.
    joined: bool,
}

/// A seeded pseudo-random generator (xorshift64*, Vigna 2016).
struct Rng(u64);

impl Rng {
    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let number = self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33;
        choices[usize::try_from(number).expect("31 bits") % choices.len()]
    }
}

impl Case {
    fn new(seed: u64) -> Case {
        let mut rng = Rng(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
        // The first numbers of neighbouring seeds are alike.
        for _ in 0..8 {
            rng.of(&[0]);
        }
        let failures = [
            Failure::Exits(0),
            Failure::Exits(1),
            Failure::Exits(3),
            Failure::Exits(4),
            Failure::Exits(12),
            Failure::ExitsWithZero,
            Failure::Unhealthy,
        ];
        let mut case = Case {
            failure: rng.of(&failures),
            ports: rng.of(&[
                Ports::One,
                Ports::One,
                Ports::Everywhere,
                Ports::Range,
                Ports::Both,
                Ports::None,
            ]),
            restart: rng.of(&["unless-stopped", "unless-stopped", "always", "on-failure", "no"]),
            replicas: rng.of(&[1, 1, 1, 3]),
            named: rng.of(&[true, false, false]),
            addressed: rng.of(&[true, false, false]),
            host_network: rng.of(&[true, false, false, false, false]),
            device: rng.of(&[true, false, false]),
            joined: rng.of(&[true, false]),
        };
        if case.replicas > 1 {
            (case.named, case.addressed) = (false, false);
            if !matches!(case.ports, Ports::None) {
                case.ports = Ports::Range;
            }
        }
        if case.host_network {
            (case.ports, case.addressed) = (Ports::None, false);
            case.joined = false;
        }
        // A container that exits with 0, and has no ports and no policy that restarts it, counts as
        // completed.
        if matches!(case.failure, Failure::ExitsWithZero)
            && matches!(case.restart, "on-failure" | "no")
        {
            case.restart = "always";
        }
        case
    }

    /// The soak that is needed to see the failure.
    fn soak_s(self) -> u32 {
        match self.failure {
            Failure::Exits(after_s) => after_s + 4,
            Failure::ExitsWithZero | Failure::Unhealthy => 4,
        }
    }

    /// The stack, with a `web` that is good or fails.
    fn stack(self, ports: &str, address: Option<Ipv4Addr>, good: bool) -> String {
        let main = match self.failure {
            _ if good => "while :; do sleep 1; done".to_owned(),
            Failure::Exits(after_s) => format!("sleep {after_s}; exit 3"),
            Failure::ExitsWithZero => "exit 0".to_owned(),
            Failure::Unhealthy => "touch /sick; while :; do sleep 1; done".to_owned(),
        };
        let mut web = format!(
            "services:\n  db:\n    image: IMAGES/db:1\n    restart: unless-stopped\n  web:\n    \
             image: IMAGES/web:1\n    restart: \"{}\"\n    init: true\n    environment: {{GOOD: \"{good}\"}}\n    \
             command: [\"/bin/sh\", \"-c\", \"{main}\"]\n    scale: {}\n{ports}",
            self.restart, self.replicas,
        );
        let mut line = |text: String| writeln!(web, "    {text}").expect("to write to a string");
        if matches!(self.failure, Failure::Unhealthy) {
            let check = "[\"CMD\", \"sh\", \"-c\", \"[ ! -e /sick ]\"]";
            line(format!("healthcheck: {{test: {check}, interval: 1s, timeout: 20s, retries: 2}}"));
        }
        if self.named {
            line("container_name: SANDBOX-by-name".to_owned());
        }
        if self.host_network {
            line("network_mode: host".to_owned());
        }
        if self.device {
            line("devices: [\"/dev/null:/dev/nothing\"]".to_owned());
        }
        if let Some(address) = address {
            line(format!("networks: {{fixed: {{ipv4_address: {address}}}}}"));
            web.push_str("networks: {fixed: {external: true, name: SANDBOX-fixed}}\n");
        }
        web
    }

    /// The `ports:` of the stack: the same before and after.
    fn ports(self) -> String {
        let own = free_address();
        let (ip, port) = (own.ip(), own.port());
        let list = match self.ports {
            Ports::None => return String::new(),
            Ports::One => format!("\"{ip}:{port}:80\""),
            Ports::Everywhere => format!("\"{}:80\"", free_everywhere()),
            Ports::Both => format!("\"{ip}:{port}:80\", \"{ip}:{port}:80/udp\""),
            Ports::Range => format!("\"{ip}:{}-{}:80\"", 30_000, 30_000 + self.replicas - 1),
        };
        format!("    ports: [{list}]\n")
    }
}

/// A port that is free on every address, below the kernel's ephemeral range.
fn free_everywhere() -> u16 {
    let free = |port: &u16| {
        let all = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, *port);
        TcpListener::bind(all).is_ok() && UdpSocket::bind(all).is_ok()
    };
    let begin = 10_000 + free_address().port() % 10_000;
    (begin..30_000).find(free).expect("a free port")
}

/// Creates a network with an unused subnet, and returns an address in it.
fn fixed_address(sandbox: &Sandbox) -> Ipv4Addr {
    let name = sandbox.fill("SANDBOX-fixed");
    // Only a network that was given its subnet lets containers choose their address.
    let prefix = subnet(sandbox, 0);
    sandbox.docker(["network", "create", "--subnet", &format!("{prefix}.0/24"), &name]);
    format!("{prefix}.50").parse().expect("an address")
}

/// Runs one case. Every failure message names its seed.
fn run_case(seed: u64) {
    let case = Case::new(seed);
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    let verify = json!({ "timeout": "60s", "soak": format!("{}s", case.soak_s()) });
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": verify,
    }]));
    let address = case.addressed.then(|| fixed_address(&sandbox));
    let ports = case.ports();
    sandbox.commit(&[("compose.yaml", &case.stack(&ports, address, true))], "Good");
    let context = format!("SEED={seed}: {case:?}");
    let first = sandbox.renew(["sync"]);
    assert_eq!(first.code, 0, "{context}\n{first}");
    let edge = sandbox.fill("SANDBOX-edge");
    if case.joined {
        sandbox.docker([
            "network",
            "create",
            "--subnet",
            &format!("{}.0/24", subnet(&sandbox, 1)),
            &edge,
        ]);
        sandbox.docker(["network", "connect", "--alias", "shop", &edge, &sandbox.ids()["web"][0]]);
    }
    let alias = format!("/NetworkSettings/Networks/{edge}/Aliases/0");
    let essence = |sandbox: &Sandbox| -> Vec<_> {
        let all = sandbox.inspect("web");
        let part = |one: &serde_json::Value, at: &str| one.pointer(at).cloned();
        all.iter()
            .map(|one| {
                [
                    "/Name",
                    "/Image",
                    "/Config/Env",
                    "/Config/Cmd",
                    "/HostConfig/PortBindings",
                    &alias,
                ]
                .map(|at| part(one, at))
                .to_vec()
            })
            .collect()
    };
    let (before, was) = (sandbox.ids(), essence(&sandbox));
    sandbox.commit(&[("compose.yaml", &case.stack(&ports, address, false))], "Bad");
    let bad = sandbox.renew(["sync", "--json"]);
    let context = format!("{context}\n{bad}");
    assert_eq!(bad.code, 2, "{context}");
    assert_eq!(bad.json()["services"][0]["result"], "rolled_back", "{context}");
    assert_eq!(essence(&sandbox), was, "{context}");
    let all_run = |sandbox: &Sandbox| {
        let states = sandbox.inspect("web");
        let runs = |one: &serde_json::Value| one["State"]["Status"] == "running";
        states.len() == case.replicas && states.iter().all(runs)
    };
    assert!(all_run(&sandbox), "{context}");
    sandbox.only_changed(&before, &["web"]);
    let after = sandbox.ids();
    let next = sandbox.renew(["sync", "--json"]);
    assert_eq!(next.json()["services"][0]["result"], "quarantined", "{context}\n{next}");
    sandbox.only_changed(&after, &[]);
    assert!(all_run(&sandbox), "{context}\n{next}");
}

/// Runs the cases of these seeds in parallel. All of them finish before a failure is reported.
fn run_cases(seeds: impl Iterator<Item = u64>) {
    let seeds: Vec<u64> = seeds.collect();
    let failed: Vec<u64> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            seeds.iter().map(|seed| (*seed, scope.spawn(move || run_case(*seed)))).collect();
        let bad = threads.into_iter().filter_map(|(seed, one)| one.join().err().map(|_| seed));
        bad.collect()
    });
    assert!(failed.is_empty(), "{} of {} seeds failed: SEED={failed:?}", failed.len(), seeds.len());
}

#[test]
fn random_failing_versions_are_rolled_back_by_the_same_run() {
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    let named = variable("SEED");
    let named: Vec<u64> = named.split(',').filter_map(|seed| seed.trim().parse().ok()).collect();
    match named.is_empty() {
        true => run_cases(0..variable("SEEDS").parse().unwrap_or(10)),
        false => run_cases(named.into_iter()),
    }
}

/// A stack whose `web` runs the script `main`, with extra lines in its definition.
fn web(main: &str, more: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    \
         command: [\"/bin/sh\", \"-c\", \"{main}\"]\n{more}"
    )
}

#[test]
fn a_crash_loop_is_never_ok_and_a_failed_rollback_is_retried() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let (lives, dies) = ("while :; do sleep 1; done", "sleep 2; exit 3");
    sandbox.commit(&[("compose.yaml", &web(dies, ""))], "Never good");
    let verify = json!({ "timeout": "20s", "soak": "5s" });
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": verify,
    }]));
    for words in [["sync"].as_slice(), &["sync"], &["retry", "app"], &["sync"]] {
        let run = crate::support::run(sandbox.renew_command(words, &[]));
        assert_eq!(run.code, 2, "{words:?}\n{run}");
    }

    // Another process takes the old version's port just before the rollback needs it.
    let port = free_address();
    let ports = format!("    ports: [\"{port}:80\"]\n");
    sandbox.commit(&[("compose.yaml", &web(lives, &ports))], "Good");
    sandbox.renew(["sync"]).expect(0);
    let was = sandbox.restorable_state("web");
    for (code, typed) in [(4, None), (5, Some("retry"))] {
        let dies = format!("sleep 2; exit {code}");
        sandbox.commit(&[("compose.yaml", &web(&dies, ""))], "Bad");
        let sync = sandbox.start_renew(["sync", "--json"]);
        let stranger = wait_for("the port to be free", 300, || TcpListener::bind(port).ok());
        let run = sync.finish().expect(2);
        assert_eq!(run.json()["services"][0]["error"]["reason"], "rollback_failed", "{run}");
        drop(stranger);
        match typed {
            None => sandbox.renew(["sync"]).expect(2),
            Some(word) => sandbox.renew([word, "app"]).expect(2),
        };
        assert_eq!(sandbox.restorable_state("web"), was, "{typed:?}");
        let asks = sandbox.renew(["rollback", "app"]).expect(1);
        assert!(asks.stderr.contains("--to"), "{asks}");
        sandbox.commit(&[("compose.yaml", &web(lives, &ports))], "Good again");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.restorable_state("web"), was);
    }
}
