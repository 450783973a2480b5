//! A stack costs the same on a large host as on a small one. That is counted, and not timed.
//!
//! Each case runs with 4 and with 16 stacks. `RENEW=PATH` tries another binary, and
//! `--nocapture` prints the counts.

use std::fs;

use serde_json::{Value, json};

use super::counts::{Counter, Counts, Runner};
use crate::sites::host::{Host, app, with};
use crate::support::{Program, Sandbox, needs};

const SIZES: [usize; 2] = [4, 16];
/// How much a count for each stack may grow from the small host to the large one.
const GROWTH_LIMIT: f64 = 1.5;
/// The runs of `compose config` for each stack in a round of the daemon.
const READS_LIMIT: f64 = 5.0;

#[derive(Debug, Clone, Copy)]
enum Case {
    FirstStart(Checkout),
    Takeover(Checkout),
    /// New stacks arrive, while the one stack of the host stays behind git.
    Arrival(Laggard),
    BumpOfAll,
    BumpBehindProxy,
    CrashOfAll,
}

#[derive(Debug, Clone, Copy)]
enum Checkout {
    Current,
    /// The remote has one more commit, which bumps one stack.
    Behind,
    /// A mounted file of one stack has been edited.
    Edited,
}

#[derive(Debug, Clone, Copy)]
enum Laggard {
    RolledBack,
    AwaitsApproval,
}

/// A test under the daemon and one under `sync` for each case.
macro_rules! cases {
    ($($name:ident: $case:expr,)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn under_the_daemon() {
                assert_no_growth($case, Runner::Daemon);
            }

            #[test]
            fn under_sync() {
                assert_no_growth($case, Runner::Sync);
            }
        }
    )*};
}

cases! {
    a_first_start: Case::FirstStart(Checkout::Current),
    a_first_start_behind_the_remote: Case::FirstStart(Checkout::Behind),
    a_first_start_with_an_edit: Case::FirstStart(Checkout::Edited),
    a_takeover: Case::Takeover(Checkout::Current),
    a_takeover_behind_the_remote: Case::Takeover(Checkout::Behind),
    a_takeover_with_an_edit: Case::Takeover(Checkout::Edited),
    new_stacks_beside_a_rollback: Case::Arrival(Laggard::RolledBack),
    new_stacks_beside_a_wait_for_approval: Case::Arrival(Laggard::AwaitsApproval),
    a_bump_of_all: Case::BumpOfAll,
    a_bump_of_all_and_their_proxy: Case::BumpBehindProxy,
    a_crash_of_all: Case::CrashOfAll,
}

fn assert_no_growth(case: Case, runner: Runner) {
    let [Some(small), Some(large)] = SIZES.map(|n_stacks| count(case, runner, n_stacks)) else {
        return;
    };
    let both = format!("{case:?}, {runner:?}\n{small}\n{large}");
    eprintln!("{both}");
    for ((what, small), (_, large)) in small.per_stack().into_iter().zip(large.per_stack()) {
        assert!(small > 0.0 && large <= small * GROWTH_LIMIT, "{what} grow: {both}");
    }
    if runner == Runner::Daemon {
        assert!(small.reads_per_stack().max(large.reads_per_stack()) <= READS_LIMIT, "{both}");
    }
}

fn count(case: Case, runner: Runner, n_stacks: usize) -> Option<Counts> {
    let all = 0..n_stacks;
    match case {
        Case::FirstStart(checkout) => {
            let sandbox = host_with(n_stacks)?;
            Some(first_round(&sandbox, checkout, runner, n_stacks))
        }
        Case::Takeover(checkout) => {
            let sandbox = host_with(n_stacks)?;
            for index in all {
                sandbox.compose_with_plugins(&format!("-f s{index}/compose.yaml up -d"), &[]);
            }
            Some(first_round(&sandbox, checkout, runner, n_stacks))
        }
        Case::Arrival(laggard) => arrival(laggard, runner, n_stacks),
        Case::BumpOfAll => change_of_all(&web(2), is_bumped, runner, n_stacks),
        Case::BumpBehindProxy => bump_behind_proxy(runner, n_stacks),
        Case::CrashOfAll => change_of_all(&crashing(), is_rolled_back, runner, n_stacks),
    }
}

fn first_round(sandbox: &Sandbox, checkout: Checkout, runner: Runner, n_stacks: usize) -> Counts {
    let last = n_stacks - 1;
    match checkout {
        Checkout::Current => {}
        Checkout::Behind => push(sandbox, last..n_stacks, &web(2)),
        Checkout::Edited => {
            fs::write(sandbox.host.join(format!("s{last}/conf")), "mine\n").expect("a file");
        }
    }
    let counts = Counter::new(sandbox, runner).count_round(n_stacks, exists);
    assert!(sandbox.containers().len() >= last, "at most the edited stack waits");
    counts
}

