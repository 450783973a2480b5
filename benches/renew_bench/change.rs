//! The time from a push until the new container answers, and the downtime: `renew sync` and the
//! manual commands in turn, with the registry on loopback. The image is pulled, or built on the host.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use crate::host::by_hand;
use crate::memory;
use crate::support::GitServer;
use crate::support::{Sandbox, free_address};
use crate::table::{Table, middle};

const ROUNDS: usize = 9;
const BY_HAND: &str = "git pull && docker compose up -d";
const BUILT_BY_HAND: &str = "git pull && docker compose up -d --build";
pub const STACK: &str = r#"services:
  web:
    image: IMAGES/web:VERSION
    ports: ["ADDRESS:80"]
    command:
      - sh
      - -c
      - trap 'exit 0' TERM; echo VERSION >/index.html; busybox httpd -f -h / & wait
"#;
const BUILT_STACK: &str = r#"services:
  web:
    build: web
    ports: ["ADDRESS:80"]
    command: [sh, -c, "trap 'exit 0' TERM; busybox httpd -f -h / & wait"]
"#;
const DOCKERFILE: &str = "FROM IMAGES/base:1\nCOPY page /\nRUN cat /page >/index.html\n";
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub fn measure(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    compare(table, &sandbox, BY_HAND, 1.1, &|version, address| {
        sandbox.publish(&format!("web:{version}"));
        let text = STACK.replace("VERSION", version).replace("ADDRESS", address);
        sandbox.commit(&[("compose.yaml", &text)], "Another version");
    });
}

pub fn measure_build(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    sandbox.publish("base:1");
    sandbox.amend_config(|config| config["defaults"]["build"] = true.into());
    compare(table, &sandbox, BUILT_BY_HAND, 1.2, &|version, address| {
        let stack = BUILT_STACK.replace("ADDRESS", address);
        let files =
            [("compose.yaml", &*stack), ("web/Dockerfile", DOCKERFILE), ("web/page", version)];
        sandbox.commit(&files, "Another version");
    });
}

/// Deploys the versions that `push` commits for an address, by renew and by `command` in turn.
fn compare(
    table: &mut Table,
    sandbox: &Sandbox,
    command: &str,
    budget: f64,
    push: &dyn Fn(&str, &str),
) {
    let address = SocketAddr::from(free_address());
    let _server = GitServer::start(sandbox);
    let deploy = |version: usize, change: &dyn Fn()| {
        push(&version.to_string(), &address.to_string());
        let client = thread::spawn(move || until_answered(address, version));
        change();
        let times = client.join().expect("an answer");
        // Both begin from a host that renew knows as settled.
        sandbox.renew(["sync"]).expect(0);
        times
    };
    let sync = || drop(sandbox.renew(["sync"]).expect(0));
    deploy(0, &sync);
    let (mut ours, mut theirs) = ((Vec::new(), Vec::new()), (Vec::new(), Vec::new()));
    for round in 0..ROUNDS {
        ours.extend([deploy(2 * round + 1, &sync)]);
        theirs.extend([deploy(2 * round + 2, &|| by_hand(sandbox, &sandbox.host, command))]);
    }
    for (what, ours, theirs, budget) in [
        ("push to answering container", ours.0, theirs.0, Some(budget)),
        ("time without an answer", ours.1, theirs.1, None),
    ] {
        let medians = (middle(&ours), middle(&theirs));
        table.row(format!("{what}: by hand"), theirs, None);
        table.row("  renew sync", ours, None);
        table.ratio("  times by hand", medians.0, medians.1, budget);
    }
}

/// The time until `version` answers: from now, and from the last answer of the one before.
pub fn until_answered(address: SocketAddr, version: usize) -> (Duration, Duration) {
    let began = Instant::now();
    let mut last = began;
    loop {
        match ask(address) {
            Some(answer) if answer == version => return (began.elapsed(), last.elapsed()),
            Some(_) => last = Instant::now(),
            None => {}
        }
        assert!(began.elapsed().as_secs() < 120, "version {version} does not answer");
        thread::sleep(POLL_INTERVAL);
    }
}

/// The version that answers, if one does.
pub fn ask(address: SocketAddr) -> Option<usize> {
    let mut stream = TcpStream::connect_timeout(&address, 3 * POLL_INTERVAL).ok()?;
    stream.set_read_timeout(Some(3 * POLL_INTERVAL)).ok()?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    answer.lines().last()?.parse().ok()
}
