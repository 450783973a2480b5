//! Stacks and sandboxes that many tests start from.

use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex};

use crate::support::{Output, Sandbox};

/// The stack that most tests start with.
pub const THREE: &str = "\
services:
  cache:
    image: IMAGES/cache:1
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
";

/// A sandbox in which [`THREE`] was pushed, but nothing runs yet.
pub fn three_pushed() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["cache:1", "db:1", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", THREE)], "Three services");
    Some(sandbox)
}

/// A sandbox in which renew runs [`THREE`] and found it settled.
pub fn three_running() -> Option<Sandbox> {
    let sandbox = three_pushed()?;
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

/// A stack whose `web` takes three seconds to stop, so that a test can act during a recreation.
pub const SLOW: &str = "\
services:
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
    command: [\"/bin/sh\", \"-c\", \"trap '' TERM; while :; do sleep 1; done\"]
    stop_grace_period: 3s
";

/// A sandbox in which renew runs [`SLOW`]; `web:2` is in the registry.
pub fn slow_running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", SLOW)], "A slow web");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

/// Runs a shell script in the sandbox's folder, with renew's environment.
#[track_caller]
pub fn shell(sandbox: &Sandbox, script: &str) -> Output {
    sandbox.renew_by_shell(&sandbox.fill(&format!("set -e; {script}")), []).expect(0)
}

/// The first three octets of a subnet that no other test uses: one of 8,192 in 10.128.0.0/11. The sandboxes
/// take them in turn, and each run begins elsewhere. `n`, from 0 to 3, selects among those of one test.
pub fn subnet(sandbox: &Sandbox, n: u32) -> String {
    static TURNS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());
    let mut turns = TURNS.lock().expect("the turns");
    let next = u32::try_from(turns.len()).expect("a count");
    let turn = *turns.entry(sandbox.id.clone()).or_insert(next);
    let block = (std::process::id() * 257 + turn) % 2048 * 4 + n;
    format!("10.{}.{}", 128 + block / 256, block % 256)
}

/// A stack of one container that needs no network.
pub const ONE: &str = "services:\n  web: {image: 'IMAGES/web:1', network_mode: none}\n";

/// A sandbox whose working tree has [`ONE`].
pub fn one_pulled() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", ONE)], "One service");
    sandbox.host_pull();
    Some(sandbox)
}

/// A stack of one compose service with a moving tag, and one `more` line in its definition.
pub fn web(more: &str) -> String {
    format!("services:\n  web:\n    image: IMAGES/web:latest\n    {more}\n")
}

/// A sandbox in which renew runs that stack.
pub fn web_running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:latest");
    sandbox.commit(&[("compose.yaml", &web(""))], "A web");
    sandbox.renew(["sync", "app"]).expect(0);
    Some(sandbox)
}

/// The environment in which the clock of a program is shifted, as by `+2h`.
pub fn clock(offset: &str) -> [(&str, &str); 4] {
    static LIBRARY: LazyLock<String> = LazyLock::new(|| {
        format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH)
    });
    [
        ("LD_PRELOAD", &LIBRARY),
        ("FAKETIME", offset),
        ("DONT_FAKE_MONOTONIC", "1"),
        ("NO_FAKE_STAT", "1"),
    ]
}
