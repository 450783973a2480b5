//! The daemon's listeners: the time from a webhook to the new container, and the lag of the
//! scheduler with and without a hundred readers while its only worker hangs.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, Utc};
use serde_json::json;

use crate::memory;
use crate::support::http::{ask, ask_socket, sample, signature};
use crate::support::{Sandbox, wait_for};
use crate::table::{Figure, Table, timed};

const PUSHES: u32 = 7;
const READERS: usize = 100;
/// Number of ticks in one measurement of the lag, a second apart.
const TICKS: usize = 21;
const ROUTES: [&str; 4] = ["GET /status", "GET /metrics", "GET /events", "GET /health"];

pub fn measure(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    webhook(table, &sandbox);
    readers(table, &sandbox);
}

fn webhook(table: &mut Table, sandbox: &Sandbox) {
    let (daemon, address) = sandbox.start_listening();
    let (mut begun, mut started) = (Vec::new(), Vec::new());
    for round in 1..=PUSHES {
        sandbox.publish(&format!("web:{round}"));
        let stack = format!("services:\n  web:\n    image: IMAGES/web:{round}\n");
        let commit = sandbox.commit(&[("compose.yaml", &stack)], "Another version");
        started.push(until_started(sandbox, || {
            let (time, ()) = timed(|| {
                assert_eq!(
                    ask(address, "POST /hook/app", &signature(&commit), &commit).status,
                    202
                );
                wait_for("the run", 60, || {
                    (sandbox.metric("renew_workers_busy") > 0.0).then_some(())
                });
            });
            begun.push(time);
            let changes = r#"renew_runs_total{service="app",result="changed"}"#;
            wait_for("its end", 60, || (sandbox.metric(changes) == f64::from(round)).then_some(()));
        }));
    }
    table.row("webhook to run begun", begun, None);
    table.row("  to new container started", started, Some(Duration::from_secs(1)));
    daemon.terminate();
    daemon.finish().expect(0);
}

/// From now until the container that `change` made started.
fn until_started(sandbox: &Sandbox, change: impl FnOnce()) -> Duration {
    let begin: DateTime<Utc> = SystemTime::now().into();
    change();
    let container = sandbox.container("web");
    let started = container["State"]["StartedAt"].as_str().expect("a time");
    let started: DateTime<Utc> = started.parse().expect("a time");
    (started - begin).to_std().expect("a container that was started anew")
}

fn readers(table: &mut Table, sandbox: &Sandbox) {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let remote = format!("git://{}/repo", silent.local_addr().expect("an address"));
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &remote]);
    sandbox.amend_config(|config| config["services"][0]["schedule"] = json!("@every 1s"));
    let (daemon, _) = sandbox.start_listening();
    table.row("lag of the scheduler, a worker hangs", lags(sandbox), None);
    let (is_done, state) = (AtomicBool::new(false), sandbox.state());
    let read = || {
        let mut answers = 0_u64;
        for route in ROUTES.iter().cycle().take_while(|_| !is_done.load(Ordering::Relaxed)) {
            assert_eq!(ask_socket(&state, route, "").status, 200);
            answers += 1;
        }
        answers
    };
    thread::scope(|scope| {
        let readers: Vec<_> = (0..READERS).map(|_| scope.spawn(read)).collect();
        let (time, lags) = timed(|| lags(sandbox));
        is_done.store(true, Ordering::Relaxed);
        let answers: u64 = readers.into_iter().map(|one| one.join().expect("a reader")).sum();
        table.row(format!("  with {READERS} readers that never pause"), lags, None);
        table.figure("  their answers per second", Figure::Count(answers / time.as_secs()), None);
    });
    daemon.terminate();
    daemon.finish().expect(0);
}

/// The lags of the next ticks, as the daemon measures them.
fn lags(sandbox: &Sandbox) -> Vec<Duration> {
    let totals = || {
        let metrics = sandbox.control("GET /metrics", "").body;
        ["sum", "count"]
            .map(|part| sample(&metrics, &format!("renew_scheduler_lag_seconds_{part}")))
    };
    let (mut lags, mut before) = (Vec::new(), totals());
    for _ in 0..TICKS {
        let now = wait_for("a tick", 60, || Some(totals()).filter(|now| now[1] > before[1]));
        lags.push(Duration::from_secs_f64((now[0] - before[0]) / (now[1] - before[1])));
        before = now;
    }
    lags
}
