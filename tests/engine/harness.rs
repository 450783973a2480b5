//! Tests of the harness in `tests/support`: it works without renew, and leaves nothing behind.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use rustix::process::Signal;

use crate::support::binary::check_fresh;
use crate::support::{Front, Running, Sandbox, Turn, project, wait_for};
use crate::{THREE, three_pushed};

#[test]
fn a_stack_started_by_hand_runs_what_was_pushed() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sandbox.runs(&["cache", "db", "web"]);
    assert_eq!(sandbox.version("web"), "web:1 push 3");
    let before = sandbox.ids();
    sandbox.compose(["up", "-d", "--force-recreate", "--no-deps", "web"]);
    sandbox.only_changed(&before, &["web"]);
    sandbox.publish("web:1");
    assert_eq!(sandbox.version("web"), "web:1 push 3", "a push must not reach the host by itself");
    sandbox.compose(["pull", "-q", "web"]);
    sandbox.compose(["up", "-d"]);
    assert_eq!(sandbox.version("web"), "web:1 push 4");
}

#[test]
fn a_registry_that_came_back_still_has_its_images() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.registry_down();
    let image = sandbox.fill("IMAGES/web:1");
    let mut pull = Command::new("docker");
    pull.args(["pull", "-q", &image]);
    assert!(!pull.output().expect("docker").status.success());
    sandbox.registry_up();
    assert!(pull.output().expect("docker").status.success());
}

#[test]
fn test_containers_stop_on_sigterm() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d", "web"]);
    wait_for("the main process to listen", 300, || {
        (sandbox.docker(["logs", &sandbox.ids()["web"][0]]) == "ready").then_some(())
    });
    sandbox.compose(["stop", "web"]);
    // A container that ignores TERM is killed, and exits with 137.
    assert_eq!(sandbox.container("web")["State"]["ExitCode"], 0);
}

#[test]
fn a_snapshot_sees_every_kind_of_change() {
    let Some(sandbox) = three_pushed() else { return };
    let start = sandbox.snapshot();
    assert_eq!(start.difference(&sandbox.snapshot()), "");
    fs::create_dir(sandbox.state()).expect("a folder");
    fs::write(sandbox.state().join("state.json"), "{}").expect("a file");
    let difference = start.difference(&sandbox.snapshot());
    assert!(difference.contains("+ state/: "), "{difference}");
    assert!(difference.contains("+ state/state.json: "), "{difference}");
    let start = sandbox.snapshot();
    sandbox.git(&sandbox.host, &["fetch", "-q"]);
    assert!(start.difference(&sandbox.snapshot()).contains("tree/.git/"));
    sandbox.host_pull();
    let start = sandbox.snapshot();
    sandbox.compose(["up", "-d", "web"]);
    let difference = start.difference(&sandbox.snapshot());
    for kind in ["+ container ", "+ image ", "+ network "] {
        assert!(difference.contains(kind), "{kind} is not in\n{difference}");
    }
    let start = sandbox.snapshot();
    sandbox.compose(["restart", "web"]);
    assert!(start.difference(&sandbox.snapshot()).starts_with("~ container "));
}

#[test]
fn the_wrappers_record_and_forward_each_command() {
    let Some(sandbox) = Sandbox::open() else { return };
    let plugin = sandbox.root().join("docker/cli-plugins/docker-compose");
    let output = Command::new(plugin).args(["version", "--short"]).output().expect("compose");
    let real = Command::new(sandbox.real_compose()).args(["version", "--short"]).output();
    assert!(!output.stdout.is_empty() && output == real.expect("compose"), "{output:?}");
    let docker = Command::new(sandbox.root().join("bin/docker")).arg("--version").output();
    assert!(docker.expect("docker").status.success());
    let lines: Vec<String> = sandbox.started().into_iter().map(|one| one.line).collect();
    assert_eq!(lines, ["compose version --short", "docker --version"]);
    sandbox.forget_started();
    assert!(sandbox.started().is_empty());
}

#[test]
fn a_dropped_sandbox_leaves_nothing() {
    let Some(sandbox) = three_pushed() else { return };
    let with_volume = format!("{THREE}    volumes: [\"data:/data\"]\nvolumes:\n  data:\n");
    sandbox.commit(&[("compose.yaml", &with_volume)], "Keep data");
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    // A superseded image without a tag, and a container that compose does not know.
    sandbox.publish("web:1");
    sandbox.compose(["pull", "-q", "web"]);
    let image = sandbox.fill("IMAGES/web:1");
    sandbox.docker(["create", &image]);
    let (id, root) = (sandbox.id.clone(), sandbox.root().to_owned());
    drop(sandbox);

    assert!(!root.exists());
    let asked = [
        &["ps", "-a", "--format", "{{.Names}} {{.Image}} {{.Labels}}"][..],
        &["images", "-a", "--format", "{{.Repository}}"],
        &["network", "ls", "--format", "{{.Name}}"],
        &["volume", "ls", "--format", "{{.Name}}"],
    ];
    for args in asked {
        let output = Command::new("docker").args(args).output().expect("docker");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(!text.contains(&id), "docker {args:?} still shows {id}:\n{text}");
    }
    wait_for("the registry to end", 300, || {
        let mut lines = fs::read_dir("/proc")
            .expect("processes")
            .flatten()
            .filter_map(|entry| fs::read_to_string(entry.path().join("cmdline")).ok());
        let root = root.display().to_string();
        (!lines.any(|line| line.contains(&root))).then_some(())
    });
}

