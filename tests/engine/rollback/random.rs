//! The commonest bad night: an image that dies. Seeded nights of what a container can hold (ports,
//! names, addresses, devices) and of how it can go bad; after each of them what ran before runs again,
//! put back by the run that made the change. `make thorough` plays a few, `make chaos` a hundred
//! (`NIGHTS=100`); `NIGHT=4,7` names them.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};

use serde_json::json;

use crate::heal::networks::subnet;
use crate::support::{Sandbox, free_address, wait_for};

/// How a version goes bad.
#[derive(Debug, Clone, Copy)]
enum Fate {
    /// Ends so many seconds after each start.
    Exits(u32),
    /// Ends with 0, and should not.
    Leaves,
    /// Runs, and its health check fails.
    Sick,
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

/// One night: what a service is like, and what becomes of its new version.
#[derive(Debug, Clone, Copy)]
struct Night {
    fate: Fate,
    ports: Ports,
    restart: &'static str,
    replicas: usize,
    named: bool,
    addressed: bool,
    host_network: bool,
    device: bool,
}

/// Numbers that look random and are the same for the same seed (xorshift64*, Vigna 2016).
struct Dice(u64);

impl Dice {
    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let number = self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33;
        choices[usize::try_from(number).expect("31 bits") % choices.len()]
    }
}

impl Night {
    fn new(seed: u64) -> Night {
        let mut dice = Dice(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1);
        // The first throws of neighbouring seeds are alike.
        for _ in 0..8 {
            dice.of(&[0]);
        }
        let fates = [
            Fate::Exits(0),
            Fate::Exits(1),
            Fate::Exits(3),
            Fate::Exits(4),
            Fate::Exits(12),
            Fate::Leaves,
            Fate::Sick,
        ];
        let mut night = Night {
            fate: dice.of(&fates),
            ports: dice.of(&[
                Ports::One,
                Ports::One,
                Ports::Everywhere,
                Ports::Range,
                Ports::Both,
                Ports::None,
            ]),
            restart: dice.of(&["unless-stopped", "unless-stopped", "always", "on-failure", "no"]),
            replicas: dice.of(&[1, 1, 1, 3]),
            named: dice.of(&[true, false, false]),
            addressed: dice.of(&[true, false, false]),
            host_network: dice.of(&[true, false, false, false, false]),
            device: dice.of(&[true, false, false]),
        };
        if night.replicas > 1 {
            (night.named, night.addressed) = (false, false);
            if !matches!(night.ports, Ports::None) {
                night.ports = Ports::Range;
            }
        }
        if night.host_network {
            (night.ports, night.addressed) = (Ports::None, false);
        }
        // Who ends with 0, without ports and without a policy that restarts it, has done its work.
        if matches!(night.fate, Fate::Leaves) && matches!(night.restart, "on-failure" | "no") {
            night.restart = "always";
        }
        night
    }

    /// How long the run has to look on to see it.
    fn soak_s(self) -> u32 {
        match self.fate {
            Fate::Exits(after_s) => after_s + 4,
            Fate::Leaves | Fate::Sick => 4,
        }
    }

