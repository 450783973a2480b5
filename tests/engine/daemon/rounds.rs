//! The cost of a settled round in requests, processes and opened files, and when runs may not share a look.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Front, Running, Sandbox, Turn, run, wait_for};

const STACKS: usize = 4;

fn push(sandbox: &Sandbox, n: usize, version: &str) {
    let text = format!(
        "services:\n  web{n}:\n    image: IMAGES/web:1\n    network_mode: none\n    \
         environment: [V={version}]\n"
    );
    sandbox.commit(&[(&format!("SANDBOX-{n}/compose.yaml"), &text)], "A version");
}

/// A settled host with this many services. Its daemon runs one round, at its start.
fn settled_host(stacks: usize, workers: usize) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let mut services = Vec::new();
    for n in 0..stacks {
        push(&sandbox, n, "1");
        let file = format!("SANDBOX-{n}/compose.yaml");
        services.push(json!({ "name": format!("s{n}"), "compose_files": [file] }));
    }
    let config = json!({
        "repo": { "dir": sandbox.id }, "state_dir": "state", "services": services,
        "run_on_start": true, "workers": workers,
        "defaults": { "schedule": "@yearly", "verify": { "soak": "0s" } },
    });
    sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
    sandbox.renew(["sync"]).expect(0);
    // renew caches no file that was just written, and its service shares no look, so let the files age.
    sandbox.write("synced", "");
    let synced =
        sandbox.root().join("synced").metadata().and_then(|meta| meta.modified()).expect("a time");
    wait_for("the state to age", 60, || synced.elapsed().ok().filter(|age| age.as_secs() >= 3));
    Some(sandbox)
}

fn wait_for_round(sandbox: &Sandbox) {
    wait_for("a run of every service", 300, || {
        sandbox.last_runs().filter(|runs| !runs.iter().any(Value::is_null))
    });
}

/// The system calls of renew's threads, and the start of its children.
struct Trace(PathBuf);

impl Trace {
    fn of(sandbox: &Sandbox, verb: &str) -> (Command, Trace) {
        let (renew, log) =
            (sandbox.renew_command(&[verb], &[]), sandbox.root().join(format!("{verb}.trace")));
        let mut strace = Command::new("strace");
        strace.args(["-D", "-f", "-qq", "-b", "execve", "-s", "300", "-e", "signal=none"]);
        strace.args(["-e", "trace=execve,openat,sendto,flock", "-o"]).arg(&log);
        strace.arg(renew.get_program()).args(renew.get_args()).current_dir(sandbox.root());
        strace.env_clear().envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
        (strace, Trace(log))
    }

    /// The calls that contain `text`, without the start of renew itself.
    fn with(&self, text: &str) -> Vec<String> {
        let log = fs::read_to_string(&self.0).unwrap_or_default();
        log.lines().skip(1).filter(|line| line.contains(text)).map(str::to_owned).collect()
    }

    #[track_caller]
    fn is_one_look(&self, sandbox: &Sandbox) {
        let once = ["execve(", "ls-remote", "/containers/json", "/images/", "/info ", "HEAD /v2/"];
        for call in once {
            assert_eq!(self.with(call).len(), 1, "{call}: {:#?}", self.with(call));
        }
        let mut opened: BTreeMap<String, usize> = BTreeMap::new();
        for call in self.with(&format!("openat(AT_FDCWD, \"{}/", sandbox.state().display())) {
            *opened.entry(call.split('"').nth(1).expect("a path").to_owned()).or_default() += 1;
        }
        // Locks have no content, and the start and the stop of a daemon change its event log.
        let synced = sandbox
            .root()
            .join("synced")
            .metadata()
            .and_then(|meta| meta.modified())
            .expect("a time");
        opened.retain(|path, _| {
            fs::metadata(path).is_ok_and(|meta| {
                meta.is_file() && meta.len() > 0 && meta.modified().expect("a time") <= synced
            })
        });
        assert!(opened.len() > STACKS, "the trace shows the state files: {opened:#?}");
        opened.retain(|_, times| *times > 1);
        assert!(opened.is_empty(), "no unchanged state file is opened twice: {opened:#?}");
    }
}

#[test]
fn a_settled_round_makes_each_request_once() {
    // With two workers some runs wait for the look, and the others begin after it.
    let Some(sandbox) = settled_host(STACKS, 2) else { return };
    let (sync, trace) = Trace::of(&sandbox, "sync");
    run(sync).expect(0);
    trace.is_one_look(&sandbox);

    let (daemon, trace) = Trace::of(&sandbox, "run");
    let daemon = Running::start(daemon);
    // A status request would read state files too.
    wait_for("the end of every run", 300, || {
        (0..STACKS).all(|n| !trace.with(&format!("history/s{n}.json")).is_empty()).then_some(())
    });
    daemon.terminate();
    daemon.finish().expect(0);
    trace.is_one_look(&sandbox);
}

#[test]
fn the_daemon_compares_all_stacks_with_a_commit_once() {
    let Some(sandbox) = settled_host(STACKS, 2) else { return };
    let gits = sandbox.records_git_calls();
    sandbox.commit(&[("README", "Other words")], "Nothing that a stack reads");
    sandbox.forget_started();
    let (daemon, trace) = Trace::of(&sandbox, "run");
    let daemon = Running::start(daemon);
    wait_for_round(&sandbox);
    daemon.terminate();
    daemon.finish().expect(0);
    assert_eq!(sandbox.started(), []);
    let calls = fs::read_to_string(gits).unwrap().replace("ls-remote --get-url", "");
    for verb in [" ls-remote ", " ls-tree "] {
        assert_eq!(calls.matches(verb).count(), 1, "{calls}");
    }
    assert_eq!(trace.with(".0.json~"), [""; 0], "no model is written again");
}