fn start_script(script: &str) -> Running {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -c 0; {script}")]);
    Running::start(shell)
}

fn fails_for_a_crash(test: impl FnOnce()) -> bool {
    let Err(panic) = catch_unwind(AssertUnwindSafe(test)) else { return false };
    let message = panic.downcast_ref::<String>().expect("a message");
    assert!(message.contains("has crashed"), "{message}");
    true
}

#[test]
fn a_panic_or_a_signal_fails_a_test_that_ignores_the_exit_code() {
    for (script, is_crash) in [
        ("exit 2", false),
        ("exit 143", false),
        ("exit 101", true),
        ("echo 'a bug in renew: panicked at src/main.rs:1:1' >&2", true),
        ("kill -SEGV $$", true),
        ("kill -TERM $$", true),
        ("kill -KILL $$", true),
        ("sh -c 'kill -ABRT $$'; exit $?", true),
    ] {
        assert_eq!(fails_for_a_crash(|| drop(start_script(script).finish())), is_crash, "{script}");
    }
}

#[test]
fn only_the_expected_signal_is_no_crash() {
    let expecting_kill = |script| start_script(script).may_end_by(&[Signal::KILL]).finish();
    expecting_kill("kill -KILL $$").expect(137);
    assert!(fails_for_a_crash(|| drop(expecting_kill("kill -SEGV $$"))));
    let asked = start_script("exec sleep 300");
    asked.terminate();
    asked.finish().expect(143);
}

#[test]
fn a_panic_in_a_daemon_fails_a_test_that_kills_or_forgets_it() {
    let endings: [fn(Running); 3] = [drop, Running::kill_alone, |daemon| daemon.kill_with(&[])];
    for end in endings {
        end(start_script("exec sleep 300"));
        let daemon = start_script("echo 'panicked at src/main.rs:1:1' >&2; exec sleep 300");
        daemon.wait_for_log("src/main.rs");
        assert!(fails_for_a_crash(|| end(daemon)));
    }
}

#[test]
fn a_binary_is_refused_unless_it_is_as_new_as_all_its_sources() {
    let folder = tempfile::tempdir().expect("a folder");
    let [binary, first, second] = ["renew", "a.rs", "b c.rs"].map(|it| folder.path().join(it));
    let write = |path, age_s| {
        let time = SystemTime::now() - Duration::from_secs(age_s);
        fs::File::create(path).and_then(|file| file.set_modified(time)).expect("a file");
    };
    let refusal = || check_fresh(&binary).expect_err("a refusal");
    assert!(refusal().ends_with("is not built"));
    write(&binary, 20);
    assert!(refusal().ends_with("are unknown"));

    let [target, a, b] =
        [&binary, &first, &second].map(|it| it.to_string_lossy().replace(' ', r"\ "));
    fs::write(folder.path().join("renew.d"), format!("{target}: {a} {b}\n")).expect("a file");
    write(&first, 30);
    write(&second, 30);
    assert_eq!(check_fresh(&binary), Ok(()));
    write(&second, 10);
    assert!(refusal().ends_with("b c.rs has changed"));
    fs::remove_file(&first).expect("to remove it");
    assert!(refusal().ends_with("a.rs has changed"));
}

#[test]
fn the_binary_that_renew_names_has_to_exist() {
    if !crate::support::prerequisites::are_met() {
        return;
    }
    let mut tests = Command::new(std::env::current_exe().expect("these tests"));
    tests.args(["--exact", "harness::test_containers_stop_on_sigterm"]).env("RENEW", "none/renew");
    let said = tests.output().expect("a run of the tests");
    let stdout = String::from_utf8_lossy(&said.stdout);
    let words = format!("RENEW names {}/none/renew, which is no file", project().display());
    assert!(!said.status.success() && stdout.contains(&words), "{said:?}");
}

#[test]
fn a_view_that_has_missed_the_answer_of_the_engine_runs_again() {
    let Some(sandbox) = crate::three_running() else { return };
    let socket = sandbox.root().join("engine.sock");
    let is_first = AtomicBool::new(true);
    let _engine = Front::unix(&socket, sandbox.engine_socket().as_ref(), move |_, _| {
        if is_first.swap(false, Ordering::SeqCst) {
            std::thread::sleep(Duration::from_secs(4));
        }
        Turn::Pass
    });
    let host = format!("unix://{}", socket.display());
    sandbox.renew_with(["wait", "--timeout", "0s"], &[("DOCKER_HOST", &host)]).expect(0);
}