    /// The stack, with a `web` that lives or has its fate.
    fn stack(self, ports: &str, address: Option<Ipv4Addr>, good: bool) -> String {
        let main = match self.fate {
            _ if good => "while :; do sleep 1; done".to_owned(),
            Fate::Exits(after_s) => format!("sleep {after_s}; exit 3"),
            Fate::Leaves => "exit 0".to_owned(),
            Fate::Sick => "touch /sick; while :; do sleep 1; done".to_owned(),
        };
        let mut web = format!(
            "services:\n  db:\n    image: IMAGES/db:1\n    restart: unless-stopped\n  web:\n    \
             image: IMAGES/web:1\n    restart: \"{}\"\n    init: true\n    environment: {{GOOD: \"{good}\"}}\n    \
             command: [\"/bin/sh\", \"-c\", \"{main}\"]\n    scale: {}\n{ports}",
            self.restart, self.replicas,
        );
        let mut line = |text: String| writeln!(web, "    {text}").expect("to write to a string");
        if matches!(self.fate, Fate::Sick) {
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

/// A port that nobody has on any address, outside of what the kernel gives to those who ask for any.
fn free_everywhere() -> u16 {
    let free = |port: &u16| {
        let all = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, *port);
        TcpListener::bind(all).is_ok() && UdpSocket::bind(all).is_ok()
    };
    let begin = 10_000 + free_address().port() % 10_000;
    (begin..30_000).find(free).expect("a free port")
}

/// A network of its own with a subnet that nobody has, and an address in it.
fn fixed_address(sandbox: &Sandbox) -> Ipv4Addr {
    let name = sandbox.fill("SANDBOX-fixed");
    // Only a network that was given its subnet lets containers choose their address.
    let prefix = subnet(sandbox, 0);
    sandbox.docker(["network", "create", "--subnet", &format!("{prefix}.0/24"), &name]);
    format!("{prefix}.50").parse().expect("an address")
}

/// Plays one night. What went wrong is told with its seed.
fn play(seed: u64) {
    let night = Night::new(seed);
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    let verify = json!({ "timeout": "60s", "soak": format!("{}s", night.soak_s()) });
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": verify,
    }]));
    let address = night.addressed.then(|| fixed_address(&sandbox));
    let ports = night.ports();
    sandbox.commit(&[("compose.yaml", &night.stack(&ports, address, true))], "Good");
    let told = format!("NIGHT={seed}: {night:?}");
    let first = sandbox.renew(["sync"]);
    assert_eq!(first.code, 0, "{told}\n{first}");
    let essence = |sandbox: &Sandbox| -> Vec<_> {
        let all = sandbox.inspect("web");
        let part = |one: &serde_json::Value, at: &str| one.pointer(at).cloned();
        all.iter()
            .map(|one| {
                ["/Name", "/Image", "/Config/Env", "/Config/Cmd", "/HostConfig/PortBindings"]
                    .map(|at| part(one, at))
                    .to_vec()
            })
            .collect()
    };
    let (before, was) = (sandbox.ids(), essence(&sandbox));
    sandbox.commit(&[("compose.yaml", &night.stack(&ports, address, false))], "Bad");
    let bad = sandbox.renew(["sync", "--json"]);
    let told = format!("{told}\n{bad}");
    assert_eq!(bad.code, 2, "{told}");
    assert_eq!(bad.json()["services"][0]["result"], "rolled_back", "{told}");
    assert_eq!(essence(&sandbox), was, "{told}");
    let all_run = |sandbox: &Sandbox| {
        let states = sandbox.inspect("web");
        let runs = |one: &serde_json::Value| one["State"]["Status"] == "running";
        states.len() == night.replicas && states.iter().all(runs)
    };
    assert!(all_run(&sandbox), "{told}");
    sandbox.only_changed(&before, &["web"]);
    let after = sandbox.ids();
    let next = sandbox.renew(["sync", "--json"]);
    assert_eq!(next.json()["services"][0]["result"], "quarantined", "{told}\n{next}");
    sandbox.only_changed(&after, &[]);
    assert!(all_run(&sandbox), "{told}\n{next}");
}

/// Plays the nights of these seeds side by side; all of them are played before any failure is told.
pub fn nights(seeds: impl Iterator<Item = u64>) {
    let seeds: Vec<u64> = seeds.collect();
    let failed: Vec<u64> = std::thread::scope(|scope| {
        let playing: Vec<_> =
            seeds.iter().map(|seed| (*seed, scope.spawn(move || play(*seed)))).collect();
        let bad = playing.into_iter().filter_map(|(seed, one)| one.join().err().map(|_| seed));
        bad.collect()
    });
    assert!(
        failed.is_empty(),
        "{} of {} nights failed: NIGHT={failed:?}",
        failed.len(),
        seeds.len()
    );
}

#[test]
fn whatever_dies_at_night_is_put_back_by_the_same_run() {
    let said = |name: &str| std::env::var(name).unwrap_or_default();
    let named = said("NIGHT");
    let named: Vec<u64> = named.split(',').filter_map(|seed| seed.trim().parse().ok()).collect();
    match named.is_empty() {
        true => nights(0..said("NIGHTS").parse().unwrap_or(10)),
        false => nights(named.into_iter()),
    }
}

/// A `web` that lives, or ends after two seconds, with these lines more.
fn web(main: &str, more: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    \
         command: [\"/bin/sh\", \"-c\", \"{main}\"]\n{more}"
    )
}

#[test]
fn a_crash_loop_is_never_ok_and_an_undo_that_failed_is_taken_up() {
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

    // The port of the one before is taken by a stranger just when it is to come back.
    let port = free_address();
    let ports = format!("    ports: [\"{port}:80\"]\n");
    sandbox.commit(&[("compose.yaml", &web(lives, &ports))], "Good");
    sandbox.renew(["sync"]).expect(0);
    let was = sandbox.essence("web");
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
        assert_eq!(sandbox.essence("web"), was, "{typed:?}");
        let asks = sandbox.renew(["rollback", "app"]).expect(1);
        assert!(asks.stderr.contains("--to"), "{asks}");
        sandbox.commit(&[("compose.yaml", &web(lives, &ports))], "Good again");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.essence("web"), was);
    }
}