#[test]
fn a_run_with_work_asks_the_remote_and_the_engine_again() {
    let Some(sandbox) = settled_host(3, 1) else { return };
    let stopped = sandbox.fill("SANDBOX-1-web1-1");
    sandbox.docker(["kill", &stopped]);
    push(&sandbox, 2, "withdrawn");
    // The answer with the round's list of containers is held back while both facts change.
    let (hold, listed) = (Arc::new(Mutex::new(())), sandbox.root().join("listed"));
    let (held, gate, mark) = (hold.lock().unwrap(), Arc::clone(&hold), listed.clone());
    let script = move |line: &str, _: &str| {
        if !line.contains("/containers/json") {
            return Turn::Pass;
        }
        let (gate, mark) = (Arc::clone(&gate), mark.clone());
        Turn::Then(Box::new(move || {
            fs::write(mark, "").unwrap();
            drop(gate.lock());
        }))
    };
    let at = sandbox.root().join("front.sock");
    let front = Front::unix(&at, sandbox.engine_socket().as_ref(), script);
    let host = format!("unix://{}", front.address);
    let daemon = Running::start(sandbox.renew_command(&["run"], &[("DOCKER_HOST", &host)]));
    wait_for("the list", 300, || listed.exists().then_some(()));
    sandbox.docker(["start", &stopped]);
    push(&sandbox, 2, "1");
    let before = sandbox.ids();
    drop(held);
    wait_for_round(&sandbox);
    daemon.terminate();
    daemon.finish().expect(0);
    sandbox.only_changed(&before, &[]);
    let changes: Vec<String> =
        front.asked().into_iter().filter(|line| line.to_lowercase().starts_with("post")).collect();
    assert!(changes.is_empty(), "nothing is done because of an old look: {changes:?}");

    push(&sandbox, 2, "2");
    sandbox.docker(["kill", &stopped]);
    let daemon = sandbox.start_renew(["run"]);
    wait_for_round(&sandbox);
    assert!(sandbox.has_env("web2", "V=2"), "work that a shared look shows is done in that round");
    sandbox.runs(&["web1"]);
    daemon.terminate();
    daemon.finish().expect(0);
}

#[test]
fn every_change_of_a_cached_working_tree_is_detected() {
    let Some(sandbox) = settled_host(1, 1) else { return };
    let (gits, file) = (sandbox.records_git_calls(), sandbox.host.join("docs/note"));
    let git = |args: &[&str]| sandbox.git(&sandbox.host, args);
    let changes: [&dyn Fn(); 6] = [
        &|| {
            // Size and inode stay, and the time is set back.
            let time = file.metadata().and_then(|meta| meta.modified()).expect("a time")
                - Duration::from_secs(5);
            fs::write(&file, "x").unwrap();
            fs::File::open(&file).unwrap().set_modified(time).unwrap();
        },
        &|| fs::remove_file(&file).unwrap(),
        &|| fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap(),
        &|| drop(git(&["update-ref", "refs/heads/main", "HEAD~"])),
        &|| drop(git(&["update-ref", "refs/remotes/origin/main", "HEAD~"])),
        &|| drop(git(&["update-index", "--chmod=+x", "docs/note"])),
    ];
    for (n, change) in changes.iter().enumerate() {
        sandbox.commit(&[("docs/note", &n.to_string())], "A note");
        sandbox.renew(["sync"]).expect(0);
        fs::write(&gits, "").unwrap();
        fs::write(sandbox.host.join(format!("docs/untracked{n}")), "").unwrap();
        sandbox.settled();
        assert_eq!(fs::read_to_string(&gits).unwrap().lines().count(), 1, "before change {n}");
        change();
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(git(&["status", "-sbuno"]), "## main...origin/main", "after change {n}");
    }
}

#[test]
fn a_lock_is_awaited_in_the_kernel() {
    let Some(sandbox) = settled_host(1, 1) else { return };
    let lock = fs::File::open(sandbox.host.join(".git/renew.lock")).unwrap();
    lock.lock().unwrap();
    let (sync, trace) = Trace::of(&sandbox, "sync");
    let (patient, stopped) = (Running::start(sync), sandbox.start_renew(["sync"]));
    for waiter in [&patient, &stopped] {
        let pid = format!(" {} ", waiter.pid().as_raw_nonzero());
        wait_for("a blocked flock(2)", 120, || {
            let locks = fs::read_to_string("/proc/locks").ok()?;
            locks.lines().any(|line| line.contains("->") && line.contains(&pid)).then_some(())
        });
    }
    stopped.terminate();
    stopped.finish().expect(143);
    lock.unlock().unwrap();
    patient.finish().expect(0);
    assert!(trace.with("renew.lock").len() <= 4, "{:#?}", trace.with("renew.lock"));
    assert!(trace.with("/proc/locks").is_empty());

    // The daemon tries twice on its worker, once when it parks the run, and then every ten seconds.
    lock.lock().unwrap();
    let (daemon, trace) = Trace::of(&sandbox, "run");
    let (daemon, began) = (Running::start(daemon), Instant::now());
    wait_for("a try of the parked run", 120, || (trace.with("renew.lock").len() > 3).then_some(()));
    assert!(began.elapsed().as_secs() >= 10, "{:#?}", trace.with("renew.lock"));
    lock.unlock().unwrap();
    wait_for_round(&sandbox);
    daemon.terminate();
    daemon.finish().expect(0);
}