fn arrival(laggard: Laggard, runner: Runner, n_stacks: usize) -> Option<Counts> {
    let sandbox = host_with(1)?;
    let (version, lags): (_, fn(&Value) -> bool) = match laggard {
        Laggard::RolledBack => (crashing(), is_rolled_back),
        Laggard::AwaitsApproval => (web(2), |hicase| hicase["last"]["result"] == "deferred"),
    };
    if let Laggard::AwaitsApproval = laggard {
        sandbox.compose_with_plugins("-f s0/compose.yaml up -d", &[]);
        sandbox.amend_config(|config| config["defaults"]["approval"] = json!("images"));
    }
    let mut counter = Counter::new(&sandbox, runner);
    counter.count_round(1, exists);
    push(&sandbox, 0..1, &version);
    counter.count_round(1, lags);
    push(&sandbox, 1..n_stacks, &web(1));
    let counts = counter.count_round(n_stacks, exists);
    assert_eq!(sandbox.containers().len(), n_stacks);
    Some(counts)
}

fn change_of_all(
    web: &Value,
    has_arrived: fn(&Value) -> bool,
    runner: Runner,
    n_stacks: usize,
) -> Option<Counts> {
    let sandbox = host_with(n_stacks)?;
    let mut counter = Counter::new(&sandbox, runner);
    counter.count_round(n_stacks, exists);
    push(&sandbox, 0..n_stacks, web);
    Some(counter.count_round(n_stacks, has_arrived))
}

/// Traefik is one of the stacks, and routes to the others.
fn bump_behind_proxy(runner: Runner, n_stacks: usize) -> Option<Counts> {
    needs::has("Traefik: make setup", Program::traefik().is_some()).then_some(())?;
    let host = Host::open(&[])?;
    host.sandbox.amend_config(|config| config["services"] = json!([{ "discover": "*" }]));
    let apps = Vec::from_iter((1..n_stacks).map(|index| format!("app{index}")));
    let push = |release: &str| {
        let released = |service| with(&service, "/environment/RELEASE", release);
        host.write("proxy", &released(host.traefik(&[])), &Value::Null);
        apps.iter().for_each(|name| host.write(name, &released(app(name, 200)), &Value::Null));
        host.push();
    };
    push("1");
    host.sandbox.host_pull();
    let mut counter = Counter::new(&host.sandbox, runner);
    counter.count_round(n_stacks, exists);
    apps.iter().for_each(|name| host.serves(name, 200));
    push("2");
    Some(counter.count_round(n_stacks, is_bumped))
}

/// A host that has cloned so many stacks, and runs none.
fn host_with(n_stacks: usize) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    sandbox.config(json!([{ "discover": "*" }]));
    sandbox.amend_config(|config| config["defaults"]["verify"]["timeout"] = json!("4m"));
    push(&sandbox, 0..n_stacks, &web(1));
    sandbox.host_pull();
    Some(sandbox)
}

fn web(tag: u32) -> Value {
    json!({
        "image": format!("IMAGES/web:{tag}"), "network_mode": "none", "restart": "unless-stopped",
        "stop_grace_period": "0s", "volumes": ["./conf:/conf:ro"],
    })
}

fn crashing() -> Value {
    with(&web(2), "/command", json!(["false"]))
}

/// Pushes these stacks, each with the compose service `web` and the file that it mounts.
fn push(sandbox: &Sandbox, stacks: std::ops::Range<usize>, web: &Value) {
    let mut files = Vec::new();
    for index in stacks {
        let stack = json!({ "name": format!("SANDBOX-{index}"), "services": { "web": web } });
        files.push((format!("s{index}/compose.yaml"), stack.to_string()));
        files.push((format!("s{index}/conf"), "first\n".to_owned()));
    }
    sandbox.commit(&Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text))), "Stacks");
}

fn exists(_hicase: &Value) -> bool {
    true
}

/// The first change has started the stack.
fn is_bumped(hicase: &Value) -> bool {
    n_entries(hicase, "changed") == 2
}

fn is_rolled_back(hicase: &Value) -> bool {
    n_entries(hicase, "rolled_back") == 1
}

fn n_entries(hicase: &Value, result: &str) -> usize {
    let entries = hicase["entries"].as_array().expect("entries");
    entries.iter().filter(|entry| entry["result"] == result).count()
}
