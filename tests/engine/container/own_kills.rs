//! The points of the kill matrix in an update of renew's own container.
//!
//! A step is an event of the engine, such as the end of the old daemon. Right after it, the process of
//! the helper or of the daemon gets SIGKILL, or the engine restarts. `STRIDE=1` tries every step.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use rustix::process::Signal;

use super::own_stack::{CRASHES, OwnStack};
use crate::support::{Sandbox, wait_for};

/// The steps of a good update. Each is an action and the label `version`, which the helper lacks.
const UPDATE: [&str; 8] = [
    "create ",
    "start ",
    "create NEW",
    "kill OLD",
    "destroy OLD",
    "start NEW",
    "exec_create: renew NEW",
    "health_status: healthy NEW",
];

/// The further steps of a bad one.
const ROLLBACK: [&str; 4] = ["die NEW", "create OLD", "destroy NEW", "start OLD"];

#[derive(Debug, Clone, Copy)]
enum Victim {
    Helper,
    Daemon,
    Engine,
}

fn kill_at_each(steps: &[&str], line: &str, victim: Victim) {
    let Some(mut sandbox) = Sandbox::open() else { return };
    if let Victim::Engine = victim {
        sandbox.on_a_small_engine(2000);
    }
    let Some(own) = OwnStack::within(sandbox, "10s") else { return };
    let stride = std::env::var("STRIDE").map_or(3, |it| it.parse().expect("a number"));
    let mut old = "1".to_owned();
    for (number, step) in steps.iter().enumerate().skip(victim as usize % stride).step_by(stride) {
        eprintln!("{victim:?} at {step}");
        let new = format!("v{number}");
        own.commit(&new, line);
        strike_at(&own, &step.replace("OLD", &old).replace("NEW", &new), victim);
        let result = if line.is_empty() { new } else { old };
        wait_for("a renew with a finished change", 300, || {
            let is_over = !own.has_helper() && own.version() == result;
            is_over.then(|| own.types("./renew wait renew --timeout 1s").code).filter(|it| *it != 4)
        });
        own.await_rest();
        // A failure soon after the start of the engine gets another try.
        own.renew("sync renew");
        own.await_rest();
        own.renew("sync renew").expect(if line.is_empty() { 0 } else { 2 });
        let all =
            own.types("docker ps -a --filter name=$NAME --format '{{.Names}} {{.State}}'").stdout;
        let all = Vec::from_iter(all.lines().filter(|it| !it.contains("keep")));
        assert_eq!(all, [format!("{} running", own.name)]);
        assert_eq!((own.version(), own.shop()), (result.clone(), "1, 1, 1".to_owned()));
        old = result;
    }
}

/// Has the daemon begin the update, and strikes after a `step`.
fn strike_at(own: &OwnStack, step: &str, victim: Victim) {
    let format = r#"{{.Actor.Attributes.name}}|{{.Action}}|{{index .Actor.Attributes "version"}}"#;
    let mut events = Command::new("timeout")
        .args(["600", "docker", "--host", &format!("unix://{}", own.sandbox.engine_socket())])
        .args(["events", "--since", "0s", "--filter", "type=container", "--format", format])
        .stdout(Stdio::piped())
        .spawn()
        .expect("docker");
    own.types("docker exec --detach $NAME renew sync renew --wait").expect(0);
    let (action, version) = step.rsplit_once(' ').expect("two parts");
    let lines = BufReader::new(events.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    let mut lines = lines.filter(|line| line.contains(&own.name));
    let found = lines
        .any(|line| line.contains(&format!("|{action}")) && line.ends_with(&format!("|{version}")));
    own.types(&format!("kill {}", events.id()));
    let kill = |name: &str| {
        let pid = format!("$(docker inspect --format '{{{{.State.Pid}}}}' {name})");
        own.types(&format!("pid={pid}; [ $pid = 0 ] || kill -KILL $pid"));
    };
    match victim {
        Victim::Helper => kill("$NAME-helper"),
        Victim::Daemon => kill("$NAME"),
        Victim::Engine => {
            own.sandbox.own_engine().end(Signal::TERM);
            own.sandbox.own_engine().start();
        }
    }
    events.wait().expect("its end");
    assert!(found, "no {step}");
}

#[test]
fn an_update_outlives_its_helper() {
    kill_at_each(&UPDATE, "", Victim::Helper);
}

#[test]
fn an_update_outlives_either_daemon() {
    kill_at_each(&UPDATE, "", Victim::Daemon);
}

#[test]
fn an_update_outlives_the_engine() {
    kill_at_each(&UPDATE, "", Victim::Engine);
}

#[test]
fn a_rollback_outlives_its_helper() {
    kill_at_each(&ROLLBACK, CRASHES, Victim::Helper);
}

#[test]
fn a_rollback_outlives_either_daemon() {
    kill_at_each(&ROLLBACK, CRASHES, Victim::Daemon);
}

#[test]
fn a_rollback_outlives_the_engine() {
    kill_at_each(&ROLLBACK, CRASHES, Victim::Engine);
}
